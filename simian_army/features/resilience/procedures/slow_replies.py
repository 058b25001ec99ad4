"""Make a quick route slow by delaying a dependency's replies, so that requests are in flight when a replica stops.

Durations are in seconds.
"""

from collections.abc import Callable, Sequence

from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.harness.messages import Request, Step
from simian_army.features.resilience.observations.start_and_stop import SHORTEST_SLOWED, SLOWED, Shutdown
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import BASELINE, Route, finished
from simian_army.features.resilience.procedures.context import RATE, traffic
from simian_army.features.resilience.procedures.periods import SETTLE, hold
from simian_army.features.resilience.replica import Replica

SHARE = 0.75
"""How much of the service's timeout a request may use, and how much of its grace period all requests together."""

MOST_OVERLAP = 6
"""The most requests to one route in flight. With 2 s each, one has then begun within a third of a second."""

_FIRST_DELAY = 0.1
"""Small enough for a route that makes dozens of calls."""

_GROWTH = 6
"""The most by which the delay grows in a step, since a short delay gives only a rough count of the round trips."""

_MOST_STEPS = 6
"""Three steps usually suffice. A busy machine can spoil one."""

_SAMPLE = 0.6
"""How long a step starts requests. That is several with a short delay, and only one with the longest."""

_OVERDUE = 1.2
"""A request that takes this many times as long as planned is close to the timeout, which is at least ``1 / SHARE``."""

_RETRIES = (1.0, 1.0, 0.5, 0.25)
"""The shares of the planned time to try. The second attempt is for a replica that the search for its timeout broke."""


class Slowed(Value):
    """A ``replica`` on which the ``step`` makes a ``route`` slow without errors. The route has its new latency."""

    replica: Replica
    route: Route
    step: Step


class _Timing(Value):
    """A route that takes ``base`` seconds plus a delay for each of its ``round_trips``, and may take ``target``."""

    base: float
    round_trips: int
    target: float

    def delay_for(self, seconds: float) -> float:
        return (seconds - self.base) / self.round_trips


def calling_routes(replica: Replica, routes: Sequence[Route]) -> list[Route]:
    """Return the routes that can be cut, and have called the proxied dependency during most of their requests."""
    calling = []
    for route in routes:
        requests = finished(route.own(replica.requests()))
        if route.can_be_cut and sum(bool(request.calls) for request in requests) > len(requests) / 2:
            calling.append(route)
    return calling


def slow_down(replica: Replica, serve: Callable[[], Replica], routes: Sequence[Route], drain: float) -> Slowed | None:
    """Make the first of these routes slow that can be, or return None. ``serve`` replaces a replica after errors."""
    lifecycle = replica.lifecycle()
    time_to_finish = lifecycle.grace - lifecycle.sleep - drain
    for route in routes:
        began = replica.tick.time
        timing = _measure(replica, route)
        shortest = max(SHORTEST_SLOWED, timing.base)
        durations = [share * timing.target for share in _RETRIES if share * timing.target > shortest]
        has_failed = any(request.has_failed for request in finished(replica.requests(began)))
        if replica.timeline.exits or (has_failed and not durations):
            replica = serve()  # also shows that the delay caused the errors, and that the service has not broken down
        for seconds in durations:
            slow = replace(route, latency=seconds, usual_latency=seconds)
            step = overlapped(traffic([slow], RATE), [slow], time_to_finish)
            step = step._replace(delay=timing.delay_for(seconds))
            _open_connections(replica, slow, step)
            if survives(replica, [slow], step):
                return Slowed(replica, slow, step)
            replica = serve()
    return None


def overlapped(step: Step, slow: Sequence[Route], time_to_finish: float) -> Step:
    """Return a step with staggered requests to these slow routes, so that one has always begun recently.

    Even a server that handles them one after another can finish them all within ``time_to_finish``.
    """
    latencies = {route.index: route.usual_latency for route in slow}
    available = SHARE * time_to_finish - sum(latencies.get(index, 0.0) for index in step.keep_alive)
    overlap = max(1, min(MOST_OVERLAP, int(available / sum(latencies.values()))))
    return step._replace(
        limits=tuple(overlap if index in latencies else limit for index, limit in enumerate(step.limits)),
        patience=tuple(latencies.get(index, 0.0) / overlap for index in range(len(step.limits))),
    )


def survives(replica: Replica, routes: Sequence[Route], step: Step) -> bool:
    """Try a step without a stop signal, and return whether every request worked."""
    requests = _send(replica, routes, step._replace(seconds=BASELINE, keep_alive=()))
    if replica.timeline.exits or not requests:
        return False
    return all(route.works(request) for route in routes for request in route.own(requests))


def may_have_timed_out(shutdown: Shutdown, slowed: Route) -> bool:
    """Return whether the service's own timeout could explain every lost request, as it can on a busy machine."""
    lost = shutdown.cut_in_flight
    overdue = _OVERDUE * slowed.usual_latency
    return bool(lost) and all(not request.error and request.seconds >= overdue for request in lost)


def _measure(replica: Replica, route: Route) -> _Timing:
    """Raise the delay until a request has outlasted every timeout that would shorten the target, or has timed out."""
    longest = SLOWED / SHARE
    base = min((request.seconds for request in finished(route.own(replica.requests()))), default=route.usual_latency)
    timing = _Timing(base, 1, SLOWED)
    if base >= SLOWED:
        return timing
    single = traffic([route], RATE)
    single = single._replace(seconds=_SAMPLE, patience=[SETTLE] * len(single.limits))
    delay = _FIRST_DELAY
    counts = []
    for _ in range(_MOST_STEPS):
        requests = route.own(_send(replica, [route], single._replace(delay=delay)))
        quickest = min((request.seconds for request in requests), default=0.0)  # a busy machine only adds time
        if not requests and not replica.timeline.exits:
            continue
        has_fallback = quickest < SHARE * delay  # the service responded without the reply
        if has_fallback or not any(map(route.works, requests)):
            timeout = min(quickest, base + timing.round_trips * delay)  # retries prolong the failure
            return replace(timing, target=min(SLOWED, SHARE * timeout))
        counts.append(max(1, round((quickest - base) / delay)))
        timing = replace(timing, round_trips=min(counts))
        if delay >= timing.delay_for(longest):
            break
        delay = min(_GROWTH * delay, timing.delay_for(longest))
    return timing


def _open_connections(replica: Replica, route: Route, step: Step) -> None:
    """Fill the pool under a short delay. With the full delay, a handshake of several round trips could time out."""
    delay = min(step.delay, MOST_OVERLAP / RATE)
    _send(replica, [route], step._replace(seconds=_SAMPLE, delay=delay, patience=()))


def _send(replica: Replica, routes: Sequence[Route], step: Step) -> list[Request]:
    """Carry out a timed step, and return its requests once they have ended."""

    def has_ended(period: Period) -> bool:
        return period.seconds > step.seconds and not replica.tick.waiting

    slowest = max(SLOWED / SHARE, *(route.latency for route in routes))
    one_after_another = (sum(step.limits) + 1) * slowest
    period = hold(replica, step, step.seconds + one_after_another + SETTLE, has_ended)
    return [request for request in period.requests if request.start >= period.began]
