"""Track what happens to the pods of one workload. All faults that affect the workload share this history."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from datetime import datetime, timedelta

from msgspec import Struct, field

from simian_army.core.clock import Clock
from simian_army.core.kubernetes.pods import (
    KILLED,
    ContainerState,
    Excuse,
    PodChange,
    PodEvent,
    PodState,
    Termination,
    pod_group,
)
from simian_army.core.values import Value, replace

STABLE_AFTER = timedelta(minutes=10)
"""How long a pod must run without a restart to count as stable. The kubelet resets its back-off after the same time."""

_NOT_OBSERVED = ("Unknown", "ContainerStatusUnknown")
"""The termination reasons for which the kubelet reports a placeholder exit code, for example after a node reboot."""


class Restart(Value):
    """A record that a container has exited one or more times. The kubelet may not have restarted it yet.

    ``count`` is the number of exits, and ``termination`` describes how the container last exited. ``is_updated`` is
    True if the pod's spec was changed, in which case the restart does not indicate a failure.
    """

    at: datetime
    container: str
    termination: Termination | None
    count: int = 1
    is_updated: bool = False

    @property
    def is_error(self) -> bool:
        """True if the container failed."""
        ended = self.termination
        if ended is None or self.is_updated or ended.reason in _NOT_OBSERVED:
            return False
        return ended.exit_code != 0 or ended.reason == "OOMKilled"


class PodHistory(Struct):
    """The history of one pod.

    ``seen`` is when the pod was first observed, and ``first`` is its state at that time. ``readiness`` has a
    ``(time, is_ready)`` pair for each change in readiness.
    """

    first: PodState
    latest: PodState
    seen: datetime
    created: datetime
    readiness: list[tuple[datetime, bool]]
    restarts: list[Restart] = field(default_factory=list)
    leaving: datetime | None = None
    ended: datetime | None = None

    @property
    def is_serving(self) -> bool:
        """True if the pod is ready and not terminating."""
        return self.latest.is_ready and not self.leaving

    def was_stable(self, since: datetime) -> bool:
        """Return True if the pod was ready at the time ``since``, and had not restarted shortly before."""
        states = [is_ready for at, is_ready in self.readiness if at < since]
        restarted = any(since - STABLE_AFTER <= restart.at < since for restart in self.restarts)
        return self.created < since and states[-1:] == [True] and not restarted

    def crash(self, since: datetime) -> PodEvent | None:
        """Return one event that summarises the pod's restarts at or after ``since``, or None if there were none."""
        restarts = [restart for restart in self.restarts if restart.at >= since]
        if not restarts:
            return None
        first = next((restart for restart in restarts if restart.is_error), restarts[0])
        excuses = (
            (Excuse.BATCH, self.latest.is_batch),
            (Excuse.NO_ERROR, not first.is_error),
            (Excuse.UNSTABLE, not self.was_stable(since)),
        )
        return replace(
            self.event(PodChange.CRASHED, first.at, first.container, first.termination),
            count=sum(restart.count for restart in restarts),
            excuse=next((excuse for excuse, applies in excuses if applies), None),
        )

    def departure(self, since: datetime, now: datetime) -> list[PodEvent]:
        """Return the events for the pod's eviction and termination."""
        if self.leaving is None or self.leaving < since:
            return []
        stopped = [
            (name, container.last)
            for name, container in self.latest.containers.items()
            if self.ended and container.is_stopped and container.last and container.last.reason not in _NOT_OBSERVED
        ]
        # Prefer a container that was killed with SIGKILL, which means that it did not shut down in time.
        name, worst = max(
            stopped, key=lambda item: (item[1].exit_code == KILLED, item[1].exit_code), default=("", None)
        )
        end = self.event(
            PodChange.TERMINATED if self.ended else PodChange.STILL_TERMINATING, self.ended or now, name, worst
        )
        seconds = round((end.at - self.leaving).total_seconds(), 1)
        return [self.event(PodChange.EVICTED, self.leaving), replace(end, seconds=seconds)]

    def arrival(self, since: datetime) -> list[PodEvent]:
        """Return a ``REPLACEMENT_READY`` event for the moment when a new pod first became ready.

        The list is empty if the pod was created before ``since``, or has never been ready.
        """
        times = [at for at, is_ready in self.readiness if is_ready] if self.created >= since else []
        return [self.event(PodChange.REPLACEMENT_READY, max(at, self.seen)) for at in times[:1]]

    def event(self, change: PodChange, at: datetime, container: str = "", ended: Termination | None = None) -> PodEvent:
        """Create an event that describes a change to this pod."""
        pod = self.latest.target
        reason, exit_code = (ended.reason, ended.exit_code) if ended else ("", None)
        return PodEvent(at, change, f"{pod.scope}/{pod.name}", pod_group(pod), container, reason, exit_code)


