"""Detect the end of an irreversible fault, such as a killed pod. The fault is over once its group has recovered."""

import math
from collections.abc import Callable

from simian_army.core.events.event import HeldFault, Phase
from simian_army.core.events.payloads.faults import EffectData, EndData
from simian_army.core.events.severity import WITHOUT_EFFECT
from simian_army.core.model.entities import Evidence, Health, Target
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import LedgerError, SimianError
from simian_army.engine.context import CheckContext
from simian_army.engine.observe import is_followed
from simian_army.engine.open_fault import OpenFault
from simian_army.engine.revert import FaultUpdate


def end_of_momentary(
    context: CheckContext, open_fault: OpenFault, health: Callable[[Target], Health], write: Callable[..., None]
) -> FaultUpdate | None:
    """Check whether an irreversible fault, such as a pod deletion, is over.

    Return the update to record in the ledger, or None if the target's group (its Deployment, for example) has not
    recovered yet. ``write`` is a callback that records any other ledger events.
    """
    held = open_fault.held
    kind = open_fault.held.fault.kind
    if is_followed(context, held.fault):
        return _follow(context, open_fault, health, write)
    if open_fault.end_reason:  # its result is unknown, so it counts as injected and is never repeated
        detail = f"{open_fault.end_reason}; {_describe_effect(context, held)}"
        return open_fault, Phase.UNKNOWN, EndData(why=open_fault.end_reason, detail=detail, fault=kind)
    try:
        group = health(held.fault.target).after(held.fault, held.fault.target.group)
    except SimianError as error:
        open_fault.problem = open_fault.reads.error = str(error)
        return None
    if group.whole is False:
        open_fault.reads.note_unhealthy(context.clock.monotonic())
        open_fault.problem = group.detail
        return None
    if under_way := _effect_under_way(context, open_fault):  # a group also looks healthy before it loses the target
        open_fault.reads.note_unhealthy(context.clock.monotonic())
        open_fault.problem = under_way
        return None
    is_over = group.whole is None or _has_target_recovered(context, open_fault)
    return _close(context, open_fault, group, group.detail) if is_over else None


def _has_target_recovered(context: CheckContext, open_fault: OpenFault) -> bool:
    """Return whether the fault kind's own check, if it has one, confirms its group's recovery."""
    fault = open_fault.held.fault
    observe_recovery = context.kinds.options[fault.kind].observe_recovery
    if observe_recovery is None or open_fault.deviation:
        return True
    try:
        evidence = observe_recovery(fault)
    except Exception as error:  # noqa: BLE001 - a fault kind may raise anything; the next check tries again
        open_fault.problem = open_fault.reads.error = str(error)
        return False
    if not evidence.holds:
        open_fault.reads.note_unhealthy(context.clock.monotonic())
        open_fault.problem = evidence.detail
    return evidence.holds


def _close(context: CheckContext, open_fault: OpenFault, group: Health, detail: str) -> FaultUpdate:
    """Build the final ledger update for a momentary fault, such as a pod kill.

    The update records how long the workload took to recover, if this process saw it. If recovery cannot be confirmed,
    for example because the workload was deleted, the outcome is inconclusive.
    """
    held = open_fault.held
    data = EndData(detail=detail, fault=held.fault.kind)
    # Unknown health (None) leaves the recovery unconfirmed. The exception is a slow ("followed") fault, whose end the
    # platform reports even if the target has no health, as with an experiment template.
    is_unconfirmed = group.whole is None and not is_followed(context, held.fault)
    if group.is_gone or group.is_uncounted or is_unconfirmed:
        unseen = Reason(Code.RECOVERY_UNSEEN, f"recovery could not be confirmed: {group.detail}")
        open_fault.deviation = open_fault.deviation or unseen
        return open_fault, Phase.CLOSED, data | EndData(recovered=None, inconclusive=open_fault.deviation)

    elapsed = round((context.clock.now() - held.end).total_seconds(), 1)
    data |= EndData(has_shrunk=group.has_shrunk)
    if open_fault.is_adopted and open_fault.reads.unhealthy_at == -math.inf:  # it may have recovered days ago
        unwatched = EndData(detail=f"was healthy when checked: {detail}", recovered=None, checked_after=elapsed)
        return open_fault, Phase.CLOSED, data | unwatched
    return open_fault, Phase.CLOSED, data | EndData(recovered=elapsed)


