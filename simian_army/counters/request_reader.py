"""Read a Service's real requests during a fault from Prometheus."""

from collections.abc import Iterable, Sequence

from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value, replace
from simian_army.counters.request_counts import count_requests, find_current_outage
from simian_army.counters.request_sources import CountedService, RequestSource
from simian_army.counters.samples import Period, read_samples
from simian_army.counters.scrapes import RequestSamples
from simian_army.counters.waiting import DEFAULT_LIMITS, ScrapePending, WaitLimits
from simian_army.platforms.probe_server import ProbeServer
from simian_army.platforms.prometheus_series import Series
from simian_army.platforms.promql import Query

HISTORY = 3600.0
"""The seconds before a fault that are read for its baseline.

A much shorter history would miss errors that recur every few minutes, and a longer one has more samples to read.
"""

MOST_SAMPLES = 80_000
"""The samples that one Service's history may have, which bounds the memory and the time for a read.

Linkerd has a series for each pair of client and server pods. Summing them on the server would hide restarts.
"""

SHORTEST_HISTORY = 360.0
"""The seconds that are read however many samples they have. They hold a baseline even at 60 s intervals."""


class RequestReader(Value):
    """Reads the requests that ``source`` counts from a Prometheus server. Every query gets the ``matchers``."""

    server: ProbeServer
    source: RequestSource
    matchers: Sequence[str] = ()

    def measure(
        self,
        subject: UserRequests,
        service: CountedService,
        fault: Period,
        other_faults: Sequence[Period] = (),
        limits: WaitLimits = DEFAULT_LIMITS,
    ) -> UserRequests | ScrapePending:
        """Count a Service's requests from the injection until it is healthy. ``fault`` ends with the recovery.

        ``other_faults`` are left out of the baseline. After a ``ScrapePending``, call this again. A call takes at most
        the server's timeout, and never raises.
        """
        now = self.server.clock.now().timestamp()
        samples = self._read_with_history(service, Period(fault.start, now))
        if samples is None:
            return replace(subject, gap="prometheus down")
        return count_requests(subject, samples, fault, other_faults, now, limits=limits)

    def find_outage(
        self, subject: UserRequests, service: CountedService, other_faults: Sequence[Period], sample_delay: float
    ) -> UserRequests | None:
        """Return the newest counts if a Service has an outage now; None if it has none, or if that is unknown."""
        now = self.server.clock.now().timestamp()
        samples = self._read_with_history(service, Period(now, now))
        return find_current_outage(subject, samples, other_faults, now, sample_delay) if samples else None

    def read(self, service: CountedService, period: Period) -> RequestSamples:
        """Return the samples of a Service's counters. All queries together take at most the server's timeout.

        Raises:
            UsageError, PlatformError: a query is invalid or failed.
        """
        return self._read_until(self.server.clock.monotonic() + self.server.timeout, service, period)

    def _read_with_history(self, service: CountedService, period: Period) -> RequestSamples | None:
        """Return the samples of a period, and of as much history as fits into memory; None if they are unreadable."""
        deadline = self.server.clock.monotonic() + self.server.timeout
        try:
            minute = self._read_until(deadline, service, Period(period.start - 60, period.start))
            samples_per_second = sum(len(series.samples) for series in minute.requests) / 60
            history = min(HISTORY, max(SHORTEST_HISTORY, MOST_SAMPLES / max(1.0, samples_per_second)))
            return self._read_until(deadline, service, Period(period.start - history, period.end))
        except (PlatformError, UsageError) as error:
            warn("cannot read requests from Prometheus", workload=service.workload, why=str(error))
            return None

    def _read_until(self, deadline: float, service: CountedService, period: Period) -> RequestSamples:
        def read(selector: str) -> list[Series]:
            remaining = deadline - self.server.clock.monotonic()
            if remaining <= 0:
                raise PlatformError(f"no response within {self.server.timeout:g} s")
            return read_samples(replace(self.server, timeout=remaining), selector, period, self.matchers)

        def read_all(selectors: Iterable[Query | None]) -> list[Series]:
            found = [series for selector in selectors if selector for series in read(service.fill(selector))]
            # A series may match several selectors.
            return list({frozenset(series.labels.items()): series for series in found}.values())

        variants = self.source.variants
        # Requests are read first, so that the errors include every scrape that the requests include.
        requests = read_all(variant.requests for variant in variants)
        if not requests:
            return RequestSamples((), ())
        errors = read_all(selector for variant in variants for selector in variant.errors)
        ambiguous = read_all(variant.ambiguous for variant in variants)
        return RequestSamples(requests, errors, read_all([self.source.unrouted]), ambiguous)
