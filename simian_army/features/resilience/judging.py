"""Judge each experiment with the checks that can read it, and combine the verdicts into a test's result."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from simian_army.core.model.resilience.dependency_facts import Cell, DependencyFacts, Measurement, RouteFacts
from simian_army.core.model.resilience.experiments import START, STOP, Experiment, ExperimentResult
from simian_army.core.model.resilience.model import CheckResult, ResilienceTest, Weakness
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.observations.outage import Outage
from simian_army.features.resilience.observations.start_and_stop import Shutdown, Startup
from simian_army.features.resilience.observations.usage import Usage
from simian_army.features.resilience.planning.plan import Plan
from simian_army.features.resilience.planning.software import Software
from simian_army.features.resilience.registry import all_checks, all_failures, checks_of
from simian_army.features.resilience.selection import omitted_failures
from simian_army.features.resilience.verdicts.check import Check, Verdict, not_applicable, not_tested
from simian_army.features.resilience.verdicts.warnings import find_warnings
from simian_army.features.resilience.workers.events import WORKER_EVENTS
from simian_army.features.resilience.workers.observations import WorkerOutage, WorkerShutdown, worker_facts

type Observations = Startup | Shutdown | Outage | WorkerShutdown | WorkerOutage
type Verdicts = Mapping[str, Verdict]

UNFINISHED = "the test was stopped before it finished"

_TESTS = {START: STARTUP, STOP: SHUTDOWN}


class JudgedExperiment(Value):
    """The verdicts on one experiment. ``problem`` says why it has not reached its end, and is empty if it has.

    ``uncovered`` names the gap that it leaves in a pass if it does not apply.
    """

    experiment: Experiment
    verdicts: Verdicts
    observed: Observations | None = None
    problem: str = ""
    uncovered: str = ""

    @classmethod
    def unobserved(cls, experiment: Experiment, verdict: Verdict) -> JudgedExperiment:
        """Return the outcome of an experiment that has not run, with the same verdict for each of its checks."""
        return cls(experiment, {check.id: verdict for check in checks_for(experiment.event)}, None, verdict.evidence)

    @property
    def is_skipped(self) -> bool:
        """True if the experiment does not apply to the service."""
        return not (self.observed or any(verdict.is_needed for verdict in self.verdicts.values()))

    @property
    def is_stuck(self) -> bool:
        """True if the replica has failed to recover, and no control has confirmed that yet."""
        return any(verdict.is_stuck and verdict.needs_repeat for verdict in self.verdicts.values())

    def behind(self, verdict: Verdict | None = None) -> Experiment:
        """Return the experiment as it was carried out, with only the routes that a verdict is about."""
        carried_out = self.observed.experiment if isinstance(self.observed, Outage) else self.experiment
        if verdict is None:
            return carried_out
        affected_paths = tuple(path for path in carried_out.routes if path in verdict.routes)
        return replace(carried_out, routes=affected_paths or carried_out.routes)

    def results(self) -> Iterator[ExperimentResult]:
        """Yield the results to store for this experiment.

        The first covers all routes, and lists the weaknesses that were found. A weakness that was ruled out on only
        some routes goes into a further result, for the same experiment narrowed to those routes.
        """
        on_all_routes = self.behind()
        ruled_out_by_experiment: dict[Experiment, list[str]] = {on_all_routes: []}
        for name in _ruled_out(self.verdicts):
            on_judged_routes = self.behind(self.verdicts[name])
            ruled_out_by_experiment.setdefault(on_judged_routes, []).append(name)

        for experiment, ruled_out in ruled_out_by_experiment.items():
            weaknesses = failures_in(self.verdicts) if experiment == on_all_routes else {}
            yield ExperimentResult(experiment, tuple(weaknesses), tuple(ruled_out), self.problem)

    def interrupted(self, problem: str) -> JudgedExperiment:
        """Return the outcome with only its weaknesses. Nothing is ruled out, since the rest could have shown it."""
        verdicts = {name: _interrupted(verdict, problem) for name, verdict in self.verdicts.items()}
        return replace(self, verdicts=verdicts, problem=problem)


def checks_for(event: str) -> list[Check[Any]]:
    """Return the checks that read the experiments with this event."""
    if event in WORKER_EVENTS:
        return checks_of(WORKER_EVENTS[event], is_worker=True)
    if event in _TESTS:
        return checks_of(_TESTS[event])
    return [check for check in checks_of(DEPENDENCY) if check.needs & all_failures()[event].traits]


def judge(event: str, observed: Observations, unobservable: Mapping[str, str] | None = None) -> Verdicts:
    """Return the verdicts on one experiment, by weakness ID.

    ``unobservable`` maps the ID of each weakness that this run cannot observe to the reason.
    """
    verdicts = {}
    for check in checks_for(event):
        if unobservable and check.id in unobservable:
            verdicts[check.id] = not_applicable(unobservable[check.id])
        else:
            verdicts[check.id] = check.verdict(observed)
    return verdicts


def combine(outcomes: Sequence[JudgedExperiment]) -> Verdicts:
    """Return each check's verdict on several experiments. It passes only if none of them leaves a doubt."""
    combined = {}
    for name in all_checks():
        judged = [outcome for outcome in outcomes if name in outcome.verdicts]
        if not judged:
            continue
        # A skipped experiment counts only if all of them were skipped.
        counted = [outcome for outcome in judged if not outcome.is_skipped] or judged
        combined[name] = _worst([outcome.verdicts[name] for outcome in counted])
    return combined


