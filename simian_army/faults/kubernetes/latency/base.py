"""Base class for faults that route a Service's clients through proxy pods."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.fault_options import NOBODY
from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.proxy_faults import RESTART_ADVICE, RESTARTED_ADVICE
from simian_army.core.model.targets import OPT_OUT
from simian_army.core.plugins.last_health_check import run_last_check
from simian_army.core.plugins.ports.kubernetes import KubernetesProxyPodPort
from simian_army.core.plugins.ports.toxiproxy import amounts_from_params, toxic_warnings
from simian_army.core.util.errors import NOTHING_CHANGED, Conflict, SimianError
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import KubernetesFault, allow
from simian_army.faults.kubernetes.common.created_object import CreatedObject
from simian_army.faults.kubernetes.common.field_change import (
    OWNERS,
    FieldChange,
    change_field,
    observe_field,
    restore_field,
)
from simian_army.faults.kubernetes.common.gitops import healing_warnings
from simian_army.faults.kubernetes.common.objects import read_unmarked, value_at
from simian_army.faults.kubernetes.latency.proxy_manifests import ProxyPodPlan
from simian_army.faults.kubernetes.latency.proxy_pods import (
    PERMISSIONS,
    PERMISSIONS_TO_END,
    REVERT_SECONDS,
    ProxyPods,
    new_selector,
)
from simian_army.faults.kubernetes.latency.proxy_report import describe_effect, describe_end, traffic_code
from simian_army.faults.pass_criteria import toxic_latency
from simian_army.sidecar.proxy_pod.messages import DeferredToxics

HELPER_KIND = "service"
"""The kind of helper object that the fault creates to own its proxy pods."""


class ProxyFault(KubernetesFault):
    """A fault that changes one field of a Service to route its clients through proxy pods.

    The pods are owned by a helper Service, which is created first and deleted last. A subclass implements ``prepare``
    and the methods below that raise ``NotImplementedError``. The engine also uses it as a ``ProxyPodFault``.
    """

    port: KubernetesProxyPodPort
    target_kind = "service"
    other_marked_kinds = (HELPER_KIND,)
    unavailable = NOBODY
    degrades = True
    affects_callers = True
    is_latency = True
    uses_proxy_pods = True
    revert_takes = REVERT_SECONDS
    without_agent = (
        "the proxy pods stop adding latency within a minute, but keep forwarding traffic until the fault is reverted"
    )
    undo = {
        "proxies": "the label selector for the proxy pods",
        "owners": OWNERS,
        "struck": "the target's identifier, used to verify the signature of the fault's annotation",
        "bearers": "the helper Service created by the fault, as `KIND/NAMESPACE/NAME`",
    }
    permissions = tuple(dict.fromkeys((*allow("get,list,create,patch,delete", "services"), *PERMISSIONS)))
    revert_permissions = (*allow("get,patch,delete", "services"), *PERMISSIONS_TO_END)

    def applied_params(self, fault: Fault) -> Json:
        """Return the toxics' amounts, including the default delay."""
        return amounts_from_params(fault)

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        return toxic_latency(fault, RESTARTED_ADVICE if fault.restart_limit else RESTART_ADVICE)

    def try_create(self, fault: Fault, keys: Iterable[str] = (), tolerations: Sequence[Json] = ()) -> dict[str, Any]:
        """Dry-run the creation of the helper Service and proxy pods, and return the fault's undo data.

        ``keys`` are the label keys to use in the proxy pods' selector.

        Raises:
            Refused: the server would reject an object, or a quota would be exceeded.
        """
        helper = CreatedObject(self.port, HELPER_KIND, fault)
        selector = new_selector(fault, self.port.clock.now(), keys)
        undo = helper.undo()
        helper.try_create({"apiVersion": "v1", "kind": "Service", "spec": {"clusterIP": "None", "selector": selector}})
        ProxyPods(self.port, fault, selector).try_start(tolerations)
        return {"proxies": selector, **undo}

    def change(self, undo: Json) -> FieldChange:
        """Return the change to the target Service, as described by the undo data."""
        raise NotImplementedError

    def warnings(self, fault: Fault) -> Iterator[str]:
        """Warn if a GitOps tool or controller would undo the change to the Service.

        Also warn if the fault's parameters have a side effect that the user may not expect.
        """
        change = self.change(fault.undo or {})
        yield from healing_warnings(fault, change.path, change.owners)
        yield from toxic_warnings(fault)

    def helper_spec(self, service: Json, proxies: Json) -> dict[str, Any]:
        """Return the spec of the helper Service that owns the proxy pods.

        ``proxies`` is the label selector for the proxy pods.
        """
        raise NotImplementedError

    def plan(self, fault: Fault, mark: Mark, service: Json, helper: Json) -> ProxyPodPlan:
        """Return the proxy pods' configuration."""
        raise NotImplementedError

    def wait_for_switch(self, fault: Fault, stop: Callable[[], bool]) -> None:
        raise NotImplementedError

    def wait_for_clients(self, helper: Json) -> None:
        """Wait until clients can reach the proxy pods. By default, return immediately."""
        del helper

    def affects_daemonset_pod(self, fault: Fault, other: Any) -> bool:
        """Return True, because the added latency affects DaemonSet pods just like any other pod."""
        del fault, other
        return True

    def inject(self, fault: Fault, mark: Mark) -> None:
        service = read_unmarked(self.port, fault)
        change = self.change(mark.undo)
        if value_at(service, change.path) != change.before:
            raise Conflict(f"{fault.target}: {change} has changed since the safety checks ran")
        helper = CreatedObject(self.port, HELPER_KIND, fault)
        proxies = self._proxies(fault, mark.undo)
        metadata = helper.metadata(mark)
        manifest = {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {**metadata, "labels": {**metadata["labels"], OPT_OUT: "true"}},
            "spec": self.helper_spec(service, proxies.selector),
        }
        created = helper.create(manifest)
        try:
            proxies.start(created, mark, _defer_toxics(fault, self.plan(fault, mark, service, created)))
            self.wait_for_clients(created)
            run_last_check()
            change_field(self.port, fault, mark, change)
        except NOTHING_CHANGED as error:  # these errors leave the target unchanged, so the created objects are unused
            failure = helper.delete_unused(mark, error)
            raise failure from error
        with suppress(SimianError):  # the agent retries soon
            proxies.confirm()

    def confirm(self, fault: Fault) -> None:
        """Send a heartbeat to the proxy pods, which end the fault if the heartbeats stop."""
        self._proxies(fault, fault.undo or {}).confirm()

    def observe(self, fault: Fault) -> Evidence:
        changed = self.observe_redirection(fault)
        if not changed.holds:
            return changed
        return describe_effect(self._proxies(fault, fault.undo or {}).read(), self.port.clock.now())

    def observe_redirection(self, fault: Fault) -> Evidence:
        changed, _ = observe_field(self.port, fault, self.change(fault.undo or {}))
        return changed

    def start_delay(self, fault: Fault, until: datetime) -> None:
        self._proxies(fault, fault.undo or {}).start_delay(until)

    def is_delaying(self, fault: Fault) -> bool:
        return not self._proxies(fault, fault.undo or {}).read().is_waiting

    def source_addresses(self, fault: Fault) -> frozenset[str]:
        statuses = self._proxies(fault, fault.undo or {}).read().statuses
        return frozenset().union(*(status.sources for status in statuses))

    def has_proxy_pods(self, fault: Fault) -> bool:
        return bool(self._proxies(fault, fault.undo or {}).names())

    def restore(self, fault: Fault, mark: Mark) -> Evidence:
        undo = fault.undo or mark.undo
        restored = restore_field(self.port, fault, mark, self.change(undo))
        if restored.holds and not self._proxies(fault, undo).end(mark).are_notified:
            return Evidence(holds=False, detail="a proxy pod could not be notified to remove the delay")
        return restored

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        undo = fault.undo or mark.undo
        helper = CreatedObject(self.port, HELPER_KIND, fault)
        change = self.change(undo)
        restored = restore_field(self.port, fault, mark, change)
        # clients may still reach the proxy pods, which end the fault themselves if the Service cannot be restored
        if not restored.holds:
            return restored
        state = self._describe(fault, change)
        reports = self._proxies(fault, undo).end(mark)
        if reports.awaited:
            return Evidence(
                holds=False, detail=f"{restored.detail}; waiting for the final latency measurement", under_way=True
            )
        deleted = helper.delete(mark)
        if not deleted.holds:
            return deleted
        if reports.spec is None:  # the fault ended before its proxy pods were created, or after they were deleted
            return replace(restored, code=traffic_code(reports))
        # an earlier attempt may have restored the field, so `restored` may not reflect it
        return Evidence(holds=True, detail=f"{state}; {describe_end(reports)}", code=traffic_code(reports))

    def _describe(self, fault: Fault, change: FieldChange) -> str:
        """Describe the result of the revert, including whether the Service's changed field was restored."""
        service = self.port.get(fault.target)
        if service is None:
            return "the Service no longer exists"
        is_before = value_at(service, change.path) == change.before
        outcome = "restored" if is_before else "was changed by another user or controller, so it was not reverted"
        return f"{change} {outcome}, proxy pods deleted"

    def _proxies(self, fault: Fault, undo: Json) -> ProxyPods:
        return ProxyPods(self.port, fault, undo.get("proxies") or {})


def _defer_toxics(fault: Fault, plan: ProxyPodPlan) -> ProxyPodPlan:
    """If the fault's callers are restarted first, make the proxy pods wait for ``start_delay``."""
    if not fault.restart_limit:
        return plan
    deferred = DeferredToxics(plan.spec.toxics, fault.hold.total_seconds())
    return replace(plan, spec=replace(plan.spec, toxics=(), deferred=deferred, seconds=fault.lifetime.total_seconds()))
