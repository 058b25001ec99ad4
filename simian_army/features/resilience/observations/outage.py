"""The observations of one experiment in which a dependency fails. Durations are in seconds."""

from collections.abc import Mapping, Sequence
from enum import Flag, auto

from simian_army.core.model.resilience.dependency_facts import AtStart, Cell, Measurement, Pool
from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.nouns import Nouns
from simian_army.core.util.values import Value
from simian_army.features.resilience.fixes import TcpProbe
from simian_army.features.resilience.harness.messages import Database
from simian_army.features.resilience.observations.lifecycle import Lifecycle
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.observations.usage import Usage


class Trait(Flag):
    """A failure's effect on a replica. Failures have traits and checks need them, so neither names the other."""

    ERRORS = auto()
    """Every call fails immediately, for the length of the outage."""

    SILENCE = auto()
    """No call is answered, while one request at a time is sent."""

    QUEUE = auto()
    """No call is answered, while requests pile up."""

    DEAD_CONNECTIONS = auto()
    """The open connections stop working permanently, while new ones work."""

    READ_ONLY = auto()
    """The connections that are opened first reject writes permanently, while later ones work."""

    START = auto()
    """The replica starts during the failure."""

    DOWN = ERRORS | SILENCE | QUEUE
    RUNNING = DOWN | DEAD_CONNECTIONS


class ProbeRestart(Value):
    """A restart of ``container`` by its liveness probe, which ended ``period``, and the controls that explain it.

    - ``without_requests``: whether the failure causes the restart when no request is waiting.
    - ``when_healthy``: whether the same requests cause it with a healthy dependency.
    """

    container: str
    period: Period
    without_requests: bool = True
    when_healthy: bool = False


class Relapse(Value):
    """A replica that had recovered from the ``earlier`` experiments, and broke down before this one was over.

    The experiment was then repeated on a fresh replica. ``period`` began with the dependency's last change, which
    the clause ``change`` describes.
    """

    earlier: tuple[Experiment, ...]
    change: str
    period: Period


class ColdStart(Value):
    """How a replica started during the failure, and when it became ``ready``.

    ``works`` is False if it became ready, but failed requests that a running replica serves without the dependency.
    """

    outcome: AtStart
    works: bool = True
    ready: float = 0.0


class Demotion(Value):
    """The proxy's final evidence about a demoted ``database``.

    - ``recovery``: the time from when new connections reached the new primary, until the final burst.
    - ``is_stuck``: True if a write was rejected after the time for the recovery was up.
    """

    database: Database
    recovery: Period
    is_stuck: bool = False

    @property
    def has_left(self) -> bool:
        """True if the replica gave up each connection that rejected a write, or closed them all before writing."""
        database = self.database
        if self.is_stuck or not database.demoted:
            return False
        if database.rejected:
            return not database.rejecting
        return not (database.open or database.attempted)

    def stuck_routes(self, writing: Sequence[Route]) -> Sequence[Route]:
        """Return the routes whose writes keep failing. If no response shows that, it may be any of them."""
        if not self.is_stuck:
            return ()
        failing = [route for route in writing if not all(map(route.works, self.recovery.late_requests(route)))]
        return failing or writing


class Outage(Value):
    """The ``period`` in which the dependency failed, and the ``recovery`` after it returned, if it did.

    - ``experiment``: as it was carried out, which may be with fewer routes or a longer outage than was planned.
    - ``traits``, ``verb``: those of the failure.
    - ``lifecycle``: the timing of the replica's probes.
    - ``cells``, ``measurements``: what each route did, for the dependency table and the lines below it.
    - ``repeated_posts``: for each route that retried POSTs without an idempotency key, how many it sent per request.
    - ``pool``: the connections that a burst had opened before the failure.
    - ``is_probe_removed``: True if the replica ran without its liveness probes, which would hide other weaknesses.
    - ``probe_restart``: the restart that ended a first attempt with those probes.
    - ``unready_without_requests``: whether the failure also makes a replica unready when no request is waiting. It is
      None if that was not examined.
    - ``is_cut_short``: True if the wait for a recovery was shortened, because the service is known not to recover.
    """

    experiment: Experiment
    traits: Trait
    verb: str
    usage: Usage
    period: Period
    recovery: Period | None = None
    lifecycle: Lifecycle = Lifecycle()
    cells: Mapping[Route, Cell | None] = {}
    measurements: tuple[Measurement, ...] = ()
    repeated_posts: Mapping[Route, float] = {}
    pool: Pool | None = None
    start: ColdStart | None = None
    demotion: Demotion | None = None
    is_probe_removed: bool = False
    probe_restart: ProbeRestart | None = None
    unready_without_requests: bool | None = None
    relapse: Relapse | None = None
    is_cut_short: bool = False

    @property
    def name(self) -> str:
        """The dependency's name in messages."""
        return self.usage.label

    @property
    def nouns(self) -> Nouns:
        """The terms for the replica."""
        return self.usage.nouns

    @property
    def last_period(self) -> Period:
        """The recovery, or the failure itself if that never ended."""
        return self.recovery or self.period

    @property
    def onset(self) -> str:
        """The start of the failure, as a clause."""
        return f"{self.name} began to {self.verb}"

    @property
    def outcomes(self) -> dict[Route, str]:
        """The outcome for each measured route that uses the dependency."""
        return {route: cell.outcome for route in self.usage.used_routes if (cell := self.cells.get(route))}

    @property
    def not_exercised(self) -> str:
        """Why the failure proves nothing about how the application handles it; empty if it does."""
        if self.usage.used_routes:
            return ""
        if self.usage.is_bypassed:
            return (
                f"the {self.nouns.replica} also connects to {self.name} by IP address, as Redis Sentinel and Kafka "
                "clients do, so the outage did not reach it"
            )
        if not (self.usage.attempts or self.period.opened or self.last_period.opened):
            return (
                f"the {self.nouns.replica} never tried to reconnect to {self.name}; set --request to a path that uses "
                "it"
            )
        return ""

    def tcp_liveness_probe(self) -> TcpProbe | None:
        """Return the fix for a restart by the liveness probe, if there was one."""
        return TcpProbe(self.probe_restart.container, "liveness") if self.probe_restart else None
