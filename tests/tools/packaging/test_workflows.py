"""The GitHub workflows pin their actions, have minimal permissions, and pass the usual linters."""

import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from tools.cluster import build
from tools.packaging import project
from tools.packaging.project import HOME, run

FOLDER = HOME / ".github/workflows"
FILES = {file.stem: file for file in FOLDER.glob("*.yml")}
ACTION = HOME / "action.yml"
PAGES = sorted([*(HOME / "docs").rglob("*.md"), *(HOME / "examples").rglob("*.yaml")])
PYTHON_TARGETS = ["lint", "site", "test", "test-slow", "test-crash"]
REAL_TARGETS = ["test-real", "test-install"]
CI_TARGETS = [*PYTHON_TARGETS, *REAL_TARGETS, "programs", "test-lowest", "test-newest"]
OURS = ("uses: ./", "uses: OWNER/simian-army@")


def jobs(name: str) -> dict[str, Any]:
    found: dict[str, Any] = yaml.safe_load(FILES[name].read_text())["jobs"]
    return found


def commands(name: str) -> list[str]:
    """Return the commands of a job in the test workflow that always run, and whose failure fails the workflow."""
    job = jobs("test")[name]
    steps = [step for step in job["steps"] if not {"if", "continue-on-error"} & {*job, *step}]
    return [step["run"] for step in steps if "run" in step]


def test_each_action_is_pinned_by_digest_and_says_its_version() -> None:
    files = (*FILES.values(), ACTION, *PAGES)
    used = [line for file in files for line in file.read_text().splitlines() if "uses: " in line]
    others = {line.partition("uses: ")[2] for line in used if not any(ours in line for ours in OURS)}
    assert [one for one in others if not re.fullmatch(r"[\w/-]+@[0-9a-f]{40} # v\d+\.\d+\.\d+", one)] == []
    assert len({one.partition("@")[0] for one in others}) == len(others) > 0, "two versions of one action"


def test_every_push_runs_the_linters_and_the_tests() -> None:
    assert commands("test") == ["make test"]
    assert commands("suite") == ['make "$TARGET"']
    assert {"test", *jobs("test")["suite"]["strategy"]["matrix"]["target"]} == {*PYTHON_TARGETS, "test-lowest"}
    assert [command.split()[-1] for command in commands("real")] == ["test-real"]


@pytest.mark.skipif(sys.platform != "linux", reason=".ci/run needs Linux")
@pytest.mark.parametrize("failing", ["", *CI_TARGETS])
def test_ci_runs_every_target_and_fails_with_any(tmp_path: Path, failing: str) -> None:
    make = tmp_path / "make"
    make.write_text(f'#!/bin/sh\necho "$2" >> "{tmp_path}/targets"\ntest "$2" != "{failing}"\n')
    make.chmod(0o755)
    environment = {**os.environ, "PATH": f"{tmp_path}{os.pathsep}{os.environ['PATH']}"}
    result = subprocess.run([HOME / ".ci/run"], env=environment, capture_output=True, timeout=60, check=False)
    assert sorted((tmp_path / "targets").read_text().split()) == sorted([".venv/.ready", *CI_TARGETS])
    assert result.returncode == (1 if failing else 0)


def test_the_makefile_has_the_targets_that_ci_runs() -> None:
    targets = re.findall(r"^([\w-]+):", (HOME / "Makefile").read_text(), re.MULTILINE)
    assert set(CI_TARGETS) <= set(targets)


def test_help_lists_a_dozen_targets_and_points_to_the_rest() -> None:
    short, full = (run("make", "--no-print-directory", target) for target in ("help", "help-all"))
    everyday, every = (set(re.findall(r"^  ([a-z-]+) ", text, re.MULTILINE)) for text in (short, full))
    assert {"demo", "quick", "test"} <= everyday < every
    assert len(everyday) <= 12
    assert "make help-all" in short


def test_every_supported_python_is_tested() -> None:
    job = jobs("test")["test"]
    first, after = re.findall(r"3\.(\d+)", project.about()["requires-python"])
    assert job["strategy"]["matrix"]["python"] == [f"3.{minor}" for minor in range(int(first), int(after))]


def test_only_jobs_that_run_nothing_of_the_repository_may_write() -> None:
    for name in FILES:
        assert yaml.safe_load(FILES[name].read_text())["permissions"] == {}
        for job in jobs(name).values():
            checks_out = any("actions/checkout@" in step.get("uses", "") for step in job["steps"])
            assert (job["permissions"] == {"contents": "read"}) is checks_out


@pytest.mark.slow
def test_zizmor_finds_nothing() -> None:
    run(Path(sys.executable).with_name("zizmor"), "--offline", "--persona=pedantic", FOLDER, ACTION)


@pytest.mark.real  # it installs the linter
def test_actionlint_finds_nothing() -> None:
    run(build.actionlint(), *FILES.values())
