"""Record measurements from before, during and after a fault, so that reports can plot them.

To keep the ledger small, only a few metrics are plotted. A run therefore stores at most a few hundred bytes per sample,
however many metrics it has.
"""

from collections.abc import Sequence
from itertools import batched

from msgspec import Struct, field

from simian_army.core.util.values import replace
from simian_army.judge.differences import is_number
from simian_army.judge.model import Judgement, MetricResult, Series

LISTED = 100
"""The maximum number of metric results to store in the ledger for a run's report."""

DRAWN = 12
"""The maximum number of metrics whose time series are stored in the ledger, to be plotted in a run's report."""

POINTS = 120
"""The maximum number of points per series. Longer series are downsampled by averaging."""

MOST_EVIDENCE = 1e12
"""The cap on stored E-values (the statistical evidence of harm). JSON cannot represent an infinite value."""


class MetricHistory(Struct):
    """Collects the values of all metrics during a run, so that the report can plot them.

    ``affected``, ``unaffected`` and ``evidence`` are tables with a row per sample and a column per metric. Samples are
    ``every`` seconds apart, beginning at ``start``. ``evidence`` measures how strongly the data indicates a regression,
    and has values only during the fault.
    """

    every: float
    start: float = 0.0
    affected: list[Series] = field(default_factory=list)
    unaffected: list[Series] = field(default_factory=list)
    evidence: list[Series] = field(default_factory=list)

    def add(self, time: float, affected: Series, unaffected: Series, evidence: Series = ()) -> None:
        """Add the sample for the interval that starts at ``time``. Fill any skipped intervals with empty rows."""
        if not self.affected:
            self.start = time
        missing = round((time - self.start) / self.every) - len(self.affected)
        for rows, row in ((self.affected, affected), (self.unaffected, unaffected), (self.evidence, evidence)):
            rows.extend([()] * missing)
            rows.append(row)

    def added_to(self, judgement: Judgement) -> Judgement:
        """Return a copy of the judgement with the data that the report needs for its charts.

        The copy has at most ``LISTED`` metrics and ``DRAWN`` charts. The most important metrics take priority.
        """
        numbers = sorted(range(len(judgement.metrics)), key=lambda number: _importance(judgement.metrics[number]))
        drawn = set(numbers[:DRAWN])
        listed = sorted(numbers[:LISTED])
        metrics = [self._with_values(judgement.metrics[number], number, is_drawn=number in drawn) for number in listed]
        return replace(
            judgement,
            metrics=tuple(metrics),
            omitted=len(numbers) - len(listed),
            start=self.start,
            every=self.every * self._together,
        )

    @property
    def _together(self) -> int:
        """The number of samples that are combined into one point of the chart."""
        return max(1, -(-len(self.affected) // POINTS))

    def _with_values(self, result: MetricResult, number: int, *, is_drawn: bool) -> MetricResult:
        if not is_drawn:
            return replace(result, affected=(), unaffected=(), evidence=())
        affected, unaffected = (self._means(rows, number) for rows in (self.affected, self.unaffected))
        return replace(result, affected=affected, unaffected=unaffected, evidence=self._latest(number))

    def _means(self, rows: Sequence[Series], number: int) -> tuple[float | None, ...]:
        parts = (_column(batch, number) for batch in batched(rows, self._together, strict=False))
        return tuple(_rounded(sum(part) / len(part)) if part else None for part in parts)

    def _latest(self, number: int) -> tuple[float | None, ...]:
        rows = self.evidence
        parts = (_column(batch, number) for batch in batched(rows, self._together, strict=False))
        return tuple(_rounded(min(part[-1], MOST_EVIDENCE)) if part else None for part in parts)


def _importance(result: MetricResult) -> tuple[bool, bool, bool]:
    """Return a sort key that puts the most important metrics first.

    Regressed metrics come first, then those that can fail the comparison on their own, then any others that did not
    pass.
    """
    return result.status != "harmed", not result.is_deciding, result.status == "ok"


def _column(rows: Sequence[Series], number: int) -> list[float]:
    values = [row[number] for row in rows if row]
    return [value for value in values if value is not None and is_number(value)]


def _rounded(value: float) -> float:
    return float(f"{value:.4g}")
