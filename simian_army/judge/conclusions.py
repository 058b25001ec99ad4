"""Reach a final verdict on a metric by running one statistical test on all of its samples."""

import math
from collections.abc import Sequence

from simian_army.core.util.values import Value, replace
from simian_army.judge.differences import (
    describe,
    describe_gaps,
    describe_zeros,
    difference,
    differences_in,
    in_units,
    independent_length,
    is_number,
    margin,
    paired_means,
)
from simian_army.judge.intervals import FEWEST, chance_of_mean, interval, standing_out
from simian_army.judge.model import Metric, MetricResult, MetricStatus, Rules, Series

MOST = 120  # the most independent samples to test; more are slow and add little information

SURE = 0.01
"""The p-value up to which harm counts as proven."""

DOUBTFUL = 0.1
"""The p-value above which harm is dismissed.

From ``SURE`` up to this value, the result is inconclusive, so that weak evidence neither fails nor passes a release.
"""

FALSE_FAILS = 0.005
"""The acceptable false-positive rate: the probability that at least one metric fails purely by chance."""

OVERCONFIDENCE = 10
"""A metric with ``fails_if_certain`` needs a p-value this many times smaller than ``FALSE_FAILS`` suggests.

Outliers and autocorrelation make the smallest p-values too small. Without this factor, 0.7 % of the harmless
comparisons of 1,000 simulated metrics failed.
"""

CAUTION = 2.0
"""How many standard errors to add to a metric's estimated autocorrelation, in case the estimate is too low."""

# The thresholds for concluding that the affected group has stopped reporting data.
#
# Count the samples at the end of the series in which only the control group has data. There must be at least ``ENDED``
# of them, and they must make up at least ``ENDED_SHARE`` of all samples. With fewer, the data may just be late.
ENDED = 4
ENDED_SHARE = 0.05

type Pairs = Sequence[tuple[float, float]]
"""Pairs of values measured at the same time: one on the affected pods or instances, and one on the unaffected ones."""


class MetricConclusion(Value):
    """The final result for one metric, with the statistics behind it.

    - ``chance``: the p-value of the regression.
    - ``is_past_fatal``: True if the whole confidence interval is above ``Metric.fatal``. A regression that large fails
      the comparison on its own.
    - ``has_too_few``: True if there are too few samples to compare.
    - ``estimate``: a description of the estimated difference, set only if the interval is too wide for a verdict.
    """

    result: MetricResult
    chance: float = 1.0
    is_past_fatal: bool = False
    has_too_few: bool = False
    estimate: str = ""


