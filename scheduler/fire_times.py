"""Compute fire times: the times at which a schedule runs its monkey.

The same seed and local day always produce the same times.
"""

from collections.abc import Callable, Iterator
from datetime import date, datetime, timedelta
from itertools import pairwise
from random import Random
from typing import Protocol
from zoneinfo import ZoneInfo

from simian_army.core.util.values import Value
from simian_army.scheduler.cron import Cron
from simian_army.scheduler.local_time import DAY, midnight, to_utc
from simian_army.scheduler.windows import DailyWindow
from simian_army.scheduler.working_days import WorkingWeek

FIRST_DAY = date(2024, 1, 1)
"""A fixed Monday that anchors schedules such as ``every: 3d``, so that all processes choose the same days."""
MAX_DAYS_WITHOUT_FIRE = 2930  # 29 February may be eight years away


class Schedule(Protocol):
    """A monkey's schedule, which computes when the monkey runs on a given day in the local time zone."""

    def fires(self, day: date, zone: ZoneInfo, rng: Random) -> Iterator[datetime]:
        """Yield the times on ``day`` at which the monkey runs, in UTC, sorted and without duplicates."""
        ...


def upcoming(schedule: Schedule, after: datetime, zone: ZoneInfo, seed: str) -> Iterator[datetime]:
    """Yield the schedule's run times that are later than ``after``, in order.

    The iterator ends only if the schedule has no further run within eight years.
    """
    # These have no fire times, so avoid searching eight years for one.
    if isinstance(schedule, RolloutSchedule | ManualSchedule):
        return
    day = after.astimezone(zone).date() - DAY  # jitter may delay a run past midnight
    days_without_fire = 0
    while days_without_fire < MAX_DAYS_WITHOUT_FIRE:
        days_without_fire += 1
        for moment in fires_on(schedule, day, zone, seed):
            if moment > after:
                days_without_fire = 0
                yield moment
        day += DAY


def fires_on(schedule: Schedule, day: date, zone: ZoneInfo, seed: str) -> Iterator[datetime]:
    """Yield the times at which the schedule fires on one local day. The same seed always gives the same times."""
    return schedule.fires(day, zone, Random(f"{seed}/{day}"))  # noqa: S311 - must be reproducible, not secret


class IntervalSchedule(Value):
    """A schedule that runs a monkey at a fixed interval, such as ``every: 2h``.

    The schedule restarts at local midnight each day, and measures ``period`` in elapsed time rather than clock time.
    The day's last interval can therefore be cut short, for example when daylight saving time ends. A run is skipped if
    less than half a period remains before midnight.

    If ``period`` is one or more days, the monkey runs at midnight. If the ``between`` window excludes midnight, the
    monkey runs when the window opens instead. Multi-day periods are counted from ``FIRST_DAY``, which is a Monday.
    """

    period: timedelta
    between: DailyWindow | None = None
    jitter: timedelta = timedelta(0)

    def __post_init__(self) -> None:
        if self.period < timedelta(seconds=1):
            raise ValueError("`every` must be at least 1s")
        if self.period > DAY and self.period % DAY:
            raise ValueError("an `every` interval longer than a day must be a whole number of days")

    def fires(self, day: date, zone: ZoneInfo, rng: Random) -> Iterator[datetime]:
        # A period of several days runs only on its first day. With a shorter period, this is always zero.
        time_into_period = (day - FIRST_DAY) % max(self.period, DAY)
        if time_into_period:
            return

        moment = midnight(day, zone)
        end_of_day = midnight(day + DAY, zone)
        if self.between and self.period >= DAY and not _is_in_window(moment, zone, self.between):
            # The day's only run would be at midnight, outside the window, so run when the window opens.
            window_start = to_utc(day, self.between.start, zone)
            yield add_jitter(window_start, end_of_day, self, zone, rng)
            return

        half_period = min(self.period, DAY) / 2
        while moment < end_of_day:
            if end_of_day - moment < half_period:  # too close to the next day's first run
                return
            next_moment = min(moment + self.period, end_of_day)
            if _is_in_window(moment, zone, self.between):
                yield add_jitter(moment, next_moment, self, zone, rng)
            moment += self.period


