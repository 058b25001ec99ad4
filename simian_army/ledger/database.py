"""Code shared by SQLite and PostgreSQL: transactions, connection pooling, and errors that suggest a fix."""

import threading
import weakref
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import Any, ClassVar, Literal
from urllib.parse import quote, quote_plus

from simian_army.core.util.errors import AlreadyThere, LedgerError
from simian_army.core.util.log import mask_secrets

type Row = dict[str, Any]
"""A row's values by column name."""

MAX_CONNECTIONS = 16
"""The maximum number of concurrent transactions in one process."""
_MAX_IDLE = 4


class Connection(ABC):
    """A connection to a database. Statements use named parameters, such as ``:seq``.

    ``driver_connection`` is a ``sqlite3`` or ``psycopg`` connection; both have the same methods.
    """

    dialect: ClassVar[Literal["sqlite", "postgresql"]]

    def __init__(self, driver_connection: Any) -> None:
        self.driver_connection = driver_connection

    @abstractmethod
    def begin(self, *, write: bool) -> None:
        """Begin a transaction. A write transaction first waits for any other writer to finish."""

    @abstractmethod
    def has_table(self, name: str) -> bool:
        """Return whether there is a table with this name."""

    def is_alive(self) -> bool:
        """Return whether the connection can be used again."""
        return True

    def close(self) -> None:
        """Close the connection, and roll back any uncommitted transaction."""
        self.driver_connection.close()

    def execute(self, statement: str, **parameters: object) -> Any:
        """Run a statement, and return the driver's cursor."""
        return self.driver_connection.execute(statement, parameters)

    def execute_many(self, statement: str, rows: Sequence[Row]) -> None:
        """Run a statement once for each row of parameters."""
        self.driver_connection.executemany(statement, rows)

    def rows(self, statement: str, **parameters: object) -> list[Row]:
        """Run a query and return all of its rows."""
        return list(self.each(statement, **parameters))

    def each(self, statement: str, **parameters: object) -> Iterator[Row]:
        """Yield a query's rows one at a time, because there may be too many to hold in memory."""
        return _read_rows(self.execute(statement, **parameters))

    def row(self, statement: str, **parameters: object) -> Row | None:
        """Run a query and return its first row, or None if there are no rows."""
        return next(_read_rows(self.execute(statement, **parameters)), None)

    def value(self, statement: str, **parameters: object) -> Any:
        """Run a query and return the first value of its first row, or None if there are no rows."""
        row = self.execute(statement, **parameters).fetchone()
        return row[0] if row else None


def _read_rows(cursor: Any) -> Iterator[Row]:
    columns = [column[0] for column in cursor.description]
    return (dict(zip(columns, values, strict=True)) for values in cursor)


class Database(ABC):
    """The ledger's database, with a small connection pool. Thread-safe.

    Args:
        label: the database's name in messages.
        driver: the module ``sqlite3`` or ``psycopg``, which defines the exceptions to catch.
        file: the SQLite database file.
        secrets: strings to redact from messages.
    """

    max_wait = 30.0
    """Seconds that a transaction waits for a free connection."""

    def __init__(self, label: str, driver: Any, *, file: Path | None = None, secrets: Sequence[str] = ()) -> None:
        self.label = label
        self.file = file
        self._driver = driver
        self._secrets = secrets
        self._idle: list[Connection] = []
        self._slots = threading.BoundedSemaphore(MAX_CONNECTIONS)
        # A background read can end after `close`, and return its connection to the pool.
        weakref.finalize(self, _close_all, self._idle).atexit = False

    @abstractmethod
    def connect(self) -> Connection:
        """Return a new connection."""

    @abstractmethod
    def is_full(self) -> bool:
        """Return whether the disk lacks room for new events. Reads and empty transactions still succeed then."""

    def describe_if_full(self) -> str:
        """Return the problem and its remedy if the disk is full, and otherwise an empty string."""
        if not self.is_full():
            return ""
        return f"the disk of {self.label} is full, so no fault can start or be recorded: free some space or enlarge it"

    def time_limit(self) -> AbstractContextManager[None]:
        """Return a context in which all of this thread's blocking calls share one timeout of a few seconds."""
        return nullcontext()

    @contextmanager
    def write(self) -> Iterator[Connection]:
        """Begin a write transaction. It is committed on exit, or rolled back on error."""
        with self.time_limit(), self._transaction(write=True) as connection:
            yield connection

    @contextmanager
    def read(self) -> Iterator[Connection]:
        """Begin a short read transaction, subject to the database's timeout."""
        with self.time_limit(), self._transaction() as connection:
            yield connection

    @contextmanager
    def write_many(self) -> Iterator[Connection]:
        """Begin a bulk write transaction, which may take a long time. Only the connection attempt can time out."""
        with self._transaction(write=True) as connection:
            yield connection

    @contextmanager
    def read_many(self) -> Iterator[Connection]:
        """Begin a bulk read transaction, which may take a long time. Only the connection attempt can time out."""
        with self._transaction() as connection:
            yield connection

    def close(self) -> None:
        """Close the idle connections."""
        _close_all(self._idle)

    @contextmanager
    def _transaction(self, *, write: bool = False) -> Iterator[Connection]:
        with self._explain_errors(), self._slot():
            with self.time_limit():
                connection = self._take_idle() or self.connect()
            try:
                connection.begin(write=write)
                yield connection
                connection.driver_connection.commit()
            except BaseException:
                # Closing rolls the transaction back, and keeps a connection in an unknown state out of the pool.
                connection.close()
                raise
            if len(self._idle) < _MAX_IDLE:
                self._idle.append(connection)
            else:
                connection.close()

    @contextmanager
    def _slot(self) -> Iterator[None]:
        if not self._slots.acquire(timeout=self.max_wait):
            raise LedgerError(f"all {MAX_CONNECTIONS} connections to the ledger {self.label} are busy: try again")
        try:
            yield
        finally:
            self._slots.release()

    def _take_idle(self) -> Connection | None:
        while self._idle:
            try:
                connection = self._idle.pop()
            except IndexError:  # another thread took it
                break
            if connection.is_alive():
                return connection
            connection.close()
        return None

    @contextmanager
    def _explain_errors(self) -> Iterator[None]:
        """Convert driver errors to a ``LedgerError`` that names the ledger and suggests a fix.

        Secrets are redacted from the message.
        """
        try:
            yield
        except self._driver.Error as error:
            is_duplicate = isinstance(error, self._driver.IntegrityError) and _names_an_event(str(error))
            error_type = AlreadyThere if is_duplicate else LedgerError
            text = "this event is already stored" if is_duplicate else _add_advice(str(error))
            # a traceback shows the cause too, so the cause is dropped if it contains a secret
            cause = error if self._mask(str(error)) == str(error) else None
            raise error_type(f"the ledger {self.label}: {self._mask(' '.join(text.split()))}") from cause

    def _mask(self, text: str) -> str:
        forms = {form for secret in self._secrets for form in (secret, quote(secret, safe=""), quote_plus(secret))}
        return mask_secrets(text, forms)


