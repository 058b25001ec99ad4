"""Read the time from this machine's clocks, and wait for it to pass."""

import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Protocol


class Clock(Protocol):
    """An interface for reading the current time and waiting with a timeout."""

    def now(self) -> datetime:
        """Return the wall-clock time as an aware UTC datetime."""
        ...

    def monotonic(self) -> float:
        """Return monotonic seconds since an arbitrary start."""
        ...

    def wait(self, event: threading.Event, seconds: float) -> bool:
        """Wait up to ``seconds`` for ``event``, and return whether it is set."""
        ...


class SystemClock:
    """The real system clock."""

    def now(self) -> datetime:
        """Return the wall-clock time as an aware UTC datetime."""
        return datetime.now(UTC)  # noqa: TID251 - only here

    def monotonic(self) -> float:
        """Return the monotonic time, in seconds since an arbitrary reference point."""
        return time.monotonic()  # noqa: TID251 - only here

    def wait(self, event: threading.Event, seconds: float) -> bool:
        """Wait up to ``seconds`` for ``event``, and return whether it is set."""
        return event.wait(max(0.0, seconds))


def wait_until(clock: Clock, condition: Callable[[], bool], seconds: float, every: float = 0.2) -> bool:
    """Poll the condition until it is true. Return False if ``seconds`` pass first."""
    deadline = clock.monotonic() + seconds
    never = threading.Event()
    while not condition():
        if clock.monotonic() > deadline:
            return False
        clock.wait(never, every)
    return True
