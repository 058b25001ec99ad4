"""Estimate the typical difference between paired samples, with a Wilcoxon signed-rank confidence interval.

The method is robust to outliers and does not assume a normal distribution.
"""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from functools import lru_cache
from itertools import accumulate

from simian_army.core.util.values import Value

FEWEST = 7  # a signed-rank test cannot reach 99 % confidence with fewer samples
EXACT_UP_TO = 30


class Interval(Value):
    """An estimate of the typical difference between two groups, with its lower and upper 99 % confidence limits.

    ``chance`` is the p-value: the probability of a difference at least this large if the true difference were exactly
    at the metric's threshold.
    """

    typical: float
    low: float
    high: float
    chance: float


def interval(differences: Sequence[float], margin: float, error: float = 0.01) -> Interval | None:
    """Estimate the typical difference and its confidence interval. Return None if there are too few samples.

    This is the Hodges-Lehmann method: the estimate and both limits are picked from the sorted means of all pairs of
    samples (the Walsh averages).
    """
    count = len(differences)
    rank = limit_rank(count, error)
    if not rank:
        return None
    ordered = sorted(differences)
    sums = sorted([a + b for i, a in enumerate(ordered) for b in ordered[i:]])  # twice the averages
    size = len(sums)
    typical = (sums[(size - 1) // 2] + sums[size // 2]) / 4
    below = math.ceil((bisect_left(sums, 2 * margin) + bisect_right(sums, 2 * margin)) / 2)
    return Interval(typical, sums[rank - 1] / 2, sums[size - rank] / 2, chance_of_at_most(below, count))


@lru_cache(maxsize=1024)
def limit_rank(count: int, error: float) -> int:
    """Return the rank k for which the k-th smallest Walsh average is the lower bound of the confidence interval.

    The Walsh averages are the means of all pairs of samples. ``count`` is the number of samples, and ``error`` is the
    allowed error rate. Return 0 if there are too few samples to achieve that rate.
    """
    rank_sums = range(count * (count + 1) // 2)
    return bisect_right(rank_sums, error, key=lambda rank_sum: chance_of_at_most(rank_sum, count))


def chance_of_at_most(rank_sum: int, count: int) -> float:
    """Return the one-sided p-value, ``P(W <= rank_sum)``, of the Wilcoxon signed-rank test with ``count`` samples."""
    if count <= EXACT_UP_TO:
        return _distribution(count)[min(rank_sum, count * (count + 1) // 2)]
    mean = count * (count + 1) / 4
    return math.erfc((mean - rank_sum - 0.5) / math.sqrt(mean * (2 * count + 1) / 3)) / 2


@lru_cache(maxsize=EXACT_UP_TO + 1)
def _distribution(count: int) -> tuple[float, ...]:
    ways = [1]
    for rank in range(1, count + 1):
        longer = ways + [0] * rank
        for i, value in enumerate(ways):
            longer[i + rank] += value
        ways = longer
    return tuple(total / 2**count for total in accumulate(ways))


def chance_of_mean(values: Sequence[float], limit: float) -> float:
    """Test whether the mean of ``values`` exceeds ``limit``, using a one-sided t-test. Return the p-value.

    Unlike a rank test, a t-test considers how far each value is from the limit. With few samples, it can therefore give
    a much smaller p-value.
    """
    count = len(values)
    mean = sum(values) / len(values)
    spread = math.hypot(*(value - mean for value in values)) / math.sqrt(count)
    return (1 - _student_share(math.atan2(mean - limit, spread), count - 1)) / 2


def _student_share(angle: float, freedom: int) -> float:
    """Return the probability mass of Student's t-distribution within ``tan(angle) * sqrt(freedom)`` of 0.

    This uses the finite sums for integer degrees of freedom (Abramowitz and Stegun, 26.7.3 and 26.7.4). The result is
    negative for a negative angle.
    """
    is_odd = freedom % 2
    term = math.cos(angle) if is_odd else 1.0
    total = 0.0
    for i in range(1 + is_odd, freedom, 2):
        total += term
        term *= math.cos(angle) ** 2 * i / (i + 1)
    return (angle + math.sin(angle) * total) * 2 / math.pi if is_odd else math.sin(angle) * total


def standing_out(chances: Sequence[float], false_share: float = 0.05) -> set[int]:
    """Return the indexes of the significant p-values, at a false discovery rate of ``false_share``.

    This is the Benjamini-Hochberg procedure.
    """
    order = sorted(range(len(chances)), key=chances.__getitem__)
    found = [rank for rank, i in enumerate(order, 1) if chances[i] * len(chances) <= rank * false_share]
    return set(order[: found[-1]]) if found else set()
