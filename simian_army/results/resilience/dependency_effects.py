"""Reduce a workload's dependency table to its worst outcome for each kind of failure."""

from collections.abc import Mapping, Sequence
from typing import Annotated, Literal, get_args

from msgspec import Meta

from simian_army.core.model.resilience.dependency_facts import ORIGINAL_COLUMNS, Cell, DependencyFacts, RouteFacts
from simian_army.core.util.values import Value

RouteEffect = Literal["hangs", "fails", "slows down", "recovers", "works", "not used"]
"""The effects on the tested routes, worst first."""

type Startup = Literal["cannot restart", "starts"]

SLOWER = 1.0
"""The seconds by which a successful request must exceed its usual latency to count as slowed down.

A much smaller difference could be noise on a busy machine.
"""

MAX_OTHERS = 8
"""The most further columns in a published summary, which is untrusted. It leaves room for later kinds of failure."""

_ColumnKey = Annotated[str, Meta(pattern=r"\A[a-z0-9_-]{1,24}\Z")]

_ROUTE_EFFECTS: Mapping[str, RouteEffect] = {
    "hangs": "hangs",
    "fails": "fails",
    "stalls": "slows down",
    "recovers": "recovers",
}
_STARTUPS: Mapping[str | None, Startup] = {"serves": "starts", "waits": "cannot restart", "exits": "cannot restart"}
_HARMFUL = ("fails", "hangs", "slows down", "cannot restart")


class Effects(Value, omit_defaults=True):
    """The effects on a workload if a dependency refuses connections, hangs, fails over, or is down at startup.

    Whatever was not measured is None. ``others`` has the table's further columns, which earlier versions ignore.
    """

    refused: RouteEffect | None = None
    hang: RouteEffect | None = None
    failover: RouteEffect | None = None
    at_start: Startup | None = None
    others: Annotated[Mapping[_ColumnKey, RouteEffect | None], Meta(max_length=MAX_OTHERS)] = {}

    @property
    def outcomes(self) -> Mapping[str, str | None]:
        """The outcomes, keyed by column."""
        own = {"refused": self.refused, "hang": self.hang, "failover": self.failover, "at_start": self.at_start}
        return {**self.others, **own}

    @property
    def harm(self) -> list[str]:
        """Which of ``fails``, ``hangs``, ``slows down`` and ``cannot restart`` were measured."""
        return [each for each in _HARMFUL if each in self.outcomes.values()]


def effects_of(facts: DependencyFacts | None) -> Effects | None:
    """Return the worst outcomes in a dependency's rows of the table, or None if nothing was measured."""
    if facts is None:
        return None
    worst = {
        column.key: _worst([_route_effect(route, route.cells.get(column.key)) for route in facts.routes])
        for column in facts.columns
    }
    refused, hang, failover = (worst.pop(column.key, None) for column in ORIGINAL_COLUMNS)
    effects = Effects(refused, hang, failover, _STARTUPS.get(facts.at_start), worst)
    return effects if any(effects.outcomes.values()) else None


def _route_effect(route: RouteFacts, cell: Cell | None) -> RouteEffect | None:
    if cell and cell.outcome in _ROUTE_EFFECTS:
        return _ROUTE_EFFECTS[cell.outcome]
    if route.uses is False:
        return "not used"
    if cell is None or cell.outcome != "works":
        return None
    return "slows down" if cell.seconds >= _usual_latency(route) + SLOWER else "works"


def _usual_latency(route: RouteFacts) -> float:
    return min(cell.seconds for cell in route.cells.values() if cell)


def _worst(outcomes: Sequence[RouteEffect | None]) -> RouteEffect | None:
    """Return the worst outcome. A harmless one counts only if every route was measured."""
    worst: RouteEffect | None = next((each for each in get_args(RouteEffect) if each in outcomes), None)
    return worst if worst in _HARMFUL or None not in outcomes else None
