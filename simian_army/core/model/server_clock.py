"""Estimate a server's time from the Date header of its responses."""

from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime

from simian_army.core.model.entities import ClockReading
from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value, replace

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
