"""The console's coverage: the map on the home page, and the page with the matrix and its filter."""

from collections.abc import Mapping
from functools import lru_cache, partial

from markupsafe import Markup

from simian_army.app.cached_read import CachedRead
from simian_army.app.queries.coverage import read_coverage
from simian_army.console.model import Console, View
from simian_army.core.events.event import Phase
from simian_army.core.util.text import MAX_NAME, one_line
from simian_army.core.util.values import Value, replace
from simian_army.report import coverage as text
from simian_army.report.fleet_map import map_of
from simian_army.report.matrix import matrix_of
from simian_army.report.web_page import render_map, render_matrix
from simian_army.results.fleet.coverage import OVERALL_STATES, Coverage, WorkloadCoverage

MAX_AGE = 60.0
"""How long the list of workloads is cached, in seconds. New results in the ledger still appear immediately."""

PATIENCE = 1.0
"""Seconds that a page waits for fresh coverage data.

The page must load quickly, because it also has the buttons that stop faults.
"""

MAX_ROWS = 250
"""The maximum number of rows in the matrix. The filter finds the others."""

RESULT_PHASES = (Phase.JUDGED, Phase.TESTED, Phase.DENIED)


class _Reading(Value, eq=False):
    """One read of the coverage. It is hashed by identity, so that looking up its rendering costs nothing."""

    coverage: Coverage


class CoverageSource(Value):
    """A cache of the coverage table, shared by all open pages."""

    console: Console
    cache: CachedRead[_Reading]

    @classmethod
    def of(cls, console: Console) -> CoverageSource:
        """Create the coverage cache for a console. Nothing is read until a page is opened."""

        def read() -> _Reading:
            with console.fleet() as fleet:
                return _Reading(read_coverage(fleet))

        cache = CachedRead(read, console.context.clock, is_partial=lambda reading: bool(reading.coverage.gaps))
        console.closing.callback(cache.close)
        return cls(console, cache)

    def refresh(self) -> None:
        """Reload the coverage table in the background if the cached copy is out of date."""
        self.cache.refresh(MAX_AGE, [self.console.context.ledger.last_seq(phase) for phase in RESULT_PHASES])

    def get(self) -> tuple[Coverage | None, str]:
        """Return ``(cached coverage table, error message)``. The message is empty unless reading the table failed.

        The table is None if the read failed, or if the first read has not finished yet.
        """
        reading, error = self.cache.get(PATIENCE)
        return reading.coverage if reading else None, error


def coverage_view(source: CoverageSource) -> View:
    """Create the page with the matrix, which the URL parameters ``q`` (search) and ``state`` filter."""
    read = partial(_read, source)
    return View("/coverage", "Search", "matrix_page.html", read, is_live=True)


def map_values(source: CoverageSource, active: frozenset[str]) -> Mapping[str, object]:
    """Return the home page's values for the map. ``active`` has the IDs of the workloads that a fault affects."""
    reading, error = source.cache.get(PATIENCE)
    fleet_map, ids = _render_map(reading, active) if reading else ("", frozenset())
    return {"coverage": reading and reading.coverage, "coverage_error": error, "map": fleet_map, "workload_ids": ids}


def _read(source: CoverageSource, query: Mapping[str, str]) -> Mapping[str, object]:
    source.refresh()
    reading, error = source.cache.get(PATIENCE)
    search = one_line(query.get("q", ""), MAX_NAME)
    state = query.get("state", "")
    return {
        "coverage": reading and reading.coverage,
        "coverage_error": error,
        "search": search,
        "state": state,
        "states": OVERALL_STATES,
        "text": text,
        **(_filter_matrix(reading, search, state) if reading else {}),
    }


# An open page is rendered every second, while its map or matrix rarely changes.
@lru_cache(maxsize=1)
def _render_map(reading: _Reading, active: frozenset[str]) -> tuple[Markup, frozenset[str]]:
    """Return the map's HTML, and the IDs of its workloads."""
    coverage = reading.coverage
    html = render_map(map_of(coverage, active), coverage.fleet, in_console=True)
    return html, frozenset(row.id for row in coverage.workloads)


@lru_cache(maxsize=4)  # a few pages may use different filters
def _filter_matrix(reading: _Reading, search: str, state: str) -> Mapping[str, object]:
    coverage = reading.coverage
    words = search.lower().split()
    matching = [row for row in coverage.workloads if state in ("", row.state) and _has_words(row, words)]
    shown = matching[:MAX_ROWS]
    return {
        "shown": replace(coverage, workloads=shown),
        "matrix": render_matrix(matrix_of(coverage, shown), coverage.fleet, in_console=True),
        "matches": len(matching),
    }


def _has_words(row: WorkloadCoverage, words: list[str]) -> bool:
    return all(word in " ".join((row.name, row.id, *row.owners)).lower() for word in words)
