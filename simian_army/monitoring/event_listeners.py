"""Dispatch each event once to its listeners (log, metrics, notifications), isolating them from each other's errors."""

import threading
from collections import OrderedDict
from collections.abc import Sequence

from msgspec import Struct, field

from simian_army.core.events.backends import Spool
from simian_army.core.events.event import AuditEvent, Listener, notify_all
from simian_army.core.util.values import Value

REMEMBERED_EVENTS = 10_000


class OncePerEvent(Struct):
    """Forwards each event to the listeners only once.

    An event that was spooled during a ledger outage arrives twice: once when it is spooled, and again when it is stored
    in the ledger.
    """

    listeners: Sequence[Listener]
    _seen: OrderedDict[object, None] = field(default_factory=OrderedDict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def handle(self, event: AuditEvent) -> None:
        """Forward the event, unless it is a duplicate."""
        if self._is_new(event):
            notify_all(event, self.listeners)

    def _is_new(self, event: AuditEvent) -> bool:
        event_id = event.key or event.seq  # a spooled event has no row yet, and repeated findings share one
        with self._lock:
            new = not event_id or event_id not in self._seen
            self._seen[event_id] = None
            while len(self._seen) > REMEMBERED_EVENTS:
                self._seen.popitem(last=False)
        return new


class NotifyingSpool(Value):
    """A spool that also passes each event to the listeners.

    The spool buffers events during a ledger outage. Without this wrapper, listeners would not receive those events
    until the ledger was available again.
    """

    spool: Spool
    listeners: Sequence[Listener]

    def waiting(self) -> bool:
        """Return True if any events are spooled."""
        return self.spool.waiting()

    def add(self, *events: AuditEvent) -> None:
        """Buffer the events in the spool file, and pass them to the listeners even if that write fails."""
        try:
            self.spool.add(*events)
        finally:
            for event in events:
                notify_all(event, self.listeners)

    def read(self) -> tuple[Sequence[AuditEvent], int]:
        """Return the spooled events, and the size in bytes to pass to ``drop`` once they are in the ledger."""
        return self.spool.read()

    def drop(self, size: int) -> None:
        """Delete the events that ``read`` returned, keeping any that were added later.

        ``size`` must be the size that ``read`` returned with those events.
        """
        self.spool.drop(size)
