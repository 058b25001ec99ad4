"""Generate a section for each weakness from the registry of checks."""

from collections.abc import Iterator
from itertools import groupby
from typing import Any

from simian_army.core.model.resilience.weakness_ids import SPLIT_FROM
from simian_army.features.resilience.registry import all_checks
from simian_army.features.resilience.verdicts.check import Check
from tools.docs.tables import DOCS, table

PAGE = DOCS / "reference/weaknesses.md"


def part(_name: str) -> str:
    """The sections, under a heading for each test."""
    paragraphs = list[str]()
    for test, checks in groupby(all_checks().values(), key=lambda check: check.test):
        paragraphs.append(f"## {test.capitalize()}")
        for check in checks:
            paragraphs += _section(check)
    return "\n\n".join(paragraphs)


def _section(check: Check[Any]) -> Iterator[str]:
    yield f"### {check.id}"
    yield check.why
    yield f"**Evidence:** {check.evidence}."
    yield f"**Fix:** {check.advice}"
    if check.fix_summary:
        yield f"**Patch tried:** {check.fix_summary}."
    if check.settings:
        yield table(("library", "what works"), ((each.library, each.text) for each in check.settings))
    if older := SPLIT_FROM.get(check.id):
        yield f"An exemption of [`{older}`](#{older}) also covers this weakness."
