"""Find a Service's usual traffic and errors in the scrapes before a fault, without its rollouts and outages."""

import math
from collections import Counter
from collections.abc import Sequence
from itertools import accumulate
from statistics import median_low, quantiles

from simian_army.core.util.values import Value, replace
from simian_army.counters.samples import Period
from simian_army.counters.scrapes import Count, Scrapes
from simian_army.results.verdict.real_requests import CHANCE, chance_of_at_least

FEWEST_STEPS = 4
"""The fewest earlier scrapes that show the usual range of errors."""

STRETCHES = 30
"""The number of parts in which the history is searched for long outages. Two healthy minutes in an hour suffice."""

SLICES = 10
INCIDENT_SLICES = 4
"""The most slices of the history whose error spikes count as incidents. Spikes in further slices are usual."""

SMALLEST_INCIDENT = 10
"""The fewest errors that count as an incident.

Smaller bursts stay in the baseline, because they cannot hide an outage and would otherwise weaken many passes.
"""

OUTAGE_SHARE = 0.15
"""The share of errors from which the whole history counts as one long outage."""

SOUND_SHARE = 0.01
"""The highest share of errors in a sound service. It replaces a history that was one long outage."""

RAISED = 0.002
"""The probability below which errors get another look. That blames no workload, so it may exceed ``CHANCE``."""

DEVIATIONS = 3.0
"""The number of standard deviations from which a count is unusual."""

MISSING_DEVIATIONS = 4.0
"""One scrape lacks requests only beyond this many standard deviations, because a run has dozens of scrapes."""


class Variation(Value):
    """How far windows of one length strayed from the usual traffic and share of errors, in requests."""

    traffic_deviation: float
    error_deviation: float
    fewest_errors: float
    most_errors: float
    most_unrouted: float


