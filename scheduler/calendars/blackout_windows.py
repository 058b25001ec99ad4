"""Blackout windows: periods during which no fault may start.

A window combines weekdays, a daily time range, dates, holidays and calendars. If some of this data is unavailable, for
example because a calendar server is down, ``covers`` uses the rest. It raises ``CalendarError`` only if the result
depends on the missing data.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import date, datetime, timedelta
from functools import partial
from typing import Protocol
from zoneinfo import ZoneInfo

from simian_army.core.util.errors import CalendarError
from simian_army.core.util.values import Value
from simian_army.scheduler.calendars.holidays import DaySet
from simian_army.scheduler.local_time import DAY, next_local_change, round_up_to_minute
from simian_army.scheduler.windows import WEEKDAYS, DailyWindow, DateRange

LOOK_AHEAD = timedelta(days=400)
"""How far ahead to search for the end of a blackout. This is over a year, so it includes the end of a yearly window."""


class BlackoutTimes(Protocol):
    """A source of blackout periods: a window, a named calendar or an iCalendar feed.

    Any method may raise CalendarError if it cannot determine whether ``moment`` is covered.
    """

    def covers(self, moment: datetime, zone: ZoneInfo) -> bool:
        """Return whether the timezone-aware ``moment`` falls within a blackout period.

        Local times are interpreted in ``zone``, unless the source has its own time zone.
        """
        ...

    def free_from(self, moment: datetime, zone: ZoneInfo) -> datetime | None:
        """Return the first time at or after ``moment`` with no blackout, or None if there is none within 400 days.

        If the result is later than ``moment``, it is rounded up to a whole minute.
        """
        ...

    def describe(self, moment: datetime, zone: ZoneInfo) -> str:
        """Describe this window or calendar for use in messages, including the blackout that is active at ``moment``."""
        ...


class BlackoutWindow(Value):
    """A blackout window: a period during which no faults may be injected.

    The window is in effect whenever all of the conditions below are met.

    A daily window that spans midnight belongs to the day on which it starts.

    Args:
        weekdays: the days of the week, where 0 is Monday; empty means all.
        dates: date ranges, at least one of which must contain the day; empty means all dates.
        days: sets of dates, such as public holidays; the local date must be in every set.
        calendars: blackout calendars; each must have a blackout at the time being checked.
        zone: the window's time zone, which overrides the one that callers pass.
        monkeys: the monkeys that the window applies to; empty means all.
    """

    weekdays: frozenset[int] = frozenset()
    daily: DailyWindow | None = None
    dates: tuple[DateRange, ...] = ()
    days: tuple[DaySet, ...] = ()
    calendars: tuple[BlackoutTimes, ...] = ()
    zone: ZoneInfo | None = None
    monkeys: frozenset[str] = frozenset()

    @property
    def is_weekly(self) -> bool:
        """True if the window has no condition besides ``daily`` and ``weekdays``, as office hours do."""
        return not (self.dates or self.days or self.calendars or self.monkeys)

    def applies_to(self, monkey: str) -> bool:
        """Return whether the window applies to the named monkey."""
        return not self.monkeys or monkey in self.monkeys

    def covers(self, moment: datetime, zone: ZoneInfo) -> bool:
        zone = self.zone or zone
        start_day = self._start_day(moment.astimezone(zone))
        if start_day is None:  # outside the daily time range
            return False

        conditions = [partial(self._is_on, start_day)]
        conditions += [partial(calendar.covers, moment, zone) for calendar in self.calendars]
        return _all_true(conditions)

    def free_from(self, moment: datetime, zone: ZoneInfo) -> datetime | None:
        zone = self.zone or zone
        candidate = moment
        while candidate <= moment + LOOK_AHEAD:
            if not self.covers(candidate, zone):
                return candidate
            next_change = min(self._possible_ends(candidate, zone), default=None)
            if next_change is None:
                return None
            candidate = round_up_to_minute(next_change)
        return None

    def describe(self, moment: datetime, zone: ZoneInfo) -> str:
        zone = self.zone or zone
        local = moment.astimezone(zone)
        return self._format(
            [self._describe_days(days, local) for days in self.days],
            [calendar.describe(moment, zone) for calendar in self.calendars],
        )

    def __str__(self) -> str:
        """Format the window as it is written in the configuration."""
        return self._format([str(days) for days in self.days], [str(calendar) for calendar in self.calendars])

    def _format(self, days: Sequence[str], calendars: Sequence[str]) -> str:
        weekdays = ",".join(WEEKDAYS[day] for day in sorted(self.weekdays))
        zone = f"in {self.zone}" if self.zone else ""
        dates = ",".join(map(str, self.dates))
        return " ".join(str(part) for part in (weekdays, self.daily, dates, *days, *calendars, zone) if part)

    def _describe_days(self, days: DaySet, local: datetime) -> str:
        """Describe a set of days, and name the current one if it has a name, such as a holiday's."""
        start_day = self._start_day(local)
        if start_day is None or not days.has(start_day):
            return str(days)
        name = days.name_of(start_day)
        return f"{days} ({name})" if name else str(days)

    def _start_day(self, local: datetime) -> date | None:
        """Return the date on which the current occurrence of the daily time range began.

        For example, at 01:00 on Tuesday, the range 22:00-06:00 began on Monday. Return None if the local time is
        outside the range.
        """
        today = local.date()
        now = local.time()
        daily = self.daily
        if daily is None:
            return today
        if not daily.over_midnight:
            return today if daily.start <= now < daily.end else None
        if now >= daily.start:
            return today
        if now < daily.end:
            return today - DAY
        return None

    def _is_on(self, day: date) -> bool:
        """Return whether ``day`` meets the window's conditions on dates, weekdays and sets of days."""
        if self.dates and not any(dates.first <= day <= dates.last for dates in self.dates):
            return False
        if self.weekdays and day.weekday() not in self.weekdays:
            return False
        return _all_true([partial(days.has, day) for days in self.days])

    def _possible_ends(self, moment: datetime, zone: ZoneInfo) -> Iterator[datetime]:
        """Yield the times after ``moment`` at which the blackout might end, such as midnight or the end of an event.

        The blackout lasts at least until the earliest of these times.
        """
        depends_on_local_time = self.weekdays or self.daily or self.dates or self.days
        if depends_on_local_time or not self.calendars:
            daily_boundaries = (self.daily.start, self.daily.end) if self.daily else ()
            yield next_local_change(moment, zone, daily_boundaries)
        for calendar in self.calendars:
            if end := calendar.free_from(moment, zone):
                yield end


