"""Stop a replica under requests, as a rolling restart does. Durations are in seconds."""

from __future__ import annotations

import math
from collections.abc import Iterator

from simian_army.core.values import replace
from simian_army.resilience.fixes import LongerGracePeriod
from simian_army.resilience.harness.messages import LAST_CALL, Step
from simian_army.resilience.observations import LONG_ENOUGH, Shutdown
from simian_army.resilience.replica import NotTested, Replica
from simian_army.resilience.scenarios.bench import RATE, Bench, traffic
from simian_army.resilience.scenarios.periods import SETTLE, hold
from simian_army.resilience.traffic import finished

LONGEST_EXIT = 60
"""How long to wait for a replica to exit after the drain or its preStop sleep, if its grace period is longer."""

REPEATS = 2
"""How often a shutdown is repeated if the kubelet began it only when the traffic was ending."""

MORE_GRACE = 30
LEADS = (2.0, 5.0, 12.0, 24.0)
"""How long the traffic runs before the deletion. The next value is tried if the sidecar's log is later than that."""


def shut_down(bench: Bench) -> Iterator[Shutdown]:
    """Observe a shutdown. If a container is killed, also observe whether more time would have let it exit."""
    replica = bench.idle or bench.serve()
    bench.idle = None
    first = _observe(bench, replica, keeps_alive=True)
    for _ in range(REPEATS):
        if first.is_too_late and not first.dropped:
            yield first
            bench.announce("repeating the shutdown, because the kubelet reacted late")
            first = _observe(bench, bench.serve(), keeps_alive=True)
    yield first
    if first.termination.killed and not first.is_capped:
        longer = LongerGracePeriod(max(first.termination.grace, math.ceil(first.sleep)) + MORE_GRACE)
        bench.announce(f"stopping a test pod with {longer.summary}")
        second = _observe(bench, bench.serve("", longer), keeps_alive=False, grace=longer.seconds)
        yield replace(first, longer=second.termination, longer_took=second.termination.ended - second.deleted)


def _observe(bench: Bench, replica: Replica, *, keeps_alive: bool, grace: int = 0) -> Shutdown:
    lifecycle, drain, routes = replica.lifecycle(), bench.plan.settings.drain.total_seconds(), bench.routes
    # With a grace period of 0, a pod would vanish before its containers do.
    tried = [fix.seconds for fix in bench.trial if isinstance(fix, LongerGracePeriod)]
    longest = max([math.ceil(max(drain, lifecycle.sleep)) + LONGEST_EXIT, *tried])
    grace = grace or min(max(lifecycle.grace, 1), longest)
    # The slowest route keeps its connection busiest, and a server closes idle connections without harm.
    reusable = sorted((route for route in routes if route.keeps_alive and keeps_alive), key=lambda each: each.latency)
    step = traffic(routes, RATE + 5 * len(routes[1:]))
    step = step._replace(connects=True, keep_alive=tuple(route.index for route in reusable[-1:]))
    deleted = _begin_last_requests(replica, step, drain, max(route.latency for route in routes))
    termination = replica.stop(grace)
    return Shutdown(
        routes=routes,
        deleted=deleted,
        drain=drain,
        requests=[each for each in finished(replica.requests()) if each.end >= deleted],
        termination=termination,
        sleep=lifecycle.sleep,
        is_capped=grace < lifecycle.grace,
        lacks_path=bench.lacks_path,
        readiness_paths=(*bench.plan.endpoint.readiness_paths, *(route.path for route in routes if route.is_probe)),
        before=[each for each in finished(replica.requests()) if each.end < deleted],
    )


def _begin_last_requests(replica: Replica, step: Step, drain: float, slowest: float) -> float:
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
        if any(each.has_failed for each in finished(replica.requests(began))):
            raise NotTested("requests were already failing before the shutdown test began; run the test again")
        if (early := began + lead - replica.now()) >= 0:
            replica.pause(early)
            if (now := replica.now()) < began + lead + LAST_CALL / 4:
                return now
    raise NotTested(f"the test pod's log is delayed by more than {LEADS[-1]:g} s; run the test again")
