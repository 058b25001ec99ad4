"""Print the dependency table of resilience tests."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simian_army.cli.common import output
from simian_army.core.log_lines import safe_line
from simian_army.core.resilience.model import DependencyFacts, ResilienceReport
from simian_army.results.resilience import dependency_table


def print_table(report: ResilienceReport) -> None:
    """Print one table if the terminal is wide enough, or else one for each dependency."""
    if not (dependencies := dependency_table.measured_dependencies(report)):
        return
    whole = [dependency_table.heads(dependencies), *dependency_table.rows(dependencies)]
    tables = [whole] if _fits(whole) else [table for each in dependencies for table in _narrow_tables(each)]
    for heads, *rows in tables:
        output.say("")
        output.grid(list(map(safe_line, heads)), rows)
    for remark in dependency_table.remarks(dependencies):
        output.say(remark, hang=0)


def _narrow_tables(dependency: DependencyFacts) -> Iterator[list[tuple[str, ...]]]:
    """Yield a dependency's table with rows and columns swapped, in as many parts as its routes need."""
    heads = dependency_table.heads([dependency])
    first, *others = dependency_table.rows([dependency])
    columns = [heads, first]
    for route in others:
        if _fits(_transpose([*columns, route])):
            columns.append(route)
        else:
            yield _transpose(columns)
            last = route[-1] if dependency.is_worker else first[-1]
            columns = [heads, (first[0], *route[1:-1], last)]  # repeats the name and the startup
    yield _transpose(columns)


def _transpose(rows: Sequence[Sequence[str]]) -> list[tuple[str, ...]]:
    return list(zip(*rows, strict=True))


def _fits(rows: Sequence[Sequence[str]]) -> bool:
    return len(output.GAP.join(max(column, key=len) for column in _transpose(rows))) <= output.width()
