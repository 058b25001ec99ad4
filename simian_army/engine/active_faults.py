"""The table of this process's faults, and the runs that have been stopped."""

import math
import threading
from datetime import timedelta

from msgspec import Struct, field

from simian_army.core.events.event import HeldFault, Run
from simian_army.core.model.entities import Fault
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.engine.context import EngineContext
from simian_army.engine.evidence.tracked_fault import TrackedFault
from simian_army.engine.extension import Hooks
from simian_army.engine.open_fault import OpenFault, TwoStepRevert


class ActiveFaults(Struct):
    """The faults' ``records``, by run ID and target ID. Thread-safe, and no method blocks.

    ``stop_reason`` is set once the process is stopping, and also ends the faults that are still being injected.
    """

    context: EngineContext
    records: dict[tuple[str, str], TrackedFault] = field(default_factory=dict)
    lock: threading.RLock = field(default_factory=threading.RLock)
    stop_reason: Reason = NO_REASON
    _ended_runs: dict[str, Reason] = field(default_factory=dict)

    @property
    def faults(self) -> dict[tuple[str, str], OpenFault]:
        """A snapshot of the faults that have not ended yet."""
        with self.lock:
            return {key: tracked.open for key, tracked in self.records.items() if tracked.open}

    def find(self, held: HeldFault) -> OpenFault | None:
        """Return a fault's state, unless it has ended."""
        tracked = self.records.get(held.key)
        return tracked.open if tracked else None

    def tracked(self) -> list[TrackedFault]:
        """Return a snapshot of all records."""
        with self.lock:
            return list(self.records.values())

    def track(self, run: Run, fault: Fault) -> TrackedFault:
        """Return a fault's record, and create it if necessary."""
        with self.lock:
            return self.records.setdefault((run.id, fault.target.id), TrackedFault(run, fault))

    def add(self, held: HeldFault, end_reason: Reason, *, is_adopted: bool = False) -> OpenFault:
        """Make a fault active. It ends immediately if its run or this process has been stopped."""
        with self.lock:
            tracked = self.track(held.run, held.fault)
            open_fault = tracked.open = tracked.open or OpenFault(held, end_reason, is_adopted=is_adopted)
            if self.is_reversible(held):
                open_fault.end(self.stop_reason or self.why_ended(held.run.id))
            if held.fault.is_test:  # the tests follow the pod themselves, and replace it several times
                tracked.stage = "judged"
                open_fault.next_look = math.inf
            elif tracked.stage == "injecting":
                tracked.stage = "active"
        return open_fault

    def mark_ended(self, held: HeldFault) -> None:
        """Record that a fault has ended. Its record stays until it has also been judged."""
        with self.lock:
            tracked = self.records.get(held.key)
            if tracked is None or tracked.open is None:
                return
            if tracked.open.steps:
                tracked.open.steps.release()
            tracked.open = None
            self._remove_if_done(tracked)

    def mark_judged(self, tracked: TrackedFault) -> None:
        """Record that a fault needs no further outcome. Its record stays until it has also ended."""
        with self.lock:
            tracked.stage = "judged"
            self._remove_if_done(tracked)

    def _remove_if_done(self, tracked: TrackedFault) -> None:
        if tracked.stage == "judged" and tracked.open is None and self.records.get(tracked.key) is tracked:
            del self.records[tracked.key]

    def end(self, run: str, reason: Reason, target: str) -> list[OpenFault]:
        """Mark faults for an immediate revert, and return them. See ``FaultHolder.end`` for the arguments."""
        with self.lock:
            chosen = [
                open_fault
                for (run_id, target_id), open_fault in self.faults.items()
                if run in ("", run_id) and target in ("", target_id) and self.is_reversible(open_fault.held)
            ]
            for open_fault in chosen:
                open_fault.end(reason)
                open_fault.next_try = 0.0  # skip any backoff after a failed revert
            if not target:
                stopped_runs = [run] if run else [open_fault.held.run.id for open_fault in chosen]
                for run_id in stopped_runs:
                    self._ended_runs.setdefault(run_id, reason)
        return chosen

    def split_revert(self, open_fault: OpenFault, steps: TwoStepRevert) -> bool:
        """Let a fault's revert pause between its two steps. Return False if the fault is already ending."""
        with self.lock:
            if self.is_ending(open_fault.held):
                return False
            open_fault.steps = steps
            return True

    def hooks_of(self, held: HeldFault) -> Hooks | None:
        """Return the hooks of an active fault's extension, if it has one."""
        open_fault = self.find(held)
        return open_fault.hooks if open_fault else None

    def expect_effect(self, held: HeldFault) -> None:
        """Treat a reversible fault as inconclusive until its effect has been observed."""
        with self.lock:
            if (open_fault := self.find(held)) and self.is_reversible(held):
                open_fault.deviation = Reason(Code.EFFECT_UNSEEN, "the fault ended before its effect was observed")

    def open(self, run: str = "") -> list[HeldFault]:
        """Return the active faults for ``run``, or for all runs if ``run`` is empty.

        An irreversible fault, such as an eviction, is included while its workload is still recovering.
        """
        with self.lock:
            return [open_fault.held for open_fault in self.faults.values() if run in ("", open_fault.held.run.id)]

    def held(self, run: str = "") -> list[HeldFault]:
        """Return the faults that still have to be reverted, in the given run or, by default, in all runs."""
        return [held for held in self.open(run) if self.is_reversible(held)]

    def elsewhere(self, run: str = "") -> list[tuple[HeldFault, str]]:
        """Return the faults that this process cannot revert because they are in another cluster, account or server.

        Each fault is paired with an explanation. If ``run`` is given, only that run's faults are returned.
        """
        with self.lock:
            faults = [(open_fault.held, open_fault.elsewhere) for open_fault in self.faults.values()]
        return [(held, reason) for held, reason in faults if reason and run in ("", held.run.id)]

    def can_revert(self, run: str = "") -> bool:
        """Return True if this process still has a fault to revert.

        Faults that are known to be in a different cluster, account or server are ignored.
        If ``run`` is given, only the faults of that run count.
        """
        with self.lock:
            return len(self.held(run)) > len(self.elsewhere(run))

    def why_ended(self, run: str) -> Reason:
        """Return the reason why a run was stopped, or an empty reason if it was not.

        A stopped run injects no more faults.
        """
        return self._ended_runs.get(run, NO_REASON)

    def was_stopped(self, held: HeldFault) -> bool:
        """Return True if the fault was stopped early.

        For a reversible fault, this means that its revert was triggered before its deadline. For an irreversible fault,
        it means that its run was stopped.
        """
        if not self.is_reversible(held):
            return bool(self.why_ended(held.run.id))
        with self.lock:
            open_fault = self.find(held)
            # A fault whose effect was already missing counts as ineffective, not as stopped.
            is_over = open_fault is None or bool(open_fault.end_reason and not open_fault.looks_in_vain)
        return is_over and not self.is_past_deadline(held, self.context.clock.monotonic())

    def is_paused(self, run: str) -> bool:
        """Return True while the revert of one of a run's faults is between its two steps."""
        with self.lock:
            return any(each.steps and each.steps.is_paused for key, each in self.faults.items() if key[0] == run)

    def is_past_deadline(self, held: HeldFault, now: float) -> bool:
        """Return True if the revert must start now to finish by the fault's deadline. ``now`` is monotonic."""
        revert_takes = self.context.kinds.options[held.fault.kind].revert_takes
        if now >= held.until - revert_takes:
            return True
        # `held.end` is the same deadline on the wall clock. Whichever clock reaches it first ends the fault.
        return self.context.clock.now() >= held.end - timedelta(seconds=revert_takes)

    def is_reversible(self, held: HeldFault) -> bool:
        """Return True if the fault has to be reverted, unlike an eviction."""
        return self.context.kinds[held.fault.kind].reversible

    def is_ending(self, held: HeldFault) -> bool:
        """Return True if the fault has ended, or its revert has been requested."""
        open_fault = self.find(held)
        return open_fault is None or bool(open_fault.end_reason)

    def is_reverting(self) -> bool:
        """Return True while any fault is being reverted."""
        with self.lock:
            return any(open_fault.reverting for open_fault in self.faults.values())
