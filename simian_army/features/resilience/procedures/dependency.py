"""Plan the experiments on one dependency, and give each one a replica.

Experiments that send one request at a time share a replica for as long as it recovers completely. If a shared replica
breaks down, that is recorded, and the experiment is repeated on a fresh one.
"""

from __future__ import annotations

from collections.abc import Collection, Generator, Iterator, Mapping, Sequence

from msgspec import Struct

from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.settings import OUTAGE
from simian_army.core.util.values import replace
from simian_army.features.resilience.fixes import Fix, NoLivenessProbes
from simian_army.features.resilience.harness.messages import FORWARD, REFUSE, Step
from simian_army.features.resilience.observations.outage import Outage, ProbeRestart, Relapse, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import Route, finished
from simian_army.features.resilience.observations.usage import Usage
from simian_army.features.resilience.planning.plan import Dependency, Plan
from simian_army.features.resilience.procedures.context import ExperimentContext, traffic
from simian_army.features.resilience.procedures.failure import ExperimentAttempt, Failure, Unhealthy
from simian_army.features.resilience.procedures.periods import SETTLE, Condition, hold, watch
from simian_army.features.resilience.procedures.survey import survey
from simian_army.features.resilience.replica import NotApplicable, NotTested, Replica


class DependencyProcedure(Struct):
    """Carries out the experiments on one dependency, in any order. Create it with ``prepare``.

    - ``failures``: the kinds of failure to try, by name.
    - ``unsupported``: the proxy's modes that do not work where the replicas run.
    - ``changes``: what later replicas need so that one weakness does not hide the others.
    - ``survived``: the experiments that the context's idle replica has been through.
    """

    context: ExperimentContext
    failures: Mapping[str, Failure]
    usage: Usage
    unsupported: Collection[str] = ()
    changes: tuple[Fix, ...] = ()
    survived: tuple[Outage, ...] = ()

    @classmethod
    def prepare(
        cls, context: ExperimentContext, dependency: Dependency, available: Mapping[str, Failure]
    ) -> DependencyProcedure:
        """Find out how the service uses the dependency, and which of the ``available`` failures to try.

        Raises:
            NotTested: no replica serves requests through the proxy, or none of the failures applies.
        """
        replica = context.serve(dependency.name)
        usage = survey(context, replica, dependency)
        selected = context.plan.failures or available
        failures = _applicable({name: each for name, each in available.items() if name in selected}, usage)
        will_refuse = any(each.is_refusal for each in failures.values())
        if will_refuse or not any(needs_refusal(each, usage, context.plan) for each in failures.values()):
            context.offer(replica)
        else:  # no experiment will show which routes can do without the dependency
            period = _refuse_briefly(replica, usage, context.plan)
            usage = usage.after_refusal(period)
            if period.restart:  # only an experiment can report that
                failures = {name: each for name, each in available.items() if each.is_refusal or name in failures}
        return cls(context, failures, usage, replica.tick.unsupported)

    def experiments(self) -> Sequence[Experiment]:
        """Return an experiment for each failure, or for each failure and route."""
        paths = self.context.paths
        need = self.usage.dependency.need
        return [
            Experiment(failure.name, routes, self.usage.name, failure.conditions(self.context.plan.settings, need))
            for failure in self.failures.values()
            for routes in ([(path,) for path in paths] if failure.is_per_route and paths else [paths])
        ]

    def observe(self, experiment: Experiment, known: Collection[str]) -> Iterator[Outage]:
        """Carry out an experiment with its controls. No time is spent on confirming ``known`` weaknesses again.

        Raises:
            NotApplicable: the experiment could show nothing here.
        """
        failure = self.failures[experiment.event]
        self._expect_applicable(failure, experiment)
        self.context.announce(_describe(failure, experiment, self.usage.label))
        if Trait.START in failure.traits:
            replica = self.context.start(
                traffic([Route()], self.context.plan.settings.rate, failure.mode), self.usage.name
            )
            yield failure.observe(ExperimentAttempt(self.context, failure, experiment, self.usage, replica))
            return
        attempt, outage = yield from self._attempt(experiment, known)
        restart = outage.last_period.restart
        # A probe may fail on purpose once the server is read-only, so that a restart replaces the connections.
        if restart and restart.cause == "probe" and failure.traits & Trait.RUNNING and not self.changes:
            period = replace(outage.period, ended=outage.last_period.ended, restart=restart)
            first = replace(outage, probe_restart=_explain_restart(attempt, period, restart.container))
            yield first
            self.changes = (NoLivenessProbes(),)
            attempt, outage = yield from self._attempt(experiment, known, first)
        self.usage = outage.usage
        is_shared = bool(self.survived)
        if outage.recovery and not failure.fills_pool and attempt.has_recovered(outage.recovery):
            self.context.offer(attempt.replica)
            self.survived += (outage,)
        has_turned_unready = outage.period.unready and not outage.period.restart
        if has_turned_unready and failure.traits & Trait.RUNNING and self.usage.is_dispensable:
            if not (is_shared or outage.period.has_occupied_workers):
                outage = replace(outage, unready_without_requests=True)
            elif "readiness-follows-dependency" not in known:
                yield outage
                outage = replace(
                    outage, unready_without_requests=_turns_unready_without_requests(attempt, outage.period)
                )
        yield outage

    def applies(self, experiment: Experiment) -> bool:
        """Return whether an experiment could show anything, according to what is known so far."""
        try:
            self._expect_applicable(self.failures[experiment.event], experiment)
        except NotApplicable:
            return False
        return True

    def restarted(self) -> DependencyProcedure:
        """Return the procedure for a retest, whose replicas have all their probes again."""
        return replace(self, changes=(), survived=())

    def _expect_applicable(self, failure: Failure, experiment: Experiment) -> None:
        usage = self.usage
        if failure.mode in self.unsupported:
            raise NotApplicable(f"the kernel does not let the {usage.nouns.proxy} imitate a dead host")
        if failure.fills_pool and usage.no_route:
            raise NotApplicable(usage.no_route)
        if failure.obstacle and (obstacle := failure.obstacle(usage)):
            raise obstacle
        # Without a route that uses the dependency, one experiment still shows how the probes react.
        useful = {route.path for route in usage.used_routes or usage.routes[:1]}
        if experiment.routes and useful.isdisjoint(experiment.routes):
            raise NotApplicable(f"requests to {experiment.routes[0]} do not use {usage.label}")

    def _attempt(
        self, experiment: Experiment, known: Collection[str], first: Outage | None = None
    ) -> Generator[Outage, None, tuple[ExperimentAttempt, Outage]]:
        """Yield the observations as they grow, and return the whole. They keep a ``first`` attempt's restarts."""
        failure = self.failures[experiment.event]
        relapse = first.relapse if first else None

        def attempt_on(replica: Replica) -> ExperimentAttempt:
            return ExperimentAttempt(
                self.context, failure, experiment, self.usage, replica, self.changes, "no-reconnect" in known
            )

        idle = self.context.take(self.usage.name, *self.changes)
        if idle and self.survived and not failure.fills_pool:
            attempt = attempt_on(idle)
            outage = yield from self._attempt_on_shared(attempt)
            if not (relapse := outage.relapse):
                return attempt, outage
            yield outage
        unused = None if self.survived else idle
        self.survived = ()
        attempt = attempt_on(unused or self.context.serve(self.usage.name, *self.changes))
        try:
            outage = failure.observe(attempt)
        except Unhealthy:
            self.context.expect_serving(attempt.replica)
            raise
        outage = replace(outage, relapse=relapse, probe_restart=first.probe_restart if first else None)
        yield outage
        return attempt, attempt.recover(outage)

    def _attempt_on_shared(self, attempt: ExperimentAttempt) -> Generator[Outage, None, Outage]:
        """If the replica breaks down, return only that, as a relapse: an earlier experiment may have caused it."""
        try:
            outage = attempt.failure.observe(attempt)
        except Unhealthy:
            outage = self.survived[-1]
            period = attempt.replica.period_since(outage.last_period.began)
        else:
            if not outage.period.restart:
                yield outage
            outage = attempt.recover(outage)
            period = outage.last_period
            if not period.restart:
                return outage
        change = f"{outage.name} had ceased to {outage.verb}" if outage.recovery else outage.onset
        relapse = Relapse(tuple(each.experiment for each in self.survived), change, period)
        return attempt.observed(Period(period.ended, period.ended), relapse=relapse)


