"""Detect a regression that affects only some of the samples, because it starts late or comes in bursts.

A test over all samples can miss such a regression: the healthy samples hide it, and the sudden jump looks like
autocorrelation. This module therefore finds the worst range of consecutive samples, using Page's CUSUM algorithm. It
then checks whether that range stands out from the noise in the other samples.

The constants are calibrated by simulation. Run ``python -m benchmarks.rollouts`` after changing them.
"""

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
"""The minimum score at which a temporary regression is reported. This filters out stray errors when traffic is low.

The score combines how long the regression lasts with how far it exceeds the metric's threshold. For example, 20 samples
at 4 times the threshold score 20 * (4 - 1) = 60.
"""

REFERENCE = 2.0
"""The cut-off used to locate a metric's worst regression, as a multiple of the metric's threshold.

The search subtracts the cut-off from each sample, then picks the range of consecutive samples with the highest sum. In
the CUSUM algorithm, the cut-off is called the reference value.
"""

# Bounds on the initial estimate (prior) of a metric's standard deviation, as multiples of the metric's threshold.
MIN_PRIOR = 5.0
MAX_PRIOR = 15.0

PRIOR_SAMPLES = 8
"""The weight of the prior when estimating a metric's noise, expressed as a number of samples.

A short series can look steady by chance. To avoid underestimating its noise, the measured variance is averaged with a
rough initial guess (the prior).
"""

SAMPLES_PER_INDEPENDENT = 9
"""How many consecutive samples of a temporary regression (an episode) count as one independent sample.

An episode is too short for its autocorrelation to be measured, so this value assumes an autocorrelation of 0.8.
"""

CANDIDATES = 100
"""The approximate number of independent time ranges that we test for a regression, given two hours of data.

The more ranges we search for a regression, the more likely we are to get a false positive. To compensate, we divide the
significance level by this number (Bonferroni correction).
"""


def find_episode(differences: Sequence[float], margin: float, threshold: float) -> slice | None:
    """Find a range of consecutive samples in which a metric clearly regressed by more than ``margin``, or return None.

    ``threshold`` controls the false-positive rate. For example, a value of 200 limits it to about 1 in 200 analyses.
    """
    largest = math.sqrt(FURTHEST) / 1e6  # keeps the sums of squares finite
    values = [max(-largest, min(largest, value / margin)) for value in differences]
    run = _worst_run(values)
    inside = values[run]
    outside = [*values[: run.start], *values[run.stop :]]
    if len(inside) < MIN_SAMPLES:
        return None
    excess = min(fmean(inside), sorted(inside)[-MIN_SAMPLES]) - 1  # a short spike can raise only the mean
    independent = 1 + (len(inside) - 1) / SAMPLES_PER_INDEPENDENT
    required = -NormalDist().inv_cdf(1 / (threshold * CANDIDATES)) * _noise(inside, outside) / math.sqrt(independent)
    return run if excess >= required and excess * len(inside) >= MIN_EXCESS else None


def _worst_run(values: Sequence[float]) -> slice:
    """Return the range of consecutive samples that shows the worst regression.

    ``values`` are scaled so that 1 is the metric's threshold. Each sample scores ``value - REFERENCE``, and the range
    with the highest total is the worst.
    """
    worst = slice(0, 0)
    largest = 0.0
    start = 0
    total = 0.0
    for end, value in enumerate(values, 1):
        total += value - REFERENCE
        if total <= 0:
            start = end
            total = 0.0
        elif total > largest:
            worst = slice(start, end)
            largest = total
    return worst


def _noise(inside: Sequence[float], outside: Sequence[float]) -> float:
    """Estimate how much a metric normally varies, as a standard deviation.

    ``inside`` holds the samples from a suspected regression, and ``outside`` holds the rest. The regression itself is
    not counted as noise.
    """
    # Only drops count, because rate() turns the onset into a series of rises. At an autocorrelation of 0.8, the
    # standard deviation is about 2.5 times their upper quartile.
    drops = [before - after for before, after in pairwise(inside)]
    prior = min(max(MIN_PRIOR, 2.5 * quantiles(drops, method="inclusive")[-1]), MAX_PRIOR)
    mean = fmean(outside) if outside else 0.0
    squares = sum((value - mean) ** 2 for value in outside)
    return math.sqrt((squares + PRIOR_SAMPLES * prior**2) / (len(outside) + PRIOR_SAMPLES))
