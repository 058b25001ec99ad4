"""Parse cron expressions and compute the local times at which they fire."""

from datetime import date, time
from itertools import product

from simian_army.core.util.text import check_length, quoted, typed, whole_number
from simian_army.core.util.values import Value
from simian_army.scheduler.windows import parse_month, parse_weekday

SHORT_FORMS = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * sun",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 jan *",
    "@annually": "0 0 1 jan *",
}
"""The shorthands that cron and Chaos Mesh accept in place of the five fields."""

_OCCURRENCES = range(1, 6)  # a month has a weekday at most five times


class Cron(Value):
    """The five fields of a cron expression as sets of numbers. Monday is weekday 0.

    ``weekdays`` has pairs of a weekday and its occurrence in the month, such as ``(0, 1)`` for the first Monday.
    """

    minutes: frozenset[int]
    hours: frozenset[int]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[tuple[int, int]]

    @classmethod
    def parse(cls, text: str) -> Cron:
        """Parse ``minute hour day month weekday``, or one of the ``SHORT_FORMS`` such as ``@daily``.

        Each field is ``*``, a value, ``a-b``, ``*/n``, ``a-b/n`` or a comma-separated list of these. A weekday may also
        be ``mon#1``, the month's first Monday.

        Raises:
            ValueError: a field is invalid, or both a day of the month and a weekday are given.
        """
        check_length(text)
        expression = typed(text)
        fields = SHORT_FORMS.get(expression.lower(), expression).split()
        if len(fields) != 5:
            raise ValueError(
                f"{quoted(text)} must have 5 fields (minute hour day month weekday), but has {len(fields)}"
            )

        minute, hour, day, month, weekday = fields
        if day != "*" and weekday != "*":
            raise ValueError(
                f"{quoted(text)} sets both a day of the month and a weekday, which is ambiguous: set one of them to *. "
                "For the first Monday of each month, use * as the day and mon#1 as the weekday"
            )
        return cls(
            _parse_field(minute, "minute", range(60)),
            _parse_field(hour, "hour", range(24)),
            _parse_field(day, "day", range(1, 32)),
            _parse_field(month, "month", range(1, 13)),
            _parse_weekdays(weekday),
        )

    def times(self, day: date) -> list[time]:
        """Return the local times at which the expression fires on ``day``, in order."""
        occurrence = (day.day - 1) // 7 + 1
        if day.month not in self.months or day.day not in self.days or (day.weekday(), occurrence) not in self.weekdays:
            return []
        return [time(hour, minute) for hour, minute in product(sorted(self.hours), sorted(self.minutes))]


def _parse_weekdays(text: str) -> frozenset[tuple[int, int]]:
    weekdays = set[tuple[int, int]]()
    for part in text.split(","):
        name, marker, number = part.partition("#")
        if not marker:
            weekdays.update(product(_parse_part(part, "weekday", range(7)), _OCCURRENCES))
            continue
        occurrence = whole_number(number)
        if occurrence is None or occurrence not in _OCCURRENCES or not name.isalnum():
            raise ValueError(f"weekday {quoted(part)}: use one day and a number from 1 to 5, such as mon#1")
        weekdays.add((_parse_value(name, "weekday", range(7)), occurrence))
    return frozenset(weekdays)


def _parse_field(text: str, name: str, allowed: range) -> frozenset[int]:
    values: set[int] = set()
    for part in text.split(","):
        values.update(_parse_part(part, name, allowed))
    return frozenset(values)


def _parse_part(part: str, name: str, allowed: range) -> range | list[int]:
    """Parse one item of a comma-separated field, such as ``*/15`` or ``mon-fri``."""
    values, slash, step_text = part.partition("/")
    step = whole_number(step_text) if slash else 1
    if not step:
        raise ValueError(f"{name} {quoted(part)}: the step after / must be a positive integer")
    if values == "*":
        return allowed[::step]

    first_text, dash, last_text = values.partition("-")
    first = _parse_value(first_text, name, allowed)
    if dash:
        last = _parse_value(last_text, name, allowed)
    elif slash:  # 5/15 means every 15, starting at 5
        last = allowed[-1]
    else:
        last = first

    if name == "weekday" and last < first:  # a range that wraps around, such as sat-mon
        last_in_next_week = last + 7
        return [day % 7 for day in range(first, last_in_next_week + 1, step)]
    if last < first:
        raise ValueError(f"{name} range {quoted(part)} ends before it starts")
    return range(first, last + 1, step)


def _parse_value(text: str, name: str, allowed: range) -> int:
    word = text.lower()
    if name == "weekday":
        if word.isdigit():
            raise ValueError(
                f"weekday {quoted(text)}: cron implementations number the days differently; use names such as mon-fri"
            )
        return parse_weekday(word)
    if name == "month" and (month := parse_month(word)):
        return month
    number = whole_number(word)
    if number is None or number not in allowed:
        raise ValueError(f"{name} {quoted(text)} is not between {allowed[0]} and {allowed[-1]}")
    return number
