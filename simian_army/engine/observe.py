"""Verify that a fault has its intended effect, both right after the injection and while the fault is active.

This is step 8 of a monkey's run (see ``engine.py``).
"""

import threading
from collections.abc import Callable
from datetime import timedelta

from msgspec import Struct

from simian_army.core.events.event import HeldFault, Phase
from simian_army.core.events.payloads.faults import EffectData
from simian_army.core.model.entities import Evidence, Fault
from simian_army.core.model.reasons import Code
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.errors import PlatformError
from simian_army.engine.context import CheckContext, EngineContext
from simian_army.engine.open_fault import OpenFault

EFFECT_TIMEOUT = 15.0
"""Seconds to wait for an injected fault to take effect. Controllers usually react within a second or two."""

LOOK_EVERY = 0.5  # seconds

LONGEST_SHUTDOWN = 60.0
"""The most extra seconds to wait for a fault's effect, for example while the target shuts down.

This is twice Kubernetes' default grace period. A tenant's longer grace period must not hold up the run.
"""


MAX_EFFECT_CHECKS = 10.0
"""The maximum number of effect checks per second, across all active faults.

Normally, the agent checks that a fault is still in effect each time it rechecks the target's opt-in. With many active
faults, it skips some effect checks to stay within this limit.
"""


def await_effect(context: EngineContext, held: HeldFault, was_stopped: Callable[[], bool]) -> Evidence | None:
    """Wait for a newly injected fault to take effect, and return the last observation.

    Return None if the fault is stopped before its effect is seen, or if its injection outlasted its duration, because a
    reverted fault looks like one that had no effect. Also return None if this process starts shutting down, so that the
    wait does not delay the final reverts.
    """
    kind = context.kinds[held.fault.kind]
    clock = context.clock
    deadline = clock.monotonic() + EFFECT_TIMEOUT
    extra_time = _effect_delay(context, held.fault)

    evidence = _observe(kind, held)
    # `holds`: the effect is present. `ending`: the fault has ended on its own. `under_way`: the effect is still coming.
    if not (evidence.holds or evidence.ending) and _is_time_over(context, held):
        return None

    while evidence.under_way and not evidence.holds:
        if clock.monotonic() >= deadline + extra_time or was_stopped():
            break
        if context.lease.seconds_left() <= 0:
            extra_time = 0.0  # an agent that has lost the lease must stop soon
        if clock.wait(context.stopping, LOOK_EVERY):
            return None
        latest = _observe(kind, held)
        if not latest.holds and _is_time_over(context, held):
            break  # the revert may have caused this, so use the previous observation
        evidence = latest
    return None if not evidence.holds and was_stopped() else evidence


def shutdown_limit(context: CheckContext, fault: Fault) -> timedelta:
    """Return how long a prepared fault may wait for its effect to be complete, before its hold begins to count."""
    if not context.kinds.criteria(fault).removes_service:
        return timedelta(0)
    return timedelta(seconds=EFFECT_TIMEOUT + _effect_delay(context, fault))


def record_effect(context: EngineContext, held: HeldFault, evidence: Evidence) -> None:
    """Record an observation as OBSERVED or NO_EFFECT, unless the fault has ended, and so may have had an effect."""
    if evidence.ending and not evidence.holds:
        return
    phase = Phase.OBSERVED if evidence.holds else Phase.NO_EFFECT
    data = EffectData(fault=context.kinds[held.fault.kind].name, detail=evidence.detail)
    context.ledger.append(context.event_factory.create(phase, held.run, held.fault.target, data))


class EffectCheck(Struct):
    """Periodically checks that active faults are in effect.

    This detects faults that another user or controller has undone, and faults that take effect late. ``lock`` protects
    the state of the active faults, and ``write`` records events in the ledger.
    """

    context: EngineContext
    lock: threading.RLock
    write: Callable[..., None]

    def check(self, open_fault: OpenFault, among: int) -> None:
        """Check whether the fault is in effect, unless it was checked too recently.

        ``among`` is the number of active faults. The more there are, the less often each one is checked.
        """
        held = open_fault.held
        now = self.context.clock.monotonic()
        if now < open_fault.next_look:
            return
        try:
            evidence = self.context.kinds[held.fault.kind].observe(held.fault)
        except Exception:  # noqa: BLE001 - a fault kind may raise anything; a failed check proves nothing
            return
        with self.lock:
            was_missed = open_fault.looks_in_vain > 0 or open_fault.deviation.code is Code.NO_EFFECT
            # If the fault is ending, this is the last chance to record its effect.
            comes_late = evidence.holds and not open_fault.effect_seen and (was_missed or bool(evidence.ending))
            open_fault.note_effect(evidence)
            if held.fault.shutdown_limit and evidence.holds and not evidence.under_way:
                open_fault.hold_until = min(open_fault.hold_until, now + held.fault.hold.total_seconds())
            open_fault.next_look = now + among / MAX_EFFECT_CHECKS
        if comes_late:
            data = EffectData(fault=held.fault.kind, detail=evidence.detail)
            self.write(self.context.event_factory.create(Phase.OBSERVED, held.run, held.fault.target, data))


def _effect_delay(context: CheckContext, fault: Fault) -> float:
    effect_delay = context.kinds.options[fault.kind].effect_delay
    return min(effect_delay(fault), LONGEST_SHUTDOWN) if effect_delay else 0.0


def _is_time_over(context: EngineContext, held: HeldFault) -> bool:
    """Return True if the fault's scheduled revert may already have started."""
    revert_takes = context.kinds.options[held.fault.kind].revert_takes
    return context.kinds[held.fault.kind].reversible and context.clock.monotonic() >= held.until - revert_takes


def _observe(kind: FaultKind, held: HeldFault) -> Evidence:
    try:
        return kind.observe(held.fault)
    except PlatformError as error:
        return Evidence(holds=False, detail=f"the target could not be checked: {error}")


def is_followed(context: CheckContext, fault: Fault) -> bool:
    """Return whether the engine must poll for this fault's effect in the background.

    That is the case for faults that are both slow and irreversible, such as a database failover.
    """
    options = context.kinds.options[fault.kind]
    return options.effect_takes is not None and not options.reversible
