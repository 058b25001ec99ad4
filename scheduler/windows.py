"""Parse the weekdays, daily windows and date ranges used in simian.yaml."""

import re
from datetime import date, time, timedelta

from simian_army.core.util.text import quoted, suggest, typed
from simian_army.core.util.values import Value

WEEKDAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
_LONG_WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
MONTHS = (
    *("january", "february", "march", "april", "may", "june"),
    *("july", "august", "september", "october", "november", "december"),
)
QUARTER = 15  # minutes
_SHORTEST = 3  # the shortest prefix that identifies a weekday or a month


def ends_of(text: str, separator: str = "..") -> list[str]:
    """Split ``a..b``, ``a - b`` or ``a to b`` into its two ends. A single value gives a one-item list."""
    return [end.strip() for end in re.split(rf" (?:-|to) |{re.escape(separator)}", typed(text), maxsplit=1)]


def parse_weekdays(text: str) -> frozenset[int]:
    """Parse a weekday or a range such as ``mon-fri``. A range may wrap around the end of the week.

    Raises:
        ValueError: the text is not a weekday or a range of weekdays.
    """
    ends = [parse_weekday(end) for end in ends_of(text, "-")]
    first = ends[0]
    last = ends[-1]
    day_count = (last - first) % len(WEEKDAYS) + 1
    return frozenset((first + offset) % len(WEEKDAYS) for offset in range(day_count))


def parse_weekday(text: str) -> int:
    """Parse a weekday name such as ``mon``, ``Monday`` or ``Mondays`` into a number from 0 (Monday) to 6 (Sunday).

    Raises:
        ValueError: the text is not a weekday name; the message suggests the closest match.
    """
    name = text.strip().lower()
    for number, day in enumerate(_LONG_WEEKDAYS):
        if len(name) >= _SHORTEST and f"{day}s".startswith(name):
            return number

    message = f"{quoted(text)} is not a day of the week (mon, tue, wed, thu, fri, sat or sun)"
    # "weekend" and "weekdays" are not accepted, because their meaning differs between countries.
    if name.startswith("week"):
        message += "; use a range such as mon-fri or sat-sun"
    elif name.isalpha() and (hint := suggest(name[:_SHORTEST], WEEKDAYS)):  # mon#1 does not mean mon
        message += f"; {hint}"
    raise ValueError(message)


def parse_month(text: str) -> int:
    """Parse a month name such as ``Dec`` or ``december`` into a number from 1 to 12. Return 0 for any other text."""
    name = text.lower()
    if len(name) < _SHORTEST:
        return 0
    for number, month in enumerate(MONTHS, start=1):
        if month.startswith(name):
            return number
    return 0


class DailyWindow(Value):
    """A daily range of local time, from ``start`` up to but excluding ``end``. It may span midnight.

    When the clocks go back, the range covers a repeated hour both times.
    """

    start: time
    end: time

    @classmethod
    def parse(cls, text: str) -> DailyWindow:
        """Parse a window such as ``17:00-09:00`` or ``22:00-24:00``.

        Raises:
            ValueError: the text is not a valid ``HH:MM-HH:MM`` range, or its start and end times are equal.
        """
        try:
            start, end = ends_of(text, "-")
            window = cls(_parse_time(start), _parse_time("00:00" if end == "24:00" else end))
        except ValueError as error:
            raise ValueError(
                f"{quoted(text)} is not a valid daily window: use HH:MM-HH:MM, for example 17:00-09:00"
            ) from error
        if window.start == window.end:
            raise ValueError(f"{quoted(text)} has the same start and end time; to cover the whole day, omit the window")
        return window

    @property
    def over_midnight(self) -> bool:
        """True if the window spans midnight."""
        return self.end < self.start

    @property
    def meant_end(self) -> str:
        """The end time that the user probably meant, such as ``14:00`` for a window that ends at 13:59.

        Users who write 13:59 rarely realise that the end is exclusive. The result is empty unless the window ends one
        minute before a quarter hour.
        """
        hours, minutes = divmod(self.end.hour * 60 + self.end.minute + 1, 60)
        return "" if minutes % QUARTER else f"{hours:02}:{minutes:02}"

    def __str__(self) -> str:
        return f"{self.start:%H:%M}-{self.end:%H:%M}"


class DateRange(Value):
    """An inclusive range of local dates."""

    first: date
    last: date

    @classmethod
    def parse(cls, text: str) -> DateRange:
        """Parse ``2026-12-24``, ``2026-12-20..2027-01-06`` or an ISO week such as ``2026-W52``.

        Raises:
            ValueError: the text is not in one of these formats, or the range ends before it begins.
        """
        ends = ends_of(text)
        try:
            first, _ = _parse_dates(ends[0])
            _, last = _parse_dates(ends[-1])
        except (ValueError, OverflowError) as error:
            hint = "; for a date without a year, use `days`" if re.match(r"\d\d-\d\d\b", ends[0]) else ""
            raise ValueError(
                f"{quoted(text)} is not a valid date or date range: "
                f"use a value such as 2026-12-24 or 2026-12-20..2027-01-06{hint}"
            ) from error
        if last < first:
            raise ValueError(f"the date range {quoted(text)} ends before it starts")
        return cls(first, last)

    def __str__(self) -> str:
        return f"{self.first}" if self.first == self.last else f"{self.first}..{self.last}"


def _parse_dates(text: str) -> tuple[date, date]:
    """Return the first and last day of an ISO date or ISO week."""
    first = date.fromisoformat(text)
    is_week = re.fullmatch(r"\d{4}-?W\d\d", text)
    last = first + timedelta(days=6) if is_week else first
    return first, last


def _parse_time(text: str) -> time:
    match = re.fullmatch(r"([01]?\d|2[0-3]):([0-5]\d)", text)
    if match is None:
        raise ValueError(text)
    return time(int(match[1]), int(match[2]))
