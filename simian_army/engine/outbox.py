"""Record fault events even while the ledger is down, by buffering them (on disk if possible) and retrying."""

import logging
import threading
from collections.abc import Sequence

from msgspec import Struct, field

from simian_army.core.events.backends import HaltSwitch, Ledger, Spool
from simian_army.core.events.event import AuditEvent, unique_key
from simian_army.core.events.payloads.base import EventData
from simian_army.core.util.errors import AlreadyThere, LedgerError
from simian_army.core.util.values import replace

MAX_WAIT = 0.5
"""Seconds to wait while another thread writes to the ledger. Then new events stay buffered, so a revert never hangs."""

RETRY_EVERY = 0.5
"""Seconds between attempts to write buffered events."""


class Outbox(Struct):
    """Writes events to the ledger, and buffers them while the ledger is unavailable.

    Each event is written once, in order. Events that could not be written immediately are marked as late.

    When ``write`` returns, the events are in the ledger or in the ``spool`` file. If there is no spool, or it cannot be
    written, they are only in memory.
    """

    ledger: Ledger
    spool: Spool | None = None
    _waiting: list[AuditEvent] = field(default_factory=list)
    _waiting_lock: threading.Lock = field(default_factory=threading.Lock)
    _ledger_lock: threading.Lock = field(default_factory=threading.Lock)
    _is_away: bool = False

    @property
    def behind(self) -> bool:
        """True if events from this process or an earlier one are still buffered."""
        return bool(self._waiting) or bool(self.spool and self.spool.waiting())

    def write(self, *events: AuditEvent) -> None:
        """Write the events in one transaction, or buffer them if the ledger is down."""
        if not events:
            return
        # The key lets the ledger recognise an event that is retried because the first response was lost.
        keyed = {key: replace(event, key=key) for event in events if (key := unique_key(event))}
        with self._waiting_lock:
            self._waiting += keyed.values()
        # The caller has faults to revert, so it must not wait long for a slow ledger.
        if not self._is_away and self._ledger_lock.acquire(timeout=MAX_WAIT):
            try:
                if not self._is_away:
                    self._write_waiting()
            finally:
                self._ledger_lock.release()
        if any(event.key in keyed for event in self._waiting):
            self._keep()

    def buffered_keys(self) -> set[str]:
        """Return the keys of the events that this process or an earlier one has yet to write to the ledger."""
        with self._waiting_lock:
            waiting = tuple(self._waiting)
        spooled, _ = self._read_spool()
        return {event.key for event in (*waiting, *spooled)}

    def is_away(self) -> bool:
        """Return True if the ledger was unavailable at the last attempt."""
        return self._is_away

    def ledger_is_away(self) -> None:
        """Stop attempting writes until ``retry`` finds that the ledger is available again."""
        self._is_away = True

    def retry(self) -> None:
        """Write the buffered events, if the ledger is available again."""
        with self._ledger_lock:
            self._write_waiting()
        if self._is_away:
            self._keep()

    def _write_waiting(self) -> None:
        """Write the buffered events to the ledger: first those in the spool file, then those in memory."""
        spooled, size = self._read_spool()
        with self._waiting_lock:
            waiting = tuple(self._waiting)
        try:
            self._append([*spooled, *waiting])
        except LedgerError as error:
            _warn("the ledger is unavailable, so events will be buffered until it recovers", error)
            self._is_away = True
            return
        self._is_away = False
        written = {event.key for event in waiting}
        with self._waiting_lock:
            self._waiting = [event for event in self._waiting if event.key not in written]
        if size:
            self._drop_from_spool(size)

    def _append(self, events: Sequence[AuditEvent]) -> None:
        if not events:
            return
        try:
            self.ledger.append(*events)
        except AlreadyThere:  # some were written before and the response was lost: find them by bisection
            if len(events) > 1:
                half = len(events) // 2
                self._append(events[:half])
                self._append(events[half:])

    def _keep(self) -> None:
        """Move the events that are buffered in memory to the spool file on disk."""
        with self._waiting_lock:
            self._waiting = [_marked_late(event) for event in self._waiting]
            if not (self._waiting and self.spool):
                return
            try:
                self.spool.add(*self._waiting)
            except LedgerError as error:
                _warn("cannot write events to the spool file, so they are buffered only in memory", error)
                return
            self._waiting = []

    def _read_spool(self) -> tuple[Sequence[AuditEvent], int]:
        if not (self.spool and self.spool.waiting()):
            return (), 0
        try:
            return self.spool.read()
        except LedgerError as error:
            _warn("cannot read pending ledger events from the spool file", error)
            return (), 0

    def _drop_from_spool(self, size: int) -> None:
        try:
            if self.spool:
                self.spool.drop(size)
        except LedgerError as error:  # harmless: they are read again, and the ledger recognises their keys
            _warn("spooled events were written to the ledger, but could not be removed from the spool", error)


class LedgerRetries(Struct):
    """Periodically retries writing buffered events to the ledger.

    Each attempt also records any halt (emergency stop) that has been set or lifted in the meantime.
    """

    ledger: Ledger
    halts: HaltSwitch
    outbox: Outbox
    _next: float = 0.0
    _writing: bool = False

    def start(self, now: float) -> bool:
        """Return True if it is time to retry writing to the ledger, and no other retry is running.

        If this returns True, the caller must call ``write_waiting``.
        """
        if self._writing or now < self._next:
            return False
        self._next = now + RETRY_EVERY
        self._writing = True
        return True

    def write_waiting(self) -> None:
        """Try once to write the buffered events and any halt changes to the ledger."""
        try:
            for event in self.halts.new_events():  # first, because a halt may be lifted before the ledger is back
                self.outbox.write(event)
            self.ledger.halted()  # only to test that the ledger responds
            self.outbox.retry()
        except LedgerError:
            self.outbox.ledger_is_away()  # so that reverts do not each have to wait to find out
        finally:
            self._writing = False


def _marked_late(event: AuditEvent) -> AuditEvent:
    data = EventData.of(event) | EventData(is_late=True)
    return replace(event, data=data.data)


def _warn(problem: str, error: LedgerError) -> None:
    logging.getLogger(__name__).warning("%s: %s", problem, error)
