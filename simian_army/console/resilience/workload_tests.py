"""Combine a workload's latest resilience tests, which may come from several runs, into the content of one report."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import date

from simian_army.app.context import Context
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness
from simian_army.core.model.resilience.request_plots import Plot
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

type Plots = Callable[[str, str], tuple[Plot, ...]]


class LatestTests(Value):
    """A workload's results as they stand today.

    ``tests`` has the origin of each test by its title, and ``weaknesses`` that of each weakness by its anchor.
    """

    results: Results
    tests: Mapping[str, PastTest]
    weaknesses: Mapping[str, coverage.Weakness]


def read_plots(context: Context, run: str, workload: str) -> tuple[Plot, ...]:
    """Return the plots that a run stored for a workload."""
    reports = view_ended_run(list(context.ledger.query(run=run))).record.test_reports
    return next((report.plots for report in reports if report.workload == workload), ())


def latest_tests(workload: WorkloadCoverage, plots: Plots, today: date) -> LatestTests:
    """Return what to show. The coverage row decides which weaknesses are open, and which are exempt."""

    def report_of(run: str) -> ResilienceReport:
        return ResilienceReport(workload.id, plots=plots(run, workload.id))

    labels = {each.test.title: each.test.label for each in workload.tests}
    weaknesses = []
    origins = {}
    for each in filter(is_from_test, (*workload.weaknesses, *workload.exempt_weaknesses)):
        found = Weakness(each.name, each.evidence, each.advice, each.patch, each.exempt)
        test = replace(_test_of(each), label=labels.get(each.test, ""))
        weaknesses.append(show_weakness(report_of(each.run), test, found, today, patch_yaml))
        origins[weaknesses[-1].anchor] = each
    past = sorted(workload.tests, key=lambda each: (TESTS.index(each.test.name), each.test.dependency))
    shown = [_as_of_today(show_test(report_of(each.run), each.test), each, workload, origins) for each in past]
    results = Results(shown, [each.test.facts for each in past if each.test.facts], without_repeats(weaknesses))
    return LatestTests(results, {each.test.title: each for each in past}, origins)


def retests_of(context: Context, workload: WorkloadCoverage, weakness: coverage.Weakness) -> list[Retest]:
    """Return the commands that can close a weakness. A test with the default options may be too easy for that."""
    settings = context.loaded.settings.resilience.as_settings()
    options = with_used_dependencies(TestOptions(workload=workload.name), (past.test for past in workload.tests))
    return list(plan_retests(_test_of(weakness), weakness.experiments, options, settings))


def is_from_test(weakness: coverage.Weakness) -> bool:
    """Return True if a resilience test found the weakness, and False if it is a failed fault."""
    return _test_of(weakness).name in TESTS


def _test_of(weakness: coverage.Weakness) -> ResilienceTest:
    name, _, dependency = weakness.test.partition(" ")
    return ResilienceTest(name, dependency)


def _as_of_today(
    shown: ShownTest, past: PastTest, workload: WorkloadCoverage, unresolved: Mapping[str, object]
) -> ShownTest:
    cell = workload.cells.get(past.test.name)
    is_other_revision = bool(past.revision and workload.revision) and past.revision != workload.revision
    is_outdated = is_other_revision or bool(cell and (cell.is_outdated or cell.state == "outdated"))

    def today(row: Row) -> Row:
        if row.anchor and row.anchor not in unresolved:
            return Row(row.name, "not tested", "a retest resolved the weakness, but did not run the whole test", row.id)
        return replace(row, result="outdated") if is_outdated and row.result == "passed" else row

    return replace(shown, rows=[today(row) for row in shown.rows])
