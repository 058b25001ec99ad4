"""Explain one fault's stored outcome, using its run's events."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import timedelta

from simian_army.core.events.event import Phase
from simian_army.core.events.severity import INCONCLUSIVE, WITHOUT_EFFECT, is_bad_outcome
from simian_army.core.model.reasons import Code
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.util.printed_commands import setting
from simian_army.core.util.text import span
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import replace
from simian_army.results.base.advice import to_check_faults, to_finish_revert
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.phrases import FaultWords, short_names
from simian_army.results.base.result import STUCK, Result, ResultKind, as_untested, result, sentence
from simian_army.results.base.run_record import HARM, UNDONE, FaultRecord, detail_of
from simian_army.results.explain.later_events import describe_late_end, without_repairs
from simian_army.results.explain.outcome_explanations import doubt_headline, explain_outcome, stuck_headline
from simian_army.results.explain.outcomes import outcome_kind
from simian_army.results.explain.past_tense import in_past_tense
from simian_army.results.resilience.result import report_result
from simian_army.results.resilience.writes import with_writes


def fault_result(fault: FaultRecord) -> Result:
    """Return a fault's stored result, with its explanation.

    If the fault has no outcome yet, or an earlier release stored it, the first problem in its events decides.
    """
    if fault.is_test and not (fault.stuck or fault.ending.is_forced):
        return with_writes(_tests_result(fault), fault.report)

    stored = outcome_kind(fault.judged) if fault.judged and fault.judgement.results else None
    problems = ((kind, problem) for kind, find in _PROBLEMS if stored in (None, kind) for problem in find(fault))
    kind, (state, reason) = next(problems, (stored or "passed", (_STATES[stored or "passed"], "")))
    found = result(kind, _explain(fault, kind, state, reason), state)
    if fault.later and (note := describe_late_end(fault.later, fault.group)):
        found = replace(found, explanation=without_repairs(found.explanation, fault.judgement, fault.later))
        found = found.with_later(note)
    if kind != "passed":
        return found
    outcome = fault.judgement
    return as_untested(found) if outcome.tested_nothing else replace(found, qualifier=outcome.shown_qualifier)


def _explain(fault: FaultRecord, kind: ResultKind, state: str, reason: str) -> Explanation:
    """Explain a fault by its outcome. If that has no evidence, the ``reason`` from its other events is the cause."""
    judged = fault.harm or fault.judged
    words = FaultWords(fault.kind, short_names(fault.group or fault.name))
    names = {words.subject}
    if judged and outcome_kind(judged) == kind:
        explanation = explain_outcome(judged)
    elif kind == "failed":
        explanation = Explanation(sentence(f"{words.subject} failed after {words.seen_by(words.subject)}", names))
    else:
        code = Code.NO_EFFECT if fault.effect is None or state == "no effect" else Code.OTHER
        headline = sentence(doubt_headline(words, code), names)
        explanation = Explanation(headline, next=() if fault.judged else (to_check_faults(),))

    if state == STUCK:
        repair = to_finish_revert()
        steps = [step for step in explanation.next if step != repair]
        headline = stuck_headline(fault.kind, fault.name)
        explanation = replace(explanation, headline=headline, next=(*([] if fault.end else [repair]), *steps))
    if reason and (state == STUCK or not fault.judgement.evidence):
        return replace(explanation, cause=sentence(short_names(in_past_tense(reason))))
    return explanation


def _tests_result(fault: FaultRecord) -> Result:
    """Return the overall result of one workload's resilience tests.

    If the tests have not all finished, the result is inconclusive, unless one of them has already failed. A test
    pod that has yielded always makes it inconclusive.
    """
    found = report_result(fault.report or ResilienceReport(fault.group))
    if fault.end and fault.why.code is Code.YIELDED:
        so_far = f"; until then, the tests {found.reason}" if found.kind == "failed" else ""
        return result("inconclusive", f"the test pod was deleted early, because {fault.why}{so_far}", "cut short")
    if found.kind in ("failed", "inconclusive") or (fault.report and fault.report.finished == len(fault.report.tests)):
        return found
    if fault.end is None:
        return result("inconclusive", "the tests have not finished", "unknown")
    why = (
        f"{setting('resilience.timeout', 'the time limit')} expired" if fault.why.code is Code.TIME_OVER else fault.why
    )
    return result("inconclusive", f"the tests were stopped before they finished: {why}", "cut short")


type Problems = Iterator[tuple[str, str]]
"""The problems found with a fault, each as a ``(state, reason)`` pair."""


def _harm(fault: FaultRecord) -> Problems:
    """Yield a problem for each sign of harm, such as an unreverted change or a workload that did not recover."""
    if fault.stuck:
        yield STUCK, f"the revert failed: {detail_of(fault.stuck)}"
    if fault.ending.is_forced:
        yield STUCK, f"{fault.ending.author} force-closed the fault without reverting it: {fault.why}"
    if fault.harm:
        yield "broken", detail_of(fault.harm)
    is_blocked_in_doubt = fault.end_phase == Phase.UNKNOWN and fault.why.code is not Code.TAKEN_OVER
    if fault.judged and is_bad_outcome(fault.judged) and not is_blocked_in_doubt:
        yield "bad", detail_of(fault.judged)
    if fault.why.code in HARM:
        yield "broken", fault.why.text


def _deviations(fault: FaultRecord) -> Problems:
    """Yield the ways in which the fault differed from the plan."""
    if fault.end_phase == Phase.UNKNOWN:
        yield "unknown", f"the outcome is unknown: {fault.proof}"
    if fault.effect and fault.effect.phase is Phase.NO_EFFECT:
        yield "no effect", f"{WITHOUT_EFFECT}, so nothing was tested: {detail_of(fault.effect)}"
    if fault.judgement.coded_detail.code in (Code.PROXY_SUSPECTED, Code.SHARED_FAILURE):
        yield "inconclusive", detail_of(fault.judged)
    if fault.why.code is Code.EFFECT_GONE:
        yield "cut short", f"{UNDONE} after {_time_held(fault)}: {fault.why.seen}"
    if fault.early:
        yield "cut short", f"the fault ended after {_time_held(fault)}: {fault.why}"


def _time_held(fault: FaultRecord) -> str:
    return f"{span(timedelta(seconds=fault.seconds))} of {span(timedelta(seconds=fault.hold))}"


def _gaps(fault: FaultRecord) -> Problems:
    """Yield a problem for each piece of missing evidence, such as an effect or a recovery that was not observed."""
    if fault.why.code is Code.BY_WATCHDOG:
        yield "unknown", "the agent exited before the fault ended, so recovery was not observed"
    if fault.outcome == INCONCLUSIVE:
        yield "inconclusive", detail_of(fault.judged)
    if fault.end and not fault.outcome:
        yield "unknown", "recovery has not been confirmed yet"
    if not fault.outcome:
        planned = f" (scheduled for {format_time(fault.deadline, TimeForm.SECOND)})" if fault.is_held else ""
        yield "unknown", f"the end of the fault has not been recorded yet{planned}"
    if fault.effect is None:
        yield "unknown", "the fault's effect was not observed"


_PROBLEMS: Sequence[tuple[ResultKind, Callable[[FaultRecord], Problems]]] = (
    ("failed", _harm),
    ("inconclusive", _deviations),
    ("inconclusive", _gaps),
)

_STATES: Mapping[ResultKind, str] = {"failed": "bad", "inconclusive": "inconclusive", "passed": ""}
