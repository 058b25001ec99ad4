"""Write a report as Markdown, for a pull request comment, a wiki or a CI job summary."""

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from itertools import batched

from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.model.tested_workloads import Subject
from simian_army.core.util.text import join_first, printable
from simian_army.core.util.times import TimeForm, format_time, zone_name
from simian_army.report import coverage as coverage_text
from simian_army.report import journey_table
from simian_army.report.charts import Axis, limits_in_sight
from simian_army.report.findings.recorded import TargetProblems, by_rule, split_info
from simian_army.report.matrix import CELL_SYMBOLS, Matrix, matrix_of
from simian_army.report.model import LedgerRows, PeriodReport, Report, Section, Workload
from simian_army.report.period_failures import by_cause
from simian_army.report.step_charts import day_axis, steps_of
from simian_army.report.words import (
    CAME_BACK,
    CONFORMITY,
    CONFORMITY_HEADS,
    DENIED,
    GAME_DAY_HEADS,
    GAME_DAYS,
    HASH_HINT,
    INFO,
    OPEN_REMEDIES,
    TESTED,
    KeyFigure,
    about_text,
    came_back_rows,
    cause_rows,
    conformity_rows,
    conformity_text,
    failure_rows,
    game_day_rows,
    judgement_text,
    key_figures,
    locations_text,
    names_of,
    notable_metrics,
    open_remedy_rows,
    people_facts,
    period_text,
    result_text,
    subject_row,
    time_line,
    unsaid_denials,
)
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.measurements import STAGES, Measurement, Sample, values_in
from simian_army.results.base.workload_rows import WorkloadRow, above_table
from simian_army.results.fleet.coverage import Coverage
from simian_army.results.fleet.journey_table import JourneyTable

BARS = "▁▂▃▄▅▆▇█"
CHART_WIDTH = 24
"""The maximum width of a text chart in characters, for each stage (before, during and after the fault)."""

DAY_WIDTH = 40
"""The width of a game day's timeline, in characters."""

FAULT, PLANNED, STEP, PAUSE = "█▒░▁"

MARKUP = re.compile(r"([\\`*<>\[\]|~&$]|(?<![A-Za-z0-9])_|_(?![A-Za-z0-9])|:(?=//)|(?<=www)\.)")
AT_START = re.compile(r"^([-+#=]|\d+(?=[.)]\s))")
MENTION = re.compile(r"(?<!\w)@(?=\w)")
CODE_SPAN = re.compile(r"(?<![`\w])(`[\w .:=/-]+`)(?![`\w])")
"""Matches a key or command in backticks. It allows no character that could start HTML, a link or a table cell."""

MEDIANS = (
    "Each response time in the table is the median of one sample's requests. These figures cover all requests, but if "
    "a delay was added, the percentiles cover only that period:"
)


def write_report(report: Report) -> str:
    """Render the report for a run or a game day as Markdown."""
    steps = above_table(report.explanation, report.table).next
    return join(
        [
            f"# {text(report.title)}",
            *_explanation(report),
            "**What to do next**" if steps else "",
            advice_list(steps),
            *_workloads(report.table),
            *(_findings(report.runs[0].problems) if len(report.runs) == 1 else ()),
            *_journeys(report.journeys),
            "## Details",
            bullets(
                f"planned: {text(report.runs[0].planned)}" if len(report.runs) == 1 else "",
                text(about_text(report)),
                f"by {text(report.by)}",
                *(f"{fact.lower()} {text(names)}" for fact, names in people_facts(report).items() if names),
                period_text(report.started, report.ended, report.stage),
                "dry run: nothing was changed" if report.dry_run else "",
                *map(_message, report.explanation.details),
            ),
            _tested(report.tested),
            *([] if len(report.runs) == 1 else _day(report)),
            *(part for run in report.runs for part in _run(run, is_only=len(report.runs) == 1)),
            evidence_line(report.evidence),
        ]
    )


def write_period(report: PeriodReport) -> str:
    """Render a ``PeriodReport`` as Markdown, including a workload table and each failure's causes and fixes."""
    names = names_of(report.workloads)
    rows = (
        (names[w.name], w.result, w.tests, w.clean, w.bad, w.inconclusive, format_time(w.latest, TimeForm.DATE))
        for w in report.workloads
    )
    heads = ("target", "last result", "tests", "passed", "failed", "inconclusive", "last test")
    weeks = [(week.start, week.passed, week.failed, week.inconclusive) for week in report.weeks if week.tests]
    return join(
        [
            f"# {text(report.title)}",
            f"**{report.coverage.totals.count}.**" if report.coverage else "",
            bullets(*map(_key_figure, key_figures(report))),
            *map(text, report.gaps),
            *_listing("Failing today", ("cause", "workload", "team", "test", "since"), _open_rows(report)),
            *_listing("Fixed in this period", ("workload", "team", "cause", "fixed on"), _fixed_rows(report)),
            table(("week of", "passed", "failed", "inconclusive"), weeks) if weeks else "",
            bullets(f"fleet: {text(report.fleet)}, {text(locations_text(report.locations))}"),
            advice_list(report.advice),
            *(part for each in report.workloads if each.problems for part in _problems(each, names[each.name])),
            *_journeys(report.journeys),
            *_follow_ups(report),
            *_activities(report),
            "## Results" if report.workloads else "",
            table(heads, rows) if report.workloads else "",
            _tested([workload.tested for workload in report.workloads]),
            *(["## Coverage today", *_coverage(report.coverage)] if report.coverage else []),
            evidence_line(report.evidence),
        ]
    )


