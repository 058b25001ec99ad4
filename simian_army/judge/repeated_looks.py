"""Compare two releases as their samples arrive, for a caller that polls until the result is conclusive.

Checking an ordinary confidence interval on every poll would inflate the false-positive rate. Each metric is therefore
judged by an E-value, a measure of evidence that stays valid however often it is checked. For example, a metric that has
not regressed has at most a 1 in 100 chance of ever reaching an E-value of 100.

The E-value is the likelihood ratio of the t-statistic, averaged over possible effect sizes (Lai 1976). We use the
one-sided version from Wang and Ramdas (2024).

A regression that affects only some of the samples is detected by ``episodes.py``.

No state is kept between checks: the same samples give the same result.
"""

import math
from collections.abc import Sequence
from itertools import pairwise
from statistics import median

from simian_army.core.util.text import decimal_text
from simian_army.core.util.values import replace
from simian_army.judge.conclusions import OVERCONFIDENCE, MetricConclusion, conclude_metric
from simian_army.judge.differences import (
    autocorrelation,
    describe_change,
    difference,
    differences_in,
    is_number,
    margin,
)
from simian_army.judge.episodes import find_episode
from simian_army.judge.judge import judgement
from simian_army.judge.model import Judgement, Metric, MetricResult, MetricStatus, Rules, Series

FALSE_FAILS = 0.005
"""The acceptable false-positive rate: the chance of failing a release whose metrics are all within their thresholds."""

FALSE_PASSES = 0.05
"""The acceptable risk of missing a large regression: one of at least ``RULED_OUT`` times the threshold."""

RULED_OUT = 3.0
"""The regression size that must be ruled out for a metric to pass, as a multiple of its threshold.

With a value of 1, ruling out such a regression would take hours of data.
"""

EFFECTS = (1.0, 4.0)
"""The small and large effect sizes that the statistical test is tuned to detect, in standard deviations per sample."""

MOST_ALIKE = 0.8
"""The cap on the estimated autocorrelation."""

SETTLED = 40
"""The samples that a metric with ``fails_if_certain`` needs to fail a release. Until then, it only prevents a pass.

Fewer samples hide their autocorrelation: with 20 strongly correlated series, 7 % of harmless releases were aborted.
"""

LATEST = 3
"""The number of recent samples to check for a regression that has just started.

A metric that would otherwise pass is inconclusive if the average regression in these samples exceeds ``RULED_OUT``
times the metric's threshold.
"""


def judge_so_far(
    metrics: Sequence[Metric], new: Sequence[Series], old: Sequence[Series], rules: Rules | None = None
) -> Judgement:
    """Compare the ``new`` and ``old`` samples collected so far, and return a verdict.

    ``new`` and ``old`` each have one series per metric. If the verdict is ``inconclusive``, the caller should try again
    with more samples.

    The verdict can be ``pass`` only after most of the ``rules.planned`` samples have arrived.
    """
    rules = rules or Rules(planned=0)
    threshold = max(sum(metric.role != "info" for metric in metrics), 1) / FALSE_FAILS
    samples = max(map(len, new), default=0)
    results = []
    suspects = []
    for metric, new_series, old_series in zip(metrics, new, old, strict=True):
        conclusion = conclude_metric(metric, new_series, old_series, rules, 1)
        result = _decide(metric, new_series, old_series, conclusion, threshold)
        if metric.fails_if_certain and conclusion.chance * threshold * OVERCONFIDENCE <= 1:
            suspects.append(result)
            if result.status == "harmed" and samples >= SETTLED:
                result = replace(result, is_fatal=True)
        results.append(result)
    found = judgement(metrics, results, rules, samples, None)
    if found.verdict == "pass" and suspects:
        return replace(found, verdict="inconclusive", reason=f"{suspects[0].name}: {suspects[0].reason}")
    return found


