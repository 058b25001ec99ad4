"""Run a cluster component as a child process that exits when this process does."""

from __future__ import annotations

import os
import random
import socket
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

# The kernel kills the part when its parent exits for any reason. The setting survives exec.
DIE_WITH_PARENT = """
import ctypes, os, sys
ctypes.CDLL(None).prctl(1, 9)
if os.getppid() != int(sys.argv[1]):
    sys.exit("its parent is gone")
os.execv(sys.argv[2], sys.argv[2:])
"""


class PartDiedError(Exception):
    """A cluster component exited unexpectedly. The message includes the end of its log."""


class Part:
    """One running child, in a session of its own so that Ctrl-C reaches us alone and we stop it in order.

    ``fds`` are the open files that it is handed. Start it in a thread that lives as long as the part is needed: the
    kernel watches that thread.
    """

    def __init__(self, command: Sequence[str], log: Path, fds: Sequence[int] = ()) -> None:
        self.log = log
        words = [sys.executable, "-I", "-S", "-c", DIE_WITH_PARENT, str(os.getpid()), *command]
        none = subprocess.DEVNULL
        place = log.parent
        with log.open("ab") as out:
            self._child = subprocess.Popen(
                words, stdin=none, stdout=out, stderr=out, cwd=place, start_new_session=True, pass_fds=fds
            )
        self.pid = self._child.pid

    @property
    def code(self) -> int | None:
        """The exit code, negative when a signal ended it; None while it runs."""
        return self._child.poll()

    def check(self) -> None:
        """Raise PartDiedError, with the last lines of its log, if it has ended."""
        if self.code is not None:
            tail = "\n".join(self.log.read_text(errors="replace").splitlines()[-8:])
            raise PartDiedError(f"{self.log.stem} ended with {self.code}:\n{tail}")

    def ask_to_stop(self) -> None:
        """Send SIGTERM, without waiting."""
        if self.code is None:
            self._child.terminate()

    def kill(self) -> None:
        """End it as a crash would; returns when it is gone."""
        self._child.kill()
        self._child.wait()

    def stop(self) -> None:
        """Send SIGTERM, and SIGKILL after half a minute; returns when it is gone."""
        self.ask_to_stop()
        try:
            self._child.wait(30)
        except subprocess.TimeoutExpired:
            self.kill()


def free_port() -> int:
    """Return a port on 127.0.0.1 that nobody listens on.

    It is below the range that the kernel hands out to outgoing connections, and each worker has a range of its own: a
    port that is free now is bound only later.
    """
    worker = os.environ.get("PYTEST_XDIST_WORKER", "").removeprefix("gw")
    first = 20_000 + 1000 * (int(worker) % 9 + 1 if worker.isdigit() else 0)
    for port in random.sample(range(first, first + 1000), 200):
        with suppress(OSError), socket.socket() as probe:
            probe.bind(("127.0.0.1", port))
            return port
    raise OSError(f"no free port above {first} on 127.0.0.1")
