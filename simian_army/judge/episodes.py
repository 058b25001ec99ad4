"""Detect a regression that affects only some of the samples, because it starts late or comes in bursts.

A test over all samples dilutes such a regression, and mistakes the sudden change in level for autocorrelation. This
module finds the worst stretch of samples (Page's CUSUM) and compares it with the noise of the other samples. Its
constants are calibrated by simulation: run ``python -m benchmarks.rollouts`` after changing them.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import pairwise
from statistics import NormalDist, fmean, quantiles

from simian_army.judge.differences import FURTHEST

MIN_SAMPLES = 6
"""The minimum number of samples in a temporary regression (an episode).

This rules out a single spike, which spans four samples if ``rate(...[1m])`` is sampled every 15 s.
"""

MIN_EXCESS = 60.0
"""A temporary regression (an episode) is reported only if its severity adds up to at least this value.

Each sample contributes the amount by which it exceeds the metric's threshold, measured in multiples of that threshold.
For example, 20 samples at 4 times the threshold give 20 * (4 - 1) = 60. This minimum filters out occasional errors at
low traffic.
"""

REFERENCE = 2.0
"""The reference value of the CUSUM algorithm, as a multiple of the metric's threshold.

Samples above this value count towards a temporary regression (an episode), and samples below it count against one.
"""

MIN_PRIOR, MAX_PRIOR = 5.0, 15.0
"""Bounds on the initial estimate (prior) of a metric's standard deviation, as multiples of the metric's threshold."""

PRIOR_SAMPLES = 8
"""The initial estimate (prior) of a metric's standard deviation carries as much weight as this many samples.

The prior is combined with the measured samples, so that noise is not underestimated in a short, quiet series.
"""

SAMPLES_PER_INDEPENDENT = 9
"""How many consecutive samples of a temporary regression (an episode) count as one independent sample.

An episode is too short for its autocorrelation to be measured, so this value assumes an autocorrelation of 0.8.
"""

CANDIDATES = 100
"""The number of independent time ranges that a search for a regression is assumed to test.

Testing many ranges makes a false positive more likely, so the significance level is divided by this number (Bonferroni
correction). Two hours of samples contain roughly this many independent ranges.
"""


def find_episode(differences: Sequence[float], margin: float, threshold: float) -> slice | None:
    """Find a range of consecutive samples in which a metric clearly regressed by more than ``margin``, or return None.

    ``threshold`` controls the false-positive rate. For example, a value of 200 limits it to about 1 in 200 analyses.
    """
    largest = math.sqrt(FURTHEST) / 1e6  # keeps the sums of squares finite
    values = [max(-largest, min(largest, value / margin)) for value in differences]
    run = _worst_run(values)
    inside, outside = values[run], [*values[: run.start], *values[run.stop :]]
    if len(inside) < MIN_SAMPLES:
        return None
    excess = min(fmean(inside), sorted(inside)[-MIN_SAMPLES]) - 1  # a short spike can raise only the mean
    independent = 1 + (len(inside) - 1) / SAMPLES_PER_INDEPENDENT
    required = -NormalDist().inv_cdf(1 / (threshold * CANDIDATES)) * _noise(inside, outside) / math.sqrt(independent)
    return run if excess >= required and excess * len(inside) >= MIN_EXCESS else None


def _worst_run(values: Sequence[float]) -> slice:
    """Return the range of consecutive samples that shows the worst regression.

    ``values`` are in multiples of the largest change that the metric allows. The worst range has the largest sum of
    ``value - REFERENCE``.
    """
    worst, largest, start, total = slice(0, 0), 0.0, 0, 0.0
    for end, value in enumerate(values, 1):
        total += value - REFERENCE
        if total <= 0:
            start, total = end, 0.0
        elif total > largest:
            worst, largest = slice(start, end), total
    return worst


def _noise(inside: Sequence[float], outside: Sequence[float]) -> float:
    """Estimate the noise (standard deviation) in a metric, excluding the effect of the suspected regression."""
    # Only drops count, because rate() turns the onset into a series of rises. At an autocorrelation of 0.8, the
    # standard deviation is about 2.5 times their upper quartile.
    drops = [before - after for before, after in pairwise(inside)]
    prior = min(max(MIN_PRIOR, 2.5 * quantiles(drops, method="inclusive")[-1]), MAX_PRIOR)
    mean = fmean(outside) if outside else 0.0
    squares = sum((value - mean) ** 2 for value in outside)
    return math.sqrt((squares + PRIOR_SAMPLES * prior**2) / (len(outside) + PRIOR_SAMPLES))
