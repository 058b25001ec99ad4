"""Detect a caller's outage while kube-proxy keeps sending a share of its connections to a dead pod."""

from collections.abc import Sequence
from math import inf, sqrt

from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import SentRequest

HANG = 10.0
"""A request that gets no response for this many seconds shows that its caller has no useful timeout."""

# With two pods, half of all connections go to the dead one by chance. These are standard deviations above that half.
FAILS_FROM = 4
DOUBTFUL_FROM = 2


def backoff_end(fault: FaultTimeline) -> float:
    """Return when the fault's callers should have recovered.

    TCP doubles the wait between retransmissions, so a connection may stay silent for as long again as the fault.
    """
    if fault.revert is None:
        return inf
    return fault.revert + (fault.revert - (fault.effect or fault.revert)) + HANG


def judged_requests(requests: Sequence[SentRequest], fault: FaultTimeline) -> list[SentRequest]:
    """Return the requests that were sent between the end of the fault's allowance and its revert."""
    return [request for request in requests if request.at >= fault.allowed_until and not fault.is_reverted(request.at)]


def find_majority(judged: Sequence[SentRequest], earliest: float, steps: int = 1) -> Sequence[SentRequest]:
    """Return the requests up to the first moment at which clearly more than half had failed; empty if there was none.

    Errors may arrive before slow successes, so a request from the time ``earliest`` or later must have ended.
    """
    failed = 0
    has_lasted = False
    ended = sorted(judged, key=lambda request: request.ended_at)
    for sent, request in enumerate(ended, 1):
        failed += request.has_failed
        has_lasted = has_lasted or request.at >= earliest
        if has_lasted and _is_majority(failed, sent, FAILS_FROM, steps):
            return ended[:sent]
    return ()


def find_gap(requests: Sequence[SentRequest], fault: FaultTimeline, timeout: float, steps: int = 1) -> str:
    """Return why a caller's requests cannot rule out an outage, if they cannot. ``timeout`` is its owner's."""
    judged = judged_requests(requests, fault)
    seconds = (fault.revert or 0) - fault.allowed_until
    # The revert may have released requests that would have hung for longer than the timeout.
    if seconds <= timeout and any((request.took or 0) > HANG * 1000 for request in judged):
        return f"requests waited, and the fault was too short for their {timeout:g} s timeout; increase `hold`"
    if seconds <= HANG:
        return f"the fault ended within {HANG:g} s of its `allowance`; increase `hold`"
    if _is_majority(sum(request.has_failed for request in judged), len(judged), DOUBTFUL_FROM, steps):
        majority = describe_failures(judged)
        return f"{majority} on a caller's route, which may be more than the dead pod's share; increase `hold`"
    return ""


def describe_failures(requests: Sequence[SentRequest]) -> str:
    """Return how many of these requests failed, in words."""
    return f"{sum(request.has_failed for request in requests)} of {len(requests)} requests failed"


def _is_majority(failed: int, sent: int, deviations: int, steps: int) -> bool:
    share = 1 - 0.5**steps  # each step of a visit may meet the dead pod
    return failed > sent * share + deviations * sqrt(sent * share * (1 - share))