def failures_in(verdicts: Verdicts) -> dict[str, Verdict]:
    """Return the verdicts that name a weakness."""
    return {name: verdict for name, verdict in verdicts.items() if verdict.result == "failed"}


def result_of(
    planned: ResilienceTest, plan: Plan, outcomes: Sequence[JudgedExperiment], problem: str = ""
) -> ResilienceTest:
    """Return a test's result so far. ``problem`` says why it has no experiments."""
    checks = checks_of(planned.name, is_worker=plan.jobs is not None)
    verdicts = combine(outcomes) or {check.id: not_tested(problem) for check in checks}
    weaknesses = tuple(_weakness(name, verdict, plan, outcomes) for name, verdict in failures_in(verdicts).items())
    check_results = tuple(
        CheckResult(name, verdict.result, verdict.evidence, verdict.is_needed) for name, verdict in verdicts.items()
    )

    observations = [outcome.observed for outcome in outcomes]
    outages = [observed for observed in observations if isinstance(observed, Outage)]
    usage = outages[0].usage if outages else None
    tried_events = {outcome.experiment.event for outcome in outcomes if not outcome.is_skipped}
    omitted = omitted_failures(plan, usage, tried_events) if planned.dependency else ()

    return replace(
        planned,
        evidence=_evidence(verdicts),
        weaknesses=weaknesses,
        omitted=omitted,
        uncovered=tuple(outcome.uncovered for outcome in outcomes if outcome.uncovered),
        warnings=find_warnings(outages),
        # This list closes stored weaknesses that name no experiment, so it is empty unless every failure was tried.
        ruled_out=() if omitted else _ruled_out(verdicts),
        is_complete=_is_complete(verdicts),
        checks=check_results,
        facts=worker_facts(planned, observations) if plan.jobs else _facts(plan, outcomes),
        experiments=tuple(_finished_results(outcomes)),
    )


def _evidence(verdicts: Verdicts) -> str:
    """Return a test's one-line result: its weaknesses and untested checks, or else its most notable passes."""
    problems = list(failures_in(verdicts).values())
    problems += [verdict for verdict in verdicts.values() if verdict.is_missing]
    passes = [verdict for verdict in verdicts.values() if verdict.result == "passed"]
    notable_passes = [verdict for verdict in passes if verdict.is_shown]

    shown = problems or notable_passes or passes or verdicts.values()
    distinct_evidence = dict.fromkeys(verdict.evidence for verdict in shown)
    return "; ".join(distinct_evidence)


def _is_complete(verdicts: Verdicts) -> bool:
    """Return whether every check that applies has passed or failed, and at least one applies."""
    if any(verdict.is_missing for verdict in verdicts.values()):
        return False
    return any(verdict.result in ("passed", "failed") for verdict in verdicts.values())


def _finished_results(outcomes: Sequence[JudgedExperiment]) -> Iterator[ExperimentResult]:
    for outcome in outcomes:
        if outcome.problem != UNFINISHED and not outcome.is_skipped:
            yield from outcome.results()


