"""Find the exits in a pod's history that followed a fault's injection. ``pod_rules.py`` judges them.

The order comes from evidence where there is any: the restart counts that the guards read, or the time at which the
watch reported a change. The node's clock decides only for a pod that was first seen after the injection.
"""

from collections.abc import Collection, Container, Iterator, Mapping
from datetime import datetime, timedelta
from typing import Literal

from simian_army.core.model.kubernetes.pod_problems import Termination
from simian_army.core.model.kubernetes.pods import CLOCK_SKEW, ContainerState, PodState
from simian_army.core.util.values import Value
from simian_army.engine.evidence.pod_history import STABLE_AFTER, PodHistory, Restart, WorkloadPods

LATE_LIST = timedelta(seconds=1)
"""A first list that follows the injection by less hides nothing, because a kubelet needs longer to report two exits."""

LONGEST_PATTERN = timedelta(minutes=75)
"""The longest run that counts as restarting regularly: an hour, and room for runs that vary."""

SHORT_RUN = timedelta(minutes=1)
"""Shorter runs are all alike, because start-up times and rounded timestamps dominate their lengths."""

type Past = Literal["new", "stable", "restarted", "unready", "down", "unknown"]
"""A container's state before a fault. One that exited in the last ten minutes is ``restarted``, or still ``down``."""


class Injection(Value):
    """The time ``at`` which a fault was injected, and the pods that the guards had ``checked`` just before, by UID.

    ``listed`` has the workloads whose pods are among those. ``horizon`` is when the recovery was over at the latest, if
    the watch began only after that.
    """

    at: datetime
    checked: Mapping[str, PodState] = {}
    is_taken_over: bool = False
    listed: Container[str] = ()
    horizon: datetime | None = None

    @property
    def since(self) -> datetime:
        """The second of the injection, because Kubernetes timestamps have no fractions."""
        return self.at.replace(microsecond=0)

    def is_clearly_after(self, timestamp: datetime | None) -> bool:
        """Return True if a node's timestamp precedes the injection, however far its clock is off."""
        return timestamp is not None and timestamp < self.since - CLOCK_SKEW

    def precedes(self, pod: PodHistory) -> bool:
        """Return True if a pod is new: the guards' list lacked it or, without one, it was created after the injection.

        Neither the list's age nor the API server's clock error exceeds ``CLOCK_SKEW``. So if the list lacks an older
        pod, it was incomplete.
        """
        margin = 2 * CLOCK_SKEW if pod.group in self.listed else timedelta(0)
        return pod.latest.target.id not in self.checked and pod.created >= self.since - margin

    def pods_of(self, history: WorkloadPods) -> dict[str, PodHistory]:
        """Return a workload's pods by UID, except those that had failed or begun to terminate before the injection."""
        return {uid: pod for uid, pod in history.pods.items() if not self._had_left(pod)}

    def new_pods(self, history: WorkloadPods) -> list[PodHistory]:
        """Return a workload's pods that are new since the injection."""
        return list(filter(self.precedes, history.pods.values()))

    def date(self, pod: PodHistory, restart: Restart) -> datetime:
        """Return the time of an exit that followed the injection, corrected if the node's clock contradicts that."""
        return max(self.since, min(restart.at, pod.seen)) if restart.is_listed else restart.at

    def _had_left(self, pod: PodHistory) -> bool:
        if pod.leaving is None:
            return False
        if checked := self.checked.get(pod.latest.target.id):
            return checked.is_leaving
        return pod.leaving < self.at or self.is_clearly_after(pod.first.left)


