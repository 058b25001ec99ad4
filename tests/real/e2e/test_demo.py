"""The first commands that a new user runs: the demo, ``init`` and ``--help``."""

import os
import re
import shlex
import subprocess
import sys
from importlib.metadata import version
from pathlib import Path

import pytest

from tests.real.e2e.processes import no_process_stays
from tools.command import run_simian

pytestmark = pytest.mark.slow
SIMIAN = str(Path(sys.executable).with_name("simian"))


@pytest.fixture(scope="module")
def demo(tmp_path_factory: pytest.TempPathFactory) -> str:
    """What the demo prints where no shell finds ``simian`` and no cluster is known. No process of it stays."""
    folder = tmp_path_factory.mktemp("demo")
    env = {**os.environ, "PATH": "/usr/bin:/bin", "KUBECONFIG": "/nowhere/at/all", "TMPDIR": str(folder)}
    with no_process_stays(folder):
        return subprocess.run(
            [SIMIAN, "demo", "--aws"], cwd=folder, env=env, stdout=subprocess.PIPE, text=True, check=True, timeout=250
        ).stdout


def test_the_demo_shows_faults_reverts_a_denial_and_a_complete_log_on_one_screen(demo: str) -> None:
    for words in (
        "(drops-requests-on-shutdown)",
        "fix tried   ",
        "kubelet is simulated",
        "evicted     shop/web-",
        "denied      quorum: ",
        "cordoned    node-",
        "after       a request through proxy",
        "shop/web: no readiness probe",
        "stopped     123456789012/",
        "step 2 (POST /order) returned 200",
        "events are intact",
    ):
        assert words in demo, demo
    assert demo.count("   reverted  ") == 3
    assert len(demo.splitlines()) <= 55


def test_the_demo_shows_a_failed_run_with_its_cause(demo: str) -> None:
    failure = " ".join(demo.partition("Meanwhile")[2].split())
    assert "FAILED shop/orders did not recover" in failure
    assert "example.invalid/orders:1" in failure.partition(" cause ")[2]


def test_the_commands_that_the_demo_prints_work_and_reach_no_cluster(demo: str, tmp_path: Path) -> None:
    lines = demo.replace("\\\n", "").splitlines()
    commands = [shlex.split(line) for line in lines if line.startswith(f"   {SIMIAN} ")]
    assert [command[1] for command in commands] == ["audit", "sandbox", "init"]
    assert "kubectl" not in demo
    done = run_simian(*commands[0][1:], cwd=tmp_path, KUBECONFIG="/nowhere/at/all")  # test_sandbox.py runs the second
    assert done.returncode == 0, done.stderr


def test_the_demo_shows_the_three_monkeys_before_the_test(demo: str) -> None:
    positions = [
        demo.index(name) for name in ("chaos monkey", "latency monkey", "conformity monkey", "resilience test")
    ]
    assert positions == sorted(positions)


def test_init_writes_a_dry_run_and_a_secret_key_and_overwrites_nothing(tmp_path: Path) -> None:
    assert run_simian("init", cwd=tmp_path).returncode == 0
    config = tmp_path / "simian.yaml"
    assert "dry_run: true" in config.read_text()
    assert (tmp_path / "simian.key").stat().st_mode & 0o777 == 0o600
    again = run_simian("init", cwd=tmp_path)
    assert (again.returncode, "already exists" in again.stderr) == (2, True)

    config.write_text(config.read_text().replace("{cron:", "{crn:"))
    mistake = run_simian("plan", cwd=tmp_path)
    assert mistake.returncode == 2
    assert "monkeys[0].schedule.crn: unknown key; did you mean cron?" in mistake.stderr


def test_help_lists_the_commands_and_the_version_is_that_of_the_package(tmp_path: Path) -> None:
    assert "gameday" in run_simian("--help", cwd=tmp_path).stdout
    assert run_simian("--version", cwd=tmp_path).stdout == f"simian-army {version('simian-army')}\n"


def test_the_guide_pictures_the_failure_that_the_demo_shows(demo: str) -> None:
    guide = Path(__file__).parents[3] / "docs/guides/fix-a-failure.md"
    (picture,) = re.findall(r"!\[(.*?)\]", guide.read_text())
    for phrase in ("shop/orders did not recover", "could not pull its image"):
        assert phrase in picture
        assert phrase in " ".join(demo.split())
