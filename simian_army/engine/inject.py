"""Inject a fault, without retrying, and hand it to the ``FaultHolder``, which tracks the fault until it ends.

This is step 7 of a monkey's run (see ``engine.py``).
"""

from simian_army.core.events.event import HeldFault, Phase
from simian_army.core.events.payloads.faults import EffectData
from simian_army.core.model.entities import Fix
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.model.waivers import waiving
from simian_army.core.plugins.last_health_check import providing_last_check
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.errors import NOTHING_CHANGED, EvictionRefused, PlatformError, Refused
from simian_army.core.util.values import Value
from simian_army.engine.context import EngineContext
from simian_army.engine.hold import FaultHolder
from simian_army.engine.last_check import RedirectionCheck
from simian_army.engine.model import permission_fix

LEASE_MARGIN = 2.0
"""A safety margin, in seconds, that keeps the leader lease from expiring during an injection.

A fault is injected only if the time left on the lease covers the timeout of a platform call plus this margin.
"""


class InjectionResult(Value):
    """The result of an injection attempt.

    A fault that is neither ``done`` nor ``refused`` may have been applied, so it counts as injected and is reverted.
    One that is ``done`` has ``has_refused_eviction`` if a webhook refused an eviction that it sent.
    """

    done: bool = False
    refused: str = ""
    fix: Fix | None = None
    has_refused_eviction: bool = False


def inject_fault(context: EngineContext, holder: FaultHolder, held: HeldFault) -> InjectionResult:
    """Inject a fault once its INTENDED event is in the ledger. The injection is never retried.

    Raises:
        LedgerError: the injection could not be recorded. The fault is still tracked, and is reverted on time.
    """
    kind = context.kinds[held.fault.kind]
    try:
        # Register the fault with the watchdog first, in case this process dies right after the injection.
        holder.entrust(held)
    except Refused as refusal:
        return InjectionResult(refused=str(refusal))
    if kind.reversible and context.clock.monotonic() >= held.until:
        return InjectionResult(refused="the fault's deadline passed before the injection could start")
    if problem := lease_problem(context):
        return InjectionResult(refused=problem)
    last_check = RedirectionCheck(holder, held)
    holder.evidence.measurements.note(held, "intended")
    try:
        with holder.revert_if_unknown(held), waiving(held.waived, held.injected_at), providing_last_check(last_check):
            refused_evictions = _apply(kind, held)
    except NOTHING_CHANGED as refusal:
        return InjectionResult(refused=str(refusal), fix=permission_fix(refusal, held.fault))
    except PlatformError:
        # The change may have been applied, so revert_if_unknown has already handed the fault to the holder.
        return InjectionResult()
    holder.evidence.pods.note_refusal(held, refused_evictions)
    # Another process may be the leader by now and have closed this run, in which case we must revert our fault.
    end_reason = NO_REASON
    if kind.reversible and context.lease.seconds_left() <= 0:
        end_reason = Reason(Code.LEASE_LOST, "the leader lease was lost during the injection")
    holder.hold(held, end_reason)
    # Write to the ledger only after the holder has the fault, so that a ledger error cannot prevent the revert.
    data = EffectData(fault=kind.name, since=last_check.passed_at)
    if refused_evictions:
        data |= EffectData(detail=refused_evictions)
    context.ledger.append(context.event_factory.create(Phase.INJECTED, held.run, held.fault.target, data))
    return InjectionResult(done=True, has_refused_eviction=bool(refused_evictions))


def lease_problem(context: EngineContext) -> str:
    """Return why the leader lease allows no injection now, or an empty string if it does."""
    if context.lease.seconds_left() < context.timeout + LEASE_MARGIN:
        return "the leader lease was lost or is about to expire, so no new faults are injected"
    return ""


def _apply(kind: FaultKind, held: HeldFault) -> str:
    """Inject a fault, and describe the evictions that a webhook refused. Those count, because they may still happen."""
    try:
        kind.inject(held.fault, held.mark)
    except EvictionRefused as refusal:
        return str(refusal)
    return ""
