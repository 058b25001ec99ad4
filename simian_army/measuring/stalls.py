"""Measure for how long this process could not run, for example because of a CPU limit or a frozen container."""

import threading
from collections.abc import Callable
from contextlib import suppress

from msgspec import Struct, field

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.threads import start_thread

HEARTBEAT = 0.05  # seconds

JITTER = 0.03
"""The seconds by which a heartbeat may be late in a healthy process. Longer delays add up, as under a CPU limit."""

IDLE_AFTER = 60.0
"""The seconds without a read of the timer after which the heartbeat stops, so that an idle agent stays idle."""


class StallTimer(Struct):
    """Adds up the delays of a heartbeat, which starts when the timer is read. Thread-safe.

    Only the heartbeat counts as a sign of life. In a starved process, some thread runs often while each waits long.
    """

    clock: Clock
    spawn: Callable[[Callable[[], None]], None] = start_thread
    _total: float = 0.0
    _last_beat: float = 0.0
    _beats_left: int = 0
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def read(self) -> float:
        """Return the total length of the stalls so far, in seconds."""
        with self._lock:
            with suppress(RuntimeError):  # no thread is available, so the next call tries again
                if not self._beats_left:
                    self._last_beat = self.clock.monotonic()
                    self.spawn(self._beat_until_idle)
                self._beats_left = round(IDLE_AFTER / HEARTBEAT)
            return self._total + self._delay()  # after a stall, this thread may run before the heartbeat's

    def _beat_until_idle(self) -> None:
        while True:
            self.clock.wait(threading.Event(), HEARTBEAT)
            with self._lock:
                self._total += self._delay()
                self._last_beat = self.clock.monotonic()
                self._beats_left -= 1
                if not self._beats_left:
                    return

    def _delay(self) -> float:
        """Return the seconds by which the next heartbeat is overdue."""
        delay = self.clock.monotonic() - self._last_beat - HEARTBEAT
        return delay if delay >= JITTER else 0.0


STALLS = StallTimer(SystemClock())
"""This process's timer. It uses the system's clock, because a socket's timeout does too."""
