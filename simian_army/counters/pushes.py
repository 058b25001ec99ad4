"""Recognise counts that are pushed less often than they are scraped, and keep one sample for each push.

An OpenTelemetry SDK sends its counts to a collector once a minute. If the collector is scraped every 15 s, three
scrapes in four repeat the previous value, which would look like vanished traffic.
"""

import math
from collections import defaultdict
from collections.abc import Sequence
from itertools import islice, pairwise
from statistics import median_low

from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value
from simian_army.counters.samples import scrape_interval, target_of
from simian_army.counters.scrapes import RequestSamples
from simian_army.platforms.prometheus_series import Series

USUAL_PERIOD = 60.0
"""The seconds between two pushes that are assumed for new counters, until they change for the first time."""

LONGEST_PERIOD = 90.0
"""The most seconds between two pushes. Rarer changes are more likely to come from a batch job."""

REGULAR_SHARE = 0.8
"""The share of the changes that must keep the rhythm. Sparse random traffic reaches about half of that."""

FEWEST_PER_PUSH = 2
"""Counts that usually rise by less may just be sparse, and are too few to matter."""

BUSY_PER_PUSH = 10
"""Counts that usually rise by this much never stand still by chance."""

ENOUGH_CHANGES = 10
"""The consecutive changes that show a rhythm or its phase. The phase drifts, so the latest ones decide it."""


class _Rhythm(Value):
    """A target's counts are new at the scrape at the Unix time ``anchor``, and at every ``step``-th from there.

    A collector repeats the counts of a process that has stopped for minutes. Those are ignored after ``last_push``.
    """

    anchor: float
    interval: float
    step: int
    last_push: float

    def has_push(self, time: float) -> bool:
        return time <= self.last_push and round((time - self.anchor) / self.interval) % self.step == 0


def at_push_times(samples: RequestSamples, baseline_end: float) -> RequestSamples:
    """Return the samples without the scrapes between two pushes.

    Only the changes in the baseline decide, unless the counters are too young to have had two pushes by its end.
    """
    is_young = all(series.samples[0][0] > baseline_end - 2 * LONGEST_PERIOD for series in samples.requests)
    targets = group_by(samples.requests, target_of)
    rhythms = {target: _find_rhythm(found, baseline_end, is_young=is_young) for target, found in targets.items()}
    if not any(rhythms.values()):
        return samples

    def thin(found: Sequence[Series]) -> list[Series]:
        thinned = []
        for series in found:
            rhythm = rhythms.get(target_of(series))
            kept = [sample for sample in series.samples if rhythm is None or rhythm.has_push(sample[0])]
            if kept:
                thinned.append(Series(series.labels, kept))
        return thinned

    return RequestSamples(thin(samples.requests), thin(samples.errors), thin(samples.unrouted), thin(samples.ambiguous))


def _rose_at_first_scrapes(series: Series) -> bool:
    values = [value for _, value in islice(series.samples, ENOUGH_CHANGES)]
    return len(set(values)) == ENOUGH_CHANGES


def _find_rises(counters: Sequence[Series], *, is_young: bool) -> dict[float, float]:
    """Return how much one target's counters changed, by the time of the scrape. Young ones began with a push."""
    rises = defaultdict[float, float](float)
    for series in counters:
        if is_young:
            rises[series.samples[0][0]] += series.samples[0][1]
        for (_, earlier), (time, later) in pairwise(series.samples):
            if later != earlier:
                rises[time] += abs(later - earlier)
    return rises


def _find_rhythm(counters: Sequence[Series], baseline_end: float, *, is_young: bool) -> _Rhythm | None:
    """Return the rhythm in which one target's counters change, or None if they may change at every scrape."""
    if any(map(_rose_at_first_scrapes, counters)):  # the usual case, which is cheap to recognise
        return None
    rises = _find_rises(counters, is_young=is_young)
    changes = sorted(time for time in rises if is_young or time <= baseline_end)
    interval = scrape_interval(counters)
    if interval is None or len(changes) < (1 if is_young else 2):
        return None

    usual_rise = median_low(rises[time] for time in changes)
    periods = [later - earlier for earlier, later in pairwise(changes)] or [USUAL_PERIOD]
    gaps = [round(period / interval) for period in periods]
    step = median_low(gaps)
    if step < 2 or step * interval > LONGEST_PERIOD or usual_rise < FEWEST_PER_PUSH:
        return None

    # A push that coincides with a scrape shows in either that scrape or the next, and the next always has it.
    slack = 1 if step > 2 else 0
    regular = [gap for gap in gaps if gap % step == 0 or abs(gap - step) <= slack]
    if len(regular) < REGULAR_SHARE * len(gaps):
        return None

    last_push = max(rises) + (step - 0.5) * interval if usual_rise >= BUSY_PER_PUSH else math.inf
    later_phase = _Rhythm(changes[-1] + slack * interval, interval, step, last_push)
    if any(map(later_phase.has_push, changes[-ENOUGH_CHANGES:])):
        return later_phase
    return _Rhythm(changes[-1], interval, step, last_push)
