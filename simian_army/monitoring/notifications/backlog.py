"""Deliver one recipient's notifications from the ledger, in order and at least once."""

import logging
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import suppress
from datetime import datetime, timedelta

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.plugins.protocols import Notice
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.log import info
from simian_army.monitoring.notifications.channel import Subscription, as_news, is_new_fault
from simian_army.monitoring.notifications.outdated import is_outdated
from simian_army.monitoring.notifications.positions import Positions
from simian_army.results.fleet.failure_updates import read_updates

MAX_AGE = timedelta(days=1)
"""How long after its event a notification is abandoned. Until then, it holds up the recipient's later ones."""

RETRY_DELAYS = (1.0, 5.0, 15.0)
"""Seconds from the start of one attempt to the next. The last one repeats, and must stay below the promised 20 s."""

MAX_UNSAVED_ROWS = 1000
"""The most rows to pass without storing the position. After a crash, the next leader reads them again."""


class Backlog(Struct):
    """The notifications that one recipient has not yet accepted, during one term of this agent's leadership.

    - ``position``: the last ledger row that the recipient no longer needs.
    - ``is_on_duty``: returns False once another agent should continue.
    - ``sent_directly``: for each event that was sent while the ledger was unavailable, by its key, the error of each
      notification. An empty one means success.
    - ``waiting_since``: the time of the event whose notification is being retried, if there is one.
    - ``passed``: the last row that this backlog has passed, apart from those that store positions.
    - ``_is_late``: the backlog is catching up after a takeover or an outage, so what it reports may have ended.
    - ``_finished``: the notifications of the row after ``position`` that need no further attempt.
    """

    fleet: str
    subscription: Subscription
    positions: Positions
    position: int
    is_on_duty: Callable[[], bool]
    sent_directly: Mapping[str, Sequence[Future[str]]]
    waiting_since: datetime | None = None
    passed: int = 0
    _is_late: bool = True
    _finished: list[Notice] = field(default_factory=list)
    _failures: int = 0
    _next_attempt: float = -math.inf

    def is_due(self, newest: int) -> bool:
        """Return True if the ledger, whose last row is ``newest``, has new rows, and no retry has to wait."""
        if newest <= self.position:
            self._is_late = False
            return False
        return self.subscription.channel.clock.monotonic() >= self._next_attempt

    def deliver(self) -> None:
        """Send notifications until none is left, or one has to be retried later."""
        ledger = self.positions.ledger
        try:
            saved = self.positions.read().get(self.subscription.recipient, 0)
            self.position = max(self.position, saved)  # the previous leader may have been finishing its work
            for row in ledger.read({}, after=self.position):
                if not self._deliver_row(row):
                    self._is_late = True
                    return
                self.position = row.seq
                if row.phase is not Phase.NOTIFIED:
                    self.passed = row.seq
                if self._finished or self.passed - saved > MAX_UNSAVED_ROWS:
                    saved = row.seq
                    self._save()
                self._finished.clear()
                self.waiting_since = None
        except LedgerError:  # the health check and the metrics report that
            self._is_late = True
        else:
            self._is_late = False

    def _save(self) -> None:
        with suppress(LedgerError):  # a full or locked ledger may cause duplicates, but must not stop the delivery
            self.positions.advance({self.subscription.recipient: self.position})

    def _deliver_row(self, row: AuditEvent) -> bool:
        """Send a row's notifications. Return False if one has to wait."""
        errors = self.sent_directly.get(row.key, ())
        if not all(error.done() for error in errors):
            return False
        was_sent = bool(errors) and not any(error.result() for error in errors)
        for notice in self._notices_of(row, only_updates=was_sent):
            if notice in self._finished:
                continue
            if not (self.is_on_duty() and self._deliver_notice(notice, row)):
                return False
            self._finished.append(notice)
            self._failures = 0
        return True

    def _deliver_notice(self, notice: Notice, row: AuditEvent) -> bool:
        """Send, drop or abandon a notification. Return False if it has to be retried."""
        channel = self.subscription.channel
        now = self.positions.event_factory.clock.now()
        if self._is_late and is_outdated(self.positions.ledger, row, now):
            info("outdated notification dropped", notifier=channel.name, title=notice.title)
            return True
        if now - row.at > MAX_AGE:
            channel.give_up(notice, "it could not be delivered within a day")
            return True

        started = channel.clock.monotonic()
        if self._failures:
            channel.count("retried")
        failure = channel.send_once(notice)
        if failure is None:
            channel.count("sent")
            return True
        if failure.is_permanent:
            channel.give_up(notice, failure.reason)
            return True

        if not self._failures:
            channel.warn("notification delayed; retrying for up to a day", notice, failure.reason)
        self._next_attempt = started + RETRY_DELAYS[min(self._failures, len(RETRY_DELAYS) - 1)]
        self._failures += 1
        self.waiting_since = row.at
        return False

    def _notices_of(self, row: AuditEvent, *, only_updates: bool) -> list[Notice]:
        if row.dry_run:  # an agent sends those of its own dry runs directly, and ignores other processes'
            return []
        try:
            notices = [*(() if only_updates else self._news_of(row)), *self._updates_of(row)]
            return list(filter(self.subscription.channel.accepts, notices))
        except LedgerError:
            raise
        except Exception:  # one damaged event must not hold up all later ones
            logging.getLogger(__name__).exception("cannot compose the notification for event %s", row.seq)
            self.subscription.channel.count("failed")
            return []

    def _news_of(self, row: AuditEvent) -> Iterator[Notice]:
        ledger = self.positions.ledger
        subscription = self.subscription
        events = ledger.with_all_findings([row]) if Phase.FOUND in subscription.phases else [row]
        for event in filter(None, map(as_news, events)):
            if event.phase in subscription.phases:
                yield from subscription.notices_for(event, self.fleet, has_other_faults=self._has_other_faults(event))

    def _updates_of(self, row: AuditEvent) -> Iterator[Notice]:
        for update in read_updates(self.positions.ledger, row) if self.subscription.gets_updates else ():
            if notice := self.subscription.update_for(update, self.fleet):
                yield notice

    def _has_other_faults(self, event: AuditEvent) -> bool:
        if event.phase is not Phase.JUDGED or not event.run:
            return False
        intents = self.positions.ledger.query(run=event.run, phase=Phase.INTENDED)
        return sum(is_new_fault(intent) and intent.seq < event.seq for intent in intents) > 1
