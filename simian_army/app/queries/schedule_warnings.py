"""Find schedules that are valid, but never inject a fault or do not keep their interval."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime, time, timedelta
from typing import TYPE_CHECKING, NamedTuple
from zoneinfo import ZoneInfo

from simian_army.app.blackouts import fixed_windows
from simian_army.app.limits import working_week
from simian_army.app.monkeys import blackouts_of, schedule_of
from simian_army.core.util.errors import CalendarError
from simian_army.core.util.text import span
from simian_army.scheduler.calendars.blackout_windows import BlackoutWindow, free_from_all
from simian_army.scheduler.fire_times import FIRST_DAY, IntervalSchedule, fires_on, upcoming
from simian_army.scheduler.local_time import DAY
from simian_army.scheduler.monkeys import first_run_outside

if TYPE_CHECKING:
    from simian_army.app.context import Context
    from simian_army.config.monkey_section import MonkeySection
    from simian_army.config.schema import Settings

MINUTE = timedelta(minutes=1)
UNITS = {timedelta(hours=1): "h", MINUTE: "m", timedelta(seconds=1): "s"}


class ScheduleWarning(NamedTuple):
    """A problem with the schedule at the configuration key ``key``."""

    key: str
    problem: str
    suggestion: str


def schedule_warnings(
    settings: Settings, blackouts: Sequence[BlackoutWindow], now: datetime
) -> Iterator[ScheduleWarning]:
    """Yield a warning for each schedule that lies entirely within ``blackouts``, or does not keep its interval."""
    for number, monkey in enumerate(settings.monkeys):
        key = f"monkeys[{number}].schedule"
        if fix := _blackout_fix(settings, monkey, blackouts, now):
            problem = f"{monkey.name} never injects a fault, because all its runs fall within `safety.blackouts`"
            yield ScheduleWarning(key, problem, fix)
        yield from _about_interval(key, monkey)


def schedule_fixes(context: Context) -> dict[str, str]:
    """Return a suggested fix for each monkey whose runs all fall within blackouts, by name."""
    settings = context.loaded.settings
    blackouts = fixed_windows(context.loaded, context.clock)
    now = context.clock.now()
    return {each.name: fix for each in settings.monkeys if (fix := _blackout_fix(settings, each, blackouts, now))}


def _blackout_fix(settings: Settings, monkey: MonkeySection, blackouts: Sequence[BlackoutWindow], now: datetime) -> str:
    """Return how to move a monkey's runs out of the blackouts, or "" if any run is already outside them."""
    windows = blackouts_of(monkey, blackouts)
    if not windows:
        return ""
    zone = ZoneInfo(settings.timezone)
    schedule = schedule_of(monkey.schedule, working_week(settings))
    if monkey.schedule.after:  # a rollout can trigger a run in any minute of the window
        schedule = IntervalSchedule(MINUTE, monkey.schedule.between)
    with suppress(CalendarError):  # the blackout guard reports unreadable calendars
        first = next(upcoming(schedule, now, zone, monkey.name), None)
        if first is None or first_run_outside(windows, schedule, now, zone, monkey.name):
            return ""
        free = free_from_all(windows, first, zone)
        if free is None:
            return "shorten or remove the blackouts, which leave no time for any schedule"
        keys = "`between`" if monkey.schedule.after else "`between` or `cron`"
        return (
            f"use {keys} to move the runs from {first.astimezone(zone):%a %H:%M} to a time outside the blackouts, "
            f"such as {free.astimezone(zone):%a %H:%M}"
        )
    return ""


def _about_interval(key: str, monkey: MonkeySection) -> Iterator[ScheduleWarning]:
    """Yield a warning if restarting the schedule at midnight changes the time between two runs."""
    every = monkey.schedule.every
    between = monkey.schedule.between
    if every is None or every > DAY or not DAY % every:
        return
    runs = list(fires_on(IntervalSchedule(every, between), FIRST_DAY, ZoneInfo("UTC"), ""))
    if len(runs) == 1:
        effect = f"{monkey.name} runs once a day, at {runs[0]:%H:%M}"
    elif between is None or between.start > between.end > time(0):  # runs continue across midnight
        effect = f"{monkey.name} runs at {runs[-1]:%H:%M}, and again {span(runs[0] + DAY - runs[-1])} later"
    else:
        return
    yield ScheduleWarning(
        key,
        f"the interval of {span(every)} restarts at midnight, so {effect}",
        f"use an interval that divides 24h evenly, such as `every: {_divisor_below(every)}`",
    )


def _divisor_below(every: timedelta) -> str:
    """Return the longest round interval up to ``every`` that divides a day evenly, such as ``12h``."""
    unit = next(unit for unit in UNITS if unit <= every)
    return next(f"{count}{UNITS[unit]}" for count in range(every // unit, 0, -1) if not DAY % (count * unit))
