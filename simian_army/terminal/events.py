"""Print events, denials and findings for people: what happened to each target, why, and what to do next."""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from simian_army.core.events.event import AuditEvent, Phase, target_name
from simian_army.core.events.payloads.base import AnyData
from simian_army.core.events.payloads.faults import CheckedData, EndData, IntentData, PendingData
from simian_army.core.events.payloads.runs import SummaryData
from simian_army.core.model.waivers import waive_options
from simian_army.core.util.times import format_time
from simian_army.results.base.phrases import describe_measuring_gap, monkey_text, short_names
from simian_army.results.base.run_record import RunRecord
from simian_army.results.explain.denials import STATES, waivers_to_allow
from simian_army.results.runs.pending_runs import how_to_reject
from simian_army.terminal.needs import print_needs, print_rerun
from simian_army.terminal.output import command, note, remedy, say

if TYPE_CHECKING:
    from simian_army.core.events.approvals import PendingApproval
    from simian_army.core.model.entities import Finding


WOULD_BE = "would be injected"
"""The phrase that dry runs print instead of "injected"."""

TESTING = "testing"
"""The status word for a workload whose resilience tests are running."""

WORD_WIDTH = 9
"""The width of the first output column, which holds a status word such as ``injected``."""


def print_event(event: AuditEvent, *, with_warnings: bool = True) -> None:
    """Print an event from a run, unless it would repeat other output.

    The following are left out:

    - The INTENDED event, because the injection is printed right after it.
    - A fault's outcome, and a CLOSED event that reports a recovery, because the run's result reports both.
    - The warnings for an approved fault, because the approver has already seen them.
    """
    if with_warnings and not IntentData.of(event).approved:
        print_warnings(target_name(event), CheckedData.of(event).warnings)
    reports_recovery = event.phase is Phase.CLOSED and EndData.of(event).reports_recovery
    if event.phase in (Phase.INTENDED, Phase.JUDGED) or reports_recovery:
        return
    print_row(*event_row(event))
    if approve := PendingData.of(event).approve:
        print_approval_commands(event.run, approve)


def print_approval_commands(run: str, approve: str) -> None:
    """Print the command that approves a pending fault, and the one that rejects its run."""
    rejection = how_to_reject(run)
    command(approve, WORD_WIDTH + 4)
    print_row("", f"{rejection.text}:")
    command(rejection.command, WORD_WIDTH + 4)


def event_row(event: AuditEvent) -> tuple[str, str]:
    """Return an event's two output columns: a status word, and the target's name followed by details."""
    name = target_name(event)
    if PendingData.of(event).approve:
        return str(event.phase), f"{name}. To approve it:"
    if event.phase is Phase.APPROVED:
        return str(event.phase), f"by {event.actor}"
    data = AnyData.of(event)
    text = data.detail or data.reason or data.why or data.error or data.fault
    word = str(event.phase)
    if event.phase is Phase.RESTARTED:
        return "restart", text
    if event.phase in (Phase.NO_EFFECT, Phase.STUCK, Phase.UNKNOWN):  # the result gives the reason
        return word, name
    if event.phase is Phase.SKIPPED and event.dry_run:
        word = WOULD_BE
        text = data.fault
    return word, f"{name}  {short_names(text)}"


def print_row(word: str, text: str, style: str = "") -> None:
    """Print a status word and its text, in the two columns of a run's output."""
    say(f"  {word:>{WORD_WIDTH}}  {text}", style, hang=WORD_WIDTH + 4)


def print_warnings(target: str, warnings: Iterable[str]) -> None:
    """Print the warnings about a fault on this target."""
    for warning in warnings:
        print_row("warning", f"{target}  {warning}", "yellow")


def print_measuring_gap(reason: str, *, has_counters: bool, as_json: bool) -> None:
    """Warn that a workload gets no test requests. With ``as_json``, the warning goes to stderr."""
    warning = describe_measuring_gap(short_names(reason), has_counters=has_counters)
    if as_json:
        note(f"warning: {warning}")
    else:
        print_row("warning", warning, "yellow")


def print_finding(finding: Finding, explained: set[str] | None = None) -> None:
    """Print one finding from a read-only monkey. The caller prints the target's name first.

    ``explained`` collects the advice printed so far, so that the same advice is not repeated.
    """
    detail = finding.problem if explained and finding.advice in explained else finding.detail
    if explained is not None:
        explained.add(finding.advice)

    word = STATES.get(finding.state, finding.severity)
    print_row(
        word, f"{finding.rule}: {detail}", {"error": "red", "unproven": "cyan", "proved": "green"}.get(word, "yellow")
    )


def pending_text(pending: PendingApproval) -> str:
    """Describe a fault that is waiting for approval. The caller prints the approval command on the next line."""
    until = format_time(pending.until)
    fault = f"{pending.fault.kind} on {pending.fault.target} ({monkey_text(pending.run.entry)})"
    return f"{fault}{pending.restarts_text}. Approve it before {until}:"


def print_denied(summary: SummaryData, *, with_change: bool = True) -> None:
    """Print each target that a guard denied, with the guard's reason.

    Targets that were denied for the same reason, such as the pods of one workload, share a line. If ``with_change`` is
    True, also print how to allow the fault.
    """
    if listed := next((fault for fault in summary.denied if fault.needs), None):  # `simian inject` has one target
        print_needs(listed.fault, listed.name, listed.needs)
        return
    targets: dict[tuple[str, str, str], list[str]] = {}
    for target, decision in summary.denials():
        targets.setdefault((decision.guard, decision.reason, target.change_for(decision.guard)), []).append(target.name)
    changes = [how for _, _, how in targets]
    for number, ((guard, reason, how), (first, *others)) in enumerate(targets.items(), 1):
        more = f" and {len(others)} more" if others else ""
        print_row("denied", f"{first}{more} by {guard}: {short_names(reason)}", "cyan")
        if how and with_change and how not in changes[number:]:
            remedy(how, "To allow it", WORD_WIDTH + 4)


def print_waiver_offer(without_waiver: str, runs: Sequence[RunRecord]) -> None:
    """If a waiver would allow these denied runs, print the command ``without_waiver`` with the options that add it.

    A refused `simian inject` always gets its command, with every option that it needs.
    """
    for run in runs:
        if needs := next((fault.needs for fault in run.summary.denied if fault.needs), ()):
            print_rerun(without_waiver, needs, run.fired.waiver)
            return
    names = {name for run in runs for name in waivers_to_allow(run)}
    if names and without_waiver:
        remedy(without_waiver + waive_options(names), "To run it now with a waiver", 0)
