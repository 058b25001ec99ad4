"""The ledger (audit database), which records each action in advance and can be queried for faults and history.

Before a fault touches its target, its INTENDED event is stored with everything needed to undo it. The table of active
faults is updated in the same transaction, so after a crash that table lists everything that must be reverted.
"""

import logging
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta
from itertools import batched
from operator import itemgetter
from pathlib import Path
from types import TracebackType
from typing import Self

from msgspec import Struct, field

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import Recheck
from simian_army.core.events.event import AuditEvent, Listener, Phase, notify_all, unique_key
from simian_army.core.events.payloads.base import AnyData
from simian_army.core.events.request_notes import WITHDRAWN
from simian_army.core.model.entities import Decision, Halt
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.files import beside
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import replace
from simian_army.ledger.attempts import FaultHistory, find_halt
from simian_army.ledger.database import Connection, Database, Row
from simian_army.ledger.fault_tables import (
    find_last_bad_outcome,
    find_unjudged,
    stopped_groups,
    update_open_faults,
    update_stopped_groups,
)
from simian_army.ledger.findings import omits_findings, restore_findings, without_repeats
from simian_army.ledger.head import Head, HeadFile, Standing
from simian_army.ledger.keys import FleetKeys
from simian_army.ledger.lost_rows import (
    Loss,
    check_head,
    describe_remedy,
    has_row,
    loss_reported_by_leader,
    loss_shown_by,
    read_head,
)
from simian_army.ledger.rows import (
    FIRST_PREVIOUS,
    add_hash,
    from_row,
    has_valid_hash,
    step_of,
    to_phase,
    to_row,
    to_timestamp,
)
from simian_army.ledger.schema import check_revision, is_up_to_date, migrate
from simian_army.ledger.sqlite import SqliteDatabase
from simian_army.ledger.url import parse_url
from simian_army.ledger.verify import find_problems
from simian_army.ledger.withdrawals import is_rejected, is_withdrawn

DEFAULT_LOOK_BACK = timedelta(days=8)
"""How far back ``reserve`` reads past faults by default. The guards check each new fault against this history."""
_PAGE = 500  # rows, or targets, per batch
_SMALLEST_PAGE = 20
_PAGE_BYTES = 2_000_000
"""The size that a page of rows aims for. A row usually has 1 kB, but the summary of a denied run may have 250 kB."""
_SEARCHED_AT_ONCE = 50_000
"""The maximum number of rows to scan in one query that cannot use an index.

The limit keeps each query well below the timeout on PostgreSQL.
"""
_MAX_SEQ = 2**63 - 1
_MOST_SELECTIVE_FIRST = ("run", "target", "phase", "entry")
_NEWEST_ROW = "SELECT * FROM events ORDER BY seq DESC LIMIT 1"
# "|| ''" and "+" make SQLite use the other column's index
_OUTCOMES = """
SELECT * FROM events WHERE phase || '' = 'judged' AND entry || '' = :entry AND run IN (
    SELECT run FROM events WHERE entry = :entry AND seq > :after AND seq <= :to AND phase || '' = 'judged'
) ORDER BY +seq
"""
# With "=", PostgreSQL may walk the primary key instead, which reads the whole ledger if the value is rare.
_BEFORE = {
    "sqlite": "{0} = :value AND seq < :before",
    "postgresql": "{0} >= :value AND ({0}, seq) < (:value, :before)",
}
_INSERT = """
INSERT INTO events (seq, at, run, phase, actor, entry, target, name, scope, leashed, embedded, config, key, data,
                    previous, hash)
VALUES (:seq, :at, :run, :phase, :actor, :entry, :target, :name, :scope, :leashed, :embedded, :config, :key, :data,
        :previous, :hash)
"""


