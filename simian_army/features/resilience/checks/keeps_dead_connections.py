"""The weakness ``keeps-dead-connections``."""

from simian_army.core.model.resilience.names import DEPENDENCY
from simian_army.core.util.text import counted
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import Route, usual_error
from simian_army.features.resilience.planning.libraries import (
    ACTIVE_RECORD,
    ASYNCPG,
    DJANGO,
    GO_MYSQL,
    HIKARICP,
    IOREDIS,
    LIB_PQ,
    MYSQL2,
    NODE_POSTGRES,
    NODE_REDIS,
    PGX,
    PSYCOPG,
    REDIS_PY,
    TYPEORM,
)
from simian_army.features.resilience.planning.software import POSTGRESQL
from simian_army.features.resilience.verdicts.advice import Setting
from simian_army.features.resilience.verdicts.check import (
    Check,
    Verdict,
    not_applicable,
    not_recovered,
    not_tested,
    passed,
)


def verdict(outage: Outage) -> Verdict:
    """Check that requests and the readiness probe move to new connections after the old ones have gone dead."""
    nouns = outage.nouns
    period = outage.period
    routes = outage.usage.used_routes
    if period.restart:
        return not_applicable(f"a restart replaced the {nouns.replica}'s connections")
    failover = "a silent failover"
    if outage.pool:
        failover += f" with {counted(outage.pool.connections, 'connection')} open"
    later = f"{period.seconds:.0f} s after {failover}"
    if period.serves(routes):
        if not period.opened:
            return not_tested(
                f"requests work, but the {nouns.replica} had not reconnected to {outage.name} {later}; "
                "check that it closes a connection after a timeout"
            )
        slowest = max(period.recovered_after(route) or 0.0 for route in routes)
        return passed(f"recovered {slowest:.1f} s after {failover}", is_shown=True)
    if period.unreachable:
        return not_tested(f"the {nouns.proxy} could not reach {outage.name}, so the failover was not tested")
    if stuck := {route: evidence for route in routes if (evidence := _describe_failures(route, period))}:
        return not_recovered(f"{next(iter(stuck.values()))}, up to {later}, while a new {nouns.replica} works", stuck)
    if not period.ends_ready:
        return not_recovered(f"the readiness probe still fails {later}, while a new {nouns.replica} is ready")
    return not_tested(f"the {nouns.replica} had only partly recovered {later}")


def _describe_failures(route: Route, period: Period) -> str:
    """Describe a route's late requests if most of them failed; otherwise return an empty string."""
    late = period.late_requests(route)
    failures = [each for each in late if not route.works(each)]
    if len(failures) <= len(late) / 2 or period.recovered_after(route) is not None:
        return ""
    return f"{len(failures)} of the last {len(late)} requests to {route.path} failed ({usual_error(failures)})"


CHECK = Check(
    id="keeps-dead-connections",
    test=DEPENDENCY,
    order=8,
    goal="Recovers from a silent failover",
    title="Keeps using dead connections after {dependency} fails over",
    shown_by=("failover",),
    why="The dependency has failed over and is healthy, but the service keeps failing until the kernel gives up on "
    "the old connections, which takes about 15 minutes.",
    # As a control, a fresh pod must work, and then do the same for 30 s.
    evidence="After a silent failover under a full pool, most requests still fail or go unanswered in the last half "
    "of `reconnect` (150 s), or the pod stays unready",
    needs=Trait.DEAD_CONNECTIONS,
    verdict=verdict,
    advice="Close a connection when a call on it times out, instead of returning it to the pool. A deadline around the "
    "request answers the caller, but may not free the connection.",
    settings=(
        Setting("JDBC", "`socketTimeout`", (HIKARICP,)),
        Setting(
            "libpq (psycopg, ActiveRecord)",
            "`tcp_user_timeout`, `keepalives_idle` and `keepalives_interval`",
            (PSYCOPG, ACTIVE_RECORD, DJANGO),
            (POSTGRESQL,),
        ),
        Setting("asyncpg", "`command_timeout` on the pool, and `timeout` in `acquire()`", (ASYNCPG,)),
        Setting("node-postgres", "`query_timeout`, with `pool.query()` or `release(error)`", (NODE_POSTGRES,)),
        Setting(
            "TypeORM",
            "`query_timeout` and `maxLifetimeSeconds: 60` in `extra`. It keeps a connection that has timed out",
            (TYPEORM,),
            (POSTGRESQL,),
        ),
        Setting(
            "mysql2 for Node.js",
            "no setting closes the connection, so call `destroy()` when a query's `timeout` expires",
            (MYSQL2,),
        ),
        Setting("ioredis", "`socketTimeout` as well as `commandTimeout`", (IOREDIS,)),
        Setting("node-redis", "`destroy()` and `connect()` when your own timer for a command expires", (NODE_REDIS,)),
        Setting("redis-py", "`socket_timeout`", (REDIS_PY,)),
        Setting("pgx", "a deadline on the query's context", (PGX,)),
        Setting(
            "database/sql with lib/pq",
            "no setting that was tried frees a full pool. Use pgx's `stdlib` driver, with a deadline on the "
            "query's context",
            (LIB_PQ,),
        ),
        Setting("database/sql with go-sql-driver/mysql", "a deadline on the query's context", (GO_MYSQL,)),
    ),
)
