"""Run a command, and report its time and memory usage."""

import os
import re
import statistics
import subprocess
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from tools.cluster.waiting import CLOCK

_LAUNCHER = """
import resource, subprocess, sys
code = subprocess.call(sys.argv[1:], stdout=sys.stderr)
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
print(usage.ru_maxrss / 1024, usage.ru_utime + usage.ru_stime)
sys.exit(code)
"""


@dataclass(frozen=True, slots=True)
class Cost:
    """An operation's elapsed time, and its process's peak memory in MB and total CPU time."""

    seconds: float
    megabytes: float
    cpu_seconds: float = 0.0


@dataclass(frozen=True, slots=True)
class FinishedProcess:
    """A process's start time and resource usage."""

    start: datetime
    cost: Cost


def run_process(
    command: Sequence[str], environment: dict[str, str], wait: Callable[[], object] | None = None
) -> FinishedProcess:
    """Run a command to completion. A long-running command is terminated when ``wait`` returns.

    The peak memory that the kernel reports for the child is never below this process's own usage.
    """
    start = CLOCK.now()
    begun = CLOCK.monotonic()
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as child:
        if wait:
            try:
                wait()
            finally:
                child.terminate()
        output = child.stdout.read().decode() if child.stdout else ""
        _, status, usage = os.wait4(child.pid, 0)
        child.returncode = os.waitstatus_to_exitcode(status)
    if child.returncode and not wait:
        raise SystemExit(f"{' '.join(command)} exited with code {child.returncode}:\n{output}")
    cost = Cost(CLOCK.monotonic() - begun, usage.ru_maxrss / 1024, usage.ru_utime + usage.ru_stime)
    return FinishedProcess(start, cost)


def run_from_launcher(command: Sequence[str], environment: dict[str, str]) -> Cost:
    """Run a command to completion from a small process, so that its peak memory does not include ours."""
    begun = CLOCK.monotonic()
    launcher = [sys.executable, "-I", "-S", "-c", _LAUNCHER, *command]
    done = subprocess.run(launcher, env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{' '.join(command)} exited with code {done.returncode}:\n{done.stderr}")
    return Cost(CLOCK.monotonic() - begun, *map(float, done.stdout.split()))


def summarise(costs: Sequence[Cost]) -> Cost:
    """Return the median times and the highest peak memory of several runs."""
    return Cost(
        statistics.median(cost.seconds for cost in costs),
        max(cost.megabytes for cost in costs),
        statistics.median(cost.cpu_seconds for cost in costs),
    )


def cpu_seconds(pid: int) -> float:
    """Return the total CPU time of a process's threads."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def megabytes(pid: int, field: str = "VmRSS") -> float:
    """Return a process's current memory usage, or its peak with ``VmHWM``."""
    found = re.search(rf"{field}:\s+(\d+) kB", Path(f"/proc/{pid}/status").read_text())
    return int(found[1]) / 1024 if found else 0.0
