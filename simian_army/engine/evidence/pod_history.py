"""Track what happens to the pods of one workload. All faults that affect the workload share this history."""

import threading
from collections.abc import Callable, Sequence
from datetime import datetime, timedelta

from msgspec import Struct, field

from simian_army.core.evidence.fault_evidence import RoleChange
from simian_army.core.model.kubernetes.pod_problems import Termination, WarningEvent
from simian_army.core.model.kubernetes.pods import (
    KILLED,
    ContainerState,
    PodChange,
    PodEvent,
    PodState,
    pod_group,
    role_labels,
)
from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value, replace

STABLE_AFTER = timedelta(minutes=10)
"""How long a pod must run without a restart to count as stable. The kubelet resets its back-off after the same time."""

MAX_MERGED = 5
"""The most exits of one container that are recorded from one update. More would change no verdict."""

_NOT_OBSERVED = ("Unknown", "ContainerStatusUnknown")
"""The termination reasons for which the kubelet reports a placeholder exit code, for example after a node reboot."""


class Restart(Value):
    """A record that a container has exited for the ``number``-th time. The kubelet may not have restarted it yet.

    - ``at``: when the watch reported it or, if it ``is_listed`` in the pod's first state, the node's timestamp.
    - ``termination``: how the container exited; None if a later exit had already replaced that.
    - ``is_updated``: its image or size had changed since it started, in a way that requires a restart.
    - ``is_still_outdated``: it was already running again, apparently with the old image or size.
    - ``is_explained``: the pod's Events were read afterwards.
    - ``had_served``: the pod had been ready.
    """

    at: datetime
    container: str
    termination: Termination | None
    number: int
    is_listed: bool = False
    is_updated: bool = False
    is_still_outdated: bool = False
    is_liveness_kill: bool = False
    is_explained: bool = False
    had_served: bool = False

    @property
    def is_killed(self) -> bool:
        """True if the container ran out of memory, or failed its liveness probe."""
        return self.is_liveness_kill or (self.termination is not None and self.termination.reason == "OOMKilled")

    @property
    def is_error(self) -> bool:
        """True if the container was killed, or reported an error."""
        ended = self.termination
        return self.is_killed or (ended is not None and ended.exit_code != 0 and ended.reason not in _NOT_OBSERVED)

    @property
    def is_clean(self) -> bool:
        """True if the container exited with 0, and is not known to have been killed."""
        return self.termination is not None and self.termination.exit_code == 0 and not self.is_killed


