"""Pacing: decide which runs may target each workload, so that faults occur at the configured rate.

A *fire* is a scheduled run of a monkey. A *pace* is an average rate, such as one fault every 5 working days.

A pseudorandom draw determines whether a group of targets (such as a workload) is due for a fault. The draw is derived
from the seed, the monkey, the day and the group. Every process therefore reaches the same decision without storing any
state.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable
from datetime import date, datetime
from functools import lru_cache
from math import floor
from random import Random
from zoneinfo import ZoneInfo

from msgspec import field

from simian_army.core.events.event import Run
from simian_army.core.model.entities import Pace
from simian_army.core.util.errors import CalendarError
from simian_army.core.util.text import decimal_text
from simian_army.core.util.values import Value
from simian_army.scheduler.fire_times import FIRST_DAY
from simian_army.scheduler.local_time import DAY
from simian_army.scheduler.working_days import WorkingWeek

GUARD = "pace"
"""When a group is skipped because it is not due for a fault, the ledger records a denial under this guard name."""
SAMPLE_DAYS = 2520
"""The number of days sampled to find how often a monkey runs.

2520 is a multiple of every integer from 1 to 10, so any cycle of up to 10 days divides it evenly.
"""
HALVINGS = 30  # bisection steps when solving for a probability, which leave an error below one in a billion
TOLERANCE = 0.02  # holidays may lengthen the mean gap by this fraction


class Turn(Value):
    """A run's position in its monkey's schedule for the day.

    - ``index``: the zero-based position of this run.
    - ``count``: the number of runs scheduled on that day.
    - ``no_working_day``: why this is not a working day; empty if it is one.
    """

    run: Run
    day: date
    index: int
    count: int
    no_working_day: str


def _no_fires(monkey: str, day: date) -> Iterable[datetime]:
    del monkey, day
    return ()


class Pacing(Value):
    """Decides whether a group is due for a fault in a given run.

    Args:
        zone: the time zone of the schedules.
        week: the working days.
        fires: returns a monkey's scheduled run times on a given date in that time zone.
    """

    zone: ZoneInfo = field(default_factory=lambda: ZoneInfo("UTC"))
    week: WorkingWeek = field(default_factory=lambda: WorkingWeek(ZoneInfo("UTC")))
    fires: Callable[[str, date], Iterable[datetime]] = _no_fires
    _chances: dict[tuple[str, Pace], float] = field(default_factory=dict)
    _firing_days: dict[tuple[str, bool], FiringDays] = field(default_factory=dict)
    _fires_of_day: dict[tuple[str, date], tuple[datetime, ...]] = field(default_factory=dict)

    def turn(self, run: Run) -> Turn | None:
        """Return the run's position among its monkey's scheduled runs on that day, or None for a manual run."""
        day = run.at.astimezone(self.zone).date()
        fires = self._fires_on(run.entry, day)
        if run.at not in fires:
            return None
        return Turn(run, day, fires.index(run.at), len(fires), self._no_working_day(day))

    def reason_to_skip(self, turn: Turn | None, group: str, pace: Pace) -> str:
        """Return why this run should skip ``group``, such as a workload, or an empty string if it should not.

        A group is skipped at random, so that its average fault rate matches ``pace``.

        A manual run (``turn`` is None) never skips a group.
        """
        if turn is None:
            return ""
        if pace.working and turn.no_working_day:
            return turn.no_working_day
        seed = f"{turn.run.seed}/{turn.run.entry}/{turn.day}/{group}"
        if turn.index in _select_fires(seed, self._chance(turn.run.entry, pace), turn.count):
            return ""
        return f"randomly skipped in this run to keep the average fault rate at {pace}"

    def rate(self, turn: Turn | None, pace: Pace) -> float:
        """Return the probability that this run picks a given workload for a fault.

        This does not make the random choice itself; ``reason_to_skip`` does that.
        """
        if turn is None or (pace.working and turn.no_working_day):
            return 0.0
        return min(self._chance(turn.run.entry, pace) / turn.count, 1.0)

    def find_conflict(self, monkey: str, pace: Pace) -> str:
        """Explain why the monkey's schedule cannot achieve the fault rate, or return an empty string if it can."""
        days = "working days" if pace.working else "days"
        firing_days = self._count_firing_days(monkey, working=pace.working)
        if not firing_days.fires:
            return f"with this schedule, the monkey never runs{' on working days' if pace.working else ''}"
        shortest_mean = firing_days.mean_gap(1.0, pace.least)
        if shortest_mean > pace.mean * (1 + TOLERANCE):
            return (
                "`mean` is too short: with this schedule and `min` setting, each workload can have at most one fault "
                f"every {decimal_text(shortest_mean, 3)} {days}"
            )
        return ""

    def _fires_on(self, monkey: str, day: date) -> tuple[datetime, ...]:
        key = monkey, day
        fires = self._fires_of_day.get(key)
        if fires is None:
            fires = tuple(self.fires(monkey, day))
            self._fires_of_day.clear()  # callers ask for the same day repeatedly, so cache only one
            self._fires_of_day[key] = fires
        return fires

    def _chance(self, monkey: str, pace: Pace) -> float:
        """Return the average number of faults that a group gets on a day when the monkey runs. This may exceed 1."""
        key = monkey, pace
        if key not in self._chances:
            self._chances[key] = self._compute_chance(monkey, pace)
        return self._chances[key]

    def _compute_chance(self, monkey: str, pace: Pace) -> float:
        if not pace.steady:
            return 1 / pace.mean
        firing_days = self._count_firing_days(monkey, working=pace.working)
        return firing_days.chance_for(pace.mean, pace.least) if firing_days.fires else 0.0

    def _count_firing_days(self, monkey: str, *, working: bool) -> FiringDays:
        """Return the sampled days on which the monkey runs. If ``working`` is true, only working days are sampled."""
        key = (monkey, working)
        if key in self._firing_days:
            return self._firing_days[key]

        days = [FIRST_DAY + number * DAY for number in range(SAMPLE_DAYS)]
        if working:
            days = [day for day in days if not self._no_working_day(day)]
        firing_indexes = tuple(index for index, day in enumerate(days) if self._runs_on(monkey, day))
        self._firing_days[key] = FiringDays(len(days), firing_indexes)
        return self._firing_days[key]

    def _runs_on(self, monkey: str, day: date) -> bool:
        return any(True for _ in self.fires(monkey, day))

    def _no_working_day(self, day: date) -> str:
        try:
            return "" if self.week.is_working_day(day) else "the run does not fall on a working day"
        except CalendarError as error:
            return f"cannot determine whether {day} is a working day: {error}"


