"""List unfinished game days, and check whether the process that runs each one is still alive."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any

from simian_army.app.day_locks import DayLocks
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import Phase
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value
from simian_army.results.runs.game_day_progress import FOR_TIME, GameDayProgress, read_progress

LONGEST = timedelta(days=7)
"""A game day is considered over once it has had no events for this long."""

RECENT = timedelta(days=1)
"""How long an interrupted game day stays listed."""


class OpenDay(Value):
    """An unfinished game day. ``day.wait`` is why it is waiting, and ``day.leader`` is the process that runs it.

    - ``is_running``: whether the leader is still running, or None if that cannot be determined from this machine.
    - ``last_heard``: the time of the game day's last event.
    - ``step``: the running step, or the next step if none is running.
    - ``since``: when the running step started, or when the previous step ended.
    - ``pause_until``: when the pause before ``step`` ends. None while the step is running or waiting for a person.
    """

    day: GameDayProgress
    is_running: bool | None
    last_heard: datetime
    step: int
    since: datetime
    pause_until: datetime | None = None

    def as_json(self) -> dict[str, Any]:
        """Return the game day's fields for ``--json`` output."""
        day = self.day
        wait = self.day.wait
        about = {"id": day.id, "name": day.name, "file": day.file, "by": day.by, "dry_run": day.dry_run}
        return {
            **about,
            "leader": day.leader,
            "running": self.is_running,
            "step": self.step,
            "of": len(day.planned),
            "since": self.since,
            "pause_until": self.pause_until,
            "waits": wait and {"for": wait.what, "why": wait.why, "until": wait.until},
            "last_heard": self.last_heard,
        }


def open_days(ledger: Ledger, now: datetime, locks: DayLocks) -> Iterator[OpenDay]:
    """Yield the game days that are running or were recently interrupted.

    An interrupted game day is left out if a newer one has been started from the same file.
    """
    events = list(ledger.query(phase=Phase.GAMEDAY, since=now - LONGEST))
    days = read_progress(events)
    latest = {day.file: day.id for day in days}
    for found in days:
        if found.result:
            continue
        # It may have started before the queried period.
        (day,) = read_progress(ledger.query(run=found.id, phase=Phase.GAMEDAY))
        runs = locks.is_kept(day)
        last_heard = max(event.at for event in events if event.run == day.id)
        if runs or (now - last_heard < RECENT and latest[found.file] == day.id):
            yield OpenDay(day, runs, last_heard, *_position(day, last_heard))


def how_to_go_on(day: GameDayProgress) -> str:
    """Return the command that continues a waiting game day.

    The command includes the step number, so it cannot start a later step by mistake.
    """
    return simian("day continue {} --step {}", day.id, str(day.next_step))


def resume_command(day: GameDayProgress) -> str:
    """Return the command that resumes an interrupted game day.

    Return an empty string if the game day is a dry run or was started by a GameDay resource.
    """
    return "" if day.key or day.dry_run else simian("gameday {}", day.file)


def how_to_resume(day: GameDayProgress) -> str:
    """Return a hint on how to resume the game day, to append to a message; empty if no command can resume it."""
    command = resume_command(day)
    return command and f"; run `{command}` to resume it"


def _position(day: GameDayProgress, last_heard: datetime) -> tuple[int, datetime, datetime | None]:
    """Return how far a game day has progressed, as the `OpenDay` fields ``(step, since, pause_until)``."""
    if day.wait and day.next_step:
        return day.next_step, day.wait.since, day.wait.until if day.wait.what == FOR_TIME else None
    if not day.current:
        return day.first, last_heard, None
    last = day.step(day.current)
    if last.ended is None or not day.next_step:
        return last.number, last.started or last_heard, None
    pause = timedelta(seconds=0 if day.is_released else day.planned[last.number - 1].pause)
    return day.next_step, last.ended, last.ended + pause
