"""The sandbox says which faults it cannot run, instead of listing settings that would not help."""

import tempfile

import pytest

from simian_army.actions.sandbox import open_sandbox
from tools.command import run_simian


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "exit_code"), [("service-latency", 3), ("container-kill", 3), ("pod-evict", 0)])
def test_dry_run_says_if_a_fault_needs_a_real_cluster(monkeypatch, tmp_path, fault, exit_code):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with open_sandbox() as sandbox:
        done = run_simian("inject", fault, "shop/web", "--dry-run", cwd=sandbox.config.parent)

    assert done.returncode == exit_code
    assert ("needs a real cluster" in done.stdout) is bool(exit_code)
    assert "platforms.kubernetes" not in done.stdout
