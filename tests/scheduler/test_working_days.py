"""A cooldown of working days ends at the same local time some working days later."""

from datetime import UTC, date, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.util.errors import CalendarError
from simian_army.scheduler.working_days import Gap, WholeDays, WorkingDays, WorkingWeek

DAY = timedelta(days=1)
UTC_ZONE = ZoneInfo("UTC")


@pytest.mark.parametrize(
    ("zone", "start", "count", "end"),
    [
        ("Europe/Berlin", "2026-03-06T10:00+01:00", 5, "2026-03-13T10:00+01:00"),
        # on a Saturday it counts from the next midnight before a working day
        ("Europe/Berlin", "2026-03-07T10:00+01:00", 1, "2026-03-10T00:00+01:00"),
        # the clocks change on the Sunday between
        ("Europe/Berlin", "2026-03-27T10:00+01:00", 1, "2026-03-30T10:00+02:00"),
        # Friday 2026-03-27 has no 02:30 in Jerusalem
        ("Asia/Jerusalem", "2026-03-26T02:30+02:00", 1, "2026-03-27T03:30+03:00"),
        # Thursday 2026-10-29 has 23:30 twice in Cairo: the second counts
        ("Africa/Cairo", "2026-10-28T23:30+03:00", 1, "2026-10-29T23:30+02:00"),
    ],
)
def test_working_days_end_at_the_same_local_time(zone: str, start: str, count: int, end: str) -> None:
    found = WorkingWeek(ZoneInfo(zone)).end_of_gap(datetime.fromisoformat(start), WorkingDays(count))
    assert found
    assert found.astimezone(UTC) == datetime.fromisoformat(end), "two zones never agree about an hour that comes twice"


@pytest.mark.slow
@given(
    st.datetimes(datetime(2026, 1, 1), datetime(2027, 12, 31), timezones=st.just(UTC)),
    st.integers(0, 90 * 24 * 60).map(lambda minutes: timedelta(minutes=minutes)),
    st.integers(1, 12).map(WorkingDays) | st.integers(0, 100).map(lambda hours: timedelta(hours=hours)),
    st.sampled_from(["Europe/Berlin", "Australia/Lord_Howe", "Africa/Cairo"]),
    st.frozensets(st.integers(0, 729).map(lambda number: date(2026, 1, 1) + number * DAY), max_size=200),
)
def test_faults_older_than_the_guard_looks_back_are_over(
    now: datetime, ago: timedelta, gap: Gap, zone: str, holidays: frozenset[date]
) -> None:
    week = WorkingWeek(ZoneInfo(zone), lambda day: day in holidays)
    start = now - ago
    end = week.end_of_gap(start, gap)
    assert end is not None and end >= start
    assert start >= week.look_back(now, gap) or end <= now


@pytest.mark.slow
def test_it_looks_back_over_more_than_a_year() -> None:
    now = datetime(2026, 12, 18, 12, tzinfo=UTC)
    for gap, weekdays in ((WholeDays(366), range(5)), (WorkingDays(60), [0]), (WholeDays(366, working=False), [0])):
        week = WorkingWeek(UTC_ZONE, weekdays=frozenset(weekdays))
        starts = (now - DAY * number for number in range(800))
        still_counting = [start for start in starts if (end := week.end_of_gap(start, gap)) and end > now]
        assert week.look_back(now, gap) <= min(still_counting)


def test_a_cooldown_does_not_end_without_working_days_or_while_holidays_are_unknown() -> None:
    def unknown(_: date) -> bool:
        raise CalendarError("unknown")

    now = datetime(2026, 3, 4, tzinfo=UTC)
    with pytest.raises(CalendarError):
        WorkingWeek(UTC_ZONE, unknown).end_of_gap(now, WorkingDays(1))
    assert WorkingWeek(UTC_ZONE, lambda _: True).end_of_gap(now, WorkingDays(1)) is None
    for is_holiday in (unknown, lambda _: True):
        assert WorkingWeek(UTC_ZONE, is_holiday).look_back(now, WorkingDays(1)) < now - 365 * DAY


@pytest.mark.parametrize("gap", [WorkingDays(2), WholeDays(2)], ids=["working days", "whole days"])
def test_cooldown_never_ends_if_working_days_run_out(gap):
    week = WorkingWeek(UTC_ZONE, is_holiday=lambda day: day > date(2026, 3, 5))
    assert week.end_of_gap(datetime(2026, 3, 4, tzinfo=UTC), gap) is None


def test_only_weekends_are_ruled_out_while_holidays_are_unknown():
    def unknown(_):
        raise CalendarError("unknown")

    week = WorkingWeek(UTC_ZONE, unknown)
    friday = date(2026, 3, 6)
    assert week.may_be_working_day(friday)
    assert not week.may_be_working_day(friday + DAY)
