"""A monkey's run times are deterministic for a seed, fall inside its window, and have the configured frequency."""

from datetime import UTC, date, datetime, timedelta
from itertools import islice, pairwise
from random import Random
from zoneinfo import ZoneInfo

import pytest

from simian_army.scheduler.cron import Cron
from simian_army.scheduler.fire_times import CronSchedule, IntervalSchedule, MtbfSchedule, Schedule, fires_on, upcoming
from simian_army.scheduler.windows import DailyWindow

BERLIN = ZoneInfo("Europe/Berlin")
DAY = timedelta(days=1)
HOUR = timedelta(hours=1)
MINUTE = timedelta(minutes=1)
A_MONDAY = date(2026, 6, 1)
WORKING_HOURS = DailyWindow.parse("09:00-16:00")


def cron(text: str, window: str = "", jitter: timedelta = timedelta(0)) -> CronSchedule:
    return CronSchedule(Cron.parse(text), DailyWindow.parse(window) if window else None, jitter)


def fires(schedule: Schedule, day: date = A_MONDAY, seed: int = 0, zone: ZoneInfo = BERLIN) -> list[datetime]:
    return list(schedule.fires(day, zone, Random(seed)))


def first(count: int, schedule: Schedule, after: datetime, seed: str = "seed/pods") -> list[datetime]:
    return list(islice(upcoming(schedule, after, BERLIN, seed), count))


@pytest.mark.parametrize(
    ("schedule", "zone", "day", "expected"),
    [
        # each local time fires once: a skipped one as much later, and of one that comes twice the first
        (cron("0,30 1-3 * * *"), "Europe/Berlin", "2026-03-29", "01:00+0100 01:30+0100 03:00+0200 03:30+0200"),
        (cron("0,30 2 * * *"), "Europe/Berlin", "2026-10-25", "02:00+0200 02:30+0200"),
        (cron("15 2 * * *"), "Australia/Lord_Howe", "2026-10-04", "02:45+1100"),
        (cron("0 0 * * *"), "America/Santiago", "2026-09-06", "01:00-0300"),
        (cron("0 0 * * *"), "America/Havana", "2026-11-01", "00:00-0400"),
        # a period runs in real time from the first minute of the day
        (IntervalSchedule(8 * HOUR), "Europe/Berlin", "2026-10-25", "00:00+0200 07:00+0100 15:00+0100"),
        (IntervalSchedule(8 * HOUR), "America/Santiago", "2026-09-06", "01:00-0300 09:00-0300 17:00-0300"),
        (IntervalSchedule(DAY), "America/Havana", "2026-11-01", "00:00-0400"),
        # one of whole days when its window opens, unless that contains midnight
        (IntervalSchedule(DAY, DailyWindow.parse("15:00-17:00")), "Europe/Berlin", "2026-10-25", "15:00+0100"),
        (IntervalSchedule(DAY, DailyWindow.parse("22:00-06:00")), "Europe/Berlin", "2026-10-25", "00:00+0200"),
        (
            IntervalSchedule(2 * HOUR, DailyWindow.parse("22:00-04:30")),
            "Europe/Berlin",
            "2026-03-29",
            "00:00+0100 03:00+0200 23:00+0200",
        ),
    ],
    ids=str,
)
def test_when_the_clocks_change(schedule: Schedule, zone: str, day: str, expected: str) -> None:
    found = fires(schedule, date.fromisoformat(day), zone=ZoneInfo(zone))
    assert [f"{at.astimezone(ZoneInfo(zone)):%H:%M%z}" for at in found] == expected.split()


@pytest.mark.parametrize("zone", ["Europe/Berlin", "Australia/Lord_Howe"])
def test_two_fires_are_at_least_half_a_period_apart(zone: str) -> None:
    for hours in (5, 7, 23):
        schedule = IntervalSchedule(hours * HOUR)
        days = [date(2026, 1, 1) + DAY * number for number in range(366)]
        moments = [moment for day in days for moment in fires_on(schedule, day, ZoneInfo(zone), "seed")]
        assert min(after - before for before, after in pairwise(moments)) >= schedule.period / 2


def test_the_same_seed_gives_the_same_times_from_any_day() -> None:
    schedule = MtbfSchedule(2 * DAY, WORKING_HOURS, 5 * MINUTE)
    start = datetime(2026, 11, 1, tzinfo=UTC)
    times = first(20, schedule, start)
    assert first(10, schedule, times[9]) == times[10:]
    assert first(20, schedule, start, "another seed") != times


def test_a_mean_time_between_faults_counts_working_days() -> None:
    schedule = MtbfSchedule(2 * DAY, WORKING_HOURS)
    times = [at for number in range(2800) for at in fires(schedule, A_MONDAY + number * DAY, number)]
    assert 900 < len(times) < 1100, "there are 2000 working days"
    assert {at.weekday() for at in times} == set(range(5))
    assert {at.astimezone(BERLIN).hour for at in times} == set(range(9, 16))


@pytest.mark.parametrize(
    ("jittered", "regular", "longest"),
    [
        (IntervalSchedule(HOUR, jitter=10 * MINUTE), IntervalSchedule(HOUR), 10 * MINUTE),
        (IntervalSchedule(10 * MINUTE, jitter=HOUR), IntervalSchedule(10 * MINUTE), 10 * MINUTE),
        (IntervalSchedule(DAY, WORKING_HOURS, DAY), cron("0 9 * * *"), 7 * HOUR),
        (cron("0 9 * * *", "09:00-09:20", HOUR), cron("0 9 * * *"), 20 * MINUTE),
        (cron("50 23 * * *", "23:50-00:10", HOUR), cron("50 23 * * *"), 10 * MINUTE),
    ],
    ids=["jitter", "next time", "window of a day", "end of the window", "end of the day"],
)
def test_jitter_delays_by_all_that_is_allowed_and_not_more(
    jittered: Schedule, regular: Schedule, longest: timedelta
) -> None:
    pairs = [pair for seed in range(60) for pair in zip(fires(jittered, seed=seed), fires(regular), strict=True)]
    delays = [at - planned for at, planned in pairs]
    assert timedelta(0) <= min(delays)
    assert longest / 2 < max(delays) < longest


def test_the_next_time_may_be_years_away_or_never_come() -> None:
    start = datetime(2096, 3, 1, tzinfo=UTC)
    assert first(1, cron("0 0 31 feb *"), start) == []
    assert [at.year for at in first(2, cron("0 9 29 2 *"), start)] == [2104, 2108], "2100 is no leap year"
    every_third_day = first(10, IntervalSchedule(3 * DAY), datetime(2026, 6, 1, tzinfo=UTC))
    assert {later - earlier for earlier, later in pairwise(every_third_day)} == {3 * DAY}
