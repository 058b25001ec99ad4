"""Describe the blackout that is in effect, for ``simian status`` and the console."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from simian_army.app.context import Context
from simian_army.app.monkeys import blackouts_of, next_runs
from simian_army.core.util.errors import CalendarError
from simian_army.core.util.text import join_first
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.scheduler.calendars.blackout_windows import BlackoutWindow, any_covers, covering_windows, free_from_all


class CurrentBlackout(Value):
    """The blackout ``windows`` that are in effect.

    - ``until``: when faults are allowed again; None if that is unknown.
    - ``runs``: the next allowed run of each monkey that the blackout stops, soonest first.
    - ``error``: why a calendar could not be read, which counts as a blackout.
    - ``monkeys``: the monkeys that the blackout stops; empty if it stops them all.
    """

    windows: Sequence[str] = ()
    until: datetime | None = None
    runs: Mapping[str, datetime] = {}
    error: str = ""
    monkeys: Sequence[str] = ()

    @property
    def text(self) -> str:
        """The windows and their end, such as ``[sat, sun] until Mon 2027-01-11 09:00 UTC``."""
        if not self.windows:
            return f"faults are denied while a calendar cannot be read: {self.error}"
        end = format_time(self.until, TimeForm.WEEKDAY_MINUTE, round_up=True) if self.until else "further notice"
        return f"{' and '.join(f'[{window}]' for window in self.windows)} until {end}"

    @property
    def next_run_text(self) -> str:
        """The first run that the blackout allows; empty if none is known."""
        if not self.runs:
            return ""
        soonest = min(self.runs.values())
        names = join_first([name for name, at in self.runs.items() if at == soonest], 3)
        return f"{names} at {format_time(soonest, TimeForm.WEEKDAY_MINUTE)}"

    def as_json(self) -> dict[str, Any]:
        """Return the blackout as data for ``--json``."""
        return {"windows": self.windows, "until": self.until, "next_runs": dict(self.runs), "error": self.error}


def read_blackout(context: Context, windows: Sequence[BlackoutWindow]) -> CurrentBlackout | None:
    """Return the blackout that these ``windows`` impose now, or None. This may download their calendars."""
    now = context.clock.now()
    zone = context.zone
    covering = covering_windows(windows, now, zone)
    names = [window.describe(now, zone) for window in covering]
    try:
        if not any_covers(windows, now, zone):
            return None
        until = free_from_all([window for window in windows if not window.monkeys or window in covering], now, zone)
        stopped = {monkey.name for monkey in context.loaded.settings.monkeys if blackouts_of(monkey, covering)}
        runs = {name: at for name, at in next_runs(context, windows).items() if name in stopped}
    except CalendarError as error:
        return CurrentBlackout(names, error=str(error))
    is_for_all = not all(window.monkeys for window in covering)
    return CurrentBlackout(names, until, runs, monkeys=() if is_for_all else sorted(stopped))
