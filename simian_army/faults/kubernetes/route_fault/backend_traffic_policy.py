"""Support for injecting ``route-fault`` through an Envoy Gateway ``BackendTrafficPolicy``."""

from collections.abc import Collection, Iterator, Sequence
from typing import Any, ClassVar

from simian_army.core.model.entities import Fault, Json
from simian_army.core.plugins.ports.kubernetes import KubernetesNearPort
from simian_army.core.util.errors import Refused
from simian_army.faults.kubernetes.common.objects import items_at, value_at
from simian_army.faults.kubernetes.route_fault.routes import (
    ROUTE_KINDS,
    RequestFault,
    RouteField,
    Routes,
    is_service,
    references,
)

GRPC_CODES = (
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
)
"""The gRPC status codes, in numeric order."""


class TrafficPolicyRoutes(Routes):
    """The HTTPRoutes and GRPCRoutes that a BackendTrafficPolicy targets.

    The fault is set once, in the policy's ``spec.faultInjection``, and applies to all of these routes.
    """

    path: ClassVar[tuple[str, ...]] = ("spec", "faultInjection")

    @classmethod
    def to_json(cls, wanted: RequestFault) -> Json:
        share: dict[str, Any] = {"percentage": wanted.percent}
        fault = {"delay": {**share, "fixedDelay": f"{wanted.latency}ms"}} if wanted.latency else {}
        if wanted.status:
            return {**fault, "abort": {**share, "httpStatus": wanted.status}}
        if wanted.grpc_status:
            return {**fault, "abort": {**share, "grpcStatus": GRPC_CODES.index(wanted.grpc_status)}}
        return fault

    def fault_fields(self) -> Sequence[RouteField]:
        return [RouteField("/spec/faultInjection", value_at(self.obj, self.path))]

    def service_names(self, port: KubernetesNearPort, fault: Fault) -> Collection[str]:
        backends = [backend for route in self._routes(port, fault) for backend in references(route, "backendRefs")]
        for backend in backends:
            place = backend.get("namespace", fault.target.scope)
            if place != fault.target.scope or not is_service(backend, "Service"):
                name = f"{backend.get('kind', 'Service')} {place}/{backend.get('name')}"
                problem = (
                    f"a route points to {name}, but only Services in the same namespace as the policy are supported"
                )
                raise Refused(f"{fault.target}: {problem}; choose another policy")
        if not backends:
            raise Refused(
                f"{fault.target}: the policy's routes have no backend Service, so no requests would be affected"
            )
        return dict.fromkeys(str(backend["name"]) for backend in backends)

    def _routes(self, port: KubernetesNearPort, fault: Fault) -> Iterator[Json]:
        """Fetch the routes listed in the policy's ``targetRef`` or ``targetRefs``, from the policy's own namespace."""
        single = value_at(self.obj, ("spec", "targetRef"))
        named = [*items_at(self.obj, ("spec", "targetRefs")), *([single] if single else [])]
        others = [str(target.get("kind")) for target in named if str(target.get("kind")).lower() not in ROUTE_KINDS]
        if others or value_at(self.obj, ("spec", "targetSelectors")):
            problem = f"the policy applies to {f'a {others[0]}' if others else 'routes selected by label'}"
            fix = "choose a policy whose targetRefs contain only HTTPRoutes and GRPCRoutes"
            raise Refused(f"{fault.target}: {problem}, so the affected workloads cannot be determined; {fix}")
        for kind in dict.fromkeys(str(target["kind"]).lower() for target in named):
            present = {route["metadata"]["name"]: route for route in port.list_namespace(kind, fault.target.scope)}
            for name in (target["name"] for target in named if str(target["kind"]).lower() == kind):
                if name not in present:
                    raise Refused(f"{fault.target} applies to the {kind} {name}, which does not exist")
                yield present[name]

    def expect_in_use(self, port: KubernetesNearPort, fault: Fault, services: Sequence[Json]) -> None:
        del port, services
        accepted = [condition for condition in self.conditions() if condition.get("type") == "Accepted"]
        if not accepted:
            problem = "no gateway has accepted the policy, so it has no effect"
            raise Refused(
                f"{fault.target}: {problem}; check that the policy's routes are attached to a running gateway"
            )
        for condition in accepted:
            if condition.get("status") != "True":
                reason = condition.get("message") or condition.get("reason")
                raise Refused(f"{fault.target}: at least one gateway has not accepted the policy ({reason})")

    def conditions(self) -> list[Json]:
        ancestors = items_at(self.obj, ("status", "ancestors"))
        return [condition for ancestor in ancestors for condition in items_at(ancestor, ("conditions",))]
