"""Deliver notifications in background threads, so that the agent never waits for a notifier.

The queues here are in memory. An agent uses them only for what it cannot deliver from the ledger (``dispatcher.py``).
"""

import math
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from queue import SimpleQueue
from typing import NamedTuple

from msgspec import Struct, field

from simian_army.core.events.analyses import is_analysis
from simian_army.core.events.event import AuditEvent, Phase, owners_by_workload
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.events.payloads.runs import AnnouncementData
from simian_army.core.events.request_notes import is_request_note
from simian_army.core.events.severity import continuing_outages, is_bad_outcome, reports_preemption
from simian_army.core.plugins.protocols import FIXED, Notice, Notifier
from simian_army.core.util.clock import Clock
from simian_army.core.util.log import warn
from simian_army.core.util.patterns import is_any_of
from simian_army.core.util.values import Value, replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.monitoring.notifications.delivery import Rejected, Selective
from simian_army.monitoring.notifications.message import (
    caller_notice,
    notice_of,
    outcome_notice,
    owner_notice,
    update_notice,
)
from simian_army.results.base.run_record import MAY_NAME_BYSTANDERS
from simian_army.results.fleet.failure_updates import FailureUpdate, read_updates

MAX_WAITING = 100  # notifications; later ones are dropped, because the first are the most informative
RETRY_DELAYS = (1.0, 5.0, 25.0)  # seconds before each retry; more retries would hold up the rest of the queue
GRACE = 5.0  # seconds to flush a notifier's queue on exit; a hung notifier must not keep the process running
IDLE_WAIT = 60.0  # seconds after which an idle thread checks its queue again
REMEMBERED_FAULTS = 1000  # enough to know at each outcome whether its run has other faults

FOR_CALLERS = frozenset({Phase.INTENDED, Phase.INJECTED, Phase.REVERTED, Phase.CLOSED, Phase.STUCK, Phase.UNKNOWN})
"""The phases of a fault that its callers' owners can subscribe to. They also get JUDGED if their caller failed."""

MAY_NAME_OTHERS = frozenset({Phase.OBSERVED, Phase.NO_EFFECT, Phase.REVERTED, Phase.CLOSED, Phase.UNKNOWN})
"""The phases whose details may name any workload that a fault reached, such as one that failed or opted out."""


