"""Summarize an experiment's requests for the report's plots. No check reads these summaries.

Times are Unix times on the replica's clock, and durations are in seconds.
"""

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.model.resilience.request_plots import MAX_BUCKETS, MAX_ROUTES, Plot, PlotMark, RouteCounts
from simian_army.features.resilience.harness.messages import CONNECT, TIMEOUT, WAITING, Request
from simian_army.features.resilience.judging import Observations
from simian_army.features.resilience.observations.outage import ColdStart, Outage
from simian_army.features.resilience.observations.start_and_stop import Shutdown, Startup
from simian_army.features.resilience.observations.timeline import SLOW, Period
from simian_army.features.resilience.observations.traffic import Route, usual_error
from simian_army.features.resilience.registry import all_failures

_STEPS = (0.1, 0.2, 0.25, 0.5, 1.0, 2.0, 3.0, 5.0, 10.0)
"""The lengths of a bucket. Longer ones are multiples of the last."""

_BEFORE_DELETION = 2.0
"""How much healthy traffic a shutdown's plot shows first, for comparison."""

_SPARE_BUCKETS = 2
"""Aligning the buckets with the origin can add one at each end."""


def plots_of(observed: Observations) -> list[Plot]:
    """Return a plot for each replica that was observed, unless it saw no requests."""
    if isinstance(observed, Startup):
        plots = list(_startup(observed))
    elif isinstance(observed, Shutdown):
        plots = [_shutdown(shutdown) for shutdown in (observed, observed.slowed) if shutdown]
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
    """Plot the requests around a shutdown, marking the deletion, the end of the drain, and the exit or kill."""
    deleted = shutdown.deleted
    termination = shutdown.termination
    marks = {"deletion": deleted, "drained": deleted + shutdown.drain}
    if termination.ended:
        # Kubernetes truncates exit times to seconds, and a process cannot have exited before its last response.
        response_times = [request.end for request in shutdown.requests if not request.has_failed]
        ending = "kill" if termination.killed else "exit"
        marks[ending] = max(termination.ended, deleted, *response_times)
    lead_in = [request for request in shutdown.before if request.end >= deleted - _BEFORE_DELETION]
    stage = "slowed_shutdown" if shutdown.slowed_by else "shutdown"
    return _plot(stage, shutdown.routes, [*lead_in, *shutdown.within_drain, *shutdown.persistent], marks)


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
    """Plot the routes that were requested during a failure: before it, during it, and in the recovery."""
    requested = {request.route for request in period.requests}

    # The plot opens with healthy traffic, so skip everything up to the last request that an earlier failure affected.
    before = [request for request in period.before if request.route in requested]
    routes_by_index = _by_index(routes)
    affected = [request for request in before if period.affects(routes_by_index[request.route], request)]
    healthy_since = max((request.end for request in affected), default=0.0)
    lead_in = [request for request in before if request.end > healthy_since]

    requests = [*lead_in, *period.requests]
    marks = {"outage": period.began, **_effects(period)}
    if recovery:
        requests += [request for request in recovery.requests if request.route in requested]
        marks |= {"return": recovery.began} | _effects(recovery)
    return _plot(stage, routes, requests, marks)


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
    """Return a plot of the requests, counted in time buckets of equal length.

    ``marks`` maps events, such as ``outage``, to their Unix times; 0 means that the event did not happen. The plot's
    times are relative to an origin, which is the first event in ``marks`` that happened, or else the first request.
    """
    times = {kind: time for kind, time in marks.items() if time}
    first_request = min(requests).start if requests else 0.0
    origin = next(iter(times.values()), first_request)

    shown = _latest_states(requests)
    if "start" in times:  # nothing precedes a replica's start
        shown = [request for request in shown if request.end >= origin]

    moments = [origin, *times.values(), *(request.end for request in shown)]
    earliest = min(moments) - origin
    latest = max(moments) - origin
    step = _bucket_length(latest - earliest)
    begin = math.floor(earliest / step) * step  # rounded down, so that a bucket starts exactly at the origin
    bucket_count = int((latest - begin) / step) + 1
    edges = [origin + begin + step * number for number in range(bucket_count)]

    counts = _count_routes(routes, shown, edges, step)
    relative_marks = [PlotMark(kind, round(time - origin, 2)) for kind, time in times.items()]
    relative_marks.sort(key=lambda mark: mark.at)
    return Plot(stage, round(begin, 2), step, _most_troubled(counts), tuple(relative_marks))


