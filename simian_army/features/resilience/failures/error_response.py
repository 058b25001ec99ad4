"""An HTTP dependency is down behind a load balancer, which answers every request with 503."""

import math
from collections.abc import Iterator, Sequence
from statistics import fmean
from typing import NamedTuple

from simian_army.core.model.resilience.dependency_facts import Column, Measurement
from simian_army.features.resilience.harness.messages import FORWARD, HTTP, REJECT, Request
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import SLOW
from simian_army.features.resilience.observations.traffic import ENOUGH, Route, finished
from simian_army.features.resilience.procedures.failure import ExperimentAttempt, Failure
from simian_army.features.resilience.procedures.periods import hold

_LONGEST_SAMPLE = 15.0
"""The seconds to spend on counting one route's calls. Three retries with the usual back-off take half of that."""

_RETRIES = 0.5
"""How many more POSTs per request count as retries. A background task can add a few."""


class _Calls(NamedTuple):
    """A route's mean calls per request, and the POSTs without an idempotency key among them."""

    total: float
    unkeyed_posts: float


def observe(attempt: ExperimentAttempt) -> Outage:
    """Return 503 for the length of the outage, and count each route's calls before and during it."""
    replica = attempt.replica
    used = [route for route in attempt.routes if route in attempt.usage.used_routes]
    healthy = {route: _count_calls(attempt, route, FORWARD, replica.tick.time) for route in used}
    period = attempt.watch(attempt.begin(attempt.traffic(attempt.routes)), attempt.outage_seconds)
    failing = {route: _count_calls(attempt, route, REJECT, period.began) for route in used}
    if replica.timeline.exits and not period.restart:  # while the calls were being counted
        period = replica.period_since(period.began)
    nearly_all = math.inf if period.restart else 0.9 * period.seconds
    repeated_posts = {}
    for route in used:
        before = healthy[route]
        during = failing[route]
        if before and during and during.unkeyed_posts >= max(before.unkeyed_posts, 1) + _RETRIES:
            repeated_posts[route] = during.unkeyed_posts
    return attempt.observed(
        period,
        cells={route: period.cell(route, max(nearly_all, route.latency + SLOW)) for route in attempt.routes},
        measurements=tuple(filter(None, (_compare(attempt, route, healthy[route], failing[route]) for route in used))),
        repeated_posts=repeated_posts,
    )


def _count_calls(attempt: ExperimentAttempt, route: Route, mode: str, since: float) -> _Calls | None:
    """Return a route's mean calls per request since a time, or None if none of its requests ran alone.

    If too few of its requests ran alone, request only this route for a while, with the proxy in ``mode``.
    """
    replica = attempt.replica
    callers = {each.index for each in attempt.usage.affected_routes}

    def sample() -> list[Request]:
        lone = _without_overlaps([each for each in replica.requests() if each.route in callers])
        return route.own([each for each in lone if each.start >= since])

    def is_enough() -> bool:
        return len(finished(sample())) >= ENOUGH

    if not (is_enough() or replica.timeline.exits):
        hold(replica, attempt.traffic([route])._replace(mode=mode), _LONGEST_SAMPLE, lambda _: is_enough())
    requests = finished(sample()) or sample()  # a request that retries without a limit never finishes
    if replica.timeline.exits or not requests:
        return None
    return _Calls(
        total=round(fmean(request.http_calls for request in requests), 1),
        unkeyed_posts=round(fmean(request.unkeyed_posts for request in requests), 1),
    )


def _without_overlaps(requests: Sequence[Request]) -> Iterator[Request]:
    """Yield the requests during which no other one was in flight. They must be sorted by their start."""
    busy_until = 0.0
    next_starts = [*(each.start for each in requests[1:]), math.inf]
    for request, next_start in zip(requests, next_starts, strict=False):
        if busy_until < request.start and request.end < next_start:
            yield request
        busy_until = max(busy_until, request.end)


def _compare(
    attempt: ExperimentAttempt, route: Route, healthy: _Calls | None, failing: _Calls | None
) -> Measurement | None:
    if healthy is None or failing is None:
        return None
    calls = "1 call" if failing.total == 1 else f"{failing.total:g} calls"
    text = (
        f"While {attempt.usage.label} returned 503, {route.path} made {calls} per request (normally {healthy.total:g})."
    )
    return Measurement("calls_per_request", route.path, healthy.total, failing.total, text)


FAILURE = Failure(
    name="error_response",
    order=15,
    mode=REJECT,
    protocol=HTTP,
    traits=Trait.ERRORS,
    verb="return HTTP 503",
    activity="returns HTTP 503",
    caption="While {} returns HTTP 503",
    explanation="A load balancer answers every call with HTTP 503.",
    observe=observe,
    column=Column("returns_503", "IF IT RETURNS 503"),
)
