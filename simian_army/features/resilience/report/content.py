"""Arrange a workload's test results for a reader: one row per check, and an explanation of each weakness."""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import date

from simian_army.core.model.resilience.dependency_facts import DependencyFacts
from simian_army.core.model.resilience.model import (
    CheckResult,
    ResilienceReport,
    ResilienceTest,
    VerifiedPatch,
    Weakness,
    is_local,
)
from simian_army.core.model.resilience.request_plots import Plot
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.registry import advice_of, all_checks, all_failures
from simian_army.features.resilience.report.figures import Figure, figure_of, plots_showing
from simian_army.report.model import Status
from simian_army.results.resilience.dependency_table import measured_dependencies
from simian_army.results.resilience.exemptions import accept_command
from simian_army.results.resilience.result import patch_command
from simian_army.results.resilience.skipped_checks import skipped_checks
from simian_army.results.resilience.untested import DOES_NOT_APPLY, shown_result

type ToYaml = Callable[[VerifiedPatch], str]
"""Returns a patch as YAML. It is an argument because reports sit below the package that knows YAML."""

STATUS_OF_ROW: Mapping[str, Status] = {
    "failed": "failed",
    "exempt": "skipped",
    "outdated": "inconclusive",
    "passed": "passed",
    "not tested": "skipped",
    DOES_NOT_APPLY: "skipped",
}
"""The results that a row can have, worst first, each with its status. Only the console shows ``outdated``."""

MANUAL = "docs/reference/weaknesses.md"

_NOT_IN_ANCHOR = re.compile(r"[^a-z0-9]")


class Row(Value):
    """One check's result. A row without an ``id`` stands for a whole test.

    ``anchor`` identifies the explanation of the weakness, if the check found one. ``others`` names further checks
    with the same result and evidence.
    """

    name: str
    result: str
    evidence: str
    id: str = ""
    anchor: str = ""
    others: Sequence[str] = ()

    @property
    def status(self) -> Status:
        """The row's status."""
        return STATUS_OF_ROW.get(self.result, "skipped")


class ShownTest(Value):
    """A test with its rows. ``figures`` has the plots that belong to none of its weaknesses."""

    test: ResilienceTest
    rows: Sequence[Row]
    figures: Sequence[Figure]

    @property
    def heading(self) -> str:
        """The test's title, such as ``Startup`` or ``Redis at cache:6379``."""
        return self.test.label or f"{self.test.name.capitalize()} {self.test.dependency}".rstrip()


class ShownWeakness(Value):
    """A weakness, explained for a reader who has not seen the test.

    - ``why``, ``manual``: why it matters, and where the manual describes it; empty if this version does not know it.
    - ``advice``, ``settings``: what to change, and the settings that have been shown to work, by library.
    - ``yaml``, ``command``: its tested patch in both forms, if it has one.
    - ``accept``: the command that exempts it; for a local process, the option that does.
    - ``same_as``: an earlier weakness that has the same reason and advice, which are shown only there.
    """

    weakness: Weakness
    test: str
    anchor: str
    title: str
    why: str
    manual: str
    figures: Sequence[Figure]
    advice: str
    settings: Mapping[str, str]
    yaml: str
    command: str
    accept: str
    is_local: bool
    same_as: ShownWeakness | None = None

    @property
    def fix_summary(self) -> str:
        """A few words on what is left to do."""
        if self.weakness.exempt:
            return "exempt"
        if self.is_local:  # fixes are tried only on a manifest
            return ""
        return "has a tested fix" if self.yaml else "has no tested fix"


class Results(Value):
    """Everything that is shown about one workload's tests. Exempt weaknesses come last.

    ``untested`` has one row for each reason why something has no result.
    """

    tests: Sequence[ShownTest]
    dependencies: Sequence[DependencyFacts]
    weaknesses: Sequence[ShownWeakness]
    untested: Sequence[Row] = ()

    @property
    def passed(self) -> list[ShownTest]:
        """The tests in which a check passed, with only those rows."""
        tests = (replace(each, rows=[row for row in each.rows if row.result == "passed"]) for each in self.tests)
        return [each for each in tests if each.rows]

    @property
    def counts(self) -> Mapping[str, int]:
        """The number of rows with each result that occurs, worst first."""
        counts = Counter(row.result for test in self.tests for row in test.rows)
        return {result: counts[result] for result in STATUS_OF_ROW if counts[result]}

    def count_text(self, result: str) -> str:
        """Return the number of rows with a result in words, such as ``3 passed``."""
        count = self.counts[result]
        return f"{count} {'do not apply' if result == DOES_NOT_APPLY and count > 1 else result}"


def results_of(report: ResilienceReport, today: date, to_yaml: ToYaml) -> Results:
    """Return what to show about one report. ``today`` dates the exemptions that are suggested."""
    found = [
        show_weakness(report, test, weakness, today, to_yaml) for test in report.tests for weakness in test.weaknesses
    ]
    found.sort(key=lambda each: bool(each.weakness.exempt))
    tests = [show_test(report, test) for test in report.tests]
    return Results(tests, measured_dependencies(report), without_repeats(found), list(_untested(report)))


def without_repeats(weaknesses: Sequence[ShownWeakness]) -> list[ShownWeakness]:
    """Refer each weakness to the first one with the same advice, and keep only the settings that it adds."""
    firsts: dict[tuple[str, str], ShownWeakness] = {}
    shown = []
    for each in weaknesses:
        first = firsts.setdefault((each.weakness.id, each.advice), each)
        added = {library: text for library, text in each.settings.items() if library not in first.settings}
        shown.append(each if each is first else replace(each, same_as=first, why="", advice="", settings=added))
    return shown


