"""Revert faults, individually or in batches, retrying until the platform confirms the revert."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from simian_army.core.events.event import HeldFault, Phase
from simian_army.core.events.origin import confirm_reverts, failed_revert
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import STEPS, Evidence, Fault
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Forbidden, Gone, PlatformError, SimianError
from simian_army.core.util.values import replace
from simian_army.engine.context import EngineContext
from simian_army.engine.open_fault import OpenFault, TwoStepRevert
from simian_army.measuring.exposure import no_traffic
from simian_army.results.base.run_record import HARM, doubt
from simian_army.results.explain.revert_failures import RevertFailure

BACKOFF = (0.5, 30.0)
"""The initial and the maximum delay after a failed revert, in seconds."""

STUCK_AFTER = 6
"""The number of failed reverts after which a fault is reported as stuck. Retries continue after that.

With ``BACKOFF``, these attempts span at least 15 s, so a brief outage raises no alarm.
"""

UNDER_WAY_EVERY = 1.0
"""The polling interval, in seconds, for a revert that is still in progress on the platform."""

UNDER_WAY_LIMIT = 600.0
"""Seconds after which a revert in progress counts as failed. AWS takes minutes to stop and start an instance."""

HEAD_START = 1.5
"""Seconds that the watchdog waits after a deadline, so that the agent normally reverts the fault first."""

_NOT_HELD_THROUGHOUT = frozenset(
    {Code.INJECTION_UNKNOWN, Code.CONSENT_UNCHECKED, Code.LEASE_LOST, Code.WATCHDOG_LOST, Code.BY_WATCHDOG}
)
"""The endings after which the fault may never have been injected, or another process may have reverted it."""


type FaultUpdate = tuple[OpenFault, Phase, EndData]
"""A state change to record in the ledger, as ``(fault, new phase, event data)``."""


class RevertibleFault(Protocol):
    """An active fault that the agent or the watchdog has to revert. See ``OpenFault`` for the attributes."""

    held: HeldFault
    tries: int
    alone: bool


def batches[F: RevertibleFault](faults: Iterable[F], kinds: FaultKinds) -> list[list[F]]:
    """Batch faults by kind and scope, if their kind supports batch reverts.

    Faults with the fewest failed reverts come first, so that a fault whose revert always fails does not hold up the
    others.
    """
    by_key: defaultdict[tuple[bool, str, str], list[F]] = defaultdict(list)
    for revertible in sorted(faults, key=lambda revertible: revertible.tries):
        fault = revertible.held.fault
        can_share_batch = kinds.options[fault.kind].revert_all is not None and not revertible.alone
        key = (True, fault.kind, fault.target.scope) if can_share_batch else (False, *revertible.held.key)
        by_key[key].append(revertible)
    return list(by_key.values())


def revert_batch(
    kinds: FaultKinds, batch: Sequence[RevertibleFault], *, by_address: bool = False, is_first_revert: bool = False
) -> list[Evidence]:
    """Try once to revert these faults, and return one result per fault.

    If an exception occurs, a single fault gets a failed result. A batch of several gets an empty list instead, because
    it is not known which of them failed.

    A revert counts as successful only if it was sent to the cluster where the fault was injected. With ``by_address``,
    that cluster may be identified by its server address and CA instead of its UID.

    ``is_first_revert`` is passed on in each fault's ``Mark``.
    """
    faults = [revertible.held.fault for revertible in batch]
    with_marks = [(each.held.fault, replace(each.held.mark, is_first_revert=is_first_revert)) for each in batch]
    kind = kinds[faults[0].kind]
    revert_all = kinds.options[faults[0].kind].revert_all
    has_several = len(faults) > 1
    try:
        if has_several and revert_all:
            results = revert_all(with_marks)
        else:
            results = [kind.revert(fault, mark) for fault, mark in with_marks]
        results = _validated(results, len(faults))
        verified = [verify_revert(kinds, fault, result) for fault, result in zip(faults, results, strict=True)]
        platform = kinds.platforms.get(faults[0].target.platform)
        return confirm_reverts(platform, faults, verified, by_address=by_address)
    except Exception as error:  # noqa: BLE001 - a fault kind may raise anything, and must be tried again all the same
        return [] if has_several else [failed_revert(error)]


def is_first_revert(open_fault: OpenFault, clock: Clock) -> bool:
    """Return whether neither this process nor any other can have tried to revert a fault yet.

    After an earlier revert, a field that has the fault's value may have been set to it on purpose.
    """
    held = open_fault.held
    if open_fault.is_adopted or open_fault.revert_started or open_fault.end_reason.code in _NOT_HELD_THROUGHOUT:
        return False
    seconds_late = max(clock.monotonic() - held.until, (clock.now() - held.end).total_seconds())
    return seconds_late < HEAD_START


def restore_first(
    context: EngineContext, open_fault: OpenFault, steps: TwoStepRevert, write: Callable[..., None]
) -> None:
    """Carry out the first step of a two-step revert. If that fails, the ordinary revert follows."""
    held = open_fault.held
    restore = context.kinds.options[held.fault.kind].restore
    started = context.clock.monotonic()
    try:
        if restore and restore(held.fault, held.mark).holds:
            took = round(context.clock.monotonic() - started, 3)
            if (start := steps.unconfirmed_start) and open_fault.end_reason.code in HARM:
                write(start)
            data = EndData(fault=held.fault.kind, why=open_fault.end_reason, detail=steps.restored, took=took)
            write(context.event_factory.create(Phase.RESTORED, held.run, held.fault.target, data))
            steps.is_restored = True
    except SimianError:
        pass  # the ordinary revert retries, and reports the error if it persists
    finally:
        if not steps.is_restored:
            steps.release()
        open_fault.reverting = False


def verify_revert(kinds: FaultKinds, fault: Fault, result: Evidence) -> Evidence:
    """Double-check a plug-in's revert. Return ``result``, or a failure if the fault is still in effect.

    Plug-ins often report success just because the annotation or tag that records the fault was removed from the target.
    Built-in faults are not double-checked, because they verify the target's state themselves.
    """
    if not result.holds or fault.kind in kinds.built_in:
        return result
    try:
        effect = kinds[fault.kind].observe(fault)
        remains = effect.holds
        effect_detail = effect.detail
    except Exception as error:  # noqa: BLE001 - a plug-in may raise anything
        if isinstance(error, PlatformError) and not isinstance(error, Forbidden | Gone):
            return Evidence(holds=False, detail=f"the revert could not be verified: {error}")
        # Retrying would not help: the watchdog has only the revert's permissions, and a mark has no parameters.
        unchecked = f"could not verify that the fault's effect is gone ({type(error).__name__})"
        return replace(result, detail=f"{result.detail}; {unchecked}")
    if not remains:
        return result
    detail = (
        f"the plug-in reported a successful revert ({result.detail}), but the effect is still present ({effect_detail})"
    )
    return Evidence(holds=False, detail=detail, code=Code.EFFECT_REMAINS)


def update_of(open_fault: OpenFault, evidence: Evidence, now: float) -> FaultUpdate | None:
    """Process the result of a revert attempt, and schedule a retry if it failed.

    ``evidence.holds`` is True if the revert succeeded. Return the update to write to the ledger, or None if there is
    nothing to record.
    """
    open_fault.elsewhere = evidence.detail if evidence.code == Code.WRONG_PLACE else ""
    if evidence.code == Code.LOST_MARK and open_fault.end_reason.code is Code.BY_WATCHDOG:
        # The target looks faulted, but lacks our mark (annotation or tag). The watchdog has already reverted the fault
        # and removed the mark, so the change is not ours, and the revert counts as successful.
        evidence = Evidence(
            holds=True,
            detail="another user or controller has changed the target since the revert; that change was kept",
        )
    if evidence.holds and evidence.ending:  # the fault had already ended on its own
        open_fault.note_ending(evidence)
    if evidence.holds and not open_fault.deviation:
        open_fault.deviation = _find_deviation(open_fault, evidence)

    data = EndData(
        why=open_fault.end_reason,
        detail=evidence.detail,
        fault=open_fault.held.fault.kind,
        is_test=open_fault.held.fault.is_test,
        inconclusive=open_fault.deviation,
        proxy_traffic=str(evidence.code) if evidence.code in (Code.NO_TRAFFIC, Code.TRAFFIC_UNKNOWN) else "",
    )
    if evidence.holds:
        if STEPS in (evidence.facts or ()):
            data |= EndData(steps=evidence.facts[STEPS])
        return open_fault, Phase.REVERTED, data | EndData(took=round(now - open_fault.revert_started, 3))

    if evidence.under_way and now - open_fault.revert_started < UNDER_WAY_LIMIT:
        open_fault.next_try = now + UNDER_WAY_EVERY
        return None

    open_fault.tries += 1
    open_fault.next_try = now + _backoff(open_fault.tries)
    # Exactly equal, so that STUCK is recorded only once while the retries continue.
    if open_fault.tries == STUCK_AFTER:
        detail = RevertFailure.of(evidence).as_data()
        return open_fault, Phase.STUCK, data | detail | EndData(tries=open_fault.tries)
    return None


def _backoff(tries: int) -> float:
    """Return the seconds to wait after this many failed reverts. The delay doubles each time, up to a maximum."""
    first, longest = BACKOFF
    # The exponent is capped, because retries never stop and the power would eventually overflow a float.
    doublings = min(tries - 1, 10)
    return min(longest, first * 2.0**doublings)


def _find_deviation(open_fault: OpenFault, reverted: Evidence) -> Reason:
    """Return how a reverted fault differed from its plan, or ``NO_REASON``."""
    held = open_fault.held
    if reason := doubt(open_fault.end_reason, held.until - open_fault.revert_started):
        return reason
    if reverted.code == Code.NO_TRAFFIC:
        return no_traffic(has_restarts=bool(held.fault.restart_limit))
    return NO_REASON


def _validated(evidence: Sequence[Evidence], count: int) -> list[Evidence]:
    """Validate the results of reverting ``count`` faults, since a third-party plug-in may have produced them.

    Raises:
        TypeError: the results are not exactly one ``Evidence`` per fault.
    """
    if len(evidence) != count or not all(isinstance(item, Evidence) for item in evidence):
        raise TypeError(f"expected {count} Evidence objects, got {evidence!r:.200}")
    return [replace(item, detail=str(item.detail)) for item in evidence]  # some plug-ins pass an exception or None
