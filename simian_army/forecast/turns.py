"""Estimate how often each of a monkey's groups gets its turn, from the schedule and the budget's limits alone."""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from heapq import heappop, heappush

from msgspec import Struct, field

from simian_army.core.util.values import Value
from simian_army.safety.budget import late_start

NOTICEABLE = 0.1
"""A limit decides a turn only if it cuts this share of the runs short. Fewer hardly lengthen the turn."""


class Allowance(Struct):
    """The faults that count against one limit, which the configuration sets under ``key``. Monkeys may share it."""

    key: str
    limit: float
    _expiries: list[tuple[datetime, float]] = field(default_factory=list)
    _used: float = 0.0

    def room(self, at: datetime) -> float:
        """Return how many more faults the limit allows. Times must be passed in chronological order."""
        while self._expiries and self._expiries[0][0] <= at:
            self._used -= heappop(self._expiries)[1]
        return max(0.0, self.limit - self._used)

    def use(self, faults: float, until: datetime) -> None:
        """Count faults against the limit."""
        heappush(self._expiries, (until, faults))
        self._used += faults


class Demand(Value):
    """A monkey's ``runs``, each with the number of faults that it wants, spread over this many ``groups``.

    ``key`` is the setting that decides that demand. ``limits`` pairs each allowance with how long a fault uses it.
    """

    runs: Mapping[datetime, float]
    groups: int
    key: str
    limits: Sequence[tuple[Allowance, timedelta]]


class Turn(Value):
    """The time in which a monkey injects as many faults as it has groups, and the setting that decides it."""

    length: timedelta | None
    limit: str


def estimate_turns(demands: Mapping[str, Demand], period: timedelta) -> dict[str, Turn]:
    """Return each monkey's turn, given its runs in ``period``. The length is None if it injects nothing."""
    injected = dict.fromkeys(demands, 0.0)
    stopped = {name: Counter[str]() for name in demands}
    for at, name in sorted((at, name) for name, demand in demands.items() for at in demand.runs):
        demand = demands[name]
        faults = demand.runs[at]
        for allowance, _ in demand.limits:
            if allowance.room(at) < faults:
                faults = allowance.room(at)
                stopped[name][allowance.key] += 1
        for allowance, length in demand.limits:
            allowance.use(faults, at + length - late_start(length))
        injected[name] += faults
    return {name: _turn(demand, injected[name], stopped[name], period) for name, demand in demands.items()}


def _turn(demand: Demand, faults: float, stopped: Counter[str], period: timedelta) -> Turn:
    key, count = next(iter(stopped.most_common()), ("", 0))
    limit = key if count > NOTICEABLE * len(demand.runs) else demand.key
    if not faults:
        return Turn(None, limit)
    # Every allowance is unused when the period begins, which would flatter a limit that is long by comparison.
    intervals = [period / faults, *(length / allowance.limit for allowance, length in demand.limits)]
    return Turn(max(intervals) * demand.groups, limit)
