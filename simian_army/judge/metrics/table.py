"""Parse a table of metrics from a file, classifying each column as timestamps, metric values or plain text."""

import math
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import printable, quoted
from simian_army.core.util.values import Value
from simian_army.judge.metrics.cells import EMPTY, Unit, decimal_marks, is_number, parse_quantity, parse_time
from simian_army.judge.metrics.rows import EXAMPLE, Row, read_rows, time_columns

REMARKS = ("note", "remark", "comment", "annotation", "description")
MEMBERS = ("host", "hostname", "instance", "node", "pod")
"""The names of columns that identify a pod or host. Plurals are recognised too.

Rows that have the same timestamp but come from different pods or hosts are averaged.
"""

METRIC_NAMES = ("metric", "metric_name", "__name__", "series", "query")
"""Header names that identify a column as containing metric names."""

_VALUE = re.compile(r"[^\w]{0,3}([0-9]|(true|false|yes|no|inf|infinity)$)", re.IGNORECASE)
"""Matches a cell that looks like a number or a boolean.

Text columns are ignored, but a column that has even one such cell is treated as a metric, because ignoring it could
hide a regression.
"""

_TIMESTAMP = re.compile(r"[12][0-9]{9}([0-9]{3})?")


class Sample(NamedTuple):
    """One cell in a metric's column. ``value`` is NaN if the cell is empty."""

    place: str
    time: float
    value: float
    unit: Unit


class Table(Value):
    """A parsed metrics file: the samples of each metric, and the names of the text columns that were ignored."""

    metrics: Mapping[str, Sequence[Sample]]
    ignored: Sequence[str] = ()


def read_table(file: Path) -> Table:
    """Read a file with one column per metric. If it has no time column, assume one row per second.

    Raises:
        UsageError: the file cannot be read, or a cell is invalid or ambiguous.
    """
    rows, separator = read_rows(file)
    columns: dict[str, list[tuple[str, float, str]]] = {}
    for row, (time, used) in zip(rows, _times(rows), strict=True):
        for name, cell in row.cells.items():
            if name not in used:
                columns.setdefault(name, []).append((row.place, time, cell))
    ignored = [name for name, column in columns.items() if _is_text(name, [cell for _, _, cell in column])]
    if columns and len(ignored) == len(columns):
        ignored = []  # there is nothing else to compare, so report the first cell that is not a number
    for name in ignored:
        _reject_mixed_series(name, columns.pop(name))
    if not columns:
        raise UsageError(f"{file} has no metrics: {EXAMPLE}")
    marks = {name: decimal_marks(cell for _, _, cell in column) for name, column in columns.items()}
    in_file = set().union(*marks.values())
    metrics = {name: _samples(name, column, marks[name] or in_file, separator) for name, column in columns.items()}
    return Table(metrics, ignored)


def _times(rows: Sequence[Row]) -> list[tuple[float, Sequence[str]]]:
    """Return each row's timestamp, paired with the columns it was read from."""
    unnamed = _unnamed_time_column(rows)
    known: dict[tuple[str, ...], list[str]] = {}
    times: list[tuple[float, Sequence[str]]] = []
    for number, row in enumerate(rows):
        names = tuple(row.cells)
        if names not in known:
            known[names] = _time_parts(row) or [name for name in names if name == unnamed]
        used = known[names]
        try:
            times.append((parse_time(" ".join(row.cells[name] for name in used)) if used else float(number), used))
        except ValueError as error:
            raise UsageError(f"{row.place}: {error}") from None
    return times


def _time_parts(row: Row) -> list[str]:
    """Return the names of the columns that hold a row's time: one column, or a date and a time-of-day column."""
    found = time_columns(list(row.cells))
    dates = [name for name in found[1:] if name.lower() == "date"]
    return [dates[0], found[0]] if dates and ":" in row.cells[found[0]][:3] else found[:1]


def _unnamed_time_column(rows: Sequence[Row]) -> str | None:
    """Return the first column's name if it holds dates but is not named like a time column; otherwise None."""
    if not rows or len(rows[0].cells) < 2 or time_columns(list(rows[0].cells)):
        return None
    name = next(iter(rows[0].cells))
    cells = [row.cells.get(name, "") for row in rows]
    if all(map(_TIMESTAMP.fullmatch, cells)) and cells == sorted(cells) and cells[0] != cells[-1]:
        fix = "rename it to `time` or, if it is a metric, add a `time` column"
        raise UsageError(f"{rows[0].place}: the column {quoted(name)} seems to contain timestamps: {fix}")
    return name if ":" in cells[0] and cells[0][:1].isdigit() and not is_number(cells[0]) else None


def _is_text(name: str, cells: Sequence[str]) -> bool:
    filled = [cell for cell in cells if cell.lower() not in EMPTY]
    if name.lower().removesuffix("s") in REMARKS:
        return not filled or not all(map(is_number, filled))
    return bool(filled) and not any(map(_VALUE.match, filled))


def _reject_mixed_series(name: str, column: Sequence[tuple[str, float, str]]) -> None:
    """Raise ``UsageError`` if a text column shows that the rows belong to several different series.

    Averaging such rows, for example a latency and a request count, would give a meaningless result.
    """
    if name.lower().removesuffix("s") in (*REMARKS, *MEMBERS):
        return
    seen: dict[float, str] = {}
    for place, time, cell in column:
        first = seen.setdefault(0 if name.lower() in METRIC_NAMES else time, cell)
        if cell != first:
            found = (
                f"the rows contain more than one time series (column {quoted(name)} has both {quoted(first)} and "
                f"{quoted(cell)})"
            )
            raise UsageError(
                f"{place}: {found}; give each series its own column, or remove this column to average the series"
            )


def _samples(name: str, column: Sequence[tuple[str, float, str]], marks: set[str], separator: str) -> list[Sample]:
    samples = []
    for place, time, cell in column:
        try:
            value, unit = parse_quantity(cell, printable(name), _decimal_mark(cell, marks, separator))
        except ValueError as error:
            raise UsageError(f"{place}: {error}") from None
        samples.append(Sample(place, time, value if math.isfinite(value) else math.nan, unit))
    return samples


def _decimal_mark(cell: str, proven: set[str], separator: str) -> str:
    """Return the decimal separator to assume for an ambiguous cell such as ``1,234``, or an empty string if unknown.

    ``proven`` holds the decimal separators found in unambiguous cells. If there is exactly one, return it. Otherwise,
    assume a comma for semicolon-delimited files and a dot for all others. If the cell does not contain the assumed
    separator, the result is empty.
    """
    if len(proven) == 1:
        return next(iter(proven))
    usual = "," if separator == ";" else "."
    return usual if usual in cell else ""
