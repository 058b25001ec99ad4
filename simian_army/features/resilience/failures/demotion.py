"""The primary becomes a read-only replica, and its address leads to the new primary a few seconds later.

Durations are in seconds.
"""

from collections.abc import Sequence
from statistics import fmean

from simian_army.core.model.resilience.dependency_facts import AFTER_DEMOTION, Cell
from simian_army.features.resilience.harness.messages import DEMOTE, ENCRYPTED, FORWARD, POOLED, Database
from simian_army.features.resilience.observations.outage import Demotion, Outage, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.observations.usage import Usage
from simian_army.features.resilience.planning.software import MARIADB, MYSQL, POSTGRESQL, REDIS, VALKEY
from simian_army.features.resilience.procedures.failure import ExperimentAttempt, Failure, quickest
from simian_army.features.resilience.procedures.periods import SETTLE, Condition, watch
from simian_army.features.resilience.procedures.survey import CONNECT_LIMIT
from simian_army.features.resilience.replica import NotApplicable

STALE_ADDRESS = 5.0
"""How long further connections reach the old primary after the first one. Aurora's DNS records live this long."""

FIRST_WRITE_LIMIT = 10.0
"""How long to wait for a write to be rejected. A route that writes at all usually does so in every request."""

PATIENCE = 10.0
"""How long a slow request holds back the next one, on any route.

Two requests that overlap make a pool open another connection. If it prefers the newest, the read-only one then expires
unused, and a stuck service would pass by luck.
"""

_NEEDS_WRITE = "add --request with a route that writes to it"
_NEEDS_REAL_FAILOVER = "try a real failover"


def observe(attempt: ExperimentAttempt) -> Outage:
    """Make the next connections permanently read-only, and wait until the replica has left them, or its time is up.

    Raises:
        NotApplicable: the proxy could not imitate a replica, or the routes did not write.
    """
    replica = attempt.replica
    routes = attempt.usage.writing_routes
    began = attempt.begin(attempt.traffic(routes, PATIENCE)._replace(is_serial=True))
    if not _wait_for_connections(attempt, began):
        period = replica.period_since(began)
        return attempt.observed(period, demotion=Demotion(replica.tick.database, period))
    switched = _forward(attempt)
    # Each read-only connection may cost a request. The time that the test takes to send those is not the service's.
    interval = fmean(attempt.interval([route]) for route in routes)
    limit = attempt.reconnect_limit + interval * replica.tick.database.open
    with attempt.waiting_for_recovery(switched, limit):
        demotion = _wait_for_recovery(attempt, switched, limit)
    if demotion.is_stuck and demotion.database.asks_role:
        problem = f"the {attempt.usage.nouns.replica} asks for the server's role in a way that is not imitated"
        raise _not_applicable(attempt.usage, problem, _NEEDS_REAL_FAILOVER)
    return attempt.observed(replica.period_since(began), cells=_cells(attempt.usage, demotion), demotion=demotion)


def obstacle(usage: Usage) -> NotApplicable | None:
    """Return why a demotion of this dependency could show nothing, if that is known beforehand."""
    if not usage.database:
        return _not_applicable(usage, "a demotion is not simulated in a cluster", "test locally or with --compose")
    if usage.database.obstacle or not usage.database.protocol:
        return _cannot_imitate(usage, usage.database)
    if not usage.writing_routes:
        return _not_applicable(usage, f"no route writes to {usage.label}", _NEEDS_WRITE)
    return None


def _wait_for_connections(attempt: ExperimentAttempt, began: float) -> bool:
    """Keep new connections read-only until shortly after the replica has reconnected. Return whether it has."""
    replica = attempt.replica
    limit = CONNECT_LIMIT if attempt.never_recovers else attempt.reconnect_limit
    with attempt.context.waiting(f"the {attempt.usage.nouns.replica} to reconnect", limit):
        period = _watch(attempt, began, limit, lambda _: replica.tick.database.demoted)
    if not replica.tick.database.demoted:
        return False
    _watch(attempt, began, period.seconds + STALE_ADDRESS, lambda _: False)
    return True


def _forward(attempt: ExperimentAttempt) -> float:
    """Request the routes while new connections reach the new primary. Return when that took effect."""
    return attempt.replica.begin(attempt.step._replace(mode=FORWARD))


