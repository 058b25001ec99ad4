"""The snapshot of the last release's interfaces, and the breaks that are intended."""

from __future__ import annotations

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any

COMMIT = "a079dea73"
INTERFACE = Path(__file__).with_name("interface.json")
JSON_OUTPUT = Path(__file__).with_name("json_output.json")
BREAKS = Path(__file__).with_name("breaks.txt")


def read(snapshot: Path) -> Any:
    return json.loads(snapshot.read_text(encoding="utf-8"))


def assert_only_intended(breaks: Iterable[str]) -> None:
    """Fail unless `breaks.txt` lists each of these lines."""
    intended = BREAKS.read_text(encoding="utf-8").splitlines()
    unintended = [line for line in breaks if line not in intended]
    advice = f"changed since {COMMIT}; if that is intended, add these lines to {BREAKS}:"
    assert not unintended, "\n".join([advice, *unintended])
