"""Decide the results of a game day and of each of its steps.

A step is judged against its expected outcome. For example, a step that tests the safety guards passes if they deny its
fault.
"""

from collections.abc import Mapping

from simian_army.core.evidence.fault_evidence import ResultKind
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import join_first
from simian_army.core.util.values import replace
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.result import (
    ANY,
    INJECTED,
    INTERRUPTED,
    NOT_STARTED,
    REFUSED,
    STUCK,
    Result,
    as_untested,
    result,
    sentence,
)
from simian_army.results.base.result import SKIPPED as SKIPPED  # noqa: PLC0414 - exported with the other states
from simian_army.results.base.run_record import RunRecord
from simian_army.results.explain.denials import NAMED, refusals, was_refused
from simian_army.results.explain.past_tense import in_past_tense
from simian_army.results.explain.user_impact import NOT_MEASURED
from simian_army.results.runs.alerts import ALERT_FAILED, with_alerts
from simian_army.results.runs.run_results import run_result, steady_state_result

# Final states of a game day or one of its steps.
#
# ``DONE``: it went as expected. ``STOPPED``: it was interrupted. ``BROKEN``: the steady state was violated.
DONE = "done"
STOPPED = "interrupted"
BROKEN = "broken"

HALTED = "halted"
"""The state of a step that a halt stopped. As after a ``SKIPPED`` one, the game day can continue without its result."""

# Some of the states in which a game day can end.
#
# - ``PARTLY_DONE``: some steps tested nothing, and the others went as expected.
# - ``ONLY_DRY``: every step that ran to completion was a dry run.
# - ``UNANSWERED``: the game day timed out while waiting for a user to respond.
# - ``CUT_SHORT``: the game day or one of its faults was ended early.
PARTLY_DONE = "partly done"
ONLY_DRY = "dry run"
UNANSWERED = "unanswered"
CUT_SHORT = "cut short"

RESULT_KINDS: Mapping[str, ResultKind] = {
    DONE: "passed",
    PARTLY_DONE: "passed",
    ONLY_DRY: "not tested",
    SKIPPED: "not tested",
    REFUSED: "not tested",
    INJECTED: "failed",  # a denial was expected
    "bad": "failed",
    BROKEN: "failed",
    STUCK: "failed",
    ALERT_FAILED: "failed",
    "no effect": "inconclusive",
    CUT_SHORT: "inconclusive",
    "unknown": "inconclusive",
    "inconclusive": "inconclusive",
    NOT_STARTED: "inconclusive",
    STOPPED: "inconclusive",
    HALTED: "inconclusive",
    UNANSWERED: "inconclusive",
    "given up": "inconclusive",
    "": "inconclusive",
}
"""Maps the stored state of a step or game day to the result that is shown to the user."""


_WANTED = {REFUSED: "expected to be denied", ANY: "expected to be either injected or denied"}


def step_result(run: RunRecord, expect: str) -> Result:
    """Return a step's result, given its run's events and the outcome that the step expects."""
    found = with_alerts(run_result(run), run.alerts)
    went_ahead = _went_ahead(run)
    if found.kind in ("failed", "inconclusive"):
        may_continue = expect == ANY and found.kind == "inconclusive" and _was_only_unfelt(run)
        return as_untested(replace(found, state=DONE)) if may_continue else found
    if expect == REFUSED and went_ahead:
        names = join_first([*(fault.name for fault in run.injected), *run.would_be_injected], NAMED) or "a target"
        was = "was" if run.injected else "would be"
        headline = f"The fault was expected to be denied, but {was} injected into {names}."
        targets = [*(fault.group or fault.name for fault in run.injected), *run.would_be_injected, "TARGET"]
        review = Advice("Review the guards' settings", simian("why {}", targets[0]))
        return result("failed", Explanation(headline, next=(review,)), INJECTED)
    if went_ahead:
        return replace(found, state=DONE)
    if expect == INJECTED:
        return found
    if flaw := _why_no_proof(run):
        return replace(found, explanation=Explanation(f"The fault was {_WANTED[expect]}, but {flaw}.", found.reason))
    as_expected = stored_result(DONE, _as_expected(found), dry_run=run.dry_run)
    return as_untested(replace(found, state=DONE)) if expect == ANY else as_expected


def is_untested(state: str, run: RunRecord, expect: str) -> bool:
    """Return True if a step went as expected, but proved no guard, recovery or alert.

    Either its fault was denied under ``expect: any``, or no workload felt it.
    """
    was_denied = expect == ANY and not _went_ahead(run)
    was_unfelt = bool(run.injected) and all(fault.judgement.tested_nothing for fault in run.injected)
    return state == DONE and (was_denied or was_unfelt or _was_only_unfelt(run)) and not run.alerts


def _was_only_unfelt(run: RunRecord) -> bool:
    """Return True if a run is inconclusive only because nothing felt its faults, such as a background call's delay."""
    codes = {fault.judgement.coded_detail.code for fault in run.injected}
    has_held = all(conclusion.result == "held" for conclusion in run.conclusions)
    return codes == {Code.NOT_EXPOSED} and has_held and not run.alerts


def _went_ahead(run: RunRecord) -> bool:
    return bool(run.injected or run.would_be_injected or run.reports)


