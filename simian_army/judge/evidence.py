"""Sequential tests for a regression. Unlike ordinary tests, they stay valid when checked after every sample.

Repeating an ordinary test after each sample inflates its false-positive rate. These tests avoid that by measuring the
evidence as an E-value, which grows like the winnings from a series of bets. Each sample is a bet that the difference
between the affected and control groups exceeds the metric's threshold (the margin).

If there is no regression, each bet wins with a probability of at most 1/2. The E-value then has at most a 1 in 20
chance of ever reaching 20, no matter how often it is checked (Ville's inequality).
"""

import sys
from collections.abc import Sequence
from functools import lru_cache
from itertools import count

from msgspec import Struct

from simian_army.judge.differences import difference, is_number, margin
from simian_army.judge.model import Metric


@lru_cache(maxsize=65536)
def evidence(samples: int, worse: int) -> float:
    """Return the statistical evidence of a regression, as an E-value.

    ``worse`` is the number of samples that exceed the margin, which is the largest difference that the metric allows.
    The null hypothesis is that a sample exceeds the margin with a probability of at most 1/2.

    The result is the likelihood ratio, averaged over all probabilities above 1/2. With n = ``samples``, that is:

    ``sum(comb(n + 1, i) for i in range(worse + 1)) / ((n + 1) * comb(n, worse))``
    """
    term = 1 / (samples + 1 - worse)
    total = 0.0
    for i in range(worse, -1, -1):
        total += term
        term *= i / (samples + 2 - i)
    return min(total, sys.float_info.max)


def samples_needed(threshold: float) -> int:
    """Return the minimum number of samples needed to prove a regression, given the evidence ``threshold``."""
    return next(n for n in count(1) if evidence(n, n) >= threshold)


def convincing(values: Sequence[float], false_share: float = 0.05) -> set[int]:
    """Return the indexes of the significant E-values, at a false discovery rate of ``false_share``.

    This is the Benjamini-Hochberg procedure for E-values (Wang and Ramdas 2022). Metrics need not be independent.
    """
    order = sorted(range(len(values)), key=values.__getitem__, reverse=True)
    found = [rank for rank, i in enumerate(order, 1) if values[i] * rank * false_share >= len(values)]
    return set(order[: found[-1]]) if found else set()


class RunningTest(Struct):
    """A sequential sign test: counts the independent samples in which a metric exceeds its threshold."""

    metric: Metric
    length: int
    skip_zeros: bool = True  # a sample without errors in either group favours neither
    samples: int = 0
    worse: int = 0
    _margin: float = 0.0
    _seen: int = 0
    _pairs: int = 0
    _affected: float = 0.0
    _unaffected: float = 0.0

    def __post_init__(self) -> None:
        self._margin = margin(self.metric)

    def add(self, affected: float | None, unaffected: float | None) -> None:
        """Add a measurement (``affected``) and the reference value to compare it with (``unaffected``).

        Each batch of ``length`` consecutive pairs is averaged into one independent sample.
        """
        self._seen += 1
        if is_number(affected) and is_number(unaffected):
            self._pairs += 1
            self._affected += affected or 0.0
            self._unaffected += unaffected or 0.0
        if self._seen < self.length:
            return
        if self._pairs:
            self._count(self._affected / self._pairs, self._unaffected / self._pairs)
        self._seen = self._pairs = 0
        self._affected = self._unaffected = 0.0

    def _count(self, affected: float, unaffected: float) -> None:
        value = difference(self.metric, affected, unaffected)
        if value is None or value == self._margin or (self.skip_zeros and affected == unaffected == 0):
            return
        self.samples += 1
        self.worse += value > self._margin
