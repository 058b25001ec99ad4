"""Find clumps of errors, and decide whether a fault's clump resembles those that the Service had anyway."""

import math
from collections.abc import Sequence
from itertools import groupby
from statistics import median

from simian_army.core.util.values import Value
from simian_army.counters.baseline import DEVIATIONS, Baseline
from simian_army.counters.samples import Period
from simian_army.counters.scrapes import Count

RECURRENCES = 3
"""A clump of errors is usual if this many earlier ones were as large. One or two may have been incidents."""

LONG_OUTAGE = 600.0
"""The seconds from which an outage is searched for clumps. A shorter one would too often be counted several times."""


class Clump(Value):
    """The ``errors`` beyond the expected ones in consecutive scrapes, and the standard deviation of that number."""

    errors: float
    deviation: float

    def is_as_large_as(self, other: Clump) -> bool:
        """Return True unless this clump is smaller by more than the surrounding errors can hide."""
        margin = 1 + DEVIATIONS * math.hypot(self.deviation, other.deviation)
        return self.errors + margin >= other.errors


def find_clumps(steps: Sequence[Count], baseline: Baseline) -> list[Clump]:
    """Return each series of consecutive scrapes that have clearly more than the steady share of errors."""
    return [_above_steady_errors(series, baseline) for series in _raised_series(steps, baseline)]


def has_recurred(clump: Clump, baseline: Baseline, other_faults: Sequence[Period]) -> bool:
    """Return True if enough earlier clumps were as large.

    All clumps during other faults count as one. Otherwise, a weakness that is found repeatedly would excuse itself.
    """
    unrelated = 0
    has_one_during_fault = False
    for series in _raised_series(baseline.all_steps, baseline):
        if not _above_steady_errors(series, baseline).is_as_large_as(clump):
            continue
        if any(step.span.overlaps(fault) for step in series for fault in other_faults):
            has_one_during_fault = True
        else:
            unrelated += 1
        unrelated += sum(peak.is_as_large_as(clump) for peak in _above_long_outage(series))
    return unrelated + has_one_during_fault >= RECURRENCES


def _raised_series(steps: Sequence[Count], baseline: Baseline) -> list[list[Count]]:
    return [list(series) for is_raised, series in groupby(steps, baseline.exceeds_steady_errors) if is_raised]


def _above_steady_errors(series: Sequence[Count], baseline: Baseline) -> Clump:
    steady = baseline.steady_share * sum(step.requests for step in series)
    return Clump(sum(step.errors for step in series) - steady, math.sqrt(steady))


def _above_long_outage(series: Sequence[Count]) -> list[Clump]:
    """Return each scrape's errors beyond those of the long outage that it is part of, if there is one."""
    if sum(step.seconds for step in series) < LONG_OUTAGE:
        return []
    level = median(step.errors for step in series)
    return [Clump(step.errors - level, math.sqrt(level)) for step in series]
