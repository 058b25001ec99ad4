"""Find the outages among a route's requests, which must be ordered by their send times."""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Sequence
from itertools import pairwise, takewhile
from math import inf

from simian_army.core.util.values import Value
from simian_army.results.base.sent_requests import SentRequest

FAILURES = 3
"""The fewest failed requests that are more than isolated errors."""

WINDOW = 2.0
"""The seconds for which a request may have been in flight when a fault took effect."""

RECOVERED_AFTER = 20
"""The successes in a row that end a series of failures.

With fewer, a route that loses only some of its requests would seem to have many short outages instead of a long one.
With many more, unrelated errors would merge into one series.
"""

DENSITIES = ((FAILURES, FAILURES), (4, 9), (5, 20), (7, 7 * RECOVERED_AFTER))
"""Pairs of a number of failures and a number of consecutive requests. A series that reaches any is an outage.

Sound services lose up to 1% of their requests, and a baseline is too short to show that. Such errors reach one of these
densities about once in 400,000 requests. Three failures within 2 s would be seventy times as frequent.
"""

HEALTHY_AFTER = 50
"""The successes in a row that show an outage's end. If a quarter of requests fail, one try in a million has them."""


class Outage(Value):
    """A series of ``failures`` that steady errors cannot explain. ``proof`` is the first dense stretch among them."""

    failures: Sequence[SentRequest]
    proof: Sequence[SentRequest]


def find_outages(requests: Sequence[SentRequest]) -> list[Outage]:
    """Return the outages among these requests."""
    outages = list[Outage]()
    for series in series_of_failures(requests):
        if proof := _find_proof(series, requests):
            outages.append(Outage([requests[position] for position in series], proof))
    return outages


def series_of_failures(requests: Sequence[SentRequest]) -> list[list[int]]:
    """Group the failures' positions. Counting successes, not seconds, gives the same groups at any request rate."""
    positions = [position for position, request in enumerate(requests) if request.has_failed]
    if not positions:
        return []
    starts = [index for index in range(1, len(positions)) if positions[index] - positions[index - 1] > RECOVERED_AFTER]
    return [positions[start:end] for start, end in pairwise([0, *starts, len(positions)])]


def find_onset(failures: Sequence[SentRequest], requests: Sequence[SentRequest]) -> SentRequest:
    """Return the failure that dates an outage. Up to two before it may be isolated errors, if a success follows each.

    Counting those would put the outage before a release that caused it.
    """
    *doubtful, last = failures[:FAILURES]
    for failure in doubtful:
        if all(request.has_failed for request in _sent_since(failure, requests)[:2]):
            return failure
    return last


def find_end(outage: Outage, requests: Sequence[SentRequest]) -> float:
    """Return when enough requests in a row had succeeded after an outage's last failure; infinite until then."""
    successes = 0
    for request in _sent_since(outage.failures[-1], requests):
        successes = 0 if request.has_failed or request.is_unknown else successes + 1
        if successes == HEALTHY_AFTER:
            return request.at
    return inf


def find_recovery(requests: Sequence[SentRequest], since: float) -> float:
    """Return when a route first worked again after a Unix time; infinite until then."""
    successes = 0
    for request in requests[bisect_left(requests, since, key=lambda request: request.at) :]:
        successes = 0 if request.has_failed or request.is_unknown else successes + 1
        if successes == RECOVERED_AFTER:
            return request.at
    return inf


def find_failure_beyond(
    deadline: float, outages: Sequence[Outage], requests: Sequence[SentRequest]
) -> SentRequest | None:
    """Return the first failure with which an outage outlasted a Unix time. A partial one may pause then by chance."""
    begun = [outage for outage in outages if outage.failures[0].at < deadline]
    late = next((failure for outage in outages for failure in outage.failures if failure.at >= deadline), None)
    return late if begun and late and late.at < find_end(begun[-1], requests) else None


def is_failing(requests: Sequence[SentRequest]) -> bool:
    """Return True if the latest series of failures may not be over. A limited route gets few requests to show that."""
    is_limited = bool(requests) and requests[-1].pace == "limited"
    return any(request.has_failed for request in requests[-(FAILURES if is_limited else RECOVERED_AFTER) :])


def ends_with_failure(requests: Sequence[SentRequest]) -> bool:
    """Return True if a request failed in a route's last seconds. At a low rate, ``is_failing`` looks further back."""
    return any(each.has_failed and each.ended_at >= requests[-1].at - WINDOW for each in requests[-RECOVERED_AFTER:])


def failing_seconds(requests: Sequence[SentRequest], fault_starts: Sequence[float] = ()) -> float:
    """Return the total length of a route's outages.

    If a run has several faults, which began at these Unix times, each outage belongs to the latest fault before it.
    The result is then the highest total of any one fault.
    """
    later_starts = sorted(fault_starts)[1:]
    totals = defaultdict[int, float](float)
    for outage in find_outages(requests):
        began = outage.failures[0].at
        totals[bisect_right(later_starts, began)] += _end_of_outage(outage.failures[-1], requests) - began
    return round(max(totals.values(), default=0.0), 1)


def _find_proof(series: Sequence[int], requests: Sequence[SentRequest]) -> list[SentRequest]:
    for number, position in enumerate(series, 1):
        if requests[position].pace == "limited":  # no burst can follow, to show whether this is an outage
            return [requests[position]]
        for failures, among in DENSITIES:
            if number >= failures and position - series[number - failures] < among:
                return [requests[each] for each in series[number - failures : number]]
    return []


def _sent_since(first: SentRequest, requests: Sequence[SentRequest]) -> Sequence[SentRequest]:
    return requests[bisect_left(requests, first.at, key=lambda request: request.at) :]


def _end_of_outage(last: SentRequest, requests: Sequence[SentRequest]) -> float:
    """Return when an outage's last request failed, or when a later request succeeded, if that was sooner.

    Send times alone would shorten a stall by the timeout, because the requests from its last seconds succeed. Failure
    times alone would add the timeout to an outage in which requests were dropped. Until a request succeeds, the two
    cannot be distinguished, so the last send time is returned as a lower bound.
    """
    successes = (request for request in _sent_since(last, requests) if not request.has_failed)
    first = next(successes, None)
    if first is None:
        return last.at
    overlapping = takewhile(lambda request: request.at < last.ended_at, successes)
    return min(request.ended_at for request in (last, first, *overlapping))
