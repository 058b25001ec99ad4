"""Wait until a condition holds, or fail with a message that names the condition."""

import threading
from collections.abc import Callable

from simian_army.core.util.clock import SystemClock

CLOCK = SystemClock()
BUSY = 60.0
"""Extra seconds to allow on a machine with ten times more load than it can handle.

A delay that a test must distinguish from this has to be longer, or better, be detected without timing.
"""

PATIENT = 480.0
"""The seconds to wait for a series of commands, or for a run whose measuring is prolonged by each stall."""


class NeverError(Exception):
    """A condition did not become true in time. The message names the condition and the timeout."""


def until[T](what: str, ask: Callable[[], T], seconds: float = 60.0, every: float = 0.1) -> T:
    """Poll ``ask`` at the given interval, and return its first truthy result.

    Raises:
        NeverError: there was no truthy result within ``seconds``.
    """
    end = CLOCK.monotonic() + seconds
    while True:
        answer = ask()
        if answer:
            return answer
        if CLOCK.monotonic() > end:
            raise NeverError(f"waited {seconds:.0f} s for {what}; the last answer was {answer!r}")
        pause(every)


def pause(seconds: float) -> None:
    """Sleep for the given number of seconds."""
    CLOCK.wait(threading.Event(), seconds)
