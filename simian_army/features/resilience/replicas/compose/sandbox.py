"""The temporary Compose project in which replicas run, and the streams to and from its containers."""

import os
import secrets
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import wait
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue

from simian_army.core.util.threads import in_background
from simian_army.features.resilience.replicas.compose import reaper
from simian_army.features.resilience.replicas.compose.docker import Docker, project_directory
from simian_army.features.resilience.replicas.compose.documents import LABEL

_REMOVAL_LIMIT = 90.0
_FLUSH_LIMIT = 5.0
"""The seconds to wait for the last output of a container that has exited."""


class Sandbox:
    """A project that is removed by ``close``, or when this process dies."""

    def __init__(self, docker: Docker) -> None:
        self.docker = docker
        self.name = f"simian-test-{secrets.token_hex(4)}"
        self.label = f"{LABEL}={self.name}"
        watched, self._lifeline = os.pipe()
        self._reaper = subprocess.Popen(
            [sys.executable, "-I", "-S", reaper.__file__, self.label],
            env=docker.environment,
            stdin=watched,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        os.close(watched)

    def start(self, document: bytes) -> None:
        """Start the container in a Compose file, or raise ``DockerError``."""
        # A secret may come from a variable in .env, which Compose looks for here first, and then in the project.
        folder = Path.cwd() if Path(".env").is_file() else project_directory(self.docker.environment, Path.cwd())
        project = ("--file=-", f"--project-name={self.name}", f"--project-directory={folder}")
        words = (*self.docker.compose, *project, "up", "--detach", "--force-recreate")
        self.docker.run(*words, stdin=document, pass_fds=[self._lifeline])

    def close(self) -> bool:
        """Remove everything, and return whether that succeeded."""
        os.close(self._lifeline)
        with suppress(subprocess.TimeoutExpired):
            return not self._reaper.wait(_REMOVAL_LIMIT)
        return False


class CommandStream:
    """Exchanges lines with a command from ``Docker.follow``. Threads do the I/O, so a hung engine blocks no caller."""

    def __init__(self, process: subprocess.Popen[bytes], receive: Callable[[bytes], object]) -> None:
        self._process = process
        self._unsent = SimpleQueue[str]()
        self._reading = in_background(lambda: self._read(receive))
        in_background(self._write)

    @property
    def has_ended(self) -> bool:
        """True once all the output has been received."""
        return self._reading.done()

    def send(self, line: str) -> None:
        """Write a line to the command's input."""
        self._unsent.put(f"{line}\n")

    def close(self) -> None:
        """Wait briefly for the remaining output, and end the command."""
        wait([self._reading], _FLUSH_LIMIT)
        self._unsent.put("")
        self._process.kill()
        self._process.wait()

    def _read(self, receive: Callable[[bytes], object]) -> None:
        if pipe := self._process.stdout:
            with pipe:
                for line in pipe:
                    receive(line)

    def _write(self) -> None:
        if pipe := self._process.stdin:
            with suppress(OSError), pipe:
                while line := self._unsent.get():
                    pipe.write(line.encode())
                    pipe.flush()
