"""Make one dependency fail in four ways: it refuses connections, hangs, fails over, and is down at startup.

The stages share a replica for as long as it returns to health between them. Durations are in seconds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Literal

from msgspec import Struct

from simian_army.core.values import replace
from simian_army.resilience.fixes import Fix, NoLivenessProbes
from simian_army.resilience.harness.messages import CLOSED, FAIL_OVER, FORWARD, HANG, REFUSE, Request, Step
from simian_army.resilience.outage import SLOW, STALLED, Outage, Period, ProbeRestart
from simian_army.resilience.plan import Dependency
from simian_army.resilience.replica import NotTested, Replica
from simian_army.resilience.scenarios.bench import Bench, traffic
from simian_army.resilience.scenarios.cold_start import start_in_outage
from simian_army.resilience.scenarios.periods import LONGEST_WINDOW, OUTAGE, SETTLE, hold
from simian_army.resilience.traffic import BASELINE, ENOUGH, Route, finished

CONNECT_LIMIT = 10.0
SHORTEST_HANG = 12.0
"""How long a hang lasts if no request has waited on a new connection, which may lack a timeout of its own."""


def fail_dependency(bench: Bench, dependency: Dependency) -> Iterator[Outage]:
    """Observe each failure of a dependency, and yield the observations after every stage."""
    replica = bench.serve(dependency.name)
    lifecycle = replica.lifecycle()
    outage = Outage(
        dependency,
        bench.routes,
        bench.plan.settings,
        liveness_window=lifecycle.liveness_window,
        readiness_window=lifecycle.readiness_window,
        lacks_path=bench.lacks_path,
    )
    startup = replica.tick.time - BASELINE - (replica.started or replica.ready)
    stages = _Stages(bench, outage, replica, replica.restarts(), startup)
    stages.find_callers()
    for stage in (stages.refuse, stages.restore, stages.hang, stages.fail_over, stages.pile_up, stages.start_without):
        stage()
        yield stages.outage


class _Stages(Struct):
    """The stages of the scenario, each of which adds to ``outage``.

    - ``restarts``: the replica's count when it was last seen to be healthy.
    - ``startup``: how long a replica takes to serve requests when the dependency is healthy.
    - ``is_healthy``: True if the replica has served every route since its dependency last failed.
    - ``changes``: what later replicas need so that one weakness does not hide the others.
    """

    bench: Bench
    outage: Outage
    replica: Replica
    restarts: int
    startup: float
    is_healthy: bool = True
    changes: tuple[Fix, ...] = ()

    def find_callers(self) -> None:
        """Compare the traffic to the dependency during each route's requests with that of an idle period."""
        replica, name, routes = self.replica, self.outage.name, self._requested
        if not replica.wait_until(lambda: replica.tick.opened, CONNECT_LIMIT):
            raise NotTested(self._why_not_connected())
        if replica.tick.unreachable:
            raise NotTested(f"the sidecar cannot reach {name}; {self.bench.plan.remedies.unreachable}")
        slowest = max(route.latency for route in self.outage.routes)
        hold(replica, Step(), slowest + SETTLE, lambda _: not replica.tick.waiting)
        before = replica.tick
        replica.wait_until(lambda: False, min(max(BASELINE, 2 * slowest + 1), 15))
        after, seconds = replica.tick, max(replica.tick.time - before.time, 1)
        self._record(
            calling=frozenset(
                each.index for each in routes if self._calls(each, (after.calls - before.calls) / seconds)
            ),
            idle_refusals=max(0, after.network.refusals - before.network.refusals) / seconds,
            is_bypassed=any(port in self.outage.dependency.ports for _, port in replica.tick.network.peers),
        )

    def refuse(self) -> None:
        """Refuse connections for long enough to outlast the usual retries and the probes' windows."""
        self._announce("refuses connections")
        windows = (self.outage.liveness_window, self.outage.readiness_window)
        step = self._traffic(self.outage.routes, REFUSE)
        self._record(refusal=self._fail(step, min(max(OUTAGE, *windows), LONGEST_WINDOW)))

    def restore(self) -> None:
        """Let the dependency return, and wait for the routes that use it."""
        refusal, routes = self.outage.refusal, self.outage.affected_routes
        if refusal and refusal.restart:
            self._skip("recovery", "a restart replaced the pod's connections")
            return
        self._announce("is back")
        step = self._traffic(self.outage.routes, FORWARD)._replace(abandons=True)
        limit = self.outage.reconnect_limit if routes else CONNECT_LIMIT
        recovery = hold(self.replica, step, limit, lambda period: self._has_recovered(period) and period.opened)
        self.is_healthy = self._has_recovered(recovery) and not recovery.restart
        self._record(recovery=recovery)

    def hang(self) -> None:
        """Freeze the dependency under each route that uses it in turn, with one request at a time."""
        hangs = {}
        for route in self.outage.used_routes:
            self._announce(f"hangs under requests to {route.path}")
            hangs[route.index] = self._hang(route)
        self._record(hangs=hangs)

    def fail_over(self) -> None:
        """Let the open connections go dead while new ones work."""
        if reason := self.outage.no_route:
            self._skip("failover", reason)
            return
        if FAIL_OVER in self.replica.tick.unsupported:
            self._skip("failover", "this node's kernel does not let the sidecar imitate a dead host")
            return
        self._announce("fails over")
        routes, limit = self.outage.used_routes, self.outage.hang_limit

        def is_known(period: Period) -> bool:
            return all(period.recovered_after(each) is not None or period.silence(each) >= limit for each in routes)

        # Other clients do not wait for a request that is stuck on a dead connection, and may get a new one.
        step, room = self._traffic(routes, FAIL_OVER), self.outage.settings.outstanding // len(routes)
        latencies = {route.index: route.latency for route in routes}
        patience = [latencies.get(index, 0.0) + SLOW for index in range(len(step.limits))]
        step = step._replace(limits=[room * each for each in step.limits], patience=patience)
        failover = self._fail(step, self.outage.reconnect_limit, is_known)
        self._record(failover=failover)
        if not failover.restart and not is_known(failover):
            self._replace_replica()
            self._record(fresh_replica_works=True)

    def pile_up(self) -> None:
        """Freeze the dependency while requests pile up, and watch the liveness probe and the other routes."""
        outage, used = self.outage, self.outage.used_routes
        others = [route for route in self._requested if route not in used]
        window = 0.0 if self.changes else outage.liveness_window
        if not (used and (window or others)):
            return
        self._announce("hangs while requests pile up")
        # The quickest route is the least likely to overload a replica whose dependency is healthy.
        route, room = min(used, key=lambda each: each.latency), max(1, outage.settings.outstanding - len(others))
        step = self._traffic([route, *others], HANG)
        step = step._replace(limits=[room if index == route.index else own for index, own in enumerate(step.limits)])
        filling = room * (1 + len(others)) / outage.settings.rate
        seconds = min(min(filling, 30) + max(window, 2 * STALLED), LONGEST_WINDOW)
        self._record(pile_up=self._fail(step, seconds, repeats=False))

    def start_without(self) -> None:
        """Start a replica while the dependency refuses connections."""
        self._announce("is down while a new pod starts")
        self._record(cold_start=start_in_outage(self.bench, self.outage, self.startup))

    @property
    def _requested(self) -> list[Route]:
        return [route for route in self.outage.routes if route.path]

    def _traffic(self, routes: Sequence[Route], mode: str) -> Step:
        return traffic(routes, self.outage.settings.rate, mode)

    def _record(self, **fields: Any) -> None:
        self.outage = replace(self.outage, **fields)

    def _skip(self, field: str, reason: str) -> None:
        self._record(skipped={**self.outage.skipped, field: reason})

    def _announce(self, state: str) -> None:
        self.bench.announce(f"{self.outage.name} {state}")

    def _why_not_connected(self) -> str:
        name, addresses = self.outage.name, self.outage.dependency.addresses
        for address in (address for address, _ in self.replica.tick.network.contacted if address in addresses):
            return (
                f"the pod connects to {name} directly at {address}, so the sidecar cannot proxy it; configure the host "
                f"name {name}, without a trailing dot, instead of an IP address or a _SERVICE_HOST variable"
            )
        return (
            f"the pod never connected to {name} through the sidecar; set --request to a path that uses this "
            f"dependency, and {self.bench.plan.remedies.not_connected}"
        )

    def _calls(self, route: Route, idle_rate: float) -> bool:
        """Request one route alone, and return whether that causes traffic to the dependency."""

        def sample(period: Period) -> list[Request]:
            return [each for each in finished(route.own(period.requests)) if each.start >= period.began]

        count = 2 if route.latency >= SLOW else 6
        step, limit = self._traffic([route], FORWARD), count * (route.latency + 1 / self.outage.settings.rate) + 10
        requests = sample(hold(self.replica, step, limit, lambda period: len(sample(period)) >= count))
        background = 2 * idle_rate * sum(each.seconds for each in requests)
        enough = max(1, len(requests) / 2)
        return (
            min(sum(bool(each.calls) for each in requests), sum(each.calls for each in requests) - background) >= enough
        )

    def _has_recovered(self, period: Period) -> bool:
        """Return whether every route is served, and those that called the dependency do so again."""
        recent = [each for each in period.requests if each.calls and not each.has_failed]
        callers = (route for route in self.outage.routes if route.index in self.outage.calling)
        return all(period.recovered_after(each) is not None for each in self.outage.routes) and all(
            route.own(recent) for route in callers
        )

    def _replace_replica(self) -> None:
        self.replica = self.bench.serve(self.outage.name, *self.changes)
        self.restarts, self.is_healthy = self.replica.restarts(), True

    def _ensure_healthy(self) -> None:
        """End the previous failure, and replace the replica unless it recovers quickly and without a restart."""
        if not self.is_healthy and self.replica.restarts() == self.restarts:
            step = self._traffic(self.outage.routes, FORWARD)._replace(abandons=True)
            limit = CONNECT_LIMIT + 2 * max(route.latency for route in self.outage.routes)
            self.is_healthy = self._has_recovered(hold(self.replica, step, limit, self._has_recovered))
        if not self.is_healthy or self.replica.restarts() > self.restarts:
            self._replace_replica()

    def _fail(
        self, step: Step, seconds: float, is_known: Callable[[Period], object] | None = None, *, repeats: bool = True
    ) -> Period:
        """Begin a failure while the step's routes are being requested.

        If the liveness probe ends it, find out why. Then repeat it without that probe, unless ``repeats`` is False.
        """
        self._ensure_healthy()
        self._warm_up(step)
        if self.replica.restarts() > self.restarts:  # a late effect of the previous failure
            self._replace_replica()
            self._warm_up(step)
        self.is_healthy = False
        period = hold(self.replica, step, seconds, is_known)
        # A crash ends a request just as a timeout does, and takes a moment to show.
        may_have_crashed = not period.restart and any(each.error == CLOSED for each in period.requests[-ENOUGH:])
        if may_have_crashed and self.replica.wait_until(lambda: self.replica.restarts() > self.restarts, SETTLE / 2):
            period = replace(period, restart=self.replica.last_restart())
        if not (period.restart and period.restart.cause == "probe") or self.changes:
            return period
        stage = {REFUSE: "refusal", FAIL_OVER: "failover"}.get(step.mode, "hangs" if repeats else "pile_up")
        explained = self._explain_probe_restart(step, period, period.restart.container)
        self._record(probe_restart=replace(explained, period=period, stage=stage))
        self.changes = (NoLivenessProbes(),)
        if not repeats:
            return period
        self._replace_replica()
        return self._fail(step, seconds, is_known)

    def _warm_up(self, step: Step) -> None:
        """Request the step's routes without a pause, which would let a pool validate its connections."""
        replica, routes = self.replica, [each for each in self.outage.routes if _is_in(each, step)]

        def is_flowing(period: Period) -> bool:
            is_alone = all(_is_in(Route(each.route), step) for each in replica.tick.waiting)
            return is_alone and all(finished(route.own(period.requests)) for route in routes)

        slowest = max(route.latency for route in self.outage.routes)
        hold(replica, self._traffic(routes, FORWARD), 2 * slowest + SETTLE, is_flowing)

    def _hang(self, route: Route) -> Period:
        limit = self.outage.hang_limit

        def is_known(period: Period) -> bool:
            done = finished(route.own(period.requests))
            waited = [each for each in done if period.wait_of(each) >= route.latency + SLOW]
            # Connecting and reading often have separate timeouts. Only a request without a pool needs no second try.
            has_connected = any(each.connections for each in waited[1:] if each.start >= period.began)
            has_no_pool = all(each.connections for each in done) and any(period.wait_of(each) > 20 for each in waited)
            is_long_enough = bool(done) and done[-1].end - period.began >= SHORTEST_HANG and len(done) >= ENOUGH
            return period.longest_wait(route) >= limit or has_connected or has_no_pool or is_long_enough

        return self._fail(self._traffic([route], HANG), ENOUGH * limit + SHORTEST_HANG, is_known)

    def _explain_probe_restart(self, step: Step, period: Period, container: str) -> ProbeRestart:
        """Find out whether the failure alone causes a restart, or the load alone, or only both together."""
        failure: Literal["refuse connections", "hang"] = "refuse connections" if step.mode == REFUSE else "hang"
        found = ProbeRestart(container, failure, period.seconds, period.most_waiting, without_requests=True)
        if all(each.seconds < SLOW / 2 for each in period.requests):  # no request held a worker
            return found
        self.bench.announce("finding out why the liveness probe failed")
        self._replace_replica()
        window = min(self.replica.lifecycle().liveness_window, LONGEST_WINDOW)
        self.is_healthy = False
        load = hold(self.replica, step._replace(mode=FORWARD), max(window, period.seconds))
        if load.restart:
            self._replace_replica()
        hold(self.replica, Step(), self.outage.hang_limit, lambda _: not self.replica.tick.waiting)
        self.is_healthy = False
        quiet = hold(self.replica, Step(mode=step.mode), max(window, period.seconds))
        by_probe = bool(quiet.restart and quiet.restart.cause == "probe")
        return replace(found, without_requests=by_probe, when_healthy=bool(load.restart))


def _is_in(route: Route, step: Step) -> bool:
    return step.connects if route.index < 0 else any(step.limits[route.index : route.index + 1])