class PodHistory(Struct):
    """The history of one pod.

    ``seen`` is when the pod was first observed, and ``first`` is its state at that time. ``readiness`` has a
    ``(time, is_ready)`` pair for each change in readiness. ``starts`` has the times at which a container started.
    ``unschedulable`` is its last state without a node, which lasted from ``pending`` until ``scheduled``.

    Its ``events`` are read if it restarts without an error. ``investigated`` is the number of its restarts at the last
    attempt to read them.

    ``revisions`` has the revision with which each container last started. ``vanished`` is when a list showed that the
    pod had been deleted, and had stopped, since the watch last reported it. ``has_served`` is True once it has been
    seen ready before its deletion.
    """

    first: PodState
    latest: PodState
    seen: datetime
    created: datetime
    readiness: list[tuple[datetime, bool]]
    restarts: list[Restart] = field(default_factory=list)
    leaving: datetime | None = None
    ended: datetime | None = None
    starts: list[datetime] = field(default_factory=list)
    unschedulable: PodState | None = None
    pending: datetime | None = None
    scheduled: datetime | None = None
    role_changes: list[RoleChange] = field(default_factory=list)
    is_gone: bool = False
    events: tuple[WarningEvent, ...] = ()
    investigated: int = 0
    revisions: dict[str, str] = field(default_factory=dict)
    vanished: datetime | None = None
    has_served: bool = False

    @property
    def name(self) -> str:
        """The pod's ``namespace/name``."""
        return f"{self.latest.target.scope}/{self.latest.target.name}"

    @property
    def group(self) -> str:
        """The pod's workload."""
        return pod_group(self.latest.target)

    @property
    def is_terminating(self) -> bool:
        """True if the pod is leaving, but its containers or its finalizers still keep it."""
        return bool(self.leaving and not self.is_gone and (self.latest.finalizers or not self.ended))

    @property
    def is_serving(self) -> bool:
        """True if the pod is ready and not terminating."""
        return self.latest.is_ready and not self.leaving

    def was_ready(self, at: datetime) -> bool:
        """Return True if the pod was ready just before that time."""
        return next((is_ready for changed, is_ready in reversed(self.readiness) if changed < at), False)

    def departure(self, since: datetime, now: datetime) -> list[PodEvent]:
        """Return the events for the pod's eviction and termination."""
        if self.leaving is None or self.leaving < since:
            return []
        if self.ended:
            container, termination = self._worst_termination()
            end = self.event(PodChange.TERMINATED, self.ended, container, termination)
        else:
            end = self.event(PodChange.STILL_TERMINATING, now)
        seconds = round((end.at - self.leaving).total_seconds(), 1)
        return [self.event(PodChange.EVICTED, self.leaving), replace(end, seconds=seconds)]

    def arrival(self) -> list[PodEvent]:
        """Return a ``REPLACEMENT_READY`` event for the moment when a new pod first became ready, if it has served."""
        if not self.has_served:
            return []
        for at, is_ready in self.readiness:
            if is_ready:
                return [self.event(PodChange.REPLACEMENT_READY, max(at, self.seen))]
        return []

    def event(self, change: PodChange, at: datetime, container: str = "", ended: Termination | None = None) -> PodEvent:
        """Create an event that describes a change to this pod."""
        reason, exit_code = (ended.reason, ended.exit_code) if ended else ("", None)
        return PodEvent(at, change, self.name, self.group, container, reason, exit_code)

    def _worst_termination(self) -> tuple[str, Termination | None]:
        """Return the name and termination of the stopped container with the worst exit code, or ``("", None)``."""
        terminations = {
            name: container.last
            for name, container in self.latest.containers.items()
            if container.is_stopped and container.last and container.last.reason not in _NOT_OBSERVED
        }
        if not terminations:
            return "", None

        def severity(name: str) -> tuple[bool, int]:
            # SIGKILL is the worst, because it means that the container did not shut down in time.
            exit_code = terminations[name].exit_code
            return exit_code == KILLED, exit_code

        worst = max(terminations, key=severity)
        return worst, terminations[worst]


