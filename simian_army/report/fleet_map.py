"""Lay out the map of a fleet for the console and the reports: a square for each workload, grouped by owner."""

from collections import Counter
from collections.abc import Collection

from simian_army.core.util.values import Value
from simian_army.report.matrix import CELL_SYMBOLS, NOT_EXPECTED, Group, MatrixRow, group_by_owner
from simian_army.results.fleet.coverage import NOT_OPTED_IN, PROTECTED, Coverage

ACTIVE = "fault active"

MAP_SYMBOLS = {ACTIVE: "!", **CELL_SYMBOLS, NOT_OPTED_IN: NOT_EXPECTED, PROTECTED: NOT_EXPECTED}

MAX_NAMED = 30
"""A map with no more workloads has room for their names."""

MAX_LARGE_SQUARES = 300
"""A map with more workloads has smaller squares, so that 2,000 fit on a laptop's screen."""

MAX_OWNERS = 12
"""A map with more owners has narrow columns without the owners' totals, for the same reason."""

MAX_IN_COLUMN = 50
MAX_SHARE_IN_COLUMN = 1 / 8
"""An owner that exceeds both limits gets a whole row, because its column would be much taller than the others."""


class FleetMap(Value):
    """Every workload of a fleet, with failures first. A fault affects those whose IDs are in ``active``."""

    groups: tuple[Group, ...]
    active: Collection[str] = ()

    @property
    def counts(self) -> Counter[str]:
        """The number of workloads in each state. One with an active fault also counts for its last result."""
        lines = [line for group in self.groups for line in group.lines]
        return Counter(line.overall.state for line in lines) + Counter(ACTIVE for line in lines if self.is_active(line))

    @property
    def size(self) -> int:
        """The number of workloads."""
        return sum(len(group.lines) for group in self.groups)

    @property
    def is_named(self) -> bool:
        """True if each square is followed by its workload's name."""
        return self.size <= MAX_NAMED

    @property
    def is_dense(self) -> bool:
        """True if the map needs small squares."""
        return self.size > MAX_LARGE_SQUARES

    @property
    def is_crowded(self) -> bool:
        """True if the map needs narrow columns."""
        return len(self.groups) > MAX_OWNERS

    @property
    def wide_first(self) -> list[Group]:
        """The groups, starting with those that get a whole row. Such a row would otherwise interrupt the columns."""
        return sorted(self.groups, key=self.is_wide, reverse=True)

    def is_active(self, line: MatrixRow) -> bool:
        """Return True if a fault affects this workload."""
        return line.id in self.active

    def is_wide(self, group: Group) -> bool:
        """Return True if an owner has too many workloads for one column."""
        return len(group.lines) > max(MAX_IN_COLUMN, self.size * MAX_SHARE_IN_COLUMN)


def map_of(coverage: Coverage, active: Collection[str] = ()) -> FleetMap:
    """Return a fleet's map. ``active`` has the IDs of the workloads that a fault affects."""
    return FleetMap(group_by_owner(coverage, coverage.workloads), active)