def conclude_metric(
    metric: Metric, affected: Series, unaffected: Series, rules: Rules, length: int | None
) -> MetricConclusion:
    """Judge a metric on all its samples, averaged in blocks of ``length`` samples.

    If ``length`` is None, the block length is estimated from the samples' autocorrelation.
    """
    differences = [difference(metric, a, u) for a, u in zip(affected, unaffected, strict=True)]
    present = sum(value is not None for value in differences)
    result = MetricResult(metric.name, metric.role, "missing", "", margin=in_units(metric, margin(metric)))
    if not present or present < rules.coverage * len(differences):
        return MetricConclusion(replace(result, reason=describe_gaps(affected, unaffected, present)))
    if idle := _describe_idle(metric, affected, unaffected, present):
        return MetricConclusion(replace(result, reason=idle))
    length = max(length or independent_length(differences), math.ceil(len(differences) / MOST))
    pairs = _pairs(metric, affected, unaffected, length)
    result = replace(result, samples=len(pairs), length=length, status="inconclusive")
    if len(pairs) < FEWEST:
        alike = f", because consecutive samples are correlated and are combined in blocks of {length}"
        reason = (
            f"too few samples: found {len(differences)}, but at least {FEWEST * length} are "
            f"required{alike if length > 1 else ''}"
        )
        return MetricConclusion(replace(result, reason=reason), has_too_few=True)
    result, estimate = _compare(metric, pairs, result)
    if result.status != "harmed":
        ended = _describe_end(affected, unaffected)
        return MetricConclusion(replace(result, status="missing", reason=ended) if ended else result, estimate=estimate)
    longest = min(independent_length(differences, CAUTION), len(differences) // FEWEST)
    return _doubt(metric, _pairs(metric, affected, unaffected, max(length, longest)), result)


def _describe_idle(metric: Metric, affected: Series, unaffected: Series, present: int) -> str:
    """Check whether a metric is 0 so often in both groups that a decrease could not be detected.

    Return an explanation if so, and an empty string otherwise. The check applies only if the threshold is a percentage
    and lower values are worse, as with throughput.
    """
    busy = sum(bool(a or u) for a, u in zip(affected, unaffected, strict=True) if is_number(a) and is_number(u))
    if metric.worse == "higher" or metric.absolute is not None or busy >= min(FEWEST, present):
        return ""
    return f"both groups report 0 in {present - busy} of {present} samples, so a decrease cannot be detected"


def _describe_end(affected: Series, unaffected: Series) -> str:
    """Check whether the affected group stopped reporting data but the control group did not (a possible crash).

    Return a message if so, and an empty string if not.
    """
    silent = next(number for number, value in enumerate(reversed(affected)) if is_number(value))
    if sum(map(is_number, unaffected[len(affected) - silent :])) < max(ENDED, ENDED_SHARE * len(affected)):
        return ""
    return f"the affected group stopped reporting data: the last {silent} of its {len(affected)} samples are missing"


def _pairs(metric: Metric, affected: Series, unaffected: Series, length: int) -> Pairs:
    return [
        (a, u)
        for a, u in paired_means(affected, unaffected, length)
        if a is not None and u is not None and difference(metric, a, u) is not None
    ]


def _compare(metric: Metric, pairs: Pairs, result: MetricResult) -> tuple[MetricResult, str]:
    """Decide whether the affected group is worse than the control group by more than the metric's threshold.

    Return ``(result, estimate)``. If the data is too uncertain for a verdict, ``estimate`` describes the likely
    difference. Otherwise, it is empty.
    """
    limit = margin(metric)
    differences = differences_in(metric, pairs)
    found = interval(differences, limit)
    if found is None:
        return result, ""
    status: MetricStatus = "harmed" if found.low > limit else "ok" if found.high < limit else "inconclusive"
    reason = describe(metric, found, limit, len(pairs) * result.length)
    estimate = ""
    busy = _busy(differences, pairs)
    if len(busy) * 2 < len(pairs):  # the median difference is then 0, regardless of the other samples
        chance = _chance_of_sign(busy, limit)
        status = "harmed" if chance <= SURE else "ok" if chance > DOUBTFUL and status == "ok" else "inconclusive"
        worse = sum(value > limit for value in busy)
        reason = (
            f"both groups report 0 in {len(pairs) - len(busy)} of {len(pairs)} samples; "
            f"the affected group is worse in {worse} of the remaining samples"
        )
    elif status == "inconclusive":
        estimate = reason
        reason = f"confidence interval too wide: {estimate}"
    low, high = sorted((in_units(metric, found.low), in_units(metric, found.high)))
    values = {"difference": in_units(metric, found.typical), "low": low, "high": high}
    if zeros := describe_zeros(metric, *zip(*pairs, strict=True)):
        return replace(result, status=status, reason=zeros), ""
    return replace(result, status=status, reason=reason, **values), estimate


def _busy(differences: Sequence[float], pairs: Pairs) -> list[float]:
    """Return ``differences`` without the idle samples, in which the affected and control groups both measured 0."""
    return [value for value, (a, u) in zip(differences, pairs, strict=True) if a or u]


def _chance_of_sign(differences: Sequence[float], limit: float) -> float:
    """Return the p-value of a sign test on the number of differences that exceed the limit."""
    count = len(differences)
    worse = sum(value > limit for value in differences)
    ways = sum(math.comb(count, i) for i in range(worse, count + 1))
    return float(ways / 2**count)


def _doubt(metric: Metric, pairs: Pairs, result: MetricResult) -> MetricConclusion:
    """Double-check an apparent regression with a stricter test, and return the result with its p-value.

    When many metrics are compared, treating correlated samples as independent often produces a false positive. To
    reduce that risk, the caller builds ``pairs`` by averaging the samples in larger blocks where possible.
    """
    limit = margin(metric)
    differences = differences_in(metric, pairs)
    busy = _busy(differences, pairs)
    if len(busy) * 2 < len(pairs):
        return MetricConclusion(result, _chance_of_sign(busy, limit))
    if len(pairs) < FEWEST:
        return MetricConclusion(result)
    ratios = differences_in(replace(metric, absolute=None), pairs)  # ratios are undefined for negative values
    fatal = math.log(metric.fatal) if metric.absolute else max(math.log(metric.fatal), limit)
    found = interval(ratios, fatal)
    is_past_fatal = len(ratios) == len(pairs) and found is not None and found.low > fatal
    return MetricConclusion(result, chance_of_mean(differences, limit), is_past_fatal)


def correct_for_chance(metrics: Sequence[Metric], conclusions: Sequence[MetricConclusion]) -> list[MetricResult]:
    """Correct the results for multiple comparisons: regressions that may be due to chance become inconclusive."""
    results = [conclusion.result for conclusion in conclusions]
    deciding = [i for i, result in enumerate(results) if result.is_deciding]
    others = [i for i, result in enumerate(results) if not result.is_deciding]
    stand_out = {others[i] for i in standing_out([conclusions[i].chance for i in others])}
    for among in (deciding, others):
        for i in among:
            if results[i].status != "harmed":
                continue
            chance_of_any = conclusions[i].chance * len(among)
            is_certain = len(among) == 1 or chance_of_any <= FALSE_FAILS
            if is_certain or i in stand_out:
                is_large = is_certain and conclusions[i].is_past_fatal
                is_beyond_doubt = metrics[i].fails_if_certain and chance_of_any * OVERCONFIDENCE <= FALSE_FAILS
                results[i] = replace(results[i], is_fatal=is_large or is_beyond_doubt)
            else:
                reason = f"{results[i].reason}; this may be due to chance, because {len(among)} metrics were compared"
                results[i] = replace(results[i], status="inconclusive", reason=reason)
    return results
