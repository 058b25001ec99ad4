"""Read metric samples for the affected and unaffected members from a server, in order and without duplicates."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Protocol, TypeAlias

from msgspec import Struct

from simian_army.core.errors import SimianError
from simian_army.judge.metrics.members import Members
from simian_army.judge.metrics.series import Buckets, ByLabels, Pair, pairs
from simian_army.judge.model import Series

RETRIES = 2
"""A failed query is retried until this many samples are overdue. Those samples then count as missing."""

Sample: TypeAlias = tuple[float, Series, Series]
"""One sample of all metrics: (Unix start time, values for affected members, values for unaffected members)."""


class MetricSource(Protocol):
    """A metrics server. ``str()`` returns its name. Values become available ``delay`` seconds after their timestamp.

    ``missing`` holds each query's default for missing data, such as 0 for errors, or None to leave it missing. An
    empty sequence means None for all queries.
    """

    @property
    def delay(self) -> float: ...

    @property
    def missing(self) -> Sequence[float | None]: ...

    @property
    def texts(self) -> Sequence[str]:
        """Return the PromQL queries; empty if the server does not use PromQL."""
        ...

    def read(self, groups: Sequence[Members], buckets: Buckets) -> Sequence[Sequence[ByLabels]]:
        """Run each query for each group of members being compared, and return the resulting time series.

        Raises:
            SimianError: a query failed.
        """
        ...

    def find_counter(self, query: int) -> str:
        """Return the name of a counter metric that a query uses without ``rate()``; empty if there is none."""
        ...


class SampleReader(Struct):
    """Reads the samples of one run, ``every`` seconds apart.

    - ``next``: the start of the next sample. ``pairs``: the series to compare, one pair per metric.
    - ``problem``: why the last query failed; empty if it succeeded.
    """

    source: MetricSource
    every: float
    next: float = 0.0
    pairs: Sequence[Pair] = ()
    problem: str = ""

    def read_last(self, names: Sequence[str], groups: Sequence[Members], now: float, count: int) -> list[Sample]:
        """Return the last ``count`` samples, and remember which series they contain for all later comparisons.

        Raises:
            SimianError: the samples cannot be read, or their series cannot be compared.
        """
        buckets = Buckets.until(now - self.source.delay, self.every, count)
        found = self.source.read(groups, buckets)
        affected, unaffected = found
        self.pairs = pairs(names, affected, unaffected, self.source.texts)
        self.next = buckets.end
        self.skip_to(now)
        return list(self._samples(found, buckets))

    def read_new(self, groups: Sequence[Members], end: float) -> list[Sample]:
        """Return the unread samples whose interval has finished by ``end``. Values are None if the query fails."""
        count = int((end - self.next) // self.every)
        if count < 1:
            return []
        buckets = Buckets(self.next, self.every, count)
        try:
            samples = list(self._samples(self.source.read(groups, buckets), buckets))
            self.problem = ""
        except SimianError as error:
            self.problem = f"{self.source}: {error}"
            if count < RETRIES:
                return []  # the next call tries again
            nothing = [None] * len(self.pairs)
            samples = [(buckets.start + number * self.every, nothing, nothing) for number in range(count)]
        self.next = buckets.end
        return samples

    def skip_to(self, time: float) -> None:
        """Skip the samples that begin before this time."""
        self.next += self.every * max(0, math.ceil((time - self.next) / self.every))

    def _samples(self, found: Sequence[Sequence[ByLabels]], buckets: Buckets) -> Iterator[Sample]:
        affected, unaffected = (
            zip(*(pair.pick(group, buckets.count, self.source.missing) for pair in self.pairs), strict=True)
            for group in found
        )
        for number, values in enumerate(zip(affected, unaffected, strict=True)):
            yield buckets.start + number * buckets.length, *values
