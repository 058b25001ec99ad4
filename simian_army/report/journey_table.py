"""The words of a journey's table, which the terminal, the console and the reports share."""

from simian_army.core.util.text import counted
from simian_army.results.base.phrases import short_names
from simian_army.results.fleet.journey_table import COLUMNS, Column, JourneyCell, JourneyRow, JourneyTable

TITLE = "Journeys today"


def headline(table: JourneyTable) -> str:
    """Return the summary, such as ``order needs 2 of 4 services (1 declared); 1 is not tested``."""
    services = table.services
    if not table.rows:
        return f"it is unknown which services {table.journey} needs"
    if not services:
        return f"{table.journey} covers only the workload where it starts"
    needed = sum(row.is_needed is True for row in services)
    text = f"{table.journey} needs {needed} of {counted(len(services), 'service')}"
    if declared := sum(row.is_required for row in services):
        text += f" ({declared} declared)"
    if untested := sum(row.is_needed is None for row in services):
        text += f"; {untested} {'is' if untested == 1 else 'are'} not tested"
    return text


def heads(table: JourneyTable, *, is_upper: bool = True) -> list[str]:
    """Return the columns' titles. The delay is in the title if all cells have the same."""
    delay = _common_delay(table)
    titles = ["Service", "Loses a pod", f"Is {delay:,} ms slower" if delay else "Is slower", "Is down"]
    return [title.upper().replace(" MS ", " ms ") for title in titles] if is_upper else titles


def rows(table: JourneyTable) -> list[list[str]]:
    """Return the table's text. The journey's own workload is listed once a fault has tested it."""
    shown = [row for row in table.rows if not row.is_start or row.pod_loss or row.delay or not table.services]
    return [[short_names(row.workload), *(_text(table, row, column) for column in COLUMNS)] for row in shown]


def _common_delay(table: JourneyTable) -> int:
    delays = {row.delay.delay_ms for row in table.rows if row.delay}
    return delays.pop() if len(delays) == 1 else 0


def _text(table: JourneyTable, row: JourneyRow, column: Column) -> str:
    if column == "outage" and (row.is_start or row.is_required):
        return "required (starts here)" if row.is_start else "required (declared)"
    cell: JourneyCell | None = getattr(row, column)
    if cell is None:
        return "outdated" if column in row.outdated else "not tested" if column == "outage" else "-"

    texts = {"slower": f"{cell.added_ms:+,} ms", "lost": f"lost {cell.failed:,} of {cell.visits:,}"}
    text = texts.get(cell.state, cell.state)
    if column == "delay" and not _common_delay(table):
        return f"{text} (at {cell.delay_ms:,} ms)"
    is_broken_promise = column == "outage" and row.is_optional and row.is_needed
    return f"{text} (declared optional)" if is_broken_promise else text
