"""Make a quick route slow by delaying a dependency's replies, so that requests are in flight when a replica stops.

Durations are in seconds.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median

from simian_army.core.values import replace
from simian_army.resilience.harness.messages import Request, Step
from simian_army.resilience.observations import SHORTEST_SLOWED
from simian_army.resilience.replica import Replica
from simian_army.resilience.scenarios.bench import RATE, traffic
from simian_army.resilience.scenarios.periods import SETTLE, hold
from simian_army.resilience.timeline import Period
from simian_army.resilience.traffic import BASELINE, Route, finished

TARGET = 0.47
"""How long a request should take. Half a second is a common timeout, so this stays just below it."""

FIRST_DELAY = 0.02
"""Small enough for a route that makes dozens of calls."""

GROWTH = 3
MOST_STEPS = 6

OVERLAP = 3
"""The requests in flight. They are staggered, so one of them is well under way whenever the signal comes."""


def slow_down(replica: Replica, routes: Sequence[Route]) -> tuple[Route, Step] | None:
    """Return a route with its new latency, and the traffic that keeps it that slow, or None if there is no such route.

    The traffic has been tried without a stop signal, and every request succeeded.
    """
    baseline = finished(replica.requests())
    for route in routes:
        own = route.own(baseline)
        is_calling = sum(bool(each.calls) for each in own) > len(own) / 2
        if is_calling and (slowed := _raise_delay(replica, route)) and _passes_control(replica, *slowed):
            return slowed
    return None


def _raise_delay(replica: Replica, route: Route) -> tuple[Route, Step] | None:
    step = traffic([route], RATE)
    step = step._replace(limits=[OVERLAP * each for each in step.limits])
    delay = FIRST_DELAY
    latency = 0.0
    for _ in range(MOST_STEPS):
        delayed = step._replace(delay=delay)
        requests = _sample(route, hold(replica, delayed, SETTLE, lambda each: len(_sample(route, each)) > OVERLAP))
        if not requests or not all(map(route.works, requests)):
            break
        step = delayed
        latency = median(each.seconds for each in requests[-OVERLAP:])  # the first ones may have had to connect
        if latency >= 0.9 * TARGET or delay >= TARGET:
            break
        delay = min(delay * GROWTH, delay * TARGET / max(latency, delay))
    if latency < SHORTEST_SLOWED:
        return None
    return replace(route, latency=latency), step._replace(patience=[latency / (OVERLAP + 1)] * len(step.limits))


def _passes_control(replica: Replica, route: Route, step: Step) -> bool:
    def has_ended(period: Period) -> bool:
        return period.seconds > BASELINE and not replica.tick.waiting

    control = hold(replica, step._replace(seconds=BASELINE), BASELINE + SETTLE, has_ended)
    requests = _sample(route, control)
    return has_ended(control) and not control.restart and bool(requests) and all(map(route.works, requests))


def _sample(route: Route, period: Period) -> list[Request]:
    return [each for each in finished(route.own(period.requests)) if each.start >= period.began]
