"""Build the full application by adding fault injection and crash recovery to the ``Fleet`` from `fleet.py`."""

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import cache, cached_property, partial
from typing import TYPE_CHECKING

from simian_army.agent.approvals import ApprovalWatcher
from simian_army.agent.force_close import ForceClose
from simian_army.agent.temporary_monkeys import monkey_of_held_fault
from simian_army.app.cluster import KUBERNETES, kubernetes_of
from simian_army.app.context import Context
from simian_army.app.fleet import Fleet, build_fleet
from simian_army.app.kubernetes_events import kubernetes_events
from simian_army.app.watchdog import watchdog_client
from simian_army.core.events.event import BY_INJECT
from simian_army.core.model.entities import Fault, Health, Target
from simian_army.core.model.owner_retests import AwaitedFix
from simian_army.core.plugins.optional_methods import survey_of
from simian_army.core.plugins.protocols import ConfiguredMonkey, Platform
from simian_army.core.util.errors import LedgerError
from simian_army.engine.context import CheckContext
from simian_army.engine.early_end import has_opted_in, objection_to
from simian_army.engine.engine import Engine
from simian_army.engine.hold import FaultHolder
from simian_army.engine.in_flight import InFlight
from simian_army.engine.model import CheckedFault, Neighbours
from simian_army.engine.tracker import EvidenceSources
from simian_army.extensions.choice import Extensions
from simian_army.extensions.restarts.plan import with_restarts
from simian_army.platforms.kubernetes.records.annotations import ApprovalAnnotations
from simian_army.recovery.ledger_warnings import WarningWriter
from simian_army.recovery.mark_scan import MarkScan
from simian_army.recovery.orphans import Orphans
from simian_army.recovery.record_scan import RecordScan
from simian_army.recovery.recovery import Recovery
from simian_army.recovery.watchdog.record import SignedRecords
from simian_army.results.fleet.analyses import unblock_closed
from simian_army.results.runs.closures import retested_runs

if TYPE_CHECKING:
    from simian_army.agent.failure_watcher import FailureWatcher
    from simian_army.core.events.event import AuditEvent, Listener, Run
    from simian_army.core.model.kubernetes.pods import PodSource, PodState
    from simian_army.core.model.reasons import Reason
    from simian_army.engine.evidence.real_work import RealWorkWatch
    from simian_army.measuring.request_stream import RequestSource
    from simian_army.platforms.kubernetes.platform import Kubernetes
    from simian_army.recovery.watchdog.store import RecordStore


class App(Fleet, dict=True):
    """A ``Fleet`` extended with the components that inject and revert faults.

    ``engine`` injects faults and tracks them while they are active. ``recovery`` finds the faults that a crash left
    behind, and ``force_close`` records a fault as ended when it cannot be reverted. ``event_writers``
    write the Kubernetes Events for a ledger event, and already receive those of this process.
    """

    engine: Engine
    recovery: Recovery
    force_close: ForceClose
    event_writers: Sequence[Listener]

    @property
    def fault_holder(self) -> FaultHolder:
        """The component that tracks active faults and reverts them when they are due."""
        return self.engine.fault_holder

    def approval_watcher(self, run: str = "") -> ApprovalWatcher:
        """Return the watcher that injects approved faults, for one run or for all runs."""
        kubernetes = kubernetes_of(self.platforms)
        readers = {KUBERNETES: ApprovalAnnotations(kubernetes.client)} if kubernetes else {}
        is_attended = self.context.day_locks.is_attended
        return ApprovalWatcher(self.engine, self.monkeys, readers, is_attended, self._read_awaited_fixes, run)

    @cached_property
    def failures(self) -> FailureWatcher:
        """The watcher of the owners' annotations, whose cache all of this process's tasks share."""
        from simian_army.app.retests import failure_watcher  # `simian inject` starts faster without the forecast

        return failure_watcher(self)

    def _read_awaited_fixes(self) -> tuple[AwaitedFix, ...]:
        return self.failures.read_queue(self.context.clock.now()).awaited_fixes


@contextmanager
def build_app(
    context: Context,
    *,
    dry_run: bool = False,
    start_watchdog: Callable[[], None] | None = None,
    stopping: threading.Event | None = None,
) -> Iterator[App]:
    """Yield a complete ``App`` that can inject and revert faults. This combines ``build_fleet`` and ``add_engine``."""
    with build_fleet(context, dry_run=dry_run, stopping=stopping) as fleet, add_engine(fleet, start_watchdog) as app:
        yield app


