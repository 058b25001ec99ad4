"""End the tests as soon as their pod may be in the way of a real replica or a drain."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Self

from msgspec import Struct, field

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.model import Progress
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import PlatformError, Yielded
from simian_army.core.util.text import one_line
from simian_army.features.resilience.replica import NotTested
from simian_army.features.resilience.replicas.kubernetes.pod import RunningPod
from simian_army.features.resilience.replicas.kubernetes.surroundings import find_cordoned
from simian_army.features.resilience.replicas.kubernetes.workload import Workload
from simian_army.platforms.kubernetes.objects.facts import at, items_at

CHECK_EVERY = 5.0
"""The seconds between checks. Each one queries the API server, but a real replica must not wait long for its place."""

type Troubles = Mapping[str, str]
"""Describes the replicas that cannot be created or scheduled, by the UID of the object that reports each one."""

type _Reader = Callable[[KubernetesResiliencePort, Workload], Troubles]
_DISPLACED = ("PreemptionByScheduler", "EvictionByEvictionAPI")


class Lookout(Struct):
    """Watches the real replicas during the tests of one workload.

    ``known`` holds, for each reader, the troubles that are older than the first test pod. ``on_check`` lets
    another watcher poll at the same pace.
    """

    port: KubernetesResiliencePort
    workload: Workload
    known: dict[_Reader, set[str]] = field(default_factory=dict)
    _due: float = 0.0
    on_check: Callable[[], None] = lambda: None

    @classmethod
    def start(cls, port: KubernetesResiliencePort, workload: Workload, *, shares_quota: bool) -> Self:
        """Note the present troubles. Call this before the first test pod is created.

        If the pod ``shares_quota`` with the other workloads in the namespace, their new pods are watched too.
        """
        readers: list[_Reader] = [_uncreated, _unscheduled, *([_uncreated_nearby] if shares_quota else [])]
        known = {read: set(_try(read, port, workload) or ()) for read in readers}
        return cls(port, workload, known, port.clock.monotonic() + CHECK_EVERY)

    def check_if_due(self, pod: Json) -> None:
        """Call ``check``, unless that was done in the last few seconds."""
        if self.port.clock.monotonic() >= self._due:
            self.check(pod)

    def check(self, pod: Json) -> None:
        """Check that the tests may continue. ``pod`` is the latest test pod, which may be gone.

        Raises:
            Yielded: they must end.
        """
        for cause in self._causes(pod):
            raise Yielded(cause)
        self.on_check()
        self._due = self.port.clock.monotonic() + CHECK_EVERY

    def _causes(self, pod: Json) -> Iterator[str]:
        with suppress(PlatformError):
            if (node := at(pod, "spec.nodeName")) and find_cordoned(self.port, node):
                yield f"its node {node} was cordoned"
        if (disruption := _condition(pod, "DisruptionTarget", "True")).get("reason") in _DISPLACED:
            yield f"it was evicted or preempted: {_message(disruption)}"
        for read, known in self.known.items():
            if (troubles := _try(read, self.port, self.workload)) is not None:
                yield from (text for uid, text in troubles.items() if uid not in known)
                known.intersection_update(troubles)  # a trouble that returns is new


class YieldingPod(RunningPod):
    """A test pod that consults the ``Lookout`` whenever it is polled. Any wait may therefore raise ``Yielded``."""

    def __init__(self, lookout: Lookout, progress: Progress, obj: Json) -> None:
        super().__init__(lookout.port, progress, obj)
        self._lookout = lookout

    def _poll(self) -> None:
        try:
            super()._poll()
        except NotTested:  # a drain evicts the pod right after it has cordoned the node
            self._lookout.check(self.obj)
            raise
        self._lookout.check_if_due(self.obj)


def _try(read: _Reader, port: KubernetesResiliencePort, workload: Workload) -> Troubles | None:
    """Return None if the request fails. The plan has named any missing permission, and the next check tries again."""
    with suppress(PlatformError):
        return read(port, workload)
    return None


def _uncreated(port: KubernetesResiliencePort, workload: Workload) -> Troubles:
    kind = str(workload.running["kind"]).lower()
    name = at(workload.running, "metadata.name")
    obj = port.find_by_name(kind, workload.namespace, name) or {}
    failure = _condition(obj, "ReplicaFailure", "True")
    is_failing = failure.get("reason") == "FailedCreate"
    return {at(obj, "metadata.uid"): f"a real replica cannot be created: {_message(failure)}"} if is_failing else {}


def _uncreated_nearby(port: KubernetesResiliencePort, workload: Workload) -> Troubles:
    events = port.listed("event", fields=(("reason", "FailedCreate"),), scope=workload.namespace).values()
    return {
        str(owner.get("uid")): one_line(
            f"{owner.get('kind')} {owner.get('name')} cannot create a pod: {_message(event)}", 400
        )
        for event in events
        if (owner := event.get("involvedObject"))
    }


def _unscheduled(port: KubernetesResiliencePort, workload: Workload) -> Troubles:
    pending = port.listed("pod", workload.query, (("status.phase", "Pending"),), workload.namespace)
    return {
        uid: f"the real replica {at(pod, 'metadata.name')} cannot be scheduled: {_message(condition)}"
        for uid, pod in pending.items()
        if (condition := _condition(pod, "PodScheduled", "False")).get("reason") == "Unschedulable"
        and any(owner.get("kind") == "ReplicaSet" for owner in items_at(pod, "metadata.ownerReferences"))
    }


def _condition(obj: Json, kind: str, status: str) -> Json:
    conditions = items_at(obj, "status.conditions")
    return next((each for each in conditions if (each.get("type"), each.get("status")) == (kind, status)), {})


def _message(obj: Json) -> str:
    return one_line(str(obj.get("message") or obj.get("reason")), 300)
