"""The ``route-fault`` fault: make a service mesh or gateway delay requests or return errors."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from simian_army.core.fault_options import NOBODY
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Target
from simian_army.core.model.params import Param, read_params
from simian_army.core.plugins.ports.kubernetes import KubernetesNearPort
from simian_army.core.plugins.protocols import BlastRadius
from simian_army.core.util.errors import Conflict, Refused, SimianError
from simian_army.core.util.text import counted, whole_number
from simian_army.faults.kubernetes.common.base import KubernetesFault, allow
from simian_army.faults.kubernetes.common.field_change import OWNERS, owners_from_undo, owners_to_undo
from simian_army.faults.kubernetes.common.field_owners import restore_owners
from simian_army.faults.kubernetes.common.gitops import healing_warnings
from simian_army.faults.kubernetes.common.objects import items_at, read_target, read_unmarked, value_at
from simian_army.faults.kubernetes.common.reverts import UndoPatch, altered_error, restore
from simian_army.faults.kubernetes.route_fault.backend_traffic_policy import GRPC_CODES, TrafficPolicyRoutes
from simian_army.faults.kubernetes.route_fault.routes import RequestFault, Routes, pods_behind, read_services
from simian_army.faults.kubernetes.route_fault.virtual_service import VirtualServiceRoutes
from simian_army.faults.pass_criteria import LONGEST_MEASURED_DELAY

DEFAULT_DELAY = 200

ROUTES: Mapping[str, type[Routes]] = {
    "virtualservice": VirtualServiceRoutes,
    "backendtrafficpolicy": TrafficPolicyRoutes,
}


class RouteFault(KubernetesFault):
    """Delay requests or return errors, in an Istio mesh or an Envoy Gateway.

    - Adds the fault to every HTTP or gRPC route of the target, except a VirtualService's redirects and direct
      responses. Needs no proxy pods.
    - Callers need no opt-in, but [can opt out](../guides/opt-in.md#faults-on-a-service-that-you-call).
    - See [side effects and restrictions](../guides/latency.md#requests-in-a-mesh-or-gateway).
    """

    port: KubernetesNearPort
    name = "route-fault"
    target_kind = "virtualservice"
    affects_callers = True
    other_target_kinds = ("backendtrafficpolicy",)
    unavailable = NOBODY
    degrades = True
    restores = ("spec.http", "spec.faultInjection")
    params = {
        "latency": Param(
            int,
            f"delay to add; defaults to {DEFAULT_DELAY} (or to no delay if `status` or `grpc_status` is set)",
            least=1,
            most=60_000,  # clients time out much sooner, and the limit keeps a typo harmless
            unit="milliseconds",
            harsher="higher",
        ),
        "status": Param(int, "HTTP status to return", least=200, most=599),
        "grpc_status": Param(str, "gRPC status to return", choices=GRPC_CODES[1:]),
        "percent": Param(
            float,
            "percentage of requests to affect; applied independently to delays and errors",
            default=100,
            above=0,
            most=100,
            harsher="higher",
        ),
    }
    undo = {"fault": "the fault injection settings that are added to each route", "owners": OWNERS}
    permissions = (
        *allow("get,list,patch", "virtualservices.networking.istio.io"),
        *allow("get,list,patch", "backendtrafficpolicies.gateway.envoyproxy.io"),
        *allow("list", "httproutes.gateway.networking.k8s.io"),
        *allow("list", "grpcroutes.gateway.networking.k8s.io"),
        *allow("list", "services"),
        *allow("list", "pods"),
    )
    revert_permissions = (
        *allow("get,patch", "virtualservices.networking.istio.io"),
        *allow("get,patch", "backendtrafficpolicies.gateway.envoyproxy.io"),
    )

    def blast_radius(self, fault: Fault) -> BlastRadius:
        """Return selectors for the pods behind every Service that the routes send requests to."""
        try:
            return pods_behind(fault, self._services(fault, ROUTES[fault.target.kind](read_target(self.port, fault))))
        except Refused:
            return None  # `prepare` raises the same refusal later, so the guards can report theirs first

    def affects_daemonset_pod(self, fault: Fault, other: Target) -> bool:
        """Return True: DaemonSet pods receive requests like any other pod."""
        del fault, other
        return True

    def takes_service_down(self, fault: Fault) -> bool:
        """Return True if the routes return errors, or delay requests for longer than a test request waits."""
        params = read_params(fault, self.params)
        return bool(params["status"] or params["grpc_status"] or (params["latency"] or 0) > LONGEST_MEASURED_DELAY)

    @staticmethod
    def check_params(fault: Fault) -> None:
        """Check that ``status`` and ``grpc_status`` are not both set."""
        if fault.params.get("status") and fault.params.get("grpc_status"):
            raise Refused(
                f"{fault.kind}: set either `status` or `grpc_status`, not both, because a response has only one status"
            )

    def applied_params(self, fault: Fault) -> Json:
        """Return the delay, including its default."""
        return {"latency": _request_fault(**read_params(fault, self.params)).latency}

    def prepare(self, fault: Fault) -> Json | None:
        params = read_params(fault, self.params)
        self.check_params(fault)
        obj = read_unmarked(self.port, fault)
        _expect_no_controller(fault, obj)
        routes = ROUTES[fault.target.kind](obj)
        routes.expect_in_use(self.port, fault, self._services(fault, routes))
        if taken := [field.pointer for field in routes.fault_fields() if field.value is not None]:
            raise Refused(
                f"{fault.target} already has fault injection configured at {taken[0]}; remove that setting or choose "
                "another target"
            )
        new_fault = routes.to_json(_request_fault(**params))
        self.port.try_patch(fault.target, _add_fault(routes, new_fault))
        return {"fault": new_fault, "owners": owners_to_undo(obj, routes.path)}

    @staticmethod
    def warnings(fault: Fault) -> Iterator[str]:
        """Warn if a GitOps tool or controller would undo the fault, or if Istio will ignore timeouts and retries."""
        yield from healing_warnings(fault, ROUTES[fault.target.kind].path, owners_from_undo(fault.undo or {}))
        if fault.target.kind == "virtualservice":
            yield "during the fault, Istio will ignore the timeouts and retries of the target's routes"

    def _services(self, fault: Fault, routes: Routes) -> Sequence[Json]:
        return read_services(self.port, fault, routes.service_names(self.port, fault))

    def inject(self, fault: Fault, mark: Mark) -> None:
        obj = read_unmarked(self.port, fault)
        wanted = mark.undo["fault"]
        routes = ROUTES[fault.target.kind](obj)
        fields = routes.fault_fields()
        if not fields or any(field.value is not None for field in fields):
            raise Conflict(f"{fault.target}: {'.'.join(routes.path)} has changed since the safety checks ran")
        # The route indexes cannot be stale, because the patch fails if the object has changed since it was read.
        patched = type(routes)(self.port.patch(fault.target, [*self.port.mark(obj, mark), *_add_fault(routes, wanted)]))
        stored = [field.value for field in patched.fault_fields()]
        if any(value != wanted for value in stored):
            reverted = restore(self.port, fault, mark, lambda now: _remove_faults(fault, now, stored))
            raise altered_error(fault, ".".join(routes.path), reverted)
        with suppress(SimianError):  # the fault is in place; the revert restores the owners if this cannot
            restore_owners(self.port, fault.target, routes.path, owners_from_undo(mark.undo))

    def observe(self, fault: Fault) -> Evidence:
        """Check that the target is updated, and that its status shows no error. No request is sent."""
        obj = self.port.get(fault.target)
        if obj is None:
            return Evidence(holds=False, detail=f"the {fault.target.kind} is gone")
        routes = ROUTES[fault.target.kind](obj)
        wanted = (fault.undo or {}).get("fault")
        faults = [field.value for field in routes.fault_fields()]
        count = sum(value == wanted for value in faults)
        in_place = f"the fault is configured in {count} of {len(faults)} fields"
        if not count or not marks.is_marked(obj):
            return marks.marked_evidence(in_place, is_changed=bool(count), is_marked=marks.is_marked(obj))
        conditions = routes.conditions()
        if not all(_is_current(condition, obj) for condition in conditions):
            return Evidence(
                holds=False, detail=f"{in_place}; the target's status does not reflect the change yet", under_way=True
            )
        accepted = all(condition.get("status") != "False" for condition in conditions)
        said = ", ".join(f"{condition.get('type')} is {condition.get('status')}" for condition in conditions)
        return Evidence(
            accepted, f"{in_place}; status conditions: {said or 'none'}; the effect on requests was not measured"
        )

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        undo = fault.undo or mark.undo
        restored = restore(self.port, fault, mark, lambda obj: _remove_faults(fault, obj, [undo.get("fault")]))
        if not restored.holds:
            return restored
        path = ROUTES[fault.target.kind].path
        problem = restore_owners(self.port, fault.target, path, owners_from_undo(undo))
        return Evidence(holds=False, detail=problem) if problem else restored


def _request_fault(latency: int | None, status: int | None, grpc_status: str | None, percent: float) -> RequestFault:
    default = 0 if status or grpc_status else DEFAULT_DELAY
    return RequestFault(latency or default, status or 0, grpc_status or "", percent)


def _add_fault(routes: Routes, fault: Json) -> list[Json]:
    return [{"op": "add", "path": field.pointer, "value": fault} for field in routes.fault_fields()]


def _is_current(condition: Json, obj: Json) -> bool:
    """Return whether a status condition refers to the object's current spec.

    The condition's ``observedGeneration`` may be a string, because Istio writes it that way.
    """
    observed = whole_number(str(condition.get("observedGeneration", "")))
    return observed is None or observed >= (value_at(obj, ("metadata", "generation")) or 0)


def _remove_faults(fault: Fault, obj: Json, ours: Sequence[object]) -> UndoPatch:
    """Return a patch that removes the injected fault from the routes in ``obj``.

    ``ours`` holds the values that were injected. Faults set by another user or controller are left in place.
    """
    fields = [field for field in ROUTES[fault.target.kind](obj).fault_fields() if field.value is not None]
    removed = [field for field in fields if field.value in ours]
    summary = (
        f"fault removed from {', '.join(field.pointer for field in removed)}"
        if removed
        else "nothing to remove: the fault is not configured on any route"
    )
    kept = (
        f"; did not remove {counted(len(fields) - len(removed), 'fault')} set by another user or controller"
        if len(removed) < len(fields)
        else ""
    )
    return UndoPatch([{"op": "remove", "path": field.pointer} for field in removed], summary + kept)


def _expect_no_controller(fault: Fault, obj: Json) -> None:
    """Raise ``Refused`` if the resource is owned by a controller, such as Flagger, that would undo the fault."""
    for owner in items_at(obj, ("metadata", "ownerReferences")):
        if owner.get("controller") is True:
            name = f"{owner.get('kind')} {owner.get('name')}"
            problem = f"the resource is owned by {name}, whose controller would remove the fault immediately"
            raise Refused(f"{fault.target}: {problem}; choose a target without an owner")
