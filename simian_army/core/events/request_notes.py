"""The notes that follow a request for a run: the agent's acknowledgement, and the sender's withdrawal.

Both are stored as REQUESTED events that name no run and respond to no request, because earlier releases can read those,
and their commands do not mistake them for a run's progress.
"""

from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.model.entities import Decision

ACKNOWLEDGE = "acknowledge"
WITHDRAW = "withdraw"

WITHDRAWABLE_UNTIL = (Phase.INTENDED, Phase.PENDING)
"""The types of event after which a run can no longer be withdrawn."""

WITHDRAWN = Decision("withdrawn", allowed=False, reason="the request for this run was withdrawn", final=True)


def request_note(event_factory: EventFactory, verb: str, request: int, reason: str = "") -> AuditEvent:
    """Return the event that acknowledges or withdraws the request in ledger row ``request``."""
    data = RequestData(verb=verb, about=request, reason=reason)
    return event_factory.create(Phase.REQUESTED, payload=data, key=note_key(verb, request))


def is_request_note(event: AuditEvent) -> bool:
    """Return True for an acknowledgement or a withdrawal, neither of which is a request itself."""
    return event.phase is Phase.REQUESTED and bool(RequestData.of(event).about)


def note_key(verb: str, request: int) -> str:
    """Return a note's key, by which the ledger finds the note, and stores it only once."""
    return f"request/{request}/{verb}"
