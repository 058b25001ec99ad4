"""The watchdog's record of one active fault: everything needed to revert it, signed with the fleet key."""

import hashlib
import hmac
import json
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from simian_army.core.events.event import HeldFault, Run
from simian_army.core.events.fault_events import fault_json, fault_of_json
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.model.entities import Fault, Json, Mark
from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value
from simian_army.recovery.watchdog.heartbeat import latest_heartbeat
from simian_army.recovery.watchdog.store import RecordStore, StoredRecord
from simian_army.results.explain.revert_failures import RevertFailure


class Record(Value):
    """The data that the watchdog needs to revert an active fault. ``deadline`` is timezone-aware."""

    run: Run
    fault: Fault
    mark: Mark
    deadline: datetime

    @property
    def name(self) -> str:
        """The name under which the record is stored."""
        return record_name(self.run.id, self.fault.target.id)


def record_name(run: str, target: str) -> str:
    """Return the record name for a run ID and a target ID. It contains only lower-case letters, digits and hyphens."""
    return f"simian-{run}-{hashlib.sha256(target.encode()).hexdigest()[:10]}"


def to_text(key: bytes, record: Record) -> str:
    """Serialise the record as JSON, signed with an HMAC over all of its fields."""
    mark = record.mark
    run = record.run
    body: dict[str, Any] = {
        "fleet": mark.fleet,
        "run": {"id": run.id, "entry": run.entry, "at": run.at.isoformat(), "seed": run.seed},
        "target": record.fault.target.id,
        "fault": fault_json(record.fault, record.deadline),
        "mark": mark.mac,
    }
    return json.dumps({**body, "mac": _mac(key, body)}, sort_keys=True)


def from_text(key: bytes, fleet: str, text: str) -> Record | None:
    """Parse a record. Return None if it is malformed, belongs to another fleet, or has an invalid signature."""
    try:
        body = json.loads(text)
        mac = body.pop("mac")
        if body["fleet"] != fleet or not hmac.compare_digest(str(mac), _mac(key, body)):
            return None
        return _from_json(body)
    except AttributeError, KeyError, TypeError, ValueError, RecursionError:
        return None


def _from_json(body: Mapping[str, Any]) -> Record:
    run_json = body["run"]
    run = Run(run_json["id"], run_json["entry"], datetime.fromisoformat(run_json["at"]), run_json["seed"])
    fault, deadline = fault_of_json(body["target"], body["fault"])
    undo: Json = fault.undo or {}
    mark = Mark(body["fleet"], run.id, fault.kind, deadline.astimezone(UTC), undo, body["mark"])
    return Record(run, fault, mark, deadline)


def _mac(key: bytes, body: Mapping[str, Any]) -> str:
    # Marks are signed with the same key. The "use" field keeps one signature from being valid as the other.
    text = json.dumps({**body, "use": "simian-army record 1"}, sort_keys=True, separators=(",", ":"))
    return hmac.new(key, text.encode(), hashlib.sha256).hexdigest()


class CheckedRecord(Value):
    """A watchdog record, together with the result of verifying its signature.

    - ``held``: the fault that the record describes; None if the signature is invalid or the record was renamed.
    - ``revert_proof``: the watchdog's evidence that it reverted the fault; empty if it has not.
    - ``failure``: why the watchdog's last revert attempt failed.

    The signature does not cover ``revert_proof`` or ``failure``.
    """

    name: str
    text: str
    held: HeldFault | None
    revert_proof: str = ""
    failure: RevertFailure | None = None


class SignedRecords(Value):
    """Reads one fleet's watchdog records for recovery, and verifies their signatures."""

    key: bytes
    fleet: str
    records: RecordStore
    clock: Clock

    __repr__ = object.__repr__  # the default repr would expose the key

    def all(self) -> Sequence[CheckedRecord]:
        """Return every record.

        Raises:
            RecordsError: the records cannot be read.
        """
        return [self._check(stored) for stored in self.records.all()]

    def delete(self, name: str) -> None:
        """Delete one record.

        Raises:
            RecordsError: the record cannot be deleted.
        """
        self.records.delete(name)

    def latest_heartbeat(self) -> datetime | None:
        """Return the timestamp in the latest heartbeat from the agent or the watchdog; None if there is none.

        Raises:
            RecordsError: the heartbeats cannot be read.
        """
        return latest_heartbeat(self.records)

    def _check(self, stored: StoredRecord) -> CheckedRecord:
        record = from_text(self.key, self.fleet, stored.text)
        # The signature does not cover the stored name, so a valid record copied to another name is rejected here.
        if record is None or record.name != stored.name:
            return CheckedRecord(stored.name, stored.text, None, stored.revert_proof)
        held = HeldFault(record.run, record.fault, record.mark, record.deadline, self.clock.monotonic())
        return CheckedRecord(stored.name, stored.text, held, stored.revert_proof, _read_failure(stored.failure))


def _read_failure(text: str) -> RevertFailure | None:
    try:
        return RevertFailure.from_data(EndData.from_json(json.loads(text)))
    except AttributeError, ValueError, RecursionError:
        return None