def _interrupted(verdict: Verdict, problem: str) -> Verdict:
    if verdict.needs_repeat:
        return not_tested(f"{verdict.evidence}, but that was not confirmed: {problem}")
    return verdict if verdict.result == "failed" else not_tested(problem)


def _worst(verdicts: Sequence[Verdict]) -> Verdict:
    """Return the worst of one check's verdicts.

    From worst to best, these are: a failure, a missing result, any other verdict that leaves a doubt, a pass, and a
    weakness that cannot occur. The highest ``weight`` breaks a tie.
    """

    def rank(verdict: Verdict) -> tuple[object, ...]:
        is_failed = verdict.result == "failed"
        is_passed = verdict.result == "passed"
        leaves_doubt = not verdict.rules_out
        return is_failed, verdict.is_missing, leaves_doubt, is_passed, verdict.weight

    return max(verdicts, key=rank)


def _ruled_out(verdicts: Verdicts) -> tuple[str, ...]:
    return tuple(name for name, verdict in verdicts.items() if verdict.rules_out)


def _weakness(name: str, verdict: Verdict, plan: Plan, outcomes: Sequence[JudgedExperiment]) -> Weakness:
    """Return the weakness to store, with its advice and the experiments that a retest must repeat."""
    experiments: list[Experiment] = []
    for outcome in outcomes:
        if failed_verdict := failures_in(outcome.verdicts).get(name):
            experiments += failed_verdict.after  # earlier experiments that may have contributed
            experiments.append(outcome.behind(failed_verdict))  # this experiment, on the routes that failed
    distinct_experiments = tuple(dict.fromkeys(experiments))

    advice = verdict.advice or all_checks()[name].advice_for(plan.language, _server(plan, outcomes), plan.libraries)
    exempt = plan.exempt.get(name, "")
    return Weakness(name, verdict.evidence, advice, exempt=exempt, experiments=distinct_experiments)


def _server(plan: Plan, outcomes: Sequence[JudgedExperiment]) -> Software | None:
    """Return the software of the dependency that the experiments are about, if it is known."""
    for outcome in outcomes:
        if isinstance(outcome.observed, Outage):
            return outcome.observed.usage.server
    name = outcomes[0].experiment.dependency
    return next((dependency.software for dependency in plan.dependencies if dependency.name == name), None)


def _facts(plan: Plan, outcomes: Sequence[JudgedExperiment]) -> DependencyFacts | None:
    """Return the dependency's part of the results table: a row for each route, and a column for each kind of failure.

    Return None if no failure of the dependency was observed.
    """
    outages = [outcome.observed for outcome in outcomes if isinstance(outcome.observed, Outage)]
    if not outages:
        return None
    usage = outages[-1].usage
    failures = [failure for failure in all_failures().values() if failure.applies_to(usage) and failure.can_run(plan)]
    columns = tuple(dict.fromkeys(failure.column for failure in failures if failure.column))
    pool = next((outage.pool for outage in outages if outage.pool), None)
    facts = DependencyFacts(usage.name, label=usage.label, declared=usage.dependency.need, columns=columns, pool=pool)

    # Mark the columns of experiments that did not apply. Other cells stay empty until an outage fills them in.
    inapplicable = [all_failures()[outcome.experiment.event].column for outcome in outcomes if outcome.uncovered]
    empty_row = {column.key: Cell.not_applicable() if column in inapplicable else None for column in columns}
    cells = {route.path: dict(empty_row) for route in usage.routes}
    measurements: list[Measurement] = []
    for outage in outages:
        failure = all_failures()[outage.experiment.event]
        if failure.column:
            for route, cell in outage.cells.items():
                cells[route.path][failure.column.key] = cell
        if failure.add_facts:
            facts = failure.add_facts(facts, outage)
        measurements += outage.measurements

    return replace(facts, routes=_rows(usage, cells), protocol=usage.protocol, measurements=tuple(measurements))


def _rows(usage: Usage, cells: Mapping[str, Mapping[str, Cell | None]]) -> tuple[RouteFacts, ...]:
    """Return a row for each route that has a path. ``cells`` is keyed by path, and then by column."""
    affected = usage.affected_routes
    routes = [route for route in usage.routes if route.path]
    return tuple(RouteFacts.of(route.path, cells[route.path], uses=route in affected) for route in routes)
