"""Block the targets of events whose type only a later release knows, as after a rollback.

Such an event may record harm, so its target gets no faults until its run has an outcome or is analysed.
"""

from simian_army.core.events.attempts import StoppedGroup
from simian_army.core.events.event import Phase
from simian_army.core.model.reasons import Code
from simian_army.ledger.database import Connection, Row
from simian_army.ledger.rows import from_row

# One index lookup per type. With DISTINCT, PostgreSQL would read all events.
_STORED_PHASES = """
WITH RECURSIVE phases (phase) AS (
    SELECT min(phase) FROM events
    UNION ALL
    SELECT (SELECT min(phase) FROM events WHERE phase > phases.phase) FROM phases WHERE phase IS NOT NULL
)
SELECT phase FROM phases WHERE phase IS NOT NULL
"""

_UNSETTLED = """
SELECT * FROM events WHERE phase = :phase AND leashed = 0 AND target <> '' AND run <> '' AND 0 = (
    SELECT count(*) FROM events AS others WHERE others.run = events.run AND others.phase || '' IN ('judged', 'analysed')
)
"""

_INTENT = "SELECT * FROM events WHERE run = :run AND target = :target AND phase || '' = 'intended'"


def blocked_by_unknown_events(connection: Connection) -> list[tuple[Row, StoppedGroup]]:
    """Return a block for each such event, with the row of its fault's intent, or else its own row."""
    unknown_phases = {row["phase"] for row in connection.rows(_STORED_PHASES)} - set(Phase)
    blocks = []
    for phase in unknown_phases:
        for row in connection.rows(_UNSETTLED, phase=phase):
            event = from_row(row)
            intent = connection.row(_INTENT, run=event.run, target=event.target)
            reason = f"a later version recorded the event `{event.phase}`, which this version does not know"
            blocks.append((intent or row, StoppedGroup(event.at, reason, code=Code.UNKNOWN_EVENT)))
    return blocks
