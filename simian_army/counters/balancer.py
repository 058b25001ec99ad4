"""Count a workload's real requests from its load balancer's metrics, with the same rules as for Prometheus.

CloudWatch has a sum for each minute, which arrives late, and is omitted if it is zero. Each settled minute becomes one
scrape, at the minute's end.
"""

from collections.abc import Callable, Sequence
from itertools import accumulate

from msgspec import Struct

from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.plugins.ports.aws import PERIOD, SETTLING
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value, replace
from simian_army.counters.request_counts import count_requests, find_current_outage
from simian_army.counters.request_reader import HISTORY
from simian_army.counters.samples import Period
from simian_army.counters.scrapes import RequestSamples
from simian_army.counters.waiting import ScrapePending, WaitLimits
from simian_army.platforms.prometheus_series import Series
from simian_army.results.verdict.real_requests import FEWEST_ERRORS, judge_requests

LONGEST_DELAY = SETTLING + 120
"""The seconds for which a minute without any data point is awaited. It may also have had no requests."""

READ_EVERY = 30.0
"""The fewest seconds between two reads, because each one is billed."""

CONFIRMATIONS = 4
"""How often a result is read again while late data keeps changing it."""

DETECTION_MARGIN = 12.0
"""The seconds by which a health check's timeouts and jitter may delay the detection of a dead target."""

RECENT = 600.0
"""The newest seconds whose traffic is expected to continue, if they are busier than the whole baseline."""

SHORTEST_WINDOW = 300.0
"""The seconds after a recovery whose errors may be counted, however short ``recovery_limit`` is."""


class Minute(Value):
    """The counts of the minute that ended at the Unix time ``end``.

    ``errors`` belong to the workload, whereas ``shared_errors`` may also belong to others behind the load balancer.
    """

    end: float
    requests: float = 0.0
    errors: float = 0.0
    shared_errors: float = 0.0


type ReadMinutes = Callable[[Period], Sequence[Minute]]
"""Returns a period's minutes that have any data point, oldest first, or raises ``PlatformError``."""


def allowance_for_dead_target(detection: float, size: int) -> float:
    """Return the seconds' worth of all requests that one dead target gets until the health checks notice it."""
    return round((detection + DETECTION_MARGIN) / max(1, size), 1)


class BalancerReader(Struct):
    """Reads the requests to one ``subject`` during one fault. ``now`` returns the Unix time."""

    subject: UserRequests
    read_minutes: ReadMinutes
    now: Callable[[], float]
    _results: tuple[UserRequests, ...] = ()

    def measure(self, fault: Period, other_faults: Sequence[Period], limit: float) -> UserRequests | ScrapePending:
        """Count the requests from the injection until they are healthy. After a ``ScrapePending``, call this again."""
        now = self.now()
        published = self._read(fault.start, now)
        if published is None:
            return replace(self.subject, gap="prometheus down")
        if not any(minute.requests for minute in published):
            return replace(self.subject, gap="no series")
        if _expected_requests(published, fault, limit) < FEWEST_ERRORS:  # not even a total outage could fail the run
            return replace(self.subject, gap="little traffic")

        due = now + READ_EVERY
        minutes = _settled(published, now)
        if not minutes:  # the traffic began only minutes ago
            return ScrapePending(due, due, replace(self.subject, gap="no baseline"))
        result = self._count(minutes, fault, other_faults, now, WaitLimits(limit, LONGEST_DELAY))
        if isinstance(result, ScrapePending):
            due = max(due, min(result.expected + SETTLING, result.until))
            return replace(result, expected=due, until=max(due, result.until))

        is_confirmed = self._results[-1:] == (result,) or len(self._results) >= CONFIRMATIONS
        self._results += (result,)
        return result if is_confirmed else ScrapePending(due, due, result)

    def find_outage(self, other_faults: Sequence[Period]) -> UserRequests | None:
        """Return the newest settled counts if they show an outage; None if they do not, or if that is unknown."""
        now = self.now()
        samples = _samples(_settled(self._read(now, now) or (), now), with_shared=False)
        return find_current_outage(self.subject, samples, other_faults, now, LONGEST_DELAY)

    def _read(self, start: float, now: float) -> Sequence[Minute] | None:
        try:
            return self.read_minutes(Period((start - HISTORY) // PERIOD * PERIOD, now // PERIOD * PERIOD))
        except PlatformError as error:
            warn("cannot read requests from CloudWatch", workload=self.subject.workload, why=str(error))
            return None

    def _count(
        self, minutes: Sequence[Minute], fault: Period, other_faults: Sequence[Period], now: float, limits: WaitLimits
    ) -> UserRequests | ScrapePending:
        """Count the workload's own errors. Those that may be another's can only withhold its pass."""

        def count(*, with_shared: bool) -> UserRequests | ScrapePending:
            samples = _samples(minutes, with_shared=with_shared)
            return count_requests(self.subject, samples, fault, other_faults, now, limits=limits)

        own = count(with_shared=False)
        if isinstance(own, ScrapePending):  # shared errors may yet withhold a pass
            is_plain = not (self.subject.has_other_members or any(minute.shared_errors for minute in minutes))
            return own if is_plain else replace(own, without_hangs=None)
        if own.has_other_members:
            own = replace(own, gap=own.gap or "little traffic")
        if judge_requests(own) == "failed" or not any(minute.shared_errors for minute in minutes):
            return own

        possible = count(with_shared=True)
        if isinstance(possible, ScrapePending):
            return replace(possible, interim=replace(own, gap=own.gap or "missing scrape"), without_hangs=None)
        if judge_requests(possible) in ("unchanged", "unproven"):
            return own
        return replace(own, gap="vanished traffic", shared_errors=possible.errors - own.errors)


def _settled(minutes: Sequence[Minute], now: float) -> list[Minute]:
    return [minute for minute in minutes if minute.end <= now - SETTLING]


def _expected_requests(minutes: Sequence[Minute], fault: Period, limit: float) -> float:
    """Return how many requests these minutes predict for the longest window in which a fault's errors are counted."""
    counts = {minute.end: max(minute.requests, minute.errors) for minute in minutes}
    newest = max(counts)
    overall = sum(counts.values()) / (newest - min(counts) + PERIOD)
    recent = sum(count for end, count in counts.items() if end > newest - RECENT) / RECENT
    return max(overall, recent) * (fault.seconds + max(limit, SHORTEST_WINDOW))


def _samples(minutes: Sequence[Minute], *, with_shared: bool) -> RequestSamples:
    """Return running totals. A minute without data had no requests, unless it is the newest and may only be late."""
    if not minutes:
        return RequestSamples((), ())
    known = {minute.end: minute for minute in minutes}
    ends = range(int(minutes[0].end) - PERIOD, int(minutes[-1].end) + 1, PERIOD)
    complete = [known.get(end) or Minute(end) for end in ends]
    errors = [minute.errors + with_shared * minute.shared_errors for minute in complete]
    # RequestCount omits the requests for which no target could be chosen.
    requests = [max(minute.requests, failed) for minute, failed in zip(complete, errors, strict=True)]

    def totals(counts: Sequence[float]) -> list[Series]:
        return [Series({}, tuple(zip(map(float, ends), accumulate(counts), strict=True)))]

    return RequestSamples(totals(requests), totals(errors))
