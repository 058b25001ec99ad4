"""Put the measured facts about a workload's dependencies into words, as a table with one row per route."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from msgspec import structs, to_builtins

from simian_army.core.model.resilience.dependency_facts import (
    SILENT_FAILOVER,
    Cell,
    Column,
    DependencyFacts,
    RouteFacts,
)
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.resilience.routes import route_json
from simian_army.core.util.text import counted
from simian_army.core.util.values import Value

AT_STARTUP = "AT STARTUP"
NOT_MEASURED = "not measured"
_NOTICEABLE = 1.0  # seconds
_KINDS = {
    "works": "copes",
    "recovers": "copes",
    "serves": "copes",
    "resumes": "copes",
    "exits": "fails",
    "hangs": "suffers",
    "stalls": "suffers",
}
_WITHOUT_TIME = ("hangs", "exits", "stuck")


class Entry(Value):
    """A cell of the table.

    Its ``kind`` is ``name``, ``route``, ``unknown``, or how the workload fared: it ``copes``, ``fails`` promptly, or
    ``suffers``, which means that it hangs or does not recover. ``word`` is its term in the legend, if not the text.
    """

    text: str
    kind: str = "unknown"
    word: str = ""


def measured_dependencies(report: ResilienceReport) -> list[DependencyFacts]:
    """Return the facts about each dependency whose test measured anything."""
    return [test.facts for test in report.tests if test.facts]


def merge_columns(tables: Iterable[Sequence[Column]]) -> list[Column]:
    """Return each column that any of the tables has. The widest table decides their order."""
    widest_first = sorted(tables, key=len, reverse=True)
    merged = {column.key: column for columns in widest_first for column in columns}
    if SILENT_FAILOVER.key in merged:  # earlier versions stored a heading that suggests any failover
        merged[SILENT_FAILOVER.key] = SILENT_FAILOVER
    return list(merged.values())


def heads(dependencies: Sequence[DependencyFacts]) -> tuple[str, ...]:
    """Return the table's column headings."""
    columns = merge_columns(each.columns for each in dependencies)
    if any(each.is_worker for each in dependencies):
        return ("DEPENDENCY", "WORKER", *(column.heading for column in columns))
    return ("DEPENDENCY", "ROUTE", *(column.heading for column in columns), AT_STARTUP)


def rows(dependencies: Sequence[DependencyFacts]) -> Iterator[tuple[str, ...]]:
    """Yield the table's rows as text."""
    return (tuple(entry.text for entry in row) for row in entries(dependencies))


def entries(dependencies: Sequence[DependencyFacts]) -> Iterator[tuple[Entry, ...]]:
    """Yield the table's rows. A dependency's name and its effect on startup appear only in its first row."""
    columns = merge_columns(each.columns for each in dependencies)
    for each in dependencies:
        name = Entry(f"{each.heading} ({each.declared})" if each.declared else each.heading, "name", each.declared)
        at_start = Entry(each.at_start, _KINDS.get(each.at_start, "fails")) if each.at_start else Entry(NOT_MEASURED)
        for route in each.routes or (RouteFacts("none"),):
            own = dict(_cells(route, each.columns))
            absent = Entry("" if route.uses is False else "n/a")
            cells = (own.get(column.key, absent) for column in columns)
            row = (name, Entry(route.path, "route"), *cells)
            yield row if each.is_worker else (*row, at_start)
            name = at_start = Entry("")


def remarks(dependencies: Sequence[DependencyFacts]) -> Iterator[str]:
    """Yield the sentences that follow the table."""
    for each in dependencies:
        yield from filter(None, (describe_attempts(each), _describe_pool(each)))
        yield from (measurement.text for measurement in each.measurements)


def facts_json(facts: DependencyFacts) -> dict[str, Any]:
    """Return a dependency's facts for JSON output, in which each cell is a key of its route."""
    unmeasured = dict.fromkeys(column.key for column in facts.columns)
    routes = [{**route_json(route.path), "uses": route.uses, **unmeasured, **route.cells} for route in facts.routes]
    if facts.is_worker:
        routes = [{**row, "method": None} for row in routes]
    return {**to_builtins(facts), "routes": to_builtins(routes), "columns": list(map(structs.asdict, facts.columns))}


def describe_attempts(dependency: DependencyFacts) -> str:
    """Return a sentence about the connection attempts during an outage; empty if they could not be counted."""
    if (rate := dependency.attempts_per_second) is None:
        return ""
    start = f"While {dependency.heading} refused connections, the service"
    if not rate:
        return f"{start} did not try to reconnect."
    trend = "less often over time" if dependency.backs_off else "without slowing down"
    return f"{start} tried to connect {round(rate, 1) or rate:g} times a second, {trend}."


def _describe_pool(dependency: DependencyFacts) -> str:
    if (pool := dependency.pool) is None:
        return ""
    if not pool.connections:
        return f"No connection to {dependency.heading} stayed open after a burst, so the failover had no pool to break."
    connections = f"{counted(pool.connections, 'connection')} to {dependency.heading}"
    caveat = " The pool may be larger; to fill it, raise resilience.burst." if pool.may_be_larger else ""
    return f"A burst of {counted(pool.requests, 'request')} left {connections} open.{caveat}"


def _cells(route: RouteFacts, columns: Sequence[Column]) -> Iterator[tuple[str, Entry]]:
    """Yield the key and the entry of each cell that is not empty."""
    for column in columns:
        cell = route.cells.get(column.key)
        if route.uses is not False:
            yield column.key, _entry(cell, is_recovery=column.is_recovery)
        elif cell and cell.outcome == "stalls":
            yield column.key, Entry("stalls", "suffers")
        elif column == columns[0]:
            yield column.key, Entry("not used")


def _entry(cell: Cell | None, *, is_recovery: bool = False) -> Entry:
    if cell is None:
        return Entry(NOT_MEASURED)
    if cell == Cell.not_applicable():
        return Entry(cell.outcome)
    kind = _KINDS.get(cell.outcome, "suffers" if is_recovery else "fails")
    if is_recovery and cell.outcome == "fails":
        return Entry("keeps failing", kind)
    has_time = cell.outcome not in _WITHOUT_TIME and (is_recovery or cell.seconds >= _NOTICEABLE)
    if not has_time:
        return Entry(cell.outcome, kind)
    seconds = f"{cell.seconds:.0f}" if cell.seconds >= 10 else f"{cell.seconds:.1f}"
    return Entry(f"{cell.outcome} in {seconds} s", kind, cell.outcome)
