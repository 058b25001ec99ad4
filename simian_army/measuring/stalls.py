"""Measure for how long this process could not run, for example because of a CPU limit or a frozen container."""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress

from msgspec import Struct, field

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.threads import start_thread

HEARTBEAT = 0.1  # seconds

SHORTEST = 0.3
"""The shortest gap between heartbeats that is a stall, in seconds. Shorter ones are common on a busy node."""

IDLE_AFTER = 60.0
"""The seconds without a read of the timer after which the heartbeat stops, so that an idle agent stays idle."""


class StallTimer(Struct):
    """Adds up the gaps in a heartbeat, which starts when the timer is read. Thread-safe."""

    clock: Clock
    spawn: Callable[[Callable[[], None]], None] = start_thread
    _total: float = 0.0
    _last_beat: float = 0.0
    _beats_left: int = 0
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def read(self) -> float:
        """Return the total length of the stalls so far, in seconds."""
        with self._lock, suppress(RuntimeError):  # no thread is available, so the next call tries again
            if not self._beats_left:
                self._last_beat = self.clock.monotonic()
                self.spawn(self._beat_until_idle)
            self._beats_left = round(IDLE_AFTER / HEARTBEAT)
            self._beat()  # after a stall, this thread may run before the heartbeat's
        return self._total

    def _beat_until_idle(self) -> None:
        while True:
            self.clock.wait(threading.Event(), HEARTBEAT)
            with self._lock:
                self._beat()
                self._beats_left -= 1
                if not self._beats_left:
                    return

    def _beat(self) -> None:
        now = self.clock.monotonic()
        if now - self._last_beat >= SHORTEST:
            self._total += now - self._last_beat
        self._last_beat = now


STALLS = StallTimer(SystemClock())
"""This process's timer. It uses the system's clock, because a socket's timeout does too."""
