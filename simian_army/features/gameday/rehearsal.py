"""Check each step of a dry run as if the earlier steps had taken place."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from msgspec import Struct, field

from simian_army.agent.game_day_steps import Step
from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase, Run
from simian_army.core.util.values import replace
from simian_army.engine.context import EngineContext
from simian_army.engine.model import CheckedFault
from simian_army.forecast.ledger import WHOLE, attempt_of
from simian_army.forecast.one_run import FrozenClock


class Rehearsal(Struct):
    """The faults that a dry run would have injected so far, each with its end, and the time that it has skipped.

    Recoveries and ``pause: ask`` count as taking no time, so that no step depends on a delay that may not happen.
    """

    skipped: timedelta = timedelta(0)
    faults: list[tuple[Attempt, datetime]] = field(default_factory=list)

    def context_for_step(self, context: EngineContext) -> EngineContext:
        """Return a context whose guards see the next step's time, and the faults of the earlier steps."""
        now = context.clock.now() + self.skipped
        assumed = [
            attempt if now < end else replace(attempt, phase=Phase.REVERTED, open=False) for attempt, end in self.faults
        ]
        return replace(context, clock=FrozenClock(now), assumed_faults=assumed)

    def count(self, step: Step, allowed: Sequence[CheckedFault], run: Run, now: datetime) -> None:
        """Add the faults that a step would inject at ``now``, and skip its hold and pause."""
        for checked in allowed:
            attempt = replace(attempt_of(run, checked.fault, now), is_rehearsed=True)
            recovery = WHOLE if step.overlap else timedelta(0)  # otherwise, the next step waits for the recovery
            self.faults.append((attempt, now + (checked.fault.hold or recovery)))
            for caller in checked.also_disrupts:  # a restart starts the caller's cooldown
                self.faults.append((replace(attempt, group=caller, is_restart=True), now))
        if not step.overlap:
            self.skipped += max((checked.fault.hold for checked in allowed), default=timedelta(0))
        self.skipped += step.pause