class WorkloadHistory(Struct):
    """A ``PodListener`` that records the history of one workload's pods. Hold ``lock`` while reading it.

    - ``pods``: each pod's history, by UID.
    - ``ready``: the number of ready pods over time, as ``(time, count)`` pairs; empty until the pods are first listed.
    - ``gaps``: maps each read error to the time when it last occurred.
    - ``restarted``: the pods that have restarted, by UID. ``restarts``: a counter used to detect new restarts.
    """

    clock: Clock
    lock: threading.RLock
    pods: dict[str, PodHistory] = field(default_factory=dict)
    ready: list[tuple[datetime, int]] = field(default_factory=list)
    gaps: dict[str, datetime] = field(default_factory=dict)
    restarted: dict[str, PodHistory] = field(default_factory=dict)
    restarts: int = 0
    _serving: set[str] = field(default_factory=set)
    _ready_since: list[datetime] = field(default_factory=list)  # when each pod in the first listing became ready

    def replace(self, pods: Sequence[PodState]) -> None:
        """Update the history from a complete list of the workload's pods, treating unlisted pods as deleted."""
        with self.lock:
            for uid in self.pods.keys() - {pod.target.id for pod in pods}:
                self._add(self.pods[uid].latest, is_gone=True)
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
        before = [count for at, count in self.ready if at < since]
        counts = [*before[-1:], *(count for at, count in self.ready if at >= since)]
        if counts and not (before or is_late):
            counts[0] -= sum(changed > since for changed in self._ready_since)
        return min(counts, default=None)

    def was_replaced_unseen(self, since: datetime) -> bool:
        """Return True if a pod seems to have been replaced after ``since``, but before the watch began.

        A replacement is assumed if the first listing showed only ready pods, and at least one of them was created at or
        after ``since``. Terminating pods are ignored.
        """
        listed = [pod for pod in self.pods.values() if pod.seen <= self.ready[0][0] and not pod.first.is_leaving]
        return all(pod.first.is_ready for pod in listed) and any(pod.created >= since for pod in listed)

    def _count(self) -> None:
        if not self.ready or self.ready[-1][1] != len(self._serving):
            self.ready.append((self.clock.now(), len(self._serving)))

    def _add(self, pod: PodState, *, is_gone: bool) -> None:
        now = self.clock.now()
        uid = pod.target.id
        history = self.pods.get(uid)
        known_restarts = len(history.restarts) if history else 0
        if history is None:
            history = self.pods[uid] = _new(pod, now) if self.ready and not is_gone else _listed(pod, now)
        if pod.is_leaving or is_gone:
            history.leaving = history.leaving or now
            history.ended = history.ended or (now if is_gone or pod.has_ended else None)
        else:
            for name, container in pod.containers.items():
                known = history.latest.containers.get(name, ContainerState())
                is_done = pod.is_batch and container.last and not container.last.exit_code
                if container.ends > known.ends and not is_done:
                    is_updated = pod.revision != history.first.revision
                    history.restarts.append(Restart(now, name, container.last, container.ends - known.ends, is_updated))
        if len(history.restarts) > known_restarts:
            self.restarted[uid] = history
            self.restarts += 1
        if pod.is_ready != history.latest.is_ready:
            history.readiness.append((now, pod.is_ready))
        history.latest = pod
        (self._serving.add if history.is_serving else self._serving.discard)(uid)


def _new(pod: PodState, now: datetime) -> PodHistory:
    """Return the initial history of a pod that was created after the workload's pods were first listed."""
    return PodHistory(pod, replace(pod, is_ready=False, containers={}), now, now, [])


def _listed(pod: PodState, now: datetime) -> PodHistory:
    """Reconstruct a pod's recent history from the timestamps in its status.

    We list the pods only after injecting the fault, so as not to delay the injection. A pod may already have crashed by
    then, which its timestamps will show.
    """
    long_ago = now - STABLE_AFTER / 2  # for times in the future, which only mean that our clock is behind
    restarts = list[Restart]()
    for name, container in () if pod.is_leaving else pod.containers.items():
        if (last := container.last) and last.finished and not (pod.is_batch and not last.exit_code):
            if container.ends > 1 and last.started:  # the previous run ended before this one started
                restarts.append(Restart(min(last.started, last.finished - timedelta(seconds=2)), name, None))
            restarts.append(Restart(last.finished if last.finished <= now else long_ago, name, last))
    created = pod.target.created or now
    changed = pod.ready_changed or max((restart.at for restart in restarts), default=created)
    changed = changed if changed <= now else long_ago
    if pod.is_ready:  # it may have crashed and recovered since the injection
        was_ready = any(now - restart.at < STABLE_AFTER for restart in restarts)
    else:  # it may never have been ready, unless it has run for a long time or has crashed
        was_ready = bool(restarts) or changed - created > STABLE_AFTER
    readiness = [(created, True)] if was_ready else []
    readiness.append((changed, pod.is_ready))
    return PodHistory(pod, pod, now, created, readiness, restarts)
