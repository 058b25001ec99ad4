"""The HTTP routes of Istio's ``VirtualService``."""

from collections.abc import Collection, Sequence
from collections.abc import Set as AbstractSet
from typing import Any, ClassVar

from simian_army.core.model.entities import Fault, Json
from simian_army.core.plugins.ports.kubernetes import KubernetesNearPort
from simian_army.core.util.errors import Refused
from simian_army.faults.kubernetes.common.field_owners import owners_of
from simian_army.faults.kubernetes.common.objects import items_at, value_at
from simian_army.faults.kubernetes.route_fault.routes import (
    ROUTE_KINDS,
    RequestFault,
    RouteField,
    Routes,
    is_service,
    references,
)

# The labels that configure Istio's ambient mode on namespaces, Services and pods.
MODE = "istio.io/dataplane-mode"
WAYPOINT = "istio.io/use-waypoint"

ARGO_ROLLOUTS = "rollouts-controller"
"""The field manager name that Argo Rollouts uses.

It stays in a VirtualService's ``managedFields`` even after the rollout has ended (argo-rollouts#3854).
"""


class VirtualServiceRoutes(Routes):
    """The HTTP routes of a VirtualService. Faults cannot be injected into routes that redirect or respond directly."""

    path: ClassVar[tuple[str, ...]] = ("spec", "http")

    @classmethod
    def to_json(cls, wanted: RequestFault) -> Json:
        share: dict[str, Any] = {"percentage": {"value": wanted.percent}}
        fault = {"delay": {**share, "fixedDelay": f"{wanted.latency / 1000:g}s"}} if wanted.latency else {}
        if wanted.status:
            return {**fault, "abort": {**share, "httpStatus": wanted.status}}
        return {**fault, "abort": {**share, "grpcStatus": wanted.grpc_status}} if wanted.grpc_status else fault

    def fault_fields(self) -> Sequence[RouteField]:
        return [
            RouteField(f"/spec/http/{number}/fault", route.get("fault"))
            for number, route in enumerate(items_at(self.obj, self.path))
            if route.get("route") or "fault" in route
        ]

    def service_names(self, port: KubernetesNearPort, fault: Fault) -> Collection[str]:
        del port
        routes = items_at(self.obj, self.path)
        for route in routes:
            if other := route.get("delegate"):
                name = f"{other.get('namespace') or fault.target.scope}/{other.get('name')}"
                advice = "target that VirtualService instead"
                raise Refused(f"{fault.target} delegates routes to the VirtualService {name}; {advice}")
        hosts = [
            str(value_at(destination, ("destination", "host")))
            for route in routes
            for destination in items_at(route, ("route",))
        ]
        if not hosts:
            problem = "no HTTP route points to a Service, and Istio can inject faults only into HTTP routes"
            raise Refused(f"{fault.target}: {problem}; choose a VirtualService with HTTP routes")
        return dict.fromkeys(_service_name(fault, host) for host in hosts)

    def expect_in_use(self, port: KubernetesNearPort, fault: Fault, services: Sequence[Json]) -> None:
        if any(manager == ARGO_ROLLOUTS for manager, *_ in owners_of(self.obj, self.path)):
            problem = (
                f"Argo Rollouts controls this VirtualService (field manager: {ARGO_ROLLOUTS}) "
                "and could overwrite or copy the routes that the fault changes"
            )
            raise Refused(f"{fault.target}: {problem}; choose a VirtualService that no Rollout refers to")
        self._expect_no_gateway_api(port, fault, {service["metadata"]["name"] for service in services})
        if set(value_at(self.obj, ("spec", "gateways")) or ["mesh"]) == {"mesh"}:
            _expect_waypoints(fault, services)

    def _expect_no_gateway_api(self, port: KubernetesNearPort, fault: Fault, services: AbstractSet[str]) -> None:
        """Raise ``Refused`` if these Services have Gateway API routes.

        Such routes may cause Istio to ignore the VirtualService.
        """
        for kind in ROUTE_KINDS:
            for route in port.list_namespace(kind, fault.target.scope):
                shared = [parent["name"] for parent in references(route, "parentRefs") if is_service(parent)]
                if not services.isdisjoint(shared):
                    name = f"{kind} {route['metadata']['name']}"
                    problem = f"{name} applies to the same Service, so Istio may ignore the VirtualService"
                    raise Refused(f"{fault.target}: {problem}; remove either that route or the VirtualService")

    def conditions(self) -> list[Json]:
        return list(items_at(self.obj, ("status", "conditions")))


def _service_name(fault: Fault, host: str) -> str:
    """Return the name of the Service that ``host`` refers to. The Service must be in the target's namespace."""
    name, _, domain = host.partition(".")
    if domain in ("", f"{fault.target.scope}.svc.cluster.local"):
        return name
    problem = f"a route points to {host}, but only Services in the VirtualService's namespace are supported"
    raise Refused(f"{fault.target}: {problem}; use Service names without a domain, or choose another VirtualService")


def _expect_waypoints(fault: Fault, services: Sequence[Json]) -> None:
    """Refuse the fault if a Service uses Istio's ambient mode but has no waypoint proxy.

    Without a waypoint, Istio ignores the VirtualService.
    """
    namespace = next((level.labels or {} for level in fault.target.levels if level.kind == "Namespace"), {})
    modes = {pod.labels.get(MODE, namespace.get(MODE)) for pod in fault.others} or {namespace.get(MODE)}
    if "ambient" not in modes:
        return
    for service in services:
        labels = value_at(service, ("metadata", "labels")) or {}
        if labels.get(WAYPOINT, namespace.get(WAYPOINT)) in (None, "", "none"):
            name = service["metadata"]["name"]
            problem = f"the Service {name} is in ambient mode without a waypoint, so Istio ignores its VirtualService"
            raise Refused(f"{fault.target}: {problem}; deploy a waypoint and select it with the label {WAYPOINT}")
