"""An operator's machine: it has the plug-in and a fake kubectl, but neither the fleet's configuration nor its ledger."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tools.cluster.waiting import BUSY
from tools.command import Done

PLUGIN = str(Path(sys.executable).with_name("kubectl-simian"))
PLUGIN_MODULE = "simian_army.cli.kubectl.main"
ADA = "ada@example.com (kubectl, self-declared)"

CURRENT_AGENT = "from simian_army.cli import main; main()"
AGENT_WITH_POLICY = (
    "from simian_army.platforms.kubernetes.rights import operator_policy as policy; "
    f"policy.IN_CLUSTER = 'here'; policy.TIMEOUT = policy.TIMEOUT_TO_STOP = {BUSY}; {CURRENT_AGENT}"
)
"""An agent that checks the operators' policy in the shop's cluster, and waits for a busy machine."""


def agent_pod(name: str, *, is_running: bool = True, is_ready: bool = True, release: str = "army") -> dict[str, Any]:
    container = {"name": "agent", "state": {"running" if is_running else "waiting": {}}}
    status = {"containerStatuses": [container], "conditions": [{"type": "Ready", "status": str(is_ready)}]}
    return {"metadata": {"name": name, "labels": {"app.kubernetes.io/instance": release}}, "status": status}


@dataclass
class Laptop:
    """``folder`` is the operator's working directory, and ``cluster_file`` describes the fake kubectl's cluster."""

    folder: Path
    cluster_file: Path

    def set_cluster(self, **facts: Any) -> None:
        self.cluster_file.write_text(json.dumps(json.loads(self.cluster_file.read_text()) | facts))

    def set_chart_config(self, text: str) -> None:
        self.set_cluster(configmaps=[{"data": {"simian.yaml": text}}])

    def calls(self, verb: str = "") -> list[list[str]]:
        """Return the arguments of each call of kubectl, optionally only those with this verb."""
        log = Path(json.loads(self.cluster_file.read_text())["log"])
        calls = map(json.loads, log.read_text().splitlines())
        return [words for words in calls if not verb or verb in words]

    def write_day(self, *steps: str) -> None:
        (self.folder / "day.yaml").write_text(f"name: a day\nsteps: [{', '.join(steps)}]\n")

    def run(self, *words: str, typed: str = "") -> Done:
        """Run ``kubectl simian --context prod WORDS``."""
        with self.start(*words) as process:
            stdout, stderr = process.communicate(typed, BUSY)
        return Done(process.returncode, stdout, stderr)

    @contextmanager
    def start(self, *words: str) -> Iterator[subprocess.Popen[str]]:
        """Start the plug-in as the leader of a process group, as a shell does."""
        pipe = subprocess.PIPE
        command = [PLUGIN, "--context", "prod", *words]
        with subprocess.Popen(
            command, cwd=self.folder, stdin=pipe, stdout=pipe, stderr=pipe, text=True, start_new_session=True
        ) as process:
            try:
                yield process
            finally:
                process.kill()


def flat(text: str) -> str:
    return " ".join(text.split())
