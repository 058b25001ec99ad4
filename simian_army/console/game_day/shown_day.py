"""Load a game day from the ledger for display in the console. The game day may be running in another process."""

from collections.abc import Mapping, Sequence
from datetime import datetime, tzinfo

from simian_army.app.context import Context
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.features.gameday.log import GameDayLog
from simian_army.report.model import InjectedFault
from simian_army.report.runs import read_section
from simian_army.results.runs.game_day_progress import GameDayProgress
from simian_army.results.runs.view import RunView, view_ended_run
from simian_army.results.runs.view_reader import RunViews


class ShownDay(Value):
    """A snapshot of a game day at the time ``now``.

    - ``events``: the game day's own ledger events, including measurements.
    - ``steps``: the view of each step's latest attempt, by number.
    - ``runs``: the events of each run that a step started, by run ID.
    - ``faults``: the faults that each of those runs injected.
    - ``is_led``: whether the process that runs the game day is alive, or None if this console cannot check.
    """

    progress: GameDayProgress
    events: Sequence[AuditEvent]
    steps: Mapping[int, RunView]
    runs: Mapping[str, Sequence[AuditEvent]]
    faults: Mapping[str, Sequence[InjectedFault]]
    is_led: bool | None
    now: datetime
    zone: tzinfo

    @property
    def is_live(self) -> bool:
        """True if the game day has not ended, and the process that runs it is not known to have died."""
        return not self.progress.result and self.is_led is not False

    @property
    def latest(self) -> datetime:
        """The current time if the game day is running; otherwise, the time of its last event.

        The result is never earlier than the last event, even if that was recorded on a machine whose clock is ahead.
        """
        return max(self.now, self.events[-1].at) if self.is_live else self.events[-1].at

    def time(self, moment: datetime) -> str:
        """Format a timestamp as ``HH:MM:SS`` in the fleet's time zone."""
        return format_time(moment, TimeForm.SECOND, zone=self.zone, in_table=True)


def read_day(context: Context, day_id: str, *, is_led: bool | None) -> ShownDay | None:
    """Return the game day with this ID, or None if it does not exist.

    ``is_led`` indicates whether the process that runs the game day is alive, and is None if that is unknown.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    ledger = context.ledger
    events = list(ledger.query(run=day_id))
    if not events or events[0].phase is not Phase.GAMEDAY:
        return None
    day = GameDayLog(ledger, context.event_factory).replay([each for each in events if each.phase is Phase.GAMEDAY])
    ids = (run for step in day.steps.values() for attempt in step.tries for run in attempt.runs)
    runs = {run: found for run in ids if (found := list(ledger.query(run=run)))}
    faults = {
        run: list(map(_without_old_plan, read_section(view_ended_run(found)).faults)) for run, found in runs.items()
    }
    views = RunViews(ledger, context.clock.now(), lambda: is_led or context.is_led())
    steps = {number: views.of_step(day, step) for number, step in day.steps.items()}
    return ShownDay(day, events, steps, runs, faults, is_led, views.now, context.zone)


def _without_old_plan(fault: InjectedFault) -> InjectedFault:
    """Clear a fault's planned end time if the fault is over, so that the timeline does not show it as continuing."""
    return replace(fault, planned_end=None) if fault.ended else fault
