"""Calculate how much a metric differs between the affected and control groups, and describe the result in words."""

import math
import operator
from collections.abc import Iterable, Iterator

from simian_army.core.util.text import decimal_text
from simian_army.judge.intervals import Interval
from simian_army.judge.model import Metric, Series

FURTHEST = 1e300  # the cap on a difference, so that the sum of two stays finite
FURTHEST_RATIO = math.log(1e6)  # also represents a division by 0
LONGEST = 12
ALIKE_NEIGHBOURS = 0.25

AMOUNT = "use an absolute threshold instead, such as 0.005"
"""The advice to show when a percentage threshold cannot work, because a metric's values are zero or negative."""

FROM_ZERO = math.exp(FURTHEST_RATIO) * 0.99
"""The ratio above which a metric is reported as having risen from 0.

The true ratio of such an increase is infinite, but computed ratios are capped just above this value.
"""


def is_number(value: float | None) -> bool:
    """Return True if the value is a finite number, and False for None, NaN or infinity."""
    return value is not None and math.isfinite(value)


def difference(metric: Metric, affected: float | None, unaffected: float | None) -> float | None:
    """Return how much worse the ``affected`` value is than the ``unaffected`` one; None if either is missing.

    If the metric's threshold is absolute, the result is the difference between the values. Otherwise, it is the
    logarithm of their ratio. Ratios of negative numbers are meaningless, and count as missing.
    """
    if affected is None or unaffected is None or not (math.isfinite(affected) and math.isfinite(unaffected)):
        return None
    sign = 1 if metric.worse == "higher" else -1
    if metric.absolute is not None:
        return max(-FURTHEST, min(FURTHEST, sign * (affected - unaffected)))
    if affected < 0 or unaffected < 0:
        return None
    if affected == unaffected:
        return 0.0
    if not affected or not unaffected:
        return FURTHEST_RATIO * sign * (1 if affected else -1)
    return sign * max(-FURTHEST_RATIO, min(FURTHEST_RATIO, math.log(affected) - math.log(unaffected)))


def differences_in(metric: Metric, pairs: Iterable[tuple[float | None, float | None]]) -> list[float]:
    """Return the ``difference`` of each ``(affected, unaffected)`` pair that has one."""
    return [value for pair in pairs if (value := difference(metric, *pair)) is not None]


def margin(metric: Metric) -> float:
    """Return the threshold above which a difference counts as a regression."""
    return math.log(metric.ratio) if metric.absolute is None else metric.absolute


def in_units(metric: Metric, value: float) -> float:
    """Convert a difference between the affected and control groups from the internal scale to display units.

    The result is ``affected - control`` if the metric has an absolute threshold, and ``affected / control`` otherwise.
    """
    sign = 1 if metric.worse == "higher" else -1
    return math.exp(sign * value) if metric.absolute is None else sign * value


def paired_means(affected: Series, unaffected: Series, length: int) -> Iterator[tuple[float | None, float | None]]:
    """Yield the means of the affected and the unaffected series over each block of ``length`` samples.

    Only samples in which both series have data are used.
    """
    if length == 1:
        yield from zip(affected, unaffected, strict=False)
        return
    for start in range(0, min(len(affected), len(unaffected)) - length + 1, length):
        part = slice(start, start + length)
        pairs = [
            (a, u)
            for a, u in zip(affected[part], unaffected[part], strict=False)
            if a is not None and u is not None and math.isfinite(a) and math.isfinite(u)
        ]
        yield (sum(a for a, _ in pairs) / len(pairs), sum(u for _, u in pairs) / len(pairs)) if pairs else (None, None)


