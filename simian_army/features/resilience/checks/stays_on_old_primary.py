"""The weakness ``stays-on-old-primary``."""

from simian_army.core.model.resilience.names import DEPENDENCY
from simian_army.core.util.text import counted
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.planning.libraries import (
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
    SQLALCHEMY,
    TYPEORM,
)
from simian_army.features.resilience.planning.software import POSTGRESQL
from simian_army.features.resilience.verdicts.advice import Setting
from simian_army.features.resilience.verdicts.check import Check, Verdict, failed, not_applicable, not_tested, passed


def verdict(outage: Outage) -> Verdict:
    """Check that the replica stops writing to a server that has become read-only."""
    replica = outage.nouns.replica
    demotion = outage.demotion
    if outage.period.restart or not demotion:
        return not_applicable(f"a restart replaced the {replica}'s connections")
    database = demotion.database
    recovery = demotion.recovery
    routes = outage.usage.writing_routes
    later = f"{recovery.seconds:.0f} s after a demotion"
    if demotion.is_stuck:  # the proxy has seen the rejections itself, so this needs no control
        evidence = f"writes still go to the read-only old primary {later}, although new connections work"
        return failed(evidence, demotion.stuck_routes(routes))
    if not database.demoted:
        return not_tested(f"the {replica} did not reconnect to {outage.name} in a demotion")
    if database.rejecting:
        connections = counted(database.rejecting, "connection")
        return not_tested(f"{later}, the {replica} had neither closed nor reused {connections} that rejected a write")
    if not (demotion.has_left and recovery.serves(routes)):
        return not_tested(f"no write was being rejected {later}, but the {replica} had not recovered")
    slowest = max(recovery.recovered_after(route) or 0.0 for route in routes)
    return passed(f"recovered {slowest:.1f} s after a demotion", is_shown=True)


CHECK = Check(
    id="stays-on-old-primary",
    test=DEPENDENCY,
    order=9,
    goal="Leaves a demoted primary",
    title="Keeps writing to the old primary after {dependency} fails over",
    shown_by=("demotion",),
    why="The old primary stays up as a read-only replica, so its connections look healthy. Writes fail until the pool "
    "retires them, or the service is restarted.",
    evidence="After a demotion, connections to the old primary still reject writes at the end of `reconnect` (150 s), "
    "even if only some writes reach them",
    needs=Trait.READ_ONLY,
    verdict=verdict,
    advice="Close a connection when it rejects a write as read-only, or limit the lifetime of connections to a minute.",
    settings=(
        Setting("HikariCP with PostgreSQL", "`targetServerType=primary` in the URL", (HIKARICP,), (POSTGRESQL,)),
        Setting("psycopg's pool", "`target_session_attrs=read-write`", (PSYCOPG,)),
        Setting("asyncpg", "`target_session_attrs=read-write`", (ASYNCPG,)),
        Setting(
            "Django",
            "the default `CONN_MAX_AGE = 0`, or `target_session_attrs=read-write` in `OPTIONS`",
            (DJANGO,),
            (POSTGRESQL,),
        ),
        Setting(
            "SQLAlchemy",
            "set `is_disconnect` in a `handle_error` listener, for SQLSTATE 25006 or MySQL's error 1290",
            (SQLALCHEMY,),
        ),
        Setting(
            "SQLAlchemy with PostgreSQL",
            "`target_session_attrs=read-write`, which also covers serializable transactions",
            (SQLALCHEMY,),
            (POSTGRESQL,),
        ),
        Setting("redis-py", "`connection_pool.disconnect()` on `ReadOnlyError`", (REDIS_PY,)),
        Setting("node-postgres", "`pool.query()`, or `release(error)` after a failed transaction", (NODE_POSTGRES,)),
        Setting("TypeORM", "`maxLifetimeSeconds: 60` in `extra`", (TYPEORM,), (POSTGRESQL,)),
        Setting("mysql2 for Node.js", "`pool.query()`, or `destroy()` after error 1290 in a transaction", (MYSQL2,)),
        Setting("ioredis", "a `reconnectOnError` that returns true for `READONLY`", (IOREDIS,)),
        Setting("node-redis", "`destroy()` and `connect()` after a `READONLY` error, if `isReady`", (NODE_REDIS,)),
        Setting("pgx", "`target_session_attrs=read-write`", (PGX,)),
        Setting(
            "database/sql with lib/pq",
            "`target_session_attrs=read-write`, or `SetConnMaxLifetime(time.Minute)`",
            (LIB_PQ,),
        ),
        Setting("database/sql with go-sql-driver/mysql", "`rejectReadOnly=true`", (GO_MYSQL,)),
    ),
)
