"""The PostgreSQL ledger backend: events are ordered across all processes, and calls time out after five seconds.

This backend uses the same tables and hash chain as the SQLite backend.

- **Order.** One process writes at a time, because each row needs the previous row's hash. The writer holds an advisory
  lock until it commits; a table lock would also block vacuum. Writes use READ COMMITTED, because a snapshot taken
  before the lock would miss rows. Reads use REPEATABLE READ.
- **Timeouts.** A hung server does not enforce its own ``statement_timeout``. The client therefore tracks the deadline
  too, and closes the connection when the deadline passes.
- **Lost responses.** If a COMMIT gets no response, the event may or may not be stored. Retried events have a key
  derived from their content, so a retry detects whether the first write succeeded.

The tables' owner can disable the triggers that reject changes. The hash chain still reveals what was changed.
"""

import logging
import math
import re
import select
import threading
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from functools import cache, partial
from typing import Any

import psycopg
from psycopg import IsolationLevel

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import LedgerError
from simian_army.ledger.database import Connection, Database, Row
from simian_army.ledger.postgres_tls import connect_with_intermediate_cas
from simian_army.ledger.url import DatabaseUrl

TIMEOUT = 4.5
"""The timeout for a database call, in seconds. A bulk read times out only if the server is silent for this long.

Without it, a call to an unreachable server could block until TCP gives up, which takes minutes. A much shorter timeout
would make a busy database look unavailable, and no fault starts without the ledger.
"""

WRITABLE = {"target_session_attrs": "read-write"}
"""The connection option that rejects a standby server, and any session whose transactions are read-only."""

PRIMARY = {"target_session_attrs": "primary"}
"""The connection option that rejects only a standby server. It suits a role that may only read."""

_CHECK_INTERVAL = 0.1  # seconds between two checks of the time limit while the server is silent
_CONNECT_OPTIONS = {
    "connect_timeout": 2,  # seconds for one address; the driver allows no less
    "client_encoding": "utf8",
    "keepalives_idle": 30,
    "keepalives_interval": 10,
    "keepalives_count": 3,
}
_SESSION_SETTINGS = """
SELECT set_config('statement_timeout', %s, false),
       -- a process that is stopped in a transaction must not block all others
       set_config('idle_in_transaction_session_timeout', '5000', false),
       set_config('lock_timeout', '0', false),
       -- a committed event must be on disk; stricter settings stay
       CASE WHEN current_setting('synchronous_commit') = 'off' THEN set_config('synchronous_commit', 'on', false) END
"""
_WRITE_LOCK = "SELECT pg_advisory_xact_lock(1936290157, hashtext(coalesce(current_schema(), '')))"
"""Takes the writer lock until the transaction ends. The lock key is "sima" in ASCII plus a hash of the schema."""

_USE_SPACE = "CREATE TEMPORARY TABLE simian_space AS SELECT repeat('x', 1000) FROM generate_series(1, 100)"
"""A statement that tests for free space by writing 100 kB.

SQL cannot report the free space, and a smaller write may fit into an existing page.
"""


def _is_worth_logging(record: logging.LogRecord) -> bool:
    """Return False for psycopg's warning that it skipped the rest of a batch after an error, which it also raises.

    Such an error is routine: the ledger rejects an event that another agent has already stored.
    """
    return not any(isinstance(argument, psycopg.errors.PipelineAborted) for argument in record.args or ())


logging.getLogger("psycopg").addFilter(_is_worth_logging)


class PostgresConnection(Connection):
    """A connection to PostgreSQL."""

    dialect = "postgresql"

    def begin(self, *, write: bool) -> None:
        level = IsolationLevel.READ_COMMITTED if write else IsolationLevel.REPEATABLE_READ
        self.driver_connection.isolation_level = level
        self.driver_connection.read_only = None if write else True  # a read-only role or server stays read-only
        if write:
            self.execute(_WRITE_LOCK)

    def has_table(self, name: str) -> bool:
        # to_regclass() may miss a table that was committed while this transaction waited for its lock.
        query = "SELECT 1 FROM pg_class WHERE relname = :name AND pg_table_is_visible(oid)"
        return self.value(query, name=name) is not None

    def is_alive(self) -> bool:
        return has_no_input(self.driver_connection)

    def execute(self, statement: str, **parameters: object) -> Any:
        return super().execute(_to_psycopg(statement), **parameters)

    def execute_many(self, statement: str, rows: Sequence[Row]) -> None:
        with self.driver_connection.cursor() as cursor:
            cursor.executemany(_to_psycopg(statement), rows)


