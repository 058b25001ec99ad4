"""Create the ledger's tables, and migrate tables created by older releases.

``events`` is the ledger itself. ``open_faults`` and ``lines`` are derived from it and written in the same transaction,
to make queries for active faults fast. `simian audit verify` compares these two tables with the events.
"""

import re

from simian_army.core.util.errors import LedgerError
from simian_army.ledger.database import Connection

EVENTS = (
    """
    CREATE TABLE events (
        seq INTEGER NOT NULL,
        at VARCHAR(32) NOT NULL,
        phase VARCHAR(16) NOT NULL,
        run TEXT NOT NULL,
        actor TEXT NOT NULL,
        entry TEXT NOT NULL,
        target TEXT NOT NULL,
        name TEXT NOT NULL,
        scope TEXT NOT NULL,
        config TEXT NOT NULL,
        data TEXT NOT NULL,
        leashed SMALLINT NOT NULL,
        embedded SMALLINT NOT NULL,
        "key" TEXT,
        previous VARCHAR(64) NOT NULL,
        hash VARCHAR(64) NOT NULL,
        PRIMARY KEY (seq)
    )""",
    'CREATE UNIQUE INDEX ix_events_key ON events ("key")',
    "CREATE INDEX ix_events_attempt ON events (run, target, seq)",
    "CREATE INDEX ix_events_phase ON events (phase, seq)",
    "CREATE INDEX ix_events_phase_at ON events (phase, at)",
    "CREATE INDEX ix_events_at ON events (at)",
    "CREATE INDEX ix_events_entry ON events (entry, seq)",
    "CREATE INDEX ix_events_target ON events (target, seq)",
    "CREATE INDEX ix_events_name ON events (name)",
)
"""The events table, with one row per event.

The flags ``leashed`` (dry run) and ``embedded`` are stored as integers. If they were read as booleans, verification
would not notice that a 1 had been changed to a 2.
"""

APPEND_ONLY = {
    "sqlite": tuple(
        f"CREATE TRIGGER events_no_{change} BEFORE {change} ON events "
        "BEGIN SELECT RAISE(ABORT, 'the ledger is append-only'); END"
        for change in ("update", "delete")
    ),
    "postgresql": (
        """
        CREATE FUNCTION events_append_only() RETURNS trigger LANGUAGE plpgsql AS
        $$ BEGIN RAISE EXCEPTION 'the ledger is append-only'; END $$""",
        """
        CREATE TRIGGER events_no_change BEFORE UPDATE OR DELETE OR TRUNCATE ON events
        FOR EACH STATEMENT EXECUTE FUNCTION events_append_only()""",
    ),
}
"""SQL triggers that prevent events from being updated or deleted."""

OPEN_FAULTS = (
    """
    CREATE TABLE open_faults (
        run TEXT NOT NULL,
        target TEXT NOT NULL,
        seq INTEGER NOT NULL,
        phase VARCHAR(16) NOT NULL,
        PRIMARY KEY (run, target)
    )""",
    "CREATE UNIQUE INDEX ix_open_faults_target ON open_faults (target)",
)
"""The SQL that creates the table of active faults.

``seq`` is the sequence number of the fault's INTENDED event, and ``phase`` is the fault's latest phase.
"""

LINES = (
    """
    CREATE TABLE lines (
        run TEXT NOT NULL,
        target TEXT NOT NULL,
        seq INTEGER NOT NULL,
        judged INTEGER NOT NULL,
        PRIMARY KEY (run, target)
    )""",
)
"""The outcomes table, which lists failed faults and faults whose outcome is not known yet.

A failure blocks further faults on the same group of targets until a user runs `simian analyse` on the failed run.
Faults that predate this table are not listed.

- ``seq``: the ledger row that first recorded the fault (its INTENDED event).
- ``judged``: the ledger row that recorded its outcome (its JUDGED event), or 0 if there is none yet.
"""

VERSION = (
    """
    CREATE TABLE alembic_version (
        version_num VARCHAR(32) NOT NULL,
        CONSTRAINT alembic_version_pkc PRIMARY KEY (version_num)
    )""",
    "INSERT INTO alembic_version VALUES ('')",
)
"""The table that stores the schema revision. Its name comes from Alembic, which early versions used for migrations."""

NEWEST = "0002"


def is_up_to_date(connection: Connection) -> bool:
    """Return whether the tables are at the latest schema revision."""
    return _revision(connection) == NEWEST


def migrate(connection: Connection, label: str) -> None:
    """Migrate the tables to the latest schema revision, within the connection's current transaction.

    Raises:
        LedgerError: a newer version of Simian Army wrote the tables.
    """
    revision = _revision(connection)
    _refuse_newer(revision, label)
    steps = {
        "0000": VERSION,
        "0001": (*EVENTS, *OPEN_FAULTS, *APPEND_ONLY[connection.dialect]),
        "0002": LINES,
    }
    for step, statements in steps.items():
        if step > revision:
            for statement in statements:
                connection.execute(_in_dialect(statement, connection.dialect))
    connection.execute("UPDATE alembic_version SET version_num = :newest", newest=NEWEST)


def check_revision(connection: Connection, label: str) -> None:
    """Check that the database has ledger tables that this version can read.

    Raises:
        LedgerError: there are no ledger tables, or a newer version of Simian Army wrote them.
    """
    revision = _revision(connection)
    if not revision:
        raise LedgerError(f"{label} is not a ledger: it has no Simian Army events")
    _refuse_newer(revision, label)


def _refuse_newer(revision: str, label: str) -> None:
    if revision > NEWEST:
        raise LedgerError(f"the ledger {label} was written by a newer version (schema {revision}): upgrade Simian Army")


def _revision(connection: Connection) -> str:
    """Return the schema revision; empty for a new database."""
    if not connection.has_table("alembic_version"):
        return ""
    return str(connection.value("SELECT version_num FROM alembic_version") or "")


def _in_dialect(statement: str, dialect: str) -> str:
    """Adapt a statement to this database's dialect.

    PostgreSQL must sort text by bytes, as SQLite does. Otherwise a locale update would corrupt the indexes.
    """
    if dialect == "sqlite":
        return statement
    return re.sub(r"\b(TEXT|VARCHAR\(\d+\))", r'\1 COLLATE "C"', statement).replace("INTEGER", "BIGINT")