class FiringDays(Value):
    """The pattern of days on which a monkey runs. The daily probability of a fault is calculated from this pattern.

    For example, ``days=7, fires=(0, 2)`` means that the monkey runs on the first and third of seven days. If the fault
    rate is given in working days, only working days are counted.
    """

    days: int
    fires: tuple[int, ...]

    def mean_gap(self, chance: float, least: int) -> float:
        """Return the expected number of days between consecutive faults on the same workload.

        Args:
            chance: the probability of a fault on each day that the monkey runs, once the minimum gap has passed.
            least: the minimum number of days between two faults.
        """
        # ``fires`` lists the days on which the monkey runs, within a sample of ``self.days`` days.
        # Run through the sample twice and count only the second pass, once the initial state no longer matters.
        second_pass = [day + self.days for day in self.fires]
        firing_days = (*self.fires, *second_pass)
        minimum_gap = max(least, 1)

        expected_faults = 0.0
        blocked = 0.0  # the probability that an earlier fault's minimum gap has not passed yet
        unblocked_at = [0.0] * (len(firing_days) + 1)  # for each firing day, the probability that such a gap ends then
        for index, day in enumerate(firing_days):
            blocked -= unblocked_at[index]
            fault_probability = chance * (1 - blocked)
            blocked += fault_probability
            next_allowed_index = bisect_left(firing_days, day + minimum_gap)
            unblocked_at[next_allowed_index] += fault_probability
            if index >= len(self.fires):  # in the second pass
                expected_faults += fault_probability
        return self.days / expected_faults

    def chance_for(self, mean: float, least: int) -> float:
        """Return the daily fault probability (capped at 1) that gives an average of ``mean`` days between faults.

        ``least`` is the minimum number of days between two faults.
        """
        low = 0.0
        high = 1.0
        for _ in range(HALVINGS):
            middle = (low + high) / 2
            if self.mean_gap(middle, least) > mean:  # faults would be too rare
                low = middle
            else:
                high = middle
        return high


@lru_cache(maxsize=65536)
def _select_fires(seed: str, expected_faults: float, run_count: int) -> frozenset[int]:
    """Randomly choose which of a day's runs will inject a fault into a workload, and return their indexes.

    ``expected_faults`` is how many to choose on average. For example, 0.2 chooses one run on about one day in five.
    """
    rng = Random(seed)  # noqa: S311 - must be reproducible, not secret
    # Round at random to preserve the average: 1.2 gives two runs on one day in five, and otherwise one.
    wanted = floor(expected_faults)
    fraction = expected_faults - wanted
    if rng.random() < fraction:
        wanted += 1
    wanted = min(wanted, run_count)

    if wanted == 0:
        return frozenset()
    if wanted == 1:
        return frozenset([int(rng.random() * run_count)])
    shuffled = sorted((rng.random(), index) for index in range(run_count))
    return frozenset(index for _, index in shuffled[:wanted])
