"""The rules of Kayenta's NetflixACAJudge, for users who migrate from Spinnaker and want the same results.

Kayenta ignores timestamps, so it cannot pair up values that were measured at the same time. It therefore needs more
data than Simian Army's own judge. Do not use these rules for repeated checks during a fault.

This module follows spinnaker/kayenta (Apache License 2.0) at commit a69573be. It computes confidence limits exactly,
whereas Kayenta approximates them to within 0.0001.
"""

import math
import statistics
from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import Literal

from simian_army.core.util.text import decimal_text
from simian_army.core.util.values import Value, replace
from simian_army.judge.differences import is_number
from simian_army.judge.model import Judgement, Metric, MetricResult, MetricStatus, Rules, Series, Verdict

type Label = Literal["Pass", "High", "Low", "Nodata", "NodataFailMetric"]


class Options(Value):
    """Per-metric settings, with the same names and defaults as in Kayenta's canary configuration.

    ``effect`` selects how the effect size is measured: ``meanRatio`` is the ratio of the means, and ``cles`` is the
    probability that an experiment value exceeds a control value. The metric fails only if the effect size reaches
    ``allowed_increase`` or falls to ``allowed_decrease``.
    """

    direction: Literal["increase", "decrease", "either"] = "either"
    nan_strategy: Literal["remove", "replace"] = "remove"
    outliers: Literal["keep", "remove"] = "keep"
    outlier_factor: float = 3.0
    critical: bool = False
    must_have_data: bool = False
    tolerance: float = 0.25
    confidence: float = 0.98
    effect: Literal["meanRatio", "cles"] = "meanRatio"
    allowed_increase: float = 1.0
    allowed_decrease: float = 1.0
    critical_increase: float = 1.0
    critical_decrease: float = 1.0


class Classification(Value):
    """The result of judging one metric by Kayenta's rules.

    ``critical`` is True if this result forces the overall score to 0. ``effect`` is the effect size. With the
    ``meanRatio`` measure, it is NaN if either the control or the experiment has a mean of 0.
    """

    label: Label
    critical: bool = False
    effect: float = 1.0
    low: float = 0.0
    high: float = 0.0


def classify(control: Series, experiment: Series, options: Options) -> Classification:
    """Classify a metric by comparing its experiment values with its control values. None and NaN mean missing data."""
    y, x = (_clean(series, options) for series in (control, experiment))
    if not x or not y:
        if options.nan_strategy == "replace":
            return Classification("Pass")
        fails = options.must_have_data and not options.critical
        return Classification("NodataFailMetric" if fails else "Nodata", options.critical)
    if sorted(x) == sorted(y) or len({*x, *y}) == 1:
        return Classification("Pass")
    low, typical, high = shift(x, y, options.confidence)
    effect = _mean_ratio(x, y) if options.effect == "meanRatio" else chance_of_larger(x, y)
    border = options.tolerance * abs(typical)
    # `not effect < limit` differs from `effect >= limit`: it also holds if the effect is NaN.
    if options.direction != "decrease" and low > border and not effect < options.allowed_increase:
        return Classification("High", options.critical and not effect < options.critical_increase, effect, low, high)
    if options.direction != "increase" and high < -border and not effect > options.allowed_decrease:
        return Classification("Low", options.critical and not effect > options.critical_decrease, effect, low, high)
    return Classification("Pass", critical=False, effect=effect, low=low, high=high)


def shift(x: Sequence[float], y: Sequence[float], confidence: float) -> tuple[float, float, float]:
    """Estimate how much larger the values in ``x`` are than those in ``y``.

    Return ``(lower confidence limit, estimate, upper confidence limit)``. The estimate is the median of all pairwise
    differences.
    """
    differences = sorted([a - b for a in x for b in y])
    size = len(differences)
    total = len(x) + len(y)
    ties = sum(count**3 - count for group in (x, y) for count in Counter(group).values())
    deviation = math.sqrt(size / 12 * (total + 1 - ties / (total * (total - 1))))
    distance = 0.5 + statistics.NormalDist().inv_cdf((1 + confidence) / 2) * deviation
    lower = math.floor(size / 2 - distance)
    upper = math.floor(size / 2 + distance)
    return differences[max(lower, 0)], statistics.median(differences), differences[min(upper, size - 1)]


def chance_of_larger(x: Sequence[float], y: Sequence[float]) -> float:
    """Return the probability that a random value of ``x`` exceeds a random value of ``y``. Ties count as half."""
    return sum((a > b) + (a == b) / 2 for a in x for b in y) / (len(x) * len(y))


def percentile(values: Sequence[float], percent: float) -> float:
    """Return a percentile, interpolated between the two nearest values."""
    ordered = sorted(values)
    below, share = divmod((len(ordered) - 1) * percent / 100, 1)
    first = ordered[int(below)]
    second = ordered[min(int(below) + 1, len(ordered) - 1)]
    return first + share * (second - first)


