"""Read the ledger state that guards need: active and recent faults, and any halt."""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from itertools import batched
from threading import Lock
from typing import Any

from msgspec import Struct, field

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import ENDS, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.fleet import HaltData
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.model.entities import Halt
from simian_army.core.util.values import replace
from simian_army.ledger.database import Connection, Row
from simian_army.ledger.fault_tables import FaultKey, find_unjudged, read_open_faults, stopped_groups
from simian_army.ledger.head import Head
from simian_army.ledger.lost_rows import has_row
from simian_army.ledger.rows import from_row, read_attempt_data, to_phase, to_timestamp
from simian_army.ledger.unknown_events import blocked_by_unknown_events

MOST_KEPT = 5_000
"""The soft limit on the number of cached faults.

Above this limit, older entries may be evicted. Each entry uses about 0.5 kB of memory.
"""

MEASURING = timedelta(minutes=5)
"""How long a run may measure beyond its recovery limits. A dead process must not block a workload for ever."""

_PAGE = 500  # rows per batch
_NOTHING_READ = Head(0, "")

_END = f"""
SELECT phase FROM events AS ends WHERE ends.run = events.run AND ends.target = events.target
AND phase IN ({", ".join(f"'{phase}'" for phase in ENDS)}) ORDER BY ends.seq DESC LIMIT 1
"""  # noqa: S608 - constants
_FAULTS = f"SELECT seq, run, entry, target, at, data, ({_END}) AS ended FROM events"  # noqa: S608 - the same
_BEGUN_SINCE = """
SELECT seq FROM events WHERE phase = 'intended' AND at >= :since UNION SELECT seq FROM open_faults
"""
_BEGUN_AFTER = """
SELECT seq FROM events WHERE phase = 'intended' AND seq > :last UNION SELECT seq FROM open_faults
"""
# CROSS JOIN makes SQLite scan the first table, which is the small one, in the outer loop.
_STUCK_SINCE = """
SELECT events.run, events.target, min(events.at) AS since FROM open_faults CROSS JOIN events
WHERE events.run = open_faults.run AND events.target = open_faults.target AND events.seq > open_faults.seq
AND events.phase = 'stuck'
GROUP BY events.run, events.target
"""
_OUTCOMES_OF_OPEN = """
SELECT events.* FROM open_faults CROSS JOIN events
WHERE events.run = open_faults.run AND events.target = open_faults.target AND events.phase || '' = 'judged'
ORDER BY events.seq
"""
_OPEN_INTENTS = "SELECT events.* FROM open_faults JOIN events ON events.seq = open_faults.seq"
# length(name) = 0, because with name = '' SQLite would read all events without a name
_LATEST_HALT = """
SELECT * FROM events WHERE phase IN ('halted', 'resumed') AND length(name) = 0 ORDER BY seq DESC LIMIT 1
"""


