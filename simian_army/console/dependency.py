"""The console page that answers "what breaks if this dependency fails?"."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from simian_army.app.dependency_impact import read_dependencies, read_impact
from simian_army.console.model import Console, View
from simian_army.core.errors import UsageError
from simian_army.core.text import MAX_NAME, one_line
from simian_army.report import dependency_impact as text
from simian_army.results.resilience.self_reports import CAVEAT

MAX_ROWS = 200


def dependency_view(console: Console) -> View:
    """Create the view. It is not live, because each query lists all workloads."""
    return View("/dependency", "Dependencies", "dependency.html", partial(_read, console), in_navigation=False)


def _read(console: Console, query: Mapping[str, str]) -> Mapping[str, object]:
    name = one_line(query.get("name", ""), MAX_NAME)
    values = {"name": name, "text": text, "caveat": CAVEAT, "most": MAX_ROWS}
    values |= {"impact": None, "problem": "", "known": None, "gaps": ()}
    with console.fleet() as fleet:
        try:
            if name:
                impact = read_impact(fleet, name)
                return values | {"impact": impact, "gaps": impact.gaps}
            known, gaps = read_dependencies(fleet)
        except UsageError as error:
            return values | {"problem": str(error)}
    return values | {"known": list(known.items()), "gaps": gaps}
