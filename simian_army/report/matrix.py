"""Lay out the coverage matrix of the console and the reports: a line per workload, and a cell per fault."""

from collections import Counter
from collections.abc import Sequence

from simian_army.core.util.grouping import group_by
from simian_army.core.util.text import counted, one_line
from simian_army.core.util.values import Value
from simian_army.report.coverage import NO_OWNER, cell_text, overall_text
from simian_army.results.fleet.coverage import (
    NOT_OPTED_IN,
    OVERALL_STATES,
    STATES,
    Cell,
    Coverage,
    Totals,
    WorkloadCoverage,
)

WITH_CAVEAT = "passed with a caveat"
"""A pass that leaves something unproven, such as ``passed (unmeasured)``."""

CELL_SYMBOLS = {
    "failed": "✗",
    "passed": "✓",
    WITH_CAVEAT: "✓*",
    "outdated": "↻",
    "inconclusive": "?",
    "denied": "⊘",
    "never run": "·",
}
"""Each state's symbol, so that no reader depends on colour."""

NOT_EXPECTED = "-"
"""The overall symbol of a workload that has not opted in, or is protected."""

LONGEST_DETAIL = 120
"""How much of a cell's explanation its tooltip shows, in characters. A page has thousands of cells."""


class Mark(Value):
    """One cell. ``state`` decides its symbol and colour, and ``text`` is the result in words."""

    state: str
    text: str
    run: str = ""
    detail: str = ""

    @property
    def symbol(self) -> str:
        """The characters that stand for the result."""
        return CELL_SYMBOLS.get(self.state, NOT_EXPECTED)


class MatrixRow(Value):
    """A workload, with its overall state and a mark for each column. A fault that does not apply has None."""

    id: str
    name: str
    overall: Mark
    marks: tuple[Mark | None, ...]


class Group(Value):
    """One owner's workloads. Those that several owners share form a group of their own, so each has one line."""

    owner: str
    totals: Totals
    lines: tuple[MatrixRow, ...]

    @property
    def counts(self) -> Counter[str]:
        """The number of workloads in each overall state."""
        return Counter(line.overall.state for line in self.lines)


class Matrix(Value):
    """The workloads to show, with failures first.

    ``unused_columns`` have never run on any workload. ``folded`` has the workloads that are not expected to be tested.
    """

    columns: tuple[str, ...]
    unused_columns: tuple[str, ...]
    groups: tuple[Group, ...]
    folded: tuple[MatrixRow, ...]

    @property
    def counts(self) -> Counter[str]:
        """The number of workloads in each overall state, without the folded ones."""
        return sum((group.counts for group in self.groups), Counter())

    @property
    def folded_text(self) -> str:
        """A phrase that counts the folded workloads, and says why they are folded."""
        counts = Counter(line.overall.state for line in self.folded)
        return ", ".join(f"{counted(count, 'workload')} {state}" for state, count in counts.items())

    @property
    def unused_text(self) -> str:
        """A phrase that counts the unused columns."""
        return f"{counted(len(self.unused_columns), 'fault')} never run on any workload"


def matrix_of(coverage: Coverage, shown: Sequence[WorkloadCoverage] | None = None) -> Matrix:
    """Return the matrix of all workloads, or of the ``shown`` ones. A filter changes neither columns nor totals."""
    used = {name for workload in coverage.workloads for name, cell in workload.cells.items() if cell.run}
    columns = tuple(column for column in coverage.shown_columns if column in used)
    workloads = coverage.workloads if shown is None else shown
    expected = [workload for workload in workloads if workload.state in STATES]
    others = [workload for workload in workloads if workload.state not in STATES]
    return Matrix(
        columns=columns,
        unused_columns=tuple(column for column in coverage.shown_columns if column not in used),
        groups=group_by_owner(coverage, expected, columns),
        folded=tuple(_line(workload, columns) for workload in others),
    )


def group_by_owner(
    coverage: Coverage, shown: Sequence[WorkloadCoverage], columns: Sequence[str] = ()
) -> tuple[Group, ...]:
    """Group the ``shown`` workloads, with failures first. An owner's totals also count those that are not shown."""
    all_owned = group_by(coverage.workloads, _owner)
    groups = []
    for owner, owned in group_by(shown, _owner).items():
        ordered = sorted(owned, key=lambda workload: (OVERALL_STATES.index(workload.state), workload.name))
        lines = tuple(_line(workload, columns) for workload in ordered)
        groups.append(Group(owner, Totals.of(all_owned[owner]), lines))
    return tuple(sorted(groups, key=lambda group: (-group.totals.failed, group.owner == NO_OWNER, group.owner)))


def _owner(workload: WorkloadCoverage) -> str:
    return ", ".join(workload.owners) or NO_OWNER


def _line(workload: WorkloadCoverage, columns: Sequence[str]) -> MatrixRow:
    is_opted_out = workload.has_opted_out and workload.state == NOT_OPTED_IN
    text = "opted out" if is_opted_out else overall_text(workload)
    overall = Mark(WITH_CAVEAT if workload.qualifier else workload.state, text)
    cells = map(workload.cells.get, columns)
    return MatrixRow(workload.id, workload.name, overall, tuple(_mark(cell) if cell else None for cell in cells))


def _mark(cell: Cell) -> Mark:
    if cell.state == "passed" and not cell.qualifier:
        return Mark(cell.state, cell_text(cell), cell.run)
    state = WITH_CAVEAT if cell.state == "passed" else cell.state
    return Mark(state, cell_text(cell), cell.run, one_line(cell.detail, LONGEST_DETAIL))