def show_test(report: ResilienceReport, test: ResilienceTest) -> ShownTest:
    """Return a test's rows, and the plots that no weakness shows."""
    plots = _plots(report, test)
    used = [plot for weakness in test.weaknesses for plot in _evidence(plots, weakness)]
    others = (plot for plot in plots if not plot.fixed and plot not in used)
    figures = [figure_of(plot, None, test.label or test.dependency, is_local=is_local(report)) for plot in others]
    return ShownTest(test, list(rows_of(report, test)), figures)


def rows_of(report: ResilienceReport, test: ResilienceTest) -> Iterator[Row]:
    """Yield a row for each check, or a single one if the whole test could not run."""
    found = {weakness.id: weakness for weakness in test.weaknesses}
    checks = test.checks or _derived_checks(test)
    if _has_one_row(test):
        yield Row("All checks", test.result, test.evidence)
        return
    if not test.checks and not found:
        yield Row("The whole test", test.result, test.evidence)
    for check in checks:
        name = check.id
        evidence = check.evidence
        goal = _goal_of(name)
        if not (weakness := found.get(name)):
            yield Row(goal, shown_result(check), evidence, name)
        elif weakness.exempt:
            yield Row(goal, "exempt", f"{evidence}; {weakness.exempt}", name, _anchor(report, test, weakness))
        else:
            yield Row(goal, "failed", evidence, name, _anchor(report, test, weakness))


def show_weakness(
    report: ResilienceReport, test: ResilienceTest, weakness: Weakness, today: date, to_yaml: ToYaml
) -> ShownWeakness:
    """Explain a weakness that a test in this report found."""
    check = all_checks().get(weakness.id)
    patch = weakness.patch
    plots = _plots(report, test)
    advice = advice_of(weakness)
    dependency = test.label or test.dependency
    retests = [plot for plot in plots if weakness.id in plot.fixed]
    return ShownWeakness(
        weakness=weakness,
        test=test.title,
        anchor=_anchor(report, test, weakness),
        title=title_of(weakness.id, dependency),
        why=check.why if check else "",
        manual=f"{MANUAL}#{weakness.id}" if check else "",
        figures=[
            figure_of(plot, _repetition(plot, retests), dependency, is_local=is_local(report))
            for plot in _evidence(plots, weakness)
        ],
        advice=advice.text,
        settings={each.library: each.text for each in advice.settings},
        yaml=to_yaml(patch) if patch else "",
        command=patch_command(patch) if patch else "",
        accept=accept_command(report, weakness, today),
        is_local=is_local(report),
    )


def title_of(weakness_id: str, dependency: str) -> str:
    """Return a weakness as a headline, or its ID if this version does not know it."""
    check = all_checks().get(weakness_id)
    return check.title.format(dependency=dependency or "its dependency") if check and check.title else weakness_id


def _untested(report: ResilienceReport) -> Iterator[Row]:
    for path in report.unused_paths:
        yield Row(f"Route {path}", "not tested", "the port does not serve HTTP")
    for test in report.tests:
        if test.result == "not tested" and (_has_one_row(test) or not test.checks):
            yield Row(f"All checks ({test.heading})", test.result, test.evidence)
    others = [test for test in report.tests if not _has_one_row(test)]
    for result, applies in (("not tested", True), (DOES_NOT_APPLY, False)):
        for skipped in skipped_checks(others, applies=applies):
            first, *rest = map(_goal_of, skipped.ids)
            scope = f"{', '.join(skipped.tests)}: " if skipped.tests else ""
            yield Row(first, result, scope + skipped.reason, ", ".join(skipped.ids), others=rest)


def _has_one_row(test: ResilienceTest) -> bool:
    """Return whether the test's own evidence says all that its checks do."""
    checks = test.checks or _derived_checks(test)
    return all((shown_result(each), each.evidence) == ("not tested", test.evidence) for each in checks)


def _goal_of(check_id: str) -> str:
    check = all_checks().get(check_id)
    return check.goal if check and check.goal else check_id


def _derived_checks(test: ResilienceTest) -> list[CheckResult]:
    """Return the checks of a test from an earlier version, which stored only what it had found and ruled out."""
    failed = [CheckResult(weakness.id, "failed", weakness.evidence) for weakness in test.weaknesses]
    return [*failed, *(CheckResult(name, "passed", "ruled out") for name in test.ruled_out)]


def _anchor(report: ResilienceReport, test: ResilienceTest, weakness: Weakness) -> str:
    # Hexadecimal escapes keep the anchors of `db.shop` and `db-shop` apart.
    names = (report.workload, test.dependency)
    place = "--".join(_NOT_IN_ANCHOR.sub(lambda found: f"_{ord(found[0]):x}", name.lower()) for name in names if name)
    return f"{_NOT_IN_ANCHOR.sub('-', weakness.id)}--{place}"


def _plots(report: ResilienceReport, test: ResilienceTest) -> list[Plot]:
    return [plot for plot in report.plots if plot.test == test.title]


def _evidence(plots: Sequence[Plot], weakness: Weakness) -> list[Plot]:
    check = all_checks().get(weakness.id)
    failures = all_failures()
    stages = [failures[each.event].stage for each in weakness.experiments if each.event in failures]
    own = [plot for plot in plots if not plot.fixed and (plot.stage in stages or not stages)]
    return plots_showing(own, [*check.shown_by, *stages]) if check else []


def _repetition(plot: Plot, retests: Sequence[Plot]) -> Plot | None:
    """Return the plot of the same stage in the retest, preferably with the same routes."""
    same_stage = [each for each in retests if each.stage == plot.stage]
    return min(same_stage, key=lambda each: each.lanes[0].path != plot.lanes[0].path, default=None)