class Subscription(Value):
    """One entry in the ``notices`` setting: a notifier and the events that it subscribes to.

    ``phases`` are the event types to send, such as INJECTED. ``owners`` is an optional list of patterns that limits
    notifications to targets with a matching owner. ``is_by_workload``: each failed workload gets its own notification.
    ``recipient`` is the name under which the ledger stores how far its notifications have been delivered.
    """

    channel: Channel
    phases: frozenset[str]
    owners: tuple[str, ...] = ()
    is_by_workload: bool = False
    recipient: str = ""

    @property
    def gets_updates(self) -> bool:
        """True if the notifier may be notified that a failure is closed or still open."""
        return bool(self.owners) or self.is_by_workload or FIXED in self.phases

    def includes(self, event: AuditEvent) -> bool:
        """Return True if the notifier subscribes to this event."""
        return self.hears(event.phase, EventData.of(event).notified_owners)

    def notices_for(self, event: AuditEvent, fleet: str, *, has_other_faults: bool = False) -> Iterator[Notice]:
        """Yield the ``notice_for`` an event, or else one for each failed workload if this notifier needs that."""
        failed = OutcomeData.of(event).to_analyse if self.is_by_workload and event.phase is Phase.JUDGED else ()
        reached = owners_by_workload(event)
        own = [workload for workload in failed if self.hears(event.phase, reached.get(workload, ()))]
        for workload in own:
            yield outcome_notice(_with_owners(event, reached.get(workload, ())), fleet, [workload])
        if not own and (notice := self.notice_for(event, fleet, has_other_faults=has_other_faults)):
            yield notice

    def update_for(self, update: FailureUpdate, fleet: str) -> Notice | None:
        """Return the notification that a failure is closed or still open; None if this notifier does not get it."""
        if not (self.gets_updates and self.hears(update.name, update.owners)):
            return None
        return update_notice(update, fleet, update.owners)

    def notice_for(self, event: AuditEvent, fleet: str, *, has_other_faults: bool = False) -> Notice | None:
        """Return this notifier's notification about an event; None if it does not subscribe to the event.

        An owner's notification names and explains only that owner's workloads.
        """
        target = EventData.of(event).target
        is_included = self.includes(event)
        if not self.owners:
            callers = list(target.caller_owners)
            return notice_of(event, fleet, callers, has_other_faults=has_other_faults) if is_included else None

        reached = owners_by_workload(event)
        own = [workload for workload, owners in reached.items() if self.hears(event.phase, owners)]
        own_callers = [caller for caller in target.caller_owners if caller in own]
        event = self._without_other_owners(event)
        if event.phase is Phase.JUDGED:
            return outcome_notice(event, fleet, own) if _concerns_owner(event, own, is_included=is_included) else None
        if is_included:
            # A pod that crashed may belong to a caller that was not known beforehand.
            involves_others = len(own) < len(reached) or EndData.of(event).why.code in MAY_NAME_BYSTANDERS
            is_private = involves_others and event.phase in MAY_NAME_OTHERS
            return owner_notice(event, fleet, own_callers, with_details=not is_private)
        return caller_notice(event, fleet, own_callers) if own_callers and event.phase in FOR_CALLERS else None

    def hears(self, phase: str, owners: Iterable[str]) -> bool:
        """Return whether this notifier should receive an event of type ``phase`` about a target owned by ``owners``."""
        return phase in self.phases and (not self.owners or is_any_of(owners, self.owners))

    def _without_other_owners(self, event: AuditEvent) -> AuditEvent:
        data = EventData.of(event)
        everyone = set(data.notified_owners).union(*data.target.caller_owners.values())
        return _with_owners(event, sorted(owner for owner in everyone if self.hears(event.phase, [owner])))


def _with_owners(event: AuditEvent, owners: Sequence[str]) -> AuditEvent:
    return replace(event, data=(EventData.of(event) | EventData(owners=owners)).data)


def _concerns_owner(judged: AuditEvent, own: Sequence[str], *, is_included: bool) -> bool:
    """Return True if an outcome is news for the owner of these workloads. ``is_included``: the fault reached one."""
    outages = continuing_outages(judged)
    if any(workload in own for workload in outages):
        return True
    if is_clean_outcome(judged) and (outages or reports_preemption(judged)):  # that harm may be another tenant's
        return False
    return is_included or any(caller in own for caller in OutcomeData.of(judged).failed_callers)


