"""Stop a replica under requests, as a rolling restart does. Durations are in seconds."""

import math
from collections.abc import Iterator, Sequence
from functools import partial

from simian_army.core.util.values import replace
from simian_army.features.resilience.fixes import LongerGracePeriod, NoLivenessProbes
from simian_army.features.resilience.harness.messages import LAST_CALL, Step
from simian_army.features.resilience.observations.start_and_stop import IN_FLIGHT, LONG_ENOUGH, Shutdown
from simian_army.features.resilience.observations.traffic import Route, finished
from simian_army.features.resilience.planning.plan import Dependency
from simian_army.features.resilience.procedures.context import RATE, ExperimentContext, traffic
from simian_army.features.resilience.procedures.periods import SETTLE, hold
from simian_army.features.resilience.procedures.slow_replies import (
    calling_routes,
    may_have_timed_out,
    overlapped,
    slow_down,
    survives,
)
from simian_army.features.resilience.replica import NotTested, Replica

LONGEST_EXIT = 60
"""How long to wait for a replica to exit after the drain or its preStop sleep, if its grace period is longer.

This is twice Kubernetes' default grace period. A replica that ignores the stop signal would otherwise hold up the test
for its whole grace period, however long that is.
"""

REPEATS = 2
"""How often a shutdown is repeated if its traffic missed the stop signal, or may have timed out."""

MORE_GRACE = 30
"""The seconds that a retest adds to the grace period, to distinguish a slow shutdown from an ignored signal."""

LEADS = (2.0, 5.0, 12.0, 24.0)
"""How long the traffic runs before the deletion. The next value is tried if the sidecar's log is later than that."""

_MISSED_SIGNAL = "repeating the shutdown, because its requests missed the stop signal"
_TIMED_OUT = "repeating the shutdown, because its delayed requests may have reached the service's timeout"


def shut_down(context: ExperimentContext, drain: float) -> Iterator[Shutdown]:
    """Observe a shutdown, in which a pod's clients keep connecting for ``drain`` seconds.

    If a container is killed, also observe whether more time would have let it exit. If no request was cut, but all were
    quick, also observe a shutdown with delayed replies from a dependency.
    """
    first = _observe_all_routes(context, context.take() or context.serve(), drain)
    for _ in range(REPEATS):
        if _has_missed_signal(first):
            yield first
            context.announce(_MISSED_SIGNAL)
            first = _observe_all_routes(context, context.serve(), drain)
    yield first
    if first.termination.killed and not first.is_capped:
        longer = LongerGracePeriod(max(first.termination.grace, math.ceil(first.sleep)) + MORE_GRACE)
        context.announce(f"stopping a {context.nouns.test_replica} with {longer.summary}")
        replica = context.serve("", longer)
        second = _observe(context, replica, _traffic(context.routes), drain, grace=longer.seconds)
        yield replace(first, longer=second.termination, longer_took=second.termination.ended - second.deleted)
    elif first.needs_slower_requests:
        yield _add_slowed(context, first)


def _has_missed_signal(shutdown: Shutdown) -> bool:
    if shutdown.is_too_late and not shutdown.dropped:
        return True
    return shutdown.lacks_requests_in_flight and not shutdown.termination.killed


def _observe_all_routes(context: ExperimentContext, replica: Replica, drain: float) -> Shutdown:
    # The slowest route keeps its connection busiest, and a server closes idle connections without harm.
    reusable = sorted((route for route in context.routes if route.keeps_alive), key=lambda each: each.latency)
    step = _traffic(context.routes)._replace(keep_alive=tuple(route.index for route in reusable[-1:]))
    slow = [route for route in context.routes if route.has_end and route.usual_latency >= LONG_ENOUGH]
    if slow and replica.is_signalled_directly:
        # The signal can take any time to arrive, so a request must always have just begun.
        staggered = overlapped(step, slow, replica.lifecycle().grace)
        if staggered.limits == step.limits or survives(replica, context.routes, staggered):
            step = staggered
        else:
            replica = context.serve()
    return _observe(context, replica, step, drain)


def _add_slowed(context: ExperimentContext, first: Shutdown) -> Shutdown:
    """Add a shutdown under the first route that a dependency can slow down, or name a dependency that could not."""
    for dependency in (each for each in (*context.plan.dependencies, *context.plan.delayable) if not each.problem):
        context.announce(f"delaying the replies of {dependency.label}, to have requests in flight")
        try:
            replica = _serve_proxied(context, dependency)
        except NotTested:
            if context.breakdown:
                raise
            continue
        if not (routes := calling_routes(replica, context.routes)):
            continue
        if slowed := _observe_slowed(context, replica, dependency, routes, first.drain):
            return replace(first, slowed=slowed)
        first = replace(first, cannot_slow=dependency.label)
    return first


