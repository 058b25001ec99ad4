"""Decide which scrapes belong to a fault, and compare their counts with the Service's baseline.

The window begins at the last scrape before the fault, and ends when the Service is healthy again, and hung requests
are counted. Everything here is a pure function of the samples, so recorded and generated histories can be replayed.
"""

import math
from collections.abc import Iterator, Sequence
from itertools import takewhile

from simian_army.core.evidence.real_work import ErrorTimes, OutageState, RequestGap, UserRequests
from simian_army.core.util.values import Value, replace
from simian_army.counters.baseline import Baseline
from simian_army.counters.clumps import find_clumps, has_recurred
from simian_army.counters.pushes import at_push_times
from simian_army.counters.samples import OVERDUE, Period, find_clusters, longest_interval
from simian_army.counters.scrapes import MISSING_SHARE, Count, RequestSamples, Scrapes
from simian_army.counters.waiting import DEFAULT_LIMITS, RETRY_AFTER, ScrapePending, WaitLimits
from simian_army.results.verdict.real_requests import CHANCE, FEWEST_ERRORS, chance_of_at_least, judge_requests

HEALTHY_SCRAPES = 2
"""The number of healthy scrapes to wait for after the recovery.

The first may follow the recovery by an instant, and miss an outage that begins then.
"""

QUIET = 120.0
"""The seconds without unusual errors after which any outage has ended, even a small one of a quiet Service."""

ENDED = 1e-5
"""The significance level for ending an outage early, because a continuing one would have caused more errors."""

LAST_MINUTE = 60.0
"""An outage has outlasted the recovery limit if the errors of this many seconds before it are still raised."""

LONGEST_INTERVAL = 120.0
"""The seconds for which a new Service's second scrape is awaited. Prometheus treats slower series as stale."""

EXPLAINED = 0.25
"""The fraction of a fault's error rate that the earlier rate must reach to be a possible explanation."""

OUTAGE = 10.0
"""Counters earn a pass only if they rule out an outage of this many seconds.

Ruling out a shorter outage takes more traffic, so fewer Services could pass. A larger value would make a pass weaker.
"""

VANISHED_SECONDS = 3.0
VANISHED_DEVIATIONS = 2.5
"""Traffic has vanished if it is this many standard deviations below the usual, and this many seconds' worth.

The seconds keep very regular traffic from vanishing because of one late scrape.
"""

CLEAR_DEVIATIONS = 3.1
"""A count that is this many standard deviations above an outage's rules that outage out, at the usual ``CHANCE``."""

AMBIGUOUS_SHARE = 0.1
"""The share of requests with an ambiguous status from which the others no longer represent a Service's traffic."""


def count_requests(  # noqa: PLR0913 - the limits have defaults
    subject: UserRequests,
    samples: RequestSamples,
    fault: Period,
    other_faults: Sequence[Period],
    now: float,
    *,
    limits: WaitLimits = DEFAULT_LIMITS,
) -> UserRequests | ScrapePending:
    """Return ``subject`` with its counts and gap, or the time to wait for. ``fault`` ends with the recovery."""
    if find_clusters(samples.requests):
        return replace(subject, gap="no series", spans_clusters=True)
    samples = at_push_times(samples, fault.start)
    interval = longest_interval(samples.requests)
    if not samples.requests:
        return replace(subject, gap="no series")
    if interval is None:
        unproven = replace(subject, gap="no baseline")
        until = fault.end + LONGEST_INTERVAL
        return ScrapePending(now + RETRY_AFTER, until, unproven) if now < until else unproven

    # A server's counters stop with its pod, so they are not waited for.
    scrapes = Scrapes.of(samples, interval, math.inf if subject.counted_by == "server" else fault.start)
    baseline = Baseline.before(scrapes, fault.start, other_faults) or Baseline.assumed(scrapes)
    counters = _Counters(scrapes, baseline, other_faults)
    # A hung request is counted at its timeout, so an outage that ends in time can still show errors after the limit.
    deadline = fault.end + max(limits.recovery_limit, subject.tolerance or 0.0) + limits.proxy_timeout
    end = fault.end
    for end in counters.step_until_healthy(fault, deadline, limits.proxy_timeout):
        if pending := _await_scrapes(scrapes, fault, end, now, limits):
            interim = counters.describe(subject, fault, max(scrapes.latest), math.inf)
            is_healthy = max(scrapes.latest) > fault.end + (HEALTHY_SCRAPES - 1) * interval and not interim.outage
            unproven = replace(interim, gap=interim.gap or "missing scrape")
            return replace(pending, interim=unproven, without_hangs=interim if is_healthy else None)
    return counters.describe(subject, fault, end, deadline)


