"""The type with which a file in ``failures/`` describes one kind of failure, and the steps that it is built from.

Durations are in seconds.
"""

import math
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack
from typing import Any

from msgspec import Struct

from simian_army.core.model.resilience.dependency_facts import Column, DependencyFacts, Pool
from simian_army.core.model.resilience.discovery import Need
from simian_army.core.model.resilience.experiments import Conditions, Experiment
from simian_army.core.model.resilience.settings import BURST_DELAY, OUTAGE, ResilienceSettings
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.fixes import Fix
from simian_army.features.resilience.harness.messages import CLOSED, FORWARD, REFUSE, Burst, Step
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import SLOW, Period
from simian_army.features.resilience.observations.traffic import ENOUGH, Route, finished
from simian_army.features.resilience.observations.usage import Usage
from simian_army.features.resilience.planning.plan import Plan
from simian_army.features.resilience.planning.software import Software
from simian_army.features.resilience.procedures.context import ExperimentContext, traffic
from simian_army.features.resilience.procedures.periods import LONGEST_WINDOW, SETTLE, Condition, hold, watch
from simian_army.features.resilience.procedures.survey import CONNECT_LIMIT
from simian_army.features.resilience.replica import NotApplicable, NotTested, Replica

_OUTAGE_STEP = 15
"""An outage that outlasts the probes is rounded up to this, so that each run of a workload gets the same length."""

_FILLS_POOL = Trait.QUEUE | Trait.DEAD_CONNECTIONS | Trait.READ_ONLY


class Unhealthy(NotTested):
    """Raised if a replica stops serving before the failure has begun."""


class Failure(Value):
    """One way in which a dependency fails.

    - ``name``: the event of its experiments. It is stored, so it never changes. ``order`` is its place among them.
    - ``mode``: its behaviour in the proxy.
    - ``traits``: what it exposes a replica to, which decides the checks and conditions that apply.
    - ``verb``, ``activity``: complete the sentences "the dependency began to ..." and "the dependency ...".
    - ``caption``, ``plot``: the caption of its plots, with ``{}`` for the dependency, and their stage if not the name.
    - ``observe``: begins and watches the failure. If the dependency is down then, a recovery follows.
    - ``column``: where its cells appear in the dependency table. ``add_facts`` adds any other facts.
    - ``explanation``: a sentence about its column, for the table's legend.
    - ``protocol``, ``servers``: what a dependency must speak, or be, to fail in this way; empty for any.
    - ``obstacle``: returns why the experiment does not apply to such a dependency after all, if it does not.
    - ``runs_in_cluster``: False if a test pod must not try it.
    """

    name: str
    order: int
    mode: str
    traits: Trait
    verb: str
    activity: str
    caption: str
    observe: Callable[[ExperimentAttempt], Outage]
    column: Column | None = None
    add_facts: Callable[[DependencyFacts, Outage], DependencyFacts] | None = None
    plot: str = ""
    explanation: str = ""
    protocol: str = ""
    servers: tuple[Software, ...] = ()
    obstacle: Callable[[Usage], NotApplicable | None] | None = None
    runs_in_cluster: bool = True

    @property
    def stage(self) -> str:
        """The stage of its plots."""
        return self.plot or self.name

    @property
    def fills_pool(self) -> bool:
        """True if a burst precedes it. That takes a fresh replica, since earlier failures deplete a pool."""
        return bool(self.traits & _FILLS_POOL)

    @property
    def shares_replica(self) -> bool:
        """True if its experiment continues on the replica that has survived the previous one."""
        return not self.fills_pool and Trait.START not in self.traits

    @property
    def is_refusal(self) -> bool:
        """True if its experiment shows which routes work while connections are refused."""
        return self.mode == REFUSE and Trait.ERRORS in self.traits

    @property
    def is_per_route(self) -> bool:
        """True if each route gets its own experiment, so that no request queues behind another."""
        return Trait.SILENCE in self.traits

    @property
    def requirement(self) -> str:
        """The protocols that a dependency must speak to fail in this way."""
        names = ", ".join(server.name for server in self.servers)
        return f"a database's protocol ({names})" if names else f"plain {self.protocol}"

    def applies_to(self, usage: Usage) -> bool:
        """Return whether a dependency can fail in this way. If not, it gets neither an experiment nor a column."""
        return self.suits(usage.protocol, usage.server)

    def suits(self, protocol: str, server: Software | None) -> bool:
        """Return whether this failure exists for a protocol and a kind of server."""
        return self.protocol in ("", protocol) and (not self.servers or server in self.servers)

    def can_run(self, plan: Plan) -> bool:
        """Return whether a plan's kind of replica can be exposed to this failure."""
        return self.runs_in_cluster or not plan.has_manifest

    def conditions(self, settings: ResilienceSettings, declared: Need) -> Conditions:
        """Return the conditions that affect this failure."""
        return Conditions(
            declared,
            outage=(settings.outage or OUTAGE).total_seconds() if self.traits & (Trait.ERRORS | Trait.START) else None,
            hang=settings.hang.total_seconds() if self.traits & (Trait.SILENCE | Trait.DEAD_CONNECTIONS) else None,
            reconnect=settings.reconnect.total_seconds(),
            burst=settings.burst if self.fills_pool else None,
        )


