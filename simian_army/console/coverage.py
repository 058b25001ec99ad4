"""The coverage table on the console's home page, and its filter."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache

from simian_army.app.cached_read import CachedRead
from simian_army.app.coverage import read_coverage
from simian_army.console.model import Console
from simian_army.core.events import Phase
from simian_army.core.text import MAX_NAME, one_line
from simian_army.core.values import Value, replace
from simian_army.report import coverage as text
from simian_army.report.matrix import matrix_of
from simian_army.report.web_page import render_matrix
from simian_army.results.coverage import OVERALL_STATES, Coverage, WorkloadCoverage

MAX_AGE = 60.0
"""How long the list of workloads is cached, in seconds. New results in the ledger still appear immediately."""

PATIENCE = 1.0
"""Seconds that a page waits for fresh coverage data.

The page must load quickly, because it also has the buttons that stop faults.
"""

MAX_ROWS = 250
"""The maximum number of rows to show. It is limited because the whole page is resent whenever a countdown changes."""

RESULT_PHASES = (Phase.JUDGED, Phase.TESTED, Phase.DENIED)

_render_matrix = lru_cache(maxsize=4)(render_matrix)
"""An open page is rendered again and again, while its matrix rarely changes. A few pages may use different filters."""


class CoverageSource(Value):
    """A cache of the coverage table, shared by all open pages."""

    console: Console
    cache: CachedRead[Coverage]

    @classmethod
    def of(cls, console: Console) -> CoverageSource:
        """Create the coverage cache for a console. Nothing is read until a page is opened."""

        def read() -> Coverage:
            with console.fleet() as fleet:
                return read_coverage(fleet)

        cache = CachedRead(read, console.context.clock, is_partial=lambda coverage: bool(coverage.gaps))
        console.closing.callback(cache.close)
        return cls(console, cache)

    def refresh(self) -> None:
        """Reload the coverage table in the background if the cached copy is out of date."""
        self.cache.refresh(MAX_AGE, [self.console.context.ledger.last_seq(phase) for phase in RESULT_PHASES])

    def get(self) -> tuple[Coverage | None, str]:
        """Return ``(cached coverage table, error message)``. The message is empty unless reading the table failed.

        The table is None if the read failed, or if the first read has not finished yet.
        """
        return self.cache.get(PATIENCE)


def table_values(source: CoverageSource, query: Mapping[str, str]) -> Mapping[str, object]:
    """Return the values for ``coverage_section.html``, filtered by the URL parameters ``q`` (search) and ``state``."""
    coverage, error = source.get()
    search = one_line(query.get("q", ""), MAX_NAME)
    state = query.get("state", "")
    words = search.lower().split()
    workloads = coverage.workloads if coverage else ()
    matching = [row for row in workloads if state in ("", row.state) and _has_words(row, words)]
    shown = matching[:MAX_ROWS]
    return {
        "coverage": coverage,
        "coverage_error": error,
        "workload_ids": {row.id for row in workloads},
        "shown": coverage and replace(coverage, workloads=shown),
        "matrix": coverage and _render_matrix(matrix_of(coverage, shown), coverage.fleet),
        "matches": len(matching),
        "search": search,
        "state": state,
        "states": OVERALL_STATES,
        "text": text,
    }


def _has_words(row: WorkloadCoverage, words: list[str]) -> bool:
    return all(word in " ".join((row.name, *row.owners)).lower() for word in words)