_SERVER_GONE = "the connection to the server was lost; the next operation will reconnect"
_SERVER_HANGS = (
    "the server is not responding; check the server and the network (the next operation will try to reconnect)"
)
_STANDBY = "this is a standby server: connect to the primary, or list both, as in HOST:PORT,HOST:PORT"
_ADVICE = (
    (
        "locked",
        ("another process has locked the ledger: find that process with `fuser FILE`, and retry when it is done"),
    ),
    ("not a database", "the file is not an SQLite database: use another file, or restore this one from a backup"),
    ("malformed", "the file is damaged: restore it and its .head file from a backup"),
    ("readonly", "the file cannot be written: grant this user write permission on the file and its directory"),
    (
        "unable to open",
        "the file cannot be opened: grant this user read and write permission on the file and its directory",
    ),
    ("disk I/O error", "check whether the disk is full or unavailable"),
    ("disk is full", "free some disk space and try again"),
    ("no such table", "a table is missing: restore the SQLite database and its .head file from a backup"),
    ("append-only", "rows cannot be changed because the ledger is append-only"),
    ("Connection refused", "no server is listening at that address: start PostgreSQL, or correct the host and port"),
    ("authentication failed", "specify the correct user and password, as in postgresql://USER:${env:NAME}@HOST/DB"),
    ("no password supplied", "specify the password, as in postgresql://USER:${env:NAME}@HOST/DB"),
    ('role "', "create this user in PostgreSQL, or correct the user name"),
    ("does not exist", "create the database (CREATE DATABASE ... ENCODING 'UTF8'), or correct its name"),
    (
        "permission denied",
        "allow this user to create tables, or GRANT it SELECT and INSERT on events and ALL on the other tables",
    ),
    ("read-only", _STANDBY),
    ("during recovery", _STANDBY),
    ("too many clients", "increase max_connections: each Simian Army process uses up to 16 connections"),
    ("connection slots", "increase max_connections: each Simian Army process uses up to 16 connections"),
    ("resolve host", "correct the host name, or check DNS"),
    ("no response within", _SERVER_HANGS),
    (
        "timeout",
        (
            "the server is not responding, the network is down, or another transaction has locked the ledger; the "
            "next operation will try again"
        ),
    ),
    ("closed the connection", _SERVER_GONE),
    ("terminating connection", _SERVER_GONE),
)
"""Advice for database errors, keyed by a substring of the driver's message."""


def _close_all(connections: list[Connection]) -> None:
    with suppress(IndexError):  # the list is empty
        while True:
            connections.pop().close()


def _add_advice(text: str) -> str:
    advice = next((advice for part, advice in _ADVICE if part in text), "")
    return f"{text}: {advice}" if advice else text


def _names_an_event(text: str) -> bool:
    """Return whether a database constraint error should be reported as "this event is already stored".

    That applies if the event's key already exists, or if its target already has an active fault. It does not apply to a
    duplicate row number (``seq``), because a different event may have taken that row.
    """
    # PostgreSQL names the violated index, and SQLite names the table and column.
    return any(name in text for name in ("ix_events_key", "events.key", "open_faults"))
