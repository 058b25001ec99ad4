"""Estimate when each monkey runs and how often a workload gets its turn, without simulating the runs."""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from itertools import groupby, takewhile

from simian_army.app.blackouts import blackout_guard
from simian_army.app.fleet import Fleet
from simian_army.app.limits import budget_guard
from simian_army.app.monkeys import blackouts_of
from simian_army.core.plugins.discovery import runs_tests
from simian_army.core.util.errors import CalendarError
from simian_army.core.util.values import Value
from simian_army.forecast.frequency import WEEK
from simian_army.forecast.reach import Reach, find_reach
from simian_army.forecast.simulation import Simulation
from simian_army.forecast.turns import Allowance, Demand, Turn, estimate_turns
from simian_army.safety.budget import Limits
from simian_army.scheduler.calendars.blackout_windows import BlackoutWindow, any_covers

LONGEST_PERIOD = 5 * WEEK
"""How far ahead the estimate looks at most. Even a monthly schedule has a run by then."""

LONGEST_CHECK = 30.0
"""The time limit for checking the groups, in seconds. On AWS, or without the right to list, each needs requests."""

MOMENT = timedelta(seconds=1)
"""How long a fault without a duration, such as an eviction, is assumed to hold a ``concurrent`` slot."""

type Limit = tuple[Allowance, timedelta]


class Outlook(Value):
    """A monkey's ``runs`` outside the blackouts. Only a monkey that has runs and faults has a ``reach`` and a ``turn``.

    ``error`` is why a blackout calendar could not be read.
    """

    runs: Sequence[datetime]
    reach: Reach | None = None
    turn: Turn | None = None
    error: str = ""

    @property
    def weekly(self) -> float:
        """The number of faults in an average week. Every part of a plan takes that figure from here."""
        if not (self.reach and self.turn and self.turn.length):
            return 0.0
        return len(self.reach.possible) * WEEK / self.turn.length


def read_outlooks(fleet: Fleet, simulation: Simulation, start: datetime, length: timedelta) -> dict[str, Outlook]:
    """Return each monkey's outlook for a period of this length, but of one to five weeks."""
    context = fleet.context
    period = min(max(length, WEEK), LONGEST_PERIOD)
    windows = blackout_guard(context.loaded, context.clock).windows
    runs = dict[str, list[datetime]]()
    errors = dict[str, str]()
    for section in context.loaded.settings.monkeys:
        if section.name in fleet.monkeys_by_name:
            runs[section.name] = []
            try:
                runs[section.name] += _runs(fleet, section.name, blackouts_of(section, windows), start, start + period)
            except CalendarError as error:
                errors[section.name] = str(error)

    deadline = context.clock.monotonic() + LONGEST_CHECK
    injecting = [name for name in runs if runs[name] and fleet.monkeys_by_name[name].plugin.needs.faults]
    reaches = dict[str, Reach]()
    for name in sorted(injecting, key=lambda name: runs[name][0]):
        simulation.simulated_ledger.advance(runs[name][0])
        reaches[name] = find_reach(simulation, name, runs[name], deadline)

    shared = dict[tuple[str, bool], Allowance]()
    demands = {name: _demand(fleet, name, reach, shared) for name, reach in reaches.items()}
    turns = estimate_turns(demands, period)
    return {name: Outlook(runs[name], reaches.get(name), turns.get(name), errors.get(name, "")) for name in runs}


def _runs(
    fleet: Fleet, name: str, blackouts: Sequence[BlackoutWindow], start: datetime, until: datetime
) -> Iterator[datetime]:
    """Yield a monkey's runs outside the blackouts, which are checked only once a minute to save time."""
    runs = takewhile(until.__gt__, fleet.monkeys.upcoming(name, start))
    for _, in_minute in groupby(runs, lambda at: at.timestamp() // 60):
        first, *others = in_minute
        if not any_covers(blackouts, first, fleet.monkeys.zone):
            yield from (first, *others)


def _demand(fleet: Fleet, name: str, reach: Reach, shared: dict[tuple[str, bool], Allowance]) -> Demand:
    """Return a monkey's demand. ``shared`` has the fleet's allowances, of which dry runs get their own copies."""
    monkey = fleet.monkeys_by_name[name]
    groups = len(reach.possible)
    key = "monkeys[].each_group.mean" if reach.selection.rates else "monkeys[].schedule"
    if runs_tests(monkey.use):
        tests = Allowance("resilience.concurrent", fleet.context.loaded.settings.resilience.concurrent)
        return Demand(reach.wanted, groups, key, [(tests, MOMENT)])

    budget = budget_guard(fleet.context.loaded.settings)
    is_held = any(fleet.kinds.options[kind].reversible for kind in monkey.plugin.needs.faults)
    hold = max(monkey.hold, MOMENT) if is_held else MOMENT
    own = budget.monkeys.get(name, Limits())
    limits = [*_limits("monkeys[].budget", own, hold), *_cooldowns(budget.fleet, own, groups)]
    is_dry_run = fleet.engine_context.is_dry_run(monkey)
    for allowance, length in _limits("safety.budget", budget.fleet, hold):
        limits.append((shared.setdefault((allowance.key, is_dry_run), allowance), length))
    return Demand(reach.wanted, groups, key, limits)


def _limits(section: str, limits: Limits, hold: timedelta) -> Iterator[Limit]:
    if limits.concurrent is not None:
        yield Allowance(f"{section}.concurrent", limits.concurrent), hold
    for name, rate in limits.rates().items():
        yield Allowance(f"{section}.{name}", rate.limit), rate.period


def _cooldowns(fleet: Limits, own: Limits, groups: int) -> Iterator[Limit]:
    """Yield the cooldowns, each of which allows one fault per group. Those in whole days belong to ``each_group``."""
    for section, limits in (("monkeys[].budget", own), ("safety.budget", fleet)):
        if isinstance(limits.cooldown, timedelta) and limits.cooldown:
            yield Allowance(f"{section}.cooldown", groups), limits.cooldown
