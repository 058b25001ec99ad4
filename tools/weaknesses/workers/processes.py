"""The processes of one experiment, each with its own log."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import psutil

from tools.cluster.process import Part


class Processes:
    """Starts processes whose logs are in ``folder``. Always call ``close``."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._parts: list[Part] = []

    def start(self, name: str, command: Sequence[str], environment: Mapping[str, object], cwd: Path) -> Part:
        """Start a command with exactly this environment."""
        variables = (f"{key}={value}" for key, value in environment.items())
        log = self.folder / f"{len(self._parts):02}-{name}.log"
        part = Part(["/usr/bin/env", "--ignore-environment", f"--chdir={cwd}", *variables, *command], log)
        self._parts.append(part)
        return part

    def close(self) -> None:
        """Kill every process that is still running."""
        for part in reversed(self._parts):
            kill_tree(part)


def kill_tree(part: Part) -> None:
    """Kill a process and its descendants, as in a container. RQ runs its jobs outside the worker's process group."""
    descendants = psutil.Process(part.pid).children(recursive=True) if part.code is None else []
    part.kill()
    for each in descendants:
        with suppress(psutil.NoSuchProcess):
            each.kill()
