"""Revert orphans: leftover faults that the ledger does not list as active.

An orphan is found through its watchdog record, or through its mark (such as an annotation or tag) on the target. It is
normally reverted immediately, even if the ledger shows that the injection failed, because a delayed request can still
take effect.

However, a fault that was injected and then reverted is not reverted again. If its mark reappears, the mark is reported
once and otherwise ignored. This prevents a replay attack, in which a tenant restores an old mark to trick the agent
into undoing other users' changes. The same protection applies once an orphan has been reverted.

A fault that is being injected can look like an orphan, and one that is being reverted can look like a replay. To avoid
these races, the ledger is read both before and after each scan. Any fault with new events is left for the next scan.
"""

from collections.abc import Iterable
from contextlib import suppress
from enum import StrEnum

from simian_army.core.events.event import ENDS, AuditEvent, HeldFault, Phase, Run
from simian_army.core.events.fault_events import fault_of
from simian_army.core.events.payloads.faults import AdoptionData
from simian_army.core.model.entities import Fault, Mark
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.values import Value, replace
from simian_army.engine.context import EngineContext
from simian_army.engine.hold import FaultHolder
from simian_army.recovery.ledger_warnings import LedgerWarning, WarningWriter

# The two ways to find an orphaned fault: by the mark on its target, or by its watchdog record.
#
# The value is stored in the ``by`` field of the ADOPTED event, which is written when recovery takes over the fault.
MARK = "mark"
RECORD = "record"


class OrphanedFault(Value):
    """A leftover fault that must be reverted but is not listed as active in the ledger.

    ``by`` is how the fault was found (through a mark or a watchdog record), and ``why`` is the reason to revert it.
    """

    run: Run
    fault: Fault
    mark: Mark
    by: str
    why: str = ""

    @property
    def key(self) -> tuple[str, str]:
        """The run ID and target ID, which identify the fault."""
        return self.run.id, self.fault.target.id


class FaultStatus(StrEnum):
    """A fault's status according to the ledger."""

    UNKNOWN = "unknown"  # not in the ledger
    OPEN = "open"  # it began and has not ended
    UNPROVED = "unproved"  # it ended, but was never both seen on its target and reverted: it may still take effect
    REVERTED = "reverted"  # it was seen on its target and reverted: any remaining mark is a copy
    CLOSED = "closed"  # a person force-closed it and was shown what remains


class FaultHistory(Value):
    """A fault's status in the ledger.

    ``changing`` is True if new events have been recorded for the fault since the scan for orphaned faults began.
    """

    status: FaultStatus
    changing: bool = False
    intent: AuditEvent | None = None
    end_phase: str = ""


class Orphans(Value):
    """Handles orphans: leftover faults that the ledger does not list as active.

    This class looks up each fault's history in the ledger, and passes orphans to the ``FaultHolder`` for an immediate
    revert.
    """

    context: EngineContext
    fault_holder: FaultHolder
    warnings: WarningWriter

    def history(self, key: tuple[str, str], last_seq: int) -> FaultHistory:
        """Look up a fault's status in the ledger, by its ``(run id, target id)``.

        ``last_seq`` is the ledger's latest sequence number when the recovery scan began. If the fault has any later
        events, the result's ``changing`` field is True.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        run, target = key
        events = [event for event in self.context.ledger.query(run=run) if event.target == target]
        intent = next((event for event in events if event.phase is Phase.INTENDED), None)
        end_phases = [str(event.phase) for event in events if event.phase in ENDS]
        changing = any(event.seq > last_seq for event in events)
        return FaultHistory(fault_status(events), changing, intent, end_phases[-1] if end_phases else "")

    def revert(self, orphan: OrphanedFault, history: FaultHistory) -> bool:
        """Take over a fault that no process is handling, and start reverting it.

        If the fault's plug-in is not available, or the fault is not reversible, write a warning and return False.
        """
        context = self.context
        kind = self.context.kinds.get(orphan.fault.kind)
        if kind is None or not kind.reversible:
            self.warnings.write(_missing_kind(orphan))
            return False
        orphan = _as_recorded(orphan, history)
        adopted = context.event_factory.create(
            Phase.ADOPTED,
            orphan.run,
            orphan.fault.target,
            AdoptionData(fault=kind.name, by=orphan.by, why=f"{orphan.why}; ending the fault now"),
            key=f"adopted/{orphan.by}/{orphan.run.id}/{orphan.fault.target.id}",
        )
        with suppress(LedgerError):  # already written, or the ledger is down; a revert never waits for the ledger
            context.ledger.append(adopted)
        with suppress(LedgerError):
            self.fault_holder.evidence.measurements.resume(orphan.run)
        now = context.clock.monotonic()
        deadline = orphan.mark.deadline
        held = HeldFault(orphan.run, orphan.fault, orphan.mark, deadline, now)
        self.fault_holder.hold(held, Reason(Code.TAKEN_OVER, orphan.why), is_adopted=True)
        return True


def fault_status(events: Iterable[AuditEvent]) -> FaultStatus:
    """Derive a fault's status from its ledger events, which must be in chronological order."""
    began = seen = reverted = False
    end_phase: Phase | None = None
    for event in events:
        began = began or event.phase is Phase.INTENDED
        seen = seen or _proves_effect(event)
        end_phase = event.phase if event.phase in ENDS else end_phase
        reverted = reverted or (seen and event.phase is Phase.REVERTED)
    if end_phase is Phase.CLOSED:
        return FaultStatus.CLOSED
    if reverted:
        return FaultStatus.REVERTED
    if end_phase:
        return FaultStatus.UNPROVED
    return FaultStatus.OPEN if began else FaultStatus.UNKNOWN


def _proves_effect(event: AuditEvent) -> bool:
    """Return True if the event proves that the fault reached its target."""
    adopted_by_mark = event.phase is Phase.ADOPTED and AdoptionData.of(event).by == MARK
    return adopted_by_mark or event.phase in (Phase.INJECTED, Phase.OBSERVED)


def run_of_mark(mark: Mark) -> Run:
    """Build a placeholder ``Run`` from the run ID in a fault's annotation or tag (``mark``)."""
    return Run(mark.run, "", mark.deadline, "")


def _as_recorded(orphan: OrphanedFault, history: FaultHistory) -> OrphanedFault:
    """Look up a leftover fault in the ledger, and return a copy with the recorded details and the monkey's name.

    If the ledger has no matching entry, return ``orphan`` unchanged.
    """
    if history.intent is None:
        return orphan
    with suppress(KeyError, TypeError, ValueError):
        fault, _ = fault_of(history.intent)
        if fault.kind == orphan.fault.kind:
            return replace(orphan, run=replace(orphan.run, entry=history.intent.entry), fault=fault)
    return orphan


def _missing_kind(orphan: OrphanedFault) -> LedgerWarning:
    kind = orphan.fault.kind
    target = orphan.fault.target
    detail = (
        f"found a fault {orphan.by} from run {orphan.run.id}, but the fault kind {kind} is not available. "
        f"Install its plug-in, or add the platform {target.platform} back to the configuration; the fault will then "
        "be reverted within a minute"
    )
    return LedgerWarning("unknown-kind", orphan.mark.mac, detail, target, orphan.run)
