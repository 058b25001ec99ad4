"""Build the components that select and check faults: platforms, fault kinds, monkeys and guards.

Read-only commands need only these components; `build.py` adds the ones that inject faults.

`build_fleet` creates each component after its dependencies. The exception is `Interruption`, which is created before
the `HaltReader` that it needs, and receives the reader afterwards.
"""

import math
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import cache, partial
from typing import TYPE_CHECKING, cast

from simian_army.agent.findings import FindingsPublisher
from simian_army.app.blackouts import blackout_guard, is_blackout
from simian_army.app.cluster import KUBERNETES, kubernetes_of
from simian_army.app.components import Fleet as Fleet  # noqa: PLC0414 - exported with build_fleet
from simian_army.app.context import Context, fleet_seed
from simian_army.app.guards import GuardInputs, all_guards
from simian_army.app.halt_sources import halt_reader
from simian_army.app.limits import due_after, stage_tracker
from simian_army.app.monkeys import load_monkeys, pacing_of
from simian_army.app.platforms import ConnectedPlatforms, connect, load_faults
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model import marks
from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.kubernetes.pods import Callers
from simian_army.core.model.spared_days import stop_command
from simian_army.core.plugins.protocols import ConfiguredMonkey, Platform
from simian_army.core.util.values import replace
from simian_army.engine.context import EngineContext
from simian_army.engine.decisions.guards import Guards
from simian_army.safety.halts.reader import Interruption

if TYPE_CHECKING:
    from collections.abc import Collection

    from simian_army.app.real_work import Counters
    from simian_army.config.schema import Settings
    from simian_army.core.evidence.service_outages import EmptyService
    from simian_army.core.model.entities import Fault, Target
    from simian_army.core.model.journeys import JourneyReach
    from simian_army.core.model.reasons import Reason
    from simian_army.judge.comparison import ComparisonSettings
    from simian_army.measuring.request_stream import RequestSource
    from simian_army.platforms.kubernetes.callers.callers import CallerSearch
    from simian_army.platforms.kubernetes.platform import Kubernetes
    from simian_army.results.base.measurements import Measure
    from simian_army.safety.probes_guard import ProbesGuard

CALLERS_MAX_AGE = 5.0
"""Seconds for which safety checks share one search for callers. An opt-out may take this long to apply anyway."""


@contextmanager
def build_fleet(
    context: Context, *, dry_run: bool = False, snapshot: bool = False, stopping: threading.Event | None = None
) -> Iterator[Fleet]:
    """Yield a ``Fleet`` with the configured platforms, monkeys and guards, and close its connections on exit.

    ``dry_run`` forces a dry run regardless of the configuration. ``stopping`` is set when the process shuts down.
    ``snapshot`` is for a command that only reads: the fleet reads each Kubernetes object once, and cannot change any.

    Raises:
        ConfigError, PluginError: a platform, monkey or other component cannot be used as configured.
    """
    loaded = context.loaded
    clock = context.clock
    settings = context.loaded.settings
    with ExitStack() as closing:
        blackouts = blackout_guard(loaded, clock)
        stopping = stopping or threading.Event()
        interruption = Interruption(partial(is_blackout, blackouts, clock), stopping)

        connected = connect(loaded, clock, closing, context.lease.seconds_left, interruption, snapshot=snapshot)
        platforms = connected.platforms
        interruption.halts = halts = halt_reader(context, platforms, closing)
        closing.callback(halts.close)

        kinds = load_faults(platforms)
        seed = fleet_seed(loaded)
        monkeys = load_monkeys(loaded, seed, kinds, platforms)
        probing, steady_states, comparisons = _measuring(context, connected, kinds, closing)
        max_age = math.inf if snapshot else CALLERS_MAX_AGE
        caller_search = cache(partial(_caller_search, context, platforms, max_age))
        find_journeys = _journey_search(context, platforms, caller_search, max_age)
        inputs = GuardInputs(settings, kinds, blackouts, probing, platforms, monkeys.by_name, context, find_journeys)
        guards = Guards(all_guards(inputs))
        if cluster := kubernetes_of(platforms):
            cluster.read_annotations(guards.annotations)

        engine_context = EngineContext(
            fleet=settings.fleet,
            seed=seed,
            kinds=kinds,
            ledger=context.ledger,
            event_factory=context.event_factory,
            clock=clock,
            halts=halts,
            lease=context.lease,
            sign=partial(marks.sign, context.key),
            stop_command=partial(stop_command, context.zone),
            find_callers=lambda targets: caller_search().find(targets) if cluster else Callers(),
            find_journeys=find_journeys,
            find_unmeasured=partial(_find_unmeasured, platforms),
            find_annotation_problems=partial(_find_annotation_problems, platforms),
            guards=guards,
            due_after=due_after(settings, context.ledger),
            stages=stage_tracker(settings, context.ledger),
            pacing=pacing_of(loaded, monkeys),
            spool=context.spool,
            dry_run=dry_run or settings.dry_run,
            timeout=settings.platforms.timeout,
            recovery_limit=settings.safety.recovery_limit,
            steady_states=steady_states,
            comparisons=comparisons,
            reads_counters=partial(_reads_counters, settings),
            find_traffic=partial(_find_traffic, context, platforms),
            find_pod_traffic=partial(_find_pod_traffic, context, platforms),
            find_empty_service=partial(_find_empty_service, context, platforms),
            find_blind_spot=lambda *arguments: _find_blind_spot(fleet, *arguments),
            publish=_findings_publisher(context, platforms, monkeys.by_name),
            monkeys=monkeys.by_name,
            cluster_uid=settings.platforms.cluster_uid,
            stopping=stopping,
        )
        fleet = Fleet(
            context, connected, monkeys, engine_context, caller_search, cache(partial(_counters, context, connected))
        )
        yield fleet


