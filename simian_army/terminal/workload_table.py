"""Print the table of a run that reached several workloads."""

from collections.abc import Sequence
from textwrap import shorten

from simian_army.core.util.text import tally
from simian_army.core.util.times import TimeForm, format_time
from simian_army.results.base.workload_rows import WorkloadRow
from simian_army.terminal import output

HEADS = ("WORKLOAD", "RESULT", "AT", "CAUSE", "OBSERVED")


def print_table(table: Sequence[WorkloadRow], *, lists_all: bool) -> None:
    """Print a line for each workload. Unless it ``lists_all``, a long table counts the rows that would not fit."""
    shown = list(table)
    if not lists_all and len(table) > output.MAX_ROWS:
        urgent = [row for row in table if row.needs_attention]
        shown = urgent if len(urgent) <= output.MAX_ROWS else []
    if shown:
        cells = list(map(_cells, shown))
        used = sum(max(map(len, column)) + len(output.GAP) for column in zip(HEADS[:-1], *cells, strict=True))
        room = max(output.width() - used, output.NARROW)
        texts = (shorten(row.observed, room, placeholder=" …", break_on_hyphens=False) for row in shown)
        output.table(HEADS, ((*each, text) for each, text in zip(cells, texts, strict=True)))
    if others := [row.label for row in table if row not in shown]:
        output.say(f"{'and ' if shown else ''}{tally(others)}")


def _cells(row: WorkloadRow) -> tuple[str, ...]:
    return row.name, row.shown_label, format_time(row.injected, TimeForm.SECOND, in_table=True), row.cause or "-"
