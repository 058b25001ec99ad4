"""Stop a replica under requests, as a rolling restart does. Durations are in seconds."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from functools import partial

from simian_army.core.values import replace
from simian_army.resilience.fixes import LongerGracePeriod, NoLivenessProbes
from simian_army.resilience.harness.messages import LAST_CALL, Step
from simian_army.resilience.observations import IN_FLIGHT, LONG_ENOUGH, Shutdown
from simian_army.resilience.plan import Dependency
from simian_army.resilience.replica import NotTested, Replica
from simian_army.resilience.scenarios.bench import RATE, Bench, traffic
from simian_army.resilience.scenarios.periods import SETTLE, hold
from simian_army.resilience.scenarios.slow_replies import calling_routes, overlapped, slow_down, survives
from simian_army.resilience.traffic import Route, finished

LONGEST_EXIT = 60
"""How long to wait for a replica to exit after the drain or its preStop sleep, if its grace period is longer."""

REPEATS = 2
"""How often a shutdown is repeated if its traffic missed the stop signal."""

MORE_GRACE = 30
LEADS = (2.0, 5.0, 12.0, 24.0)
"""How long the traffic runs before the deletion. The next value is tried if the sidecar's log is later than that."""

_REPEATING = "repeating the shutdown, because its requests missed the stop signal"


def shut_down(bench: Bench, drain: float) -> Iterator[Shutdown]:
    """Observe a shutdown, in which a pod's clients keep connecting for ``drain`` seconds.

    If a container is killed, also observe whether more time would have let it exit. If no request was cut, but all were
    quick, also observe a shutdown with delayed replies from a dependency.
    """
    first = _observe_all_routes(bench, bench.take() or bench.serve(), drain)
    for _ in range(REPEATS):
        if _has_missed_signal(first):
            yield first
            bench.announce(_REPEATING)
            first = _observe_all_routes(bench, bench.serve(), drain)
    yield first
    if first.termination.killed and not first.is_capped:
        longer = LongerGracePeriod(max(first.termination.grace, math.ceil(first.sleep)) + MORE_GRACE)
        bench.announce(f"stopping a {bench.nouns.test_replica} with {longer.summary}")
        replica = bench.serve("", longer)
        second = _observe(bench, replica, _traffic(bench.routes), drain, grace=longer.seconds)
        yield replace(first, longer=second.termination, longer_took=second.termination.ended - second.deleted)
    elif first.needs_slower_requests:
        yield _add_slowed(bench, first)


def _has_missed_signal(shutdown: Shutdown) -> bool:
    if shutdown.is_too_late and not shutdown.dropped:
        return True
    return shutdown.lacks_requests_in_flight and not shutdown.termination.killed


def _observe_all_routes(bench: Bench, replica: Replica, drain: float) -> Shutdown:
    # The slowest route keeps its connection busiest, and a server closes idle connections without harm.
    reusable = sorted((route for route in bench.routes if route.keeps_alive), key=lambda each: each.latency)
    step = _traffic(bench.routes)._replace(keep_alive=tuple(route.index for route in reusable[-1:]))
    slow = [route for route in bench.routes if route.has_end and route.usual_latency >= LONG_ENOUGH]
    if slow and replica.is_signalled_directly:
        # The signal can take any time to arrive, so a request must always have just begun.
        staggered = overlapped(step, slow, replica.lifecycle().grace)
        if staggered.limits == step.limits or survives(replica, bench.routes, staggered):
            step = staggered
        else:
            replica = bench.serve()
    return _observe(bench, replica, step, drain)


def _add_slowed(bench: Bench, first: Shutdown) -> Shutdown:
    """Add a shutdown under the first route that a dependency can slow down, or name a dependency that could not."""
    for dependency in (each for each in (*bench.plan.dependencies, *bench.plan.delayable) if not each.problem):
        bench.announce(f"delaying the replies of {dependency.label}, to have requests in flight")
        try:
            replica = _serve_proxied(bench, dependency)
        except NotTested:
            if bench.breakdown:
                raise
            continue
        if not (routes := calling_routes(replica, bench.routes)):
            continue
        if slowed := _observe_slowed(bench, replica, dependency, routes, first.drain):
            return replace(first, slowed=slowed)
        first = replace(first, cannot_slow=dependency.label)
    return first


def _observe_slowed(
    bench: Bench, replica: Replica, dependency: Dependency, routes: Sequence[Route], drain: float
) -> Shutdown | None:
    """Stop a replica under one of these routes, with delayed replies. Return None if none can be slowed down."""
    serve = partial(_serve_proxied, bench, dependency)
    shutdown = None
    for attempt in range(1 + REPEATS):
        if attempt:
            bench.announce(_REPEATING)
            replica = serve()
        if not (slowed := slow_down(replica, serve, routes, drain)):
            break
        shutdown = _observe(bench, slowed.replica, slowed.step, drain)
        shutdown = replace(shutdown, routes=[slowed.route], slowed_by=dependency.label)
        if not _has_missed_signal(shutdown):
            break
    return shutdown