class CronSchedule(Value):
    """Fires once at each local time that matches a cron expression, even across daylight saving changes."""

    cron: Cron
    between: DailyWindow | None = None
    jitter: timedelta = timedelta(0)

    def fires(self, day: date, zone: ZoneInfo, rng: Random) -> Iterator[datetime]:
        moments = sorted({to_utc(day, clock, zone) for clock in self.cron.times(day)})
        end_of_day = midnight(day + DAY, zone)
        for moment, next_moment in pairwise([*moments, end_of_day]):
            if _is_in_window(moment, zone, self.between):
                yield add_jitter(moment, max(next_moment, moment), self, zone, rng)


class MtbfSchedule(Value):
    """A random schedule in which ``mean`` is the mean time between failures (MTBF).

    It fires at most once per working day, at a random minute within the ``between`` window.
    """

    mean: timedelta
    between: DailyWindow
    jitter: timedelta = timedelta(0)
    is_working_day: Callable[[date], bool] = WorkingWeek(ZoneInfo("UTC")).is_working_day

    def __post_init__(self) -> None:
        if self.mean < DAY:
            raise ValueError("`mtbf` must be at least 1d; to run more often, use `every`")
        if self.between.over_midnight:
            raise ValueError("the `between` window must not cross midnight when `mtbf` is set")

    def fires(self, day: date, zone: ZoneInfo, rng: Random) -> Iterator[datetime]:
        # A mean of 5 days gives each working day a 1 in 5 chance.
        if not self.is_working_day(day) or rng.random() >= DAY / self.mean:
            return
        start = to_utc(day, self.between.start, zone)
        end = to_utc(day, self.between.end, zone)
        minutes = (end - start) / timedelta(minutes=1)
        moment = start + timedelta(minutes=int(rng.random() * minutes))
        yield add_jitter(moment, end, self, zone, rng)


class ManualSchedule(Value):
    """A schedule with no run times, for a monkey that is only started manually."""

    def fires(self, day: date, zone: ZoneInfo, rng: Random) -> Iterator[datetime]:
        del day, zone, rng
        return iter(())


class RolloutSchedule(Value):
    """Fires after rollouts instead of at set times. `simian_army/agent/after_rollouts.py` watches for rollouts.

    ``rest`` is how long the workload must have been stable on its new revision.
    """

    rest: timedelta = timedelta(0)
    between: DailyWindow | None = None

    def fires(self, day: date, zone: ZoneInfo, rng: Random) -> Iterator[datetime]:
        """Yield nothing, because rollout times are not known in advance."""
        del day, zone, rng
        return iter(())

    def may_fire(self, moment: datetime, zone: ZoneInfo) -> bool:
        """Return whether ``moment`` is within the daily window in which a rollout may trigger a run."""
        return _is_in_window(moment, zone, self.between)


class _HasJitter(Protocol):
    @property
    def jitter(self) -> timedelta: ...

    @property
    def between(self) -> DailyWindow | None: ...


def add_jitter(moment: datetime, next_moment: datetime, schedule: _HasJitter, zone: ZoneInfo, rng: Random) -> datetime:
    """Delay ``moment`` by a random amount, up to the schedule's jitter.

    The delay never extends past the next run or past the end of the daily window.
    """
    if not schedule.jitter:
        return moment

    max_delay = min(schedule.jitter, next_moment - moment)
    if schedule.between:
        max_delay = min(max_delay, end_of_window(schedule.between, moment, zone) - moment)

    max_seconds = max(0.0, max_delay.total_seconds())
    return moment + timedelta(seconds=int(rng.random() * max_seconds))


def end_of_window(window: DailyWindow, moment: datetime, zone: ZoneInfo) -> datetime:
    """Return the end of the daily window that contains ``moment``. It is tomorrow if the window spans midnight."""
    day = moment.astimezone(zone).date()
    today = to_utc(day, window.end, zone)
    return today if today > moment else to_utc(day + DAY, window.end, zone)


def _is_in_window(moment: datetime, zone: ZoneInfo, window: DailyWindow | None) -> bool:
    if window is None:
        return True
    clock = moment.astimezone(zone).time()
    if window.over_midnight:
        return clock >= window.start or clock < window.end
    return window.start <= clock < window.end