def _measuring(
    context: Context, connected: ConnectedPlatforms, kinds: FaultKinds, closing: ExitStack
) -> tuple[ProbesGuard | None, Mapping[str, Measure], Mapping[str, ComparisonSettings]]:
    """Build the components that measure the targets' health.

    Return the `probes` guard, each monkey's steady-state monitor, and each monkey's metric comparison (``judge``)
    settings. If none of these is configured, return None and two empty mappings.
    """
    settings = context.loaded.settings
    if not (settings.safety.probes or any(monkey.steady_state or monkey.judge for monkey in settings.monkeys)):
        return None, {}, {}
    from simian_army.app.judges import probes_and_judges

    return probes_and_judges(context, connected, kinds, closing)


def _counters(context: Context, connected: ConnectedPlatforms) -> Counters:
    from simian_army.app.real_work import Counters  # only counters need this

    return Counters.of(context, connected)


def _reads_counters(settings: Settings, fault: Fault) -> bool:
    if fault.target.platform == KUBERNETES:
        return settings.counters is not None
    aws = settings.platforms.aws
    if not (fault.target.platform == "aws" and aws and aws.load_balancer_metrics):
        return False
    from simian_army.platforms.aws.balancer_routes import balanced_workloads  # loads the AWS SDK

    return bool(balanced_workloads(fault))


def _caller_search(context: Context, platforms: Mapping[str, Platform], max_age: float) -> CallerSearch:
    from simian_army.app.workloads import caller_search  # an eviction must not wait for this import

    return replace(caller_search(context, cast("Kubernetes", platforms[KUBERNETES])), max_age=max_age)


def _journey_search(
    context: Context, platforms: Mapping[str, Platform], caller_search: Callable[[], CallerSearch], max_age: float
) -> Callable[[], Sequence[JourneyReach]]:
    journeys = context.loaded.settings.all_journeys()
    if not journeys:
        return tuple
    from simian_army.app.journey_search import JourneySearch

    return JourneySearch(journeys, platforms, caller_search, context.clock, max_age).find


def _find_traffic(
    context: Context, platforms: Mapping[str, Platform], affected: Sequence[Target]
) -> Iterable[RequestSource | Reason]:
    from simian_army.safety.probes.traffic import find_traffic  # loads the HTTP client

    maximum = context.loaded.settings.safety.max_tolerance
    return find_traffic(kubernetes_of(platforms), context.clock, affected, max_tolerance=maximum)


def _find_pod_traffic(
    context: Context, platforms: Mapping[str, Platform], pod: Target
) -> Iterable[RequestSource | Reason]:
    from simian_army.safety.probes.pod_traffic import find_pod_traffic  # loads the HTTP client

    cluster = kubernetes_of(platforms)
    maximum = context.loaded.settings.safety.max_tolerance
    return find_pod_traffic(cluster, context.clock, pod, maximum) if cluster else ()


def _find_empty_service(context: Context, platforms: Mapping[str, Platform], workload: str) -> EmptyService | None:
    from simian_army.app.empty_services import find_empty_service

    cluster = kubernetes_of(platforms)
    return find_empty_service(cluster, context.loaded.settings.safety.max_tolerance, workload) if cluster else None


def _find_blind_spot(fleet: Fleet, monkey: ConfiguredMonkey, fault: Fault, responding: Collection[str] | None) -> str:
    from simian_army.app.blind_spots import find_blind_spot  # loads the HTTP client

    return find_blind_spot(fleet, monkey, fault, responding)


def _find_unmeasured(
    platforms: Mapping[str, Platform], paths: CallPaths, has_opted_in: Callable[[Target], bool]
) -> Mapping[str, Reason]:
    from simian_army.safety.probes.callers import CallerTraffic  # loads the HTTP client

    cluster = kubernetes_of(platforms)
    return CallerTraffic(cluster, has_opted_in).gaps(paths) if cluster else {}


def _find_annotation_problems(platforms: Mapping[str, Platform], groups: Sequence[str]) -> Mapping[str, Sequence[str]]:
    from simian_army.measuring.annotation_problems import read_annotation_problems  # most commands check no fault

    cluster = kubernetes_of(platforms)
    return read_annotation_problems(cluster, groups) if cluster else {}


def _findings_publisher(
    context: Context, platforms: Mapping[str, Platform], monkeys: Mapping[str, ConfiguredMonkey]
) -> FindingsPublisher:
    """Return the publisher that notifies owners of the problems found by read-only monkeys."""
    kubernetes = kubernetes_of(platforms)
    if not context.loaded.settings.observe.policy_reports or kubernetes is None:
        return FindingsPublisher(context.ledger, context.event_factory)

    reporting = [name for name, monkey in monkeys.items() if not monkey.plugin.needs.faults]
    return FindingsPublisher(context.ledger, context.event_factory, kubernetes.policy_reports(reporting))
