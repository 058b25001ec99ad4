"""A user of a real cluster, who has only a kubeconfig, kubectl and this package."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.helm.chart import HOME
from tools.cluster import build
from tools.cluster.plane import Cluster
from tools.cluster.process import Part

PLUGIN = ("simian", "--fleet-namespace", HOME)


@dataclass(frozen=True)
class User:
    """``folder`` is the user's home and working directory."""

    kubeconfig: Path
    folder: Path

    @classmethod
    def create(cls, cluster: Cluster, namespace: str, name: str, parent: Path) -> User:
        """Create a service account without any permissions, and log in with it."""
        folder = parent / name
        folder.mkdir()
        return cls(cluster.kubeconfig_with(folder / "kubeconfig", cluster.service_account(namespace, name)), folder)

    def kubectl(self, *words: str, typed: str = "") -> subprocess.CompletedProcess[str]:
        command = self._command(*words)
        return subprocess.run(command, input=typed, capture_output=True, text=True, timeout=120, check=False)

    def simian(self, *words: str, code: int = 0) -> str:
        """Run ``kubectl simian WORDS``, check its exit code, and return its stdout."""
        done = self.kubectl(*PLUGIN, *words)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout

    @contextmanager
    def start(self, *words: str) -> Iterator[Part]:
        """Run ``kubectl simian WORDS`` in the background."""
        plugin = Part(self._command(*PLUGIN, *words), self.folder / f"{words[0]}.log")
        try:
            yield plugin
        finally:
            plugin.stop()

    def _command(self, *words: str) -> list[str]:
        path = os.pathsep.join([str(build.kubectl().parent), str(Path(sys.executable).parent)])
        environment = [f"PATH={path}", f"HOME={self.folder}", f"KUBECONFIG={self.kubeconfig}"]
        return ["/usr/bin/env", "-i", "-C", str(self.folder), *environment, "kubectl", *words]