class SqlLedger(Struct):
    """A ledger in SQLite or PostgreSQL. ``listeners`` are called with each event after it is stored.

    If the database does not respond, a call raises ``LedgerError``, and the next call tries again. On PostgreSQL, every
    call except ``query`` and ``verify`` returns or fails within five seconds.
    """

    database: Database
    head_file: HeadFile
    listeners: Sequence[Listener] = ()
    history: FaultHistory = field(default_factory=FaultHistory)

    @classmethod
    def open(
        cls,
        url: str,
        key: bytes,
        *,
        earlier_keys: Sequence[bytes] = (),
        listeners: Sequence[Listener] = (),
        check_key: bool = True,
        head: Path | None = None,
    ) -> Self:
        """Open the ledger, creating or migrating its tables.

        Args:
            url: ``sqlite:///FILE`` or ``postgresql://USER:PASSWORD@HOST/DATABASE``.
            key: the fleet key.
            earlier_keys: the keys that it has replaced.
            listeners: called with each event after it is stored.
            check_key: reject a ledger whose newest row was written with another key. ``simian audit verify`` disables
                this check so that it can report the row.
            head: the file that records the newest row's number and hash. It is required for PostgreSQL; for SQLite it
                defaults to a file next to the database.

        Raises:
            LedgerError: the ledger cannot be opened, or was written by a newer version or with another fleet key.
        """
        database = _open_database(url)
        ledger = cls(database, HeadFile(head or _default_head(database), FleetKeys(key, earlier_keys)), listeners)
        try:
            newest = ledger._prepare()
            if newest is None:
                ledger.head_file.create(Head(0, FIRST_PREVIOUS))
            elif check_key:
                ledger._begin_missing_head(newest, ledger._check_key(newest))
            ledger._warn_of_loss()
        except BaseException:  # including on Ctrl-C, because nothing else would close it
            ledger.close()
            raise
        return ledger

    @classmethod
    def open_earlier(cls, url: str, key: bytes, head: Path, earlier_keys: Sequence[bytes] = ()) -> Self:
        """Open an existing ledger read-only, without creating or migrating it.

        Raises:
            LedgerError: the ledger does not exist, cannot be opened, or was written by a newer version or with another
                fleet key.
        """
        database = _open_database(url, read_only=True)
        if database.file and not database.file.is_file():
            raise LedgerError(f"the ledger file {database.file} does not exist")
        ledger = cls(database, HeadFile(head, FleetKeys(key, earlier_keys)))
        try:
            with database.read() as connection:
                check_revision(connection, database.label)
                newest = connection.row(_NEWEST_ROW)
            if newest:
                ledger._check_key(newest)
                ledger._warn_of_loss()
        except BaseException:
            ledger.close()
            raise
        return ledger

    @property
    def keys(self) -> FleetKeys:
        """The keys that sign the rows and the head file."""
        return self.head_file.keys

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.close()

    def close(self) -> None:
        """Close all connections."""
        self.database.close()

    def append(self, *events: AuditEvent) -> tuple[AuditEvent, ...]:
        """Store events in one transaction, and return them with their row numbers and hashes.

        Raises:
            AlreadyThere: an event's key already exists, or its target has an active fault.
            LedgerError: the transaction failed, so none of the events were stored.
        """
        with self._writing() as (connection, _):
            stored = self._insert(connection, events)
        return self._announce(stored)

    def append_halt(self, halt: AuditEvent, is_repeat: Callable[[Halt], bool]) -> AuditEvent | None:
        """Store a HALTED event, unless ``is_repeat`` is true of the halt that is in force. In that case, return None.

        The check is part of the write, so no resume can come in between, and no separate read can delay the halt.

        Raises:
            LedgerError: the transaction failed, so the fleet may not be halted.
        """
        with self._writing() as (connection, _):
            in_force = find_halt(connection)
            if in_force and is_repeat(in_force):
                return None
            stored = self._insert(connection, [halt])
        return self._announce(stored)[0]

    def append_findings(self, findings: Sequence[AuditEvent]) -> None:
        """Record all of a run's findings in one transaction. Those that the ledger already has are only referenced.

        The listeners receive every finding.

        Raises:
            LedgerError: the transaction failed, so none of the findings were recorded.
        """
        with self._writing() as (connection, _):
            stored = self._insert(connection, without_repeats(connection, findings))
            complete = tuple(each for event in stored for each in restore_findings(connection, event))
        self._announce(complete)

    def with_all_findings(self, events: Iterable[AuditEvent], *, newest_first: bool = False) -> Iterator[AuditEvent]:
        """Yield the events, replacing each reference with its findings. A query for one run does this automatically."""
        for event in events:
            if not omits_findings(event):
                yield event
                continue
            with self.database.read() as connection:
                restored = restore_findings(connection, event)
            yield from reversed(restored) if newest_first else restored

    def reserve(
        self, intended: AuditEvent, recheck: Recheck, since: datetime | None = None
    ) -> tuple[AuditEvent | None, Sequence[Decision]]:
        """Store an INTENDED event if its target has no active fault, its request still stands, and ``recheck`` agrees.

        ``recheck`` runs in the same transaction, so that no other process can use up a budget in between. It receives
        the fault history starting at ``since``, which defaults to 8 days before the event, and any halt. A loss of rows
        counts as a halt.

        Returns:
            ``(stored event, ())`` on success, or ``(None, denials)`` if the fault was denied.

        Raises:
            AlreadyThere: this event was stored before, and its fault has ended.
            LedgerError: it is unknown whether the event was stored. If it was, the target is reserved until the fault
                is ended.
        """
        intended = replace(intended, key=unique_key(intended))
        with self._writing() as (connection, loss):
            since = since or intended.at - DEFAULT_LOOK_BACK
            denials = self._check_target_is_free(connection, intended)
            if is_withdrawn(connection, intended.run) or is_rejected(connection, intended):
                denials = [WITHDRAWN]
            if not denials:
                halt = Halt(intended.actor, loss.reason, intended.at) if loss else find_halt(connection)
                decisions = recheck(self.history.find(connection, since), halt)
                self.history.forget(since)
                denials = [decision for decision in decisions if not decision.allowed]
            stored = () if denials else self._insert(connection, [intended])
        if denials:
            return None, denials
        return self._announce(stored)[0], ()

    def is_withdrawn(self, run: str) -> bool:
        """Return whether the run's request was withdrawn before its first fault."""
        with self.database.read() as connection:
            return is_withdrawn(connection, run)

    def attempts(self, since: datetime, *, with_tests: bool = False) -> Sequence[Attempt]:
        """Return the faults from ``since`` onwards, plus older ones that are still active or await a failure analysis.

        The oldest fault comes first. Without ``with_tests``, a test is included only if its pod could not be removed.
        """
        with self.database.read() as connection:
            attempts = self.history.find(connection, since)
        return [attempt for attempt in attempts if with_tests or not attempt.is_test or attempt.phase is Phase.STUCK]

    def open_faults(self) -> Sequence[tuple[AuditEvent, Phase]]:
        """Return each active fault's initial (``INTENDED``) event and current phase, oldest fault first."""
        query = """
        SELECT events.*, open_faults.phase AS latest
        FROM open_faults JOIN events ON events.seq = open_faults.seq ORDER BY events.seq
        """
        with self.database.read() as connection:
            rows = connection.rows(query)
        return [(from_row(row), to_phase(row["latest"])) for row in rows]

    def stopped_groups(self) -> Collection[str]:
        """Return the groups, such as Deployments, in which faults are blocked until a failed run is analysed.

        The oldest ledger format does not track blocked groups, so the result is empty for such a ledger.
        """
        with self.database.read() as connection:
            stopped = stopped_groups(connection) if connection.has_table("lines") else []
        return {AnyData.of(from_row(row)).group or str(row["target"]) for row, _ in stopped}

    def without_outcome(self) -> Sequence[tuple[AuditEvent, AuditEvent | None]]:
        """Return the INTENDED event of each fault without an outcome, oldest first.

        Each event is paired with the latest event that ended the fault or reported it as stuck, or with None if there
        is no such event.
        """
        with self.database.read() as connection:
            return find_unjudged(connection)

    def halted(self) -> Halt | None:
        """Return the halt (emergency stop) that is currently set in the ledger, or None."""
        with self.database.read() as connection:
            return find_halt(connection)

    def query(
        self, *, run: str = "", entry: str = "", phase: str = "", since: datetime | None = None, after: int = 0
    ) -> Iterable[AuditEvent]:
        """Return the events that match all of the given filters, oldest first."""
        return list(self.read({"run": run, "entry": entry, "phase": phase}, since=since, after=after))

    def read(
        self,
        filters: Mapping[str, str],
        *,
        since: datetime | None = None,
        after: int = 0,
        json: str = "",
        newest_first: bool = False,
    ) -> Iterator[AuditEvent]:
        """Yield the matching events. They are read in pages, which bounds memory and keeps transactions short.

        With a filter for one run, all of the run's findings are included. Otherwise, a finding appears only in the run
        that first reported it, and later runs have a reference instead.

        Args:
            filters: the value that each column must have. Empty values are ignored.
            since: the earliest event time.
            after: only events after this sequence number.
            json: a substring of the events' JSON data. The result may include false matches.
            newest_first: if True, yield the newest event first.
        """
        if not filters.get("run"):
            return self._read_rows(filters, since, after, json, newest_first=newest_first)
        # A reference lacks the text of its findings, so ``json`` would hide them.
        events = self._read_rows(filters, since, after, "", newest_first=newest_first)
        return self.with_all_findings(events, newest_first=newest_first)

    def _read_rows(
        self, filters: Mapping[str, str], since: datetime | None, after: int, json: str, *, newest_first: bool
    ) -> Iterator[AuditEvent]:
        columns = [column for column in _MOST_SELECTIVE_FIRST if filters.get(column)]
        conditions = ["seq > :first", "seq <= :last", *(f"{column} = :{column}" for column in columns[:1])]
        conditions += _without_index(columns[1:], since)
        if since:
            after = max(after, (self.first_seq(since) or self.last_seq() + 1) - 1)
        if json:
            conditions.append("data LIKE :json")
        where = " AND ".join(conditions)
        order = "DESC" if newest_first else "ASC"
        page = f"SELECT * FROM events WHERE {where} ORDER BY seq {order} LIMIT :limit"  # noqa: S608 - names of columns
        # A backslash is LIKE's escape character in PostgreSQL, so match it with the wildcard "_" instead.
        values = {**filters, "since": since and to_timestamp(since), "json": f"%{json}%".replace("\\", "_")}
        to, searched = (self.last_seq(), _SEARCHED_AT_ONCE) if json else (_MAX_SEQ, _MAX_SEQ)
        limit = min(_SMALLEST_PAGE, _PAGE)
        while after < to:
            first, last = (max(after, to - searched), to) if newest_first else (after, min(to, after + searched))
            with self.database.read() as connection:
                rows = connection.rows(page, **values, first=first, last=last, limit=limit)
            yield from map(from_row, rows)
            is_full = len(rows) == limit
            limit = _next_page_size(rows)
            if newest_first:
                to = rows[-1]["seq"] - 1 if is_full else first
            else:
                after = rows[-1]["seq"] if is_full else last

    def read_about(
        self, targets: Collection[str], filters: Mapping[str, str], since: datetime | None = None
    ) -> Sequence[AuditEvent]:
        """Return the events for these target IDs, in order. See ``read`` for ``filters`` and ``since``."""
        conditions = _without_index([column for column in filters if filters[column]], since)
        return self._read_in("target", targets, conditions, {**filters, "since": since and to_timestamp(since)})

    def read_runs(self, runs: Collection[str], phase: str = "") -> Sequence[AuditEvent]:
        """Return the events of these runs in order, optionally limited to one phase."""
        events = self._read_in("run", runs, _without_index(["phase"] if phase else [], None), {"phase": phase})
        return list(self.with_all_findings(events))

    def _read_in(
        self, column: str, ids: Collection[str], conditions: Sequence[str] = (), filters: Mapping[str, object] = {}
    ) -> Sequence[AuditEvent]:
        """Return the events whose value in ``column`` is one of ``ids``, ordered by sequence number."""
        wanted = sorted(ids)
        rows = list[Row]()
        for page in batched(wanted, _PAGE, strict=False):
            names = {f"id_{number}": each for number, each in enumerate(page)}
            where = " AND ".join([f"{column} IN ({', '.join(f':{name}' for name in names)})", *conditions])
            with self.database.read() as connection:
                rows += connection.rows(f"SELECT * FROM events WHERE {where}", **filters, **names)  # noqa: S608 - the same
        return [from_row(row) for row in sorted(rows, key=itemgetter("seq"))]

    def run_starts(self, entry: str, *, before: int, limit: int, skip: int = 0) -> Sequence[AuditEvent]:
        """Return the newest FIRED events before row ``before``, newest first, after leaving out ``skip`` of them.

        ``entry`` limits them to one monkey.
        """
        column = "entry" if entry else "phase"
        with self.database.read() as connection:
            where = _BEFORE[connection.dialect].format(column) + (" AND phase || '' = 'fired'" if entry else "")
            query = f"SELECT * FROM events WHERE {where} ORDER BY {column} DESC, seq DESC LIMIT {limit} OFFSET {skip}"  # noqa: S608 - no user input
            rows = connection.rows(query, value=entry or str(Phase.FIRED), before=before)
        return [from_row(row) for row in rows]

    def outcomes(self, entry: str, *, after: int, to: int | None = None) -> Sequence[AuditEvent]:
        """Return the fault outcomes (JUDGED events) from one monkey's runs. ``entry`` is the monkey's name.

        A run is included if it has an outcome in a ledger row with ``after < seq <= to``. All outcomes of such a run
        are returned, even those outside that range.
        """
        with self.database.read() as connection:
            rows = connection.rows(_OUTCOMES, entry=entry, after=after, to=_MAX_SEQ if to is None else to)
        return [from_row(row) for row in rows]

    def last_bad_outcome(self, entry: str) -> int:
        """Return the row number of a monkey's latest failure, or 0 if it has never failed.

        If `simian analyse` recorded an analysis for the monkey after that failure, return the row number of the latest
        analysis instead.

        ``entry`` is the monkey's name.
        """
        with self.database.read() as connection:
            return find_last_bad_outcome(connection, entry)

    def with_key(self, beginning: str, *, after: int = 0) -> Sequence[AuditEvent]:
        """Return the events whose key starts with ``beginning``, oldest first.

        Only rows numbered higher than ``after`` are included. The query uses the index on the ``key`` column.
        """
        # "+" stops the databases from scanning all events in order instead
        query = "SELECT * FROM events WHERE key >= :first AND key < :end AND +seq > :after ORDER BY +seq"
        end = beginning[:-1] + chr(ord(beginning[-1]) + 1)
        with self.database.read() as connection:
            rows = connection.rows(query, first=beginning, end=end, after=after)
        return [from_row(row) for row in rows]

    def last_seq(self, phase: str = "") -> int:
        """Return the sequence number of the newest event, or 0 if there is none. ``phase`` filters by event type."""
        with self.database.read() as connection:
            if phase:
                return connection.value("SELECT max(seq) FROM events WHERE phase = :phase", phase=str(phase)) or 0
            return connection.value("SELECT max(seq) FROM events") or 0

    def is_in_use(self) -> bool:
        """Return whether the ledger has any event that is not from a dry run.

        A ledger can exist without being in use, because any command creates one.
        """
        with self.database.read() as connection:
            return connection.value("SELECT seq FROM events WHERE leashed = 0 ORDER BY seq LIMIT 1") is not None

    def first_seq(self, since: datetime) -> int:
        """Return the sequence number of the first event at or after ``since``, or 0 if there is none."""
        # "+ 0" makes SQLite search by time instead of reading the events in order
        query = "SELECT min(seq + 0) FROM events WHERE at >= :since"
        with self.database.read() as connection:
            return connection.value(query, since=to_timestamp(since)) or 0

    def start_of_runs(self, since: datetime) -> int:
        """Return a row number that precedes all events of the runs that were active at or after ``since``.

        Those runs may have started long before ``since``, so the row may be much older. If too many events have been
        recorded after ``since``, return 0, because reading the whole ledger is then faster than searching for the row.
        """
        first = self.first_seq(since)
        newest = self.last_seq()
        if not first or newest - first > _SEARCHED_AT_ONCE:
            return 0 if first else newest
        query = """
        SELECT min(seq) FROM events WHERE run IN (SELECT run FROM events WHERE seq >= :first AND run <> '')
        """
        with self.database.read() as connection:
            return min(first, connection.value(query, first=first) or first) - 1

    def check_writable(self) -> None:
        """Test write access without storing anything, because a locked or read-only ledger can still be opened.

        Raises:
            LedgerError: the ledger cannot be written.
        """
        with self.database.write() as connection:
            connection.execute("DELETE FROM open_faults WHERE run = ''")

    def verify(self, after: int = 0) -> Sequence[str]:
        """Return one line for each sign of tampering in the ledger, with its row number.

        If ``after`` is given, only the rows after that row number are checked.
        """
        with self.database.read_many() as connection:
            return find_problems(connection, self.head_file, after)

    def update_head_file(self) -> Loss | None:
        """Bring the head file up to date with the rows of other machines, and return any loss that it shows."""
        with self.database.read() as connection:
            check = check_head(connection, self.head_file)
            last_seq = connection.value("SELECT max(seq) FROM events") or 0
        is_current = check.standing is Standing.INTACT and check.head and check.head.seq == last_seq
        if is_current or check.standing is Standing.UNVERIFIABLE:
            return None
        with self._writing() as (_, loss):  # a read may have reached a standby server that lags
            return loss

    def unrecorded_loss(self) -> Loss | None:
        """Return the loss of rows that this machine or a leader has seen, unless a resume has recorded it."""
        with self.database.read() as connection:
            return loss_shown_by(check_head(connection, self.head_file)) or loss_reported_by_leader(connection)

    def key_in_force(self) -> bytes | None:
        """Return the key that signs new rows. See ``FleetKeys.in_force``."""
        with self.database.read() as connection:
            return self.keys.in_force(connection, connection.row(_NEWEST_ROW))

    def describe_obsolete_key(self) -> str:
        """Return the error message for a process whose key has been replaced."""
        return f"the fleet key of ledger {self.database.label} has been rotated: set `key` to the latest key"

    def has_hash(self, row_hash: str) -> bool:
        """Return whether any row has this hash. Use ``verify`` to check that the row is authentic."""
        with self.database.read_many() as connection:
            return connection.value("SELECT seq FROM events WHERE hash = :hash", hash=row_hash) is not None

    def _check_target_is_free(self, connection: Connection, intended: AuditEvent) -> Sequence[Decision]:
        run = connection.value("SELECT run FROM open_faults WHERE target = :target", target=intended.target)
        return (
            [Decision("lock", allowed=False, reason=f"run {run} still has an active fault on this target")]
            if run is not None
            else []
        )

    @contextmanager
    def _writing(self) -> Iterator[tuple[Connection, Loss | None]]:
        """Yield a write transaction and any loss that the head file shows. Update that file after the commit."""
        head = None
        with self.database.write() as connection:
            check = check_head(connection, self.head_file)
            yield connection, loss_shown_by(check)
            newest = connection.row(_NEWEST_ROW)
            key = self.keys.in_force(connection, newest)
            if newest and key and has_valid_hash(key, newest):
                head = read_head(connection, newest, key)
        if head:
            self.head_file.advance(head, check)

    def _insert(self, connection: Connection, new_events: Sequence[AuditEvent]) -> tuple[AuditEvent, ...]:
        newest = connection.row(_NEWEST_ROW)
        key = self.keys.in_force(connection, newest)
        if key is None:
            raise LedgerError(self.describe_obsolete_key())
        seq, previous_hash = (newest["seq"], newest["hash"]) if newest else (0, FIRST_PREVIOUS)
        rows = []
        for event in new_events:
            seq += 1
            key = self.keys.current if event.phase is Phase.ROTATED else key
            rows.append(add_hash(key, to_row(event), seq, previous_hash))
            previous_hash = rows[-1]["hash"]
        if rows:
            connection.execute_many(_INSERT, rows)
        stored = tuple(from_row(row) for row in rows)
        for step in map(step_of, stored):
            update_stopped_groups(connection, step)
            update_open_faults(connection, step)
        return stored

    def _announce(self, stored: tuple[AuditEvent, ...]) -> tuple[AuditEvent, ...]:
        """Pass each event to the listeners."""
        for event in stored:
            notify_all(event, self.listeners)
        return stored

    def head(self) -> Head:
        """Return the row number and hash of the newest event."""
        with self.database.read() as connection:
            newest = connection.row(_NEWEST_ROW)
        return Head(newest["seq"], newest["hash"]) if newest else Head(0, FIRST_PREVIOUS)

    def has_row(self, head: Head) -> bool:
        """Return whether the ledger has a row with the number and hash in ``head``.

        The rows are hash-chained, so a match implies that all earlier rows match too.
        """
        with self.database.read() as connection:
            return has_row(connection, head)

    def _prepare(self) -> Row | None:
        """Create or migrate the tables, and return the newest row."""
        with self.database.read() as connection:
            if is_up_to_date(connection):
                return connection.row(_NEWEST_ROW)
        with self.database.write() as connection:
            migrate(connection, self.database.label)
            return connection.row(_NEWEST_ROW)

    def _check_key(self, newest: Row) -> bytes:
        """Return the key that has signed the newest row, or raise ``LedgerError`` if it is not the key in force."""
        if has_valid_hash(self.keys.current, newest):
            return self.keys.current
        with self.database.read() as connection:
            key = self.keys.in_force(connection, newest)
        if key is None:
            raise LedgerError(self.describe_obsolete_key())
        if not has_valid_hash(key, newest):
            raise LedgerError(
                f"the latest row in ledger {self.database.label} is not signed with the configured fleet key: use the "
                "ledger's key, or list it in `earlier_keys` to rotate it; if the key is correct, the ledger has been "
                f"modified, so check it with `{simian('audit verify')}`"
            )
        return key

    def _begin_missing_head(self, newest: Row, key: bytes) -> None:
        """Create the head file for a PostgreSQL ledger, if this machine does not have one yet.

        The head file records the newest row, so that truncation can be detected. It may be missing because only other
        machines have written to the ledger.
        """
        if self.database.file is None and not self.head_file.path.exists():
            seq = newest["seq"]
            path = self.head_file.path
            logging.getLogger(__name__).warning(
                "the head file %s is missing; creating it from the ledger's latest row (sequence number %s)", path, seq
            )
            with self.database.read() as connection:
                head = read_head(connection, newest, key)
            self.head_file.create(head)

    def _warn_of_loss(self) -> None:
        with self.database.read() as connection:
            loss = loss_shown_by(check_head(connection, self.head_file))
        if loss:
            logging.getLogger(__name__).warning("%s; %s", loss.reason, describe_remedy())


def _open_database(text: str, *, read_only: bool = False) -> Database:
    url = parse_url(text)
    if url.backend == "sqlite":
        return SqliteDatabase(url, read_only=read_only)
    from simian_army.ledger.postgres import PostgresDatabase

    return PostgresDatabase(url)


def _default_head(database: Database) -> Path:
    if database.file is None:
        raise LedgerError(
            f"the ledger {database.label} needs a path for its head file (which records the newest row); only SQLite "
            "ledgers have a default path"
        )
    return beside(database.file, "head")


def _next_page_size(rows: Sequence[Row]) -> int:
    """Return how many rows like these make a page."""
    largest = max((len(row["data"]) for row in rows), default=0)
    return min(_PAGE, max(_SMALLEST_PAGE, _PAGE_BYTES // (largest + 1)))


def _without_index(columns: Iterable[str], since: datetime | None) -> list[str]:
    """Return SQL conditions that filter on these columns without using their indexes.

    SQLite does not know which index is the most selective, and may choose the wrong one. Wrapping a column in an
    expression prevents SQLite from using that column's index.
    """
    return [*(f"{column} || '' = :{column}" for column in columns), *(["at >= :since"] if since else [])]
