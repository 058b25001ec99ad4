"""Turn raw samples into the requests and errors that were counted in any period.

PromQL's ``increase()`` cannot do this: it ignores a series' first sample, and the series for a status code usually
begins with the first error.
"""

import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Container, Sequence
from itertools import accumulate, pairwise
from statistics import median_low

from simian_army.core.util.values import Value
from simian_army.counters.samples import OVERDUE, Period, target_of
from simian_army.platforms.prometheus_series import Series

SURGE = 10
"""The multiple of a target's busiest scrape from which a counter's jump is taken to reveal older requests."""

MISSING_SHARE = 0.1
"""The share of the traffic below which missing scrape targets are ignored.

In a mesh, some client pod is always starting or stopping.
"""

JITTER = 1.05
"""The longest gap between two scrapes that still counts as on time, in scrape intervals."""


class RequestSamples(Value):
    """The series of a Service's ``requests``, the ``errors`` among them, and the proxy's ``unrouted`` requests.

    The ``ambiguous`` series are among the requests too. Their status is given to both successes and errors.
    """

    requests: Sequence[Series]
    errors: Sequence[Series]
    unrouted: Sequence[Series] = ()
    ambiguous: Sequence[Series] = ()


class Count(Value):
    """The counts of all targets between two of their scrapes.

    ``span`` reaches from the first of those scrapes to the last, and ``seconds`` is the average for one target.
    """

    span: Period
    seconds: float
    requests: int
    errors: int
    unrouted: int
    is_complete: bool
    ambiguous: int = 0


class _Target(Value):
    """One scrape target, such as a proxy's pod. Each target is scraped at its own ``times``.

    The other lists have the totals up to each scrape. ``lossy`` has the times of the scrapes before which errors may
    have gone uncounted. ``weight`` is the target's average rate of requests.
    """

    times: list[float]
    requests: list[float]
    errors: list[float]
    unrouted: list[float]
    ambiguous: list[float]
    lossy: set[float]
    weight: float


class Scrapes(Value):
    """The scrapes of all targets that count a Service's requests, ``interval`` seconds apart.

    A target whose scrapes stop after ``fault_start`` stays missing, so its traffic is not mistaken for hung requests.
    """

    targets: list[_Target]
    interval: float
    fault_start: float

    @classmethod
    def of(cls, samples: RequestSamples, interval: float, fault_start: float) -> Scrapes:
        """Group the series by their target."""
        groups: dict[tuple[str, ...], tuple[list[Series], ...]] = defaultdict(lambda: ([], [], [], []))
        for position, found in enumerate((samples.requests, samples.errors, samples.unrouted, samples.ambiguous)):
            for series in found:
                groups[target_of(series)][position].append(series)
        targets = [_build_target(RequestSamples(*group), interval) for group in groups.values() if group[0]]
        return cls(targets, interval, fault_start)

    @property
    def oldest(self) -> float:
        """The time of the first scrape."""
        return min(target.times[0] for target in self.targets)

    @property
    def latest(self) -> list[float]:
        """The time of each target's last scrape."""
        return [target.times[-1] for target in self.targets]

    def split(self, start: float, end: float) -> list[Count]:
        """Count each scrape interval of a period, oldest first."""
        starts = (start + number * self.interval for number in range(math.ceil((end - start) / self.interval)))
        return [self.count(first, min(end, first + self.interval)) for first in starts]

    def count(self, start: float, end: float) -> Count:
        """Count from each target's last scrape before ``start`` to its last scrape before ``end``."""
        requests = errors = unrouted = ambiguous = 0.0
        weight = weighted_seconds = missing_weight = longest = 0.0
        earliest = end
        latest = start
        for target in self.targets:
            times = target.times
            if times[-1] <= min(start, self.fault_start) - OVERDUE * self.interval or times[0] > end:
                continue  # the target did not exist during the period
            first = max(bisect_right(times, start) - 1, 0)
            last = bisect_right(times, end) - 1
            requests += target.requests[last] - target.requests[first]
            errors += target.errors[last] - target.errors[first]
            unrouted += target.unrouted[last] - target.unrouted[first]
            ambiguous += target.ambiguous[last] - target.ambiguous[first]
            if first < last:
                earliest = min(earliest, times[first])
                latest = max(latest, times[last])
                longest = max(longest, times[last] - times[first])
            if times[0] <= start:
                weight += target.weight
                weighted_seconds += target.weight * (times[last] - times[first])
            if times[last] < end - JITTER * self.interval or any(start < time <= end for time in target.lossy):
                missing_weight += target.weight

        is_complete = weighted_seconds > 0 and missing_weight < MISSING_SHARE * weight
        seconds = weighted_seconds / weight if is_complete else longest
        span = Period(earliest, latest)
        return Count(span, seconds, round(requests), round(errors), round(unrouted), is_complete, round(ambiguous))


