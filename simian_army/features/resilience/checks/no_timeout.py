"""The weakness ``no-timeout``."""

from simian_army.core.model.resilience.names import DEPENDENCY
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import ENOUGH, Route, finished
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
    SQLALCHEMY,
    TYPEORM,
)
from simian_army.features.resilience.planning.software import POSTGRESQL
from simian_army.features.resilience.verdicts.advice import Setting
from simian_army.features.resilience.verdicts.check import Check, Verdict, failed, not_applicable, not_tested, passed


def verdict(outage: Outage) -> Verdict:
    """Measure how long a request waits when no other request is ahead of it."""
    period = outage.period
    limit = outage.experiment.conditions.hang or 0.0
    # After a failover, a service may recover only because our client has given up and disconnected.
    is_silent = period.first_response >= limit
    if hanging := [route for route, outcome in outage.outcomes.items() if outcome == "hangs" or is_silent]:
        paths = ", ".join(route.path for route in hanging)
        return failed(f"requests to {paths} waited for over {limit:g} s after {outage.onset}", hanging)
    if reason := outage.usage.no_route:
        return not_tested(reason)
    if period.restart:
        return not_applicable("a restart ended the request, so its timeout was not measured")
    if Trait.SILENCE not in outage.traits:
        return passed("kept answering requests after a silent failover")
    return _judge_waits(outage, period)


def _judge_waits(outage: Outage, period: Period) -> Verdict:
    if waits := [period.longest_wait(route) for route in outage.outcomes if _gave_up(route, period)]:
        longest = max(waits)
        return passed(f"gave up on a silent dependency within {longest:.1f} s", is_shown=True, weight=longest)
    if any(_did_not_wait(route, period) for route in outage.outcomes):
        return passed("answered without waiting for a silent dependency", is_shown=True)
    return not_tested(f"no request used {outage.name} while it hung; add --request with a path that is never cached")


def _gave_up(route: Route, period: Period) -> bool:
    return any(period.affects(route, each) for each in finished(route.own([*period.requests, *period.throttled])))


def _did_not_wait(route: Route, period: Period) -> bool:
    """Return whether requests called the dependency without waiting for it. An endless stream would hide a wait.

    Calls to a dead host cannot be seen, so those just before the failure count too.
    """
    calling = [each for each in finished(route.own([*period.before, *period.requests])) if each.calls]
    return len(calling) >= ENOUGH and not route.is_endless


CHECK = Check(
    id="no-timeout",
    test=DEPENDENCY,
    order=6,
    goal="Times out when the dependency hangs",
    title="Requests wait without a timeout when {dependency} hangs",
    shown_by=("hangs", "failover"),
    why="Requests pile up until the service runs out of workers or memory, and its callers hang in turn.",
    evidence="A request still waits after `hang` (65 s), with no other request ahead of it, for a frozen server or "
    "for an unreachable host. The latter shows a missing timeout for connecting",
    needs=Trait.SILENCE | Trait.DEAD_CONNECTIONS,
    verdict=verdict,
    advice="Limit how long it may take to connect, to wait for a pooled connection, and to get a reply. If the driver "
    "has no read timeout, put a deadline around the request. A deadline answers the caller but may "
    "leave the connection in use, so make sure that the connection is closed too.",
    settings=(
        Setting(
            "JDBC with HikariCP",
            "`socketTimeout` in the URL, with `connection-timeout` and `validation-timeout`",
            (HIKARICP,),
        ),
        Setting(
            "libpq (psycopg, ActiveRecord)",
            "a deadline around the request, because there is no read timeout",
            (PSYCOPG, ACTIVE_RECORD),
            (POSTGRESQL,),
        ),
        Setting(
            "Django on gunicorn",
            "the gevent worker, with `gevent.Timeout` in a middleware. With `pool`, also set `connect_timeout`, and "
            "a pool `timeout` that is shorter than the deadline",
            (DJANGO,),
            (POSTGRESQL,),
        ),
        Setting(
            "FastAPI with SQLAlchemy",
            "`asyncio.wait_for` in a middleware, with `pool_timeout`, `connect_timeout`, `tcp_user_timeout` and "
            "keepalives. A frozen server still blocks the thread",
            (SQLALCHEMY,),
            (POSTGRESQL,),
        ),
        Setting(
            "asyncpg",
            "`timeout` and `command_timeout` on the pool, and `timeout` in `acquire()`. `asyncio.wait_for` alone "
            "does not free the connection",
            (ASYNCPG,),
        ),
        Setting(
            "ActiveRecord with PostgreSQL",
            "`connect_timeout`, and `Timeout.timeout` with your own error class in a middleware that then calls the "
            "connection's `throw_away!`",
            (ACTIVE_RECORD,),
            (POSTGRESQL,),
        ),
        Setting(
            "node-postgres",
            "`query_timeout` and `connectionTimeoutMillis`, with `pool.query()` or `release(error)`",
            (NODE_POSTGRES,),
        ),
        Setting(
            "TypeORM",
            "`query_timeout`, `connectionTimeoutMillis` and `maxLifetimeSeconds: 60` in `extra`",
            (TYPEORM,),
            (POSTGRESQL,),
        ),
        Setting(
            "mysql2 for Node.js",
            "`connectTimeout`, and a `timeout` on each query, followed by `destroy()`. The wait for the pool has no "
            "timeout, so set `queueLimit`",
            (MYSQL2,),
        ),
        Setting("ioredis", "`commandTimeout` and `socketTimeout`", (IOREDIS,)),
        Setting(
            "node-redis",
            "a timer around each command that calls `destroy()` and `connect()`. Avoid `socketTimeout`, "
            "after which it does not reconnect",
            (NODE_REDIS,),
        ),
        Setting("redis-py", "`socket_timeout` and `socket_connect_timeout`", (REDIS_PY,)),
        Setting("pgx", "`http.TimeoutHandler`, with queries on the request's context, and `connect_timeout`", (PGX,)),
        Setting(
            "database/sql with lib/pq",
            "`http.TimeoutHandler` and `connect_timeout`. A context's deadline does not end a query, unless "
            "you switch to pgx's `stdlib` driver",
            (LIB_PQ,),
        ),
        Setting("database/sql with go-sql-driver/mysql", "a deadline on the query's context", (GO_MYSQL,)),
    ),
)
