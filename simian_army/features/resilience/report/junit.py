"""Write the results of resilience tests as JUnit XML, with a test case for each check."""

from collections.abc import Iterator

from simian_army.core.util.values import replace
from simian_army.features.resilience.report import heading
from simian_army.features.resilience.report.content import Results, ShownWeakness, ToYaml, results_of
from simian_army.report import junit
from simian_army.report.model import CheckResult, Report, TestedWorkload
from simian_army.report.runs import with_result
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.result import Result
from simian_army.results.resilience.untested import DOES_NOT_APPLY


def write_report(report: Report, to_yaml: ToYaml) -> str:
    """Render the report, for the test view of a CI system."""
    today = heading.day_of(report)
    (run,) = report.runs
    cases = [case for each in report.resilience or () for case in _cases(each, results_of(each.report, today, to_yaml))]
    result = Result(run.verdict["result"], Explanation(run.summary), run.verdict["exit_code"])
    checks = with_result(cases, result, run.name) if cases else run.checks
    return junit.write_report(replace(report, runs=(replace(run, checks=checks),)))


def _cases(workload: TestedWorkload, results: Results) -> Iterator[CheckResult]:
    if missing := ", ".join(workload.result.missing):
        yield CheckResult(f"named tests of {workload.report.name}", "skipped", f"Incomplete. Not tested: {missing}.")
    weaknesses = {each.anchor: each for each in results.weaknesses}
    for shown in results.tests:
        for row in shown.rows:
            name = f"{shown.test.title} of {workload.report.name}{f': {row.id}' if row.id else ''}"
            found = weaknesses.get(row.anchor)
            reason = f"{row.evidence}. {_advice(found)}" if found and row.result == "failed" else row.evidence
            if row.result == DOES_NOT_APPLY:
                reason = f"{DOES_NOT_APPLY}: {reason}"
            yield CheckResult(name, row.status, reason, shown.test.seconds / len(shown.rows))


def _advice(shown: ShownWeakness) -> str:
    tested = f"Tested fix: {shown.command}" if shown.command else ""
    return " ".join(filter(None, ((shown.same_as or shown).why, shown.weakness.advice, tested)))
