"""Inject a game day's faults, either in this process or through the running agent.

The methods of ``LocalExecutor`` and ``AgentExecutor`` are documented on ``StepExecutor``, in ``running_steps.py``.
"""

import threading
from collections.abc import Callable
from contextlib import suppress

from msgspec import Struct, field

from simian_army.actions.runs.client import sending
from simian_army.actions.runs.request import RunRequest
from simian_army.agent.approvals import POLL_INTERVAL as APPROVALS_INTERVAL
from simian_army.agent.client import AgentClient, AgentWatch
from simian_army.agent.game_day_steps import Step
from simian_army.app.context import Context
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.payloads.runs import FailureData
from simian_army.core.model.reasons import Reason
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.clock import Clock, wait_until
from simian_army.core.util.errors import LedgerError, PlatformError
from simian_army.core.util.values import replace
from simian_army.engine.engine import Engine
from simian_army.engine.find import find_candidates
from simian_army.engine.hold import FaultHolder
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.rehearsal import Rehearsal
from simian_army.results.runs.game_day_progress import GameDayProgress

LONGEST_WAIT = 60.0  # seconds to wait for reverts, and for the agent to inject a step's faults


class LocalExecutor(Struct):
    """Runs game day steps in this process, rather than through an agent.

    ``monkey_of`` is a callback that returns the monkey for a step. ``approvals`` is called periodically to inject any
    faults that a user has approved in the meantime.
    """

    engine: Engine
    fault_holder: FaultHolder
    clock: Clock
    log: GameDayLog
    monkey_of: Callable[[Step], ConfiguredMonkey]
    approvals: Callable[[], None]
    _last_approval_check: float = 0.0
    _rehearsal: Rehearsal = field(default_factory=Rehearsal)
    _runs: list[str] = field(default_factory=list)

    def run_step(self, step: Step, day: GameDayProgress, number: int) -> None:
        monkey = replace(self.monkey_of(step), waiver=day.waiver)
        engine = self.engine
        if day.dry_run:
            engine = replace(engine, context=self._rehearsal.context_for_step(engine.context))
        found = find_candidates(engine.context, monkey, named=step.target)
        run = engine.new_run(monkey, self.clock.now())
        self._runs.append(run.id)
        self.log.start_step(day, number, run.id)
        fired = engine.fire_among(found, monkey, run)
        if day.dry_run:
            injects_nothing = monkey.dry_run or monkey.only_checks  # not even in the real game day
            self._rehearsal.count(step, () if injects_nothing else fired.taken, run, engine.context.clock.now())
        self.log.record_all_injected(day, number)

    def withdraw(self) -> None:
        """Do nothing, because a step in this process has no request, and ``revert`` stops its run."""

    def inject_approved(self) -> None:
        if self.clock.monotonic() - self._last_approval_check >= APPROVALS_INTERVAL:
            self._last_approval_check = self.clock.monotonic()
            with suppress(LedgerError):  # the game day's next read waits for the ledger
                self.approvals()

    def revert(self, runs: list[str], why: Reason) -> list[str]:
        for run in runs:
            self.fault_holder.end(run, why)
        wait_until(self.clock, lambda: not self._held(runs), LONGEST_WAIT)
        while any(map(self.fault_holder.active.is_paused, runs)):  # exiting now would cut the callers' connections
            wait_until(self.clock, lambda: not self._held(runs), LONGEST_WAIT)
        return self._held(runs)

    def abandon(self, why: Reason) -> bool:
        return bool(self.revert(self._runs, why))

    def _held(self, runs: list[str]) -> list[str]:
        return sorted({run for run in runs if self.fault_holder.active.held(run)})


class AgentExecutor(Struct):
    """Delegates each step to the running agent.

    ``attendance`` names the lock, if any, that this process must hold for a step's faults to continue, and
    ``release_lock`` releases it.
    """

    context: Context
    agent: AgentClient
    log: GameDayLog
    watch: AgentWatch
    attendance: RequestData
    release_lock: Callable[[], None]
    _interrupted: threading.Event = field(default_factory=threading.Event)
    _is_cut_off: bool = False

    def run_step(self, step: Step, day: GameDayProgress, number: int) -> None:
        self.log.start_step(day, number)
        reason = f"step {number} of {day.id}"
        details = RequestData(only=step.target, reason=reason, step=step.json(), day=day.id, number=number)
        request = RunRequest.once(step.entry, details | RequestData(waiver=day.waiver) | self.attendance)
        self._interrupted.clear()
        self._is_cut_off = False
        with sending(self.context, self.agent, request) as sent:
            sent.wait_until_begun(self._interrupted)
            wait_until(self.agent.clock, lambda: self._is_cut_off or sent.is_answered(), LONGEST_WAIT)
        if not any(self.log.ledger.query(run=sent.run, phase=Phase.FIRED)):
            errors = (FailureData.of(event).error for event in self.log.ledger.query(run=sent.run, phase=Phase.FAILED))
            error = next(errors, "see the agent's log")
            raise PlatformError(f"the run did not start: {error}")

    def withdraw(self) -> None:
        self._interrupted.set()

    def inject_approved(self) -> None:
        """Check that an agent is still running.

        There is nothing to inject here, because the agent injects each fault itself once the fault is approved.
        """
        self.watch.check()

    def revert(self, runs: list[str], why: Reason) -> list[str]:
        try:
            for run in runs:
                self.agent.request("revert", details=RequestData(run=run, by_game_day=True, coded_reason=why))
        except LedgerError:
            # The agent cannot respond either. Stop waiting for it, so that the game day ends and releases its lock.
            self._is_cut_off = self._interrupted.is_set()
            raise
        wait_until(self.agent.clock, lambda: not self._held(runs), LONGEST_WAIT)
        return self._held(runs)

    def abandon(self, _why: Reason, /) -> bool:
        self._interrupted.set()
        self._is_cut_off = True
        self.release_lock()
        return True  # only the ledger shows what the agent has reverted

    def _held(self, runs: list[str]) -> list[str]:
        """Return the runs in ``runs`` that still have active, revertible faults."""
        active = [event for event, phase in self.log.ledger.open_faults() if phase is not Phase.RESTORED]
        return sorted({event.run for event in active if IntentData.of(event).is_held} & set(runs))