def independent_length(differences: Series, caution: float = 0.0) -> int:
    """Return how many consecutive samples to average so that the averages are roughly independent.

    Correlated samples carry less information than independent ones, which makes noise look like a regression.
    ``caution`` is the number of standard errors to add to the estimated autocorrelation.
    """
    correlation = autocorrelation(differences)
    if correlation is None:
        return 1
    correlation += caution / math.sqrt(len(differences))
    if correlation < ALIKE_NEIGHBOURS:
        return 1
    if correlation >= (LONGEST - 1) / (LONGEST + 1):
        return LONGEST
    # For an AR(1) process, (1 + r) / (1 - r) samples carry as much information as one independent sample.
    return math.ceil((1 + correlation) / (1 - correlation))


def autocorrelation(differences: Series, negligible: float = 0.0) -> float | None:
    """Return the lag-1 autocorrelation, or None if the samples' relative sum of squares is at most ``negligible``."""
    present = [value for value in differences if value is not None]
    scale = max(map(abs, present), default=0)
    if not scale:
        return None
    # Scaling the values keeps their squares from overflowing.
    mean = sum(value / scale for value in present) / len(present)
    deviations = [0.0 if value is None else value / scale - mean for value in differences]
    total = sum(map(operator.mul, deviations, deviations, strict=True))
    if total <= negligible:
        return None
    return float(sum(map(operator.mul, deviations, deviations[1:], strict=False)) / total)


def describe(metric: Metric, found: Interval, allowed: float, samples: int) -> str:
    """Describe the difference, its confidence interval and the threshold.

    For example: ``102 % higher in the affected group (90 % to 115 % in 60 samples); up to 10 % higher is allowed``.
    """
    ends = sorted((in_units(metric, found.low), in_units(metric, found.high)))
    low, high = (_amount(metric, end) for end in ends)
    return describe_change(metric, found.typical, f"({low} to {high} in {samples} samples)", allowed)


def describe_change(metric: Metric, change: float, detail: str, allowed: float | None = None) -> str:
    """Return a message that states how much a metric changed, and how much change is allowed.

    ``allowed`` defaults to the metric's own threshold.
    """
    typical, most = (_change(metric, in_units(metric, value)) for value in (change, allowed or margin(metric)))
    return f"{typical} in the affected group {detail}; up to {most} is allowed"


def describe_zeros(metric: Metric, affected: Series, unaffected: Series) -> str:
    """Explain why the metric's percentage threshold cannot be used, or return an empty string if there is no problem.

    A percentage change from 0 is undefined. This matters if the control group often reports 0 while the affected group
    does not.
    """
    count = sum(bool(a) and u == 0 for a, u in zip(affected, unaffected, strict=False))
    if metric.absolute is not None or count * 4 <= len(affected):
        return ""
    samples = f"{count} of {len(affected)} samples"
    return (
        f"cannot compute a percentage change, because in {samples} the control group reports 0 but the affected group "
        f"does not; {AMOUNT}"
    )


def describe_gaps(affected: Series, unaffected: Series, present: int) -> str:
    """Explain why a metric has too few usable samples: either data is missing or values are negative.

    ``present`` is the number of usable samples.
    """
    measured = sum(is_number(a) and is_number(u) for a, u in zip(affected, unaffected, strict=False))
    if measured > present:
        samples = f"{measured - present} of {len(affected)} samples"
        return f"cannot compute a percentage change, because values are negative in {samples}; {AMOUNT}"
    if present:
        return f"data is available for only {present} of {len(affected)} samples"
    without = [
        name for name, series in (("affected", affected), ("control", unaffected)) if not any(map(is_number, series))
    ]
    return (
        f"no data from the {' or '.join(without)} group"
        if without
        else "the affected and control groups never reported data at the same time"
    )


def _change(metric: Metric, value: float) -> str:
    unchanged = 1 if metric.absolute is None else 0
    text = _amount(metric, value).lstrip("-").replace("infinity", "infinitely")
    return f"{text} {'lower' if value < unchanged else 'higher'}"


def _amount(metric: Metric, value: float) -> str:
    if metric.absolute is not None:
        return decimal_text(value, 3)
    if value > FROM_ZERO:
        return "infinity"
    percent = (value - 1) * 100
    return f"{percent:.0f} %" if abs(percent) >= 10 else f"{percent:.1f} %"
