"""Implement the leader election lease with a PostgreSQL advisory lock.

This is for agents that share a ledger database but do not share a Kubernetes cluster.
"""

import hashlib
import os
import threading
from collections.abc import Generator, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

import psycopg

from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.log import mask_secrets
from simian_army.ledger.postgres import PRIMARY, WRITABLE, connect_options, has_no_input, secrets_in
from simian_army.ledger.postgres_tls import connect_with_intermediate_cas
from simian_army.ledger.url import parse_url

_CHECK_INTERVAL = 0.05  # seconds between two checks of the time limit while the server sends nothing
_CONNECT_TIMEOUT = 2  # whole seconds for each address; the driver accepts no less

_THIS_LOCK = "locktype = 'advisory' AND granted AND objsubid = 1 AND (classid::bigint << 32 | objid::bigint) = %(key)s"
_THIS_DATABASE = "database = (SELECT oid FROM pg_database WHERE datname = current_database())"
_SET_TIMEOUTS = """
SELECT set_config(name, %(idle_timeout)s, false) FROM pg_settings WHERE name = 'idle_session_timeout'
UNION ALL SELECT set_config('statement_timeout', %(answer_timeout)s, false)
"""
_SERVER_AGE = "SELECT extract(epoch FROM clock_timestamp() - pg_postmaster_start_time())::float8"
_ACQUIRE = "SELECT pg_try_advisory_lock(%(key)s)"
_RELEASE = "SELECT pg_advisory_unlock_all()"
_COUNT_OURS = f"SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid() AND {_THIS_LOCK} AND {_THIS_DATABASE}"  # noqa: S608 - constants
_HOLDER = f"""
SELECT coalesce(application_name, ''), coalesce(state_change::text, '')
FROM pg_locks LEFT JOIN pg_stat_activity USING (pid) WHERE {_THIS_LOCK} AND {_THIS_DATABASE}
"""  # noqa: S608 - constants


