"""The agent's client for the watchdog, the second process that reverts active faults if the agent dies.

No reversible fault is injected until a running watchdog has acknowledged the fault's record.
"""

import json
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from simian_army.core.events.event import HeldFault
from simian_army.core.model.reasons import Reason
from simian_army.core.util.clock import Clock, wait_until
from simian_army.core.util.errors import STOPPING, Refused
from simian_army.core.util.key_ids import key_id
from simian_army.core.util.printed_commands import simian
from simian_army.recovery.watchdog.heartbeat import HeartbeatReader, HeartbeatWriter
from simian_army.recovery.watchdog.record import Record, record_name, to_text
from simian_army.recovery.watchdog.store import RecordsError, RecordStore
from simian_army.results.explain.revert_failures import RevertFailure

HEARTBEAT_TIMEOUT = 10.0
"""The watchdog is considered dead if it sends no heartbeat for this many seconds.

The agent then reverts all faults, so one late heartbeat must not be enough; they are sent every 1 to 2 s. A longer
timeout would leave faults active for longer without a watchdog.
"""

START_TIMEOUT = 60.0
"""Seconds allowed for a watchdog to start and acknowledge a record. Starting is slow on a busy machine."""

RESTART_INTERVAL = 5.0
"""How many seconds to wait for the watchdog to come up before starting it again."""