def _applicable(failures: Mapping[str, Failure], usage: Usage) -> Mapping[str, Failure]:
    if applicable := {name: each for name, each in failures.items() if each.applies_to(usage)}:
        return applicable
    needs = ", ".join(f"{each.name} needs {each.requirement}" for each in failures.values())
    raise NotTested(f"{needs}, which {usage.label} was not seen to speak")


def _refuse_briefly(replica: Replica, usage: Usage, plan: Plan) -> Period:
    """Refuse connections until the routes have responded. A client may retry for a while before it falls back."""

    def have_responded(period: Period) -> bool:
        # A route's first response may have been under way before the refusal.
        return all(len(finished(route.own(period.requests))) > 1 for route in usage.used_routes)

    step = traffic(usage.routes, plan.settings.rate, REFUSE)
    shortest = SETTLE + 2 * max(route.latency for route in usage.routes)
    longest = (plan.settings.outage or OUTAGE).total_seconds()
    with replica.waiting(f"responses without {usage.label}", max(shortest, longest)):
        began = hold(replica, step, shortest).began
        return watch(replica, began, longest, have_responded)


def needs_refusal(failure: Failure, usage: Usage, plan: Plan) -> bool:
    """Return whether a failure's verdicts depend on which routes work while connections are refused."""
    if Trait.READ_ONLY in failure.traits:  # it judges only the routes that were seen to write
        return False
    may_use_more = any(route.index not in usage.calling for route in usage.routes)
    judges_readiness = "readiness-follows-dependency" not in plan.unobservable
    return may_use_more or Trait.START in failure.traits or (judges_readiness and not usage.dependency.need)


