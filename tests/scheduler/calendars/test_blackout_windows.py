"""A blackout ends at the first minute outside its window, even across a daylight saving change.

tests/safety/oracle checks which times a blackout covers.
"""

from datetime import datetime, time, timedelta
from zoneinfo import ZoneInfo

import pytest

from simian_army.scheduler.calendars.blackout_windows import BlackoutTimes, BlackoutWindow, NamedCalendar
from simian_army.scheduler.calendars.holidays import YearlyRange
from simian_army.scheduler.windows import DailyWindow, DateRange

MINUTE = timedelta(minutes=1)
CLOCK_CHANGES = {
    "Europe/Berlin": ("2026-03-29T01:00Z", "2026-10-25T01:00Z"),
    "Australia/Lord_Howe": ("2026-04-04T15:00Z", "2026-10-03T15:30Z"),  # by half an hour
    "America/Santiago": ("2026-04-05T03:00Z", "2026-09-06T04:00Z"),  # at midnight
    "America/Havana": ("2026-03-08T05:00Z", "2026-11-01T05:00Z"),  # has midnight twice
}
HOURS = ("00:00-01:00", "00:30-01:30", "01:45-02:15", "02:10-02:20", "02:30-03:30", "01:00-00:00")


@pytest.mark.parametrize(("name", "change"), [(name, at) for name, both in CLOCK_CHANGES.items() for at in both])
def test_a_blackout_ends_by_the_clock_on_the_wall_when_it_changes(name: str, change: str) -> None:
    zone = ZoneInfo(name)
    start = datetime.fromisoformat(change) - timedelta(days=1)
    day = (start + timedelta(days=1)).astimezone(zone).date()
    nights = BlackoutWindow(daily=DailyWindow(time(22), time(6)))
    weekday = BlackoutWindow(frozenset({day.weekday()}))
    windows: list[BlackoutTimes] = [
        *(BlackoutWindow(daily=DailyWindow.parse(hours)) for hours in HOURS),
        weekday,
        NamedCalendar("freeze", (nights, weekday)),
        BlackoutWindow(days=(YearlyRange.parse(f"{day:%m-%d}"),), zone=ZoneInfo("Asia/Kolkata")),
        BlackoutWindow(dates=(DateRange(day, day),), daily=DailyWindow(time(22), time(4))),
    ]
    for window in windows:
        free_from = None
        for moment in (start + MINUTE * number for number in reversed(range(3 * 24 * 60))):
            if not window.covers(moment, zone):
                free_from = moment
            if free_from and (moment.minute % 10 == 0 or moment + MINUTE == free_from):
                assert window.free_from(moment, zone) == free_from, (window, moment)


def test_window_of_an_endless_calendar_never_ends():
    always = NamedCalendar("always", (BlackoutWindow(),))
    window = BlackoutWindow(calendars=(always,))
    assert window.free_from(datetime.fromisoformat("2026-03-04T12:00Z"), ZoneInfo("UTC")) is None


def test_windows_that_alternate_never_end():
    weekdays = BlackoutWindow(frozenset(range(5)))
    weekends = BlackoutWindow(frozenset({5, 6}))
    calendar = NamedCalendar("freeze", (weekdays, weekends))
    assert calendar.free_from(datetime.fromisoformat("2026-03-04T12:00Z"), ZoneInfo("UTC")) is None
