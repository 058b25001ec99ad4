"""Set up Kubernetes Events for this process's faults, so that they are visible with kubectl."""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING

from simian_army.app.cluster import kubernetes_of
from simian_army.app.context import actor
from simian_army.core.events.event import AuditEvent, EventFactory, Listener, Phase, Run
from simian_army.core.events.fault_events import intent_data
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.model.entities import Fault
from simian_army.core.model.reasons import Reason
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.clock import Clock
from simian_army.engine.callers import read_references
from simian_army.monitoring.kubernetes_events.message import NEWS
from simian_army.monitoring.kubernetes_events.writer import EventWriter
from simian_army.results.explain.revert_failures import RevertFailure
from simian_army.results.fleet.failure_updates import FailureUpdate, may_close_failures, read_updates
from simian_army.results.runs.view import RunView, view_ended_run
from simian_army.results.runs.view_reader import RunViews

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig
    from simian_army.ledger.ledger import SqlLedger
    from simian_army.platforms.kubernetes.platform import Kubernetes

TOLD = NEWS | {Phase.INTENDED}
"""The fault phases that Kubernetes Events are built from, apart from outcomes."""

type TellRevert = Callable[[Run, Fault, datetime, Reason | RevertFailure], None]
"""A callback that reports an attempt to revert a fault.

It receives the run, the fault, the fault's deadline, and either why the fault was reverted or why the revert failed.
"""


@contextmanager
def kubernetes_events(
    loaded: LoadedConfig, kubernetes: Kubernetes, clock: Clock, ledger: SqlLedger | None = None
) -> Iterator[Listener]:
    """Yield a listener that writes Kubernetes Events about faults. On exit, wait a few seconds for pending Events.

    The listener looks up a run's earlier events and its starter in ``ledger``. Without one, pass every event of the run
    to the listener.
    """
    lock = threading.Lock()
    writers: list[EventWriter] = []

    def read_run(run: str) -> Iterable[AuditEvent]:
        return ledger.query(run=run) if ledger else ()

    def view(events: Sequence[AuditEvent]) -> RunView:
        return RunViews(ledger, clock.now()).of(events) if ledger else view_ended_run(events)

    def updates(event: AuditEvent) -> Iterable[FailureUpdate]:
        return read_updates(ledger, event) if ledger else ()

    def handle(event: AuditEvent) -> None:
        is_about_fault = event.target and event.phase in TOLD
        if not (is_about_fault or may_close_failures(event)):
            return
        with lock:
            if not writers:  # started on the first fault event, because most commands inject no faults
                find_workloads = partial(read_references, kubernetes)
                writer = EventWriter(
                    loaded.settings.fleet, read_run, kubernetes.write_event, clock, find_workloads, view, updates
                )
                writer.start()
                writers.append(writer)
        writers[0].handle(event)

    try:
        yield handle
    finally:
        for writer in writers:
            writer.close()


@contextmanager
def telling_reverts(loaded: LoadedConfig, platforms: Mapping[str, Platform], clock: Clock) -> Iterator[TellRevert]:
    """Yield a function that writes Kubernetes Events for reverts, for use in a process without a ledger."""
    kubernetes = kubernetes_of(platforms)
    if kubernetes is None:
        yield lambda _run, _fault, _deadline, _why: None
        return
    event_factory = EventFactory(clock, actor())
    with kubernetes_events(loaded, kubernetes, clock) as listener:

        def tell(run: Run, fault: Fault, deadline: datetime, why: Reason | RevertFailure) -> None:
            if isinstance(why, RevertFailure):
                phase = Phase.STUCK
                data = why.as_data()
            else:
                phase = Phase.REVERTED
                data = EndData(why=why, detail=why.text)
            listener(event_factory.create(Phase.INTENDED, run, fault.target, intent_data(fault, deadline)))
            listener(event_factory.create(phase, run, fault.target, data))

        yield tell
