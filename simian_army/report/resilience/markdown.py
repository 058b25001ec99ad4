"""Write the results of resilience tests as Markdown, with the same rows as the HTML page."""

from __future__ import annotations

import re
from collections.abc import Iterator

from simian_army.core.text import printable
from simian_army.report import words
from simian_army.report.markdown import advice_list, bullets, evidence_line, join, status_line, table, text
from simian_army.report.model import Report, TestedWorkload
from simian_army.report.resilience import heading
from simian_army.report.resilience.content import Results, ShownWeakness, ToYaml, results_of
from simian_army.results import dependency_table
from simian_army.results.model import sentence


def write_report(report: Report, to_yaml: ToYaml) -> str:
    """Render the report, for a pull request comment or a CI job summary."""
    workloads, today = report.resilience or (), heading.day_of(report)
    only = workloads[0] if len(workloads) == 1 else None
    parts = [
        f"# {_name(only) if only else heading.name_of(report)}",
        status_line(report),
        bullets(*(text(f"{name}: {value}") for name, value in heading.facts_of(report, only).items() if value)),
        heading.method_of(report),
        advice_list(heading.next_steps(report)),
    ]
    for workload in workloads:
        if not only:
            parts += [f"## {_name(workload)}", f"**{workload.result.label.capitalize()}.** {text(workload.result)}"]
        parts += _results(results_of(workload.report, today, to_yaml), "##" if only else "###")
        parts.append(bullets(*map(text, workload.report.notes)))
    parts.append(
        bullets(*(text(f"{row.target}, {row.guard}: {row.reason}") for row in words.unsaid_denials(report.runs[0])))
    )
    if report.evidence.hash:
        parts.append(f"{text(sentence(words.about_text(report)))} {evidence_line(report.evidence)}")
    return join(parts)


def _name(workload: TestedWorkload) -> str:
    report = workload.report
    return text(f"{report.name} (revision {report.revision})" if report.revision else report.name)


def _results(results: Results, level: str) -> Iterator[str]:
    yield f"{level} Checks"
    rows = (
        ("FAILED" if row.result == "failed" else row.result, each.test.title, row.name, row.evidence, row.id)
        for each in results.tests
        for row in each.rows
    )
    yield table(("result", "test", "check", "evidence", "ID"), rows)
    if results.dependencies:
        yield f"{level} Dependencies"
        yield heading.DEPENDENCY_HINT
        heads = [head.lower() for head in dependency_table.heads(results.dependencies)]
        yield table(heads, dependency_table.rows(results.dependencies))
        yield from map(text, dependency_table.remarks(results.dependencies))
    for shown in results.weaknesses:
        yield f"{level} {'Exempt' if shown.weakness.exempt else 'Weakness'}: {text(shown.title)}"
        yield from _weakness(shown)


def _weakness(shown: ShownWeakness) -> Iterator[str]:
    weakness, patch = shown.weakness, shown.weakness.patch
    if weakness.exempt:
        yield text(sentence(f"this weakness is {weakness.exempt}"))
    if shown.why:
        yield f"**Why it matters:** {text(shown.why)}"
    yield f"**Evidence:** {text(sentence(weakness.evidence))}"
    yield bullets(
        *(
            text(f"{chart.heading or figure.caption}: {chart.description}. {chart.note}".rstrip())
            for figure in shown.figures
            for chart in figure.charts
        )
    )
    yield f"**Fix:** {_prose(shown.advice)}"
    yield bullets(*(f"{text(library)}: {_prose(setting)}" for library, setting in shown.settings.items()))
    if patch:
        remaining = f" Still open: {', '.join(patch.remaining)}." if patch.remaining else ""
        yield f"**This change was tested:** {text(f'{patch.verified}.{remaining} {patch.caveat}'.rstrip())}"
        yield _fenced(shown.yaml, "yaml")
        yield _fenced(shown.command, "sh")
    yield text(f"In the manual: {shown.manual}" if shown.manual else f"ID: {weakness.id}")


def _prose(advice: str) -> str:
    """Escape advice, but keep its code spans. Backticks in untrusted text can only change the font."""
    parts = printable(advice).split("`")
    if len(parts) % 2 == 0 or not all(parts[1:-1]):  # a span would not end where it seems to
        return text(advice)
    return "".join(f"`{part}`" if number % 2 else text(part) for number, part in enumerate(parts))


def _fenced(code: str, language: str) -> str:
    fence = "`" * max(3, 1 + max(map(len, re.findall("`+", code)), default=0))
    return "\n".join((f"{fence}{language}", *map(printable, code.splitlines()), fence)) if code else ""
