"""Follow a game day's ledger events for display, whether this process runs the game day or only watches it."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.game_days import GameDayData, PlannedStep
from simian_army.core.util.text import span
from simian_army.features.gameday.log import GameDayLog
from simian_army.results.runs.current_waits import Wait
from simian_army.results.runs.game_day_progress import FOR_TIME, STEP_STARTED, GameDayProgress
from simian_army.results.runs.view import view_run


class Follower(Struct):
    """Follows the events of one game day.

    ``day`` is the game day's state as of the last call to ``news``, and ``_read`` is the last ledger row that was read.
    ``runs`` holds the events of each run, and ``latest`` holds the run ID of each step's most recent attempt.
    """

    log: GameDayLog
    day: GameDayProgress
    runs: dict[str, list[AuditEvent]] = field(default_factory=dict)
    latest: dict[int, str] = field(default_factory=dict)
    _read: int = 0

    def news(self) -> Iterator[AuditEvent]:
        """Yield any new events from the game day and its runs, in ledger order.

        Raises:
            LedgerError: the ledger cannot be read; no events are lost, because the next call yields them.
        """
        ledger = self.log.ledger
        last_row = self.log.ledger.last_seq()
        if last_row == self._read:
            return
        # Stop at `last_row`: rows written during these queries are left for the next call, so none is yielded twice.
        own = [event for event in ledger.query(run=self.day.id, phase=Phase.GAMEDAY) if event.seq <= last_row]
        day = self.log.replay(own)
        numbers = {run: step.number for step in day.steps.values() for each in step.tries for run in each.runs}
        events = [*own, *(event for run in numbers for event in ledger.query(run=run, after=self._read))]
        news = sorted((event for event in events if self._read < event.seq <= last_row), key=lambda event: event.seq)
        self.day = day
        self._read = last_row
        for event in news:
            if event.run in numbers:
                self.runs.setdefault(event.run, []).append(event)
                self.latest[numbers[event.run]] = event.run
            elif GameDayData.of(event).what == STEP_STARTED:
                self.latest.pop(GameDayData.of(event).number, None)
            yield event

    def waiting(self, now: datetime) -> tuple[Wait | None, str, str]:
        """Return the data for the game day's countdown display, as ``(wait, long_text, short_text)``.

        ``wait`` is what the game day is waiting for, such as the end of a pause. It is None if the game day is not
        waiting, or is waiting for a user. ``long_text`` and ``short_text`` both describe what happens next.
        """
        day = self.day
        if day.wait and day.next_step:
            return Wait("pause", day.wait.until) if day.wait.what == FOR_TIME else None, *self._next_step()
        running = [step for _, step in sorted(day.steps.items()) if step.is_running]
        if day.result or not running:
            return None, "", ""
        step = next((step for step in running if not day.planned[step.number - 1].overlap), running[0])
        view = view_run(self.runs.get(step.run, ()), now, is_led=None)
        return view.wait if view.record.injected else None, *self._next()

    def _next(self) -> tuple[str, str]:
        day = self.day
        if not day.next_step:
            return "the end", ""
        before = day.planned[day.next_step - 2] if day.next_step > 1 else PlannedStep()
        if day.held_because or before.ask:
            return "waiting for confirmation", ""
        if before.pause:
            return f"a pause of {span(timedelta(seconds=before.pause))}", ""
        return self._next_step()

    def _next_step(self) -> tuple[str, str]:
        return self.day.title(self.day.next_step), f"step {self.day.next_step}"
