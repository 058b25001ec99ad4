"""Decide the one state that a workload's page opens with, and its one next step. Both come from the present."""

from simian_army.core.util.printed_commands import simian, split_remedy
from simian_army.core.util.text import counted
from simian_army.core.util.values import Value
from simian_army.report.coverage import STATUS_OF_STATE, overall_text
from simian_army.results.base.advice import RECORD_CAUSE, to_finish_revert
from simian_army.results.base.explanation import Advice
from simian_army.results.fleet.coverage import WorkloadCoverage
from simian_army.results.fleet.workload_view import WorkloadState, WorkloadView

_WITHOUT_CONSENT = (WorkloadState.OPTED_OUT, WorkloadState.NOT_OPTED_IN)
_RESULTS = ("passed", "outdated", "inconclusive")


class WorkloadHeadline(Value):
    """A workload's state in a ``word`` and a sentence. ``tone`` is a report's status, or ``active``."""

    tone: str
    word: str
    text: str
    step: Advice | None = None


def headline_of(workload: WorkloadCoverage, view: WorkloadView, *, is_unrecovered: bool) -> WorkloadHeadline:
    """Return the first state that applies. The coverage row may be a minute old, so it supplies only past results."""
    if urgent := _active(view) or _failing(workload, view, is_unrecovered=is_unrecovered):
        return urgent

    text = view.headline(workload.name)
    if view.state is WorkloadState.BLOCKED:
        return WorkloadHeadline("inconclusive", "Blocked", text, view.next_step)
    if view.state in _WITHOUT_CONSENT or view.state is WorkloadState.DENIED:
        return WorkloadHeadline("skipped", view.state.capitalize(), text, _step_to_allow(view))
    if workload.state not in _RESULTS:
        return WorkloadHeadline("skipped", "Never run", text)

    step = Advice("To see what would measure it, run", simian("check --all")) if _lacks_measurement(workload) else None
    return WorkloadHeadline(STATUS_OF_STATE[workload.state], overall_text(workload).capitalize(), text, step)


def _active(view: WorkloadView) -> WorkloadHeadline | None:
    if any(fault.result == "failed" for fault in view.active):
        return WorkloadHeadline("failed", "Failing", "Its fault has failed, and is still active.", to_finish_revert())
    return WorkloadHeadline("active", "Fault active", "There is no result yet.") if view.active else None


def _failing(workload: WorkloadCoverage, view: WorkloadView, *, is_unrecovered: bool) -> WorkloadHeadline | None:
    failures = [failure for failure in view.failures if failure.is_open]
    weaknesses = [weakness for weakness in workload.weaknesses if weakness.found_by]
    if not (failures or weaknesses):
        return None

    counts = [counted(len(failures), "open failure")] if failures else []
    if weaknesses:
        counts.append(f"{len(weaknesses)} open {'weakness' if len(weaknesses) == 1 else 'weaknesses'}")
    recovery = "It has not recovered." if is_unrecovered else ""
    text = " ".join(filter(None, (f"{' and '.join(counts)}.", recovery, view.obstacle)))

    repairs = [step for failure in failures for step in failure.explanation.next if step.text != RECORD_CAUSE]
    if is_unrecovered and repairs:
        step = repairs[0]
    else:
        step = view.next_step or Advice("Apply the fix that is described below, and then test it again")
    return WorkloadHeadline("failed", "Failing", text, step)


def _step_to_allow(view: WorkloadView) -> Advice | None:
    remedies = (view.consent.remedy if view.consent else "", *(plan.remedy for plan in view.plans))
    remedy = next(filter(None, remedies), None)
    if remedy is None:
        return None
    explanation, command = split_remedy(remedy)
    return Advice(f"To allow faults: {explanation}" if explanation else "To allow faults, if its owner agrees", command)


def _lacks_measurement(workload: WorkloadCoverage) -> bool:
    return workload.platform == "kubernetes" and workload.is_tested and not workload.is_measured
