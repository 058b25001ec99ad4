"""Decide whether a route's failures exceed what its own rate of errors predicts.

A baseline of twenty requests often misses errors that hit a tenth of them, so the failures are compared with all of
the route's other requests, by a test that allows for how few those are.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from math import exp, lgamma

from simian_army.measuring.outages import FAILURES
from simian_army.results.base.sent_requests import SentRequest

SHORTEST_BASELINE = 20
"""A probe with a low rate has a shorter baseline. It counts as this long, because its owner expects no errors."""

ONLY_CLUSTER_CHANCE = 0.001
"""The chance that steady errors bunch up briefly, and spare all other requests. Three in a row are less likely."""

CLUSTER_CHANCE = 0.000001
"""The same for any other stretch of failures.

Stretches of many lengths are tested, and again at every sample, so steady errors reach it in about one run in 1,000.
"""

ONSET_CHANCE = 0.004
"""The chance that steady errors spare the earlier requests. Twenty successes just rule out a quarter of errors."""

ONSET_REQUESTS = 200
ONSET_SHARE = 0.2
"""That weak test is only for this many requests, with this share of failures. Few routes usually fail so often."""


def exceeds_usual_rate(
    earlier: Sequence[SentRequest], later: Sequence[SentRequest], suspects: Sequence[SentRequest]
) -> bool:
    """Return True if the failures among the ``suspects`` are too many for the route's own rate of errors.

    ``earlier`` has the requests from before any fault, and ``later`` the others. The ``suspects`` are those that remain
    once the expected failures are left out.
    """
    failed = [request for request in suspects if request.has_failed]
    baseline = max(SHORTEST_BASELINE, len(earlier))
    earlier_failures = sum(request.has_failed for request in earlier)
    places, total = _place_failures(later, set(map(id, failed)))
    for failures, sent in _densest_stretches(places):
        others = earlier_failures + len(places) - failures
        chance = chance_of_split(failures, sent, others, baseline + total - sent) * total / sent
        is_only_cluster = not others and sent <= SHORTEST_BASELINE
        if chance < (ONLY_CLUSTER_CHANCE if is_only_cluster else CLUSTER_CHANCE):
            return True

    # An outage that never ends has no healthy requests after it, and no stretch that stands out.
    sent = total - places[0] if places else 0
    if sent < ONSET_REQUESTS or len(places) < ONSET_SHARE * sent:
        return False
    return chance_of_split(len(places), sent, earlier_failures, baseline + places[0]) < ONSET_CHANCE


def fails_at_limited_rate(suspects: Sequence[SentRequest], *, is_slowed: bool) -> bool:
    """Return True if a route failed while it got too few requests to estimate its own rate of errors.

    For a probe with ``rate: 0``, one failure is enough. If we lowered the rate, it takes two in a row.
    """
    if is_slowed:
        suspects = [request for previous, request in pairwise(suspects) if previous.has_failed]
    return any(request.has_failed and request.pace == "limited" for request in suspects)


def chance_of_split(affected: int, sent: int, control_affected: int, control_sent: int) -> float:
    """Return the one-sided p-value of Fisher's exact test."""
    all_affected = affected + control_affected
    all_ways = _log_ways(sent + control_sent, all_affected)
    chance = 0.0
    for count in range(affected, min(sent, all_affected) + 1):
        term = exp(_log_ways(sent, count) + _log_ways(control_sent, all_affected - count) - all_ways)
        chance += term
        if term < chance / 10**6:  # the remaining terms are smaller still
            break
    return chance


def _place_failures(requests: Sequence[SentRequest], suspected: set[int]) -> tuple[list[int], int]:
    """Return each suspected failure's position among the comparable requests, and the number of those.

    An expected failure is left out with the successes around it, or the route would look healthier than it is.
    """
    places = list[int]()
    total = 0
    successes = 0
    follows_expected = False
    for request in requests:
        if not request.has_failed:
            successes += not request.is_unknown
            continue
        is_suspected = id(request) in suspected
        if is_suspected:
            total += 1 if follows_expected else successes + 1
            places.append(total - 1)
        follows_expected = not is_suspected
        successes = 0
    return places, total + successes


def _densest_stretches(places: Sequence[int]) -> Iterator[tuple[int, int]]:
    """Yield growing numbers of failures, each with the fewest consecutive requests that have so many."""
    failures = FAILURES
    while failures <= len(places):
        yield failures, 1 + min(last - first for first, last in zip(places, places[failures - 1 :], strict=False))
        if failures == len(places):
            return
        failures = min(len(places), failures + failures // 2)


def _log_ways(total: int, chosen: int) -> float:
    return lgamma(total + 1) - lgamma(chosen + 1) - lgamma(total - chosen + 1)
