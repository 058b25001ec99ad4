"""Print the report of a run, a game day or a period for a person at a terminal."""

from collections.abc import Sequence

from simian_army.core.util.times import TimeForm, format_time, zone_name
from simian_army.report import coverage as coverage_text
from simian_army.report import journey_table, words
from simian_army.report.model import Cause, PeriodReport, Report, Section
from simian_army.report.period_failures import by_cause
from simian_army.results.base.explanation import Explanation
from simian_army.terminal import output
from simian_army.terminal.journey_table import print_journey_table
from simian_army.terminal.result import LABEL_WIDTH, print_body, print_explanation

MAX_FAILURES = 5
MAX_STEPS = 2
"""With these limits, and ``output.MAX_ROWS`` owners, a period's report fits on one screen."""


def print_report(report: Report) -> None:
    """Print the result and the timeline. If the run reached several workloads, each failure is explained."""
    _print_result(report)
    for run in report.runs:
        if len(report.runs) > 1:
            output.say(run.name, "bold")
            _print_result(run)
        _print_tables(run)
    for table in report.journeys:
        print_journey_table(table)

    output.say(f"{words.about_text(report)}; by {report.by}")
    for fact, names in words.people_facts(report).items():
        if names:
            output.say(f"{fact} {names}")
    output.say(words.period_text(report.started, report.ended, report.stage))
    output.say("For every detail, add `--format markdown` or `-o report.html`.")


def print_period(report: PeriodReport) -> None:
    """Print a period's key figures, its open failures by cause, the owners' totals and the first next steps."""
    output.say(report.title, "bold")
    output.say("; ".join(f"{figure.count} {figure.label}" for figure in words.key_figures(report)))
    for gap in report.gaps:
        output.say(gap, "yellow")
    for table in report.journeys[: output.MAX_ROWS]:
        output.say(journey_table.headline(table))
    workloads = report.coverage.workloads if report.coverage else ()
    causes = [(group.cause or "unknown", group.summary) for group in by_cause(report.open_failures)]
    _print_first(("Cause", "Failing"), causes, MAX_FAILURES)
    _print_first(coverage_text.OWNER_HEADS, coverage_text.owner_rows(workloads), output.MAX_ROWS)
    print_explanation(Explanation("", next=report.advice[:MAX_STEPS]))
    output.say(report.evidence.verified)
    output.say("For every detail, add `--format markdown` or `-o report.html`.")


def _print_first(heads: Sequence[str], rows: Sequence[Sequence[str]], most: int) -> None:
    if rows:
        output.table([head.upper() for head in heads], rows[:most])
        output.say(f"... and {len(rows) - most} more" if len(rows) > most else "")


def _print_result(part: Report | Section) -> None:
    word, bracket, qualifier = part.label.partition("(")
    output.say(f"{word.upper()}{bracket}{qualifier}  {part.explanation.headline}", "bold", hang=LABEL_WIDTH)
    print_body(part.explanation, part.table, verbose=True)
    output.say("")


def _print_tables(run: Section) -> None:
    timeline = [(format_time(at, TimeForm.SECOND, in_table=True), what) for at, what in words.time_line(run)]
    tables: dict[tuple[str, ...], Sequence[Sequence[object]]] = {
        (zone_name(), "what happened"): timeline,
        ("steady state", "result"): [(probe.name, words.result_text(probe)) for probe in run.probes],
        ("number", "recorded cause"): [(cause.number, _describe(cause)) for cause in run.causes],
        ("denied", "reason"): [(row.target, f"{row.guard}: {row.reason}") for row in words.unsaid_denials(run)],
    }
    for heads, rows in tables.items():
        if rows:
            output.table(heads, rows)
            output.say("")


def _describe(cause: Cause) -> str:
    remedy = f"; remedy: {words.remedy_text(cause)}: {words.remedy_state(cause)}" if cause.remedy else ""
    return words.cause_text(cause) + remedy