class Baseline(Value):
    """The counts between consecutive healthy scrapes, and their ``rate`` of requests and ``share`` of errors.

    ``steady_share`` also leaves out the usual bursts, which would hide the slow start of an outage. ``all_steps`` also
    has the scrapes that were not healthy, or belong to other faults. An assumed baseline has none.
    """

    steps: list[Count]
    rate: float
    share: float
    steady_share: float
    unrouted_rate: float
    all_steps: Sequence[Count] = ()

    @classmethod
    def before(cls, scrapes: Scrapes, start: float, other_faults: Sequence[Period]) -> Baseline | None:
        """Return the baseline before the time ``start``, or None if there are too few scrapes."""
        all_steps = []
        # The oldest interval lacks the targets whose first scrape falls into it.
        for age in range(int((start - scrapes.oldest) / scrapes.interval) - 1):
            end = start - age * scrapes.interval
            step = scrapes.count(end - scrapes.interval, end)
            if step.is_complete:
                all_steps.append(step)
        undisturbed = [step for step in all_steps if not any(map(step.span.overlaps, other_faults))]
        steps = _healthy_steps(undisturbed) if len(undisturbed) >= FEWEST_STEPS else []
        if len(steps) < FEWEST_STEPS:
            return None

        seconds = sum(step.seconds for step in steps)
        rate = sum(step.requests for step in steps) / seconds
        spikes = set(_find_spikes(steps))
        steady = [step for position, step in enumerate(steps) if position not in spikes]
        unrouted_rate = sum(step.unrouted for step in steps) / seconds
        return cls(steps, rate, _share(steps), _share(steady), unrouted_rate, all_steps)

    @classmethod
    def assumed(cls, scrapes: Scrapes) -> Baseline:
        """Return a stand-in for a missing baseline: the median scrape's errors, or at most a sound service's."""
        steps = scrapes.split(scrapes.oldest, max(scrapes.latest))
        share = min(SOUND_SHARE, median_low(_share([step]) for step in steps))
        empty = Count(steps[0].span, scrapes.interval, requests=0, errors=0, unrouted=0, is_complete=True)
        return cls([empty] * FEWEST_STEPS, 0.0, share, share, 0.0)

    def extra_errors(self, count: Count) -> float:
        """Return how many more errors were counted than the usual share predicts."""
        return count.errors - self.share * count.requests

    def shortfall(self, count: Count) -> float:
        """Return how many fewer requests were counted than usual."""
        return self.rate * count.seconds - count.requests

    def has_raised_errors(self, count: Count) -> bool:
        """Return True if a count has more errors than chance or the Service's own variation explains."""
        expected = self.steady_share * count.requests
        extra = count.errors - expected
        if extra <= 0 or chance_of_at_least(count.errors, expected) >= RAISED:
            return False
        return extra > expected or extra > DEVIATIONS * self.variation(count.seconds).error_deviation

    def lacks_requests(self, count: Count) -> bool:
        """Return True if a count has fewer requests than chance or the Service's own variation explains."""
        shortfall = self.shortfall(count)
        if not count.is_complete or shortfall <= MISSING_DEVIATIONS * math.sqrt(self.rate * count.seconds):
            return False
        return shortfall > MISSING_DEVIATIONS * self.variation(count.seconds).traffic_deviation

    def exceeds_steady_errors(self, step: Count) -> bool:
        """Return True if one scrape has clearly more than the steady share of errors."""
        return step.errors > self.steady_share * step.requests and _is_unlikely([step], self.steady_share)

    def variation(self, seconds: float) -> Variation:
        """Return the variation among the earlier windows of this length."""
        wanted = max(1.0, seconds * len(self.steps) / sum(step.seconds for step in self.steps))
        length = min(round(wanted), len(self.steps) // 2)
        # The history may be too short for such windows. Independent deviations add up in quadrature.
        scale = math.sqrt(wanted / length)

        def in_windows(deviations: list[float]) -> list[float]:
            totals = [0.0, *accumulate(deviations)]
            return [scale * (later - earlier) for earlier, later in zip(totals, totals[length:], strict=False)]

        traffic = in_windows([self.shortfall(step) for step in self.steps])
        errors = in_windows([self.extra_errors(step) for step in self.steps])
        unrouted = in_windows([step.unrouted - self.unrouted_rate * step.seconds for step in self.steps])
        return Variation(_deviation(traffic), _deviation(errors), min(errors), max(errors), max(unrouted))


def _healthy_steps(steps: list[Count]) -> list[Count]:
    """Return the scrapes that show the usual errors. If an outage fills the history, only their traffic is real."""
    healthy = _without_incidents(_without_long_outages(steps))
    is_one_outage = OUTAGE_SHARE <= _share(steps) < 1  # a Service that never worked stays unmeasured
    has_sound_part = len(healthy) >= FEWEST_STEPS and _share(healthy) <= 2 * SOUND_SHARE
    if has_sound_part or not is_one_outage:
        return healthy
    return [replace(step, errors=round(SOUND_SHARE * step.requests)) for step in steps]


def _without_long_outages(steps: list[Count]) -> list[Count]:
    """Leave out the scrapes with over twice the healthiest stretch's share of errors, where they are the majority."""
    length = max(3, len(steps) // STRETCHES)
    stretches = [steps[first : first + length] for first in range(0, len(steps), length)]
    healthy_share = min(map(_highest_plausible_share, stretches))

    def healthy_steps(stretch: list[Count]) -> list[Count]:
        return [step for step in stretch if step.errors <= 2 * healthy_share * step.requests]

    outages = set[int]()
    for number, stretch in enumerate(stretches):
        if 2 * len(healthy_steps(stretch)) < len(stretch) and _is_unlikely(stretch, healthy_share):
            outages.update((number - 1, number, number + 1))  # it begins and ends in its neighbours

    kept = []
    for number, stretch in enumerate(stretches):
        kept += healthy_steps(stretch) if number in outages else stretch
    return kept


def _without_incidents(steps: list[Count]) -> list[Count]:
    """Leave out the spikes of errors, unless they are small or keep recurring."""
    slice_of_spike = {position: position * SLICES // len(steps) for position in _find_spikes(steps)}
    errors_in_slice = Counter[int]()
    for position, number in slice_of_spike.items():
        errors_in_slice[number] += steps[position].errors
    worst = errors_in_slice.most_common(INCIDENT_SLICES)
    incidents = {number for number, errors in worst if errors >= SMALLEST_INCIDENT}
    return [step for position, step in enumerate(steps) if slice_of_spike.get(position) not in incidents]


def _find_spikes(steps: list[Count]) -> list[int]:
    """Return the positions of the scrapes whose share of errors is an outlier."""
    shares = [_share([step]) for step in steps]
    if len(steps) < FEWEST_STEPS or not any(shares):
        return []
    lower, _, upper = quantiles(shares, method="inclusive")
    fence = upper + 1.5 * (upper - lower)  # Tukey's
    usual_share = _highest_plausible_share([step for step, share in zip(steps, shares, strict=True) if share <= fence])
    outliers = [position for position, share in enumerate(shares) if share > fence]
    return [position for position in outliers if _is_unlikely([steps[position]], usual_share)]


def _share(steps: Sequence[Count]) -> float:
    return sum(step.errors for step in steps) / max(1, sum(step.requests for step in steps))


def _highest_plausible_share(steps: Sequence[Count]) -> float:
    """Return an upper confidence limit for the share of errors. A few scrapes can lack errors by chance."""
    errors = sum(step.errors for step in steps)
    return (errors + 2 * math.sqrt(errors) + 2) / max(1, sum(step.requests for step in steps))


def _is_unlikely(steps: Sequence[Count], share: float) -> bool:
    expected = share * sum(step.requests for step in steps)
    return chance_of_at_least(sum(step.errors for step in steps), expected) < CHANCE


def _deviation(deviations: list[float]) -> float:
    return math.hypot(*deviations) / math.sqrt(len(deviations))
