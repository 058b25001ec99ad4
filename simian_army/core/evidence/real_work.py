"""The evidence from counters about a fault: users' requests, and workers' progress. The ledger stores these types."""

from typing import Literal

from simian_army.core.util.values import Value

CountedBy = Literal["proxy", "client", "server"]
"""The party that counts requests. A server never sees the connections that it refuses."""

CUSTOM = "custom"
"""The first word of a source's name if the configuration has its own selectors."""

type RequestGap = Literal[
    "",
    "taken down",
    "prometheus down",
    "no series",
    "earlier fault",
    "no baseline",
    "missing scrape",
    "little traffic",
    "vanished traffic",
    "no ready pod",
]
"""Why a Service's counters cannot show that a fault was harmless."""

type OutageState = Literal["", "not seen to end", "continuing", "outlasted limit"]
"""The state of a Service's unusual errors when the measuring ended; empty if they had stopped, or there were none."""

type ProgressGap = Literal["", "prometheus down", "no series", "idle", "missing scrape", "no survivor"]
"""Why a worker's progress was not measured."""


class ErrorTimes(Value):
    """The Unix times of the ``first`` and ``last`` scrapes with unusual errors, the injection and the recovery."""

    first: float
    last: float
    injected: float
    recovered: float


class UserRequests(Value, omit_defaults=True):
    """The real requests to one of a ``workload``'s Services, from the last scrape before a fault until it was healthy.

    - ``source``: the name of the counters, each of which is judged separately. Earlier releases stored none.
    - ``misses_outages``: the source cannot see refusals or an empty Service.
    - ``seconds``: the length of that window.
    - ``usual_requests``: the requests that earlier windows of that length had on average.
    - ``expected_errors``: the errors that the earlier windows' share predicts for this one.
    - ``usual_errors``: the fewest and the most errors in an earlier window.
    - ``tolerance``: the seconds for which the workload's owner lets its requests fail, if that annotation applied.
    - ``keeps_allowance``: False if the tolerance replaces the fault's allowance, and True if both must hold.
    - ``harm_began``: the Unix time of the first scrape that showed the harm, which cannot have begun any later.
    - ``fewest_to_fail``: the extra errors that fail a run. Earlier releases had no minimum, and their failures remain.
    - ``was_failing``: similar errors had begun before the fault.
    - ``spans_clusters``: the series belong to several clusters, so none was counted.
    - ``is_from_balancer``: ``service`` is a load balancer on AWS. The gaps then refer to CloudWatch and its minutes.
    - ``has_other_members``: its target group also serves other workloads, so none of the errors count as this one's.
    - ``shared_errors``: the unusual errors that may be another workload's.
    - ``allowance``: the seconds' worth of requests that a dead target may get, until its health check fails.
    - ``lacks_ingresses``: the selectors name Ingresses, which could not be listed, so series may be missing.
    - ``error_times``: when the counters showed unusual errors, if they did.
    - ``traffic_deviation``: the standard deviation of the requests in earlier windows, if it is known.
    - ``clumped_errors``: the errors beyond the steady ones, in the scrapes that had clearly more than those.
    - ``is_recurring``: none of those clumps was larger than three in the hour before the fault.
    - ``later_errors``: the errors since the last scrape before a later fault on the same workload.
    - ``is_ambiguous``: many requests have a status that the proxy gives to both successes and errors. This is no
      ``gap``, because the errors that once failed a run would still show in its retest.
    """

    workload: str
    service: str
    counted_by: CountedBy
    gap: RequestGap = ""
    requests: int = 0
    errors: int = 0
    seconds: float = 0.0
    usual_requests: float = 0.0
    expected_errors: float = 0.0
    usual_errors: tuple[int, int] = (0, 0)
    tolerance: float | None = None
    keeps_allowance: bool = True
    harm_began: float | None = None
    fewest_to_fail: int = 0
    was_failing: bool = False
    outage: OutageState = ""
    spans_clusters: bool = False
    is_from_balancer: bool = False
    has_other_members: bool = False
    shared_errors: int = 0
    allowance: float = 0.0
    lacks_ingresses: bool = False
    error_times: ErrorTimes | None = None
    traffic_deviation: float | None = None
    clumped_errors: int = 0
    is_recurring: bool = False
    later_errors: int = 0
    is_ambiguous: bool = False
    source: str = ""
    misses_outages: bool = False

    @property
    def can_only_fail(self) -> bool:
        """True if the source cannot earn a plain pass, so that its gaps weaken none either."""
        return self.misses_outages or self.counted_by == "server"

    @property
    def is_conclusive(self) -> bool:
        """True if these counters would have shown any outage, so that they can earn a plain pass."""
        return not self.gap and not self.is_ambiguous and not self.can_only_fail

    @property
    def is_still_failing(self) -> bool:
        """True if the newest scrapes showed an outage that continued after the recovery."""
        return self.outage in ("continuing", "outlasted limit")


class WorkerProgress(Value, omit_defaults=True):
    """The progress of a ``workload``'s counter, named ``metric``, after a fault.

    ``busy`` is the number of surviving pods whose counter rose at every scrape before the fault. ``stalled`` names
    those whose counter did not rise again within ``recovery_limit``. ``harm_began`` is the Unix time of the first
    scrape that showed the stall. ``is_unresolved`` is True if the measuring ended before that limit, during a stall.
    """

    workload: str
    metric: str
    gap: ProgressGap = ""
    busy: int = 0
    stalled: tuple[str, ...] = ()
    harm_began: float | None = None
    spans_clusters: bool = False
    is_unresolved: bool = False