def score(
    metrics: Sequence[tuple[Classification, Sequence[str]]], weights: Mapping[str, float]
) -> tuple[float, dict[str, float]]:
    """Return the overall canary score and the score of each metric group.

    ``metrics`` has one ``(classification, group names)`` pair per metric.
    """
    groups: dict[str, Counter[Label]] = defaultdict(Counter)
    for found, names in metrics:
        for name in names:
            groups[name][found.label] += 1
    shares: dict[str, float | None] = {}
    for name, labels in groups.items():
        judged = labels.total() - labels["Nodata"]
        shares[name] = 100 * labels["Pass"] / judged if judged else None
    scores = {name: round(share or 0.0, 2) for name, share in shares.items()}
    without_data = sum(found.label == "Nodata" for found, _ in metrics)
    if any(found.critical and found.label != "Pass" for found, _ in metrics) or without_data * 2 >= len(metrics):
        return 0.0, scores
    others = [name for name in shares if name not in weights]
    rest = (100 - sum(weights.values())) / max(len(others), 1)
    total = sum(weights.get(name, rest) * (100 if share is None else share) for name, share in shares.items())
    return round(total / 100, 2), scores


def judge_series(
    metrics: Sequence[Metric],
    affected: Sequence[Series],
    unaffected: Sequence[Series],
    rules: Rules | None = None,
    preset: Collection[str] = (),
) -> Judgement:
    """Compare series as Kayenta would, and return the result as a ``Judgement``.

    Kayenta's verdict "marginal" becomes ``inconclusive``.

    Each ``Metric`` is translated to Kayenta's options: the role ``guard`` becomes ``critical``, ``required`` becomes
    ``must_have_data``, and ``ratio`` sets the allowed increase. The metrics listed in ``preset`` use Kayenta's default
    ``Options``: any significant change counts, in either direction.
    """
    rules = rules or Rules()
    found = [
        classify(control, experiment, _options(metric, is_preset=metric.name in preset))
        for metric, experiment, control in zip(metrics, affected, unaffected, strict=True)
    ]
    counted = [(one, [metric.group]) for metric, one in zip(metrics, found, strict=True) if metric.role != "info"]
    total, _ = score(counted, rules.weights or {})
    verdict: Verdict = "fail"
    if total >= rules.fail_score:
        verdict = "pass" if total >= rules.pass_score else "inconclusive"
    results = tuple(_result(metric, one) for metric, one in zip(metrics, found, strict=True))
    judged = sum(one.label != "Nodata" for one, _ in counted)
    return Judgement(
        verdict=verdict,
        reason=f"{_name_bad(results)}the score is {total:g} (pass: {rules.pass_score:g} or higher, "
        f"fail: below {rules.fail_score:g})",
        score=total,
        coverage=judged / len(counted) if counted else 0.0,
        metrics=results,
        samples=max(map(len, affected), default=0),
    )


def _options(metric: Metric, *, is_preset: bool) -> Options:
    options = Options(critical=metric.role == "guard", must_have_data=metric.required)
    if is_preset:
        return options
    ratio = metric.ratio if metric.absolute is None else 1.0
    direction: Literal["increase", "decrease"] = "increase" if metric.worse == "higher" else "decrease"
    return replace(options, direction=direction, allowed_increase=ratio, allowed_decrease=1 / ratio)


def _result(metric: Metric, found: Classification) -> MetricResult:
    if found.label not in {"Pass", "High", "Low"}:
        return MetricResult(metric.name, metric.role, "missing", "no data")
    status: MetricStatus = "ok" if found.label == "Pass" else "harmed"
    ends = sorted((abs(found.low), abs(found.high)))
    direction = "lower" if found.label == "Low" else "higher"
    reason = f"{direction} in the affected group by {decimal_text(ends[0], 3)} to {decimal_text(ends[1], 3)}"
    if found.label == "Pass":
        reason = "no regression is both statistically significant and larger than the threshold"
    ratio = found.effect if metric.absolute is None and is_number(found.effect) else None
    return MetricResult(metric.name, metric.role, status, reason, difference=ratio)


def _name_bad(results: Sequence[MetricResult]) -> str:
    """Return a message that names the first regressed metric, and states how many others regressed.

    If none regressed, describe the metrics without data instead. If no metric regressed or lacks data, return an empty
    string.
    """
    bad = [result for result in results if result.status == "harmed"] or [
        result for result in results if result.status == "missing"
    ]
    if not bad:
        return ""
    more = f"; the same applies to {len(bad) - 1} of the other metrics" if len(bad) > 1 else ""
    state = "regressed" if bad[0].status == "harmed" else "cannot be compared"
    return f"{bad[0].name} {state}: {bad[0].reason}{more}; "


def _clean(series: Series, options: Options) -> list[float]:
    if options.nan_strategy == "replace":
        values = [value if value is not None and is_number(value) else 0.0 for value in series]
    else:
        values = [value for value in series if value is not None and is_number(value)]
    if options.outliers == "keep" or not values:
        return values
    first = percentile(values, 25)
    third = percentile(values, 75)
    reach = options.outlier_factor * (third - first)
    low = min(percentile(values, 1), first - reach)
    high = max(percentile(values, 99), third + reach)
    return [value for value in values if low <= value <= high]


def _mean_ratio(x: Sequence[float], y: Sequence[float]) -> float:
    above = sum(x) / len(x)
    below = sum(y) / len(y)
    return above / below if above and below else math.nan
