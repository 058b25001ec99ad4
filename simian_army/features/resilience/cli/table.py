"""Print the dependency table of resilience tests."""

from collections.abc import Iterator, Sequence

from simian_army.core.model.resilience.dependency_facts import DependencyFacts
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.util.log_lines import safe_line
from simian_army.results.resilience import dependency_table
from simian_army.terminal import output

_MOST_WEAKNESSES = 2
"""With more kinds of weakness, their fixes leave no room for the table in 60 lines of brief output."""


def print_table(report: ResilienceReport, *, is_brief: bool) -> None:
    """Print the table, in parts if the terminal is narrow. Brief output has only the dependencies with a weakness."""
    dependencies = _weak_dependencies(report) if is_brief else dependency_table.measured_dependencies(report)
    if not dependencies:
        return
    whole = [dependency_table.heads(dependencies), *dependency_table.rows(dependencies)]
    tables = [whole] if _fits(whole) else [table for each in dependencies for table in _narrow_tables(each)]
    for heads, *rows in tables:
        output.say("")
        output.table(list(map(safe_line, heads)), rows)
    if not is_brief:
        for remark in dependency_table.remarks(dependencies):
            output.say(remark, hang=0)


def _weak_dependencies(report: ResilienceReport) -> list[DependencyFacts]:
    kinds = {weakness.id for test in report.tests for weakness in test.weaknesses}
    if len(kinds) > _MOST_WEAKNESSES:
        return []
    return [test.facts for test in report.tests if test.facts and test.weaknesses]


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