class Notifications(Value):
    """Turns events into notifications, and sends each one to the notifiers that subscribe to it."""

    fleet: str
    subscriptions: Sequence[Subscription]
    _runs_of_faults: deque[str] = field(default_factory=lambda: deque(maxlen=REMEMBERED_FAULTS))

    def start(self) -> None:
        """Start each notifier's sender thread."""
        for subscription in self.subscriptions:
            subscription.channel.start()

    def handle(self, event: AuditEvent) -> None:
        """Queue the notifications for one event without blocking."""
        for subscription, notice in self.compose(event):
            subscription.channel.put(notice)

    def compose(self, event: AuditEvent) -> Iterator[tuple[Subscription, Notice]]:
        """Yield an event's notifications with their subscriptions."""
        news = as_news(event)
        if news is None:
            return
        if is_new_fault(news):
            self._runs_of_faults.append(news.run)
        has_other_faults = news.phase is Phase.JUDGED and self._runs_of_faults.copy().count(news.run) > 1
        for subscription in self.subscriptions:
            for notice in subscription.notices_for(news, self.fleet, has_other_faults=has_other_faults):
                yield subscription, notice

    def handle_updates(self, ledger: SqlLedger, event: AuditEvent) -> None:
        """Queue the notifications for the failures that an event has closed or left open. This may read the ledger."""
        for update in read_updates(ledger, event) if self.subscriptions else ():
            for subscription in self.subscriptions:
                if notice := subscription.update_for(update, self.fleet):
                    subscription.channel.put(notice)

    def hears(self, phase: Phase, owners: Iterable[str]) -> bool:
        """Return whether any notifier would receive an event of type ``phase`` about a target owned by ``owners``."""
        return any(subscription.hears(phase, owners) for subscription in self.subscriptions)

    def tell(self, event: AuditEvent) -> str:
        """Send an announcement, and wait until it is delivered. No attempt is made after its run's start time.

        Return an empty string on success, or else the reason why delivery failed.
        """
        notice = notice_of(event, self.fleet)
        channels = [subscription.channel for subscription in self.subscriptions if subscription.includes(event)]
        seconds_left = (AnnouncementData.of(event).at - event.at).total_seconds()
        results = SimpleQueue[str]()
        for channel in channels:
            channel.put(notice, results.put, seconds_left)
        errors = [results.get() for _ in channels]  # needs no timeout: each channel enforces its own
        return next(filter(None, errors), "" if channels else "no notification channel is configured for this event")

    def close(self, grace: float = GRACE) -> None:
        """Flush and stop each notifier's queue, waiting up to ``grace`` seconds for each."""
        for subscription in self.subscriptions:
            subscription.channel.close(grace)


def as_news(event: AuditEvent) -> AuditEvent | None:
    """Return an event with the phase under which notifiers get it; None if no notifier does."""
    is_uneventful = is_clean_outcome(event) and not (reports_preemption(event) or continuing_outages(event))
    was_sent = event.phase is Phase.ANNOUNCED  # by `tell`
    if is_uneventful or was_sent or is_request_note(event):
        return None
    return replace(event, phase=Phase.ANALYSED) if is_analysis(event) else event


def is_new_fault(event: AuditEvent) -> bool:
    """Return True if the event starts a fault, other than a caller's restart."""
    return event.phase is Phase.INTENDED and not IntentData.of(event).is_restart


def is_clean_outcome(event: AuditEvent) -> bool:
    """Return True if the event reports a fault's outcome, and that outcome is not a failure.

    No notification is sent for such an event, unless an outage continues, or to operators after a preemption.
    """
    return event.phase is Phase.JUDGED and not is_bad_outcome(event)


class QueuedNotice(NamedTuple):
    """A notification to send before its monotonic ``deadline``.

    ``done`` is called with the failure reason, or with an empty string on success.
    """

    notice: Notice
    done: Callable[[str], None]
    deadline: float


class SendFailure(NamedTuple):
    """Why an attempt to send a notification failed, and whether a retry would fail too."""

    reason: str
    is_permanent: bool = False


def _ignore(_error: str) -> None: ...


