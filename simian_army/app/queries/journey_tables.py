"""Read the journeys' tables, for commands, reports and the console."""

from simian_army.app.fleet import Fleet
from simian_army.app.queries.coverage import cluster_uid
from simian_army.core.model.journeys import JourneyReach
from simian_army.core.util.errors import UsageError
from simian_army.core.util.manual_pages import manual_page
from simian_army.core.util.text import quoted, suggest_or_list
from simian_army.results.fleet.journey_table import JourneyTable, build_journey_table, read_journey_events


def find_journey(fleet: Fleet, name: str) -> JourneyReach:
    """Return the journey with this name, and what it covers.

    Raises:
        UsageError: there is no such journey.
    """
    known = fleet.context.loaded.settings.journeys
    if name not in known:
        hint = suggest_or_list(name, known) if known else f"none is configured; see {manual_page('guides/journeys.md')}"
        raise UsageError(f"unknown journey {quoted(name)}; {hint}")
    return next(reach for reach in fleet.engine_context.find_journeys() if reach.journey.name == name)


def read_journey_table(fleet: Fleet, name: str) -> JourneyTable:
    """Return one journey's table.

    Raises:
        UsageError: there is no such journey.
        LedgerError: the ledger cannot be read.
    """
    reach = find_journey(fleet, name)
    context = fleet.context
    now = context.clock.now()
    embedded = context.event_factory.embedded
    events = read_journey_events(context.ledger, name, now, cluster_uid(fleet), embedded=embedded)
    return build_journey_table(reach, events, now)


def read_journey_tables(fleet: Fleet) -> list[JourneyTable]:
    """Return the table of each journey.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    return [read_journey_table(fleet, name) for name in fleet.context.loaded.settings.journeys]
