"""Measure for how long a route's requests failed, apart from isolated errors."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from simian_army.measuring.request_stream import FAILURES
from simian_army.results.requests import SentRequest

RECOVERED_AFTER = 20
"""The successes in a row that end an outage. With a third of all requests failing, 0.03% of such series pass."""


def failing_seconds(requests: Iterable[SentRequest], timeout: float, fault_starts: Sequence[float] = ()) -> float:
    """Return the total length of a route's outages.

    If a run has several faults, which began at these Unix times, each outage belongs to the latest fault before it.
    The result is then the highest total of any one fault.
    """
    ordered = sorted(requests, key=lambda request: request.at)
    later_starts = sorted(fault_starts)[1:]
    totals = defaultdict[int, float](float)
    for failures in _series_of_failures(ordered):
        if len(failures) >= FAILURES:
            began = failures[0].at
            totals[bisect_right(later_starts, began)] += _end_of_outage(failures[-1], ordered, timeout) - began
    return round(max(totals.values(), default=0.0), 1)


def _series_of_failures(requests: Sequence[SentRequest]) -> Iterator[list[SentRequest]]:
    """Group the failed requests. Counting successes instead of seconds gives the same groups at any request rate."""
    failures = list[SentRequest]()
    successes = 0
    for request in requests:
        if request.has_failed:
            failures.append(request)
            successes = 0
        else:
            successes += 1
        if successes == RECOVERED_AFTER:
            yield failures
            failures = []
    yield failures


def _end_of_outage(last: SentRequest, requests: Sequence[SentRequest], timeout: float) -> float:
    """Return when an outage's last request failed, or when a later request succeeded, if that was sooner.

    Send times alone would shorten a stall by the timeout, because the requests from its last seconds succeed. Failure
    times alone would add the timeout to an outage in which requests were dropped. Until a request succeeds, the two
    cannot be distinguished, so the last send time is returned as a lower bound.
    """
    waited = timeout if last.error == "timed out" and last.took is None else (last.took or 0) / 1000
    later = [request for request in requests if request.at >= last.at and not request.has_failed]
    first_success = min((request.at + (request.took or 0) / 1000 for request in later), default=last.at)
    return min(last.at + waited, first_success)