@contextmanager
def add_engine(fleet: Fleet, start_watchdog: Callable[[], None] | None = None) -> Iterator[App]:
    """Add the engine to a fleet, so that it can inject faults.

    The watchdog reverts faults if this process dies. Outside a cluster, it is started on demand as a separate
    process. Pass ``start_watchdog`` to start it in another way.

    Raises:
        ConfigError: there is nowhere to store the watchdog's records.
    """
    context = fleet.context
    platforms = fleet.platforms
    engine_context = fleet.engine_context
    monkeys = fleet.monkeys
    event_writers: list[Listener] = []
    with ExitStack() as closing:
        if kubernetes := kubernetes_of(platforms):
            telling = kubernetes_events(context.loaded, kubernetes, context.clock, context.ledger)
            event_writers.append(closing.enter_context(telling))
        context.listeners.extend([*event_writers, partial(_unblock_retested, context)])
        pod_sources = {KUBERNETES: cache(partial(_pod_source, fleet, kubernetes))} if kubernetes else {}
        watchdog = watchdog_client(context, fleet.connected, fleet.stopping, start_watchdog)
        closing.callback(watchdog.stop)
        sources = EvidenceSources(
            health=partial(_health, platforms),
            groups_health=_groups_health(platforms),
            pods=pod_sources,
            checked_pods=partial(_checked_pods, kubernetes),
            caller_traffic=partial(_caller_traffic, fleet, pod_sources),
            journey_traffic=partial(_journey_traffic, fleet),
            real_work=_real_work(fleet, pod_sources),
            has_opted_in=partial(has_opted_in, engine_context, partial(monkey_of_held_fault, monkeys)),
        )
        extensions = Extensions(InFlight())
        objection = partial(objection_to, engine_context, partial(monkey_of_held_fault, monkeys))
        fault_holder = FaultHolder(engine_context, watchdog, objection, sources, extensions.find)
        closing.callback(fault_holder.evidence.pods.close)
        plan = partial(with_restarts, engine_context)
        engine = Engine(engine_context, fault_holder, extensions.in_flight, plan, partial(_list_needs, engine_context))
        recovery = _recovery(context.key, engine, platforms, watchdog.records)
        force_close = ForceClose(fault_holder, platforms)
        yield App(
            context,
            fleet.connected,
            monkeys,
            engine_context,
            fleet.caller_search,
            fleet.counters,
            engine,
            recovery,
            force_close,
            event_writers,
        )


def _unblock_retested(context: Context, event: AuditEvent) -> None:
    """Unblock the failures that an outcome has closed. If the ledger fails now, the leader does so later."""
    if runs := retested_runs(event):
        with suppress(LedgerError):
            unblock_closed(context.ledger, context.event_factory, runs)


def _recovery(key: bytes, engine: Engine, platforms: Mapping[str, Platform], records: RecordStore) -> Recovery:
    """Return the crash recovery component, which finds the faults that a dead process left active."""
    context = engine.context
    fault_holder = engine.fault_holder
    orphans = Orphans(context, fault_holder, WarningWriter(context.ledger, context.event_factory, context.clock))
    record_scan = RecordScan(SignedRecords(key, context.fleet, records, context.clock), orphans)
    return Recovery(context, fault_holder, engine.in_flight, record_scan, MarkScan(platforms, orphans))


def _list_needs(
    context: CheckContext, monkey: ConfiguredMonkey, neighbours: Neighbours, checked: CheckedFault
) -> CheckedFault:
    is_retest = bool(monkey.only_targets)  # it repeats its fault exactly, so it cannot take other options
    if checked.taken or monkey.name != BY_INJECT or is_retest:
        return checked
    from simian_army.forecast.needs import with_needs  # an allowed fault must not wait for this import

    return with_needs(context, monkey, neighbours, checked)


def _checked_pods(kubernetes: Kubernetes | None) -> Mapping[str, PodState]:
    return kubernetes.checked_pods.recent(kubernetes.client.clock.monotonic()) if kubernetes else {}


def _pod_source(fleet: Fleet, kubernetes: Kubernetes) -> PodSource:
    from simian_army.app.callers import pod_source  # loaded after the first injection, not before it

    return pod_source(fleet, kubernetes)


def _caller_traffic(
    fleet: Fleet, sources: Mapping[str, Callable[[], PodSource]], run: Run, fault: Fault
) -> Iterator[RequestSource | Reason]:
    from simian_army.app.callers import caller_traffic

    if kubernetes := kubernetes_of(fleet.platforms):
        yield from caller_traffic(fleet, kubernetes, sources[KUBERNETES](), run, fault)


def _journey_traffic(fleet: Fleet, run: Run, fault: Fault) -> Iterator[RequestSource | Reason]:
    if fleet.context.loaded.settings.journeys:
        from simian_army.app.journey_traffic import journey_traffic

        yield from journey_traffic(fleet, run, fault)


def _real_work(fleet: Fleet, sources: Mapping[str, Callable[[], PodSource]]) -> partial[RealWorkWatch] | None:
    settings = fleet.context.loaded.settings
    if not settings.has_counters:
        return None

    from simian_army.engine.evidence.real_work import FindReadings, RealWorkWatch

    planners: dict[str, FindReadings] = {}
    if (kubernetes := kubernetes_of(fleet.platforms)) and settings.counters:
        from simian_army.app.reading_planner import ReadingPlanner

        planners[KUBERNETES] = ReadingPlanner(fleet, kubernetes, sources[KUBERNETES], fleet.counters()).plan
    if "aws" in fleet.platforms:
        from simian_army.app.balancer_requests import BalancerPlanner

        planners["aws"] = BalancerPlanner.of(fleet).plan
    return partial(
        RealWorkWatch,
        fleet.engine_context,
        lambda run, fault, *more: planners[fault.target.platform](run, fault, *more),
    )


def _health(platforms: Mapping[str, Platform], target: Target) -> Health:
    return platforms[target.platform].health(target)


def _groups_health(platforms: Mapping[str, Platform]) -> Callable[[str, Sequence[str]], Mapping[str, Health]]:
    """Return a function that takes a platform name and group (workload) names, and returns each group's health."""
    surveys = {name: survey_of(platform) for name, platform in platforms.items()}

    def groups_health(platform: str, groups: Sequence[str]) -> Mapping[str, Health]:
        members = [Target(platform, "", "", group, group.partition("/")[0], group, None, {}) for group in groups]
        return surveys[platform](members, floors=False)

    return groups_health