class ExperimentAttempt(Struct):
    """One attempt at an experiment, on one ``replica``, which is healthy unless it starts during the failure.

    - ``changes``: how the replica differs from the workload's.
    - ``never_recovers``: True if that is already confirmed, so there is no need to wait for a recovery again.
    - ``step``, ``pool``: the step with which the failure began, and the connections that a burst had opened.
    """

    context: ExperimentContext
    failure: Failure
    experiment: Experiment
    usage: Usage
    replica: Replica
    changes: tuple[Fix, ...] = ()
    never_recovers: bool = False
    step: Step = Step()
    pool: Pool | None = None

    @property
    def settings(self) -> ResilienceSettings:
        """The settings of the run."""
        return self.context.plan.settings

    @property
    def routes(self) -> list[Route]:
        """The experiment's routes."""
        return [route for route in self.usage.routes if not route.path or route.path in self.experiment.routes]

    @property
    def hang_limit(self) -> float:
        """How long a request may wait."""
        return self.experiment.conditions.hang or 0.0

    @property
    def reconnect_limit(self) -> float:
        """How long the recovery may take."""
        return self.experiment.conditions.reconnect or 0.0

    @property
    def probe_window(self) -> float:
        """How long a failure must last for every probe to have its effect."""
        lifecycle = self.replica.lifecycle()
        return min(max(lifecycle.liveness_window, lifecycle.readiness_window), LONGEST_WINDOW)

    @property
    def outage_seconds(self) -> float:
        """The length of an outage. Unless the user has chosen it, it outlasts the probes."""
        for_probes = 0.0 if self.settings.outage else math.ceil(self.probe_window / _OUTAGE_STEP) * _OUTAGE_STEP
        return float(max(self.experiment.conditions.outage or 0.0, for_probes))

    @property
    def quick_routes(self) -> list[Route]:
        """The quickest routes that use the dependency."""
        return quickest(self.usage.used_routes)

    def interval(self, routes: Sequence[Route]) -> float:
        """Return the time from one of the test's requests to these routes until the next."""
        return max(1 / self.settings.rate, min(route.latency for route in routes))

    def traffic(self, routes: Sequence[Route], patience: float | None = None) -> Step:
        """Return a step that requests these routes during the failure, each one request at a time.

        With ``patience``, a request that is overdue by that long no longer holds back the next, as with many clients.
        """
        step = traffic(routes, self.settings.rate, self.failure.mode)
        if patience is None:
            return step
        latencies = {route.index: route.latency for route in routes}
        return step._replace(
            limits=[each * (self.settings.outstanding // len(routes)) for each in step.limits],
            patience=[1.5 * latencies.get(index, 0.0) + patience for index in range(len(step.limits))],
        )

    def begin(self, step: Step) -> float:
        """Begin the failure while its routes are being requested, after a burst if it has one. Return that time.

        Raises:
            Unhealthy: the replica had stopped serving.
        """
        self.step = step
        routes = [route for route in self.usage.routes if _is_in(route.index, step)]
        tested = [route for route in routes if route in self.usage.used_routes] if self.failure.fills_pool else routes
        self.experiment = replace(self.experiment, routes=tuple(route.path for route in tested if route.path))
        if self.experiment.conditions.outage:
            self.note_conditions(outage=self.outage_seconds)
        # The turn lasts until the failure has begun, because that closes the burst's connections to the real server.
        with ExitStack() as turn:
            if self.experiment.conditions.burst:
                turn.enter_context(self.context.turn_to_fill(self.replica, self.usage.dependency))
                self._fill_pool(self.quick_routes)
            else:
                self._warm_up(routes)
            return self.replica.begin(step)

    def watch(self, began: float, seconds: float, is_known: Condition | None = None) -> Period:
        """Watch the failure for ``seconds``. ``is_known`` ends it sooner, once every probe has had its effect."""
        replica = self.replica
        with self.waiting(began, max(seconds, self.probe_window) if is_known else seconds):
            if is_known:
                watch(replica, began, self.probe_window)
            period = watch(replica, began, seconds, is_known)
        # A crash ends a request just as a timeout does, and takes a moment to show.
        may_have_crashed = not period.restart and any(each.error == CLOSED for each in period.requests[-ENOUGH:])
        return watch(replica, began, period.seconds + SETTLE / 2) if may_have_crashed else period

    def waiting(self, began: float, seconds: float) -> AbstractContextManager[None]:
        """Show what the failure is watched for, during a block that ends at most ``seconds`` after ``began``."""
        if Trait.DEAD_CONNECTIONS in self.failure.traits:
            return self.waiting_for_recovery(began, seconds)
        subject = "requests to time out" if Trait.SILENCE in self.failure.traits else "the outage to end"
        return self.context.waiting(subject, began + seconds - self.replica.now())

    def waiting_for_recovery(self, began: float, seconds: float) -> AbstractContextManager[None]:
        """Show that a block waits for the replica's recovery, until at most ``seconds`` after ``began``."""
        return self.context.waiting(
            f"the {self.context.nouns.replica} to recover", began + seconds - self.replica.now()
        )

    def wait_for_readiness(self, period: Period, routes: Sequence[Route]) -> Period:
        """Extend a period in which only readiness has not returned, since the probe may not have run again yet."""
        if period.ends_ready or any(period.recovered_after(route) is None for route in routes):
            return period
        with self.context.waiting("the readiness probe to pass", self.probe_window):
            return watch(self.replica, period.began, period.seconds + self.probe_window, lambda each: each.ends_ready)

    def recover(self, outage: Outage) -> Outage:
        """Let the dependency return if it is down, and add the recovery to the observations."""
        if outage.period.restart or not outage.traits & Trait.DOWN:
            return outage
        return replace(outage, recovery=self._watch_recovery(outage.period), is_cut_short=self.never_recovers)

    def observed(self, period: Period, **fields: Any) -> Outage:
        """Return the observations, with these further fields."""
        return Outage(
            self.experiment,
            self.failure.traits,
            self.failure.verb,
            self.usage,
            period,
            lifecycle=self.replica.lifecycle(),
            pool=self.pool,
            is_probe_removed=bool(self.changes),
            **fields,
        )

    def has_recovered(self, period: Period) -> bool:
        """Return whether the replica is ready and serves every route, and those that called the dependency do again."""
        with_calls = [each for each in period.requests if each.calls and not each.has_failed]
        callers = (route for route in self.usage.routes if route.index in self.usage.calling)
        is_calling = all(route.own(with_calls) for route in callers)
        return not period.restart and period.serves(self.usage.routes) and is_calling

    def send_burst(self, routes: Sequence[Route], size: int) -> Period:
        """Send concurrent requests while the dependency's replies are delayed, and wait until they have finished."""
        replica = self.replica
        step = traffic(routes, self.settings.rate)
        step = step._replace(burst=size, burst_rate=self.settings.burst_rate or 0.0, delay=BURST_DELAY)
        return hold(replica, step, size + self.settings.request_timeout, lambda _: replica.tick.burst.is_over)

    def note_conditions(self, **actual: float) -> None:
        """Record conditions that differ from the planned ones."""
        self.experiment = replace(self.experiment, conditions=replace(self.experiment.conditions, **actual))

    def _watch_recovery(self, failure: Period) -> Period:
        routes = self.usage.routes
        step = self.traffic(routes, patience=CONNECT_LIMIT)._replace(mode=FORWARD, abandons=True)
        began = self.replica.begin(step)

        def is_known(period: Period) -> bool:
            is_idle = not self.usage.affected_routes and period.seconds >= CONNECT_LIMIT
            return self.has_recovered(period) and (bool(period.opened) or is_idle)

        # After a short outage, a probe that has broken permanently needs the rest of its window to show that.
        shortest = max(SETTLE, self.probe_window - failure.seconds)
        # A server with one worker first has to work through the requests that have piled up.
        backlog = failure.most_waiting * max(route.latency for route in routes if _is_in(route.index, self.step))
        limit = CONNECT_LIMIT if self.never_recovers else self.reconnect_limit + backlog
        with self.waiting_for_recovery(began, max(shortest, limit)):
            watch(self.replica, began, shortest)
            period = watch(self.replica, began, limit, is_known)
        return period if self.never_recovers else self.wait_for_readiness(period, routes)

    def _warm_up(self, routes: Sequence[Route]) -> None:
        """Request only these routes, without a pause, which would let a pool validate its connections."""
        step = traffic(routes, self.settings.rate)

        def is_flowing(period: Period) -> bool:
            is_alone = all(_is_in(each.route, step) for each in self.replica.tick.waiting)
            return is_alone and period.ends_ready and all(route.streak(period.requests) for route in routes)

        slowest = max(route.latency for route in self.usage.routes)
        period = hold(self.replica, step, 2 * slowest + SETTLE + max(CONNECT_LIMIT, self.probe_window), is_flowing)
        if period.restart or not is_flowing(period):
            raise Unhealthy(
                f"the {self.context.nouns.replica} stopped serving before {self.usage.label} began to "
                f"{self.failure.verb}"
            )

    def _fill_pool(self, routes: Sequence[Route]) -> None:
        """Send bursts until the pool stops growing. One connection that is left unopened could hide an outage."""
        replica = self.replica
        size = self.experiment.conditions.burst or 0
        reached = 0
        while True:
            earlier_connections = replica.tick.open
            burst = self._send_filling_burst(routes, size)
            connections = replica.tick.open
            reached = max(reached, burst.sent, burst.concurrent) if burst.failed else size
            can_grow = earlier_connections < connections < burst.concurrent
            if burst.failed or not can_grow:
                break
        self.note_conditions(burst=min(reached, self.settings.effective_burst))
        was_limited = bool(burst.failed or self.settings.burst_rate)
        self.pool = Pool(connections, burst.sent, may_be_larger=was_limited or connections >= burst.concurrent)

    def _send_filling_burst(self, routes: Sequence[Route], size: int) -> Burst:
        """Send one burst, and return its result once the replica serves normally."""
        replica = self.replica
        indexes = {route.index for route in routes}
        if any(each.route not in indexes for each in replica.tick.waiting):
            self._warm_up(routes)  # a request to a slower route occupies a thread, which would open no connection
        with replica.waiting("the burst to fill the pool", size + self.settings.request_timeout):
            period = self.send_burst(routes, size)
        burst = replica.tick.burst
        if period.restart:
            raise NotTested(
                f"{self.context.nouns.container(period.restart.container)} was restarted during a burst of "
                f"{burst.sent} requests; request a quicker path, or lower resilience.burst in a configuration file"
            )
        if not period.ends_ready or any(each.has_failed for each in finished(period.requests)):
            self._warm_up(routes)
        return burst


def quickest(routes: Sequence[Route]) -> list[Route]:
    """Return the quickest of these routes. Many requests to a slow one would overload a healthy replica."""
    shortest = min((route.latency for route in routes), default=0.0)
    return [route for route in routes if route.latency < shortest + SLOW / 2]


def _is_in(route: int, step: Step) -> bool:
    return step.connects if route < 0 else any(step.limits[route : route + 1])
