"""Generate the table of results from the rules in ``results/verdict.py``."""

from __future__ import annotations

from simian_army.results.verdict import DOUBT_RULES, FAILURE_RULES
from tools.docs.tables import DOCS, table

PAGE = DOCS / "reference" / "results.md"


def part(name: str) -> str:
    """Return the rules in the order in which they apply."""
    assert name == "results", name
    failures = [("failed", str(rule.__doc__)) for rule in FAILURE_RULES]
    doubts = [("inconclusive", str(rule.__doc__)) for rule in DOUBT_RULES]
    return table(("result", "cause"), [*failures, *doubts, ("passed", "None of the above.")])
