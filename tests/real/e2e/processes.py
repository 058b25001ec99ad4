"""Find the processes that are running in a directory."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tools.cluster.waiting import until

IDLE = 30.0
"""Seconds within which a watchdog notices that its agent has ended in order, and ends too."""


def processes(folder: Path, command: str = "") -> list[int]:
    """Return the ids of processes whose arguments name the folder or a file in it, and the command if given."""
    found = set()
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            words = file.read_bytes().decode(errors="replace").split("\0")
            if any(word.startswith(str(folder)) for word in words) and (not command or command in words):
                found.add(int(file.parent.name))
    return sorted(found - {os.getpid()})


@contextmanager
def no_process_stays(folder: Path) -> Iterator[None]:
    """Fail if a process that works in the folder is left soon after the ``with``, and end it."""
    try:
        yield
        until("every process to end", lambda: not processes(folder), IDLE)
    finally:
        for pid in processes(folder):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
