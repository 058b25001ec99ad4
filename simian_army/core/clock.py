"""Read the time from this machine's clocks, and from the Date header of server responses."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import Protocol

from simian_army.core.model import ClockReading
from simian_army.core.values import Value, replace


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


FRESH = 30.0
"""How long a response's Date header can be used to estimate the server's current time, in seconds.

This is half of the age that the ``skew`` guard accepts, so that a reading does not expire while a fault is recorded.
"""

_HALF_SECOND = timedelta(milliseconds=500)  # Date is truncated to whole seconds, so the midpoint is the best guess


class ServerDate(Value):
    """A response's Date header, in UTC.

    ``sent`` and ``got`` are the monotonic times at which the request was sent and the response arrived.
    """

    date: datetime
    sent: float
    got: float


def server_date(header: str, sent: float, got: float) -> ServerDate | None:
    """Parse a response's Date header, or return None if it is not a valid date."""
    try:
        date = parsedate_to_datetime(header)
        date = date.replace(tzinfo=UTC) if date.tzinfo is None else date.astimezone(UTC)
    except TypeError, ValueError, OverflowError:  # OverflowError: a twenty-digit year
        return None
    return ServerDate(date, sent, got)


def is_fresh(answer: ServerDate, clock: Clock) -> bool:
    """Return True if the response is recent enough to be used for estimating the server's current time."""
    return clock.monotonic() - answer.got <= FRESH


def read_clocks(answer: ServerDate | None, clock: Clock) -> ClockReading | None:
    """Return the current time on both the server's clock and the local clock, or None if ``answer`` is None.

    The server's clock is estimated as the Date header in ``answer`` plus the monotonic time that has elapsed since the
    response.
    """
    if answer is None:
        return None
    half_round_trip = (answer.got - answer.sent) / 2
    at = clock.monotonic()
    passed = timedelta(seconds=at - answer.sent - half_round_trip)
    age = timedelta(seconds=at - answer.got)
    return ClockReading(answer.date + _HALF_SECOND + passed, clock.now(), timedelta(seconds=half_round_trip), age, at)


def whole_seconds_ahead(reading: ClockReading | None) -> timedelta:
    """Return how far the server's clock is ahead of the local clock, in whole seconds. Latency does not count."""
    if reading is None:
        return timedelta(0)
    lead = reading.theirs - reading.ours - reading.doubt
    return timedelta(seconds=max(0, round(lead.total_seconds())))


def carried_forward(reading: ClockReading, clock: Clock) -> ClockReading:
    """Bring a clock skew measurement up to date without contacting the server again.

    The server's current time is estimated by adding the elapsed monotonic time to ``reading``. The local time is read
    directly, so any adjustment to the local clock shows up in the skew.
    """
    at = clock.monotonic()
    passed = timedelta(seconds=at - reading.at)
    return replace(reading, theirs=reading.theirs + passed, ours=clock.now(), age=reading.age + passed, at=at)
