"""Write the results of resilience tests as Markdown, with the same rows as the HTML page."""

import re
from collections.abc import Iterator, Sequence

from simian_army.core.model.resilience.dependency_facts import DependencyFacts
from simian_army.core.util.text import counted, printable
from simian_army.features.resilience.report import dependency_legend, heading
from simian_army.features.resilience.report.content import Results, ShownWeakness, ToYaml, results_of
from simian_army.report import words
from simian_army.report.markdown import advice_list, bullets, evidence_line, join, status_line, table, text
from simian_army.report.model import Report, TestedWorkload
from simian_army.results.base.result import sentence
from simian_army.results.resilience import dependency_table


def write_report(report: Report, to_yaml: ToYaml) -> str:
    """Render the report, for a pull request comment or a CI job summary."""
    workloads = report.resilience or ()
    today = heading.day_of(report)
    only = workloads[0] if len(workloads) == 1 else None
    name = heading.name_of(report)
    version = heading.version_of(report)
    parts = [
        "# " + text(f"{name} ({version})" if version else name),
        status_line(report),
        bullets(*(text(f"{name}: {value}") for name, value in heading.facts_of(report, only).items() if value)),
        heading.method_of(report),
        advice_list(heading.next_steps(report)),
    ]
    level = "##" if only else "###"
    for workload in workloads:
        if not only:
            parts += [f"## {_name(workload)}", f"**{workload.result.label.capitalize()}.** {text(workload.result)}"]
        parts.append(bullets(*(text(f"Warning: {warning}") for warning in workload.report.warnings)))
        parts += _results(results_of(workload.report, today, to_yaml), level)
        if workload.report.notes:
            parts += [f"{level} About this test", bullets(*map(text, workload.report.notes))]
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
    for shown in results.weaknesses:
        yield f"{level} {'Exempt' if shown.weakness.exempt else 'Weakness'}: {text(shown.title)}"
        yield from _weakness(shown)
    if results.dependencies:
        yield f"{level} Dependencies"
        yield from _dependencies(results.dependencies)
    if results.untested:
        yield f"{level} Not tested"
        untested = ((row.result, "; ".join((row.name, *row.others)), row.evidence, row.id) for row in results.untested)
        yield table(("result", "check", "reason", "ID"), untested)
    if results.passed:
        yield f"{level} Passed"
        yield from _passed(results)


def _dependencies(dependencies: Sequence[DependencyFacts]) -> Iterator[str]:
    yield heading.dependency_hint(dependencies)
    heads = [head.lower() for head in dependency_table.heads(dependencies)]
    yield table(heads, dependency_table.rows(dependencies))
    legend = {**dependency_legend.explain_columns(dependencies), **dependency_legend.explain_words(dependencies)}
    yield bullets(*(f"**{term.lower()}:** {meaning}" for term, meaning in legend.items()))
    yield from map(text, dependency_table.remarks(dependencies))


def _passed(results: Results) -> Iterator[str]:
    rows = [
        (row.result, each.test.heading, row.name, row.evidence, row.id) for each in results.passed for row in each.rows
    ]
    yield f"<details><summary>{counted(len(rows), 'check')} passed</summary>"
    yield table(("result", "test", "check", "evidence", "ID"), rows)
    yield "</details>"


def _weakness(shown: ShownWeakness) -> Iterator[str]:
    weakness = shown.weakness
    patch = shown.weakness.patch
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
    advice = text(f"See “{shown.same_as.title}” above.") if shown.same_as else _prose(shown.advice)
    yield f"**Fix:** {advice}"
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
