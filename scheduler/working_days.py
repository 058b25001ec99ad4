"""Calendar arithmetic for fault limits: working days, cooldowns, and rates such as one fault every three days."""

import re
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from fractions import Fraction
from math import ceil
from zoneinfo import ZoneInfo

from simian_army.core.util.errors import CalendarError
from simian_army.core.util.text import quoted
from simian_army.core.util.values import Value
from simian_army.scheduler.local_time import DAY, to_latest

MON_TO_FRI = frozenset(range(5))
MAX_DAYS = 366
"""The largest number of days that simian.yaml accepts as the time between faults, or as the period of a rate limit.

Anything rarer than once a year is as good as never, for which a rate of 0 exists.
"""

MAX_WORKING_DAYS = 60
"""The longest cooldown in working days, which is about a quarter. The days are counted one by one for each check."""

MAX_DAYS_OFF = 400  # after more than a year of consecutive days off, assume that the calendar has no working days


class Rate(Value):
    """A rate limit that allows at most ``limit`` faults in any sliding window of length ``period``.

    The window includes its start but not its end.
    """

    limit: int
    period: timedelta

    @classmethod
    def parse(cls, value: object) -> Rate:
        """Parse a number of faults per day.

        ``20`` allows 20 per day and ``0`` allows none. ``1/3`` allows one fault in any 3 days, and ``0.25`` allows one
        in any 4 days. The number of days is rounded up.

        Raises:
            ValueError: the value is not a valid rate.
        """
        per_day = _parse_fraction(value)
        if per_day is None or (per_day > 1 and per_day.denominator != 1):
            raise ValueError(
                f"{quoted(value)} is not a valid rate: "
                "use a whole number, or a fraction such as 1/3 (once every 3 days)"
            )
        if per_day.denominator == 1:
            return cls(int(per_day), DAY)
        days = ceil(1 / per_day)
        if days > MAX_DAYS:
            raise ValueError(
                f"{quoted(value)} is below the minimum rate of one fault every {MAX_DAYS} days; use 0 to disable faults"
            )
        return cls(1, days * DAY)


def _parse_fraction(value: object) -> Fraction | None:
    text = "" if isinstance(value, bool) else str(value).strip()
    if not re.fullmatch(r"\d{1,9}(?:\.\d{1,9}| ?/ ?\d{1,9})?", text):
        return None
    try:
        return Fraction(text.replace(" ", ""))
    except ZeroDivisionError:
        return None


class WorkingDays(Value):
    """A minimum gap of ``count`` working days between faults.

    For example, a one-day gap that starts at 14:00 on a working day ends at 14:00 on the next working day.
    """

    count: int

    @classmethod
    def parse(cls, text: str) -> WorkingDays | None:
        """Parse text such as ``2 working days``, or return None if it has a different form.

        Raises:
            ValueError: the number is not between 1 and 60.
        """
        match = re.fullmatch(r"(\d{1,4}) work(?:ing )?days?", text.strip())
        if match is None:
            return None
        count = int(match[1])
        if not 1 <= count <= MAX_WORKING_DAYS:
            raise ValueError(
                f"{quoted(text)} is out of range: use 1 to {MAX_WORKING_DAYS} working days, or 0s for no cooldown"
            )
        return cls(count)

    def __str__(self) -> str:
        return f"{self.count} working day{'s' if self.count > 1 else ''}"


class WholeDays(Value):
    """A minimum gap between faults, measured in whole days and ending at midnight.

    For example, with a ``count`` of 2, a fault at any time on Monday blocks further faults until 00:00 on Wednesday. If
    ``working`` is true, only working days are counted.
    """

    count: int
    working: bool = True

    @classmethod
    def parse(cls, value: object) -> WholeDays:
        """Parse ``5 working days``, ``5 days`` or ``5d``.

        Raises:
            ValueError: the value is not in one of these formats, or the number is not between 1 and 366.
        """
        match = re.fullmatch(r"(\d{1,4}) ?(?:(work(?:ing )?days?)|d(?:ays?)?)", str(value).strip())
        if match is None or not 1 <= int(match[1]) <= MAX_DAYS:
            raise ValueError(
                f"{quoted(value)} is not a valid period: "
                "use a value such as `5 working days`, or `5d` for calendar days"
            )
        return cls(int(match[1]), working=bool(match[2]))

    def __str__(self) -> str:
        return f"{self.count} {'working ' if self.working else ''}day{'s' if self.count > 1 else ''}"


