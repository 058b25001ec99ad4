"""Read the workloads and results for the coverage table, for commands, reports, metrics and the console."""

from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING

from simian_army.app.cluster import kubernetes_of
from simian_army.app.fleet import Fleet
from simian_army.app.queries.tested_workloads import find_tested
from simian_army.app.resilience.self_reports import self_report_of
from simian_army.app.resilience.weaknesses import reassess
from simian_army.app.workloads import (
    dependencies_in_annotations,
    read_cluster_uid,
    search_cluster,
    search_operators_pods,
)
from simian_army.core.model.entities import Target
from simian_army.core.model.targets import group_label
from simian_army.core.model.tested_workloads import IMAGES, REVISION
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import replace
from simian_army.engine.conformity.findings import KUBERNETES
from simian_army.engine.conformity.pod_monkeys import ReplicaBudget, is_opted_in
from simian_army.forecast.coverage import CoverageTable, configured_faults
from simian_army.results.fleet.coverage import (
    MAX_AGE,
    Coverage,
)
from simian_army.results.fleet.latest_results import read_denials, read_fault_results, read_test_results

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.platform import Kubernetes


def read_coverage(fleet: Fleet) -> Coverage:
    """Build the coverage table, which has a row for each workload and a column for each test or fault kind.

    On Kubernetes, every workload in the configured namespaces gets a row. On other platforms, a group (such as an Auto
    Scaling group) gets a row if a monkey finds targets in it, or if it has a result. ``Coverage.gaps`` lists any
    namespaces, regions and platforms that could not be read.

    Raises:
        PlatformError: no platform could be read.
        LedgerError: the ledger cannot be read.
    """
    context = fleet.engine_context
    ledger = fleet.context.ledger
    now = context.clock.now()
    embedded = context.event_factory.embedded
    cluster = cluster_uid(fleet)
    # The database groups the outcomes while the platforms list their workloads.
    results = in_background(lambda: read_fault_results(ledger, cluster, embedded=embedded))
    tests = in_background(lambda: read_test_results(ledger, cluster, embedded=embedded))
    try:
        workloads, gaps = _find_workloads(fleet)
        denials = read_denials(ledger, now - MAX_AGE, cluster, context.guards.temporary, embedded=embedded)
    finally:
        for reading in (results, tests):
            reading.exception()  # wait in any case, because the caller closes the ledger next
    tested, unread = find_tested(fleet.platforms, results.result().keys() - map(group_label, workloads))
    workloads = [*workloads, *_one_per_group(tested)]
    gaps += unread
    kubernetes = kubernetes_of(fleet.platforms)
    protected = tuple(fleet.context.loaded.settings.safety.protected)
    current = reassess(kubernetes, workloads, tests.result(), now.date()) if kubernetes else {}
    exemptions = fleet.context.loaded.settings.resilience.exemptions
    table = CoverageTable(
        context,
        now,
        configured_faults(context),
        results.result(),
        current,
        denials,
        protected,
        ReplicaBudget(context),
        read_self_report=lambda workload, stored: self_report_of(workload, stored, exemptions, now),
        read_dependencies=dependencies_in_annotations,
    )
    return table.build(workloads, gaps, cluster)


def cluster_uid(fleet: Fleet) -> str:
    """Return the UID of the fleet's cluster; empty if it is neither configured nor readable."""
    return read_cluster_uid(fleet.context, kubernetes_of(fleet.platforms))


def _find_workloads(fleet: Fleet) -> tuple[Collection[Target], list[str]]:
    """Find the workloads to list in the coverage table.

    Return a pair: one ``Target`` per workload, and a list of the namespaces, regions or platforms that could not be
    read.
    """
    searches: list[Callable[[], tuple[list[Target], list[str]]]] = [
        monkey.search
        for monkey in fleet.monkeys_by_name.values()
        if monkey.plugin.needs.faults and monkey.platform.name != KUBERNETES
    ]
    if cluster := kubernetes_of(fleet.platforms):
        searches.append(lambda: _search_kubernetes(fleet, cluster))
    found = list[Target]()
    gaps = list[str]()
    errors = list[PlatformError]()
    for search in searches:
        try:
            targets, missing = search()
        except PlatformError as error:
            errors.append(error)
            continue
        found += targets
        gaps += missing
    if errors and len(errors) == len(searches):
        raise errors[0]
    return _one_per_group(found), list(dict.fromkeys([*gaps, *map(str, errors)]))


def _one_per_group(targets: Sequence[Target]) -> Collection[Target]:
    found: dict[str, Target] = {}
    for target in targets:
        group = group_label(target)
        # The members of a group, such as an operator's StatefulSets, have no common revision.
        unknown = {REVISION: None, IMAGES: None}
        found[group] = replace(target, created=None, facts={**target.facts, **unknown}) if group in found else target
    return found.values()


def _search_kubernetes(fleet: Fleet, cluster: Kubernetes) -> tuple[list[Target], list[str]]:
    """Return the cluster's workloads, and what could not be read. One pod stands for an owner without a template."""
    workloads, gaps = search_cluster(cluster)
    pods, pod_gaps = search_operators_pods(cluster)
    pod_faults = [fault for fault in configured_faults(fleet.engine_context) if fault.target_kind == "pod"]

    def eligibility(pod: Target) -> tuple[bool, bool]:
        return is_opted_in(fleet.engine_context, pod), any(fault.matches(pod) for fault in pod_faults)

    listed = {workload.group for workload in workloads}
    most_eligible = {pod.group: pod for pod in sorted(pods, key=eligibility) if pod.group not in listed}
    # A replacement is younger than the result that its predecessor earned, which must not make that result outdated.
    workloads += [replace(pod, created=None) for pod in most_eligible.values()]
    return workloads, gaps or pod_gaps
