"""Generate the list of what fails a run from the rules in ``results/verdict/rules.py``."""

from simian_army.results.verdict.rules import FAILURE_RULES
from tools.docs.tables import DOCS

PAGE = DOCS / "reference" / "results.md"


def part(name: str) -> str:
    """Return one item for each rule that finds harm."""
    assert name == "results", name
    return "\n".join(f"- {rule.__doc__}" for rule in FAILURE_RULES)
