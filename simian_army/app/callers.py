"""Connect a run to the callers of its targets: those in the manifests, and those that resilience tests found."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from simian_army.agent.temporary_monkeys import monkey_of_held_fault
from simian_army.app.components import Fleet
from simian_army.core.events.event import Run
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.journeys import visited_callers
from simian_army.core.model.kubernetes.pods import PodSource
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.values import replace
from simian_army.engine.check import allows_fault
from simian_army.engine.evidence.pod_watch import find_callers
from simian_army.measuring.partial_outage import HANG
from simian_army.measuring.request_stream import RequestSource
from simian_army.platforms.kubernetes.api.discovery import KEPT
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.pods.pod_feeds import PodFeeds
from simian_army.safety.protected import protection

if TYPE_CHECKING:
    from simian_army.safety.probes.callers import CallerTraffic


def pod_source(fleet: Fleet, cluster: Kubernetes, *, for_pods: bool = False) -> PodSource:
    """Return the object that watches a cluster's pods and finds their callers.

    ``for_pods`` makes it find all callers of a pod, even if no configured monkey measures callers.
    """
    # A measured caller must not be blamed on one run while another evicts a pod of any of its dependencies.
    for_pods = for_pods or bool(fleet.context.loaded.settings.journeys)
    for_pods = for_pods or any(monkey.measures.includes_callers for monkey in fleet.monkeys_by_name.values())
    finds_all = for_pods or fleet.context.loaded.settings.counters is not None
    search = replace(fleet.caller_search(), always_reads_dependents=finds_all)
    if not for_pods:  # a new caller needs to be found promptly only if it is measured
        search = replace(search, max_age=max(search.max_age, KEPT))
    return PodFeeds(cluster.finder, search, cluster.checked_pods)


def caller_traffic(
    fleet: Fleet, cluster: Kubernetes, source: PodSource, run: Run, fault: Fault
) -> Iterator[RequestSource | Reason]:
    """Yield a ``RequestSource`` for each route of a fault's callers, and a reason for each caller that gets none."""
    monkey = _monkey_of(fleet, run, fault)
    if monkey is not None and monkey.by_hand:
        source = pod_source(fleet, cluster, for_pods=True)
    callers = find_callers(source, run, fault, fleet.kinds.criteria(fault), fault.others)
    visited = visited_callers(fleet.engine_context.find_journeys(), callers.paths)
    yield from traffic_to_callers(fleet, cluster, run, fault).find(callers.paths, visited)
    yield from (Reason(Code.UNREADABLE, gap) for gap in callers.gaps)


def traffic_to_callers(fleet: Fleet, cluster: Kubernetes, run: Run, fault: Fault) -> CallerTraffic:
    """Return the object that decides which of a fault's callers get requests."""
    from simian_army.safety.probes.callers import CallerTraffic  # an eviction must not wait for this import

    safety = fleet.context.loaded.settings.safety
    protected = tuple(safety.protected)
    monkey = _monkey_of(fleet, run, fault)

    def has_opted_in(pod: Target) -> bool:
        is_protected = not protection(protected, pod.scope).allowed
        return monkey is not None and not is_protected and allows_fault(fleet.engine_context, monkey, fault, pod)

    criteria = fleet.kinds.criteria(fault)
    timeout = HANG if criteria.stays_in_service else 0.0
    return CallerTraffic(cluster, has_opted_in, timeout, safety.max_tolerance, adds_delay=criteria.delay_ms > 0)


def _monkey_of(fleet: Fleet, run: Run, fault: Fault) -> ConfiguredMonkey | None:
    return fleet.monkeys_by_name.get(run.entry) or monkey_of_held_fault(fleet.monkeys, run.entry, fault.kind)
