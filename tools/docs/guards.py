"""Generate the table of guards in docs/concepts/safety.md from their class docstrings."""

import re

from simian_army.app.guard_tables import LISTED_GUARDS
from simian_army.cli.plugins import first_paragraph
from tools.docs.tables import DOCS, table

PAGE = DOCS / "concepts/safety.md"
ELSEWHERE = {
    "announced": "#announcements",
    "blackout": "../guides/schedule.md",
    "by-hand": "../guides/inject.md",
    "conformity": "../guides/conformity.md",
    "halt": "../guides/recovery.md#stop-everything",
    "opt-in": "../guides/opt-in.md",
    "probes": "../guides/measure.md",
    "recovery": "../guides/fix-a-failure.md",
    "stuck": "../guides/recovery.md#stuck-faults",
}
"""Where there is more about a guard, if no section on this page has its name."""


def part(name: str) -> str:
    """The only table of that page."""
    assert name == "guards", name
    sections = {title.lower().replace(" ", "-") for title in re.findall(r"^##+ (.*)$", PAGE.read_text(), re.MULTILINE)}
    rows = []
    for guard in LISTED_GUARDS:
        link = f"#{guard.name}" if guard.name in sections else ELSEWHERE.get(str(guard.name))
        summary = first_paragraph(guard)
        assert summary.startswith("Deny faults "), f'start the docstring of {guard.name} with "Deny faults"'
        about = summary.removeprefix("Deny faults ").removesuffix(".")  # continues the column's heading
        rows.append((f"[`{guard.name}`]({link})" if link else f"`{guard.name}`", about))
    return table(("guard", "denies faults"), rows)
