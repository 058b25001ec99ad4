"""Write and read the heartbeats that the agent and the watchdog use to monitor each other.

Heartbeats are stored in the same place as the watchdog's fault records.
"""

from contextlib import suppress
from datetime import datetime, timedelta
from itertools import count

from msgspec import Struct, field

from simian_army.core.util.clock import Clock
from simian_army.recovery.watchdog.store import RecordStore, Role

INTERVAL = 1.0
"""The minimum time between heartbeats, in seconds.

Heartbeats are written less often if the watchdog's record store has a long polling interval.
"""

CLOCK_TOLERANCE = timedelta(seconds=5)
"""The tolerated clock skew between two machines, the same as in the ``skew`` guard."""

STOPPED = "gone"
"""The last heartbeat that a process writes when it shuts down cleanly.

Do not change this string: it is stored, and other processes read it.
"""


class HeartbeatWriter(Struct):
    """Writes this process's heartbeats. Each has a timestamp, a counter that makes it unique, and the key's ID."""

    role: Role
    records: RecordStore
    clock: Clock
    key_id: str
    _numbers: count[int] = field(default_factory=count)
    _next: float = 0.0

    def write_if_due(self) -> None:
        """Write a heartbeat if one is due.

        Raises:
            RecordsError: the heartbeat could not be written.
        """
        now = self.clock.monotonic()
        if now >= self._next:
            self._next = now + max(INTERVAL, self.records.poll_interval * 4)
            heartbeat = f"{self.clock.now().isoformat()} {next(self._numbers)} {self.key_id}"
            self.records.write_heartbeat(self.role, heartbeat)

    def write_stopped(self) -> None:
        """Record that this process is shutting down cleanly.

        Raises:
            RecordsError: the heartbeat could not be written.
        """
        self.records.write_heartbeat(self.role, STOPPED)


class HeartbeatReader(Struct):
    """Tracks the time since a monitored process (the agent or the watchdog) last wrote a heartbeat.

    Elapsed time is measured with the local monotonic clock, because the other process's clock may be wrong.
    """

    clock: Clock
    _last: str = ""
    _key_id: str = ""
    _changed_at: float | None = None
    _started_at: float = 0.0

    def __post_init__(self) -> None:
        self._started_at = self.clock.monotonic()

    def update(self, heartbeat: str) -> None:
        """Record the heartbeat that was just read from the store, and note the time if it has changed."""
        if heartbeat and heartbeat != self._last:
            # The first heartbeat proves nothing: the process that wrote it may have died long ago.
            self._changed_at = self.clock.monotonic() if self._last else self._changed_at
            self._last = heartbeat
            if heartbeat != STOPPED:
                self._key_id = "".join(heartbeat.split()[2:3])

    def has_other_key(self, key_id: str) -> bool:
        """Return whether the monitored process is known to have another fleet key than the one with this ID."""
        return self._key_id not in ("", key_id)

    @property
    def stopped(self) -> bool:
        """True if we saw the monitored process shut down cleanly."""
        return self._last == STOPPED and self._changed_at is not None

    @property
    def alive(self) -> bool:
        """True if we have seen a new heartbeat from the monitored process, and it has not reported a shutdown."""
        return self._changed_at is not None and not self.stopped

    def age(self) -> float:
        """Return the seconds since the monitored process's heartbeat last changed, or since this reader was created."""
        return self.clock.monotonic() - (self._started_at if self._changed_at is None else self._changed_at)


def latest_heartbeat(records: RecordStore) -> datetime | None:
    """Return the time of the latest heartbeat from the agent or the watchdog, or None if there is none.

    Callers compare it with the current time to detect that the system clock was set back.

    Raises:
        RecordsError: the heartbeats cannot be read.
    """
    times = (time_of(records.read_heartbeat("agent")), time_of(records.read_heartbeat("undertaker")))
    return max(filter(None, times), default=None)


def time_of(heartbeat: str) -> datetime | None:
    """Return when a heartbeat was written; None if there is none, or if the process shut down cleanly."""
    with suppress(ValueError):
        time = datetime.fromisoformat(heartbeat.partition(" ")[0])
        return time if time.tzinfo else None
    return None
