"""The snapshot of the last release's interfaces, the intended breaks, and the release's own files."""

import json
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

from tools.cluster.waiting import BUSY

COMMIT = "a079dea73"
INTERFACE = Path(__file__).with_name("interface.json")
JSON_OUTPUT = Path(__file__).with_name("json_output.json")
BREAKS = Path(__file__).with_name("breaks.txt")
REPOSITORY = Path(__file__).parents[2]

TYPER_PATCHES = {
    "simian_army/cli/kubectl/arguments.py": ('parameter.type.name != "path"', "not parameter.type_descriptor.is_path"),
    "simian_army/cli/common/config_option.py": (
        "option.multiple = True",
        "option.multiple = True; old = option.type_descriptor; option.type_descriptor = type(old)(list[Path], list[Path], old.parameter_info)",
    ),
}
"""The release's code runs with today's libraries, and these two lines use internals that Typer has since changed."""


def read(snapshot: Path) -> Any:
    return json.loads(snapshot.read_text(encoding="utf-8"))


def assert_only_intended(breaks: Iterable[str]) -> None:
    """Fail unless `breaks.txt` lists each of these lines."""
    intended = BREAKS.read_text(encoding="utf-8").splitlines()
    unintended = [line for line in breaks if line not in intended]
    advice = f"changed since {COMMIT}; if that is intended, add these lines to {BREAKS}:"
    assert not unintended, "\n".join([advice, *unintended])


def released_source(folder: Path) -> Path:
    """Extract the release's Python package below ``folder``, and return the directory to import it from."""
    source = _extract(folder / "release", "simian_army", "monkeys", "scheduler", "safety", "config")
    for name, (old, new) in TYPER_PATCHES.items():
        file = source / name
        file.write_text(file.read_text().replace(old, new))
    return source


def released_chart(folder: Path) -> Path:
    """Extract the release's Helm chart below ``folder``, and return its directory."""
    return _extract(folder / "release", "helm") / "helm/simian-army"


def released_tree(folder: Path) -> Path:
    """Extract all files of the release below ``folder``, and return their directory."""
    return _extract(folder / "release")


def _extract(folder: Path, *paths: str) -> Path:
    command = ["git", "-C", str(REPOSITORY), "archive", COMMIT, *paths]
    archive = subprocess.run(command, capture_output=True, check=False, timeout=BUSY)
    if archive.returncode:
        pytest.skip(f"this checkout lacks the commit {COMMIT}")
    folder.mkdir(exist_ok=True)
    subprocess.run(["tar", "-x", "-C", str(folder)], input=archive.stdout, check=True, timeout=BUSY)
    return folder
