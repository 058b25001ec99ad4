"""With pacing, each group gets faults at the configured mean interval, and never sooner than the minimum."""

from collections import Counter
from collections.abc import Iterator
from datetime import date, datetime, time, timedelta
from itertools import pairwise
from zoneinfo import ZoneInfo

import pytest

from simian_army.core.events.event import Run
from simian_army.core.model.entities import Pace
from simian_army.core.util.errors import CalendarError
from simian_army.core.util.values import replace
from simian_army.scheduler.cron import Cron
from simian_army.scheduler.fire_times import CronSchedule, IntervalSchedule, Schedule, fires_on
from simian_army.scheduler.pacing import Pacing
from simian_army.scheduler.windows import DailyWindow
from simian_army.scheduler.working_days import WholeDays, WorkingWeek

BERLIN = ZoneInfo("Europe/Berlin")
DAY = timedelta(days=1)
HOUR = timedelta(hours=1)
DAILY = IntervalSchedule(DAY, jitter=5 * HOUR)
HOURLY = IntervalSchedule(HOUR, DailyWindow(time(9), time(16)), jitter=timedelta(minutes=20))
WEEKLY = CronSchedule(Cron.parse("0 10 * * wed"))
AT_WEEKENDS = CronSchedule(Cron.parse("0 10 * * sat,sun"))
WEEK = WorkingWeek(BERLIN, lambda day: (day.month, day.day) in {(12, 24), (12, 25), (12, 31), (1, 1), (5, 1), (10, 3)})


def pacing(schedule: Schedule) -> Pacing:
    return Pacing(BERLIN, WEEK, lambda name, day: fires_on(schedule, day, BERLIN, f"seed/{name}"))


def runs(schedule: Schedule, days: int) -> Iterator[Run]:
    for number in range(days):
        for at in fires_on(schedule, date(2027, 1, 1) + number * DAY, BERLIN, "seed/pods"):
            yield Run("r", "pods", at, "seed")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("schedule", "pace"),
    [
        (DAILY, Pace(5, 3, True, steady=True)),
        (DAILY, Pace(4, 2, False, steady=True)),
        (WEEKLY, Pace(20, 1, True, steady=True)),
    ],
    ids=["daily", "every day of the week", "weekly"],
)
def test_the_mean_and_the_minimum_are_kept(schedule: Schedule, pace: Pace) -> None:
    pacer = pacing(schedule)
    minimum = WholeDays(pace.least, pace.working)
    faults: dict[str, list[datetime]] = {f"group-{number}": [] for number in range(6)}
    for run in runs(schedule, 10_000):
        for group, times in faults.items():
            # the cooldown of the budget keeps the minimum
            is_cool = not times or run.at >= (WEEK.end_of_gap(times[-1], minimum) or run.at)
            if is_cool and not pacer.reason_to_skip(pacer.turn(run), group, pace):
                times.append(run.at)
    all_days = (date(2027, 1, 1) + number * DAY for number in range(10_000))
    counted = [day for day in all_days if not pace.working or WEEK.is_working_day(day)]
    numbers = {day: number for number, day in enumerate(counted)}
    gaps = list[int]()
    for times in faults.values():
        gaps += [later - earlier for earlier, later in pairwise(numbers[at.astimezone(BERLIN).date()] for at in times)]
    assert min(gaps) >= pace.least
    assert sum(gaps) / len(gaps) == pytest.approx(pace.mean, rel=0.04)


@pytest.mark.slow
@pytest.mark.parametrize(("mean_days", "a_day"), [(0.4, 2.5), (0.01, 7.0)])
def test_a_pace_may_be_several_faults_a_day_but_not_more_than_there_are_runs(mean_days: float, a_day: float) -> None:
    pacer = pacing(HOURLY)
    turns = Counter[date]()
    for run in runs(HOURLY, 1000):
        turns[run.at.date()] += not pacer.reason_to_skip(pacer.turn(run), "g", Pace(mean_days))
    assert turns.total() / sum(map(WEEK.is_working_day, turns)) == pytest.approx(a_day, rel=0.08)
    assert max(turns.values()) <= 7


def test_no_group_has_its_turn_while_holidays_are_unknown() -> None:
    def unknown(_: date) -> bool:
        raise CalendarError("no holidays are known of that year")

    pacer = replace(pacing(DAILY), week=WorkingWeek(BERLIN, unknown))
    turn = pacer.turn(next(runs(DAILY, 5)))
    assert "no holidays are known" in pacer.reason_to_skip(turn, "g", Pace(1, 1))
    assert pacer.rate(turn, Pace(1, 1)) == 0


def test_a_pace_that_the_schedule_cannot_keep_is_reported() -> None:
    assert pacing(DAILY).find_conflict("pods", Pace(3, 3, True, steady=True)) == ""
    pace = Pace(3, 1, True, steady=True)
    assert "each workload can have at most one fault every 5" in pacing(WEEKLY).find_conflict("pods", pace)
    assert "never runs on working days" in pacing(AT_WEEKENDS).find_conflict("pods", pace)