class WorkloadPods(Struct):
    """A ``PodListener`` that records the history of one workload's pods. Hold ``lock`` while reading it.

    - ``pods``: each pod's history, by UID.
    - ``ready``: the number of ready pods over time, as ``(time, count)`` pairs; empty until the pods are first listed.
    - ``gaps``: maps each read error to the time when it last occurred.
    - ``restarted``: the pods that have restarted, by UID. ``restarts``: a counter used to detect new restarts.
    - ``is_interrupted``: a list or watch has failed, and the pods have not been listed since.
    """

    clock: Clock
    lock: threading.RLock
    pods: dict[str, PodHistory] = field(default_factory=dict)
    ready: list[tuple[datetime, int]] = field(default_factory=list)
    gaps: dict[str, datetime] = field(default_factory=dict)
    restarted: dict[str, PodHistory] = field(default_factory=dict)
    restarts: int = 0
    is_interrupted: bool = False
    _serving: set[str] = field(default_factory=set)
    _ready_since: list[datetime] = field(default_factory=list)  # when each pod in the first listing became ready

    @property
    def is_forbidden(self) -> bool:
        """True if the pods were never listed, and no wait can help, as when the permission is missing."""
        return bool(self.gaps) and not (self.ready or self.is_interrupted)

    def replace(self, pods: Sequence[PodState]) -> None:
        """Update the history from a complete list of the workload's pods, treating unlisted pods as deleted."""
        with self.lock:
            self.is_interrupted = False
            listed = {pod.target.id: pod for pod in pods}
            for uid, known in self.pods.items():
                pod = listed.get(uid)
                if not known.leaving and (pod is None or (pod.is_leaving and pod.has_stopped_container)):
                    known.vanished = self.clock.now()
                if pod is None:
                    self._add(known.latest, is_gone=True)
            for pod in pods:
                self._add(pod, is_gone=False)
            if not self.ready:
                self._ready_since = [self.pods[uid].readiness[-1][0] for uid in self._serving]
            self._count()

    def update(self, pod: PodState, *, is_gone: bool = False) -> None:
        """Record a pod's latest state in the history.

        Set ``is_gone`` if the pod no longer exists.
        """
        with self.lock:
            self._add(pod, is_gone=is_gone)
            self._count()

    def interrupt(self) -> None:
        """Record that changes are being missed."""
        with self.lock:
            self.is_interrupted = True

    def miss(self, gap: str) -> None:
        """Record that the workload's pods could not be read."""
        with self.lock:
            self.gaps[gap] = self.clock.now()

    def lowest_ready(self, since: datetime, *, is_late: bool = False) -> int | None:
        """Return the lowest number of ready pods since the given time, or None if the pods were never listed.

        If the watch began after ``since``, there is no data for the time in between. In that case, assume the worst:
        that all pods that became ready during this gap had been unready simultaneously. If the gap is too long for a
        meaningful estimate, pass ``is_late=True`` to use only the observed counts.
        """
        counts_before = [count for at, count in self.ready if at < since]
        counts = [count for at, count in self.ready if at >= since]
        if counts_before:
            counts.append(counts_before[-1])  # this count still applied at `since`
        elif counts and not is_late:
            became_ready_unseen = sum(ready_at > since for ready_at in self._ready_since)
            counts[0] -= became_ready_unseen
        return min(counts, default=None)

    def was_replaced_unseen(self, is_new: Callable[[PodHistory], bool]) -> bool:
        """Return True if the first listing showed a replacement, and only ready pods apart from terminating ones."""
        listed = [pod for pod in self.pods.values() if pod.seen <= self.ready[0][0] and not pod.first.is_leaving]
        return all(pod.first.is_ready for pod in listed) and any(map(is_new, listed))

    def _count(self) -> None:
        if not self.ready or self.ready[-1][1] != len(self._serving):
            self.ready.append((self.clock.now(), len(self._serving)))

    def _add(self, pod: PodState, *, is_gone: bool) -> None:
        """Compare a pod's state with its history, and record its termination, restarts and changes in readiness."""
        now = self.clock.now()
        uid = pod.target.id
        history = self.pods.get(uid)
        known_restarts = len(history.restarts) if history else 0
        if history is None:
            is_new = self.ready and not is_gone  # `ready` is empty until the first listing
            history = _new(pod, now) if is_new else _listed(pod, now)
            self.pods[uid] = history

        if pod.is_leaving or is_gone:
            history.leaving = history.leaving or now
            history.is_gone = is_gone
            if is_gone or pod.has_ended:
                history.ended = history.ended or now
        history.restarts += _new_restarts(history, pod, now)
        _note_revisions(history, pod)
        if len(history.restarts) > known_restarts:
            self.restarted[uid] = history
            self.restarts += 1

        if _has_changed_readiness(history, pod):
            history.readiness.append((now, pod.is_ready))
        history.starts += _new_starts(history, pod, now)
        history.role_changes += _role_changes(history, pod, now)
        _note_scheduling(history, pod, now)
        history.latest = pod
        if history.is_serving:
            history.has_served = True
            self._serving.add(uid)
        else:
            self._serving.discard(uid)


def _has_changed_readiness(history: PodHistory, pod: PodState) -> bool:
    # A terminating pod can still pass its readiness probe, but it gets no traffic.
    return pod.is_ready != history.latest.is_ready and not (pod.is_ready and history.leaving)


def _new_restarts(history: PodHistory, pod: PodState, now: datetime) -> list[Restart]:
    """Return the exits of a pod's containers since the latest state in ``history``."""
    restarts = list[Restart]()
    for name, container in pod.containers.items():
        known = history.latest.containers.get(name, ContainerState())
        # A container that was shown as stopped when the update arrived may already have started without it.
        has_caught_up = _runs_outdated(known) and not container.may_be_outdated
        is_updated = has_caught_up or container.revision != history.revisions.get(name, container.revision)
        for number, ended in _exits(pod, container, known.ends):
            had_served = history.has_served or _turned_unready(pod, ended)
            restart = Restart(now, name, ended, number, is_updated=is_updated and ended is not None)
            restarts.append(replace(restart, is_still_outdated=_runs_outdated(container), had_served=had_served))
    return restarts


def _turned_unready(pod: PodState, ended: Termination | None) -> bool:
    """Return True if a pod's status shows that it was ready during a run, which a gap in the watch may have hidden."""
    if pod.is_ready or not (pod.ready_changed and ended and ended.started):
        return False
    return ended.started < pod.ready_changed


def _runs_outdated(container: ContainerState) -> bool:
    return container.may_be_outdated and not container.is_stopped


