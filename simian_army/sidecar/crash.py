"""Crash another container from an ephemeral one: ``python -m simian_army.sidecar.crash CONTAINER_ID DEADLINE``.

PID 1 ignores a SIGKILL from its own namespace, but not the one that the kernel sends at the hard CPU limit. A process
of the same user and group may lower that limit without any capability.
"""

import os
import re
import resource
import signal
import sys
import threading
from contextlib import suppress
from pathlib import Path

from simian_army.core.model.kubernetes.crash_program import WAKE_SECONDS, ExitCode
from simian_army.core.util.clock import Clock, SystemClock

_WAKE_EVERY = 0.0002
"""Seconds between signals. The kernel checks the limit only if a timer tick finds the process running."""


def crash(pid: int, container_id: str, deadline: float, clock: Clock, proc: Path = Path("/proc")) -> ExitCode:
    """Make the kernel kill a container's main process, unless the Unix time ``deadline`` has passed.

    In a pod, a successful call never returns, because every process in the namespace dies with PID 1.
    """
    # Runtimes name a container's cgroup after its ID. In a shared or host namespace, PID 1 is in another cgroup.
    if container_id not in re.findall(r"[0-9a-f]{32,}", (proc / f"{pid}/cgroup").read_text()):
        return ExitCode.WRONG_PROCESS

    status = (proc / f"{pid}/status").read_bytes()
    user, group = map(int, re.findall(rb"^[UG]id:\s+(\d+)", status, re.MULTILINE))
    if (user, group) != (os.getuid(), os.getgid()):
        print(f"{user}:{group}")
        return ExitCode.WRONG_USER

    try:
        os.kill(pid, 0)  # set no limit on a process that we could not wake
        if clock.now().timestamp() >= deadline:
            return ExitCode.TOO_LATE
        resource.prlimit(pid, resource.RLIMIT_CPU, (0, 0))
    except PermissionError:
        return ExitCode.NOT_PERMITTED

    with suppress(BaseException):  # whatever happens now, the exit code must show that the limit is set
        _wake(pid, clock)
    return ExitCode.SURVIVED


def _wake(pid: int, clock: Clock) -> None:
    """Send SIGCHLD repeatedly. Most servers handle it, and none takes it as a request to stop."""
    never = threading.Event()
    until = clock.monotonic() + WAKE_SECONDS
    while clock.monotonic() < until:
        os.kill(pid, signal.SIGCHLD)
        clock.wait(never, _WAKE_EVERY)


if __name__ == "__main__":
    sys.exit(crash(1, sys.argv[1], float(sys.argv[2]), SystemClock()))
