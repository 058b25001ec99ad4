"""Measure the CPU load during a run, both to pace its jobs and to show whether the machine was overloaded."""

import os
from pathlib import Path
from typing import NamedTuple

from msgspec import Struct

from tools.cluster.waiting import CLOCK

CORES = len(os.sched_getaffinity(0))
INTERVAL = 0.5
PRESSURE = Path("/proc/pressure/cpu")


def runnable_per_core() -> float:
    """Return how many tasks on the whole machine are running or waiting for a core right now, per core."""
    return int(Path("/proc/loadavg").read_text().split()[3].partition("/")[0]) / CORES


class Usage(Struct, frozen=True):
    """The load over a number of seconds."""

    seconds: float
    busy: float
    """The share of the machine's cores that the run used."""
    pressure: float | None
    """The share of the time in which any task on the machine waited for a core, if the kernel measures that."""
    slowest_response: float = 0.0
    """The most seconds that an idle pod took to respond."""


class _Sample(NamedTuple):
    time: float
    used: float
    stalled: float | None


class CpuMeter:
    """The recent CPU usage of a control group, given its file ``cpuacct.usage``."""

    def __init__(self, counter: Path) -> None:
        self._counter = counter
        self._samples = [self._sample()]

    def usage(self, seconds: float) -> Usage:
        """Return the load over about the last ``seconds``."""
        last = self._sample()
        first = next((each for each in reversed(self._samples) if each.time <= last.time - seconds), self._samples[0])
        elapsed = last.time - first.time
        pressure = None if last.stalled is None or first.stalled is None else (last.stalled - first.stalled) / elapsed
        return Usage(elapsed, (last.used - first.used) / elapsed / CORES, pressure)

    def record(self) -> None:
        """Take a sample. Call this every ``INTERVAL``."""
        self._samples.append(self._sample())

    def _sample(self) -> _Sample:
        try:
            stalled = int(PRESSURE.read_text().splitlines()[0].rpartition("total=")[2]) / 1e6
        except OSError:
            stalled = None
        return _Sample(CLOCK.monotonic(), int(self._counter.read_text()) / 1e9, stalled)
