"""Judge each experiment with the checks that can read it, and combine the verdicts into a test's result."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, TypeAlias

from simian_army.core.resilience.experiments import START, STOP, Experiment, ExperimentResult
from simian_army.core.resilience.model import (
    DEPENDENCY,
    SHUTDOWN,
    STARTUP,
    Cell,
    CheckResult,
    DependencyFacts,
    ResilienceTest,
    RouteFacts,
    Weakness,
)
from simian_army.core.values import Value, replace
from simian_army.resilience.observations.outage import Outage
from simian_army.resilience.observations.start_and_stop import Shutdown, Startup
from simian_army.resilience.planning.plan import Plan
from simian_army.resilience.planning.software import Software
from simian_army.resilience.registry import all_checks, all_failures, checks_of
from simian_army.resilience.selection import omitted_failures
from simian_army.resilience.verdicts.check import Check, Verdict, not_applicable, not_tested
from simian_army.resilience.verdicts.warnings import find_warnings
from simian_army.resilience.workers.events import WORKER_EVENTS
from simian_army.resilience.workers.observations import WorkerOutage, WorkerShutdown, worker_facts

Observations: TypeAlias = Startup | Shutdown | Outage | WorkerShutdown | WorkerOutage
Verdicts: TypeAlias = Mapping[str, Verdict]

UNFINISHED = "the test was stopped before it finished"

_TESTS = {START: STARTUP, STOP: SHUTDOWN}


class Outcome(Value):
    """The verdicts on one experiment. ``problem`` says why it has not reached its end, and is empty if it has.

    ``uncovered`` names the gap that it leaves in a pass if it does not apply.
    """

    experiment: Experiment
    verdicts: Verdicts
    observed: Observations | None = None
    problem: str = ""
    uncovered: str = ""

    @classmethod
    def unobserved(cls, experiment: Experiment, verdict: Verdict) -> Outcome:
        """Return the outcome of an experiment that has not run, with the same verdict for each of its checks."""
        return cls(experiment, {check.id: verdict for check in checks_for(experiment.event)}, None, verdict.evidence)

    @property
    def is_skipped(self) -> bool:
        """True if the experiment does not apply to the service."""
        return not (self.observed or any(each.is_needed for each in self.verdicts.values()))

    @property
    def is_stuck(self) -> bool:
        """True if the replica has failed to recover, and no control has confirmed that yet."""
        return any(verdict.is_stuck and verdict.needs_repeat for verdict in self.verdicts.values())

    def behind(self, verdict: Verdict | None = None) -> Experiment:
        """Return the experiment as it was carried out, with only the routes that a verdict is about."""
        done = self.observed.experiment if isinstance(self.observed, Outage) else self.experiment
        own = tuple(path for path in done.routes if verdict and path in verdict.routes)
        return replace(done, routes=own or done.routes)

    def results(self) -> Iterator[ExperimentResult]:
        """Yield the result to store, and a further one for each pass that covers only some of the routes."""
        ruled_out: dict[Experiment, list[str]] = {self.behind(): []}
        for name in _ruled_out(self.verdicts):
            ruled_out.setdefault(self.behind(self.verdicts[name]), []).append(name)
        for experiment, names in ruled_out.items():
            found = failures_in(self.verdicts) if experiment == self.behind() else {}
            yield ExperimentResult(experiment, tuple(found), tuple(names), self.problem)

    def interrupted(self, problem: str) -> Outcome:
        """Return the outcome with only its weaknesses. Nothing is ruled out, since the rest could have shown it."""
        verdicts = {name: _interrupted(each, problem) for name, each in self.verdicts.items()}
        return replace(self, verdicts=verdicts, problem=problem)


def checks_for(event: str) -> list[Check[Any]]:
    """Return the checks that read the experiments with this event."""
    if event in WORKER_EVENTS:
        return checks_of(WORKER_EVENTS[event], is_worker=True)
    if event in _TESTS:
        return checks_of(_TESTS[event])
    return [check for check in checks_of(DEPENDENCY) if check.needs & all_failures()[event].traits]


def judge(event: str, observed: Observations, unobservable: Mapping[str, str] | None = None) -> Verdicts:
    """Return the verdicts on one experiment, by weakness ID. ``unobservable`` is explained in ``Plan``."""
    hidden = unobservable or {}
    return {
        check.id: not_applicable(hidden[check.id]) if check.id in hidden else check.verdict(observed)
        for check in checks_for(event)
    }


def combine(outcomes: Sequence[Outcome]) -> Verdicts:
    """Return each check's verdict on several experiments. It passes only if none of them leaves a doubt."""
    combined = {}
    for name in all_checks():
        own = [each for each in outcomes if name in each.verdicts]
        if counted := [each for each in own if not each.is_skipped] or own:
            combined[name] = _worst([each.verdicts[name] for each in counted])
    return combined


def failures_in(verdicts: Verdicts) -> dict[str, Verdict]:
    """Return the verdicts that name a weakness."""
    return {name: each for name, each in verdicts.items() if each.result == "failed"}


