"""Print a journey's table."""

from simian_army.report import journey_table as text
from simian_army.results.fleet.journey_table import JourneyTable
from simian_army.terminal import output


def print_journey_table(table: JourneyTable) -> None:
    """Print the summary, a row for each workload, and why the table may be incomplete."""
    output.say(text.headline(table), "bold")
    if table.rows:
        output.table(text.heads(table), text.rows(table))
    for gap in table.gaps:
        output.say(f"The table may be incomplete: {gap}", "yellow")
