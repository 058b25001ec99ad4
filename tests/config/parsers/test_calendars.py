"""Calendar events cover the days that their recurrence rules specify, and overly expensive calendars are rejected."""

from datetime import UTC, date, datetime, time, timedelta
from typing import NamedTuple
from zoneinfo import ZoneInfo

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from simian_army.scheduler.calendars.events import CalendarEvents
from simian_army.scheduler.windows import WEEKDAYS
from tests.config.parsers.texts import changed
from tests.scheduler.calendars.calendar_files import FREEZE, ics

FIRST = date(2026, 3, 2)  # a Monday
NOW = datetime.combine(FIRST, time(12), UTC)
ZONE = ZoneInfo("Europe/Berlin")
DAY = timedelta(days=1)


class Series(NamedTuple):
    """Whole days: ``count`` of them from ``start`` on, every ``interval`` days or weeks, without ``excluded``."""

    start: date
    unit: str
    interval: int
    count: int
    excluded: frozenset[date]

    def days(self) -> set[date]:
        step = self.interval * (DAY if self.unit == "DAILY" else 7 * DAY)
        return {self.start + number * step for number in range(self.count)} - self.excluded

    def __str__(self) -> str:
        lines = [
            f"DTSTART;VALUE=DATE:{self.start:%Y%m%d}",
            f"RRULE:FREQ={self.unit};INTERVAL={self.interval};COUNT={self.count}",
            *(f"EXDATE;VALUE=DATE:{day:%Y%m%d}" for day in sorted(self.excluded)),
        ]
        return "\n".join(lines)


DAYS = st.integers(0, 27).map(lambda number: FIRST + number * DAY)
SERIES = st.builds(
    Series,
    DAYS,
    st.sampled_from(["DAILY", "WEEKLY"]),
    st.integers(1, 3),
    st.integers(1, 10),
    st.frozensets(DAYS, max_size=3),
)


@settings(max_examples=settings().max_examples // 4)
@given(st.lists(SERIES, max_size=3))
def test_series_cover_their_days(series: list[Series]) -> None:
    events = CalendarEvents.parse(ics(*map(str, series)), NOW)
    midnights = [datetime.combine(FIRST + number * DAY, time(0), ZONE) for number in range(35)]
    covered = {midnight.date() for midnight in midnights if events.at(midnight, ZONE)}
    expected = {day for each in series for day in each.days()}
    assert covered == {midnight.date() for midnight in midnights} & expected


LINES = (
    f"{FREEZE}\nRRULE:FREQ=WEEKLY;UNTIL=20270101T000000Z;BYDAY=MO,-1FR\nEXDATE:20260311T080000Z",
    "DTSTART;VALUE=DATE:20260302\nRRULE:FREQ=YEARLY;INTERVAL=2;BYMONTH=2;BYMONTHDAY=29;COUNT=5\nDURATION:P1D",
    f"DTSTART:20260302T090000\nRRULE:FREQ=HOURLY;BYHOUR=9,10;BYSETPOS=1;WKST={WEEKDAYS[0][:2].upper()}\nDURATION:PT1H",
)


def refusal(text: bytes) -> str:
    """Return why a calendar is refused; empty if it is read."""
    try:
        CalendarEvents.parse(text, NOW).at(NOW, ZONE)
    except ValueError as error:
        return str(error)
    return ""


@pytest.mark.slow
@given(changed(LINES))
@example("DTSTART:20260302T090000Z\nRRULE:FREQ=DAILY;INTERVAL=0")
def test_any_lines_are_events_or_refused(lines: str) -> None:
    assert len(refusal(ics(lines.encode(errors="replace").decode()))) < 200


@pytest.mark.slow
@pytest.mark.parametrize(
    ("events", "reason"),
    [
        (["DTSTART:20260302T090000Z\nRRULE:FREQ=DAILY;INTERVAL=0"], "has an INTERVAL below 1"),
        (["DTSTART:20260302T090000Z\nRRULE:INTERVAL=2"], "has no FREQ"),
        (
            ["DTSTART:20260302T090000Z\nRRULE:FREQ=DAILY;BYMONTH=2;BYMONTHDAY=30"],
            "'s recurrence rule produces no occurrences",
        ),
        (["DTSTART:20260302T090000Z\nDURATION:PT1S\nRRULE:FREQ=MINUTELY"], "more than 10000 events in a month"),
        (["SUMMARY:freeze"], "an event has no DTSTART"),
    ],
)
def test_a_series_without_end_or_days_is_refused(events: list[str], reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        CalendarEvents.parse(ics(*events), NOW)
