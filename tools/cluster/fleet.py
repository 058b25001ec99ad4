"""A fleet on a real cluster: its configuration and key in a folder, and the commands that use them."""

import json
import os
import re
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tools.cluster.plane import Cluster
from tools.cluster.process import Part
from tools.command import Done, run_simian

KEY = "5b1f0c7d" * 8
SIMIAN = Path(sys.executable).with_name("simian")


@dataclass(frozen=True, slots=True)
class FleetOptions:
    """The settings of a test fleet. ``schedule`` is written as in simian.yaml. ``measures`` allows test requests."""

    namespaces: str = "*"
    schedule: str = "every: 2s"
    dry_run: bool = False
    measures: bool = True


@dataclass(frozen=True, slots=True)
class Fleet:
    """The folder of simian.yaml, and the kubeconfig of the user that the fleet acts as."""

    folder: Path
    kubeconfig: Path

    @property
    def config(self) -> Path:
        """The configuration file."""
        return self.folder / "simian.yaml"

    @property
    def environment(self) -> dict[str, str]:
        """The environment of this process, with KUBECONFIG set."""
        return {**os.environ, "KUBECONFIG": str(self.kubeconfig)}

    def command(self, *words: str) -> list[str]:
        """Return ``simian WORDS -c CONFIG``."""
        return [str(SIMIAN), *words, "-c", str(self.config)]

    def simian(self, *words: str) -> Done:
        """Run a command in this process; the caller looks at the exit code."""
        return run_simian(*words, "-c", str(self.config), cwd=self.folder, KUBECONFIG=str(self.kubeconfig))

    def start(self, *words: str) -> Part:
        """Start a command as a process of its own, the agent if none is named; the caller stops it."""
        words = words or ("run",)
        command = ["/usr/bin/env", f"KUBECONFIG={self.kubeconfig}", *self.command(*words)]
        return Part(command, self.folder / f"{words[0]}.log")

    def events(self, *filters: str) -> list[dict[str, Any]]:
        """Return the events that ``simian audit --json`` prints."""
        done = self.simian("audit", "--json", *filters)
        assert done.returncode == 0, done.stderr
        return [json.loads(line) for line in done.stdout.splitlines()]

    def logs(self) -> str:
        """Return the end of each log."""
        files = [*self.folder.glob("*.log"), *self.folder.glob("*/*.log")]
        return "\n".join(f"== {file.name}\n{file.read_text()[-2000:]}" for file in files)


def stop_command_in(text: str) -> str:
    """Extract the suggested command from text in the cluster, such as the output of `kubectl describe`."""
    found = re.search(r"kubectl annotate .* --overwrite", text)
    assert found, text
    return found[0]


def fleet(cluster: Cluster, folder: Path, options: FleetOptions) -> Fleet:
    """Write the configuration and the key of a fleet that evicts pods of ``cluster``."""
    folder.mkdir(parents=True, exist_ok=True)
    made = Fleet(folder, cluster.kubeconfig)
    unmeasured = "" if options.measures else " traffic: false, callers: false,"
    made.config.write_text(f"""\
fleet: real-ground
dry_run: {str(options.dry_run).lower()}
timezone: UTC
ledger: sqlite:///{folder / "simian.db"}
key: {KEY}
platforms:
  kubernetes: {{context: {cluster.context}, cluster_uid: {cluster.uid}, namespaces: ["{options.namespaces}"]}}
safety:
  budget: {{concurrent: 3, per_day: 100, per_group: 1, max_percent: 34, cooldown: 0s}}
monkeys:
  - {{name: pods, use: chaos, on: kubernetes, schedule: {{{options.schedule}}},{unmeasured}
     with: {{fault: pod-evict, mode: {{fixed: 1}}}}}}
""")
    return made