class Exit(Value):
    """A container's exit at the time ``at``, which did not clearly precede the injection.

    - ``is_dated``: it clearly followed the injection.
    - ``earlier``: the times of the container's earlier exits since the injection.
    - ``past``: how the container behaved before the injection.
    - ``usual_exit``: its last exit before the injection, if it was restarting regularly.
    - ``is_regular``: this run lasted about as long as the usual one. ``is_routine``: both also ended with 0.
    - ``longest_run``: the longest of its runs that have ended since the injection.
    - ``is_updated``: its image or size had changed. ``may_be_updated``: that may have happened before it was seen.
    """

    pod: PodHistory
    restart: Restart
    at: datetime
    is_dated: bool
    earlier: tuple[datetime, ...]
    past: Past
    usual_exit: Termination | None
    is_regular: bool
    is_routine: bool
    longest_run: timedelta
    is_updated: bool
    may_be_updated: bool


def find_exits(pod: PodHistory, injection: Injection, siblings: Collection[PodHistory] = ()) -> Iterator[Exit]:
    """Yield the exits of a pod's containers that followed the injection, or may have.

    A new pod has no pattern of its own, so its clean exits are compared with those of its ``siblings``.
    """
    checked = injection.checked.get(pod.latest.target.id)
    for name in dict.fromkeys(restart.container for restart in pod.restarts):
        past = _find_past(pod, name, injection)
        pattern = _find_pattern(pod, name, injection)
        first = _container(pod.first, name)
        before = _container(checked or pod.first, name)
        is_updated_unseen = pod.seen >= injection.at and before.revision != first.revision
        longest_run = injection.since - (before.started or injection.since)

        earlier = list[Exit]()
        for restart in pod.restarts:
            if restart.container != name or _is_earlier(pod, restart, injection):
                continue
            is_undated = restart.is_listed and not checked and restart.at < injection.at + CLOCK_SKEW
            # As in the history, an update explains the first exit whose reason was reported.
            is_first = restart.termination is not None and not any(each.restart.termination for each in earlier)
            may_be_updated = before.may_be_outdated or (restart.is_listed and not checked and pod.first.is_edited)
            is_updated = restart.is_updated or (is_first and is_updated_unseen)
            # If an update is still pending after an exit, it may explain the next exit instead of this one.
            may_precede_update = is_updated and restart.is_still_outdated
            may_follow_it = bool(earlier) and earlier[-1].may_be_updated and earlier[-1].restart.is_still_outdated
            length = run_length(restart.termination)
            longest_run = max(longest_run, length or timedelta(0))
            inherits = past == "new" and restart.is_clean
            patterns = (_find_pattern(each, name, injection) for each in siblings) if inherits else [pattern]
            alike = [usual for usual in patterns if usual and _is_alike(length, run_length(usual))]
            ended = Exit(
                pod,
                restart,
                injection.date(pod, restart),
                is_dated=not is_undated,
                earlier=tuple(each.at for each in earlier),
                past=past,
                usual_exit=pattern,
                is_regular=bool(alike),
                is_routine=restart.is_clean and any(usual.exit_code == 0 for usual in alike),
                longest_run=longest_run,
                is_updated=is_updated and not may_precede_update,
                may_be_updated=may_precede_update or may_follow_it or (is_first and may_be_updated),
            )
            earlier.append(ended)
            yield ended


def left_unseen(pod: PodHistory, injection: Injection) -> bool:
    """Return True if a pod was deleted and stopped while it was not watched, which erases the traces of a crash."""
    if pod.vanished:
        return pod.vanished >= injection.at
    # After a takeover, it is unknown which pods the fault itself removed, and the result reports the gap.
    if injection.is_taken_over or pod.seen < injection.at + LATE_LIST or not pod.first.is_leaving:
        return False
    if pod.latest.target.id in injection.checked:
        return pod.first.has_stopped_container
    stopped = [each.last for each in pod.first.containers.values() if each.is_stopped and each.last]
    return any(not injection.is_clearly_after(last.finished) for last in stopped)


def run_length(ended: Termination | None) -> timedelta | None:
    """Return how long a container ran before it exited, if that is known."""
    if not (ended and ended.started and ended.finished):
        return None
    # A container that could not be started is reported to have started in 1970.
    return ended.finished - ended.started if ended.started.timestamp() > 0 else timedelta(0)