@dataclass(slots=True, eq=False, repr=False)
class WatchdogClient:
    """Writes a record of each reversible fault for the watchdog, and checks that the watchdog is alive.

    ``start_watchdog`` starts a watchdog process; in a cluster it does nothing, because the watchdog is a Deployment.
    ``stopping`` is set on shutdown, after which the client does not wait for a watchdog.
    """

    key: bytes
    records: RecordStore
    clock: Clock
    start_watchdog: Callable[[], None]
    stopping: threading.Event = field(default_factory=threading.Event)
    _watchdog: HeartbeatReader = field(init=False)
    _stop: threading.Event = field(default_factory=threading.Event)
    _thread: threading.Thread | None = None
    _error: str = ""

    def __post_init__(self) -> None:
        self._watchdog = HeartbeatReader(self.clock)

    def ready(self) -> None:
        """Ensure that a watchdog is running. Starting it for the first time may take several seconds.

        Raises:
            Refused: no watchdog is running, or this process began to shut down while waiting.
        """
        try:
            self._ensure_running()
        except RecordsError as error:
            raise Refused(f"the watchdog is unavailable: {error}") from error

    def entrust(self, held: HeldFault) -> None:
        """Store the record of a fault, and wait until the watchdog acknowledges it. Call this before injecting.

        Raises:
            Refused: the record was not acknowledged in time, so the fault must not be injected.
        """
        record = _record_of(held)
        try:
            self._ensure_running()
            self.records.put(record.name, to_text(self.key, record))
            self._wait_for_acknowledgement(record.name)
        except RecordsError as error:
            self.release(held)
            raise Refused(f"the watchdog is unavailable: {error}") from error
        except Refused:
            self.release(held)
            raise

    def take_over(self, held: HeldFault) -> None:
        """Ensure that the watchdog has a record of a fault that an earlier process injected.

        This returns without waiting for the watchdog to acknowledge the record. If the watchdog fails to start, the
        agent finds out through ``problem()`` and reverts the fault.
        """
        if not self._thread:
            self.start()
            with suppress(OSError):  # ``problem`` later reports the missing heartbeat
                self.start_watchdog()
        record = _record_of(held)
        with suppress(RecordsError):
            if self.records.get(record.name) is None:
                self.records.put(record.name, to_text(self.key, record))

    def note_postponed(self, held: HeldFault, reason: Reason) -> None:
        """Store why a fault's revert has to wait in its record."""
        with suppress(RecordsError):  # the watchdog stores it too, once the fault's deadline has passed
            self.records.mark_failed(record_name(*held.key), json.dumps(RevertFailure(reason).as_data().data))

    def release(self, held: HeldFault) -> None:
        """Delete the record of a fault that is over."""
        with suppress(RecordsError):  # the watchdog then reverts it once more, which changes nothing
            self.records.delete(record_name(held.run.id, held.fault.target.id))

    def problem(self) -> str:
        """Describe what is wrong with the watchdog, such as a missing heartbeat.

        Return an empty string if the watchdog is healthy, or if this client has not started monitoring it yet.
        """
        if not self._thread:
            return ""
        if self._error:
            return self._error
        if self._watchdog.has_other_key(key_id(self.key)):
            return f"the watchdog for {self.records.place} has a different fleet key"
        if self._watchdog.stopped:
            return f"the watchdog for {self.records.place} has exited"
        if self._watchdog.age() > HEARTBEAT_TIMEOUT:
            return f"the watchdog for {self.records.place} has sent no heartbeat for {self._watchdog.age():.0f} s"
        return ""

    def start(self) -> None:
        """Start exchanging heartbeats with the watchdog. This also happens automatically before the first fault."""
        if self._thread:
            return
        self._watchdog = HeartbeatReader(self.clock)  # its heartbeat timeout starts now
        self._thread = threading.Thread(target=self._exchange_heartbeats, name="watchdog-client", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Notify the watchdog that the agent is shutting down cleanly.

        The watchdog can then exit too, once no fault records are left.
        """
        self._stop.set()
        if self._thread:
            self._thread.join()
            with suppress(RecordsError):
                HeartbeatWriter("agent", self.records, self.clock, key_id(self.key)).write_stopped()

    def _ensure_running(self) -> None:
        self.start()
        if self._is_running():
            return
        self.start_watchdog()
        if not self._wait_until(self._is_running):
            if self._watchdog.has_other_key(key_id(self.key)):
                raise Refused(f"{self.problem()}; restart it and the agent with the same key")
            reason = self.problem() or f"no heartbeat within {START_TIMEOUT:g} s"
            raise Refused(f"no watchdog is running ({reason}); start one with `{simian('watchdog')}`")

    def _is_running(self) -> bool:
        return self._watchdog.alive and not self.problem()

    def _wait_for_acknowledgement(self, name: str) -> None:
        if not self._wait_until(lambda: self._is_acknowledged(name)):
            problem = f"did not acknowledge the fault within {START_TIMEOUT:g} s"
            raise Refused(f"the watchdog for {self.records.place} {problem}")

    def _is_acknowledged(self, name: str) -> bool:
        stored = self.records.get(name)
        return stored is not None and stored.acknowledged

    def _wait_until(self, condition: Callable[[], bool]) -> bool:
        restart_at = self.clock.monotonic() + RESTART_INTERVAL

        def is_done() -> bool:
            nonlocal restart_at
            if self.stopping.is_set() or condition():
                return True
            # A new watchdog exits if the previous one still holds the lock, even if that one is shutting down.
            if self.clock.monotonic() >= restart_at and not self._is_running():
                restart_at = self.clock.monotonic() + RESTART_INTERVAL
                self.start_watchdog()
            return False

        in_time = wait_until(self.clock, is_done, START_TIMEOUT, self.records.poll_interval / 2)
        if self.stopping.is_set():
            raise Refused(STOPPING)
        return in_time

    def _exchange_heartbeats(self) -> None:
        writer = HeartbeatWriter("agent", self.records, self.clock, key_id(self.key))
        while not self._stop.is_set():
            try:
                writer.write_if_due()
                self._watchdog.update(self.records.read_heartbeat("undertaker"))
                self._error = ""
            except RecordsError as error:
                self._error = str(error)
            self.clock.wait(self._stop, self.records.poll_interval * 2)


def _record_of(held: HeldFault) -> Record:
    return Record(held.run, held.fault, held.mark, held.end)
