"""Build a game day's steady-state monitors, and list the monkeys and faults that its steps may use."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING

from simian_army.agent.game_day_steps import GameDayPlan
from simian_army.app.cluster import KUBERNETES, kubernetes_of
from simian_army.app.platforms import ConnectedPlatforms, connect
from simian_army.app.probes import ProbeFactory
from simian_army.config.changes import SecretReader
from simian_army.config.gameday import KnownNames, misplaced_probes, steady_states_of
from simian_army.config.plugin_checks import fault_names
from simian_army.config.probes import NEEDS
from simian_army.core.events.event import Run
from simian_army.core.events.payloads.results import SteadyStateData
from simian_army.core.evidence.fault_evidence import Release
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.errors import SimianError
from simian_army.engine.evidence.nearby_releases import SEARCH_SECONDS, namespaces_of
from simian_army.engine.outbox import Outbox
from simian_army.features.gameday.alert_watch import AlertWatch
from simian_army.features.gameday.monitor import SteadyStateMonitor
from simian_army.features.gameday.running_steps import AlertWatches, SteadyStates
from simian_army.measuring.sampling import SteadyStateRecord
from simian_army.platforms.kubernetes.callers.callers import CallerSearch
from simian_army.platforms.kubernetes.pods.pod_feeds import PodFeeds
from simian_army.results.base.measurements import Measure
from simian_army.results.base.run_record import FaultRecord
from simian_army.results.runs.alerts import ExpectedAlert
from simian_army.safety.probes.runner import ProbeRunner

if TYPE_CHECKING:
    from simian_army.app.context import Context
    from simian_army.config.load import LoadedConfig

ALERT_CLEARS_WITHIN = timedelta(minutes=5)
"""The default time for an expected alert to clear. Rules commonly look at the last five minutes."""


def known_names(loaded: LoadedConfig) -> KnownNames:
    """Return the monkeys and faults that the steps of a game day may name."""
    platforms = loaded.settings.platforms.given
    faults = {
        name: partial(plugin.options.find_param_problems, name)
        for name, plugin in installed("fault").items()
        if plugin.make and plugin.options.platform in platforms
    }
    monkeys = {monkey.name: monkey for monkey in loaded.settings.monkeys}

    def lasts(monkey: str, fault: str, hold: timedelta | None) -> timedelta:
        plugins = map(installed("fault").get, fault_names(monkeys[monkey]) if monkey else [fault])
        is_held = any(plugin and plugin.make and plugin.options.reversible for plugin in plugins)
        if not is_held:
            return timedelta(0)
        if monkey:
            return hold or monkeys[monkey].hold
        return hold or loaded.settings.safety.by_hand_limits.default_hold(installed("fault")[fault].options)

    holds = {name: monkey.hold for name, monkey in monkeys.items()}
    probes = loaded.settings.game_day_objects.probes
    return KnownNames(holds, faults, lasts, lambda name: fault_names(monkeys[name]), probes)


@contextmanager
def open_steady_states(
    context: Context, plan: GameDayPlan, connected: ConnectedPlatforms | None = None
) -> Iterator[tuple[SteadyStates, AlertWatches]]:
    """Set up the probes of a game day file, and yield the functions that create each step's monitor and alert watches.

    ``connected`` provides existing platform connections. If it is omitted, new connections are opened only if a probe
    needs them.

    Raises:
        ConfigError: the file is invalid, or names a platform that is not configured.
    """
    loaded = context.loaded
    clock = context.clock
    found = steady_states_of(plan, loaded.settings.game_day_objects.probes)
    sections = {name: section for probes in found.values() for name, section in probes.items()}
    if wrong := misplaced_probes(plan, sections, loaded.settings.platforms.given):
        raise wrong
    with ExitStack() as connections:
        if connected is None and any(section.kind in NEEDS for section in sections.values()):
            connected = connect(loaded, clock, connections)
        factory = ProbeFactory(SecretReader(loaded), clock, connected or ConnectedPlatforms(), lambda _: sections)

        def measures(runner: ProbeRunner) -> Mapping[int, Measure]:
            steady = {
                number: {key: probe for key, probe in probes.items() if not probe.fires_within}
                for number, probes in found.items()
            }
            return {number: factory.steady_state(probes, runner) for number, probes in steady.items() if probes}

        def alert_watches(number: int) -> list[AlertWatch]:
            watches = list[AlertWatch]()
            for key, probe in found.get(number, {}).items():
                if probe.fires_within:
                    clears_within = probe.recovers_within or ALERT_CLEARS_WITHIN
                    expected = ExpectedAlert(probe.fires_within.total_seconds(), clears_within.total_seconds())
                    watches.append(AlertWatch(expected, factory.steady_state({key: probe}, alert_runner), clock))
            return watches

        with open_monitors(context, measures) as monitors, closing(ProbeRunner(clock)) as alert_runner:
            yield monitors, alert_watches


@contextmanager
def open_monitors(context: Context, build: Callable[[ProbeRunner], Mapping[int, Measure]]) -> Iterator[SteadyStates]:
    """Yield a function that creates the steady-state monitor for a game day step.

    ``build`` returns the probes to run, keyed by step number. Key 0 holds the probes for the whole game day.
    """
    clock = context.clock
    outbox = Outbox(context.ledger, context.spool)
    with closing(ProbeRunner(clock)) as runner:
        measures = build(runner)

        def monitor(day: str, number: int) -> SteadyStateMonitor | None:
            if number not in measures:
                return None
            run = Run(day, "", clock.now(), "")
            about = SteadyStateData(step=number)
            record = SteadyStateRecord(run, context.event_factory, measures[number], about)
            return SteadyStateMonitor(record, clock, outbox.write)

        yield monitor
        outbox.retry()


def find_later_releases(
    context: Context, connected: ConnectedPlatforms | None, fault: FaultRecord, suspects: Sequence[FaultRecord]
) -> dict[str, Release]:
    """Return the releases in a fault's namespaces since its baseline, and those of its workloads since its outcome.

    ``suspects`` are all faults that may be blamed. Whatever cannot be read in time is left out, so missing evidence
    excuses no harm. Without ``connected``, this opens its own connection.
    """
    evidence = fault.judgement.evidence
    if not (fault.judged and evidence and fault.platform == KUBERNETES):
        return {}
    # Their own faults may have restarted these, which only the engine's watch can tell from a release.
    ours = {name for other in suspects for name, each in other.judgement.results.items() if each.role != "caller"}
    own_workloads = [workload.name for workload in evidence.workloads if workload.name.count("/") == 2]

    baseline = fault.injected.replace(microsecond=0)
    if evidence.baseline_at:
        baseline = min(baseline, datetime.fromtimestamp(evidence.baseline_at, UTC))

    starts = dict[str, float | None]()
    deadline = context.clock.monotonic() + SEARCH_SECONDS
    with ExitStack() as connections, suppress(SimianError):
        connected = connected or connect(context.loaded, context.clock, connections)
        cluster = kubernetes_of(connected.platforms)
        if cluster is None:
            return {}
        pods = PodFeeds(cluster.finder, CallerSearch(cluster.finder, cluster.settings), cluster.checked_pods)
        for namespace in namespaces_of(evidence):
            if context.clock.monotonic() < deadline:
                nearby = pods.releases_in(namespace, baseline)
                starts |= {name: at for name, at in nearby.items() if name not in ours}
        for name in own_workloads:
            if name not in starts and context.clock.monotonic() < deadline:
                starts[name] = pods.release_start(name, fault.judged.at)
    return {name: Release(at) for name, at in starts.items() if at}
