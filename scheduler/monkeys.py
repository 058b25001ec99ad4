"""The configured monkeys and their schedules."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import islice
from zoneinfo import ZoneInfo

from simian_army.core.fault_options import FaultKinds
from simian_army.core.plugins.by_hand import ByHandLimits
from simian_army.core.plugins.protocols import ConfiguredMonkey, Platform
from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import suggest
from simian_army.core.util.values import Value
from simian_army.scheduler.calendars.blackout_windows import BlackoutWindow, free_from_all
from simian_army.scheduler.fire_times import RolloutSchedule, Schedule, end_of_window, upcoming

BLACKOUTS = 100
"""The maximum number of consecutive blackouts to skip when searching for the next run.

Without a limit, the search would never end for a schedule whose runs all fall within blackouts.
"""

LONGEST_SERIES = timedelta(hours=1)
"""How long after a scheduled run its retests may start. Owners expect faults near the times in the schedule."""


class Monkeys(Value):
    """The configured monkeys, with their schedules, faults and platforms.

    - ``by_name``: the monkeys that can run, by name.
    - ``disabled``: the monkeys that cannot run, each with the reason.
    - ``schedules``: each monkey's schedule, in the time zone ``zone``. ``seed`` is the random seed.
    - ``kinds``, ``platforms``: the faults and platforms that the monkeys use.
    - ``by_hand``: the limits on the temporary monkeys of faults by hand.
    """

    by_name: Mapping[str, ConfiguredMonkey]
    disabled: Mapping[str, str]
    schedules: Mapping[str, Schedule]
    zone: ZoneInfo
    seed: str
    kinds: FaultKinds
    platforms: Mapping[str, Platform]
    by_hand: ByHandLimits = ByHandLimits()

    def get(self, name: str) -> ConfiguredMonkey:
        """Return the monkey with this name.

        Raises:
            UsageError: the monkey is disabled or unknown. For an unknown name, the message suggests the closest match.
        """
        if name in self.by_name:
            return self.by_name[name]
        if name in self.disabled:
            raise UsageError(f"the monkey {name} is disabled: {self.disabled[name]}")

        expect_no_fault(name, self.kinds)
        names = [*self.by_name, *self.disabled]
        hint = f"available: {', '.join(names) or 'none'}"
        if suggestion := suggest(name, names):
            hint = f"{suggestion} {hint}"
        raise UsageError(f"the configuration has no monkey named {name}; {hint}")

    @property
    def after_rollouts(self) -> Mapping[str, RolloutSchedule]:
        """The schedules of the monkeys that run after rollouts, by name."""
        return {name: schedule for name, schedule in self.schedules.items() if isinstance(schedule, RolloutSchedule)}

    def upcoming(self, name: str, after: datetime) -> Iterator[datetime]:
        """Yield the times at which a monkey runs."""
        return upcoming(self.schedules[name], after, self.zone, seed_of(self.seed, name))

    def retests_until(self, name: str, at: datetime) -> datetime:
        """Return the time from which no more retests may follow a monkey's run at ``at``."""
        ends = [at + LONGEST_SERIES, *islice(self.upcoming(name, at), 1)]
        if window := getattr(self.schedules[name], "between", None):
            ends.append(end_of_window(window, at, self.zone))
        return min(ends)


def expect_no_fault(name: str, kinds: FaultKinds) -> None:
    """Raise ``UsageError``, which points to `simian inject`, if an unknown monkey's name is that of a fault."""
    if name in kinds and not kinds.is_test(name):
        inject = simian("inject {} TARGET", name)
        raise UsageError(f"{name} is a fault, not a monkey; to inject it once, run `{inject}`")


def seed_of(fleet_seed: str, monkey: str) -> str:
    """Return the seed used to randomise a monkey's run times."""
    return f"{fleet_seed}/{monkey}"


def first_run_outside(
    windows: Sequence[BlackoutWindow], schedule: Schedule, after: datetime, zone: ZoneInfo, seed: str
) -> datetime | None:
    """Return the first scheduled run time that is later than ``after`` and outside all the blackout ``windows``.

    Return None if no such run is found. The search gives up after a fixed number of blackouts (``BLACKOUTS``).
    """
    for _ in range(BLACKOUTS):
        run_time = next(upcoming(schedule, after, zone, seed), None)
        if run_time is None:
            return None
        free_from = free_from_all(windows, run_time, zone)
        if free_from is None:  # the blackout has no end in sight
            return None
        if free_from == run_time:
            return run_time
        after = free_from - timedelta(microseconds=1)  # include a run at the very moment that the blackout ends
    return None