def _why_no_proof(run: RunRecord) -> str:
    """Return an empty string if a guard denied the run's fault. Otherwise, explain what happened instead.

    Some game day steps test the guards by attempting a fault that should be denied. A denial caused only by a halt (an
    emergency stop) does not count, because a halt blocks every fault.
    """
    if not was_refused(run):
        return "no guard denied it"
    only_halted = was_halted(run) and all(guard == "halt" for _, guard, _, _ in refusals(run.summary))
    return "it was blocked only by a halt" if only_halted else ""


def was_halted(run: RunRecord) -> bool:
    """Return True if a halt denied one of this run's faults or ended it early."""
    return bool(_halts(run))


def was_stopped_on_purpose(run: RunRecord) -> bool:
    """Return True if a halt or a requested revert cut this run short."""
    is_reverted = any(fault.early and fault.why.code is Code.REQUESTED for fault in run.injected)
    return is_reverted or bool(halted_scopes(run))


def step_ending(number: int, state: str, run: RunRecord) -> str:
    """Explain why the game day ended at this step.

    Return ``step N was stopped`` if the step was stopped deliberately and had not failed, and ``step N did not go as
    expected`` otherwise.
    """
    is_stop = RESULT_KINDS.get(state, "failed") != "failed" and was_stopped_on_purpose(run)
    return f"step {number} {'was stopped' if is_stop else 'did not go as expected'}"


def halted_scopes(run: RunRecord) -> list[str]:
    """Return the namespaces in which a halt (an emergency stop) blocked this run's faults or ended them early.

    An empty string in the list stands for a fleet-wide halt.
    """
    return sorted({reason.scope for reason in _halts(run) if reason.code is Code.HALTED})


def _halts(run: RunRecord) -> list[Reason]:
    ended = [fault.why for fault in run.injected if fault.early and fault.why.code is Code.HALTED]
    denied = [refusal.reason for refusal in refusals(run.summary) if refusal.guard == "halt"]
    late = [row.coded_reason for row in run.late_decisions if row.guard == "halt" and not row.allowed]
    return [*ended, *denied, *late]


def ended_step_result(state: str, reason: str, run: RunRecord, expect: str) -> Result:
    """Return the stored result of a game day step, with notes on later events such as a delayed recovery."""
    found = with_alerts(run_result(run), run.alerts)
    if not state:  # the step has not ended
        return found
    is_revised = any(fault.harm or fault.judgement.previous for fault in run.injected)
    has_failed_since = found.kind == "failed" and state in (STOPPED, HALTED, SKIPPED)
    if has_failed_since or (state == DONE and is_revised and found.kind in ("failed", "inconclusive")):
        return found  # the game day's probes found harm after the step had ended
    if is_untested(state, run, expect):
        return as_untested(replace(found, state=DONE))
    if not reason:  # version 0.1.0 stored no reason for a step that went as expected
        reason = found.reason if run.injected or run.would_be_injected else _as_expected(found)
    stored = stored_result(state, reason, dry_run=run.dry_run, qualifier=found.qualifier)
    if reason == found.reason or (run.injected and stored.kind == found.kind == "failed"):
        explanation = found.explanation
    else:  # the game day knew more than the run's events show
        explanation = replace(stored.explanation, details=found.explanation.details)
    table = found.table
    failed_game_day_probe = state == BROKEN and run.steady_state is None
    if failed_game_day_probe:  # the run's events lack that probe's requests
        explanation = _without_not_measured(explanation)
        table = tuple(replace(row, explanation=_without_not_measured(row.explanation)) for row in table)
    stored = replace(stored, explanation=explanation, callers=found.callers, workloads=found.workloads)
    return replace(stored, table=table, later=found.later) if table else stored.with_later(*found.later)


def _without_not_measured(explanation: Explanation) -> Explanation:
    return replace(explanation, users="") if explanation.users == NOT_MEASURED else explanation


def whole_day_result(measured: RunRecord) -> Result:
    """Return the result of the probes that ran throughout a game day."""
    if measured.steady_state is None:
        return result("inconclusive", "the measurement of the steady state has not finished")
    problems = steady_state_result(measured.steady_state)
    return problems[0] if problems else result("passed", "the steady state held")


def stored_result(state: str, reason: str, *, dry_run: bool = False, qualifier: str = "") -> Result:
    """Return the stored result of a finished step or game day. The reason's first sentence is its headline."""
    kind = RESULT_KINDS.get(state, "failed")
    headline, _, rest = in_past_tense(reason).partition(". ")
    if kind == "passed":
        explanation = Explanation(sentence(headline)).with_notes(sentence(rest))
    else:
        explanation = Explanation(sentence(headline), cause=sentence(rest))
    found = result(kind, explanation, state)
    if state == STOPPED:
        return replace(found, exit_code=INTERRUPTED)
    if state == ONLY_DRY or (
        dry_run and state in (DONE, PARTLY_DONE)
    ):  # nothing was changed, so nothing can have passed
        return as_untested(found)
    return replace(found, qualifier=qualifier) if found.kind == "passed" else found


def _as_expected(found: Result) -> str:
    """Prefix the result's reason with "as expected".

    Used for game day steps in which a denial is the expected result.
    """
    return f"as expected, {found.reason[:1].lower()}{found.reason[1:]}"
