"""How long the readers wait for scrapes, and when they read again. All times are Unix times."""

from msgspec import Struct

from simian_army.core.evidence.real_work import UserRequests, WorkerProgress
from simian_army.core.util.values import Value, replace

SAMPLE_DELAY = 4.0
"""The seconds that a local Prometheus may take to store a scrape."""

PROXY_TIMEOUT = 60.0
"""A proxy counts a hung request only when it gives up, which AWS's load balancers and many others do after 60 s."""

AFTER_FAILURE = 30.0
"""The seconds for which a run that has already failed still measures, to learn whether the outage continues."""

READ_EVERY = 1.0
"""The fewest seconds between two reads of the same counters."""

RETRY_AFTER = 5.0
"""The seconds before a failed read is repeated."""

type Counted = UserRequests | WorkerProgress


class WaitLimits(Value):
    """The seconds in which a workload must recover, a scrape may be late, and a request may hang."""

    recovery_limit: float = 300.0
    sample_delay: float = SAMPLE_DELAY
    proxy_timeout: float = PROXY_TIMEOUT


DEFAULT_LIMITS = WaitLimits()


class ScrapePending(Value):
    """A scrape has not arrived. It is due at ``expected``, and worth waiting for ``until``.

    ``interim`` is the evidence to report if the wait ends before then. If the wait is only for hung requests, a run
    that has failed skips it, and reports ``without_hangs``.
    """

    expected: float
    until: float
    interim: Counted | None = None
    without_hangs: UserRequests | None = None


class ReadSchedule(Struct):
    """Follows the reads of one Service or worker. The next is ``due`` then, and failed ones end at ``retry_until``.

    ``counted`` is the evidence to report if the wait ends now.
    """

    counted: Counted
    retry_until: float
    due: float = 0.0
    without_hangs: UserRequests | None = None
    is_complete: bool = False

    def add(self, result: Counted | ScrapePending, now: float) -> None:
        """Record a read's result. A failed read never replaces what an earlier one has seen."""
        if self._has_failed(result.interim if isinstance(result, ScrapePending) else result):
            self.due = min(now + RETRY_AFTER, self.retry_until)
            self.is_complete = now >= self.retry_until
        elif isinstance(result, ScrapePending):
            self.counted = result.interim or replace(self.counted, gap="missing scrape")
            self.without_hangs = result.without_hangs
            self.due = min(max(result.expected, now + READ_EVERY), result.until)
            self.retry_until = max(self.retry_until, result.until + RETRY_AFTER)
        else:
            self.counted = result
            self.is_complete = True

    def skip_hangs(self) -> None:
        """End the wait if it is only for hung requests."""
        if self.without_hangs and not self.is_complete:
            self.counted = self.without_hangs
            self.is_complete = True

    def _has_failed(self, read: Counted | None) -> bool:
        """Return True if a query failed, or the server has lost errors, as one without a volume does in a restart."""
        seen = self.counted
        if isinstance(read, UserRequests) and isinstance(seen, UserRequests) and read.errors < seen.errors:
            return read.gap in ("prometheus down", "no series", "no baseline")
        return read is not None and read.gap == "prometheus down"