def _exits(pod: PodState, container: ContainerState, known: int) -> list[tuple[int, Termination | None]]:
    """Return the number and the termination of each exit after the ``known`` ones. Only the last has a termination."""
    last = container.last
    has_completed = pod.is_batch and last and not last.exit_code
    # If the kubelet loses track of a deleted pod's container, it reports one more restart.
    is_lost = pod.is_leaving and last and last.reason in _NOT_OBSERVED
    if has_completed or is_lost:
        return []
    numbers = range(max(known, container.ends - MAX_MERGED) + 1, container.ends + 1)
    exits = [(number, last if number == container.ends else None) for number in numbers]
    # Nothing restarts in a pod that is leaving, so only its final exit can be part of its shutdown.
    return exits[:-1] if pod.is_leaving and container.is_stopped else exits


def _note_revisions(history: PodHistory, pod: PodState) -> None:
    """Record the revision of each container that has yet to start, or has just started."""
    for name, container in pod.containers.items():
        known = history.latest.containers.get(name, ContainerState())
        if name not in history.revisions or not container.starts or container.is_stopped or container.ends > known.ends:
            history.revisions[name] = container.revision


def _new_starts(history: PodHistory, pod: PodState, now: datetime) -> list[datetime]:
    """Return when each container started, if it has since the latest state in ``history``."""
    starts = list[datetime]()
    for name, container in pod.containers.items():
        if container.starts > history.latest.containers.get(name, ContainerState()).starts:
            # The kubelet may report a start late, and its timestamps are rounded down to whole seconds.
            starts.append(min(now, container.started + timedelta(seconds=1)) if container.started else now)
    return starts


def _role_changes(history: PodHistory, pod: PodState, now: datetime) -> list[RoleChange]:
    """Return a change for each role label that differs from the latest state in ``history``."""
    before = role_labels(history.latest.target)
    after = role_labels(pod.target)
    name = f"{pod.target.scope}/{pod.target.name}"
    changed = [label for label in before | after if before.get(label) != after.get(label)]
    return [RoleChange(name, round(now.timestamp(), 1), label, after.get(label, "")) for label in changed]


def _note_scheduling(history: PodHistory, pod: PodState, now: datetime) -> None:
    if pod.unschedulable and not history.leaving:
        history.unschedulable = pod
        history.pending = history.pending or now
    elif history.pending:
        history.scheduled = history.scheduled or now


def _new(pod: PodState, now: datetime) -> PodHistory:
    """Return the initial history of a pod that was created after the workload's pods were first listed."""
    return PodHistory(pod, replace(pod, is_ready=False, containers={}), now, now, [])


def _listed(pod: PodState, now: datetime) -> PodHistory:
    """Reconstruct a pod's recent history from the timestamps in its status.

    We list the pods only after injecting the fault, so as not to delay the injection. A pod may already have crashed by
    then, which its timestamps will show.
    """
    restarts = _past_restarts(pod)
    created = pod.target.created or now
    last_restart = max((restart.at for restart in restarts), default=created)
    readiness_changed = _in_the_past(pod.ready_changed or last_restart, now)

    # The status has only the last change in readiness, so guess whether the pod had been ready before that.
    if pod.is_ready:  # yes, if it restarted recently: it may have crashed and recovered since the injection
        was_ready = any(now - restart.at < STABLE_AFTER for restart in restarts)
    else:  # yes, if it has crashed or ran for a long time; otherwise it may still be starting
        was_ready = bool(restarts) or readiness_changed - created > STABLE_AFTER
    readiness = [(created, True)] if was_ready else []
    readiness.append((readiness_changed, pod.is_ready))
    starts = [_in_the_past(container.started, now) for container in pod.containers.values() if container.started]
    pending = min(created, now) if pod.unschedulable else None
    return PodHistory(pod, pod, now, created, readiness, restarts, starts=starts, pending=pending)


def _past_restarts(pod: PodState) -> list[Restart]:
    """Return the restarts that a pod's status reveals. The earlier ones get the latest time that they can have had."""
    restarts = list[Restart]()
    for name, container in pod.containers.items():
        last = container.last
        for number, ended in _exits(pod, container, known=0):
            at = last and (last.finished if ended else last.started)
            if at:
                restart = Restart(at, name, ended, number, is_listed=True, had_served=_turned_unready(pod, ended))
                restarts.append(replace(restart, is_still_outdated=_runs_outdated(container)))
    return restarts


def _in_the_past(at: datetime, now: datetime) -> datetime:
    """Return ``at`` or, if it is in the future because our clock is behind, a recent time that is well before now."""
    return at if at <= now else now - STABLE_AFTER / 2
