"""Read metric samples for the affected and unaffected pods or instances, in order and without duplicates."""

import math
from collections.abc import Iterator, Sequence
from typing import Protocol

from msgspec import Struct

from simian_army.core.util.errors import SimianError
from simian_army.judge.metrics.members import Members
from simian_army.judge.metrics.series import Buckets, ByLabels, Pair, pairs
from simian_army.judge.model import Series

RETRIES = 2
"""The number of sampling intervals after which we stop retrying a failing metrics query.

The samples for those intervals are then recorded as missing.
"""

type Sample = tuple[float, Series, Series]
"""The metric values for one time interval, as ``(Unix start time, affected, unaffected)``.

``affected`` has one value per metric for the pods or instances with the fault. ``unaffected`` has the same for the
control group.
"""


class MetricSource(Protocol):
    """The interface to a metrics server, such as Prometheus or CloudWatch. ``str()`` returns the server's name.

    - ``delay``: how many seconds it takes for a value to become available.
    - ``missing``: for each query, the value to fill gaps with (such as 0 for an error count), or None to leave the
      gaps. If ``missing`` is empty, no gaps are filled.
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
        """Run every query for each group of pods or instances, and return the time series by group and query.

        Raises:
            SimianError: a query failed.
        """
        ...

    def find_counter(self, query: int) -> str:
        """Return the name of a counter metric that a query uses without ``rate()``; empty if there is none."""
        ...


class SampleReader(Struct):
    """Reads metric samples from a server during one run. ``every`` is the sampling interval, in seconds.

    - ``next``: the Unix time at which the next sample starts.
    - ``pairs``: the series to compare, one pair per metric.
    - ``problem``: why the last query failed; empty if it succeeded.
    """

    source: MetricSource
    every: float
    next: float = 0.0
    pairs: Sequence[Pair] = ()
    problem: str = ""

    def read_last(self, names: Sequence[str], groups: Sequence[Members], now: float, count: int) -> list[Sample]:
        """Read and return the most recent ``count`` samples.

        This call also selects the time series to compare. Any series that first appears in a later read is ignored.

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
        """Return the new samples for all complete intervals up to ``end``.

        If the queries fail repeatedly, return samples whose values are all None.
        """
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