def _journeys(tables: Sequence[JourneyTable]) -> Iterator[str]:
    if tables:
        yield f"## {journey_table.TITLE}"
    for each in tables:
        yield f"**{text(journey_table.headline(each))}**"
        yield table(journey_table.heads(each, is_upper=False), journey_table.rows(each))
        yield from (text(f"The table may be incomplete: {gap}") for gap in each.gaps)


def write_coverage(fleets: Sequence[Coverage]) -> str:
    """Return the coverage table of each fleet as Markdown, followed by the total if there are several."""
    pages = [
        [f"# Test coverage of {text(found.fleet)}", format_time(found.at, TimeForm.DATE_MINUTE), *_coverage(found)]
        for found in fleets
    ]
    if len(fleets) > 1:
        owners = _listing(coverage_text.OWNERS, coverage_text.OWNER_HEADS, coverage_text.total_owner_rows(fleets))
        pages.append(["# Total", *owners, f"**{coverage_text.total_text(fleets)}**"])
    return "\n".join(map(join, pages))


def text(value: object) -> str:
    """Escape a value so that Markdown shows it literally on one line, without formatting, links or @-mentions."""
    return AT_START.sub(_escape_start, _cell(value))


def _message(value: str) -> str:
    """Escape a message like ``text``, but let its keys and commands in backticks appear as code."""
    parts = CODE_SPAN.split(value)
    escaped = (part if number % 2 else _cell(part) for number, part in enumerate(parts))
    return AT_START.sub(_escape_start, "".join(escaped))


def _cell(value: object) -> str:
    """Escape a value for a Markdown table cell.

    List and heading markers are left unescaped, because they have no effect inside a cell.
    """
    return MENTION.sub("@\u2060", MARKUP.sub(r"\\\1", printable(value)))


def _escape_start(found: re.Match[str]) -> str:
    return f"{found[1]}\u2060" if found[1].isdigit() else f"\\{found[1]}"


def code(command: str) -> str:
    """Format a command as inline code, even if it contains backticks."""
    longest = max(map(len, re.findall("`+", command)), default=0)
    fence = "`" * (longest + 1)
    space = " " if longest else ""
    return f"{fence}{space}{printable(command)}{space}{fence}"


# --- the parts of a report


def _key_figure(figure: KeyFigure) -> str:
    return f"**{figure.count} {figure.label}**" + (f" ({text(figure.caption)})" if figure.caption else "")


def _coverage(found: Coverage) -> Iterator[str]:
    yield from _matrix(matrix_of(found))
    yield bullets(*(f"Could not read {text(gap)}" for gap in found.gaps))
    yield coverage_text.LEGEND
    yield from _listing(coverage_text.OWNERS, coverage_text.OWNER_HEADS, coverage_text.owner_rows(found.workloads))
    for caption, heads, rows in coverage_text.notes(found):
        yield from _listing(caption, heads, rows)
    yield f"**{found.summary}**"


def _matrix(matrix: Matrix) -> Iterator[str]:
    rows = []
    for group in matrix.groups:
        for line in group.lines:
            symbols = (mark.symbol if mark else "" for mark in line.marks)
            rows.append((group.owner, line.name, line.overall.text, *symbols))
    if rows:
        yield table(("Owner", "Workload", "Overall", *map(_cell, matrix.columns)), rows)
        yield text(", ".join(f"{symbol} {state}" for state, symbol in CELL_SYMBOLS.items()))
    folded = [line.name for line in matrix.folded]
    yield bullets(
        text(f"{matrix.unused_text}: {', '.join(matrix.unused_columns)}") if matrix.unused_columns else "",
        text(f"{matrix.folded_text}: {join_first(folded, coverage_text.NAMED)}") if folded else "",
    )


def _listing(caption: str, heads: Sequence[str], rows: Sequence[Sequence[str]]) -> list[str]:
    return [f"**{caption}**", table(heads, rows)] if rows else []


