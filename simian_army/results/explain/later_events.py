"""Bring a stored explanation up to date with the end of its fault, if that came after the result."""

from simian_army.core.events.event import AuditEvent, Phase, target_name
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.reasons import Code
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import replace
from simian_army.results.base.advice import RECORD_CAUSE, to_finish_revert
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.phrases import short_names

END_PHASES = (Phase.REVERTED, Phase.CLOSED)
"""The events that can end a stuck fault, or the wait for a workload that did not recover in time."""


def describe_late_end(end: AuditEvent, group: str) -> str:
    """Describe a late revert, a late recovery or a force-close; empty for any other end.

    ``group`` is the workload of the fault's target, if it has one.
    """
    at = f"at {format_time(end.at, TimeForm.SECOND)}"
    data = EndData.of(end)
    if data.is_forced:
        return f"{target_name(end)} was force-closed {at} by {data.author}: {data.reason}."
    if end.phase is Phase.REVERTED:
        return f"{target_name(end)} was reverted {at}."
    if end.phase is not Phase.CLOSED:
        return ""

    name = short_names(group or target_name(end))
    if data.inconclusive:
        return f"The wait for {name} ended {at}, but {data.inconclusive}."
    return f"{name} {'was healthy when checked' if data.is_unwatched else 'recovered'} {at}."


def without_repairs(explanation: Explanation, outcome: OutcomeData, end: AuditEvent) -> Explanation:
    """Remove the next steps that a fault's late end has made pointless. A failure still needs its analysis."""
    data = EndData.of(end)
    has_recovered = end.phase is Phase.CLOSED and not (data.is_forced or data.inconclusive)
    if has_recovered and outcome.coded_detail.code is Code.NOT_RECOVERED:
        steps = [step for step in explanation.next if step.text == RECORD_CAUSE]
    else:
        steps = [step for step in explanation.next if step != to_finish_revert()]
    return replace(explanation, next=tuple(steps))
