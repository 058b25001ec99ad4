"""Write Kubernetes Events about faults in a background thread, to avoid delaying injections and reverts."""

import threading
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from itertools import chain

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent
from simian_army.core.plugins.ports.kubernetes import ObjectEvent
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Forbidden, Gone, LedgerError, Refused
from simian_army.core.util.grouping import group_by
from simian_army.core.util.log import warn
from simian_army.monitoring.kubernetes_events.message import (
    FindWorkloads,
    events_of_failures,
    events_of_run,
    events_of_updates,
)
from simian_army.results.fleet.failure_updates import FailureUpdate
from simian_army.results.runs.view import RunView, view_ended_run

MOST_WAITING = 10_000  # queued ledger events; beyond this, the oldest are dropped
GATHER = 1.0  # seconds for which updates are batched: a run may affect many pods of one workload
RETRY_EVERY = 10.0  # seconds between attempts to read an unavailable ledger
IDLE_WAIT = 60.0  # seconds after which an idle thread checks its queue again
GRACE = 5.0  # seconds to flush pending Events on exit


class EventWriter(Struct):
    """Writes Kubernetes Events about faults. Failed writes are not retried.

    Writes that the API server rejects are logged only once per namespace.

    ``read_run`` returns a run's ledger events so far, and ``view`` the view of a run with these events. ``write``
    writes one Event, or raises ``SimianError``. ``read_updates`` returns what an event did to earlier failures.
    """

    fleet: str
    read_run: Callable[[str], Iterable[AuditEvent]]
    write: Callable[[ObjectEvent], None]
    clock: Clock
    find_workloads: FindWorkloads
    view: Callable[[Sequence[AuditEvent]], RunView] = view_ended_run
    read_updates: Callable[[AuditEvent], Iterable[FailureUpdate]] = lambda _: ()
    _queue: deque[AuditEvent] = field(default_factory=lambda: deque(maxlen=MOST_WAITING))
    _written: deque[str] = field(default_factory=lambda: deque(maxlen=1000))
    _refused: set[str] = field(default_factory=set)  # namespaces, each of which is logged once
    _wake: threading.Event = field(default_factory=threading.Event)
    _closing: threading.Event = field(default_factory=threading.Event)
    _thread: threading.Thread | None = None

    def start(self) -> None:
        """Start the writer thread."""
        self._thread = threading.Thread(target=self._run, name="kubernetes events", daemon=True)
        self._thread.start()

    def handle(self, event: AuditEvent) -> None:
        """Queue a ledger event about a fault, without blocking."""
        self._queue.append(event)
        self._wake.set()

    def close(self, grace: float = GRACE) -> None:
        """Wait up to ``grace`` seconds for pending Events to be written, then stop."""
        self._closing.set()
        self._wake.set()
        if self._thread:
            self._thread.join(grace)

    def _run(self) -> None:
        while self._queue or not self._closing.is_set():
            self.clock.wait(self._wake, IDLE_WAIT)
            self.clock.wait(self._closing, GATHER)
            self._wake.clear()
            new = [self._queue.popleft() for _ in range(len(self._queue))]
            try:
                self._tell(new)
            except LedgerError:  # the remaining details for an Event come from the ledger
                if self._closing.is_set():
                    return
                self._queue.extendleft(reversed(new))
                self.clock.wait(self._closing, RETRY_EVERY)
                self._wake.set()
            except Exception as error:  # noqa: BLE001 - the thread must survive, so that it can write later Events
                warn("cannot write Kubernetes Events", why=f"{type(error).__name__}: {error}")

    def _tell(self, new: Sequence[AuditEvent]) -> None:
        """Write Kubernetes Events for new ledger events, stopping at the first request that gets no response."""
        runs = group_by(new, lambda event: event.run)
        for run, news in runs.items():
            known = list(self.read_run(run))
            numbers = {event.seq for event in known}
            # Spooled events that are not in the ledger yet.
            waiting = [event for event in news if event.seq not in numbers]
            events = [*known, *waiting]
            failures = events_of_failures(self.fleet, events, news, self.find_workloads)
            updates = chain.from_iterable(map(self.read_updates, news))
            changes = events_of_updates(self.fleet, events, updates, self.find_workloads)
            for object_event in chain(events_of_run(self.fleet, self.view(events), news), failures, changes):
                if object_event.name not in self._written:
                    self._written.append(object_event.name)
                    self._write(object_event)

    def _write(self, event: ObjectEvent) -> None:
        try:
            self.write(event)
        except (Forbidden, Gone, Refused) as error:  # writes to other namespaces may still succeed
            if event.about.namespace not in self._refused:
                warn("cannot write Kubernetes Events", namespace=event.about.namespace, why=str(error))
            self._refused.add(event.about.namespace)
