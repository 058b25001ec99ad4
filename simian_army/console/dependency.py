"""The console page that answers "what breaks if this dependency fails?"."""

from collections.abc import Mapping
from functools import partial

from simian_army.app.fleet import Fleet
from simian_army.app.queries.dependency_impact import read_dependencies, read_impact
from simian_army.app.queries.journey_tables import read_journey_tables
from simian_army.console.model import Console, View
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import MAX_NAME, join_first, one_line
from simian_army.report import dependency_impact as text
from simian_army.results.base.phrases import short_names
from simian_army.results.fleet.dependency_impact import Impact
from simian_army.results.fleet.journey_table import JourneyTable
from simian_army.results.resilience.self_reports import CAVEAT

MAX_ROWS = 200


def dependency_view(console: Console) -> View:
    """Create the view. It is not live, because each query lists all workloads."""
    return View("/dependency", "Dependencies", "dependency.html", partial(_read, console), in_navigation=False)


def _read(console: Console, query: Mapping[str, str]) -> Mapping[str, object]:
    name = one_line(query.get("name", ""), MAX_NAME)
    values = {"name": name, "text": text, "caveat": CAVEAT, "most": MAX_ROWS}
    values |= {"impact": None, "problem": "", "known": None, "gaps": (), "journeys": ()}
    with console.fleet() as fleet:
        values["journeys"] = [table for table in read_journey_tables(fleet) if _mentions(table, name.lower())]
        try:
            if name:
                impact = _find_impact(fleet, name.lower())
                return values | {"impact": impact, "gaps": impact.gaps}
            known, gaps = read_dependencies(fleet)
        except UsageError as error:
            return values | {"problem": str(error)}
    return values | {"known": list(known.items()), "gaps": gaps}


def _mentions(table: JourneyTable, name: str) -> bool:
    return not name or any(name in short_names(row.workload) for row in table.rows)


def _find_impact(fleet: Fleet, name: str) -> Impact:
    """Read the impact of the dependency with this name, or else of the only known one whose name contains it."""
    try:
        return read_impact(fleet, name.removeprefix("service "))
    except UsageError:
        similar = [known for known in read_dependencies(fleet)[0] if name in known]
        if not similar:
            raise
    if len(similar) > 1:
        raise UsageError(f"{name} is part of several names; use one of: {join_first(similar, 10)}")
    return read_impact(fleet, similar[0])
