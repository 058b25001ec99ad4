"""Resample time series, and pair each series of the affected group with its counterpart in the control group.

A query such as ``max by (path) (latency)`` returns one series per path. Each counts as a separate metric.
"""

import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from simian_army.core.util.errors import UsageError
from simian_army.core.util.values import Value
from simian_army.judge.metrics.members import MEMBERS
from simian_army.judge.model import Series

type Samples = Iterable[tuple[float, float]]
"""``(timestamp, value)`` pairs, with timestamps in Unix time."""

ROUNDING = 1e-6

MOST = 5000
"""The maximum number of metrics in one comparison.

Each metric is held in memory and tested separately, so a query with a high-cardinality label is rejected instead.
"""

_BY = re.compile(r"\bby\s*\(([^)]*)\)")

_SELECTS_MEMBERS = re.compile(rf'\b(\w++)\s*=~?\s*"[^"]*{re.escape(MEMBERS)}')

_LABEL = re.compile(r'\b(\w++)="')

type ByLabels = Mapping[str, Series]
"""One query's series, keyed by labels such as ``{path="/cart"}``, or by an empty string if there are no labels."""


class Buckets(Value):
    """A sequence of ``count`` time buckets of ``length`` seconds each, beginning at the Unix time ``start``."""

    start: float
    length: float
    count: int

    @classmethod
    def until(cls, end: float, length: float, count: int) -> Buckets:
        """Return the last ``count`` full time buckets before ``end``. Each starts at a multiple of ``length``."""
        return cls((math.floor(end / length + ROUNDING) - count) * length, length, count)

    @property
    def end(self) -> float:
        """The end of the last bucket."""
        return self.start + self.length * self.count

    def fill(self, samples: Samples) -> list[float | None]:
        """Return the mean of the samples in each bucket, or None for a bucket without data."""
        found: list[list[float]] = [[] for _ in range(self.count)]
        for time, value in samples:
            number = math.floor((time - self.start) / self.length + ROUNDING) if math.isfinite(time) else -1
            if 0 <= number < self.count and math.isfinite(value):
                found[number].append(value)
        means = (sum(bucket) / len(bucket) if bucket else None for bucket in found)
        return [mean if mean is not None and math.isfinite(mean) else None for mean in means]


class Pair(Value):
    """Identifies a time series that is compared between the affected and the unaffected group.

    ``query`` is the index of the query that returns the series. ``labels`` identifies the series in the query's
    results, and is None if the query returns a single series.
    """

    query: int
    labels: str | None = None

    def name_in(self, queries: Sequence[str]) -> str:
        """Return the name of this metric's query followed by its labels, such as ``latency{path="/cart"}``."""
        return queries[self.query] + (self.labels or "")

    def pick(self, found: Sequence[ByLabels], count: int, missing: Sequence[float | None] = ()) -> Series:
        """Extract this series from the query results in ``found``, as a list of length ``count``.

        ``missing`` holds each query's default value for missing data points.

        Raises:
            UsageError: a single series is expected, but the query returned several and has no ``missing`` value.
        """
        series = found[self.query]
        without = missing[self.query] if missing else None
        if self.labels is not None:
            values = series.get(self.labels)
        elif len(series) > 1 and without is None:
            raise UsageError(_too_many(series))
        else:  # several error series can appear later; use the highest
            values = [
                max((value for value in each if value is not None), default=None)
                for each in zip(*series.values(), strict=True)
            ]
        return without_gaps(values or [None] * count, without)


def without_gaps(series: Series, missing: float | None) -> Series:
    """Return the series with its gaps filled with ``missing``, or unchanged if ``missing`` is None."""
    return series if missing is None else [missing if value is None else value for value in series]


def pairs(
    names: Sequence[str], affected: Sequence[ByLabels], unaffected: Sequence[ByLabels], queries: Sequence[str] = ()
) -> list[Pair]:
    """Match up the time series of the affected and the unaffected group, and return the pairs to compare.

    Each argument has one item per query: ``names`` holds the query names, ``affected`` and ``unaffected`` hold the
    results, and ``queries`` holds the PromQL.

    Raises:
        UsageError: the series of a query have no labels in common, or there are too many series.
    """
    texts = queries or [""] * len(names)
    found = [
        Pair(number, labels)
        for number, (name, text, a, u) in enumerate(zip(names, texts, affected, unaffected, strict=True))
        for labels in _labels(name, text, a, u)
    ]
    if len(found) > MOST:
        most = max(names, key=lambda name: sum(names[pair.query] == name for pair in found))
        count = sum(names[pair.query] == most for pair in found)
        fix = f"narrow the query `{most}` ({count} series) with topk(100, ...) or a label matcher"
        raise UsageError(f"the queries return {len(found)} series, but the limit is {MOST}: {fix}")
    return found


def _labels(name: str, query: str, affected: ByLabels, unaffected: ByLabels) -> Iterator[str | None]:
    differ = bool(affected and unaffected) and not affected.keys() & unaffected.keys()
    # For example, one group had errors on /cart and the other on /pay.
    is_grouped = differ and _is_grouped(query, [*affected, *unaffected])
    if len(affected) <= 1 and len(unaffected) <= 1 and not is_grouped:
        yield None
    elif differ and not is_grouped:
        raise UsageError(f"{name}: {_too_many(max(affected, unaffected, key=len))}")
    else:
        yield from sorted(affected.keys() | unaffected.keys())


def _is_grouped(query: str, series: Sequence[str]) -> bool:
    """Return True if the query deliberately splits its result into these series, as ``max by (path)`` does.

    Every series must have at least one label, and each label must appear in one of the query's ``by (...)`` clauses.
    Grouping by a label that the query uses to select pods or instances does not count.
    """
    groups = {label.strip() for labels in _BY.findall(query) for label in labels.split(",")}
    groups -= set(_SELECTS_MEMBERS.findall(query))
    return all(labels and set(_LABEL.findall(labels)) <= groups for labels in series)


def _too_many(series: ByLabels) -> str:
    fix = "aggregate the series with `max()`, or use `max by (path)` to get one series per path"
    return (
        f"the query returns {len(series)} series (such as {next(iter(series))}), and their labels do not match "
        f"between the two groups: {fix}"
    )
