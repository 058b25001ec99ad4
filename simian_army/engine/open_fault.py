"""The state of a fault that has not ended yet."""

import math

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, HeldFault
from simian_army.core.model.entities import BROKEN, COMPLETED, Evidence, Json
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.engine.extension import Hooks
from simian_army.results.base.run_record import AS_PLANNED, RAN_ITS_COURSE, UNDONE, broken_steady_state

MAX_UNCHECKED = 30.0
"""An active fault is reverted if its target's opt-in, which may be withdrawn, goes unchecked for this many seconds."""

LOOKS_IN_VAIN = 5
"""A fault is ended early if its effect has still not appeared after this many checks.

One check is not enough, because an effect can come late, for example if the proxy pods have just restarted.
"""

FAULT_ENDED = Reason(Code.ENDED_EARLY, "the fault ended")


class HealthReads(Struct):
    """Distinguishes a group that did not recover from one whose health could not be read.

    - ``error``: why a read failed since the group was last seen unhealthy; empty if none did.
    - ``unhealthy_at``: the monotonic time at which the group was last seen unhealthy.
    """

    error: str = ""
    unhealthy_at: float = -math.inf

    def note_unhealthy(self, now: float) -> None:
        """Record that a successful read found the group unhealthy."""
        self.error = ""
        self.unhealthy_at = now


class TwoStepRevert(Struct):
    """Lets a revert pause after the fault kind's ``restore`` has ended the effect, and before it removes the helpers.

    The pause ends when the extension calls ``release``. It never outlasts a halt, a shutdown or the fault's deadline.

    - ``pauses_after``: the endings that allow a pause.
    - ``restored``: describes the first step in the ledger. ``overdue``: the reason for a release at the deadline.
    - ``effect_until``: the monotonic time at which the first step is due, which is before the fault's deadline.
    - ``unconfirmed_start``: the event for an effect that was requested, but is not confirmed yet. If harm ends the
      fault first, the revert records this event, so that the harm does not seem to precede the effect.
    """

    pauses_after: frozenset[Code]
    restored: str
    overdue: Reason
    effect_until: float = math.inf
    is_restored: bool = False
    why_released: Reason = NO_REASON
    unconfirmed_start: AuditEvent | None = None

    @property
    def is_paused(self) -> bool:
        """True between the two steps."""
        return self.is_restored and not self.why_released

    def release(self, why: Reason = FAULT_ENDED) -> None:
        """Let the revert finish. An empty reason changes nothing, and the first reason is kept."""
        self.why_released = self.why_released or why