def _decide(metric: Metric, new: Series, old: Series, conclusion: MetricConclusion, threshold: float) -> MetricResult:
    """Return a metric's result, using a test whose false-positive rate does not grow with repeated checks."""
    result = conclusion.result
    if metric.limit is not None and (past := _past_limit(metric, new)) is not None:
        reason = (
            f"the affected group breached the limit of {decimal_text(metric.limit)} in two consecutive samples, "
            f"reaching {decimal_text(past, 3)}"
        )
        is_fatal = result.status == "harmed" and conclusion.is_past_fatal
        return replace(result, status="harmed", reason=reason, is_fatal=is_fatal)
    pairs = [pair for pair in zip(new, old, strict=True) if difference(metric, *pair) is not None]
    differences = differences_in(metric, pairs)
    overall = _decide_overall(metric, differences, conclusion, threshold)
    if overall.status == "harmed" and (overall.is_deciding or overall.is_fatal):
        return overall
    episode = find_episode(differences, margin(metric), threshold)
    if episode is None:
        return overall
    during = pairs[episode]
    ratios = differences_in(replace(metric, absolute=None), during)
    is_fatal = len(ratios) == len(during) and median(ratios) > math.log(metric.fatal)
    mean = sum(differences[episode]) / len(during)
    reason = describe_change(metric, mean, f"in {len(during)} of {len(pairs)} samples")
    return replace(result, status="harmed", reason=reason, is_fatal=is_fatal)


def _decide_overall(
    metric: Metric, differences: Sequence[float], conclusion: MetricConclusion, threshold: float
) -> MetricResult:
    """Return a metric's result from the mean of all its samples."""
    result = conclusion.result
    if result.status == "missing" or conclusion.has_too_few:
        return result
    allowed = margin(metric)
    count = _independent_count(differences)
    status: MetricStatus = "inconclusive"
    if result.status == "harmed" and _evidence([value - allowed for value in differences], count) >= threshold:
        status = "harmed"
    elif sum(differences) / len(differences) < allowed and result.status != "harmed":
        is_sure = _evidence([RULED_OUT * allowed - value for value in differences], count) >= 1 / FALSE_PASSES
        status = "ok" if is_sure else status
    reason = conclusion.estimate or result.reason
    if status == "ok" and (latest := sum(differences[-LATEST:]) / LATEST) > RULED_OUT * allowed:
        status = "inconclusive"
        reason = describe_change(metric, latest, f"in the last {LATEST} samples")
    return replace(
        result,
        status=status,
        reason=f"more samples needed: {reason}" if status == "inconclusive" else reason,
        is_fatal=status == "harmed" and conclusion.is_past_fatal,
    )


def _past_limit(metric: Metric, new: Series) -> float | None:
    """Check whether two consecutive samples violate the metric's hard limit.

    If so, return the later sample from the earliest such pair. Otherwise, return None.
    """
    past = [value if is_number(value) and metric.is_past_limit(value) else None for value in new]
    return next((second for first, second in pairwise(past) if first is not None and second is not None), None)


def _independent_count(values: Sequence[float]) -> float:
    """Return the effective sample size, given the values' lag-1 autocorrelation."""
    count = len(values)
    alike = autocorrelation(values, negligible=1e-18)  # less is a rounding error
    if alike is None:
        return count
    alike = min(max(alike + (1 + 3 * alike) / count, 0.0), MOST_ALIKE)  # corrects the small-sample bias
    return float(count * (1 - alike) / (1 + alike))


def _evidence(values: Sequence[float], count: float) -> float:
    """Return the statistical evidence (an E-value) that the mean is above 0. ``count`` is the effective sample size."""
    scale = max(map(abs, values)) or 1.0
    mean = sum(value / scale for value in values) / len(values)
    if mean <= 0:
        return 0.0
    share = mean**2 / (sum((value / scale) ** 2 for value in values) / len(values))  # 1 if all are equal
    total = 0.0
    for effect in EFFECTS:
        weight = count * effect**2
        exponent = -count / 2 * math.log1p(-share * weight / (weight + 1))
        # The exponent is capped because expm1 overflows above 709.
        total += 2 * math.expm1(min(exponent, 700)) / math.sqrt(weight + 1)
    return total / len(EFFECTS)
