"""The example plug-ins are short, import only the public API, and work."""

import os
import re
import shutil
import subprocess
import sys
from datetime import timedelta
from pathlib import Path
from random import Random
from typing import Any

import pytest

from examples.veterans.veterans import PowerCut, Veterans
from simian_army import Fault, Monkey, Target
from simian_army.testing import FakeClock, FaultHarness, KubernetesWorld

ROOT = Path(__file__).parents[2]
EXAMPLES = ROOT / "examples"


@pytest.mark.parametrize(
    ("file", "lines", "imports"),
    [
        ("cut/cut/__init__.py", 90, {"simian_army"}),
        ("cut/test_cut.py", 10, {"cut", "simian_army.testing"}),
        ("veterans/veterans/__init__.py", 50, {"simian_army"}),
    ],
)
def test_an_example_is_short_and_imports_only_the_public_api(file: str, lines: int, imports: set[str]) -> None:
    text = (EXAMPLES / file).read_text()
    assert len(text.splitlines()) <= lines
    imported = set(re.findall(r"^(?:from|import) (\S+)", text, re.MULTILINE))
    assert {name for name in imported if name.partition(".")[0] not in sys.stdlib_module_names} == imports


@pytest.mark.slow
@pytest.mark.real_date
def test_the_test_of_the_example_fault_passes_outside_this_repository(tmp_path: Path) -> None:
    folder = shutil.copytree(EXAMPLES / "cut", tmp_path / "cut", ignore=shutil.ignore_patterns("__pycache__"))
    packages = tmp_path / "site"
    packages.mkdir()
    (packages / "simian_army").symlink_to(ROOT / "simian_army")
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-c", os.devnull, "--rootdir", folder]
    env = {**os.environ, "PYTHONPATH": f"{folder}{os.pathsep}{packages}", "NO_COLOR": "1"}
    command.append(folder / "test_cut.py")
    result = subprocess.run(command, cwd=folder, env=env, check=False, capture_output=True, text=True, timeout=280)
    assert result.returncode == 0, result.stdout
    assert "17 passed" in result.stdout


def test_the_example_monkey_selects_the_oldest_pod() -> None:
    now = FakeClock().now()
    ages = {"web-1": 3, "web-2": 90, "web-3": 9}
    pods = [
        Target("kubernetes", "pod", f"uid-{name}", name, "shop", "shop/Deployment/web", now - timedelta(days=days), {})
        for name, days in ages.items()
    ]
    monkey: Monkey = Veterans()
    faults: list[Any] = list(monkey.propose(pods, Random("0")))
    assert [fault.target.name for fault in faults] == ["web-2", "web-3", "web-1"]
    assert (monkey.want(pods, Random("0")), monkey.want([], Random("0"))) == (1, 0)


def test_the_fault_of_the_example_monkey_deletes_the_pod() -> None:
    world = KubernetesWorld()
    try:
        harness = FaultHarness(PowerCut, world)
        fault: Fault = harness.prepared()
        assert not harness.seen(fault).holds
        harness.kind().inject(fault, harness.mark(fault))
        assert harness.seen(fault).holds
    finally:
        world.close()
