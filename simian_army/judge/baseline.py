"""Measure a metric's baseline before a fault is injected.

The baseline describes how the pods or instances that the fault will affect normally differ from the others, and how
strongly that difference is autocorrelated.
"""

import math
from collections.abc import Sequence

from simian_army.core.util.values import Value
from simian_army.judge.differences import (
    describe,
    describe_gaps,
    describe_zeros,
    difference,
    independent_length,
    is_number,
    margin,
    paired_means,
)
from simian_army.judge.intervals import FEWEST, interval
from simian_army.judge.model import Metric, Rules, Series

FEWEST_BEFORE = 30  # fewer samples could not show that the groups already differed before the fault
CHANCE = 0.001  # the probability of rejecting similar groups; low because there may be many deciding metrics


class Baseline(Value):
    """A metric's normal behaviour, measured before the fault on both the affected and unaffected pods or instances.

    - ``typical``: the median difference between the two groups.
    - ``length``: the block size for averaging consecutive differences. Neighbouring samples are correlated, but the
      block averages can be treated as independent.
    - ``usual``, ``worst``: the median and the worst value in the unaffected group.
    - ``usual_length``: like ``length``, but for the unaffected group's own values.
    - ``problem``: why the two groups cannot be compared on this metric; empty if they can.
    - ``is_missing``: True if that problem is a lack of data.
    """

    length: int = 1
    usual: float | None = None
    usual_length: int = 1
    problem: str = ""
    is_missing: bool = False
    typical: float = 0.0
    worst: float | None = None


def baseline(metric: Metric, affected: Series, unaffected: Series, rules: Rules, needed: int = FEWEST) -> Baseline:
    """Compute a metric's baseline from the samples taken before the fault.

    If the metric cannot be used for a comparison, ``Baseline.problem`` explains why. For example, the metric may vary
    so slowly that the planned duration would give fewer than ``needed`` independent samples.
    """
    differences = [difference(metric, a, u) for a, u in zip(affected, unaffected, strict=False)]
    present = [value for value in differences if value is not None]
    if len(differences) < FEWEST_BEFORE:
        problem = f"too few samples before the fault: found {len(differences)}, but need {FEWEST_BEFORE}"
        return Baseline(problem=problem)
    if not present or len(present) < rules.coverage * len(differences):
        problem = f"before the fault: {describe_gaps(affected, unaffected, len(present))}"
        return Baseline(problem=problem, is_missing=True)
    length = independent_length(differences)
    others = [value for value in unaffected if value is not None and is_number(value)]
    usual = median(others)
    worst = max(others) if metric.worse == "higher" else min(others)
    typical = median(present)
    usual_length = independent_length([difference(metric, value, usual) for value in unaffected])
    problem = ""
    if rules.planned // length < needed:
        problem = (
            f"the comparison would collect only {rules.planned} samples, but needs at least {needed * length} because "
            "consecutive samples are correlated"
        )
    elif abs(typical) > (allowed := margin(metric) / 2):
        means = [difference(metric, a, u) for a, u in paired_means(affected, unaffected, length)]
        found = interval([value for value in means if value is not None], 0, error=CHANCE)
        if found and not found.low <= 0 <= found.high:
            most = math.copysign(allowed, found.typical)
            zeros = describe_zeros(metric, affected, unaffected)
            detail = zeros or describe(metric, found, most, len(present))
            problem = f"the affected and control groups already differ before the fault: {detail}"
    return Baseline(length, usual, usual_length, problem, typical=typical, worst=worst)


def median(values: Sequence[float]) -> float:
    """Return the median of the values.

    This function avoids the ``statistics`` module, which takes longer to import than the rest of the ``judge`` package.
    """
    ordered = sorted(values)
    return (ordered[len(ordered) // 2] + ordered[~(len(ordered) // 2)]) / 2