def _tested(tested: Sequence[Subject]) -> str:
    return table((TESTED, "revision", "image"), map(subject_row, tested)) if tested else ""


def _day(report: Report) -> Iterator[str]:
    """Yield a Markdown table that shows a game day's steps on a shared timeline."""
    axis = day_axis(report)
    rows = (
        (run.name, *map(_time, (run.started, run.ended, run.planned_end)), day_line(run, axis))
        for run in (step.run for step in steps_of(report))
    )
    yield table(
        ("step", f"from ({zone_name()})", "to", "planned until", f"{FAULT} fault, {PLANNED} planned, {STEP} step"), rows
    )


def _time(moment: datetime | None) -> str:
    return format_time(moment, TimeForm.SECOND, in_table=True) if moment else "-"


def day_line(run: Section, axis: Axis) -> str:
    """Draw a step and its faults as a bar of block characters on the game day's timeline."""
    line = [PAUSE] * DAY_WIDTH
    bars = [(STEP, run.started, run.ended)]
    bars += [(PLANNED, fault.injected, fault.planned_end) for fault in run.faults if fault.is_cut_short]
    bars += [(FAULT, fault.injected, fault.ended) for fault in run.faults]
    for character, start, end in bars:
        if start:
            times = start.timestamp(), end.timestamp() if end else axis.latest
            first, last = (int(axis.share(moment) * DAY_WIDTH) for moment in times)
            line[first : last + 1] = character * (last + 1 - first)
    return "".join(line)


def _run(run: Section, *, is_only: bool) -> Iterator[str]:
    if not is_only:
        yield f"## {text(run.name)}"
        yield from _explanation(run)
        yield from _workloads(run.table)
        yield bullets(f"planned: {text(run.planned)}" if run.planned else "", *map(_message, run.explanation.details))
        yield from _findings(run.problems)
    if run.faults:
        yield table(
            (f"time ({zone_name()})", "what happened"),
            ((format_time(at, TimeForm.SECOND, in_table=True), what) for at, what in time_line(run)),
        )
    if run.probes:
        heads = (
            "steady state",
            "result",
            *STAGES,
            "limit",
            "timeline (parentheses show when the fault was active; x = failed check)",
        )
        yield table(
            heads,
            (
                (
                    probe.name,
                    result_text(probe),
                    *(values_in(probe.measured, stage) for stage in STAGES),
                    probe.measured[-1].limit,
                    chart(probe.measured),
                )
                for probe in run.probes
            ),
        )
    if totals := [probe.totals for probe in run.probes if probe.totals]:
        yield MEDIANS
        yield bullets(*(text(f"{each.probe}: {each}") for each in totals))
    if run.judgement:
        overall = ("all metrics", run.judgement.verdict, judgement_text(run.judgement))
        metrics = ((metric.name, metric.status, metric.reason) for metric in notable_metrics(run.judgement))
        yield table(("metric (affected vs. unaffected)", "result", "reason"), (overall, *metrics))
    if run.causes:
        yield table(("number", "cause", "remedy", "owner", "state"), cause_rows(run.causes))
    if denied := unsaid_denials(run):
        yield f"{DENIED}:"
        yield bullets(*(text(f"{row.target}, {row.guard}: {row.reason}") for row in denied))


def _explanation(part: Report | Section) -> Iterator[str]:
    yield f"**{part.label.capitalize()}.** {_message(part.explanation.headline)}"
    yield _facts(part.explanation)


def _facts(explanation: Explanation) -> str:
    return bullets(*(f"**{name.capitalize()}:** {_message(value)}" for name, value in explanation.rows()))


def _workloads(rows: Sequence[WorkloadRow]) -> Iterator[str]:
    """Yield a run's table of workloads, and the explanation of each one that needs attention."""
    if rows:
        heads = ("workload", "result", "cause", f"injected ({zone_name()})", "result at", "recovery")
        yield table(heads, map(_workload_cells, rows))
    for row in rows:
        if row.needs_attention:
            yield f"### {text(row.name)}"
            yield _message(row.explanation.headline)
            yield _facts(row.explanation)
            yield advice_list(row.explanation.next)


def _workload_cells(row: WorkloadRow) -> tuple[str, ...]:
    return row.name, row.shown_label, row.cause or "-", _time(row.injected), _time(row.judged), row.recovery or "-"


def _findings(problems: Sequence[TargetProblems]) -> Iterator[str]:
    if len(problems) > 1:
        totals = ((each.rule, each.severity, len(each.findings)) for each in by_rule(problems))
        yield table(("rule", "severity", "findings"), totals)
    for heading, groups in zip(("Findings", INFO), split_info(problems), strict=True):
        yield f"## {heading}" if groups else ""
        for group in groups:
            yield f"### {text(group.target)}"
            yield bullets(*map(_finding, group.findings))


