"""Generate the lists of conformance checks in docs/guides/plug-ins.md from their docstrings."""

from __future__ import annotations

from simian_army.testing import CHECKS
from tools.docs.tables import DOCS

PAGE = DOCS / "guides/plug-ins.md"


def part(name: str) -> str:
    """Return the checks, grouped by the faults that they apply to."""
    assert name == "checks", name
    groups: dict[str, list[str]] = {}
    for check in CHECKS:
        groups.setdefault(_for(check), []).append(f"- `{check.name}`: {' '.join((check.run.__doc__ or '').split())}")
    return "\n\n".join(f"For {faults}:\n\n" + "\n".join(items) for faults, items in groups.items()) + "\n"


def _for(check: object) -> str:
    if getattr(check, "many", False):
        return "faults with `revert_all`"
    return "held faults" if getattr(check, "held", False) else "all faults"