@dataclass(slots=True)
class PostgresLeaseStore:
    """A ``LeaseStore`` (see ``lease.py``) backed by a session-level advisory lock.

    The lock belongs to one database session, so the connection must not go through a pooler that shares sessions. The
    store handles the loss of a session as follows:

    - The server ends the session, and releases the lock, after ``duration`` without a statement. By then, this process
      already treats its lease as expired. Before PostgreSQL 14, the session ends only when the server detects a dead
      connection.
    - A server that has just restarted may have lost the lock of a running leader. If ``waits_for_new_server`` is True,
      the store does not acquire the lock until the server has been up for ``duration``.
    - If the server ends the session, for example on a restart or through ``pg_terminate_backend``, ``is_valid``
      detects this from the state of the socket.

    Remaining risk: two agents may lead for up to ``duration`` if the session is terminated on the server, manually or
    by a failover, while the network between the server and a running leader is down.
    """

    url: str = field(repr=False)
    fleet: str
    actor: str
    clock: Clock
    duration: float
    timeout: float = 1.5
    waits_for_new_server: bool = True
    _connection: psycopg.Connection[Any] | None = field(default=None, repr=False)
    _query_lock: threading.Lock = field(default_factory=threading.Lock, repr=False)

    @property
    def place(self) -> str:
        return f"the advisory lock for fleet {self.fleet} in {self._safe_url}"

    def acquire(self) -> bool:
        with self._translate_errors():
            connection = self._connection if self._connection and self.is_valid() else self._reconnect()
            try:
                is_too_new = self.waits_for_new_server and self._query(connection, _SERVER_AGE) < self.duration
                acquired = not is_too_new and bool(self._query(connection, _ACQUIRE))
            except BaseException:  # Ctrl-C too: an open connection would keep the lock
                connection.close()
                self._connection = None
                raise
            self._connection = connection  # reused by the next attempt
            return acquired

    def renew(self) -> bool:
        connection = self._connection
        if connection is None or connection.closed:
            return False
        try:
            return bool(self._query(connection, _COUNT_OURS) == 1)
        except psycopg.Error, OSError:
            return False  # if the connection is in doubt, so is the lock: the caller then releases both

    def is_valid(self) -> bool:
        """Return False if the local socket shows that the server has ended the session. No request is sent."""
        connection = self._connection
        if connection is None or not self._query_lock.acquire(timeout=self.timeout / 10):
            return connection is not None  # a query is in progress, and will detect a closed session
        try:
            return has_no_input(connection)
        finally:
            self._query_lock.release()

    def release(self) -> None:
        connection = self._connection
        self._connection = None
        if connection:
            # Closing the session releases the lock too, but without waiting until the server has done so.
            with closing(connection), suppress(psycopg.Error, OSError):
                self._query(connection, _RELEASE)

    def holder(self) -> dict[str, Any]:
        with self._translate_errors(), self._connect(PRIMARY) as connection:
            row = connection.execute(_HOLDER, self._parameters).fetchone()
        if row is None:
            return {}
        actor, _, pid = str(row[0]).removeprefix("simian ").rpartition("/")
        return {"actor": actor or "another process", "pid": pid, "beat": row[1]}

    def is_taken(self) -> bool | None:
        with self._translate_errors(), self._connect(PRIMARY) as connection:
            return connection.execute(_HOLDER, self._parameters).fetchone() is not None

    @property
    def _safe_url(self) -> str:
        """The URL without its password."""
        return str(parse_url(self.url))

    @property
    def _parameters(self) -> dict[str, Any]:
        digest = hashlib.sha256(f"simian-army lease {self.fleet}".encode()).digest()
        return {
            "key": int.from_bytes(digest[:8], signed=True),
            "idle_timeout": str(round(self.duration * 1000)),
            "answer_timeout": str(round(self.timeout * 1000)),
        }

    def _reconnect(self) -> psycopg.Connection[Any]:
        self.release()
        return self._connect(WRITABLE)

    def _connect(self, server: dict[str, str]) -> psycopg.Connection[Any]:
        # the server truncates long names, which would cut off the pid that identifies the lock's holder
        connection = connect(self.url, f"simian {self.actor[:45]}/{os.getpid()}", self.timeout, self.clock, server)
        try:
            self._expect_no_pooler(connection)
            connection.execute(_SET_TIMEOUTS, self._parameters)
        except BaseException:  # Ctrl-C too: the connection would leak
            connection.close()
            raise
        return connection

    def _expect_no_pooler(self, connection: psycopg.Connection[Any]) -> None:
        """Reject a connection through a pooler such as PgBouncer, which shares session locks among clients.

        Raises:
            LedgerError: the connection goes through a pooler.
        """
        row = connection.execute("SELECT pg_backend_pid()").fetchone()
        # A pooler reports its own process id during the handshake, which differs from the server session's.
        if row is None or row[0] != connection.info.backend_pid:
            reason = "advisory locks do not work through a pooler such as PgBouncer; connect directly to the server"
            raise LedgerError(f"{self.place} cannot be used: {reason}")

    def _query(self, connection: psycopg.Connection[Any], statement: str) -> Any:
        with self._query_lock:
            row = connection.execute(statement, self._parameters).fetchone()
        return row[0] if row else None

    @contextmanager
    def _translate_errors(self) -> Iterator[None]:
        try:
            yield
        except (psycopg.Error, OSError) as error:
            text = mask_secrets(" ".join(str(error).split()), secrets_in(parse_url(self.url)))
            hint = (
                "check that the PostgreSQL server is running, is the primary, and has not reached its connection limit"
            )
            raise LedgerError(f"{self.place} cannot be read: {text}; {hint}") from None


def connect(
    url: str, name: str, timeout: float, clock: Clock, server: dict[str, str] = WRITABLE
) -> psycopg.Connection[Any]:
    """Connect to PostgreSQL in autocommit mode, with ``name`` as the application name.

    A statement fails after ``timeout`` seconds without a response, even if the network is down. A standby server is
    rejected, because it grants advisory locks that no other server knows of.
    ``server`` is ``WRITABLE`` or ``PRIMARY``.

    Raises:
        psycopg.Error, OSError: the connection failed.
    """
    # PostgreSQL limits an application name to 63 bytes.
    options = {**connect_options(parse_url(url)), "connect_timeout": _CONNECT_TIMEOUT, "application_name": name[:63]}
    connection: Any = connect_with_intermediate_cas(_TimeLimitedConnection.connect, autocommit=True, **options | server)
    connection.answer_timeout = timeout
    connection.clock = clock
    return connection  # type: ignore[no-any-return]


class _TimeLimitedConnection(psycopg.Connection[Any]):
    answer_timeout: float
    clock: Clock

    def wait(self, gen: Any, interval: float = _CHECK_INTERVAL, *_: Any, **__: Any) -> Any:
        return super().wait(_time_limited(gen, self.clock, self.answer_timeout), interval)


def _time_limited[T](work: Generator[Any, Any, T], clock: Clock, timeout: float) -> Generator[Any, Any, T]:
    """Add a timeout to a database operation. ``work`` is the generator that psycopg uses to perform the operation.

    Raises:
        OSError: the timeout expired.
    """
    deadline = clock.monotonic() + timeout
    try:
        awaited = next(work)
        while True:
            ready = yield awaited
            if not ready and clock.monotonic() > deadline:
                raise TimeoutError(f"no response within {timeout:g} s")
            awaited = work.send(ready)
    except StopIteration as done:
        return done.value  # type: ignore[no-any-return]
