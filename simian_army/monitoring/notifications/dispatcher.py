"""Decide when an agent works through its recipients' backlogs, and send the events that no backlog can deliver."""

import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from datetime import datetime
from functools import partial

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.threads import PeriodicTask, in_background, run_logged
from simian_army.ledger.head import Head
from simian_army.monitoring.notifications.backlog import Backlog
from simian_army.monitoring.notifications.channel import GRACE, Notifications
from simian_army.monitoring.notifications.positions import Positions

INTERVAL = 1.0  # seconds between two checks for new ledger rows
REMEMBERED_EVENTS = 1000  # per recipient; an event that was sent directly and then forgotten is only sent twice


class Dispatcher(Struct):
    """Delivers each recipient's backlog in a thread of its own, so that a broken recipient delays no other.

    - ``is_responsible``: returns whether this agent should deliver. If two agents do, notifications may arrive twice.
    - ``since``: the last time at which this agent had nothing to deliver. A new recipient gets only later events.
    - ``_backlogs``: None between two terms of responsibility.
    - ``_head``: the newest row that has been seen, by which a loss of rows is recognised.
    """

    notifications: Notifications
    positions: Positions
    is_responsible: Callable[[], bool]
    since: datetime
    _backlogs: list[Backlog] | None = None
    _head: Head | None = None
    _are_recipients_stored: bool = False
    _deliveries: dict[str, Future[None]] = field(default_factory=dict)
    _sent_directly: defaultdict[str, dict[str, list[Future[str]]]] = field(default_factory=partial(defaultdict, dict))
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _is_closing: bool = False
    _is_closed: bool = False

    @contextmanager
    def running(self, clock: Clock, grace: float = GRACE) -> Iterator[None]:
        """Deliver in the background while the ``with`` block runs, and then ``close``."""
        task = PeriodicTask(self, clock, INTERVAL)
        task.start()
        try:
            yield
        finally:
            task.stop()
            self.close(grace)

    def handle(self, event: AuditEvent) -> None:
        """Send an event directly if it is from a dry run, or if the ledger could not store it."""
        if event.dry_run:
            self.notifications.handle(event)
            return
        if event.seq:
            return
        for subscription, notice in self.notifications.compose(event):
            error = Future[str]()
            if event.key:
                self._remember(subscription.recipient, event.key, error)
            subscription.channel.put(notice, error.set_result)

    def delay(self) -> float:
        """Return the age of the oldest notification that is being retried, in seconds; 0 if there is none."""
        now = self._now()
        waiting = filter(None, (backlog.waiting_since for backlog in self._backlogs or ()))
        return (now - min(waiting, default=now)).total_seconds()

    def run_once(self) -> None:
        """Start to deliver each backlog that is due, without waiting for the result."""
        now = self._now()
        if not self._is_on_duty():
            self._backlogs = None
            self.since = now
            return
        with suppress(LedgerError):  # the health check and the metrics report that
            self._start_deliveries()
            self.since = now

    def wait(self, seconds: float) -> None:
        """Wait up to ``seconds`` for the deliveries in progress."""
        wait(list(self._deliveries.values()), seconds)

    def close(self, grace: float = GRACE) -> None:
        """Deliver the last events for up to ``grace`` seconds, and store the positions. The next leader sends the rest.

        An agent that has always stood by does nothing.
        """
        if self._head is None and not self.is_responsible():
            return
        self._is_closing = True  # the lease has already been released
        clock = self.positions.event_factory.clock
        deadline = clock.monotonic() + grace
        self.wait(grace / 2)  # a recipient that hangs must leave time for the others' last events
        self.run_once()
        self.wait(deadline - clock.monotonic())
        self._is_closed = True
        # Otherwise, an event type that is added to `on` would be sent for the rows since the last notification.
        with suppress(LedgerError):
            moved = (backlog for backlog in self._backlogs or () if backlog.passed)
            self.positions.advance({backlog.subscription.recipient: backlog.passed for backlog in moved})

    def _is_on_duty(self) -> bool:
        return not self._is_closed and (self._is_closing or self.is_responsible())

    def _now(self) -> datetime:
        return self.positions.event_factory.clock.now()

    def _remember(self, recipient: str, key: str, error: Future[str]) -> None:
        with self._lock:
            sent = self._sent_directly[recipient]
            sent.setdefault(key, []).append(error)
            if len(sent) > REMEMBERED_EVENTS:
                del sent[next(iter(sent))]

    def _start_deliveries(self) -> None:
        ledger = self.positions.ledger
        head = ledger.head()
        has_lost_rows = self._head and self._head != head and not ledger.has_row(self._head)
        if self._backlogs is None or has_lost_rows:  # after a loss, the positions in memory mean other rows
            self._backlogs = self._read_backlogs(head)
            self._are_recipients_stored = False
        self._head = head

        backlogs = {backlog.subscription.recipient: backlog for backlog in self._backlogs}
        for recipient, backlog in backlogs.items():
            delivery = self._deliveries.get(recipient)
            if (delivery is None or delivery.done()) and backlog.is_due(head.seq):
                self._deliveries[recipient] = in_background(partial(run_logged, backlog.deliver))
        if not self._are_recipients_stored:  # last, because a full ledger must not stop the delivery
            stored = self.positions.read()
            self.positions.advance({name: each.position for name, each in backlogs.items() if name not in stored})
            self.positions.keep_only(backlogs)
            self._are_recipients_stored = True

    def _read_backlogs(self, head: Head) -> list[Backlog]:
        stored = self.positions.read()
        first_new_row = self.positions.ledger.first_seq(self.since) or head.seq + 1
        backlogs = []
        for subscription in self.notifications.subscriptions:
            position = stored.get(subscription.recipient, first_new_row - 1)
            sent = self._sent_directly[subscription.recipient]
            backlog = Backlog(self.notifications.fleet, subscription, self.positions, position, self._is_on_duty, sent)
            backlogs.append(backlog)
        return backlogs
