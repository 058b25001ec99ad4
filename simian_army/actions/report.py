"""Find the events of a run or a game day that a user has named, and read their views."""

from simian_army.app.context import Context
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import suggest
from simian_army.results.runs.view_reader import RunViews


def events_of(context: Context, run: str) -> list[AuditEvent]:
    """Return the events of a run or a game day.

    Raises:
        UsageError: the ledger has no events with this ID. The message suggests a similar one.
    """
    if events := list(context.ledger.query(run=run)):
        return events
    known = [event.run for phase in (Phase.FIRED, Phase.GAMEDAY) for event in context.ledger.query(phase=phase)]
    hint = suggest(run, dict.fromkeys(known)) or f"`{simian('audit')}` lists all runs"
    raise UsageError(f"run {run} was not found in the ledger; {hint}")


def read_views(context: Context) -> RunViews:
    """Return a reader for the current state of the fleet's runs."""
    return RunViews(context.ledger, context.clock.now(), context.is_led)
