"""Print what a run of `simian once` or `simian inject` did. Long lists become counts, unless ``verbose`` is set."""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, NamedTuple

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.fault_events import finding_of
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.runs import SummaryData
from simian_army.core.events.severity import continuing_outages
from simian_army.core.model.targets import owners_of
from simian_army.core.util.grouping import group_by
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, span, tally
from simian_army.core.util.values import replace
from simian_army.results.base.explanation import Advice
from simian_army.results.base.phrases import name_list, short_names
from simian_army.results.base.result import REPORTED, STUCK, Result
from simian_army.results.explain.denials import denied_counts, ineligible_counts, refusals
from simian_army.results.runs.view import RunView
from simian_army.terminal.events import (
    WORD_WIDTH,
    WOULD_BE,
    event_row,
    pending_text,
    print_approval_commands,
    print_denied,
    print_event,
    print_finding,
    print_row,
    print_warnings,
)
from simian_army.terminal.output import MAX_ROWS, remedy, say
from simian_army.terminal.result import print_explanation, print_result

if TYPE_CHECKING:
    from simian_army.core.fault_options import FaultKinds
    from simian_army.engine.model import FiredRun

FEW = 3
"""The most denials, warnings, effects or reverts that are listed. Each takes several lines, or repeats an injection."""

ROUTINE = {Phase.INJECTED: MAX_ROWS, Phase.SKIPPED: MAX_ROWS, Phase.OBSERVED: FEW, Phase.REVERTED: FEW}
"""The types of event that may be counted, and how many of each are still listed."""


class _Row(NamedTuple):
    text: str
    owners: Sequence[str]


def print_run(fired: FiredRun, kinds: FaultKinds, *, verbose: bool) -> None:
    """Print the faults that a run in this process has injected, and why it skipped other targets."""
    run = fired.run
    dry_run = " (dry run, nothing is changed)" if run.dry_run and not fired.reports else ""
    say(f"run {run.id} of {run.entry}{dry_run}", "bold")
    if fired.error:
        print_row("error", fired.error, "red")
        return

    word = WOULD_BE if run.dry_run else str(Phase.INJECTED)
    rows = []
    for fault in (checked.fault for checked in fired.taken if not checked.fault.is_test):
        held = f", for {span(fault.hold)}" if fault.hold and not kinds.options[fault.kind].ends_with_effect else ""
        text = f"{fault.target}  {fault.kind}{held}"
        if verbose or (fault.hold and not run.dry_run):  # an active fault is never folded
            print_row(word, text)
        else:
            rows.append(_Row(text, owners_of(fault.target)))
    _print_rows(word, rows, MAX_ROWS)
    for pending in fired.waiting:
        print_row("pending", pending_text(pending), "yellow")
        print_approval_commands(run.id, pending.command)
    print_summary(fired.summary(), run.id, verbose=verbose)


def print_events(events: Iterable[AuditEvent], *, verbose: bool) -> None:
    """Print events of a run's faults. Many routine events of one type are counted instead."""
    for phase, group in group_by(events, lambda event: event.phase).items():
        if verbose or phase not in ROUTINE:
            for event in group:
                print_event(event)
            continue
        rows = [_Row(event_row(event)[1], EventData.of(event).target.owners) for event in group]
        _print_rows(event_row(group[0])[0], rows, ROUTINE[phase])


def print_first_warnings(warned: set[str], target: str, warnings: Sequence[str], *, verbose: bool) -> None:
    """Print a target's warnings, unless enough targets are ``warned`` about. ``print_summary`` counts the others."""
    if warnings and (verbose or len(warned) < FEW):
        warned.add(target)
        print_warnings(target, warnings)