@cache
def _to_psycopg(statement: str) -> str:
    """Convert named parameters to psycopg's syntax."""
    return re.sub(r":(\w+)", r"%(\1)s", statement.replace("%", "%%"))


class PostgresDatabase(Database):
    """A database on a PostgreSQL server. It connects on first use."""

    max_wait = 2.0

    def __init__(self, url: DatabaseUrl, clock: Clock | None = None) -> None:
        super().__init__(str(url), psycopg, secrets=secrets_in(url))
        options = {**connect_options(url), **_CONNECT_OPTIONS}
        self._time_limit = TimeLimit(clock or SystemClock())
        connect = partial(connect_with_intermediate_cas, _connection_type(self._time_limit).connect)
        self._connect = partial(_connect_to_primary, connect, options)

    def time_limit(self) -> AbstractContextManager[None]:
        return self._time_limit.start()

    def is_full(self) -> bool:
        try:
            with self.time_limit(), closing(self.connect()) as connection:  # closing rolls the transaction back
                connection.execute(_USE_SPACE)
        except (psycopg.Error, LedgerError) as error:  # for example, this user may only read
            return isinstance(error, psycopg.errors.DiskFull)
        return False

    def connect(self) -> Connection:
        connection = _connect(self._connect, self._time_limit.seconds_left())
        try:
            _set_up(connection)
        except BaseException:  # including on Ctrl-C, because nothing else would close it
            connection.close()
            raise
        return PostgresConnection(connection)


def _connect_to_primary(connect: Callable[..., Any], options: dict[str, Any]) -> Any:
    """Connect to the server. Of several, prefer the writable one, which a role that may only read cannot recognise."""
    try:
        return connect(**options)
    except psycopg.OperationalError:
        if not WRITABLE.items() <= options.items():
            raise
        return connect(**options | PRIMARY)


def connect_options(url: DatabaseUrl) -> dict[str, Any]:
    """Convert a database URL to psycopg connection arguments.

    A URL can list several servers, as ``a:1,b:2``, ``?host=a,b&port=1,2`` or ``?host=a:1&host=b:2``. Only the writable
    one is then used, because libpq would otherwise choose the first that responds, which may be a standby.
    """
    parts = {"user": url.user, "password": url.password, **_split_servers(url.servers), "dbname": url.database}
    options = {name: value for name, value in (*parts.items(), *url.options) if value}
    hosts = [value for name, value in url.options if name == "host"]
    if len(hosts) > 1 or any(host.count(":") == 1 for host in hosts):  # an IPv6 address has more
        options |= _split_servers(",".join(hosts))
    return options | WRITABLE if "," in options.get("host", "") else options


def _split_servers(servers: str) -> dict[str, str]:
    """Convert ``a:1,[::1]:2`` to libpq's lists of hosts and ports. Omit the ports if no server has one."""
    hosts = []
    ports = []
    for server in servers.split(","):
        has_port = ":" in server.rpartition("]")[2]
        host, _, port = server.rpartition(":") if has_port else (server, "", "")
        hosts.append(host.strip("[]"))
        ports.append(port)
    return {"host": ",".join(hosts), "port": ",".join(ports)} if any(ports) else {"host": ",".join(hosts)}


def secrets_in(url: DatabaseUrl) -> tuple[str, ...]:
    """Return the parts of this URL that must be redacted from messages."""
    return tuple(filter(None, (url.password, *(value for name, value in url.options if "password" in name))))


