"""Decide whether a request was withdrawn, or a fault rejected, in time. The order of the rows settles a race."""

from simian_army.core.events.event import AuditEvent
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.request_notes import WITHDRAW, WITHDRAWABLE_UNTIL, note_key
from simian_army.ledger.database import Connection
from simian_army.ledger.rows import from_row

# "|| ''" and "+" make the databases use the index on the run
_OF_RUN = "SELECT * FROM events WHERE run = :run AND phase || '' = :phase ORDER BY +seq LIMIT 1"


def is_rejected(connection: Connection, intended: AuditEvent) -> bool:
    """Return whether an approved fault was denied while the agent was still checking it."""
    if not IntentData.of(intended).approved:
        return False
    query = "SELECT seq FROM events WHERE run = :run AND phase || '' = 'denied' AND target || '' = :target LIMIT 1"
    return connection.value(query, run=intended.run, target=intended.target) is not None


def is_withdrawn(connection: Connection, run: str) -> bool:
    """Return whether a run's request was withdrawn before its first fault was recorded or awaited approval."""
    fired = connection.row(_OF_RUN, run=run, phase="fired")
    request = EventData.of(from_row(fired)).request if fired else None
    if request is None:
        return False
    withdrawal = connection.value("SELECT seq FROM events WHERE key = :key", key=note_key(WITHDRAW, request))
    if withdrawal is None:
        return False
    first_faults = [connection.row(_OF_RUN, run=run, phase=str(phase)) for phase in WITHDRAWABLE_UNTIL]
    return all(row["seq"] > withdrawal for row in first_faults if row)
