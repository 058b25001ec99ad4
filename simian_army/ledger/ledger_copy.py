"""Copy a whole ledger into another SQLite or PostgreSQL ledger, and verify the copy before committing it."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress

from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.ledger.database import Connection, Row
from simian_army.ledger.head import Head
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.lost_rows import check_head
from simian_army.ledger.verify import find_problems

type Progress = Callable[[int], None]
"""A progress callback, called with the number of events copied so far."""

TABLES: Mapping[str, Sequence[str]] = {
    "events": (
        *("seq", "at", "phase", "run", "actor", "entry", "target", "name", "scope", "config", "data"),
        *("leashed", "embedded", '"key"', "previous", "hash"),
    ),
    "open_faults": ("run", "target", "seq", "phase"),
    "lines": ("run", "target", "seq", "judged"),
}
"""The columns of every table except the schema revision table."""
_PAGE = 1000  # rows per batch


def copy_ledger(old: SqlLedger, new: SqlLedger, progress: Progress) -> Sequence[str]:
    """Copy all events that ``new`` lacks, along with the derived tables of active faults and blocked groups.

    The copy is a single transaction that is verified before it commits. It is therefore all or nothing, and can be
    retried after an interruption. ``old`` is not modified.

    Returns:
        The signs of tampering in ``old``, in the format of ``SqlLedger.verify``. The affected rows are copied too.

    Raises:
        UsageError: ``new`` has events that are not in ``old``.
        LedgerError: a ledger cannot be read or written, or the copy differs from the original.
    """
    problems: Sequence[str] = ()
    while not new.has_row(old.head()):  # the old ledger may grow during the copy
        with new.database.write_many() as connection:
            _check_beginning(old, new, connection)
            _copy_tables(old, connection, progress)
            # the head file shows whether the old ledger was truncated
            head_file = old.head_file if old.head_file.path.exists() else new.head_file
            problems = find_problems(connection, head_file)
            if problems and not _is_same(old, connection):
                raise LedgerError(
                    f"nothing was copied: the data written to {new.database.label} failed verification "
                    "and was rolled back"
                )
    _copy_head(old, new)
    return problems


def _copy_head(old: SqlLedger, new: SqlLedger) -> None:
    """Copy the head (the newest row's number and hash) from ``old`` to ``new``, unless ``new`` has a later one."""
    head = None
    with suppress(LedgerError):  # a tampered head file is already among the reported problems
        head = old.head_file.read()
    if head:  # even if it shows a loss, because that evidence belongs to the copy too
        with new.database.read() as connection:
            check = check_head(connection, new.head_file)
        new.head_file.advance(head, check)
    new.update_head_file()


def _check_beginning(old: SqlLedger, new: SqlLedger, connection: Connection) -> None:
    """Raise ``UsageError`` unless the events in ``new`` are a prefix of those in ``old``."""
    newest = connection.row("SELECT seq, hash FROM events ORDER BY seq DESC LIMIT 1")
    if newest and not old.has_row(Head(newest["seq"], newest["hash"])):
        raise UsageError(
            f"nothing was copied: {new.database.label} already contains events. Set `ledger` to an empty database or "
            "a new file, and copy the events before any agent uses the new ledger"
        )


def _copy_tables(old: SqlLedger, connection: Connection, progress: Progress) -> None:
    """Copy the events that the new ledger does not have yet, and then overwrite its derived tables.

    The derived tables hold the active faults and the outcomes. They are read from the old ledger once no events remain
    to be copied, so that they are consistent with the copied events.
    """
    after = connection.value("SELECT max(seq) FROM events") or 0
    while True:
        with old.database.read() as source:
            rows = _read_page(source, after)
            others = {} if rows else {name: _read_table(source, name) for name in TABLES if name != "events"}
        if not rows:
            break
        _insert(connection, "events", rows)
        after = rows[-1]["seq"]
        progress(after)
    for name, table in others.items():
        connection.execute(f"DELETE FROM {name}")  # noqa: S608 - constants
        _insert(connection, name, table)


def _read_page(connection: Connection, after: int) -> list[Row]:
    columns = ", ".join(TABLES["events"])
    query = f"SELECT {columns} FROM events WHERE seq > :after ORDER BY seq LIMIT {_PAGE}"  # noqa: S608 - constants
    return connection.rows(query, after=after)


def _read_table(connection: Connection, name: str) -> list[Row]:
    """Return all rows of a table, or an empty list if the table does not exist. Older ledgers lack some tables."""
    columns = ", ".join(TABLES[name])
    return connection.rows(f"SELECT {columns} FROM {name}") if connection.has_table(name) else []  # noqa: S608 - the same


def _insert(connection: Connection, name: str, rows: Sequence[Row]) -> None:
    columns = TABLES[name]
    values = ", ".join(f":{column}".replace('"', "") for column in columns)
    if not rows:
        return
    try:
        connection.execute_many(f"INSERT INTO {name} ({', '.join(columns)}) VALUES ({values})", rows)  # noqa: S608 - the same
    except UnicodeEncodeError as error:
        numbers = f"{rows[0]['seq']} to {rows[-1]['seq']}"
        raise LedgerError(
            f"nothing was copied: the old ledger has been modified (found invalid text while copying rows {numbers})"
        ) from error


def _is_same(old: SqlLedger, connection: Connection) -> bool:
    """Return whether every table has the same rows in ``old`` as in the copy, which is read through ``connection``."""
    with old.database.read_many() as source:
        same_events = all(one == other for one, other in zip(_each(source), _each(connection), strict=False))
        return same_events and all(
            sorted(map(repr, _read_table(source, name))) == sorted(map(repr, _read_table(connection, name)))
            for name in TABLES
            if name != "events"
        )


def _each(connection: Connection) -> Iterator[Row | None]:
    after = 0
    while rows := _read_page(connection, after):
        yield from rows
        after = rows[-1]["seq"]
    yield None  # an end marker, so that a ledger with fewer rows compares as different
