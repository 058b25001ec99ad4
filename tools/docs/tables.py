"""Generate the tables in docs/ from the code. `make docs` writes them, and a test checks that they are up to date.

A page marks each generated table with a comment, ``<!-- table: NAME -->``. The text around it is not generated.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

DOCS = Path(__file__).parents[2] / "docs"
_TABLE = re.compile(r"(<!-- table: (?P<name>[^>]*?) -->\n)(?P<old>.*?)(?=<!-- end -->)", re.DOTALL)


def names(text: str) -> list[str]:
    """The tables that a page names, in their order."""
    return [found["name"] for found in _TABLE.finditer(text)]


def renewed(text: str, make: Callable[[str], str]) -> str:
    """The page with each of its tables as ``make`` returns it for the table's name."""
    return _TABLE.sub(lambda found: f"{found[1]}{make(found['name'])}\n", text)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A Markdown table."""
    return "\n".join(f"| {' | '.join(_cell(cell) for cell in cells)} |" for cells in (head, ["---"] * len(head), *rows))


def _cell(text: str) -> str:
    return " ".join(text.split()).replace("|", "\\|")
