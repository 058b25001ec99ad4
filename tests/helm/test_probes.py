"""The chart's probes start ``simian health`` only if the process has no recent heartbeat."""

import subprocess
import sys

import pytest

from simian_army.core.util.clock import SystemClock
from simian_army.core.util.values import replace
from simian_army.monitoring.health import AgentStatus, HealthFiles, HeartbeatFile
from tests.helm.chart import of_kind

HEALTHY = AgentStatus(lambda: 10.0, lambda: 0.0, lambda: False, dict)
CONFIG = "-c /etc/simian-army/simian.yaml"


@pytest.fixture
def probe(helm, tmp_path):
    """Run a probe with ``tmp_path`` as its /tmp, and return the arguments with which it started ``simian``, if any."""
    simian = tmp_path / "simian"
    simian.write_text('#!/bin/sh\necho "$@"; exit 1')
    simian.chmod(0o755)
    pods = [deployment["spec"]["template"]["spec"] for deployment in of_kind(helm.template({}), "Deployment")]
    containers = {pod["containers"][0]["name"]: pod["containers"][0] for pod in pods}
    assert {"name": "SIMIAN_HEALTH_DIR", "value": "/tmp"} in containers["agent"]["env"]

    def run(container, kind):
        _, *words = containers[container][f"{kind}Probe"]["exec"]["command"]
        command = [sys.executable, *(word.removeprefix("/tmp/") for word in words)]
        done = subprocess.run(
            command, cwd=tmp_path, env={"PATH": tmp_path}, capture_output=True, text=True, check=False
        )
        assert done.returncode == bool(done.stdout), done.stderr
        return done.stdout.strip()

    return run


def test_agents_probes_follow_its_health(probe, tmp_path):
    assert probe("agent", "startup") == f"health {CONFIG}"

    HealthFiles(tmp_path, HEALTHY, SystemClock()).run_once()
    assert probe("agent", "startup") == probe("agent", "readiness") == ""

    HealthFiles(tmp_path, replace(HEALTHY, ledger_trouble=lambda: "refused"), SystemClock()).run_once()
    assert probe("agent", "liveness") == ""
    assert probe("agent", "readiness") == f"health --ready {CONFIG}"


@pytest.mark.parametrize("age", [30, -3600], ids=["stale", "before a reboot"])
def test_only_a_recent_heartbeat_passes(probe, tmp_path, age):
    HeartbeatFile(tmp_path / "beat", SystemClock())()
    assert probe("watchdog", "liveness") == ""
    (tmp_path / "beat").write_text(str(SystemClock().monotonic() - age))
    assert probe("watchdog", "liveness") == "health --beat beat"
