"""The program between ``simian`` and the command under test, which kills the command's descendants when either ends.

Its input is a ``Launch``, followed by the numbers of the signals to send. The kernel closes that pipe however
``simian`` ends, even by SIGKILL. Its output is a ``Start``, the Unix time at which each signal was sent, and an
``Exit``. Each message is one line of JSON.
"""

import ctypes
import json
import os
import resource
import select
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.features.resilience.replicas.local.tree import MARKER, ProcessTree

_PR_SET_CHILD_SUBREAPER = 36
_TRACK_EVERY = 0.5
"""The seconds between searches for descendants, if orphans are not adopted. Each one reads the whole process table."""


class Launch(NamedTuple):
    """The command to start. Without a ``marker`` for its environment, the supervisor adopts orphans (Linux only).

    ``open_files`` is the command's soft limit on file descriptors.
    """

    words: Sequence[str]
    environment: Mapping[str, str]
    marker: str
    open_files: int


class Start(NamedTuple):
    """The command's PID, or the number of the error that kept it from starting."""

    pid: int
    errno: int = 0


class Exit(NamedTuple):
    """How a process ended, at the Unix time ``at``: with an exit ``code``, or by a ``signal`` (otherwise 0).

    ``survivors`` has the PIDs of the descendants that were still running, and have been killed.
    """

    at: float
    code: int
    signal: int = 0
    survivors: Sequence[int] = ()

    def __str__(self) -> str:
        return f"was ended by signal {self.signal}" if self.signal else f"exited with code {self.code}"


def main() -> None:
    """Run one command, and leave none of its descendants behind."""
    launch = Launch(*json.loads(sys.stdin.buffer.readline()))
    environment = dict(launch.environment)
    if launch.marker:
        environment[MARKER] = launch.marker
    else:
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (launch.open_files, hard_limit))
    tree = ProcessTree(os.getpid(), launch.marker)
    clock = SystemClock()
    wakeups = _catch_signals()
    try:
        command = subprocess.Popen(
            launch.words, env=environment, stdin=subprocess.DEVNULL, stdout=sys.stderr, process_group=0
        )
    except OSError as error:
        _report(Start(0, error.errno or 0))
        return
    try:
        _report(Start(command.pid))
        code = _supervise(command.pid, wakeups, tree if launch.marker else None, clock)
        ended = clock.now().timestamp()
    finally:
        survivors = tree.kill(clock)
        _reap()
    _report(Exit(ended, code, 0, survivors) if code >= 0 else Exit(ended, 128 - code, -code, survivors))


def _catch_signals() -> int:
    """Survive the signals that are meant for ``simian``. Return a pipe that becomes readable when a child exits."""
    readable, writable = os.pipe()
    os.set_blocking(writable, False)
    signal.set_wakeup_fd(writable)
    for number in (signal.SIGCHLD, signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT):
        signal.signal(number, lambda *_: None)  # the command would inherit SIG_IGN
    return readable


def _supervise(pid: int, wakeups: int, tracked: ProcessTree | None, clock: Clock) -> int:
    """Forward signals until the command exits or the input ends. Return the exit code, or the negated signal."""
    requests = sys.stdin.fileno()
    while (code := _reap().get(pid)) is None:
        if tracked:
            tracked.members()
        readable, _, _ = select.select([requests, wakeups], [], [], _TRACK_EVERY)
        if wakeups in readable:
            os.read(wakeups, select.PIPE_BUF)
        if requests in readable:
            numbers = os.read(requests, select.PIPE_BUF).split()
            if not numbers:
                return -signal.SIGKILL
            for number in numbers:
                sent = clock.now().timestamp()  # first, because the woken command may take over this core
                with suppress(OSError):  # the command runs as another user
                    os.kill(pid, int(number))  # the PID cannot be reused before we have reaped it
                _report(sent)
    return code


def _reap() -> dict[int, int]:
    """Return the exit codes of the children that have ended, by PID."""
    codes = {}
    with suppress(ChildProcessError):
        while True:
            pid, status = os.waitpid(-1, os.WNOHANG)
            if not pid:
                break
            codes[pid] = os.waitstatus_to_exitcode(status)
    return codes


def _report(message: Start | float | Exit) -> None:
    with suppress(BrokenPipeError):
        os.write(sys.stdout.fileno(), f"{json.dumps(message)}\n".encode())


if __name__ == "__main__":
    main()