def _build_target(samples: RequestSamples, interval: float) -> _Target:
    totals = defaultdict[float, float](float)
    for series in samples.requests:
        for time, value in series.samples:
            totals[time] += value
    times = sorted(totals)

    ceiling = SURGE * max(1.0, sum(map(_largest_increase, samples.requests)))
    shifts = _find_shifts(samples.requests, [(time, totals[time]) for time in times])
    requests, lossy_requests = _accumulate(samples.requests, times, interval, ceiling, shifts)
    errors, lossy_errors = _accumulate(samples.errors, times, interval, ceiling, shifts)
    unrouted, _ = _accumulate(samples.unrouted, times, interval, float("inf"), shifts)
    ambiguous, _ = _accumulate(samples.ambiguous, times, interval, ceiling, shifts)
    # A target's first scrape always has requests of unknown age, which matter only if some of them failed.
    lossy = (lossy_requests - {times[0]}) | lossy_errors
    weight = max(1.0, requests[-1]) / max(interval, times[-1] - times[0])
    return _Target(times, requests, errors, unrouted, ambiguous, lossy, weight)


def _largest_increase(series: Series) -> float:
    return max((later - earlier for (_, earlier), (_, later) in pairwise(series.samples)), default=0.0)


def _find_shifts(counters: Sequence[Series], totals: list[tuple[float, float]]) -> set[float]:
    """Return the times at which a pod left or rejoined a sum over pods, as Istio's federation records it.

    After a restart, a target has only the requests of one interval. A sum that drops still has the other pods' history.
    """
    drops = set[float]()
    for series in counters:
        drops.update(time for (_, earlier), (time, later) in pairwise(series.samples) if later < earlier)
    if not drops:
        return drops

    rises = {time: later - earlier for (_, earlier), (time, later) in pairwise(totals)}
    ceiling = SURGE * max(1.0, median_low(rises.values()))
    shifts = {time for time, total in totals if time in drops and total > ceiling}
    if shifts:
        shifts.update(time for time, rise in rises.items() if rise > ceiling)
    return shifts


def _accumulate(
    counters: Sequence[Series], times: list[float], interval: float, ceiling: float, shifts: Container[float]
) -> tuple[list[float], set[float]]:
    """Return the counters' total up to each scrape, and the times of the scrapes whose increase is unknown.

    A new series counts from zero, unless its first value may be its whole history: if it comes with the target's first
    scrape, or exceeds ``ceiling``. After a reset, whatever was counted since the previous scrape is lost.
    """
    increases = [0.0] * len(times)
    unknown = set[float]()
    for series in counters:
        previous = 0.0
        absences = _find_absences(series, times, interval)
        unknown.update(absences.values())
        began = series.samples[0][0]
        for time, value in series.samples:
            if time in shifts:
                unknown.add(time)
                previous = value
            elif time == began or time in absences:
                previous = value if time <= times[0] or value > ceiling else 0.0
                if previous:
                    unknown.add(time)
            elif value < previous:
                unknown.add(time)
                previous = 0.0
            if value != previous and times[0] < time <= times[-1]:
                increases[bisect_left(times, time)] += value - previous
            previous = value
    return list(accumulate(increases)), unknown


def _find_absences(series: Series, times: list[float], interval: float) -> dict[float, float]:
    """Map each time at which a series returned to the first of its target's scrapes that lacked it.

    A restarted proxy has no series for errors until the next one. It then begins again, perhaps above its old value.
    """
    absences = {}
    for (earlier, _), (later, _) in pairwise(series.samples):
        if later - earlier > OVERDUE * interval and (missed := times[bisect_right(times, earlier)]) < later:
            absences[later] = missed
    return absences