def find_current_outage(
    subject: UserRequests, samples: RequestSamples, other_faults: Sequence[Period], now: float, sample_delay: float
) -> UserRequests | None:
    """Return the counts of the newest scrapes if they have enough errors to fail a run, and those have not stopped."""
    samples = at_push_times(samples, now)
    interval = longest_interval(samples.requests)
    if interval is None or find_clusters(samples.requests):
        return None
    scrapes = Scrapes.of(samples, interval, now)
    newest = max(scrapes.latest)
    baseline = Baseline.before(scrapes, newest, other_faults)
    if baseline is None or newest < now - OVERDUE * interval - sample_delay:
        return None

    counters = _Counters(scrapes, baseline, other_faults)
    for count in counters.find_ongoing_errors(newest):
        counted = counters.compare(subject, count)
        is_outage = counted.errors > 2 * counted.expected_errors  # a busy Service's usual share drifts measurably
        if is_outage and judge_requests(counted) == "failed":
            return counted
    return None


def _await_scrapes(scrapes: Scrapes, fault: Period, end: float, now: float, limits: WaitLimits) -> ScrapePending | None:
    """Return the wait for each target's last scrape before ``end``, unless all have arrived or are overdue."""
    interval = scrapes.interval
    awaited = [time for time in _find_live_scrapes(scrapes, fault, limits.sample_delay) if time <= end - interval]
    until = end + limits.sample_delay
    if not awaited or now >= until:
        return None
    expected = max(awaited) + interval
    # Otherwise, a target that is no longer scraped would cause a query every second.
    return ScrapePending(expected if now < expected + limits.sample_delay else until, until)


def _find_live_scrapes(scrapes: Scrapes, fault: Period, sample_delay: float) -> list[float]:
    """Return the last scrape of each target that still exists. If all are stale, Prometheus may just have restarted."""
    gone_before = fault.start - (OVERDUE + 1) * scrapes.interval - sample_delay  # one scrape may have failed
    return [time for time in scrapes.latest if time > gone_before] or scrapes.latest


def _is_ambiguous(window: Count, steps: Sequence[Count]) -> bool:
    """Return True if ambiguous statuses could hide an outage. A long window dilutes a brief one, so steps count too."""
    counts = [window, *(step for step in steps if step.ambiguous >= FEWEST_ERRORS)]
    return any(count.ambiguous >= AMBIGUOUS_SHARE * max(1, count.requests) for count in counts)