def result_of(planned: ResilienceTest, plan: Plan, outcomes: Sequence[Outcome], problem: str = "") -> ResilienceTest:
    """Return a test's result so far. ``problem`` says why it has no experiments."""
    checks = checks_of(planned.name, is_worker=plan.jobs is not None)
    verdicts = combine(outcomes) or {check.id: not_tested(problem) for check in checks}
    found = failures_in(verdicts)
    missing = [each for each in verdicts.values() if each.is_missing]
    passes = [each for each in verdicts.values() if each.result == "passed"]
    shown = [*found.values(), *missing] or [each for each in passes if each.is_shown] or passes or verdicts.values()
    ended = [each for each in outcomes if each.problem != UNFINISHED and not each.is_skipped]
    outages = [each.observed for each in outcomes if isinstance(each.observed, Outage)]
    usage = outages[0].usage if outages else None
    tried = {each.experiment.event for each in outcomes if not each.is_skipped}
    omitted = omitted_failures(plan, usage, tried) if planned.dependency else ()
    return replace(
        planned,
        evidence="; ".join(dict.fromkeys(each.evidence for each in shown)),
        weaknesses=tuple(_weakness(name, each, plan, outcomes) for name, each in found.items()),
        omitted=omitted,
        uncovered=tuple(outcome.uncovered for outcome in outcomes if outcome.uncovered),
        warnings=find_warnings(outages),
        # A weakness from an earlier version has no experiment of its own, so only a whole test can close it.
        ruled_out=() if omitted else _ruled_out(verdicts),
        is_complete=not missing and bool(found or passes),
        checks=tuple(CheckResult(name, each.result, each.evidence, each.is_needed) for name, each in verdicts.items()),
        facts=worker_facts(planned, [each.observed for each in outcomes]) if plan.jobs else _facts(plan, outcomes),
        experiments=tuple(result for each in ended for result in each.results()),
    )


def _interrupted(verdict: Verdict, problem: str) -> Verdict:
    if verdict.needs_repeat:
        return not_tested(f"{verdict.evidence}, but that was not confirmed: {problem}")
    return verdict if verdict.result == "failed" else not_tested(problem)


def _worst(verdicts: Sequence[Verdict]) -> Verdict:
    def rank(verdict: Verdict) -> tuple[object, ...]:
        is_passed = verdict.result == "passed"
        return verdict.result == "failed", verdict.is_missing, not verdict.rules_out, is_passed, verdict.weight

    return max(verdicts, key=rank)


def _ruled_out(verdicts: Verdicts) -> tuple[str, ...]:
    return tuple(name for name, each in verdicts.items() if each.rules_out)


def _weakness(name: str, verdict: Verdict, plan: Plan, outcomes: Sequence[Outcome]) -> Weakness:
    experiments: list[Experiment] = []
    for each in outcomes:
        if own := failures_in(each.verdicts).get(name):
            experiments += [*own.after, each.behind(own)]
    advice = verdict.advice or all_checks()[name].advice_for(plan.language, _server(plan, outcomes))
    exempt = plan.exempt.get(name, "")
    return Weakness(name, verdict.evidence, advice, exempt=exempt, experiments=tuple(dict.fromkeys(experiments)))


def _server(plan: Plan, outcomes: Sequence[Outcome]) -> Software | None:
    """Return the software of the dependency that the experiments are about, if it is known."""
    for each in outcomes:
        if isinstance(each.observed, Outage):
            return each.observed.usage.server
    name = outcomes[0].experiment.dependency
    return next((each.software for each in plan.dependencies if each.name == name), None)


def _facts(plan: Plan, outcomes: Sequence[Outcome]) -> DependencyFacts | None:
    """Return the dependency's rows of the table, with a column for each kind of failure that applies."""
    outages = [outcome.observed for outcome in outcomes if isinstance(outcome.observed, Outage)]
    if not outages:
        return None
    usage = outages[-1].usage
    failures = [each for each in all_failures().values() if each.applies_to(usage) and each.can_run(plan)]
    columns = tuple(dict.fromkeys(each.column for each in failures if each.column))
    inapplicable = [all_failures()[outcome.experiment.event].column for outcome in outcomes if outcome.uncovered]
    empty_row = {column.key: Cell.not_applicable() if column in inapplicable else None for column in columns}
    cells = {route.path: dict(empty_row) for route in usage.routes}
    pool = next((each.pool for each in outages if each.pool), None)
    facts = DependencyFacts(usage.name, label=usage.label, declared=usage.dependency.need, columns=columns, pool=pool)
    for outage in outages:
        failure = all_failures()[outage.experiment.event]
        if failure.column:
            for route, cell in outage.cells.items():
                cells[route.path][failure.column.key] = cell
        if failure.add_facts:
            facts = failure.add_facts(facts, outage)
    used = usage.affected_routes
    rows = (RouteFacts.of(route.path, cells[route.path], uses=route in used) for route in usage.routes if route.path)
    measurements = tuple(each for outage in outages for each in outage.measurements)
    return replace(facts, routes=tuple(rows), protocol=usage.protocol, measurements=measurements)