def _observe_slowed(
    context: ExperimentContext, replica: Replica, dependency: Dependency, routes: Sequence[Route], drain: float
) -> Shutdown | None:
    """Stop a replica under one of these routes, with delayed replies. Return None if none can be slowed down."""
    serve = partial(_serve_proxied, context, dependency)
    shutdown = None
    reason_to_repeat = ""
    for _ in range(1 + REPEATS):
        if reason_to_repeat:
            context.announce(reason_to_repeat)
            replica = serve()
        if not (slowed := slow_down(replica, serve, routes, drain)):
            return None
        shutdown = _observe(context, slowed.replica, slowed.step, drain)
        shutdown = replace(shutdown, routes=[slowed.route], slowed_by=dependency.label)
        if _has_missed_signal(shutdown):
            reason_to_repeat = _MISSED_SIGNAL
        elif may_have_timed_out(shutdown, slowed.route):
            reason_to_repeat = _TIMED_OUT
        else:
            break
    return shutdown


def _serve_proxied(context: ExperimentContext, dependency: Dependency) -> Replica:
    # Slow requests can starve a liveness probe, which is for the dependency test to report.
    return context.serve(dependency.name, NoLivenessProbes(), will_stop=True)


def _traffic(routes: Sequence[Route]) -> Step:
    return traffic(routes, RATE + 5 * len(routes[1:]))


def _observe(context: ExperimentContext, replica: Replica, step: Step, drain: float, *, grace: int = 0) -> Shutdown:
    lifecycle = replica.lifecycle()
    routes = context.routes
    # With a grace period of 0, a pod would vanish before its containers do.
    tried = [fix.seconds for fix in context.fixes_under_test if isinstance(fix, LongerGracePeriod)]
    longest = max([math.ceil(max(drain, lifecycle.sleep)) + LONGEST_EXIT, *tried])
    grace = grace or min(max(lifecycle.grace, 1), longest)
    slowest = max(route.latency for route in routes)
    step = step._replace(connects=True)
    if replica.is_signalled_directly:
        _begin_requests(context, replica, step, slowest)
        decided = replica.now()
    else:
        decided = _begin_last_requests(context, replica, step, drain, slowest)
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
        lacks_path=context.lacks_path,
        readiness_paths=(*context.plan.endpoint.readiness_paths, *probe_paths),
        before=[request for request in ended if request.end < decided],
        is_direct=replica.is_signalled_directly,
        stagger=max(step.patience, default=slowest / 2),
        nouns=context.nouns,
    )


def _begin_requests(context: ExperimentContext, replica: Replica, step: Step, slowest: float) -> None:
    """Start traffic that lasts until the stop signal is delivered, and wait until the sidecar has reported it.

    Raises:
        NotTested: requests were already failing.
    """
    lead = LEADS[0]
    if slowest >= LONG_ENOUGH or step.delay:  # signal early in the first request, which cannot have had to queue
        _wait_until_idle(replica, slowest)
        lead = IN_FLIGHT
    period = hold(replica, step, lead + SETTLE, lambda period: period.seconds >= lead)
    _expect_no_failure(context, replica, period.began)


def _begin_last_requests(
    context: ExperimentContext, replica: Replica, step: Step, drain: float, slowest: float
) -> float:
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
        _expect_no_failure(context, replica, began)
        if (early := began + lead - replica.now()) >= 0:
            replica.pause(early)
            if (now := replica.now()) < began + lead + LAST_CALL / 4:
                return now
    raise NotTested(f"the {context.nouns.proxy}'s log is delayed by more than {LEADS[-1]:g} s; run the test again")


def _wait_until_idle(replica: Replica, slowest: float) -> None:
    hold(replica, Step(), 2 * slowest + SETTLE, lambda _: not replica.tick.waiting)


def _expect_no_failure(context: ExperimentContext, replica: Replica, since: float) -> None:
    if replica.timeline.exits or any(request.has_failed for request in finished(replica.requests(since))):
        context.expect_serving(replica)
        raise NotTested("requests were already failing before the shutdown test began; run the test again")
