"""Generate the table of counter sources from the presets."""

from simian_army.counters.presets import PRESETS
from tools.docs.tables import DOCS, table

PAGE = DOCS / "reference/counters.md"


def part(_name: str) -> str:
    """The table of sources."""
    rows = []
    for preset in PRESETS.values():
        verdicts = "only fail" if preset.source().can_only_fail else "pass or fail"
        rows.append((f"`{preset.name}`", f"`{preset.metric}`", verdicts, preset.run_with or "not run"))
    return table(("source", "metric", "can", "run with"), rows)