def _is_alike(length: timedelta | None, usual: timedelta | None) -> bool:
    if length is None or usual is None:
        return False
    return max(length, usual) <= max(SHORT_RUN, 2 * min(length, usual))


def _container(pod: PodState, name: str) -> ContainerState:
    return pod.containers.get(name) or ContainerState()


def _is_earlier(pod: PodHistory, restart: Restart, injection: Injection) -> bool:
    """Return True if an exit is known to have preceded the injection."""
    if checked := injection.checked.get(pod.latest.target.id):
        return restart.number <= _container(checked, restart.container).ends
    if not restart.is_listed:
        return restart.at < injection.since
    return pod.seen < injection.at or injection.is_clearly_after(restart.at)


def _exits_before(pod: PodHistory, name: str, injection: Injection) -> tuple[int, Termination | None]:
    """Return how often a container had exited before the injection, and how it last did, if that is known."""
    if checked := injection.checked.get(pod.latest.target.id):
        container = _container(checked, name)
        return container.ends, container.last
    earlier = [each for each in pod.restarts if each.container == name and _is_earlier(pod, each, injection)]
    return (earlier[-1].number, earlier[-1].termination) if earlier else (0, None)


def _find_pattern(pod: PodHistory, name: str, injection: Injection) -> Termination | None:
    """Return a container's last exit before the injection, if it was restarting regularly."""
    count, last = _exits_before(pod, name, injection)
    usual = run_length(last)
    if count < 2 or usual is None or usual > LONGEST_PATTERN:
        return None
    # The pattern is over once a run has outlasted it, as after crashes at start-up.
    container = _container(injection.checked.get(pod.latest.target.id) or pod.first, name)
    age = injection.since - container.started if container.started and container.starts > count else usual
    return last if age <= usual or _is_alike(age, usual) else None


def _find_past(pod: PodHistory, name: str, injection: Injection) -> Past:
    """Return how a container behaved before the injection. No exit that may have followed it counts."""
    if injection.precedes(pod):
        return "new"
    checked = injection.checked.get(pod.latest.target.id)
    container = _container(checked or pod.first, name)
    if checked:
        was_ready = checked.is_ready or container.is_ready
    elif pod.seen < injection.at:
        was_ready = pod.was_ready(injection.since)
    elif _may_have_pattern(pod, name, injection):
        return "unknown"
    else:
        was_ready = not _was_unready(pod.first, container, injection)

    times = [each.at for each in pod.restarts if each.container == name and _is_earlier(pod, each, injection)]
    if checked and container.last and container.last.finished:
        times.append(container.last.finished)
    if any(at >= injection.since - STABLE_AFTER for at in times):
        return "restarted" if was_ready else "down"
    return "stable" if was_ready else "unready"


def _may_have_pattern(pod: PodHistory, name: str, injection: Injection) -> bool:
    """Return True if an exit before the first list has replaced the status that would show a container's pattern."""
    container = _container(pod.first, name)
    _, last = _exits_before(pod, name, injection)
    length = run_length(container.last) or timedelta(0)
    return container.ends > 2 and last is None and length <= 2 * LONGEST_PATTERN


def _was_unready(first: PodState, container: ContainerState, injection: Injection) -> bool:
    """Return True if the first state that was seen shows that a container was not ready at the injection."""
    if first.is_ready or container.is_ready or first.is_leaving:
        return False
    has_been_ready = container.started and first.ready_changed and container.started < first.ready_changed
    is_starting = not (container.ends or has_been_ready)
    # A neighbour that is unready too, or that has restarted, may be what kept the pod unready.
    neighbours = [other for other in first.containers.values() if other is not container]
    is_only_cause = len(first.unready) == 1 and not any(other.ends for other in neighbours)
    return is_starting or (is_only_cause and injection.is_clearly_after(first.ready_changed))