class _Counters(Value):
    """A Service's scrapes, together with their baseline."""

    scrapes: Scrapes
    baseline: Baseline
    other_faults: Sequence[Period]

    def step_until_healthy(self, fault: Period, deadline: float, proxy_timeout: float) -> Iterator[float]:
        """Yield each time up to which scrapes are needed. The caller must have those before it continues."""
        interval = self.scrapes.interval
        end = fault.end
        # A request that hangs from the recovery on is counted only at the timeout, however normal the traffic looks.
        earliest_end = fault.end + proxy_timeout + HEALTHY_SCRAPES * interval
        while end < earliest_end:
            end = min(end + interval, earliest_end)
            yield end
        newest = self.scrapes.count(end - interval, end)
        # One scrape may fail. If it was due at the very end, it still looks merely late.
        if not newest.is_complete or newest.seconds < (1 - MISSING_SHARE) * interval:
            end += interval
            yield end

        while end - interval < deadline and not self._have_errors_stopped(fault.start, end):
            end += interval
            yield end

    def describe(self, subject: UserRequests, fault: Period, end: float, deadline: float) -> UserRequests:
        """Return the counts from a fault's start until ``end``. Errors must have stopped by the ``deadline``."""
        interval = self.scrapes.interval
        start = fault.start
        first = self.scrapes.count(start, start + interval)
        # A fault that takes a Service down does not wait for its scrape, so the next fault can begin before that.
        follows_fault = first.errors > 0 and any(first.span.start < other.end <= start for other in self.other_faults)
        if follows_fault:
            start += interval

        window = self.scrapes.count(start, max(start, end))
        if not window.seconds:
            return replace(subject, gap="earlier fault" if follows_fault else "missing scrape")
        # A brief loss of traffic stands out best in a short window.
        shortest = self.scrapes.count(start, min(end, max(start, fault.end) + interval))
        gap = self._find_gap(shortest if shortest.is_complete else window) or self._find_gap(window)
        if gap == "little traffic" and not window.is_complete:  # it must not hide that counts were lost
            gap = self._find_gap(window)
        steps = self.scrapes.split(start, end)
        if not gap and any(map(self._has_vanished, steps)):
            gap = "vanished traffic"
        if subject.counted_by == "server" and self._has_outlived_a_pod(window, end):
            gap = ""
        if follows_fault or not self.baseline.all_steps:
            gap = "earlier fault" if self.baseline.all_steps else "no baseline"
        counted = replace(self.compare(subject, window), gap=gap, is_ambiguous=_is_ambiguous(window, steps))
        if not window.errors:
            return counted

        later_share = window.errors / max(1, window.requests)
        earlier = self.find_ongoing_errors(fault.start)
        clumps = find_clumps(steps, self.baseline)
        largest = max(clumps, key=lambda clump: clump.errors, default=None)
        later_fault = min((other.start for other in self.other_faults if other.start >= fault.end), default=end)
        return replace(
            counted,
            clumped_errors=round(sum(clump.errors for clump in clumps)),
            is_recurring=largest is not None and has_recurred(largest, self.baseline, self.other_faults),
            later_errors=self.scrapes.count(min(max(start, later_fault), end), end).errors,
            was_failing=any(count.errors > max(1.0, EXPLAINED * later_share * count.requests) for count in earlier),
            outage=self._find_outage_state(Period(start, fault.end), end, deadline),
            harm_began=self._find_onset(start, end),
            error_times=self._find_error_times(fault, steps),
        )

    def compare(self, subject: UserRequests, count: Count) -> UserRequests:
        """Return ``subject`` with these counts, and with what is usual for them."""
        usual_requests = self.baseline.rate * count.seconds
        # If there were more requests than usual, the judgement scales this up.
        usual_errors = self.baseline.share * min(count.requests, usual_requests or math.inf)
        variation = self.baseline.variation(count.seconds)
        fewest = max(0, round(usual_errors + variation.fewest_errors))
        return replace(
            subject,
            requests=count.requests,
            errors=count.errors,
            seconds=round(count.seconds, 3),
            usual_requests=round(usual_requests, 3),
            expected_errors=round(self.baseline.share * count.requests, 3),
            usual_errors=(fewest, round(usual_errors + variation.most_errors)),
            fewest_to_fail=FEWEST_ERRORS,
            traffic_deviation=round(variation.traffic_deviation, 1) if count.errors and usual_requests else None,
        )

    def find_ongoing_errors(self, end: float) -> list[Count]:
        """Return the counts up to ``end`` whose errors are raised, have not stopped, and belong to no other fault."""
        recent = self._count_back(end - QUIET, end, QUIET)
        own = list(takewhile(lambda count: not any(map(count.span.overlaps, self.other_faults)), recent))
        if self._have_errors_stopped(end - QUIET, end):
            return []
        return [count for count in own if self.baseline.has_raised_errors(count)]

    def _count_back(self, start: float, end: float, seconds: float) -> Iterator[Count]:
        """Yield the counts of the last scrape before ``end``, the last two, and so on, for that many ``seconds``."""
        interval = self.scrapes.interval
        for number in range(1, math.ceil(min(seconds, end - start) / interval) + 1):
            yield self.scrapes.count(max(start, end - number * interval), end)

    def _have_errors_stopped(self, start: float, end: float) -> bool:
        """Return True if the scrapes before ``end`` are healthy for long enough to rule out the errors before them."""
        whole = self.scrapes.count(start, end)
        if not self.scrapes.count(end - 2 * self.scrapes.interval, end).seconds:  # the scrapes have stopped
            return not self.baseline.has_raised_errors(whole)
        for quiet in self._count_back(start, end, QUIET):
            if self.baseline.has_raised_errors(quiet):
                return False
            earlier_share = (whole.errors - quiet.errors) / max(1, whole.requests - quiet.requests)
            if 1 - chance_of_at_least(quiet.errors + 1, earlier_share * quiet.requests) < ENDED:
                return True
        return True

    def _find_outage_state(self, fault: Period, end: float, deadline: float) -> OutageState:
        if self._have_errors_stopped(fault.start, end):
            return ""
        interval = self.scrapes.interval
        newest = self.scrapes.count(end - interval, end)
        if end - interval >= deadline and newest.seconds:
            last_minute = self.scrapes.count(min(max(fault.end + interval, end - LAST_MINUTE), end - interval), end)
            return "outlasted limit" if self.baseline.has_raised_errors(last_minute) else ""

        # A single scrape's errors may have been over within a second.
        previous = self.scrapes.count(end - 2 * interval, end - interval)
        is_sustained = all(map(self.baseline.has_raised_errors, (previous, newest)))
        is_continuing = is_sustained and newest.span.start >= fault.end and 2 * newest.errors >= previous.errors
        return "continuing" if is_continuing else "not seen to end"

    def _find_onset(self, start: float, end: float) -> float | None:
        """Return the time of the first scrape by which there were enough errors to fail a run."""
        interval = self.scrapes.interval
        for number in range(1, math.ceil((end - start) / interval) + 1):
            count = self.scrapes.count(start, min(end, start + number * interval))
            if self.baseline.extra_errors(count) >= FEWEST_ERRORS and self.baseline.has_raised_errors(count):
                return count.span.end
        return None

    def _find_error_times(self, fault: Period, steps: Sequence[Count]) -> ErrorTimes | None:
        times = [count.span.end for count in steps if self.baseline.has_raised_errors(count)]
        return ErrorTimes(times[0], times[-1], fault.start, fault.end) if times else None

    def _has_outlived_a_pod(self, window: Count, end: float) -> bool:
        """Return True if a target stopped or restarted, but requests were counted until the ``end``.

        A server's counters always stop with its pod. If that were a gap, no retest could close their failure.
        """
        newest = self.scrapes.count(end - 2 * self.scrapes.interval, end)
        return not window.is_complete and window.requests >= FEWEST_ERRORS and newest.requests > 0

    def _has_vanished(self, step: Count) -> bool:
        baseline = self.baseline
        return baseline.shortfall(step) > VANISHED_SECONDS * baseline.rate and baseline.lacks_requests(step)

    def _find_gap(self, window: Count) -> RequestGap:
        baseline = self.baseline
        rate = baseline.rate
        usual_requests = rate * window.seconds
        variation = baseline.variation(window.seconds)
        # The proxy does not know whose requests these were, so they can withhold a pass, but never fail a run.
        extra_unrouted = window.unrouted - baseline.unrouted_rate * window.seconds
        has_unrouted_excess = extra_unrouted > variation.most_unrouted + 0.5 and extra_unrouted >= rate
        if not window.is_complete:  # Traefik deletes the series of a Service without endpoints, like a reset
            return "vanished traffic" if has_unrouted_excess else "missing scrape"

        usual_errors = baseline.share * usual_requests
        errors_in_outage = usual_errors + (usual_requests - usual_errors) * min(1.0, OUTAGE / window.seconds)
        # Errors beyond the usual range are a finding, not a lack of traffic.
        unremarkable_errors = min(window.errors, round(baseline.share * window.requests + variation.most_errors))
        if 1 - chance_of_at_least(unremarkable_errors + 1, errors_in_outage) >= CHANCE:
            return "little traffic"

        shortfall = baseline.shortfall(window)
        usual_shortfall = min(VANISHED_DEVIATIONS * variation.traffic_deviation, usual_requests / 2)
        if shortfall > max(usual_shortfall, VANISHED_SECONDS * rate):
            return "vanished traffic"

        # On a shared proxy, others' errors must not withhold the pass of a Service that clearly got all its traffic.
        spread = max(
            variation.traffic_deviation, math.sqrt(usual_requests)
        )  # a short baseline may be regular by chance
        if shortfall < rate and OUTAGE * rate - shortfall > CLEAR_DEVIATIONS * spread:
            return ""
        return "vanished traffic" if has_unrouted_excess else ""