class NamedCalendar(Value):
    """A named set of blackout windows from the ``calendars`` section. It is active whenever any of its windows is."""

    name: str
    windows: tuple[BlackoutTimes, ...]

    def covers(self, moment: datetime, zone: ZoneInfo) -> bool:
        return any_covers(self.windows, moment, zone)

    def free_from(self, moment: datetime, zone: ZoneInfo) -> datetime | None:
        return free_from_all(self.windows, moment, zone)

    def describe(self, moment: datetime, zone: ZoneInfo) -> str:
        windows = covering_windows(self.windows, moment, zone)
        covering = ", ".join(window.describe(moment, zone) for window in windows)
        return f"{self} ({covering})" if covering else str(self)

    def __str__(self) -> str:
        return f"calendar {self.name}"


def any_covers(windows: Sequence[BlackoutTimes], moment: datetime, zone: ZoneInfo) -> bool:
    """Return whether any of the windows covers ``moment``.

    Raises:
        CalendarError: a window could not be evaluated, and none of the others covers ``moment``.
    """
    return _any_true([partial(window.covers, moment, zone) for window in windows])


def covering_windows[Window: BlackoutTimes](
    windows: Iterable[Window], moment: datetime, zone: ZoneInfo
) -> tuple[Window, ...]:
    """Return the windows that cover ``moment``, skipping any that cannot be evaluated."""

    def covers(window: Window) -> bool:
        try:
            return window.covers(moment, zone)
        except CalendarError:
            return False

    return tuple(window for window in windows if covers(window))


def free_from_all(windows: Sequence[BlackoutTimes], moment: datetime, zone: ZoneInfo) -> datetime | None:
    """Return the first time at or after ``moment`` that no window covers, or None if there is none within 400 days.

    Raises:
        CalendarError: a window could not be evaluated.
    """
    candidate = moment
    while covering := [window for window in windows if window.covers(candidate, zone)]:
        ends = [window.free_from(candidate, zone) for window in covering]
        if None in ends:  # a window has no end in sight
            return None
        candidate = max(filter(None, ends))  # another window may cover this moment, so check again
        if candidate > moment + LOOK_AHEAD:
            return None
    return candidate


def _all_true(conditions: Iterable[Callable[[], bool]]) -> bool:
    """Return whether all conditions are true.

    If a condition raises ``CalendarError``, the error propagates unless another condition is false.
    """
    return not _any_is(conditions, value=False)


def _any_true(conditions: Iterable[Callable[[], bool]]) -> bool:
    """Return whether any condition is true.

    A ``CalendarError`` from one condition is re-raised only if no other condition is true.
    """
    return _any_is(conditions, value=True)


def _any_is(conditions: Iterable[Callable[[], bool]], *, value: bool) -> bool:
    unknown: CalendarError | None = None
    for condition in conditions:
        try:
            if condition() is value:
                return True
        except CalendarError as error:
            unknown = unknown or error
    if unknown:
        raise unknown
    return False
