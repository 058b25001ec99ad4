"""Read the watchdog's state: the faults that it is watching, and those it reverted while no agent was running."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import ENDS, AuditEvent, HeldFault, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.model.reasons import Code
from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value
from simian_army.recovery.watchdog.client import HEARTBEAT_TIMEOUT
from simian_army.recovery.watchdog.heartbeat import time_of
from simian_army.recovery.watchdog.record import CheckedRecord, SignedRecords
from simian_army.results.explain.revert_failures import RevertFailure


class WatchdogState(Value):
    """A snapshot of the watchdog's health and of the faults that it has on record.

    - ``records``: the fault records, keyed by run ID and target ID.
    - ``place``: where the records are stored.
    - ``error``: why the records could not be read; empty if they were read.
    - ``seen``: the time of the watchdog's last heartbeat.
    - ``runs``: true if the watchdog appears to be running.
    - ``foreign``: the number of records that are not signed with this fleet's key.
    """

    records: Mapping[tuple[str, str], CheckedRecord]
    place: str = ""
    error: str = ""
    seen: datetime | None = None
    runs: bool = False
    foreign: int = 0

    @property
    def held(self) -> list[HeldFault]:
        """The faults whose records have a valid signature."""
        return [record.held for record in self.records.values() if record.held]

    def proof(self, run: str, target: str) -> str:
        """Return the watchdog's evidence that it reverted a fault; empty if it has not reverted it."""
        record = self.records.get((run, target))
        return record.revert_proof if record else ""

    def failure(self, run: str, target: str) -> RevertFailure | None:
        """Return the failure from the watchdog's last attempt to revert a fault.

        Return None if the watchdog has reverted the fault, or if no attempt has failed.
        """
        record = self.records.get((run, target))
        return record.failure if record and not record.revert_proof else None


def read_state(records: SignedRecords, ledger: Ledger, clock: Clock) -> WatchdogState:
    """Read the watchdog's records, omitting those whose faults have ended according to the ledger.

    Raises:
        SimianError: the records or the ledger cannot be read.
    """
    stored = records.all()
    found = {record.held.key: record for record in stored if record.held}
    seen = time_of(records.records.read_heartbeat("undertaker"))
    still_open = {key: record for key, record in found.items() if not has_ended(ledger, *key)}
    runs = seen is not None and (clock.now() - seen).total_seconds() < HEARTBEAT_TIMEOUT
    return WatchdogState(still_open, records.records.place, seen=seen, runs=runs, foreign=len(stored) - len(found))


def has_ended(ledger: Ledger, run: str, target: str) -> bool:
    """Return whether a fault has ended according to the ledger."""
    return any(event.target == target and event.phase in ENDS for event in ledger.query(run=run))


BY_RECORD = "recorded"
"""The phase that is shown for a fault that has a watchdog record but is not in the ledger."""

OVERDUE_AFTER = timedelta(seconds=5)
"""A fault is overdue if it is still active this long after its deadline.

This leaves time for the watchdog, which starts to revert a fault 1.5 seconds after the deadline.
"""


class KnownFault(Value):
    """An active fault, as recorded in the ledger or by the watchdog.

    - ``group``: the target's workload; empty if it has none.
    - ``is_held``: true if the fault will be reverted at ``deadline``; false if it is irreversible, like an eviction.
    - ``proof``: the watchdog's evidence that it reverted the fault; empty if it has not.
    - ``failure``: why the watchdog's last revert failed.
    - ``kubernetes_kind``: the target's kind, if it is a Kubernetes object.
    - ``overrun``: the seconds after ``deadline`` for which the revert may still be pending.
    """

    run: str
    target: str
    kind: str
    name: str
    scope: str
    group: str
    phase: str
    deadline: datetime
    is_held: bool
    proof: str
    failure: RevertFailure | None = None
    kubernetes_kind: str = ""
    overrun: float = 0.0

    @property
    def ends(self) -> datetime | None:
        """The time at which the fault is due to be reverted, or None if nothing is left to revert."""
        return self.deadline if self.is_held and not self.proof else None

    @property
    def place(self) -> str:
        """The fault's target, including its namespace."""
        return f"{self.scope}/{self.name}".lstrip("/")

    @property
    def watchdog_error(self) -> str:
        """Why the watchdog's last revert failed; empty if no revert has failed."""
        return self.failure.reason.text if self.failure else ""

    @property
    def is_postponed(self) -> bool:
        """True if the revert is waiting for another controller, as ``watchdog_error`` explains."""
        return self.failure is not None and self.failure.reason.code is Code.REVERT_POSTPONED

    def repair(self, failure: RevertFailure | None) -> tuple[str, str]:
        """Suggest how the user can fix a failed revert, as ``(instruction, command)``.

        Both strings are empty if there is no known fix.
        """
        return failure.repair(self.kubernetes_kind, self.scope, self.name) if failure else ("", "")

    def is_overdue(self, now: datetime) -> bool:
        """Return whether the fault is still active after its deadline, or the watchdog has failed to revert it."""
        is_late = now > self.deadline + timedelta(seconds=self.overrun) + OVERDUE_AFTER
        return self.ends is not None and (self.failure is not None or is_late)

    def as_json(self, now: datetime) -> dict[str, Any]:
        """Serialise the fault for ``--json``. ``seconds_left`` is negative if its revert is overdue."""
        about = {"run": self.run, "target": self.name, "kind": self.kind, "phase": self.phase, "watchdog": self.proof}
        left = round((self.ends - now).total_seconds()) if self.ends else None
        overdue = {"overdue": self.is_overdue(now), "watchdog_error": self.watchdog_error}
        return {**about, "ends": self.ends, "seconds_left": left, **overdue}


def known_faults(ledger: Sequence[tuple[AuditEvent, Phase]], watchdog: WatchdogState) -> Iterator[KnownFault]:
    """Yield each active fault once: first those in the ledger, then those that only the watchdog has recorded."""
    known = set()
    for event, phase in ledger:
        data = IntentData.of(event)
        proof = watchdog.proof(event.run, event.target)
        known.add((event.run, event.target))
        about = (event.run, event.target, data.fault, data.name, data.scope, data.group)
        failure = watchdog.failure(event.run, event.target)
        kind = data.target_kind if data.platform == "kubernetes" else ""
        yield KnownFault(*about, phase, data.deadline, data.is_held, proof, failure, kind, data.overrun or 0.0)
    for key, record in watchdog.records.items():
        if record.held and key not in known:
            fault = record.held.fault
            about = (*key, fault.kind, fault.target.name, fault.target.scope, fault.target.group)
            proof = record.revert_proof
            failure = watchdog.failure(*key)
            kind = fault.target.kind if fault.target.platform == "kubernetes" else ""
            yield KnownFault(
                *about, BY_RECORD, record.held.end, is_held=True, proof=proof, failure=failure, kubernetes_kind=kind
            )
