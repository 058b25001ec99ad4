"""Run a cluster component as a child process that exits when this process does."""

import fcntl
import os
import random
import socket
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path

PORTS = range(12_000, 20_000)
"""Below the ports that `simian test` gives to local services, and those that the kernel gives to connections."""

_reserved = set[int]()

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
    """Return an unused port on 127.0.0.1, and reserve it until this process exits.

    The port is bound only later, so no other call returns it, in this process or another.
    """
    for port in random.sample(PORTS, 200):
        if port in _reserved:
            continue
        with suppress(OSError), socket.socket() as probe:
            fcntl.lockf(_reservations(), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
            _reserved.add(port)
            probe.bind(("127.0.0.1", port))
            return port
    raise OSError(f"no free port in {PORTS} on 127.0.0.1")


@cache
def _reservations() -> int:
    """Open the file in which a lock on byte N reserves port N. Closing it would release all of this process's locks.

    Its path ignores ``TMPDIR``, because processes with different temporary directories still share the ports.
    """
    return os.open(f"/tmp/simian-test-ports-{os.getuid()}", os.O_CREAT | os.O_WRONLY, 0o600)
