"""Generate the table of weaknesses, and a section for each, from the registry of checks."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from simian_army.core.model.resilience.weakness_ids import SPLIT_FROM
from simian_army.features.resilience.registry import all_checks
from simian_army.features.resilience.verdicts.check import Check
from tools.docs.tables import DOCS, table

PAGE = DOCS / "reference/weaknesses.md"


def part(name: str) -> str:
    """The overview, or the sections."""
    checks = all_checks().values()
    if name == "overview":
        rows = ((check.test, f"[`{check.id}`](#{check.id})", check.fix_summary) for check in checks)
        return table(("test", "weakness", "fix that is tried"), rows)
    return "\n\n".join(paragraph for check in checks for paragraph in _section(check))


def _section(check: Check[Any]) -> Iterator[str]:
    yield f"## {check.id}"
    yield check.why
    yield f"**Evidence:** {check.evidence}."
    yield f"**Fix:** {check.advice}"
    if check.settings:
        yield table(("library", "what works"), ((each.library, each.text) for each in check.settings))
    if older := SPLIT_FROM.get(check.id):
        yield f"An exemption of [`{older}`](#{older}) also covers this weakness."
