"""The facts about the real replicas of a service: counts and seconds, without any verdict.

A field is None if it was not observed, because an earlier fact made that unnecessary or impossible.
"""

from typing import Literal

from msgspec import Struct, field

OK = "ok"
"""The outcome of a request that got the same status as from a healthy pod."""


class Facts(Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The base of everything that is stored."""


class Requests(Facts, frozen=True):
    """A number of requests by outcome: ``OK``, another status, or how a request without a response ended."""

    outcomes: dict[str, int]
    longest_wait: float = 0.0

    def count(self, *outcomes: str) -> int:
        """Return the number of requests with these outcomes, or of all."""
        return sum(self.outcomes.get(outcome, 0) for outcome in outcomes or self.outcomes)


class Restart(Facts, frozen=True):
    """The first time that a container ended during a failure: the kubelet killed it for a probe, or it exited."""

    cause: Literal["probe", "exit"]
    after: float


class Startup(Facts, frozen=True):
    """A new pod with healthy dependencies. If a probe killed it, the other fields are of a copy without that probe."""

    ready_after: float | None
    killed_by_probe: bool = False
    once_ready: Requests | None = None
    """The requests from the moment it was ready, until every route worked."""
    serves: bool = False


class Ending(Facts, frozen=True):
    """How the container of a deleted pod ended. Seconds count from the deletion."""

    grace_period: int
    exit_code: int
    exited_after: float
    stopped_listening_after: float | None = None
    hook_failed: bool = False
    errors_in_flight: int = 0
    """The requests on new connections that got an error status, and were in flight at the deletion or took 0.2 s."""
    rejected: int = 0
    """The other requests on new connections that got an error status after the deletion."""


class Shutdown(Facts, frozen=True):
    """Rolling restarts under load, through the Service."""

    endings: list[Ending]
    new_connections: Requests
    """``cut`` counts the requests that the server had read: a clean EOF or a partial response after 0.2 s or more."""
    reused_connections: Requests
    """``cut`` counts the connections that failed after answering a request that began when nothing was listening."""
    without_reuse: Ending | None = None
    """If the container was killed: a deletion without kept-alive connections."""
    with_longer_period: Ending | None = None
    """If it was killed again: the same with a longer grace period."""
    with_slow_dependencies: list[Requests] = field(default_factory=list)
    """If no route is slow: deletions while requests wait for paused servers. ``error`` counts errors in flight."""


class Lifecycle(Facts, frozen=True):
    """Everything that is observed with healthy dependencies."""

    startup: Startup | None = None
    shutdown: Shutdown | None = None
    after_idling: Requests | None = None
    """One request for each route after a minute without any. Observed only for fixed services."""


class Route(Facts, frozen=True):
    """A route of a healthy pod, with the median number of TCP segments that the dependency received."""

    seconds: float
    segments_per_request: float
    segments_when_idle: float
    """In the same time without a request."""


class Recovery(Facts, frozen=True):
    """A route after a dependency returned or failed over."""

    after: float | None
    last_half: Requests | None = None
    """If it did not recover: the requests in the last half of the time limit."""


class Outage(Facts, frozen=True):
    """A failure that lasted ``seconds``, and the recovery from it. Other times count from the first request."""

    seconds: float
    routes: dict[str, Requests]
    """The requests that began, or were waiting, during the failure."""
    restart: Restart | None = None
    unready_after: float | None = None
    recovery: dict[str, Recovery] = field(default_factory=dict)
    """Empty if a restart replaced the pod's connections."""
    stays_unready: bool = False
    connections: int | None = None
    """If a burst preceded the failure: the connections that the server had after it."""


class PileUp(Facts, frozen=True):
    """A frozen dependency with requests at a fixed rate. The others run only if a probe restarted the container."""

    frozen: Outage
    healthy_dependency: Outage | None = None
    no_requests: Outage | None = None
    without_liveness: Outage | None = None


class Failover(Facts, frozen=True):
    """After a burst, the Service leads to a standby, and all packets of the old server are dropped."""

    routes: dict[str, Recovery]
    restart: Restart | None = None
    fresh_pod_works: bool | None = None
    unready_after: float | None = None
    stays_unready: bool = False
    longest_silence: float = 0.0
    """The longest time in which no request got a response, whatever its status."""
    connections: int | None = None


class StartInOutage(Facts, frozen=True):
    """A pod that is created while the dependency is stopped. Seconds count from its creation, or from the return."""

    served_after: float | None
    """When it was ready and responded, with any status, if it still did ten seconds later."""
    restart: Restart | None
    works_after_return: float | None


class WithoutBackend(Facts, frozen=True):
    """A load balancer that returns 503. Unless the pod exited, its log gives each route's calls per request."""

    outage: Outage
    healthy_calls: dict[str, float] = field(default_factory=dict)
    failing_calls: dict[str, float] = field(default_factory=dict)


class DependencyFacts(Facts, frozen=True):
    """The failures of one dependency. Where a liveness probe hid a fact, it is that of a copy without the probe."""

    routes: dict[str, Route]
    stopped: Outage
    liveness_restart: Restart | None = None
    """The restart by a probe while the dependency was stopped. ``stopped`` is then the outage of the copy."""
    pile_up: PileUp | None = None
    frozen: dict[str, Outage] = field(default_factory=dict)
    """For each route that uses the dependency, an outage with one request at a time, for that route only."""
    cut_off: Outage | None = None
    """The same for the first of these routes, while all packets are dropped."""
    start: StartInOutage | None = None
    failover: Failover | None = None
    without_requests: list[Outage] = field(default_factory=list)
    """If waiting requests could explain why the pod became unready: a frozen and a cut-off server without any."""
    without_backend: WithoutBackend | None = None
    """Observed only if the dependency is behind a load balancer."""

    @property
    def hangs(self) -> list[Outage]:
        """The outages in which a lone request waited for the dependency."""
        return [each for each in (*self.frozen.values(), self.cut_off) if each]

    @property
    def outages(self) -> list[Outage]:
        """The failures after which the same server returned."""
        pile_up = self.pile_up
        piled = (pile_up.frozen, pile_up.no_requests, pile_up.without_liveness) if pile_up else ()
        rejected = [self.without_backend.outage] if self.without_backend else []
        return [self.stopped, *rejected, *self.hangs, *filter(None, piled), *self.without_requests]

    @property
    def failures(self) -> list[Outage | Failover]:
        """All failures that a running pod went through."""
        return [*self.outages, self.failover] if self.failover else [*self.outages]


class Observation(Facts, frozen=True):
    """All facts about a service. ``definition`` is a digest of its manifests and of our own source code in it."""

    versions: dict[str, str]
    definition: str
    lifecycle: Lifecycle
    dependencies: dict[str, DependencyFacts] = field(default_factory=dict)
    """By the name of the dependency's Service."""