def _finding(finding: FindingData) -> str:
    return f"**{text(finding.severity)} {text(finding.rule)}:** {_advice(Advice(finding.detail, finding.remedy))}"


def _open_rows(report: PeriodReport) -> list[tuple[str, ...]]:
    return [
        (group.cause or "unknown", each.name, ", ".join(each.owners), each.fault, format_time(each.at, TimeForm.DATE))
        for group in by_cause(report.open_failures)
        for each in group.failures
    ]


def _fixed_rows(report: PeriodReport) -> list[tuple[str, ...]]:
    return [
        (each.name, ", ".join(each.owners), each.cause, format_time(each.fixed or each.at, TimeForm.DATE))
        for each in report.fixed_failures
    ]


def _follow_ups(report: PeriodReport) -> Iterator[str]:
    if report.came_back:
        yield f"## {CAME_BACK}"
        yield table(("problem", "when", "run", "remedy"), came_back_rows(report.came_back))
    if report.open_remedies:
        yield f"## {OPEN_REMEDIES}"
        heads = ("owner", "remedy", "cause", "target", "open since", "run", "number")
        yield table(heads, open_remedy_rows(report.open_remedies))


def _activities(report: PeriodReport) -> Iterator[str]:
    if report.game_days:
        yield f"## {GAME_DAYS}"
        yield table(GAME_DAY_HEADS, game_day_rows(report.game_days))
    if report.conformity:
        yield f"## {CONFORMITY}"
        yield _message(conformity_text(report.conformity))
        yield table(CONFORMITY_HEADS, conformity_rows(report.conformity)) if report.conformity.rules else ""


def _problems(workload: Workload, name: str) -> Iterator[str]:
    yield f"## {text(name)}"
    rows = (row[1:] for row in failure_rows([workload]))
    yield table(("failed test", "what happened", "remedy", "retest"), rows)


def chart(measured: Sequence[Measurement]) -> str:
    """Draw samples as a sparkline. Parentheses enclose the fault period, and ``x`` marks a failed or missing sample."""
    numbers = [sample.value for item in measured for sample in item.samples if sample.value is not None]
    limits = [item.high for item in measured if item.high is not None]
    highest = max([*numbers, *limits_in_sight(limits, numbers, measured[-1].unit if measured else "")], default=0.0)
    before, during, after = (
        "".join(
            _bar(sample, highest) for sample in _thinned([s for m in measured if m.stage == stage for s in m.samples])
        )
        for stage in STAGES
    )
    return f"{before}({during}){after}"


def _bar(sample: Sample, highest: float) -> str:
    if not sample.fine:
        return "x"
    if sample.value is None:
        return BARS[0]
    share = sample.value / highest if highest > 0 else 0.0
    return BARS[round(min(1.0, max(0.0, share)) * (len(BARS) - 1))]


def _thinned(samples: Sequence[Sample]) -> Iterator[Sample]:
    """Split the samples into at most ``CHART_WIDTH`` buckets, and yield one sample from each.

    To keep problems visible, pick a failed or missing sample if there is one. Otherwise, pick the highest value.
    """
    size = -(-len(samples) // CHART_WIDTH) or 1
    for batch in batched(samples, size, strict=False):
        yield max(batch, key=lambda sample: (not sample.fine, sample.value or 0.0))


def status_line(part: Report | Section) -> str:
    """Return a result and its reason."""
    return f"**{part.label.capitalize()}.** {text(part.summary)}"


def advice_list(steps: Sequence[Advice]) -> str:
    """Return the next steps as a numbered list."""
    return "\n".join(f"{number}. {_advice(step)}" for number, step in enumerate(steps, 1))


def _advice(step: Advice) -> str:
    return f"{_message(step.text.removesuffix('.'))}: {code(step.command)}" if step.command else _message(step.text)


def evidence_line(evidence: LedgerRows) -> str:
    """Return the sentence that cites a report's ledger rows."""
    verified = f" {text(evidence.verified)}." if evidence.verified else ""
    rows = f"ledger rows {evidence.first} to {evidence.last}"
    return f"Evidence: {rows}, SHA-256 `{evidence.hash}`.{verified} {HASH_HINT}"


def table(heads: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Return a table. Its cells are escaped, but its ``heads`` are not."""
    lines = [heads, ["---"] * len(heads), *(map(_cell, row) for row in rows)]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def bullets(*items: str) -> str:
    """Return a list of the items that are not empty. They must already be escaped."""
    return "\n".join(f"- {item}" for item in items if item)


def join(parts: Iterable[str]) -> str:
    """Return a document with a paragraph for each part that is not empty."""
    return "\n\n".join(part for part in parts if part) + "\n"
