"""Use the watchdog's records to find and revert abandoned faults. Delete the records of faults that have ended."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from datetime import datetime

from simian_army.core.events.event import HeldFault, Phase
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import AlreadyThere, LedgerError, SimianError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value
from simian_army.recovery.ledger_warnings import LedgerWarning
from simian_army.recovery.orphans import RECORD, FaultHistory, FaultStatus, OrphanedFault, Orphans
from simian_army.recovery.watchdog.record import CheckedRecord, SignedRecords


class RecordScan(Value):
    """Finds leftover faults by reading the watchdog's records.

    The agent writes such a record before it injects any fault that will need to be reverted.
    """

    records: SignedRecords
    orphans: Orphans

    def read(self) -> Sequence[CheckedRecord]:
        """Return every watchdog record. If they cannot be read, write a warning and return an empty sequence."""
        warnings = self.orphans.warnings
        try:
            records = self.records.all()
        except SimianError as error:
            warnings.unreadable("the watchdog's records", str(error))
            return ()
        warnings.readable("the watchdog's records")
        return records

    def not_before_heartbeats(self, now: datetime) -> datetime:
        """Return ``now``, corrected in case the system clock was set back.

        If the latest heartbeat from the agent or its watchdog is later than ``now``, that time is returned instead.
        """
        with suppress(SimianError):  # ``read`` has already written a warning
            return max(now, self.records.latest_heartbeat() or now)
        return now

    def revert_orphans(
        self, records: Sequence[CheckedRecord], known: Collection[tuple[str, str]], last_seq: int
    ) -> int:
        """Check the watchdog's records for faults that no process is handling. Revert them, and return the count.

        ``known`` holds the ``(run id, target id)`` of the faults to skip: those that this process is handling or that
        are active in the ledger. ``last_seq`` is the number of the newest ledger row at the start of the scan.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        return sum(self._revert_if_orphan(record, known, last_seq) for record in records)

    def _revert_if_orphan(self, record: CheckedRecord, known: Collection[tuple[str, str]], last_seq: int) -> bool:
        """Revert the fault that a watchdog record describes, unless the fault has ended or a process is handling it."""
        held = record.held
        if held is None:
            self.orphans.warnings.write(_forged(record))
            return False
        if held.key in known:
            return False
        history = self.orphans.history(held.key, last_seq)
        if history.changing or history.status is FaultStatus.OPEN:
            return False
        if history.status in (FaultStatus.REVERTED, FaultStatus.CLOSED):
            self._delete(record)
            return False
        if record.revert_proof:
            self._record_revert(record, held, history)
            return False
        return self.orphans.revert(OrphanedFault(held.run, held.fault, held.mark, RECORD, _why(held, history)), history)

    def _record_revert(self, record: CheckedRecord, held: HeldFault, history: FaultHistory) -> None:
        """Record in the ledger that the watchdog reverted a fault, then delete the fault's watchdog record."""
        why = Reason(Code.BY_WATCHDOG, f"the watchdog reverted the fault; {_why(held, history)}")
        data = EndData(why=why, detail=record.revert_proof, fault=held.fault.kind, is_test=held.fault.is_test)
        reverted = self.orphans.context.event_factory.create(
            Phase.REVERTED, held.run, held.fault.target, data, key=f"buried/{record.name}"
        )
        try:
            with suppress(AlreadyThere):
                self.orphans.context.ledger.append(reverted)
        except LedgerError:
            return  # the next scan tries again
        self._delete(record)

    def _delete(self, record: CheckedRecord) -> None:
        subject = f"the watchdog record {record.name} cannot be deleted"
        try:
            self.records.delete(record.name)
        except SimianError as error:
            self.orphans.warnings.unreadable(subject, str(error))
        else:
            self.orphans.warnings.readable(subject)


def _why(held: HeldFault, history: FaultHistory) -> str:
    if history.status is FaultStatus.UNKNOWN:
        return f"the watchdog has a record of run {held.run.id}, but that run is not in the ledger"
    return f"the ledger lists run {held.run.id} as {history.end_phase}, but the watchdog still has a record of it"


def _forged(record: CheckedRecord) -> LedgerWarning:
    detail = (
        f"ignoring the watchdog record {record.name}: its signature does not match the configured key and fleet name. "
        f"If `{simian('status')}` does not list the fault, check the target for leftover changes. "
        "Then delete the record"
    )
    return LedgerWarning("forged-record", f"{record.name}\0{record.text}", detail)