def _serve_proxied(bench: Bench, dependency: Dependency) -> Replica:
    # Slow requests can starve a liveness probe, which is for the dependency test to report.
    return bench.serve(dependency.name, NoLivenessProbes(), will_stop=True)


def _traffic(routes: Sequence[Route]) -> Step:
    return traffic(routes, RATE + 5 * len(routes[1:]))


def _observe(bench: Bench, replica: Replica, step: Step, drain: float, *, grace: int = 0) -> Shutdown:
    lifecycle = replica.lifecycle()
    routes = bench.routes
    # With a grace period of 0, a pod would vanish before its containers do.
    tried = [fix.seconds for fix in bench.trial if isinstance(fix, LongerGracePeriod)]
    longest = max([math.ceil(max(drain, lifecycle.sleep)) + LONGEST_EXIT, *tried])
    grace = grace or min(max(lifecycle.grace, 1), longest)
    slowest = max(route.latency for route in routes)
    step = step._replace(connects=True)
    if replica.is_signalled_directly:
        _begin_requests(bench, replica, step, slowest)
        decided = replica.now()
    else:
        decided = _begin_last_requests(bench, replica, step, drain, slowest)
    termination = replica.stop(grace)
    deleted = max(decided, termination.began) if replica.is_signalled_directly else decided
    # Docker records a signal after sending it, so requests can be cut before the time that it reports.
    ended = finished(replica.requests())
    probe_paths = (route.path for route in routes if route.is_probe)
    return Shutdown(
        routes=routes,
        deleted=deleted,
        drain=drain,
        requests=[request for request in ended if request.end >= decided],
        termination=termination,
        has_hook=lifecycle.has_hook,
        sleep=lifecycle.sleep,
        is_capped=grace < lifecycle.grace,
        lacks_path=bench.lacks_path,
        readiness_paths=(*bench.plan.endpoint.readiness_paths, *probe_paths),
        before=[request for request in ended if request.end < decided],
        is_direct=replica.is_signalled_directly,
        stagger=max(step.patience, default=slowest / 2),
        nouns=bench.nouns,
    )


def _begin_requests(bench: Bench, replica: Replica, step: Step, slowest: float) -> None:
    """Start traffic that lasts until the stop signal is delivered, and wait until the sidecar has reported it.

    Raises:
        NotTested: requests were already failing.
    """
    lead = LEADS[0]
    if slowest >= LONG_ENOUGH or step.delay:  # signal early in the first request, which cannot have had to queue
        _wait_until_idle(replica, slowest)
        lead = IN_FLIGHT
    period = hold(replica, step, lead + SETTLE, lambda period: period.seconds >= lead)
    _expect_no_failure(bench, replica, period.began)


def _begin_last_requests(bench: Bench, replica: Replica, step: Step, drain: float, slowest: float) -> float:
    """Start traffic that ends just after the drain, and wait for the moment to delete the replica. Return that time.

    The end must be set in advance, because the kubelet stops updating a terminating pod's volumes.

    Raises:
        NotTested: requests were already failing, or the sidecar's log lags too far behind.
    """
    for at_least in LEADS:
        lead = at_least
        if slowest >= LONG_ENOUGH:  # restart the slow route, so that the deletion comes early in one of its requests
            _wait_until_idle(replica, slowest)
            cycle = slowest + 1 / step.rate
            early = min(slowest / 2, 0.6)
            lead += 0 if early <= at_least % cycle <= slowest / 2 else (early - at_least) % cycle
        began = replica.begin(step._replace(seconds=lead + drain + LAST_CALL / 2))
        _expect_no_failure(bench, replica, began)
        if (early := began + lead - replica.now()) >= 0:
            replica.pause(early)
            if (now := replica.now()) < began + lead + LAST_CALL / 4:
                return now
    raise NotTested(f"the {bench.nouns.proxy}'s log is delayed by more than {LEADS[-1]:g} s; run the test again")


def _wait_until_idle(replica: Replica, slowest: float) -> None:
    hold(replica, Step(), 2 * slowest + SETTLE, lambda _: not replica.tick.waiting)


def _expect_no_failure(bench: Bench, replica: Replica, since: float) -> None:
    if replica.timeline.exits or any(request.has_failed for request in finished(replica.requests(since))):
        bench.expect_serving(replica)
        raise NotTested("requests were already failing before the shutdown test began; run the test again")