def _describe(failure: Failure, experiment: Experiment, dependency: str) -> str:
    route = f" under requests to {experiment.routes[0]}" if failure.is_per_route and experiment.routes else ""
    return f"{dependency} {failure.activity}{route}"


def _explain_restart(attempt: ExperimentAttempt, period: Period, container: str) -> ProbeRestart:
    """Find out whether the failure alone causes a restart, or the load alone, or only both together."""
    if not period.has_occupied_workers:
        return ProbeRestart(container, period)
    attempt.context.announce("finding out why the liveness probe failed")
    seconds = max(attempt.probe_window, period.seconds)
    replica = attempt.context.serve(attempt.usage.name)
    with replica.waiting("a probe to fail under load alone", seconds):
        load = hold(replica, attempt.step._replace(mode=FORWARD), seconds)
    if load.restart:
        replica = attempt.context.serve(attempt.usage.name)
    quiet = _fail_without_requests(attempt, replica, seconds)
    return ProbeRestart(container, period, without_requests=bool(quiet.restart), when_healthy=bool(load.restart))


def _turns_unready_without_requests(attempt: ExperimentAttempt, period: Period) -> bool:
    """Return whether the failure makes a fresh replica unready while no request occupies its workers."""
    attempt.context.announce("finding out why the readiness probe failed")
    seconds = attempt.probe_window + period.unready_after
    replica = attempt.context.serve(attempt.usage.name, *attempt.changes)
    quiet = _fail_without_requests(attempt, replica, seconds, lambda each: each.unready)
    if quiet.restart:
        raise NotTested(f"a second {attempt.context.nouns.replica} was restarted by a probe; run the test again")
    return bool(quiet.unready)


def _fail_without_requests(
    attempt: ExperimentAttempt, replica: Replica, seconds: float, is_known: Condition | None = None
) -> Period:
    hold(replica, Step(), attempt.settings.request_timeout, lambda _: not replica.tick.waiting)
    with replica.waiting("a probe to fail without requests", seconds):
        period = hold(replica, Step(mode=attempt.failure.mode), seconds, is_known)
    if period.restart and period.restart.cause != "probe":
        raise NotTested(
            f"a probe failed, and a second {attempt.context.nouns.replica} exited (code {period.restart.exit_code}) "
            f"after {attempt.usage.label} began to {attempt.failure.verb}; look for a crash in the service's logs"
        )
    return period