def print_summary(summary: SummaryData, run: str, *, verbose: bool) -> None:
    """Print why a run's targets were denied or not eligible."""
    if verbose:
        say(f"  {summary.found} found, {summary.eligible} eligible")
    if not summary.found and not summary.reports_only:
        remedy(simian("check"), "To see which targets the monkey selects", 2)
    warned = len({row.name for row in summary.warnings})
    if warned > FEW and not verbose:
        print_row("warning", f"{warned - FEW} more of the targets had warnings", "yellow")

    has_enough = summary.taken and summary.taken >= summary.wanted
    reasons = {(refusal.guard, refusal.reason.text) for refusal in refusals(summary)}
    has_needs = any(fault.needs for fault in summary.denied)
    is_listed = verbose or has_needs or not summary.denied or (len(reasons) <= FEW and not has_enough)
    if is_listed:
        print_denied(summary)
    else:
        _print_denied_counts(summary)
    is_halted = any(guard == "halt" for guard, _ in reasons)  # then no other target would get a fault either
    if summary.not_eligible and not (has_enough or is_halted):
        _print_ineligible(summary, verbose=verbose)
    if not verbose and (not is_listed or summary.taken > MAX_ROWS):
        say(f"  To list every target: `{simian('report {}', run)}`")


def print_outcome(view: RunView, shown: Result, *, verbose: bool) -> None:
    """Print a run's result. Several failures get one row each, and conformity findings one row per rule."""
    failed = [row for row in shown.table if row.kind == "failed"]
    if shown.state == REPORTED:
        _print_findings(view, shown, verbose=verbose)
    elif len(failed) > 1 and shown.state != STUCK and not verbose:
        _print_failures(view, shown)
    else:
        print_result(shown, verbose=verbose)


def _print_rows(word: str, rows: Sequence[_Row], most: int) -> None:
    if len(rows) > most:
        by_owner = tally((row.owners[0] if row.owners else "without an owner" for row in rows), FEW)
        print_row(word, f"{len(rows)} targets, by owner: {by_owner}")
        return
    for row in rows:
        print_row(word, row.text)


def _print_denied_counts(summary: SummaryData) -> None:
    """Count the denials by guard. If they left the run without a fault, add examples of the most frequent."""
    print_row("skipped", f"{counted(len(summary.denied), 'target')}: {denied_counts(summary)}", "cyan")
    firsts = [first for first, *_ in group_by(refusals(summary), lambda refusal: refusal.target).values()]
    by_guard = group_by(firsts, lambda refusal: refusal.guard).values()
    for example, *_ in () if summary.taken else sorted(by_guard, key=len, reverse=True)[:FEW]:
        print_row("such as", f"{example.target} by {example.guard}: {short_names(example.reason.text)}", "cyan")
        if example.change:
            remedy(example.change, "To allow it", WORD_WIDTH + 4)


def _print_ineligible(summary: SummaryData, *, verbose: bool) -> None:
    rows = summary.not_eligible
    most = FEW if summary.denied else MAX_ROWS
    if verbose or (len(rows) <= most and not summary.taken):
        for row in rows:
            guard = f", {row.guard}" if row.guard else ""
            say(f"  {row.count} not eligible{guard}: {row.reason}", "green")
    else:
        say(f"  {sum(row.count for row in rows)} not eligible: {ineligible_counts(rows)}", "green")
    if not summary.taken:
        remedy(simian("why {}", rows[0].target or "TARGET"), "To find out why a target is not eligible", 2)


def _print_findings(view: RunView, shown: Result, *, verbose: bool) -> None:
    from simian_army.terminal.findings import print_findings_summary

    findings = [finding_of(event) for event in view.record.findings]
    if len(findings) > MAX_ROWS and not verbose:
        print_findings_summary(findings, view.record.fired.eligible - view.record.fired.skipped)
        print_explanation(shown.explanation)
        return

    explained = set[str]()
    for target, of_target in group_by(findings, lambda finding: str(finding.target)).items():
        say(f"  {target}", "bold")
        for finding in of_target:
            print_finding(finding, explained)
    print_result(shown, verbose=verbose)


def _print_failures(view: RunView, shown: Result) -> None:
    """Print several failures with one next step, because each has a fix and commands of its own."""
    outcomes = (event for event in view.events if event.phase is Phase.JUDGED)
    outages = name_list(filter(None, (name for event in outcomes for name in continuing_outages(event))))
    details = simian("report {}", view.record.run)
    step = Advice("They get no more faults until you record each cause. For the fixes and the commands, run", details)
    cause = shown.explanation.cause if len(shown.table) > MAX_ROWS else ""
    explanation = replace(shown.explanation, cause=cause, next=(step,))
    explanation = explanation.with_notes(outages and f"The outage outlasted the run in {outages}.")
    print_result(replace(shown, explanation=explanation))
