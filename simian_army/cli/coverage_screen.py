"""Print the result of ``simian coverage``: every workload of a small fleet, and counts for a large one."""

from collections.abc import Sequence
from shlex import quote

from simian_army.cli.common.names import with_short_names
from simian_army.cli.common.summary_output import cause_cell, print_observations
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, tally
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import replace
from simian_army.report import coverage as text
from simian_army.results.base.phrases import short_names
from simian_army.results.fleet.coverage import Coverage, Weakness, WorkloadCoverage, by_owner
from simian_army.results.resilience import self_reports
from simian_army.terminal import output


def print_coverage(found: Coverage, namespace: str | None, *, expand: bool) -> None:
    """Print the coverage, which was filtered by ``namespace``. With ``expand``, no list is folded into counts."""
    relevant = [workload for workload in found.workloads if workload.is_counted or workload.weaknesses]
    is_folded = not expand and len(found.workloads) > output.MAX_ROWS
    if not is_folded:
        _print_workloads(found)
    elif len(relevant) <= output.MAX_ROWS:
        _print_workloads(replace(found, workloads=relevant))
    else:
        _print_counts(found)
    if is_folded:
        options = f" -n {quote(namespace)}" if namespace else ""
        if any(workload.owners for workload in found.workloads):
            output.say(f"To list one team's workloads: {simian(f'coverage{options} --owner TEAM')}")
        output.say(f"To list all workloads: {simian(f'coverage{options} --verbose')}")
    for gap in found.gaps:
        output.note(f"could not read {gap}")


def _print_counts(found: Coverage) -> None:
    failing = found.failed
    if len(failing) == 1:
        _print_list(text.OPEN_WEAKNESSES, _weaknesses(failing))
    elif 0 < len(failing) <= output.MAX_ROWS:
        output.say("")
        output.table(("FAILING", "OWNER", "SINCE", "RUN", "CAUSE"), map(_failure_row, failing))
        explained = [(each.name, explanation) for each in failing if (explanation := _oldest(each).explanation)]
        print_observations(explained, most=1)  # the owners' table leaves no room for more

    # The owners with the most failures, and then those with the most untested workloads, keep their rows.
    totals = by_owner(found.workloads)
    worst = sorted(totals, key=lambda owner: (-totals[owner].failed, totals[owner].tested - totals[owner].opted_in))
    most = output.MAX_ROWS + (len(totals) == output.MAX_ROWS + 1)  # counting one owner would save no line
    shown = {owner or text.NO_OWNER for owner in worst[:most]}
    _print_owners([row for row in text.owner_rows(found.workloads) if row[0] in shown])
    if len(totals) > len(shown):
        output.say(f"and {counted(len(totals) - len(shown), 'more owner')}")

    output.say("")
    if untested := found.untested:
        output.say(f"Not tested: {tally(text.overall_text(workload) for workload in untested)}")


def _failure_row(workload: WorkloadCoverage) -> list[str]:
    first = _oldest(workload)
    cause = cause_cell(first.explanation) if first.explanation else first.name
    if others := len(workload.weaknesses) - 1:
        cause += f" and {others} more"
    return [workload.name, text.owners_text(workload), format_time(first.at, TimeForm.DATE), first.run, cause]


def _oldest(workload: WorkloadCoverage) -> Weakness:
    return min(workload.weaknesses, key=lambda weakness: weakness.at)


def _print_workloads(found: Coverage) -> None:
    if found.workloads:
        _print_table([head.upper() for head in text.heads(found)], list(text.rows(found)))
    owners = text.owner_rows(found.workloads)
    _print_owners(owners if len(owners) > 1 else [])
    _print_list(text.OPEN_WEAKNESSES, _weaknesses(found.workloads))
    exempt = text.exempt_rows(found.workloads)
    lines = [f"{name}: {what} ({why}): {with_short_names(seen)}" for name, _, what, why, seen in exempt]
    _print_list(text.EXEMPT_WEAKNESSES, lines)
    reasons = text.reason_rows(found, named=len(found.workloads))
    lines = [f"{names}: {tests} {state}: {with_short_names(reason)}" for state, tests, names, reason in reasons]
    _print_list(text.REASONS, lines)
    if reported := text.self_report_rows(found):
        _print_list(self_reports.TITLE, [f"{name}: {result}: {details}" for name, _, result, details in reported])
        output.say(self_reports.CAVEAT, hang=0)


def _print_table(heads: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
    """Print the workloads' table. If it is too wide for the terminal, the tests share one column, which can wrap."""
    widest = output.GAP.join(max(column, key=len) for column in zip(heads, *rows, strict=True))
    if len(widest) <= output.width() or not output.is_terminal():
        output.table(heads, rows)
        return

    tests = heads[3:]
    merged = []
    for name, owner, overall, *cells in rows:
        states = zip(map(str.lower, tests), cells, strict=True)
        results = [f"{test}: {state}" for test, state in states if state != text.NOT_APPLICABLE]
        merged.append((name, owner, overall, "; ".join(results)))
    output.table((*heads[:3], "RESULTS"), merged)


def _print_owners(rows: Sequence[Sequence[str]]) -> None:
    if rows:
        output.say("")
        output.table([head.upper() for head in text.OWNER_HEADS], rows)


def _weaknesses(workloads: Sequence[WorkloadCoverage]) -> list[str]:
    return [f"{workload.name}: {_describe(weakness)}" for workload in workloads for weakness in workload.weaknesses]


def _describe(weakness: Weakness) -> str:
    """Return a weakness in one line. A failed fault leads with its cause, or else with what was observed."""
    found = f"{format_time(weakness.at, TimeForm.DATE)}, run {weakness.run}"
    evidence = short_names(weakness.evidence)
    explanation = weakness.explanation
    if explanation is None:
        return f"{weakness.name} ({found}): {evidence}"
    cause = explanation.short_cause or f"observed: {explanation.observation.rstrip('.')}"
    return f"{cause} ({short_names(weakness.name)}, {found}): {evidence}"


def _print_list(title: str, lines: Sequence[str]) -> None:
    if lines:
        output.say(f"\n{title}", "bold")
    say = output.say if output.is_terminal() else output.say_unwrapped
    for line in lines:
        say(f"  {line}")
