"""Build the `blackout` guard from the configured windows and calendars."""

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo

from msgspec import field

from simian_army.app.context import local_ledger_path
from simian_army.config.blackouts import BlackoutSection, shown
from simian_army.core.model.waivers import HOURS, hours_waived_at
from simian_army.core.util.files import beside
from simian_army.core.util.values import Value, replace
from simian_army.safety.blackout import BlackoutGuard
from simian_army.scheduler.calendars.blackout_windows import (
    BlackoutTimes,
    BlackoutWindow,
    NamedCalendar,
    covering_windows,
)
from simian_army.scheduler.calendars.feed import ANSWER_TIMEOUT, CalendarCopy, CalendarFeed, fetcher

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig
    from simian_army.core.util.clock import Clock


def blackout_guard(loaded: LoadedConfig, clock: Clock) -> BlackoutGuard:
    """Return the blackout guard. Calendars are downloaded lazily, when the guard checks its first fault."""
    settings = loaded.settings
    file = local_ledger_path(loaded)
    builder = _WindowBuilder(loaded.file.parent, beside(file, "calendars"), clock)
    for name, sections in settings.calendars.items():
        builder.calendars[name] = NamedCalendar(name, builder.windows(sections))
    windows = builder.windows(settings.safety.blackouts)
    return BlackoutGuard(windows, ZoneInfo(settings.timezone), builder.calendars, HOURS in settings.safety.waivable)


def fixed_windows(loaded: LoadedConfig, clock: Clock) -> tuple[BlackoutWindow, ...]:
    """Return the fleet's blackout windows, except those that require reading or downloading a calendar."""
    builder = _WindowBuilder(loaded.file.parent, loaded.file, clock)
    for name, sections in loaded.settings.calendars.items():
        builder.calendars[name] = NamedCalendar(name, builder.windows([each for each in sections if not each.ical]))
    return builder.windows([each for each in loaded.settings.safety.blackouts if not each.ical])


def is_blackout(guard: BlackoutGuard, clock: Clock) -> bool:
    """Return True if a fleet-wide blackout is in effect, and is not waived for the calling thread's fault.

    Such a blackout ends active faults and stops injections that are in progress.
    """
    windows = [window for window in guard.windows if not window.monkeys]
    now = clock.now()
    return bool(covering_windows(guard.not_waived(windows, hours_waived_at(), now), now, guard.zone))


class _WindowBuilder(Value):
    """Builds blackout windows. Windows with the same calendar share one download.

    ``folder`` is the configuration's directory, and ``copies`` is the cache directory for downloaded calendars.
    """

    folder: Path
    copies: Path
    clock: Clock
    calendars: dict[str, NamedCalendar] = field(default_factory=dict)
    feeds: dict[tuple[object, ...], CalendarFeed] = field(default_factory=dict)

    def windows(self, sections: Sequence[BlackoutSection]) -> tuple[BlackoutWindow, ...]:
        """Convert blackout sections of the configuration to windows.

        A section that lists several time ranges under ``daily`` gets one window for each range.
        """
        return tuple(
            replace(window, daily=daily)
            for section in sections
            for window in [self._without_time_of_day(section)]
            for daily in section.daily or (None,)
        )

    def _without_time_of_day(self, section: BlackoutSection) -> BlackoutWindow:
        calendars: list[BlackoutTimes] = [self._feed(section)] if section.ical else []
        if section.calendar:
            calendars.append(self.calendars[section.calendar])
        holidays = section.holidays.public_holidays if section.holidays else None
        return BlackoutWindow(
            weekdays=section.weekdays,
            dates=section.dates or (),
            days=tuple(days for days in (section.days, holidays) if days),
            calendars=tuple(calendars),
            zone=ZoneInfo(section.zone) if section.zone else None,
            monkeys=frozenset(section.monkeys),
        )

    def _feed(self, section: BlackoutSection) -> CalendarFeed:
        url = section.ical.get_secret_value() if section.ical else ""
        refresh, stale = section.ages
        key = (url, refresh, stale)
        if key not in self.feeds:
            copy = CalendarCopy.for_url(url, self.copies) if section.origin == "url" else None
            fetch = fetcher(url, self.folder, ANSWER_TIMEOUT)
            self.feeds[key] = CalendarFeed(shown(url), fetch, self.clock, refresh, stale, copy)
        return self.feeds[key]
