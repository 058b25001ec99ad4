"""Print the parts of a workload's view. An operator's `simian why` and an owner's use the same ones."""

from collections.abc import Iterable
from datetime import datetime

from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import replace
from simian_army.results.base.phrases import short_names
from simian_army.results.base.result import sentence
from simian_army.results.explain.retest_status import ignored_notes
from simian_army.results.fleet import summary_codes as codes
from simian_army.results.fleet.workload_view import MonkeyPlan, WorkloadView, describe_fault, describe_target
from simian_army.terminal import output
from simian_army.terminal.result import print_explanation


def print_conditions(view: WorkloadView) -> None:
    """Print whatever needs the reader's attention: failed reads, halts, active and pending faults, and failures."""
    for problem in view.unread:
        output.say(f"Could not read {problem}.", "yellow")
    for halt in view.halts:
        output.say(sentence(halt), "yellow")
    for fault in view.active:
        until = f", until {format_time(fault.until, TimeForm.SECOND)}" if fault.until else ", awaiting its result"
        output.say(f"Active fault: {describe_fault(fault)}{until} (run {fault.run}).", "red")
    for pending in view.pending:
        what = f"{pending.fault}{describe_target(pending.target, pending.role)}"
        output.say(f"Awaiting approval: {what}, until {_minute(pending.until)} (run {pending.run}).", "yellow")
    _print_failures(view)


def print_plans(plans: Iterable[MonkeyPlan], now: datetime) -> None:
    """Print what each monkey may do to a workload and when, or what denies it."""
    for plan in plans:
        is_due = plan.next_run and plan.next_run > now
        when = f" Its next run is on {_minute(plan.next_run)}." if plan.next_run and is_due else ""
        output.say(f"{short_names(plan.text)}{when}", "" if plan.code in (codes.ELIGIBLE, codes.READ_ONLY) else "red")
        if plan.remedy:
            output.remedy(plan.remedy, "To allow it", 2)


def print_results(view: WorkloadView) -> None:
    """Print the latest result of each kind of fault, newest first."""
    explained = {failure.run for failure in view.failures}
    for number, fault in enumerate(view.results):
        when = format_time(fault.at, TimeForm.WEEKDAY_SECOND)
        output.say(f"{'Earlier' if number else 'Last'} fault: {describe_fault(fault)}, on {when}.")
        is_explained = fault.run in explained and fault.result == "failed"
        detail = fault.explanation.with_cause if fault.explanation and not is_explained else ""
        output.say(f"  Run {fault.run}: {fault.label}. {detail}".rstrip(), hang=2)


def _print_failures(view: WorkloadView) -> None:
    """Print each failure, the latest with its explanation, and then the owner's next step."""
    for failure in view.failures:
        state = "Failing" if failure.is_open else "Blocked"
        cause = f" ({failure.cause})" if failure.cause else ""
        output.say(f"{state} since {_minute(failure.at)}, because run {failure.run} failed{cause}.", "red")
    if view.failures:
        latest = view.failures[-1].progress
        output.say(f"  {latest.headline}", hang=2)
        print_explanation(replace(latest, users=""), 2)
    if step := view.next_step:
        reader = "For its owner: " if any(failure.analyse_command for failure in view.failures) else ""
        output.say(f"{reader}{step.text}:" if step.command else sentence(step.text), "yellow")
        if step.command:
            output.command(step.command, 2)
    for note in ignored_notes(view.retest) if view.retest else ():
        output.say(note, "yellow")


def _minute(moment: datetime) -> str:
    return format_time(moment, TimeForm.DATE_MINUTE)
