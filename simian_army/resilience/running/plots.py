"""Summarize an experiment's requests for the report's plots. No check reads these summaries.

Times are Unix times on the replica's clock, and durations are in seconds.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.resilience.request_plots import MAX_BUCKETS, MAX_ROUTES, Mark, Plot, RouteCounts
from simian_army.resilience.harness.messages import CONNECT, TIMEOUT, WAITING, Request
from simian_army.resilience.judging import Observations
from simian_army.resilience.observations.outage import ColdStart, Outage
from simian_army.resilience.observations.start_and_stop import Shutdown, Startup
from simian_army.resilience.observations.timeline import SLOW, Period
from simian_army.resilience.observations.traffic import Route, usual_error
from simian_army.resilience.registry import all_failures

_STEPS = (0.1, 0.2, 0.25, 0.5, 1.0, 2.0, 3.0, 5.0, 10.0)
"""The lengths of a bucket. Longer ones are multiples of the last."""

_BEFORE_DELETION = 2.0


def plots_of(observed: Observations) -> list[Plot]:
    """Return a plot for each replica that was observed, unless it saw no requests."""
    if isinstance(observed, Startup):
        plots = list(_startup(observed))
    elif isinstance(observed, Shutdown):
        plots = [_shutdown(each) for each in (observed, observed.slowed) if each]
    elif isinstance(observed, Outage):
        plots = list(_outage(observed))
    else:  # a worker gets no requests
        plots = []
    return [plot for plot in plots if plot.lanes]


def _startup(startup: Startup) -> Iterator[Plot]:
    if first := startup.first_attempt:
        yield _plot("startup", startup.routes, first.requests, {"start": first.began, "probe": first.ended})
    marks = {"start": startup.started, "ready": startup.ready}
    yield _plot("startup", startup.routes, [*startup.before, *startup.requests], marks)


def _shutdown(shutdown: Shutdown) -> Plot:
    deleted = shutdown.deleted
    termination = shutdown.termination
    marks = {"deletion": deleted, "drained": deleted + shutdown.drain}
    if termination.ended:
        # Kubernetes truncates exit times to seconds, and a process cannot have exited before its last response.
        answered = (each.end for each in shutdown.requests if not each.has_failed)
        marks["kill" if termination.killed else "exit"] = max(termination.ended, deleted, *answered)
    before = [each for each in shutdown.before if each.end >= deleted - _BEFORE_DELETION]
    stage = "slowed_shutdown" if shutdown.slowed_by else "shutdown"
    return _plot(stage, shutdown.routes, [*before, *shutdown.within_drain, *shutdown.persistent], marks)


def _outage(outage: Outage) -> Iterator[Plot]:
    routes = outage.usage.routes
    stage = all_failures()[outage.experiment.event].stage
    if outage.probe_restart:
        yield _failure(stage, routes, outage.probe_restart.period)
    if outage.start:
        yield _cold_start(stage, outage, outage.start)
    else:
        yield _failure(stage, routes, outage.period, outage.recovery)


def _failure(stage: str, routes: Sequence[Route], period: Period, recovery: Period | None = None) -> Plot:
    requested = {each.route for each in period.requests}
    during = [*period.requests, *(each for each in (recovery.requests if recovery else ()) if each.route in requested)]
    # The lead-in shows these routes when healthy, so it starts after the last trace of the previous failure.
    own = [each for each in period.before if each.route in requested]
    known = _by_index(routes)
    since = max((each.end for each in own if period.affects(known[each.route], each)), default=0.0)
    marks = {"outage": period.began, **_effects(period)}
    if recovery:
        marks |= {"return": recovery.began} | _effects(recovery)
    return _plot(stage, routes, [*(each for each in own if each.end > since), *during], marks)


def _cold_start(stage: str, outage: Outage, start: ColdStart) -> Plot:
    period = outage.period
    marks = {"start": period.began, "outage": period.began, "ready": start.ready, **_effects(period)}
    requests = list(period.requests)
    if recovery := outage.recovery:
        marks |= {"return": period.ended} | _effects(recovery)
        requests += recovery.requests
    return _plot(stage, outage.usage.routes, requests, marks)


def _effects(period: Period) -> dict[str, float]:
    marks = {"unready": period.began + period.unready_after} if period.unready else {}
    if period.restart:
        marks["probe" if period.restart.cause == "probe" else "crash"] = period.ended
    return marks


def _plot(stage: str, routes: Sequence[Route], requests: Sequence[Request], marks: Mapping[str, float]) -> Plot:
    """Count the requests in buckets. The first mark is the origin, and a time of 0 stands for no mark."""
    times = {kind: time for kind, time in marks.items() if time}
    origin = next(iter(times.values()), min(requests).start if requests else 0.0)
    # A request that spans two periods appears in both, and its later state counts.
    latest = {(each.start, each.route, each.position): each for each in sorted(requests, key=lambda each: each.end)}
    shown = [each for each in latest.values() if "start" not in times or each.end >= origin]
    moments = [0.0, *(time - origin for time in (*times.values(), *(each.end for each in shown)))]
    shortest = (max(moments) - min(moments)) / (MAX_BUCKETS - 2)
    step = next((each for each in _STEPS if each >= shortest), math.ceil(shortest / _STEPS[-1]) * _STEPS[-1])
    begin = math.floor(min(moments) / step) * step
    edges = [origin + begin + step * number for number in range(int((max(moments) - begin) / step) + 1)]
    known = _by_index(routes)
    keys = sorted({(each.route, bool(each.position)) for each in shown}, key=lambda key: (key[0] == CONNECT, key))
    lanes = [
        _lane(known[key[0]], [each for each in shown if (each.route, bool(each.position)) == key], edges, step)
        for key in keys
    ]
    troubled = sorted(lanes, key=lambda lane: not any((*lane.failed, *lane.waiting)))[:MAX_ROUTES]
    events = sorted((Mark(kind, round(time - origin, 2)) for kind, time in times.items()), key=lambda mark: mark.at)
    return Plot(stage, round(begin, 2), step, tuple(lane for lane in lanes if lane in troubled), tuple(events))


def _lane(route: Route, requests: Sequence[Request], edges: Sequence[float], step: float) -> RouteCounts:
    def bucket(time: float) -> int:
        return min(max(int((time - edges[0]) / step), 0), len(edges) - 1)

    ok = [0] * len(edges)
    failed = [0] * len(edges)
    waiting = [0] * len(edges)
    failures = []
    for each in requests:
        # The sidecar's own timeout is not a response: the request was still waiting.
        is_answered = each.error not in (WAITING, TIMEOUT)
        if is_answered and route.works(each):
            ok[bucket(each.end)] += 1
        elif is_answered:
            failed[bucket(each.end)] += 1
            failures.append(each)
        if (overdue := each.start + route.latency + SLOW) <= each.end:
            for number in range(bucket(overdue), bucket(each.end) + (not is_answered)):
                waiting[number] += 1
    longest = round(max(each.seconds for each in requests), 2)
    error = usual_error(failures) if failures else ""
    return RouteCounts(route.path, tuple(ok), tuple(failed), tuple(waiting), longest, error, bool(requests[0].position))


def _by_index(routes: Sequence[Route]) -> Mapping[int, Route]:
    return defaultdict(Route, {route.index: route for route in routes})