Gap = timedelta | WorkingDays | WholeDays
"""The minimum time between the starts of two faults."""


def _no_holidays(_: date) -> bool:
    return False


class WorkingWeek(Value):
    """A calendar of working days in the time zone ``zone``.

    A day is a working day if it is listed in ``weekdays`` (0 is Monday) and is not a holiday.

    Every method except ``may_be_working_day`` and ``look_back`` raises ``CalendarError`` if the holiday dates are
    unavailable.
    """

    zone: ZoneInfo
    is_holiday: Callable[[date], bool] = _no_holidays
    weekdays: frozenset[int] = MON_TO_FRI

    def is_working_day(self, day: date) -> bool:
        """Return whether ``day`` is a working day."""
        return day.weekday() in self.weekdays and not self.is_holiday(day)

    def may_be_working_day(self, day: date) -> bool:
        """Return whether ``day`` is a working day, ignoring holidays if the holiday calendar is unavailable."""
        try:
            return self.is_working_day(day)
        except CalendarError:
            return day.weekday() in self.weekdays

    def end_of_gap(self, start: datetime, gap: Gap) -> datetime | None:
        """Return when the next fault is allowed, given a fault at ``start`` and a minimum ``gap`` between faults.

        If the gap is in working days and ``start`` is on a day off, counting begins at the start of the next working
        day. If the resulting local time occurs twice because daylight saving time ends, the second occurrence is used.
        Return None if no later working day is found.
        """
        if isinstance(gap, timedelta):
            return start + gap
        local_start = start.astimezone(self.zone)
        if isinstance(gap, WholeDays):
            return self._end_of_whole_days(local_start.date(), gap)

        first_day = self._next_working_day(local_start.date())
        if first_day is None:
            return None
        last_day = self._add_working_days(first_day, gap.count)
        if last_day is None:
            return None

        started_on_working_day = first_day == local_start.date()
        time_of_day = local_start.time().replace(fold=0) if started_on_working_day else time()
        return to_latest(last_day, time_of_day, self.zone)

    def look_back(self, now: datetime, gap: Gap) -> datetime:
        """Return the earliest time to include when searching past faults for a cooldown check.

        ``gap`` is the length of the cooldown. Any fault that started before the returned time is too old to matter.
        """
        if isinstance(gap, timedelta):
            return now - gap
        if isinstance(gap, WholeDays) and not gap.working:
            return now - (gap.count + 1) * DAY
        day = now.astimezone(self.zone).date()
        days_left = gap.count + 1
        days_off = 0
        while days_left and days_off < MAX_DAYS_OFF:
            if self._is_surely_working_day(day):
                days_left = days_left - 1
                days_off = 0
            else:
                days_off += 1
            day -= DAY
        return to_latest(day, time(), self.zone)

    def _end_of_whole_days(self, start: date, gap: WholeDays) -> datetime | None:
        last_day = self._add_working_days(start, gap.count) if gap.working else start + gap.count * DAY
        return to_latest(last_day, time(), self.zone) if last_day else None

    def _add_working_days(self, day: date, count: int) -> date | None:
        """Return the date ``count`` working days after ``day``, or None if there are not that many."""
        for _ in range(count):
            next_day = self._next_working_day(day + DAY)
            if next_day is None:
                return None
            day = next_day
        return day

    def _next_working_day(self, day: date) -> date | None:
        """Return the first working day on or after ``day``."""
        days = (day + number * DAY for number in range(MAX_DAYS_OFF))
        return next((candidate for candidate in days if self.is_working_day(candidate)), None)

    def _is_surely_working_day(self, day: date) -> bool:
        try:
            return self.is_working_day(day)
        except CalendarError:
            return False