class Channel(Struct):
    """Sends one notifier's queued notifications from a background thread.

    A notifier call that hangs cannot be stopped. It continues in its own thread, and the notifier is not called again
    until that call returns.

    Args:
        name: the notifier's name in the log.
        count: called with the result of each notification: ``sent``, ``retried``, ``failed`` or ``dropped``.
        mask: removes secrets from an error message.
        timeout: the time limit for one attempt, in seconds.
    """

    name: str
    notifier: Notifier
    clock: Clock
    count: Callable[[str], None]
    mask: Callable[[str], str]
    timeout: float = 10.0
    retry_delays: tuple[float, ...] = RETRY_DELAYS
    _queue: deque[QueuedNotice] = field(default_factory=deque)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _one_call: threading.Lock = field(default_factory=threading.Lock)
    _wake: threading.Event = field(default_factory=threading.Event)
    _closing: threading.Event = field(default_factory=threading.Event)
    _hanging_call: threading.Event | None = None  # set when the call returns
    _thread: threading.Thread | None = None

    def start(self) -> None:
        """Start the sender thread."""
        self._thread = threading.Thread(target=self._run, name=f"notices {self.name}", daemon=True)
        self._thread.start()

    def put(self, notice: Notice, done: Callable[[str], None] = _ignore, within: float = math.inf) -> None:
        """Queue a notification without blocking. Drop it if the queue is full, or once ``within`` seconds have passed.

        ``done`` is called with an empty string once the notification is sent, or else with the reason why it was not.
        """
        if not self.accepts(notice):
            done("")
            return
        with self._lock:
            is_full = len(self._queue) >= MAX_WAITING
            if not is_full:
                self._queue.append(QueuedNotice(notice, done, self.clock.monotonic() + within))
        if is_full:
            self.count("dropped")
            self.warn("notice dropped", notice, f"the queue is full ({MAX_WAITING} notifications)")
            done(f"the queue is full ({MAX_WAITING} notifications)")
        self._wake.set()

    def close(self, grace: float = GRACE) -> None:
        """Try to send each queued notification once, for up to ``grace`` seconds in total. Report any left unsent."""
        self._closing.set()
        self._wake.set()
        if self._thread:
            self._thread.join(grace)
        with self._lock:
            unsent = list(self._queue)
            self._queue.clear()
        for queued in unsent:
            self.give_up(queued.notice, "the agent stopped")
            queued.done("the agent stopped")

    def accepts(self, notice: Notice) -> bool:
        """Return False if the notifier withholds this notification on purpose. It then counts as nothing."""
        return not isinstance(self.notifier, Selective) or self.notifier.accepts(notice)

    def send_once(self, notice: Notice) -> SendFailure | None:
        """Send a notification now, without retries. Return None on success."""
        with self._one_call:
            return self._call_notifier(notice)

    def give_up(self, notice: Notice, reason: str) -> None:
        """Count and log a notification that will not be attempted again."""
        self.count("failed")
        self.warn("notice not sent", notice, reason)

    def warn(self, event: str, notice: Notice, reason: str) -> None:
        """Log a problem with a notification."""
        warn(event, notifier=self.name, title=notice.title, why=reason)

    def _call_notifier(self, notice: Notice) -> SendFailure | None:
        if self._hanging_call and not self._hanging_call.is_set():
            return SendFailure(
                f"the notifier has been stuck on an earlier notification for more than {self.timeout:g} s"
            )
        done = threading.Event()
        failures = list[SendFailure]()

        def call() -> None:
            try:
                self.notifier.send(notice)
            except BaseException as error:  # noqa: BLE001 - a plug-in must not end the agent, not even by sys.exit()
                reason = self.mask(f"{type(error).__name__}: {error}")
                failures.append(SendFailure(reason, is_permanent=isinstance(error, Rejected)))
            finally:
                done.set()

        # Python cannot interrupt a call, so run it in a daemon thread that can be abandoned after the timeout.
        threading.Thread(target=call, name=f"notice {self.name}", daemon=True).start()
        if self.clock.wait(done, self.timeout):
            return failures[0] if failures else None
        self._hanging_call = done
        return SendFailure(f"no response within {self.timeout:g} s")

    def _run(self) -> None:
        while True:
            self._wake.clear()
            while self._queue:
                with self._lock:
                    queued = self._queue.popleft() if self._queue else None
                if queued:
                    queued.done(self._send_with_retries(queued))
            if self._closing.is_set():
                return
            self.clock.wait(self._wake, IDLE_WAIT)

    def _send_with_retries(self, queued: QueuedNotice) -> str:
        failure = self._send_in_time(queued)
        for delay in self.retry_delays:
            if not failure or failure.is_permanent or self.clock.wait(self._closing, delay):
                break
            self.count("retried")
            failure = self._send_in_time(queued)
        if failure:
            self.give_up(queued.notice, failure.reason)
            return failure.reason
        self.count("sent")
        return ""

    def _send_in_time(self, queued: QueuedNotice) -> SendFailure | None:
        if self.clock.monotonic() >= queued.deadline:
            return SendFailure("it could not be delivered before the run that it announces", is_permanent=True)
        return self.send_once(queued.notice)