def has_no_input(connection: psycopg.Connection[Any]) -> bool:
    """Return True if no data from the server is waiting to be read.

    On an idle connection, the server sends data only to end the session.
    """
    poll = select.poll()
    with suppress(psycopg.Error, OSError, ValueError):
        poll.register(connection.pgconn.socket, select.POLLIN)
        return not poll.poll(0)
    return False


class TimeLimit(threading.local):
    """How long the current thread may wait for the server."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._deadline = math.inf  # monotonic seconds

    @contextmanager
    def start(self) -> Iterator[None]:
        """Make all database calls in this context share one timeout of ``TIMEOUT`` seconds.

        If an enclosing context has an earlier deadline, that deadline still applies.
        """
        outer_deadline = self._deadline
        self._deadline = min(outer_deadline, self._clock.monotonic() + TIMEOUT)
        try:
            yield
        finally:
            self._deadline = outer_deadline

    def seconds_left(self) -> float:
        """Return how many more seconds a call may wait, at most ``TIMEOUT``."""
        return min(TIMEOUT, self._deadline - self._clock.monotonic())

    def watch[T](self, steps: Generator[Any, Any, T]) -> Generator[Any, Any, T]:
        """Enforce the timeout on a psycopg operation.

        ``steps`` is the operation's generator, which yields whenever it waits for the server.

        Raises:
            TimeoutError: the server did not respond in time.
        """
        try:
            waits_for = next(steps)
            deadline = self._clock.monotonic() + self.seconds_left()
            while True:
                is_ready = yield waits_for
                now = self._clock.monotonic()
                if not is_ready and now > deadline:
                    raise TimeoutError(f"no response within {TIMEOUT} s")
                deadline = now + self.seconds_left() if is_ready else deadline
                waits_for = steps.send(is_ready)
        except StopIteration as done:
            return done.value  # type: ignore[no-any-return]


def _connection_type(time_limit: TimeLimit) -> type[psycopg.Connection[Any]]:
    """Return a connection class that disconnects if the server does not respond within the time limit."""

    class ConnectionWithTimeLimit(psycopg.Connection[Any]):
        def wait(self, gen: Any, interval: float = _CHECK_INTERVAL, *_: Any, **__: Any) -> Any:
            try:
                return super().wait(time_limit.watch(gen), interval)
            except TimeoutError as error:
                self.close()
                raise psycopg.OperationalError(str(error)) from None

    return ConnectionWithTimeLimit


def _connect(connect: Callable[[], Any], timeout: float) -> Any:
    """Return a new connection, or raise ``OperationalError`` after ``timeout`` seconds."""
    attempt = _ConnectAttempt(connect)
    if timeout > 0:
        attempt.start()
        attempt.join(timeout)
    if attempt.error:
        raise attempt.error
    if attempt.connection is None:
        attempt.abandon()
        raise psycopg.OperationalError(f"no response within {TIMEOUT} s")
    return attempt.connection


class _ConnectAttempt(threading.Thread):
    """One connection attempt. It runs in a thread, because host name resolution has no timeout."""

    def __init__(self, connect: Callable[[], Any]) -> None:
        super().__init__(name="ledger-connect", daemon=True)
        self.connection: Any = None
        self.error: Exception | None = None
        self._connect = connect
        self._is_abandoned = False
        self._lock = threading.Lock()

    def run(self) -> None:
        try:
            connection = self._connect()
        except (psycopg.Error, OSError, ValueError) as error:
            self.error = error
            return
        with self._lock:
            self.connection = connection
            if self._is_abandoned:
                connection.close()

    def abandon(self) -> None:
        """Close the connection now, or as soon as it is established."""
        with self._lock:
            self._is_abandoned = True
            if self.connection:
                self.connection.close()


def _set_up(connection: psycopg.Connection[Any]) -> None:
    """Check a new connection's encoding, and apply the session's timeouts and durability setting."""
    encoding = connection.info.parameter_status("server_encoding")
    if encoding != "UTF8":
        raise LedgerError(f"the ledger's database uses the {encoding} encoding: recreate it with ENCODING 'UTF8'")
    connection.execute(_SESSION_SETTINGS, (f"{TIMEOUT * 1000:.0f}",))
    connection.commit()