class OpenFault(Struct):
    """The state of a fault that has not ended yet. All times are monotonic seconds.

    - ``end_reason``: why the fault must end now; empty while it may continue.
    - ``hold_until``: the end of a hold that counts from when the effect was complete. It precedes the deadline.
    - ``tries``: the number of failed reverts. ``revert_started``, ``next_try``: times of the first and next attempts.
    - ``next_check``: when to next check that the target is still opted in, or that its group has recovered.
    - ``next_look``: when to next check the fault's effect.
    - ``next_confirm``: when to next call the fault kind's ``confirm``, a heartbeat that keeps the fault active.
    - ``reverting``, ``checking``: True while a thread is reverting or checking the fault.
    - ``alone``: True if the fault must be reverted individually, because its whole batch failed.
    - ``unchecked_since``: when the opt-in checks began to fail; None while they succeed.
    - ``problem``: the problem that the last check found. ``reads``: the health checks after an irreversible fault.
    - ``elsewhere``: an error message, set if the last revert was attempted on the wrong cluster, account or server. It
      names both the actual and the expected location.
    - ``is_adopted``: True if another process injected the fault.
    - ``effect_seen``: True if the fault's effect was observed.
    - ``effect_facts``: the ``facts`` of the last check of its effect before it began to end.
    - ``looks_in_vain``: the number of earlier checks that found no effect.
    - ``deviation``: how the fault differed from its plan, for example by having no effect; otherwise empty.
    - ``hooks``: calls the fault's extension, if it has one. ``steps``: set if that extension splits the revert.
    """

    held: HeldFault
    end_reason: Reason = NO_REASON
    tries: int = 0
    revert_started: float = 0.0
    next_try: float = 0.0
    next_check: float = 0.0
    next_look: float = 0.0
    next_confirm: float = 0.0
    reverting: bool = False
    checking: bool = False
    alone: bool = False
    unchecked_since: float | None = None
    problem: str = ""
    reads: HealthReads = field(default_factory=HealthReads)
    elsewhere: str = ""
    effect_seen: bool = False
    effect_facts: Json = field(default_factory=dict)
    looks_in_vain: int = 0
    deviation: Reason = NO_REASON
    hooks: Hooks | None = None
    steps: TwoStepRevert | None = None
    is_adopted: bool = False
    hold_until: float = math.inf

    @property
    def unreleased_steps(self) -> TwoStepRevert | None:
        """The two-step revert, unless the next attempt has to revert everything."""
        return self.steps if self.steps and not self.steps.why_released else None

    def is_due_for_revert(self, now: float) -> bool:
        """Return True if a fault that must end needs an attempt to revert it now."""
        is_paused = self.steps is not None and self.steps.is_paused
        return now >= self.next_try and not self.reverting and not is_paused

    def end(self, reason: Reason) -> None:
        """End the fault for the given reason, unless the reason is empty or ``end_reason`` is already set."""
        if reason and not self.end_reason:
            self.end_reason = reason

    def note_effect(self, evidence: Evidence) -> None:
        """Record the result of checking whether the fault is in effect.

        End the fault if another user or controller has undone it, or if repeated checks have found no effect.
        """
        if not self.end_reason:
            self.effect_facts = evidence.facts
        if evidence.holds:
            self.effect_seen = True
            self.deviation = NO_REASON
        if evidence.ending and not self.end_reason:  # otherwise we may be seeing our own revert
            self.note_ending(evidence)
        if evidence.holds or evidence.ending or evidence.under_way:
            return
        if self.end_reason:  # our own revert may have removed the effect while the check was running
            return
        if self.effect_seen:
            self.deviation = undone_reason(evidence)
            self.end(self.deviation)
        else:
            self.looks_in_vain += 1
            if self.looks_in_vain >= LOOKS_IN_VAIN:
                self.end(Reason(Code.NO_EFFECT, f"the fault had no effect: {evidence.detail}"))

    def note_ending(self, evidence: Evidence) -> None:
        """Set ``end_reason`` if ``evidence`` shows that the fault (such as an FIS experiment) ended on its own.

        If the fault was already being stopped early, for example by a halt, the existing reason is kept unless
        ``evidence`` shows a steady-state failure.
        """
        is_new_harm = evidence.ending == BROKEN and self.end_reason.code is not Code.STEADY_STATE_BROKEN
        is_stopping_early = self.end_reason and self.end_reason.code not in AS_PLANNED
        if is_stopping_early and not is_new_harm:
            return

        if evidence.ending == COMPLETED:
            self.end_reason = RAN_ITS_COURSE
        elif is_new_harm:
            self.end_reason = self.deviation = broken_steady_state(evidence.detail)
        else:
            text = f"the fault did not work as intended: {evidence.detail}"
            self.end_reason = self.deviation = Reason(Code.NOT_AS_PLANNED, text)

    def unchecked_too_long(self, now: float) -> Reason:
        """Return a reason to end the fault if the target's opt-in status has gone unconfirmed for too long.

        Otherwise, return an empty reason.
        """
        if self.unchecked_since is None or now - self.unchecked_since < MAX_UNCHECKED:
            return NO_REASON
        text = (
            f"could not confirm within {MAX_UNCHECKED:g} s that the target is still opted in: "
            f"{self.problem or 'no response yet'}"
        )
        return Reason(Code.CONSENT_UNCHECKED, text)


def undone_reason(evidence: Evidence) -> Reason:
    """Return the reason to end a fault whose change or mark another user or controller has removed."""
    if evidence.code == Code.LOST_MARK:
        return Reason(Code.MARK_REMOVED, "the fault ended because its annotation or tag was removed from the target")
    return Reason(Code.EFFECT_GONE, f"{UNDONE}: {evidence.detail}", str(evidence.brief or evidence.detail))
