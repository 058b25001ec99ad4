"""Decoders are created at import, because msgspec crashes if two threads prepare the same type concurrently."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

import simian_army

PACKAGE = Path(simian_army.__file__).parent


def unprepared(file: Path) -> Iterator[str]:
    """Yield each type of our own that is given to ``msgspec.json.decode``."""
    for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "msgspec.json.decode":
            yield from (word.value.id for word in node.keywords if isinstance(word.value, ast.Name))


def test_answers_of_platforms_are_read_with_a_decoder_that_is_made_at_import() -> None:
    files = [file for folder in ("platforms", "faults") for file in (PACKAGE / folder).rglob("*.py")]
    assert len(files) > 100
    assert {file.name: found for file in files if (found := list(unprepared(file)))} == {}
