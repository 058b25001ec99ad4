"""Combine a workload's latest resilience tests, which may come from several runs, into the content of one report."""

from collections.abc import Callable, Container, Mapping
from datetime import date

from simian_army.app.context import Context
from simian_army.core.model.resilience.model import ResilienceReport, Weakness
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.actions.retests import Retest, plan_retests, with_used_dependencies
from simian_army.features.resilience.actions.workload import patch_yaml
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.report.content import (
    Results,
    Row,
    ShownTest,
    show_test,
    show_weakness,
    without_repeats,
)
from simian_army.results.fleet import coverage
from simian_army.results.fleet.coverage import TESTS, WorkloadCoverage
from simian_army.results.resilience.history import PastTest
from simian_army.results.runs.view import view_ended_run

type ReadPlots = Callable[[str, str], ResilienceReport]
"""``read_plots`` without its context. The page caches it, because a finished run's plots never change."""


class LatestTests(Value):
    """A workload's results as they stand today.

    ``tests`` has the origin of each test by its title, and ``weaknesses`` that of each weakness by its anchor.
    """

    results: Results
    tests: Mapping[str, PastTest]
    weaknesses: Mapping[str, coverage.Weakness]


def read_plots(context: Context, run: str, workload: str) -> ResilienceReport:
    """Return a report that has only the plots that a run stored for a workload."""
    reports = view_ended_run(list(context.ledger.query(run=run))).record.test_reports
    plots = next((report.plots for report in reports if report.workload == workload), ())
    return ResilienceReport(workload, plots=plots)


def latest_tests(workload: WorkloadCoverage, plots: ReadPlots, today: date) -> LatestTests:
    """Return what to show. The coverage row decides which weaknesses are open, and which are exempt."""
    weaknesses = []
    origins = {}
    for origin in (*workload.weaknesses, *workload.exempt_weaknesses):
        if origin.found_by is None:  # a failed fault
            continue
        weakness = Weakness(origin.name, origin.evidence, origin.advice, origin.patch, origin.exempt)
        shown = show_weakness(plots(origin.run, workload.id), origin.found_by, weakness, today, patch_yaml)
        weaknesses.append(shown)
        origins[shown.anchor] = origin

    past_tests = sorted(workload.tests, key=lambda past: (TESTS.index(past.test.name), past.test.dependency))
    tests = [_show_today(workload, past, plots, origins) for past in past_tests]
    facts = [past.test.facts for past in past_tests if past.test.facts]
    results = Results(tests, facts, without_repeats(weaknesses))
    return LatestTests(results, {past.test.title: past for past in past_tests}, origins)


def retests_of(context: Context, workload: WorkloadCoverage, weakness: coverage.Weakness) -> list[Retest]:
    """Return the commands that can close a weakness. A test with the default options may be too easy for that."""
    if weakness.found_by is None:
        return []
    settings = context.loaded.settings.resilience.as_settings()
    options = with_used_dependencies(TestOptions(workload=workload.name), (past.test for past in workload.tests))
    return list(plan_retests(weakness.found_by, weakness.experiments, options, settings))


def _show_today(workload: WorkloadCoverage, past: PastTest, plots: ReadPlots, unresolved: Container[str]) -> ShownTest:
    """Show a test without the weaknesses that have been resolved since, and with its passes outdated if they are."""
    shown = show_test(plots(past.run, workload.id), past.test)
    is_outdated = _is_outdated(workload, past)

    rows = []
    for row in shown.rows:
        if row.anchor and row.anchor not in unresolved:
            evidence = "a retest resolved the weakness, but did not run the whole test"
            rows.append(Row(row.name, "not tested", evidence, row.id))
        elif is_outdated and row.result == "passed":
            rows.append(replace(row, result="outdated"))
        else:
            rows.append(row)
    return replace(shown, rows=rows)


def _is_outdated(workload: WorkloadCoverage, past: PastTest) -> bool:
    if past.revision and workload.revision and past.revision != workload.revision:
        return True
    cell = workload.cells.get(past.test.name)
    return cell is not None and (cell.is_outdated or cell.state == "outdated")