class FaultHistory(Struct):
    """Reads faults from the ledger and caches them, because the guards query the history before every new fault.

    A fault never changes once it has ended, so each update reads only the new faults and those that were still active.

    - ``faults``: the active faults and those that began at or after ``since``, keyed by the row number of their
      INTENDED event. The ledger has been read up to the row ``last``.
    - ``shared``: a single copy of each value that faults have in common, such as a group name, to save memory.
    """

    faults: dict[int, Attempt] = field(default_factory=dict)
    since: datetime = datetime.max.replace(tzinfo=UTC)
    last: Head = _NOTHING_READ
    shared: dict[str, Any] = field(default_factory=dict)
    lock: Lock = field(default_factory=Lock)

    def find(self, connection: Connection, since: datetime) -> list[Attempt]:
        """Return all active faults, all failed faults awaiting analysis, and any others from ``since`` onwards.

        The oldest fault comes first. Dry runs are excluded.
        """
        stops = [*blocked_by_unknown_events(connection), *stopped_groups(connection)]
        with self.lock:  # queried from several threads
            self._update(connection, since)
            awaited = _find_awaited_verdicts(connection)
            if not (stops or awaited):
                return [fault for fault in self.faults.values() if fault.open or fault.at >= since]
            found = self._since(since)
        seqs: dict[FaultKey, int] = {(fault.run, fault.target): seq for seq, fault in found.items()}
        # a fault that did harm only later is stopped by its JUDGED event, although its INTENDED event is known
        stopped = {seqs.get((row["run"], row["target"])) or int(row["seq"]): stop for row, stop in stops}
        found |= self._read(connection, [seq for seq in stopped if seq not in found])
        found |= {seq: replace(found[seq], stopped=stop) for seq, stop in stopped.items()}
        found |= {seq: replace(found[seq], verdict_due=due) for seq, due in awaited.items() if seq in found}
        return [found[seq] for seq in sorted(found)]

    def _update(self, connection: Connection, since: datetime) -> None:
        """Update the cached faults. Reload them if ``since`` is before the cached period, or if rows were lost."""
        if since < self.since or not has_row(connection, self.last):
            self.faults = {}
            self.since = since
            self.last = _NOTHING_READ
        newest = connection.row("SELECT seq, hash FROM events ORDER BY seq DESC LIMIT 1")
        begun = _BEGUN_AFTER if self.last.seq else _BEGUN_SINCE
        seqs = {int(row["seq"]) for row in connection.each(begun, last=self.last.seq, since=to_timestamp(self.since))}
        seqs.update(seq for seq, fault in self.faults.items() if fault.open)
        is_sorted = all(seq > self.last.seq or seq in self.faults for seq in seqs)
        self.faults.update(self._read(connection, sorted(seqs)))
        if not is_sorted:
            self.faults = dict(sorted(self.faults.items()))
        self.last = Head(newest["seq"], newest["hash"]) if newest else _NOTHING_READ

    def forget(self, before: datetime) -> None:
        """Evict finished faults from the cache if they began earlier than ``before``.

        Do nothing unless the cache is large and at least half of it would be removed.
        """
        with self.lock:
            if before <= self.since or len(self.faults) <= MOST_KEPT:
                return
            needed = self._since(before)
            if 2 * len(needed) <= len(self.faults):
                self.faults = needed
                self.since = before
                self.shared = {}

    def _since(self, since: datetime) -> dict[int, Attempt]:
        return {seq: fault for seq, fault in self.faults.items() if fault.open or fault.at >= since}

    def _read(self, connection: Connection, seqs: Sequence[int]) -> dict[int, Attempt]:
        """Return the current state of the faults whose INTENDED events are in the rows ``seqs``."""
        open_phases = {key: to_phase(phase) for key, phase in read_open_faults(connection).items()}
        stuck_since = _find_stuck_since(connection) if Phase.STUCK in open_phases.values() else {}
        unrecovered = _find_unrecovered(connection) if open_phases else set()
        found = {}
        for page in batched(seqs, _PAGE, strict=False):
            numbers = ", ".join(map(str, page))
            for row in connection.each(f"{_FAULTS} WHERE seq IN ({numbers}) ORDER BY seq"):
                key = (row["run"], row["target"])
                fault = self._to_attempt(row)
                if key in open_phases:
                    fault = replace(fault, phase=open_phases[key], open=True, since=stuck_since.get(key))
                if key in unrecovered:
                    fault = replace(fault, is_unrecovered=True)
                found[row["seq"]] = fault
        return found

    def _to_attempt(self, row: Row) -> Attempt:
        at, data = read_attempt_data(row)
        places = data.places or {}  # plug-ins may copy an attempt, and the read-only default cannot be copied

        def shared(text: str) -> str:
            known: str = self.shared.setdefault(text, text)
            return known

        return Attempt(
            run=row["run"],
            entry=shared(row["entry"]),
            kind=shared(data.fault),
            target=row["target"],
            group=shared(data.group),
            scope=shared(data.scope),
            at=at,
            phase=to_phase(row["ended"] or Phase.UNKNOWN),
            open=False,
            name=data.target.name,
            places=self.shared.setdefault(repr(places), places),
            groups=tuple(map(shared, data.reached)),
            cluster=shared(data.cluster),
            is_test=data.is_test,
            platform=shared(data.platform),
            is_restart=data.is_restart,
            is_retest=data.is_retest,
        )


def _find_awaited_verdicts(connection: Connection) -> dict[int, datetime]:
    """Return when the verdict of each ended fault is due, if it is missing, by the row of its INTENDED event."""
    due = dict[int, datetime]()
    for intent, end in find_unjudged(connection):
        if end and end.phase in ENDS:
            data = IntentData.of(intent)
            limits = 2 if data.reads_counters else 1  # counters have the limit again after the recovery
            due[intent.seq] = end.at + limits * timedelta(seconds=data.recovery_limit or 0) + MEASURING
    return due


def _find_stuck_since(connection: Connection) -> Mapping[FaultKey, datetime]:
    """Return the time of the first STUCK event for each active fault that has one."""
    rows = connection.rows(_STUCK_SINCE)
    return {(row["run"], row["target"]): datetime.fromisoformat(row["since"]) for row in rows}


def _find_unrecovered(connection: Connection) -> set[FaultKey]:
    """Return the open momentary faults whose latest outcome is a failure."""
    latest = {(row["run"], row["target"]): row for row in connection.rows(_OUTCOMES_OF_OPEN)}
    failed = {key for key, row in latest.items() if is_bad_outcome(from_row(row))}
    intents = map(from_row, connection.rows(_OPEN_INTENTS) if failed else ())
    return failed & {(intent.run, intent.target) for intent in intents if not IntentData.of(intent).is_held}


def find_halt(connection: Connection) -> Halt | None:
    """Return the halt (emergency stop) that is currently set in the ledger, or None.

    The ledger also records halts that were set elsewhere, such as in a ConfigMap. Those events have a ``name``, and are
    ignored here.
    """
    row = connection.row(_LATEST_HALT)
    if row is None or row["phase"] != Phase.HALTED:
        return None
    event = from_row(row)
    return Halt(event.actor, HaltData.of(event).reason, event.at)
