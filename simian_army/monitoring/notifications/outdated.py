"""Recognise the events whose notification would mislead if it arrived late, such as a halt that has been lifted."""

from datetime import datetime

from simian_army.core.events.approvals import ANSWERED
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import ENDS, AuditEvent, Phase
from simian_army.core.events.payloads.faults import PendingData
from simian_army.core.events.payloads.fleet import HaltData


def is_outdated(ledger: Ledger, event: AuditEvent, now: datetime) -> bool:
    """Return True if a stored event reports a halt, a stuck fault or a wait for approval that has since ended.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    match event.phase:
        case Phase.HALTED:
            resumes = ledger.query(phase=Phase.RESUMED, after=event.seq)
            return any(_place_of(resume) == _place_of(event) for resume in resumes)
        case Phase.STUCK:
            return _is_followed_by(ledger, event, ENDS)
        case Phase.PENDING:
            return now >= PendingData.of(event).until or _is_followed_by(ledger, event, ANSWERED)
    return False


def _place_of(event: AuditEvent) -> tuple[str, str] | None:
    """Return the source and scope of a halt or a resume; None for the ledger's own halt."""
    data = HaltData.of(event)
    return (data.source, data.scope) if data.place else None


def _is_followed_by(ledger: Ledger, event: AuditEvent, phases: frozenset[Phase]) -> bool:
    if not (event.run and event.target):  # a damaged record, whose fault is unknown
        return False
    later = ledger.query(run=event.run, after=event.seq)
    return any(each.target == event.target and each.phase in phases for each in later)
