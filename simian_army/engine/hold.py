"""Keep each fault active until it is due to end, then revert it. ``tracker.py`` follows it to its verdict.

These are steps 9 and 10 of a monkey's run (see ``engine.py``).

A reversible fault ends at its deadline, or earlier if the fleet is halted, the target's opt-in is withdrawn, a health
check fails, a pod crashes, the watchdog is lost, the agent stops, or the platform ends the fault. A fault that cannot
be reverted, such as a killed pod, stays active until its group has recovered.
"""

import logging
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial

from simian_army.core.events.backends import Watchdog
from simian_army.core.events.event import ENDS, AuditEvent, HeldFault
from simian_army.core.events.severity import WITHOUT_EFFECT
from simian_army.core.model.entities import Evidence, Health, Target
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.errors import NOTHING_CHANGED
from simian_army.core.util.log import warn
from simian_army.engine.active_faults import ActiveFaults
from simian_army.engine.context import EngineContext
from simian_army.engine.early_end import ConsentCheck, SleepDetector
from simian_army.engine.extension import Extension, Hooks
from simian_army.engine.momentary import end_of_momentary
from simian_army.engine.observe import EffectCheck, is_followed, record_effect
from simian_army.engine.open_fault import OpenFault
from simian_army.engine.outbox import LedgerRetries, Outbox
from simian_army.engine.revert import FaultUpdate, batches, is_first_revert, restore_first, revert_batch, update_of
from simian_army.engine.tracker import EvidenceSources, FaultTracker
from simian_army.results.base.run_record import TIME_IS_OVER

# Seconds between checks of faults and halts: ``TICK`` while any fault is active, and ``IDLE_TICK`` otherwise.
# ``TICK`` is short because it adds to the time that a halt takes to revert a fault.
TICK = 0.1
IDLE_TICK = 0.3

CONSENT_EVERY = 2.0
"""Seconds between checks that an active fault is still allowed. An opt-out must end a fault within 5 s."""

RECOVERY_EVERY = 1.0
"""The interval, in seconds, between checks of whether a group has recovered from an irreversible fault."""

SLOWER = 5
"""The check interval is multiplied by this factor for faults that take minutes, such as a database failover."""

LAST_CHECK = 1.0
"""The seconds that a stopping agent waits for a final health check. Its own grace period is running out."""

POOLS: Mapping[str, int] = {
    "reverts": 8,
    "checks": 8,
    "ledger": 1,
    "recovery": 1,
    "measurements": 4,
    "pods": 4,
    "cloud": 4,
    "polls": 1,
    "verdicts": 1,  # one at a time, so that a failure that two runs share reaches both outcomes
    "stuck": 4,
    "extensions": 4,
}
"""The number of threads for each kind of work. Separate pools ensure that no revert waits for a check."""


