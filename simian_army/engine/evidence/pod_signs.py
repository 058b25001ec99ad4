"""Find in a pod's history what it did while a fault was in effect."""

from collections.abc import Iterator
from datetime import datetime
from itertools import pairwise

from simian_army.core.evidence.fault_evidence import UnschedulablePod
from simian_army.core.evidence.pass_criteria import Sign
from simian_army.core.util.values import Value
from simian_army.engine.evidence.pod_history import PodHistory, Restart


class Period(Value):
    """The time from a fault's injection until its revert began."""

    start: datetime
    end: datetime

    def __contains__(self, at: datetime | None) -> bool:
        return at is not None and self.start <= at <= self.end


def disturbances(pod: PodHistory, period: Period) -> Iterator[Sign]:
    """Yield a sign if the pod was evicted, or if it turned unready without being deleted."""
    if pod.latest.is_evicted and pod.leaving in period and not pod.first.is_leaving:
        yield "pod evicted"
    if any(times_unready(pod, period)):
        yield "pod unready"


def times_unready(pod: PodHistory, period: Period) -> Iterator[datetime]:
    """Yield each time in the period at which the pod turned unready without being deleted."""
    for (_, was_ready), (at, is_ready) in pairwise(pod.readiness):
        was_leaving = pod.leaving is not None and pod.leaving <= at
        if was_ready and not is_ready and at in period and not was_leaving:
            yield at


def has_started(pod: PodHistory, period: Period) -> bool:
    """Return True if one of the pod's containers started during the period."""
    return any(at in period for at in pod.starts)


def crash_after_start(pod: PodHistory, period: Period, *, is_new: bool) -> Restart | None:
    """Return the first crash of a container that had started during the period."""
    for restart in pod.restarts:
        started = restart.termination.started if restart.termination else None
        met_fault = started in period or (is_new and pod.starts and pod.starts[0] in period)
        if restart.is_error and met_fault and not restart.is_updated:
            return restart
    return None


def unschedulable_at_end(pod: PodHistory, period: Period) -> UnschedulablePod | None:
    """Return the details of a new pod that had no node at the end of the period."""
    state = pod.unschedulable
    if not (state and pod.pending and pod.pending <= period.end):
        return None
    if pod.scheduled and pod.scheduled < period.end:
        return None
    seconds = round((period.end - pod.pending).total_seconds(), 1)
    return UnschedulablePod(f"{state.target.scope}/{state.target.name}", seconds, state.unschedulable, state.is_pinned)


def node_at_end(pod: PodHistory, period: Period) -> str:
    """Return the pod's node at the end of the period; empty if it had none yet, or was leaving."""
    arrived = pod.scheduled or pod.created
    left = pod.leaving or pod.ended
    if arrived > period.end or (left and left <= period.end):
        return ""
    return pod.latest.node


def shutdown_of(pod: PodHistory, period: Period, now: datetime) -> tuple[float, float]:
    """Return when a pod that the fault stopped began and finished terminating, as Unix times."""
    if pod.leaving:
        return round(pod.leaving.timestamp(), 1), round((pod.ended or now).timestamp(), 1)
    exited = next((min(restart.at, now) for restart in pod.restarts if restart.at >= period.start), period.start)
    return round(period.start.timestamp(), 1), round(exited.timestamp(), 1)
