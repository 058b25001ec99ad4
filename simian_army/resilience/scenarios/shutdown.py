"""Stop a replica under requests, as a rolling restart does. Durations are in seconds."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

from simian_army.core.values import replace
from simian_army.resilience.fixes import LongerGracePeriod
from simian_army.resilience.harness.messages import LAST_CALL, Step
from simian_army.resilience.observations import LONG_ENOUGH, Shutdown
from simian_army.resilience.replica import NotTested, Replica
from simian_army.resilience.scenarios.bench import RATE, Bench, traffic
from simian_army.resilience.scenarios.periods import SETTLE, hold
from simian_army.resilience.scenarios.slow_replies import slow_down
from simian_army.resilience.traffic import Route, finished

LONGEST_EXIT = 60
"""How long to wait for a replica to exit after the drain or its preStop sleep, if its grace period is longer."""

REPEATS = 2
"""How often a shutdown is repeated if the kubelet began it only when the traffic was ending."""

MORE_GRACE = 30
LEADS = (2.0, 5.0, 12.0, 24.0)
"""How long the traffic runs before the deletion. The next value is tried if the sidecar's log is later than that."""


def shut_down(bench: Bench, drain: float) -> Iterator[Shutdown]:
    """Observe a shutdown, in which clients keep connecting for ``drain`` seconds.

    If a container is killed, also observe whether more time would have let it exit. If all routes were too quick to be
    in flight, also observe a shutdown with delayed replies from a dependency.
    """
    first = _observe_all_routes(bench, bench.take() or bench.serve(), drain)
    for _ in range(REPEATS):
        if first.is_too_late and not first.dropped:
            yield first
            bench.announce("repeating the shutdown, because the kubelet reacted late")
            first = _observe_all_routes(bench, bench.serve(), drain)
    yield first
    if first.termination.killed and not first.is_capped:
        longer = LongerGracePeriod(max(first.termination.grace, math.ceil(first.sleep)) + MORE_GRACE)
        bench.announce(f"stopping a {bench.nouns.test_replica} with {longer.summary}")
        replica = bench.serve("", longer)
        second = _observe(bench, replica, _traffic(bench.routes), drain, grace=longer.seconds)
        yield replace(first, longer=second.termination, longer_took=second.termination.ended - second.deleted)
    elif first.needs_slower_requests:
        yield replace(first, slowed=_observe_slowed(bench, drain))


def _observe_all_routes(bench: Bench, replica: Replica, drain: float) -> Shutdown:
    # The slowest route keeps its connection busiest, and a server closes idle connections without harm.
    reusable = sorted((route for route in bench.routes if route.keeps_alive), key=lambda each: each.latency)
    step = _traffic(bench.routes)._replace(keep_alive=tuple(route.index for route in reusable[-1:]))
    return _observe(bench, replica, step, drain)


def _observe_slowed(bench: Bench, drain: float) -> Shutdown | None:
    """Stop a replica under the first route that a dependency can slow down; return None if there is none."""
    for dependency in (each for each in (*bench.plan.dependencies, *bench.plan.delayable) if not each.problem):
        bench.announce(f"delaying the replies of {dependency.label}, to have requests in flight")
        try:
            replica = bench.serve(dependency.name, will_stop=True)
        except NotTested:
            if bench.breakdown:
                raise
            continue
        began = replica.tick.time
        if slowed := slow_down(replica, [route for route in bench.routes if route.can_be_cut]):
            route, step = slowed
            return replace(_observe(bench, replica, step, drain), routes=[route], slowed_by=dependency.label)
        period = replica.period_since(began)
        if restart := period.restart:
            raise NotTested(
                f"{bench.nouns.container(restart.container)} exited (code {restart.exit_code}) while the replies of "
                f"{dependency.label} were delayed; add --request with a path that takes a second"
            )
        if any(each.has_failed for each in finished(period.requests)):
            bench.serve()  # shows that the delay caused the errors, and that the service has not broken down
    return None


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
    deleted = _begin_last_requests(bench, replica, step._replace(connects=True), drain, slowest)
    termination = replica.stop(grace)
    return Shutdown(
        routes=routes,
        deleted=deleted,
        drain=drain,
        requests=[each for each in finished(replica.requests()) if each.end >= deleted],
        termination=termination,
        has_hook=lifecycle.has_hook,
        sleep=lifecycle.sleep,
        is_capped=grace < lifecycle.grace,
        lacks_path=bench.lacks_path,
        readiness_paths=(*bench.plan.endpoint.readiness_paths, *(route.path for route in routes if route.is_probe)),
        before=[each for each in finished(replica.requests()) if each.end < deleted],
        nouns=bench.nouns,
    )


def _begin_last_requests(bench: Bench, replica: Replica, step: Step, drain: float, slowest: float) -> float:
    """Start traffic that ends just after the drain, and wait for the moment to delete the replica. Return that time.

    The end must be set in advance, because the kubelet stops updating a terminating pod's volumes.

    Raises:
        NotTested: requests were already failing, or the sidecar's log lags too far behind.
    """
    for at_least in LEADS:
        lead = at_least
        if slowest >= LONG_ENOUGH:  # restart the slow route, so that the deletion comes early in one of its requests
            hold(replica, Step(), 2 * slowest + SETTLE, lambda _: not replica.tick.waiting)
            cycle, early = slowest + 1 / step.rate, min(slowest / 2, 0.6)
            lead += 0 if early <= at_least % cycle <= slowest / 2 else (early - at_least) % cycle
        began = replica.begin(step._replace(seconds=lead + drain + LAST_CALL / 2))
        if replica.timeline.exits or any(each.has_failed for each in finished(replica.requests(began))):
            bench.expect_serving(replica)
            raise NotTested("requests were already failing before the shutdown test began; run the test again")
        if (early := began + lead - replica.now()) >= 0:
            replica.pause(early)
            if (now := replica.now()) < began + lead + LAST_CALL / 4:
                return now
    raise NotTested(f"the {bench.nouns.proxy}'s log is delayed by more than {LEADS[-1]:g} s; run the test again")