def _follow(
    context: CheckContext, open_fault: OpenFault, health: Callable[[Target], Health], write: Callable[..., None]
) -> FaultUpdate | None:
    """Check whether a slow-acting, irreversible fault has taken effect and its workload has recovered.

    This checks once, without waiting. If the injection's outcome was unknown, an observed effect confirms that it
    succeeded.

    Return the update that closes the fault, or None if it must be checked again.
    """
    held = open_fault.held
    fault = open_fault.held.fault
    takes = context.kinds.options[fault.kind].effect_takes  # returns the seconds that the effect may need
    try:
        is_late = not takes or context.clock.monotonic() - held.until > takes(fault)
        evidence = context.kinds[fault.kind].observe(fault)
        if evidence.holds and not open_fault.effect_seen:
            _record_effect(context, open_fault, evidence, write)
        is_taking_effect = evidence.under_way and not is_late
        group = None if is_taking_effect else health(fault.target).after(fault, fault.target.group)
    except Exception as error:  # noqa: BLE001 - a fault kind may raise anything; the next check tries again
        open_fault.problem = open_fault.reads.error = f"the target could not be checked: {error}"
        return None

    if group is None or group.whole is False:  # still taking effect, or not recovered yet
        open_fault.reads.note_unhealthy(context.clock.monotonic())
        open_fault.problem = group.detail if group else evidence.detail
        return None

    data = EndData(detail=f"{evidence.detail}; {group.detail}", fault=fault.kind)
    if evidence.holds:
        return _close(context, open_fault, group, data.detail)
    # The effect is missing, so a healthy group proves nothing.
    open_fault.deviation = _explain_missing_effect(context, open_fault, evidence, write)
    return open_fault, Phase.CLOSED, data | EndData(recovered=None, inconclusive=open_fault.deviation)


def _explain_missing_effect(
    context: CheckContext, open_fault: OpenFault, evidence: Evidence, write: Callable[..., None]
) -> Reason:
    """Return the reason for a missing effect: it is gone, or it never appeared, which is recorded as NO_EFFECT."""
    held = open_fault.held
    if open_fault.effect_seen or _is_recorded(context, held, Phase.OBSERVED):
        return Reason(Code.EFFECT_GONE, f"the fault's effect is no longer present: {evidence.detail}")

    detail = "; ".join(filter(None, (open_fault.end_reason.text, evidence.detail)))
    data = EffectData(fault=held.fault.kind, detail=detail)
    write(context.event_factory.create(Phase.NO_EFFECT, held.run, held.fault.target, data))
    return Reason(Code.NO_EFFECT, f"{WITHOUT_EFFECT}: {detail}")


def _record_effect(
    context: CheckContext, open_fault: OpenFault, evidence: Evidence, write: Callable[..., None]
) -> None:
    """Record that the fault's effect was observed.

    If the result of the injection was unknown, also record that the injection succeeded.
    """
    details: dict[Phase, str] = {}
    if open_fault.end_reason:  # for an irreversible fault, this means that the injection's result was unknown
        confirmed = "the injection succeeded: the fault's effect was observed"
        details[Phase.INJECTED] = f"{confirmed} (the earlier report was: {open_fault.end_reason})"
    details[Phase.OBSERVED] = evidence.detail

    held = open_fault.held
    for phase, detail in details.items():
        if not _is_recorded(context, held, phase):
            data = EffectData(fault=held.fault.kind, detail=detail)
            write(context.event_factory.create(phase, held.run, held.fault.target, data))
    open_fault.effect_seen = True


def _is_recorded(context: CheckContext, held: HeldFault, phase: Phase) -> bool:
    try:
        return any(event.target == held.fault.target.id for event in context.ledger.query(run=held.run.id, phase=phase))
    except LedgerError:  # keep following the fault anyway
        return False


def _effect_under_way(context: CheckContext, open_fault: OpenFault) -> str:
    """Describe a change to the target that is still in progress, such as an ECS task that is still stopping.

    Return an empty string if the change is complete, or if the outcome is already known to be inconclusive, for example
    because the fault had no effect.
    """
    if open_fault.deviation:
        return ""
    fault = open_fault.held.fault
    try:
        evidence = context.kinds[fault.kind].observe(fault)
    except Exception as error:  # noqa: BLE001 - a fault kind may raise anything; the next check tries again
        return f"the target could not be checked: {error}"
    return evidence.detail if evidence.under_way else ""


def _describe_effect(context: CheckContext, held: HeldFault) -> str:
    try:
        return context.kinds[held.fault.kind].observe(held.fault).detail
    except Exception as error:  # noqa: BLE001 - a fault kind may raise anything, and the fault must end all the same
        return f"the target could not be checked: {error}"
