"""Plan the experiments on one dependency, and give each one a replica.

Experiments that send one request at a time share a replica for as long as it recovers completely. If a shared replica
breaks down, that is recorded, and the experiment is repeated on a fresh one.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial

from msgspec import Struct

from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.settings import OUTAGE
from simian_army.core.util.values import replace
from simian_army.features.resilience.fixes import Fix, NoLivenessProbes
from simian_army.features.resilience.harness.messages import REFUSE
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import Route, finished
from simian_army.features.resilience.observations.usage import Usage
from simian_army.features.resilience.planning.plan import Dependency, Plan
from simian_army.features.resilience.procedures.context import ExperimentContext, traffic
from simian_army.features.resilience.procedures.failure import ExperimentAttempt, Failure
from simian_army.features.resilience.procedures.outage_trial import OutageTrial
from simian_army.features.resilience.procedures.periods import SETTLE, hold, watch
from simian_army.features.resilience.procedures.probe_controls import with_readiness_control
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

        trial = OutageTrial(partial(self._attempt, experiment, known))
        idle = self.context.take(self.usage.name, *self.changes)
        if idle and self.survived and not failure.fills_pool:
            yield from trial.run_on_shared(idle, self.survived)
        if trial.needs_fresh_replica:
            unused = None if self.survived else idle
            self.survived = ()
            yield from trial.run_on_fresh(unused or self._serve())
        if trial.was_restarted_by_probe and not self.changes:
            yield trial.explain_restart()
            self.changes = (NoLivenessProbes(),)
            yield from trial.run_on_fresh(self._serve())

        is_shared = bool(self.survived)
        self._conclude(trial.attempt, trial.outage)
        yield from with_readiness_control(trial.attempt, trial.outage, known, is_shared=is_shared)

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

    def _serve(self) -> Replica:
        return self.context.serve(self.usage.name, *self.changes)

    def _attempt(self, experiment: Experiment, known: Collection[str], replica: Replica) -> ExperimentAttempt:
        failure = self.failures[experiment.event]
        return ExperimentAttempt(
            self.context, failure, experiment, self.usage, replica, self.changes, "no-reconnect" in known
        )

    def _conclude(self, attempt: ExperimentAttempt, outage: Outage) -> None:
        """Keep what an outage revealed about the dependency, and share its replica if that has recovered."""
        self.usage = outage.usage
        if outage.recovery and not attempt.failure.fills_pool and attempt.has_recovered(outage.recovery):
            self.context.offer(attempt.replica)
            self.survived += (outage,)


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
