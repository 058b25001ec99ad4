"""Start a command under a supervisor, so that none of its descendants outlives it or us."""

import errno
import json
import os
import resource
import secrets
import signal
import subprocess
import sys
from concurrent.futures import wait
from contextlib import suppress
from pathlib import Path
from typing import IO, cast

from simian_army.core.util.clock import Clock
from simian_army.core.util.threads import in_background
from simian_army.features.resilience.replicas.local import supervisor
from simian_army.features.resilience.replicas.local.addresses import Command
from simian_army.features.resilience.replicas.local.supervisor import Exit, Launch, Start
from simian_army.features.resilience.replicas.local.tree import KILL_LIMIT, ProcessTree

LAST_LINES = 15
_LAST_BYTES = 4096
_START_LIMIT = 60.0
"""The seconds that the supervisor may take to start. It needs a fraction of one, unless the machine is overloaded."""

_ENOUGH_FILES = 10_240
"""A replica's waiting requests take about 100 descriptors. macOS allows 256 by default, and at most this many."""

_USERS_FILE_LIMIT, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
"""Commands keep the limit that they would have in the user's shell."""


def raise_file_limit() -> None:
    """Let this process hold the requests and the proxied connections of several replicas."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = _ENOUGH_FILES if hard == resource.RLIM_INFINITY else min(_ENOUGH_FILES, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        with suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


class Process:
    """A running command, whose output is appended to a file. Call ``kill`` in any case afterwards.

    When the process exits, its descendants are killed, as the rest of a container is. They have no terminal, so Ctrl-C
    does not reach them. ``adopts_orphans`` is the surest way to find them, but only Linux supports it.

    ``signalled`` is the Unix time at which the first signal was delivered, or 0 until then.

    Raises:
        OSError: the command cannot be started.
    """

    def __init__(
        self, command: Command, output: Path, clock: Clock, *, adopts_orphans: bool = sys.platform == "linux"
    ) -> None:
        self._output = output
        self._clock = clock
        self.signalled = 0.0
        with output.open("ab") as file:
            self._first_byte = file.tell()
            self._supervisor = subprocess.Popen(
                [sys.executable, "-P", "-m", supervisor.__name__],  # -P: import nothing from the user's project
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=file,
                start_new_session=True,
            )
        self._requests = cast(IO[bytes], self._supervisor.stdin)
        self._reports = cast(IO[bytes], self._supervisor.stdout)
        marker = "" if adopts_orphans else secrets.token_hex(16)
        self.tree = ProcessTree(self._supervisor.pid, marker)
        launch = Launch(command.words, dict(command.environment), marker, _USERS_FILE_LIMIT)
        self._start = in_background(lambda: self._launch(launch))
        self._exit = in_background(self._wait_for_exit)
        try:
            self.pid = self._start.result(_START_LIMIT)
        except OSError:
            self.kill()
            raise

    @property
    def exit(self) -> Exit | None:
        """How the process ended, or None while it or a descendant is running."""
        return self._exit.result() if self._exit.done() else None

    def send(self, number: int) -> None:
        """Send a signal to the started process only, unless it has exited."""
        self._request(number)

    def kill(self, after: float = 0.0) -> None:
        """Kill the process and its descendants, unless they are gone within ``after`` seconds."""
        wait([self._exit], after)
        with suppress(BrokenPipeError):
            self._requests.close()
        wait([self._exit], 2 * KILL_LIMIT)

    def last_lines(self) -> list[str]:
        """Return the end of the process's output."""
        with suppress(OSError), self._output.open("rb") as file:
            file.seek(max(self._first_byte, self._output.stat().st_size - _LAST_BYTES))
            return file.read(_LAST_BYTES).decode(errors="replace").splitlines()[-LAST_LINES:]
        return []

    def _request(self, message: Launch | int) -> None:
        if not self._requests.closed:
            with suppress(BrokenPipeError):
                self._requests.write(f"{json.dumps(message)}\n".encode())
                self._requests.flush()

    def _launch(self, launch: Launch) -> int:
        self._request(launch)
        line = self._reports.readline()
        start = Start(*json.loads(line)) if line else Start(0, errno.ECHILD)
        if not start.pid:
            raise OSError(start.errno, os.strerror(start.errno))
        return start.pid

    def _wait_for_exit(self) -> Exit:
        wait([self._start])
        end = None
        with self._reports:
            for report in map(json.loads, self._reports):
                if not isinstance(report, float):
                    end = Exit(*report)
                    break
                self.signalled = self.signalled or report
        self._supervisor.wait()
        if end:
            return end
        # The supervisor itself was killed.
        return Exit(self._clock.now().timestamp(), 128 + signal.SIGKILL, signal.SIGKILL, self.tree.kill(self._clock))