def _latest_states(requests: Sequence[Request]) -> list[Request]:
    """Return each request once. One that spans two periods appears in both, and its later state counts."""
    latest = {}
    for request in sorted(requests, key=lambda request: request.end):
        latest[request.start, request.route, request.position] = request
    return list(latest.values())


def _bucket_length(seconds: float) -> float:
    """Return the shortest round length with which a plot of this duration has at most ``MAX_BUCKETS``."""
    shortest = seconds / (MAX_BUCKETS - _SPARE_BUCKETS)
    for step in _STEPS:
        if step >= shortest:
            return step
    return math.ceil(shortest / _STEPS[-1]) * _STEPS[-1]


def _count_routes(
    routes: Sequence[Route], requests: Sequence[Request], edges: Sequence[float], step: float
) -> list[RouteCounts]:
    """Count each route's requests, separately for persistent connections. Plain connections come last."""
    groups = defaultdict[tuple[int, bool], list[Request]](list)
    for request in requests:
        is_persistent = bool(request.position)
        groups[request.route, is_persistent].append(request)

    routes_by_index = _by_index(routes)
    counts = []
    for index, is_persistent in sorted(groups, key=lambda group: (group[0] == CONNECT, group)):
        counts.append(_count_route(routes_by_index[index], groups[index, is_persistent], edges, step))
    return counts


def _most_troubled(counts: Sequence[RouteCounts]) -> tuple[RouteCounts, ...]:
    """Return the routes that fit in a plot, in their order. Those with failed or waiting requests take priority."""

    def is_healthy(route: RouteCounts) -> bool:
        return not any(route.failed) and not any(route.waiting)

    chosen = sorted(counts, key=is_healthy)[:MAX_ROUTES]
    return tuple(route for route in counts if route in chosen)


def _count_route(route: Route, requests: Sequence[Request], edges: Sequence[float], step: float) -> RouteCounts:
    """Count one route's successful, failed and waiting requests in each time bucket.

    The buckets begin at ``edges``, and last ``step`` seconds. A request succeeds or fails in the bucket in which it
    ends. It also counts as waiting in the buckets in which it was overdue and got no response.
    """

    def bucket(time: float) -> int:
        number = int((time - edges[0]) / step)
        return min(max(number, 0), len(edges) - 1)

    ok = [0] * len(edges)
    failed = [0] * len(edges)
    waiting = [0] * len(edges)
    failures = []
    for request in requests:
        last_bucket = bucket(request.end)
        # The sidecar's own timeout is not a response: the request was still waiting.
        is_still_waiting = request.error in (WAITING, TIMEOUT)
        if not is_still_waiting and route.works(request):
            ok[last_bucket] += 1
        elif not is_still_waiting:
            failed[last_bucket] += 1
            failures.append(request)

        overdue_at = request.start + route.latency + SLOW
        if overdue_at <= request.end:
            waited_until = last_bucket + 1 if is_still_waiting else last_bucket
            for number in range(bucket(overdue_at), waited_until):
                waiting[number] += 1

    longest = round(max(request.seconds for request in requests), 2)
    error = usual_error(failures) if failures else ""
    is_persistent = bool(requests[0].position)  # only requests on a persistent connection have a position
    return RouteCounts(route.path, tuple(ok), tuple(failed), tuple(waiting), longest, error, is_persistent)


def _by_index(routes: Sequence[Route]) -> Mapping[int, Route]:
    return defaultdict(Route, {route.index: route for route in routes})
