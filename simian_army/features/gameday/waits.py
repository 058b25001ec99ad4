"""Wait between game day steps until a pause ends, a user confirms the next step, or a halt is lifted."""

from contextlib import suppress
from datetime import datetime, timedelta

from msgspec import Struct

from simian_army.core.model.entities import Halt
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.text import span
from simian_army.features.gameday.running_steps import POLL_INTERVAL, Ending, RunningSteps, not_reverted
from simian_army.results.base.result import STUCK
from simian_army.results.runs.game_day_progress import FOR_PERSON, FOR_RESUME, FOR_TIME
from simian_army.results.runs.game_days import CUT_SHORT, HALTED, UNANSWERED

DEFAULT_PATIENCE = timedelta(hours=1)
"""How long a game day waits, by default, for a user to confirm its next step.

This leaves time for a discussion or a break, but a forgotten game day still ends.
"""


class Waiter(Struct):
    """Handles the pauses between game day steps.

    ``patience`` is how long to wait for a user to confirm the next step or lift a halt.
    """

    steps: RunningSteps
    patience: timedelta

    def wait(self) -> Ending | None:
        """Block until the next step may start, or until there are no steps left.

        If the game day cannot continue, return its final state and the reason. Otherwise, return None.
        """
        steps = self.steps
        clock = self.steps.clock
        waited = None
        until = clock.now()
        deadline = 0.0
        while not (problem := self._end_halted()) and (reason := self._reason()):
            day = steps.day
            what, why = reason
            if waited != (what, len(day.orders)):  # a command shows that a person is present, so restart the timeout
                until = self._end_of_pause() if what == FOR_TIME else clock.now() + self.patience
                waited = (what, len(day.orders))
                deadline = clock.monotonic() + (until - clock.now()).total_seconds()
            if (left := deadline - clock.monotonic()) <= 0:
                if what == FOR_TIME:
                    break
                return UNANSWERED, f"step {day.next_step} was not confirmed within {span(self.patience)} ({why})"
            if not day.wait or (day.wait.what, day.wait.why, day.wait.until) != (what, why.text, until):
                steps.log.record_wait(day, what, why.text, until, why.code)
            if clock.wait(steps.stop, min(left, POLL_INTERVAL)):
                return self._stopped(what)
            if problem := self._look_around():
                return problem
        return problem or self._lifted_halt()

    def _halt(self) -> Halt | None:
        """Return the halt (emergency stop) that is keeping the game day waiting, or None.

        A halted game day resumes only when a user lifts the halt and then sends the continue command. An unattended
        game day has no user to do this, so it does not wait unless it was already paused.
        """
        steps = self.steps
        day = self.steps.day
        if day.dry_run or not (steps.is_attended or day.held_because):
            return None
        return steps.halts.in_force(day) or steps.halts.since(day.released_at)

    def _end_halted(self) -> Ending | None:
        """After a halt, end the running steps and revert their faults.

        No fault may stay active while the game day waits to be resumed.
        """
        steps = self.steps
        halted = next((step for step in steps.day.steps.values() if step.is_due and step.state == HALTED), None)
        halt = str(self._halt() or (f"step {halted.number} was halted" if halted else ""))
        if not (halt and steps.running and steps.is_attended):
            return None
        if left := steps.revert(halt):
            return STUCK, f"{not_reverted(left)}; before that, {halt}"
        return next(filter(None, (steps.wait_for_end(number, halt) for number in list(steps.running))), None)

    def _reason(self) -> tuple[str, Reason] | None:
        """Return what the next step is waiting for and why, or None if it can start."""
        day = self.steps.day
        if day.dry_run or not day.next_step:
            return None
        if halt := self._halt():
            if in_force := self.steps.halts.in_force(day):
                return FOR_RESUME, Reason(Code.HALTED, str(in_force), scope=in_force.scope)
            return FOR_PERSON, Reason(Code.OTHER, f"the halt set by {halt.author} was lifted")
        if day.is_released:
            return None
        return (FOR_PERSON, Reason(Code.ON_HOLD, day.held_because)) if day.held_because else self._planned_reason()

    def _planned_reason(self) -> tuple[str, Reason] | None:
        day = self.steps.day
        before = self.steps.day.next_step - 1
        if not before or not day.step(before).started:
            return None
        step = self.steps.plan.steps[before - 1]
        if step.ask:
            return FOR_PERSON, Reason(Code.OTHER, f"step {before} has `pause: ask`")
        return (FOR_TIME, Reason(Code.OTHER, f"a pause of {span(step.pause)}")) if step.pause else None

    def _end_of_pause(self) -> datetime:
        """Return the time at which the pause before the next step ends.

        Resuming an interrupted game day does not restart the pause.
        """
        day = self.steps.day
        before = self.steps.day.next_step - 1
        if day.wait and day.wait.what == FOR_TIME:
            return day.wait.until
        return (day.step(before).ended or self.steps.clock.now()) + self.steps.plan.steps[before - 1].pause

    def _stopped(self, what: str) -> Ending:
        steps = self.steps
        coming = steps.day.next_step
        return (
            steps.stopped(f"during the pause after step {coming - 1}")
            if what == FOR_TIME
            else steps.stopped_before(coming)
        )

    def _look_around(self) -> Ending | None:
        """Check for new commands, steady-state violations and finished steps.

        This is called periodically while the game day waits.
        """
        steps = self.steps
        with suppress(LedgerError):  # keep waiting through a ledger outage; no step starts without the ledger
            steps.refresh()
        if problem := steps.steady_state_problem():
            return problem
        steps.executor.inject_approved()
        return steps.end_those_over()

    def _lifted_halt(self) -> Ending | None:
        """End an unattended game day if a fleet-wide halt was set and then lifted during the wait.

        A game day must not resume automatically after a halt. Return the game day's final state and the reason, or None
        if it can continue. A halt that is still active is ignored here, because the guards enforce it.
        """
        steps = self.steps
        day = self.steps.day
        halt = steps.halts.since(max(day.led_since, day.released_at))
        if not halt or day.dry_run or not day.next_step or steps.halts.in_force(day):
            return None
        return (
            CUT_SHORT,
            f"before step {day.next_step}, the fleet was {halt}. A game day does not resume automatically after a halt",
        )
