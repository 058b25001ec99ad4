"""Carry out one experiment, and repeat it if a finding needs confirming."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from typing import Protocol

from simian_army.core.model.resilience.experiments import START, STOP, Experiment
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.model.resilience.names import STARTUP
from simian_army.core.model.resilience.nouns import Nouns
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.values import replace
from simian_army.features.resilience.judging import (
    UNFINISHED,
    JudgedExperiment,
    Observations,
    Verdicts,
    failures_in,
    judge,
)
from simian_army.features.resilience.procedures.context import ExperimentContext
from simian_army.features.resilience.procedures.dependency import DependencyProcedure
from simian_army.features.resilience.procedures.expiry import with_valid_credentials
from simian_army.features.resilience.procedures.lifecycle import LifecycleProcedure
from simian_army.features.resilience.registry import all_failures
from simian_army.features.resilience.replica import NotApplicable, NotTested, WritesEnded
from simian_army.features.resilience.verdicts.check import Verdict, not_applicable, not_tested
from simian_army.features.resilience.workers.procedure import WorkerProcedure

CANNOT_TEST = (NotTested, WritesEnded, Refused, PlatformError)

SHORT_CONTROL = 30.0
"""The seconds for which a control waits for a recovery. The first replica has already had the full time, so this only
has to show that the failure, and not the real dependency, makes a healthy replica stick."""


class TestProcedure(Protocol):
    """Knows which experiments one test consists of, and how to carry them out."""

    @property
    def context(self) -> ExperimentContext:
        """The source of its replicas."""
        ...

    def experiments(self) -> Sequence[Experiment]:
        """Return the experiments. Any of them can be observed without the others."""
        ...

    def observe(self, experiment: Experiment, known: Collection[str]) -> Iterator[Observations]:
        """Carry out an experiment, and yield the observations so far before each lengthy control, and at the end.

        ``known`` has the IDs of the weaknesses that the test has already confirmed.

        Raises:
            NotTested: the experiment cannot continue.
        """
        ...

    def restarted(self) -> TestProcedure:
        """Return the procedure for a retest with a fix."""
        ...


def procedure_of(test: ResilienceTest, context: ExperimentContext) -> TestProcedure:
    """Return a test's procedure. For a dependency, this starts a replica to see how the service uses it.

    Raises:
        NotTested: that replica does not serve requests through the proxy.
    """
    if jobs := context.plan.jobs:
        return WorkerProcedure.prepare(context, jobs, test.dependency)
    if not test.dependency:
        return LifecycleProcedure(context, START if test.name == STARTUP else STOP)
    dependency = next(testable for testable in context.plan.testable if testable.name == test.dependency)
    return DependencyProcedure.prepare(context, dependency, all_failures())


def run_experiment(
    procedure: TestProcedure, experiment: Experiment, known: Collection[str] = (), *, confirms: bool = True
) -> Iterator[JudgedExperiment]:
    """Run an experiment, and yield its outcome whenever more is known. The last outcome is final.

    Some findings count only if they recur in a control, which repeats the experiment on a fresh replica. If
    ``confirms`` is false, the control is left to the caller. ``known`` has the IDs of the confirmed weaknesses.
    """
    context = procedure.context
    outcome = JudgedExperiment.unobserved(experiment, not_tested(UNFINISHED))
    try:
        context.writes.expect_open()
        for observed in _observe(procedure, experiment, known):
            context.writes.expect_accepted(context.routes)
            verdicts = judge(experiment.event, observed, context.plan.unobservable)
            with_routes = replace(experiment, routes=experiment.routes or context.paths)
            outcome = JudgedExperiment(with_routes, verdicts, observed)
            yield outcome.interrupted(UNFINISHED)  # the result to keep if the run stops here
        needs_control = any(verdict.needs_repeat for verdict in outcome.verdicts.values())
        if confirms and needs_control:
            control = _control(procedure, experiment, outcome, known)
            outcome = _with_control(outcome, control, context.nouns)
    except NotApplicable as reason:
        skipped = JudgedExperiment.unobserved(experiment, not_applicable(str(reason)))
        outcome = replace(skipped, uncovered=reason.uncovered)
    except CANNOT_TEST as error:
        outcome = outcome.interrupted(str(error))
    yield outcome


def confirm_stuck(
    procedure: TestProcedure, experiment: Experiment, first: JudgedExperiment, known: Collection[str]
) -> Iterator[JudgedExperiment]:
    """Yield the outcome of an experiment whose replica failed to recover alongside other replicas.

    If the control does not stick too, nothing about the ``first`` outcome is certain, so the experiment starts over.
    """
    with suppress(*CANNOT_TEST):  # the new attempt reports it
        control = _control(procedure, experiment, first, known)
        if any(verdict.is_stuck for verdict in control.values()):
            yield _with_control(first, control, procedure.context.nouns)
            return
    yield from run_experiment(procedure, experiment, known)


def _control(
    procedure: TestProcedure, experiment: Experiment, first: JudgedExperiment, known: Collection[str]
) -> Verdicts:
    """Repeat an experiment on a fresh replica to confirm the ``first`` outcome, and return the new verdicts.

    If the first replica was stuck (it failed to recover), try a shorter wait for the recovery first, to save time.
    ``known`` has the IDs of the weaknesses that are already confirmed.
    """
    known = {*known, *failures_in(first.verdicts)}
    recovery_seconds = experiment.conditions.reconnect or 0.0
    if first.is_stuck and recovery_seconds > SHORT_CONTROL:
        short_conditions = replace(experiment.conditions, reconnect=SHORT_CONTROL)
        verdicts = _repeat(procedure, replace(experiment, conditions=short_conditions), known)
        stuck_checks = [name for name, verdict in first.verdicts.items() if verdict.is_stuck]
        new_verdicts = [verdicts[name] for name in stuck_checks]
        # The short wait may give no result, for example if only part of a connection pool is stuck.
        is_conclusive = all(verdict.is_stuck or not verdict.is_missing for verdict in new_verdicts)
        if is_conclusive:
            return verdicts
    return _repeat(procedure, experiment, known)


def _repeat(procedure: TestProcedure, experiment: Experiment, known: Collection[str]) -> Verdicts:
    context = procedure.context
    context.announce(f"repeating the experiment on a fresh {context.nouns.replica}, to confirm a finding")
    context.discard()
    *_, observed = _observe(procedure, experiment, known)
    return judge(experiment.event, observed, context.plan.unobservable)


def _with_control(first: JudgedExperiment, control: Verdicts, nouns: Nouns) -> JudgedExperiment:
    verdicts = {name: _confirmed(verdict, control[name], nouns) for name, verdict in first.verdicts.items()}
    return replace(first, verdicts=verdicts)


def _observe(procedure: TestProcedure, experiment: Experiment, known: Collection[str]) -> Iterator[Observations]:
    return with_valid_credentials(procedure.context, experiment.event, lambda: procedure.observe(experiment, known))


def _confirmed(first: Verdict, again: Verdict, nouns: Nouns) -> Verdict:
    """Combine a check's verdicts on two replicas. A finding that needs a repetition counts only if both have it."""
    if first.needs_repeat and again.needs_repeat:
        return replace(first, result="failed", needs_repeat=False)
    for verdict in (first, again):
        if verdict.result == "failed":
            return verdict
    for verdict in (first, again):
        if verdict.needs_repeat:
            return not_tested(f"{verdict.evidence}, but only on one of two {nouns.replicas}; run the test again")
    return first