@dataclass(slots=True, eq=False, repr=False)
class FaultHolder:
    """Monitors all active faults from one thread that never blocks. All slow work runs in thread pools.

    - ``watchdog`` reverts active faults if this process dies.
    - ``objection`` returns the reason why an active fault is no longer allowed, if any.
    - ``find_extension`` creates the ``Extension`` that a fault needs, if any. It must do nothing else.
    """

    context: EngineContext
    watchdog: Watchdog
    objection: Callable[[HeldFault], Reason]
    sources: EvidenceSources
    find_extension: Callable[[FaultHolder, OpenFault], Extension | None] = lambda _holder, _fault: None
    active: ActiveFaults = field(init=False)
    evidence: FaultTracker = field(init=False)
    _stop: threading.Event = field(default_factory=threading.Event, init=False)
    _outbox: Outbox = field(init=False)
    _retries: LedgerRetries = field(init=False)
    _consent: ConsentCheck = field(init=False)
    _effects: EffectCheck = field(init=False)
    _thread: threading.Thread | None = field(default=None, init=False)
    _injections: int = field(default=0, init=False)
    _watchdog_problem: str = field(default="", init=False)

    def __post_init__(self) -> None:
        context = self.context
        self.active = ActiveFaults(context)
        self._outbox = Outbox(context.ledger, context.spool)
        self._retries = LedgerRetries(context.ledger, context.halts, self._outbox)
        self._consent = ConsentCheck(context, self.active.lock)
        self._effects = EffectCheck(context, self.active.lock, self._outbox.write)
        self.evidence = FaultTracker(self.active, self.sources, self._outbox, self.end)

    def start(self) -> None:
        """Start the thread that monitors the active faults."""
        self._outbox.retry()  # flush the previous process's spool, since recovery reads the ledger next
        self.context.executor.open(POOLS)
        self._thread = threading.Thread(target=self._watch, name="fault-holder", daemon=True)
        self._thread.start()

    # Around the injection

    def ready(self, kind: str) -> None:
        """Ensure that the watchdog is running if this kind of fault needs it.

        This may take several seconds.

        Raises:
            Refused: the watchdog is not running.
        """
        if self.context.kinds[kind].reversible:
            self.watchdog.ready()

    @contextmanager
    def injecting(self) -> Iterator[None]:
        """Mark an injection as in progress, so that ``stop`` waits for it and reverts the new fault too."""
        with self.active.lock:
            self._injections += 1
        try:
            yield
        finally:
            with self.active.lock:
                self._injections -= 1

    def entrust(self, held: HeldFault) -> None:
        """Register the fault with the watchdog before it is injected.

        Raises:
            Refused: the watchdog did not confirm the registration, so the fault must not be injected.
        """
        if self.active.is_reversible(held):
            self.watchdog.entrust(held)

    def release(self, held: HeldFault) -> None:
        """Notify the watchdog that this fault no longer needs to be reverted."""
        if self.active.is_reversible(held):
            self.watchdog.release(held)

    @contextmanager
    def revert_if_unknown(self, held: HeldFault) -> Iterator[None]:
        """Return a context manager that reverts the fault if a failed injection may have changed the target.

        The revert starts immediately.
        """
        if not held.fault.is_test:
            self.evidence.pods.expect(held, self.context.clock.now())
        try:
            yield
        except NOTHING_CHANGED:
            self.evidence.pods.forget(held.key)
            raise
        except BaseException as error:  # including Ctrl-C: the target may have been changed
            self.hold(held, Reason(Code.INJECTION_UNKNOWN, f"cannot determine whether the fault was injected: {error}"))
            raise

    # Step 9: hold

    def hold(self, held: HeldFault, end_reason: Reason = NO_REASON, *, is_adopted: bool = False) -> None:
        """Track an injected fault and revert it by its deadline, or immediately if ``end_reason`` is set."""
        with self.active.lock:  # so that no revert is recorded without the extension's part, or the probes
            open_fault = self.active.add(held, end_reason, is_adopted=is_adopted)
            hooks = self._attach(open_fault)
            self.evidence.follow(held, hooks)
        if held.fault.is_test:
            return
        if hooks:
            hooks.follow()
        if self._thread and not self._stop.is_set():  # read now: an evicted pod may be gone by the next tick
            self.evidence.read_pods(held)

    def _attach(self, open_fault: OpenFault) -> Hooks | None:
        """Give a fault the extension that it needs. Return None if it needs none, or already has it."""
        extension = None if open_fault.hooks else self.find_extension(self, open_fault)
        if extension is None:
            return None
        open_fault.hooks = Hooks(extension, self.context.stopping)
        return open_fault.hooks

    def note_effect(self, held: HeldFault, evidence: Evidence) -> None:
        """Record whether a newly injected fault had its intended effect. If not, its outcome is inconclusive."""
        # The ledger comes last, because the fault may be reverted during that write.
        self._update_effect(held, evidence)
        record_effect(self.context, held, evidence)

    def _update_effect(self, held: HeldFault, evidence: Evidence) -> None:
        if evidence.holds:
            self.evidence.note_effect(held)
        with self.active.lock:
            open_fault = self.active.find(held)
            if open_fault is None:
                return
            open_fault.note_effect(evidence)
            if not (open_fault.effect_seen or evidence.ending):
                open_fault.deviation = Reason(Code.NO_EFFECT, f"{WITHOUT_EFFECT}: {evidence.detail}")

    def _watch(self) -> None:
        sleep_detector = SleepDetector(self.context.clock)
        while not self.context.clock.wait(self._stop, TICK if self.active.faults else IDLE_TICK):
            try:
                if slept := sleep_detector.slept():
                    self.end("", slept)
                self.tick()
            except Exception:  # whatever fails, keep watching the faults
                logging.getLogger(__name__).exception("active faults could not be checked; retrying in %g s", TICK)

    def tick(self) -> None:
        """Make one pass over the active faults, and start any reverts, checks and measurements that are due."""
        now = self.context.clock.monotonic()
        count = len(self.active.faults)
        self._watchdog_problem = self.watchdog.problem() if count else ""
        self.evidence.halts.update(tracked.fault.target for tracked in self.active.tracked())
        if self._retries.start(now):
            self._run("ledger", self._retries.write_waiting)
        to_revert, to_check = self._take_due(now)
        self._start_reverts(to_revert)
        for open_fault in to_check:
            self._run("checks", partial(self._check, open_fault, count))
        self.evidence.tick()

    def _take_due(self, now: float) -> tuple[list[OpenFault], list[OpenFault]]:
        """Return the faults to revert and the faults to check, marking them so that no other thread picks them up."""
        with self.active.lock:
            ending = list[OpenFault]()
            others = list[OpenFault]()
            for open_fault in self.active.faults.values():
                if self._must_end(open_fault, now):
                    ending.append(open_fault)
                else:
                    others.append(open_fault)
            to_revert = [open_fault for open_fault in ending if open_fault.is_due_for_revert(now)]
            for open_fault in to_revert:
                open_fault.reverting = True
            to_check = [open_fault for open_fault in others if not open_fault.checking and now >= open_fault.next_check]
            for open_fault in to_check:
                open_fault.checking = True
                if open_fault.unchecked_since is None:
                    open_fault.unchecked_since = now  # until the check returns
        return to_revert, to_check

    def _must_end(self, open_fault: OpenFault, now: float) -> bool:
        """Return whether a fault has to be reverted now, and set its ``end_reason`` if so."""
        held = open_fault.held
        if not self.active.is_reversible(held):
            return False

        steps = open_fault.unreleased_steps
        is_effect_over = now >= (steps.effect_until if steps else open_fault.hold_until)
        if not open_fault.end_reason and (is_effect_over or self.active.is_past_deadline(held, now)):
            open_fault.end_reason = TIME_IS_OVER
        if not open_fault.end_reason:
            open_fault.end(self._interruption(held) or open_fault.unchecked_too_long(now))

        if steps and open_fault.end_reason:
            if open_fault.end_reason.code not in steps.pauses_after:
                steps.release(open_fault.end_reason)
            overdue = steps.overdue if self.active.is_past_deadline(held, now) else NO_REASON
            steps.release(self.active.stop_reason or self._interruption(held) or overdue)
        return bool(open_fault.end_reason)

    def _interruption(self, held: HeldFault) -> Reason:
        """Return the loss of the watchdog, or else the halt that applies to a fault, or else an empty reason."""
        return Reason(Code.WATCHDOG_LOST, self._watchdog_problem) or self.evidence.halts.reason(held.fault.target)

    def _check(self, open_fault: OpenFault, count: int) -> None:
        """Run the periodic check of one of the ``count`` active faults.

        For a reversible fault, check that it is still allowed and still in effect. For an irreversible one, such as an
        eviction, check whether the target's group has recovered.
        """

        def health(target: Target) -> Health:
            actual = self.sources.health(target)
            return self.evidence.pods.correct_health(open_fault.held.key, target.group, actual)

        reversible = self.active.is_reversible(open_fault.held)
        try:
            if reversible:
                was_seen = open_fault.effect_seen
                if self._consent.may_go_on(open_fault, partial(self._objection, open_fault.hooks)):
                    self._effects.check(open_fault, count)
                if open_fault.effect_seen and not was_seen:  # the first look for the effect may have failed
                    self.evidence.measurements.note(open_fault.held, "observed")
            elif update := end_of_momentary(self.context, open_fault, health, self._outbox.write):
                self._record([update])
            else:  # not recovered yet: it is judged once the time limit has passed
                self.evidence.check_overdue(open_fault)
        finally:
            interval = CONSENT_EVERY if reversible else RECOVERY_EVERY
            if is_followed(self.context, open_fault.held.fault):  # it takes minutes, as a database failover does
                interval *= SLOWER
            open_fault.next_check = self.context.clock.monotonic() + interval
            open_fault.checking = False

    def _objection(self, hooks: Hooks | None, held: HeldFault) -> Reason:
        objection = self.objection(held) or self.evidence.pods.objection(held)
        return objection or (hooks.objection() if hooks else NO_REASON)

    def end(self, run: str, reason: Reason | str, target: str = "") -> int:
        """Request an immediate revert of a run's faults, and return the number of faults to be reverted.

        An empty ``run`` means all runs. If a ``target`` ID is given, only the fault on that target is reverted. Without
        a ``target``, the whole run is stopped and injects no more faults. ``reason`` may be a plain string, such as an
        explanation from a user or a game day.
        """
        reason = Reason(Code.REQUESTED, reason) if isinstance(reason, str) else reason
        chosen = self.active.end(run, reason, target)
        if reason.code is Code.STEADY_STATE_BROKEN and not target:
            # If the run has several faults, it is not known which one is the cause.
            if len(chosen) == 1 and chosen[0].hooks:
                chosen[0].hooks.note_violation(reason)
            self.evidence.note_violation(self.active.open(run))
        return len(chosen)

    # Step 10: revert

    def _start_reverts(self, to_revert: Sequence[OpenFault]) -> None:
        to_undo = list[OpenFault]()
        for open_fault in to_revert:
            self.evidence.pods.note_end(open_fault.held)
            self.evidence.measurements.note(open_fault.held, "reverting")
            if steps := open_fault.unreleased_steps:
                self._run("reverts", partial(restore_first, self.context, open_fault, steps, self.write))
            else:
                to_undo.append(open_fault)
        for batch in batches(to_undo, self.context.kinds):
            self._run("reverts", partial(self._revert, batch))

    def _revert(self, batch: Sequence[OpenFault]) -> None:
        started = self.context.clock.monotonic()
        is_first = all(is_first_revert(open_fault, self.context.clock) for open_fault in batch)
        for open_fault in batch:
            open_fault.revert_started = open_fault.revert_started or started
        results = list[Evidence]()
        try:
            results = revert_batch(self.context.kinds, batch, is_first_revert=is_first)
        finally:
            finish = partial(self._finish_revert, batch, results, self.context.clock.monotonic())
            if any(open_fault.hooks for open_fault in batch):
                self._run("extensions", finish)  # it calls their hooks, which must not occupy a revert's thread
            else:
                finish()

    def _finish_revert(self, batch: Sequence[OpenFault], results: Sequence[Evidence], now: float) -> None:
        try:
            updates = [update_of(open_fault, result, now) for open_fault, result in zip(batch, results, strict=False)]
            self._record([update for update in updates if update])
            for open_fault, result in zip(batch, results, strict=False):
                self._report_postponement(open_fault, result)
        finally:
            for open_fault in batch:
                open_fault.alone = open_fault.alone or not results  # the batch failed, so retry one by one
                open_fault.reverting = False

    def _report_postponement(self, open_fault: OpenFault, result: Evidence) -> None:
        """Report why a revert has to wait, unless that was already reported."""
        if result.code is Code.REVERT_POSTPONED and result.detail != open_fault.problem:
            open_fault.problem = result.detail
            warn("revert pending", target=str(open_fault.held.fault.target), why=result.detail)
            self.watchdog.note_postponed(open_fault.held, Reason(result.code, result.detail))

    def _record(self, updates: Sequence[FaultUpdate]) -> None:
        """Write the faults' state changes in one transaction, and stop tracking the faults that have ended."""
        with self.active.lock:  # skip faults that were force-closed in the meantime
            updates = [
                (open_fault, phase, data)
                for open_fault, phase, data in updates
                if self.active.find(open_fault.held) is open_fault
            ]

        create = self.context.event_factory.create
        events = [
            create(phase, open_fault.held.run, open_fault.held.fault.target, data)
            for open_fault, phase, data in updates
        ]
        final_events = list[AuditEvent]()
        for open_fault, _, _ in updates:
            final_events += open_fault.hooks.final_events() if open_fault.hooks else ()
        with self.evidence.ending(updates):
            self.write(*final_events, *events)
            for open_fault, _, _ in updates:
                self.evidence.measurements.note(open_fault.held, "ended")

        for open_fault, phase, _ in updates:
            if phase in ENDS:
                self.release(open_fault.held)
                self.active.mark_ended(open_fault.held)

    def drop(self, held: HeldFault) -> None:
        """Stop tracking a fault that an operator has force-closed, so that its revert is not retried."""
        self.active.mark_ended(held)
        self.release(held)
        self.evidence.drop(held)

    # Stopping

    def stop(
        self, grace: float, reason: str = "this process was stopped", *, has_successor: bool = False
    ) -> list[HeldFault]:
        """Revert active faults, waiting up to ``grace`` seconds, then stop the background threads.

        Return the faults that are still active. Set ``has_successor`` if an agent can be expected to take over.
        """
        with self.active.lock:
            self.active.stop_reason = Reason(Code.SHUTDOWN, reason)  # for injections that are still in progress
            self.end("", self.active.stop_reason)
        clock = self.context.clock
        deadline = clock.monotonic() + grace
        while (self._injections or self.active.can_revert()) and self._thread and clock.monotonic() < deadline:
            clock.wait(threading.Event(), TICK)
        deadline = min(deadline, clock.monotonic() + LAST_CHECK)
        while self.evidence.awaits_first_check() and self._thread and clock.monotonic() < deadline:
            clock.wait(threading.Event(), TICK)
        self.close(has_successor=has_successor)
        return self.active.held()

    def close(self, *, has_successor: bool = False) -> None:
        """Stop the background threads. Faults that are still active are left for the next Simian Army process."""
        self.evidence.recovery.close()
        self._stop.set()
        for open_fault in self.active.faults.values():
            if open_fault.steps:
                open_fault.steps.release()
        if self._thread:
            self._thread.join()
        self.context.executor.close()
        self.evidence.close(self.active.stop_reason.text or "the process exited", has_successor=has_successor)
        self._outbox.retry()

    @property
    def is_closed(self) -> bool:
        """True once the background threads have been told to stop."""
        return self._stop.is_set()

    # Helpers

    def write(self, *events: AuditEvent) -> None:
        """Write events to the ledger, or buffer them while it is unavailable."""
        self._outbox.write(*events)

    def _run(self, pool: str, work: Callable[[], None]) -> None:
        self.context.executor.submit(pool, work)
