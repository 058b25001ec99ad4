"""The interface through which ``route-fault`` reads a custom resource's routes and finds the pods behind them.

``virtual_service.py`` and ``backend_traffic_policy.py`` each implement it for one kind of resource.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any, ClassVar

from simian_army.core.model.entities import Fault, Json, Selector
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.plugins.ports.kubernetes import KubernetesNearPort
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.objects import expect_unmarked, items_at, value_at

ROUTE_KINDS = ("httproute", "grpcroute")
"""The kinds of Gateway API route that handle HTTP or gRPC requests."""


class RequestFault(Value):
    """A fault that delays a percentage of requests, aborts them with an HTTP or gRPC status, or does both.

    ``latency`` is in milliseconds.
    """

    latency: int
    status: int
    grpc_status: str
    percent: float


class RouteField(Value):
    """A route's fault injection field: its JSON pointer, and its value, which is None if the route has no fault."""

    pointer: str
    value: Any


class Routes(Value):
    """A snapshot of the routes in a custom resource, such as a VirtualService.

    ``path`` locates the field that the fault changes, so that the field's managers can be found in ``managedFields``.
    """

    obj: Json
    path: ClassVar[tuple[str, ...]]

    @classmethod
    def to_json(cls, wanted: RequestFault) -> Json:
        """Return the JSON that configures the fault in this kind of custom resource, such as a VirtualService."""
        raise NotImplementedError

    def fault_fields(self) -> Sequence[RouteField]:
        """Return the fault injection field of each route that sends requests to pods."""
        raise NotImplementedError

    def service_names(self, port: KubernetesNearPort, fault: Fault) -> Collection[str]:
        """Return the names of the routes' backend Services, which must all be in the target's namespace.

        Raises:
            Refused: a backend is not a Service in that namespace, or the routes have no backends.
        """
        raise NotImplementedError

    def expect_in_use(self, port: KubernetesNearPort, fault: Fault, services: Sequence[Json]) -> None:
        """Check that the mesh or gateway uses this resource, as far as we can tell from the Kubernetes objects.

        Raises:
            Refused: the resource is not in use.
        """
        raise NotImplementedError

    def conditions(self) -> list[Json]:
        """Return the status conditions of the resource."""
        raise NotImplementedError


def read_services(port: KubernetesNearPort, fault: Fault, names: Collection[str]) -> list[Json]:
    """Return the named Services from the target's namespace.

    Raises:
        Refused: a Service does not exist, has an active fault, or has no selector.
    """
    present = {service["metadata"]["name"]: service for service in port.list_namespace("service", fault.target.scope)}
    for name in names:
        if name not in present:
            raise Refused(f"{fault.target} routes to the Service {name}, which does not exist in the same namespace")
        expect_unmarked(f"{fault.target} routes to the Service {name}", present[name])  # its selector may be changed
        if not value_at(present[name], ("spec", "selector")):
            problem = "which has no selector, so the affected pods are unknown"
            raise Refused(f"{fault.target} routes to the Service {name}, {problem}; choose another target")
    return [present[name] for name in names]


def pods_behind(fault: Fault, services: Iterable[Json]) -> list[Selector]:
    """Return selectors for the pods behind these Services."""
    selectors = (value_at(service, ("spec", "selector")) for service in services)
    return [
        Selector("pod", (fault.target.scope,), labels=selector_to_query({"matchLabels": labels}))
        for labels in selectors
    ]


def references(route: Json, field: str) -> Iterator[Json]:
    """Return the ``parentRefs`` of a Gateway API route, or the ``backendRefs`` of all its rules."""
    parts = items_at(route, ("spec", "rules")) if field == "backendRefs" else [value_at(route, ("spec",)) or {}]
    for part in parts:
        yield from items_at(part, (field,))


def is_service(reference: Json, default: str = "") -> bool:
    """Return whether a Gateway API reference points to a Service. ``default`` is the kind to assume if none is set."""
    return reference.get("kind", default) == "Service" and not reference.get("group")