def _wait_for_recovery(attempt: ExperimentAttempt, switched: float, limit: float) -> Demotion:
    """Send a burst whenever the replica seems to have recovered, until one meets no rejection or the time is up."""
    replica = attempt.replica
    routes = attempt.usage.writing_routes
    while True:
        recovery = _watch(attempt, switched, limit, lambda period: _seems_recovered(attempt, period))
        database = replica.tick.database
        if recovery.restart:
            return Demotion(database, recovery)
        if not database.rejected and (database.open or database.attempted):
            remedy = _NEEDS_WRITE if recovery.serves(routes) else _NEEDS_REAL_FAILOVER
            raise _not_applicable(attempt.usage, f"{attempt.usage.label} had no write to reject", remedy)
        is_late = recovery.seconds >= limit
        if _meets_no_rejection(attempt, routes, is_late=is_late):
            return Demotion(replica.tick.database, recovery)
        if is_late:
            return Demotion(replica.tick.database, recovery, is_stuck=True)


def _seems_recovered(attempt: ExperimentAttempt, period: Period) -> bool:
    database = attempt.replica.tick.database
    routes = attempt.usage.writing_routes
    patience = FIRST_WRITE_LIMIT + max(route.latency for route in routes)
    awaits_write = database.open and not database.rejected and STALE_ADDRESS + period.seconds < patience
    return period.serves(routes) and not (database.rejecting or awaits_write)


def _meets_no_rejection(attempt: ExperimentAttempt, routes: Sequence[Route], *, is_late: bool) -> bool:
    """Send a burst, which reaches the connections that steady traffic leaves idle."""
    replica = attempt.replica
    rejected = replica.tick.database.rejected

    def is_rejected(_period: Period | None = None) -> bool:
        return replica.tick.database.rejected > rejected

    if is_late:  # a burst leaves out the slower routes, and may be disabled
        seconds = SETTLE + len(routes) * max(route.latency for route in routes)
        _watch(attempt, replica.tick.time, seconds, is_rejected)
    if attempt.settings.burst and not is_rejected():
        with attempt.context.turn_to_fill(replica, attempt.usage.dependency):
            attempt.send_burst(quickest(routes), attempt.settings.burst)
        _forward(attempt)
    return not is_rejected()


def _watch(attempt: ExperimentAttempt, began: float, seconds: float, is_known: Condition) -> Period:
    """Watch the replica, and raise ``NotApplicable`` as soon as the proxy meets an obstacle."""
    replica = attempt.replica
    period = watch(replica, began, seconds, lambda period: replica.tick.database.obstacle or is_known(period))
    if replica.tick.database.obstacle:
        raise _cannot_imitate(attempt.usage, replica.tick.database)
    return period


def _cells(usage: Usage, demotion: Demotion) -> dict[Route, Cell | None]:
    recovery = demotion.recovery
    stuck = demotion.stuck_routes(usage.writing_routes)
    has_verdict = demotion.is_stuck or demotion.has_left
    cells: dict[Route, Cell | None] = {}
    for route in usage.used_routes:
        seconds = recovery.recovered_after(route)
        if route not in usage.writing_routes:
            cells[route] = Cell.not_applicable()
        elif route in stuck:
            cells[route] = Cell("fails", round(recovery.seconds, 1))
        elif has_verdict and seconds is not None:
            cells[route] = Cell("recovers", round(seconds, 1))
    return cells


def _cannot_imitate(usage: Usage, database: Database) -> NotApplicable:
    if database.obstacle == ENCRYPTED:
        return _not_applicable(usage, f"the connections to {usage.label} use TLS", "turn off TLS for the test")
    if database.obstacle == POOLED:
        problem = f"{usage.label} seems to be a pooler, which allows no read-only session"
        return _not_applicable(usage, problem, "connect directly to the server for the test")
    problem = f"the connections to {usage.label} use a feature with which the proxy cannot make them read-only"
    return _not_applicable(usage, problem)


def _not_applicable(usage: Usage, problem: str, remedy: str = "") -> NotApplicable:
    subject = f"a demotion of {usage.label}"
    if not remedy:
        return NotApplicable(problem, uncovered=subject)
    return NotApplicable(f"{problem}; {remedy}", uncovered=f"{subject} ({remedy})")


FAILURE = Failure(
    name="demotion",
    order=45,
    mode=DEMOTE,
    servers=(POSTGRESQL, MYSQL, MARIADB, REDIS, VALKEY),
    runs_in_cluster=False,
    obstacle=obstacle,
    traits=Trait.READ_ONLY,
    verb="turn read-only",
    activity="turns read-only",
    caption="After a demotion of {}",
    explanation="The primary turns read-only. The next connections stay with it, and later ones work.",
    observe=observe,
    column=AFTER_DEMOTION,
)
