"""List a cluster's workloads, and find the dependencies that annotations declare or resilience tests found."""

from collections import defaultdict
from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING

from simian_army.app.resilience.weaknesses import reassess
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.targets import WORKLOAD_KINDS
from simian_army.core.model.tested_workloads import REVISION
from simian_army.core.plugins.discovery import CONFORMITY, pick
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import Forbidden, PlatformError, SimianError
from simian_army.engine.conformity.findings import KUBERNETES
from simian_army.engine.conformity.pod_monkeys import POD_LABELS
from simian_army.faults.kubernetes.common.created_object import MANAGED
from simian_army.monkeys.conformity.exemptions import ANNOTATIONS, TEMPLATE_ANNOTATIONS
from simian_army.platforms.kubernetes.api.kinds import ARGO_ROLLOUT, KINDS
from simian_army.platforms.kubernetes.callers.call_graph import Dependents
from simian_army.platforms.kubernetes.callers.callers import CallerSearch
from simian_army.platforms.kubernetes.services.declared_dependencies import declared_dependencies
from simian_army.results.fleet.dependency_impact import host_of
from simian_army.results.fleet.latest_results import read_test_results

if TYPE_CHECKING:
    from simian_army.app.context import Context
    from simian_army.platforms.kubernetes.platform import Kubernetes

FACTS = (POD_LABELS, REVISION, "replicas", ANNOTATIONS, TEMPLATE_ANNOTATIONS)

_WITHOUT_WORKLOAD = "!pod-template-hash,!controller-revision-hash,!rollouts-pod-template-hash,!job-name"
"""Lets the server omit the pods of the usual controllers, which are nearly all pods."""


def search_cluster(cluster: Kubernetes) -> tuple[list[Target], list[str]]:
    """Return the cluster's workloads with ``FACTS``, and the namespaces that could not be read."""
    selectors = tuple(Selector(kind, facts=FACTS) for kind in WORKLOAD_KINDS)
    targets, gaps = _search(cluster, selectors)
    with suppress(Forbidden):  # a Role covers Argo Rollouts only if the fleet works with them
        if cluster.finder.catalog.serves(ARGO_ROLLOUT):
            targets += cluster.find(Selector("rollout", facts=FACTS))
    return [target for target in targets if not _runs_proxy_pods(target)], gaps


def search_operators_pods(cluster: Kubernetes) -> tuple[list[Target], list[str]]:
    """Return the pods that a custom resource owns directly, and the namespaces that could not be read."""
    try:
        pods, gaps = _search(cluster, (Selector("pod", labels=_WITHOUT_WORKLOAD),))
    except PlatformError as error:
        return [], [str(error)]
    return [pod for pod in pods if pod.group and pod.levels[0].kind.lower() not in KINDS], gaps


def dependencies_in_annotations(workload: Target) -> list[str]:
    """Return the dependencies that a workload declares. ``workload`` needs ``FACTS``."""
    annotations = (workload.facts.get(key) or {} for key in (ANNOTATIONS, TEMPLATE_ANNOTATIONS))
    return list(declared_dependencies(workload.scope, *annotations))


def read_cluster_uid(context: Context, cluster: Kubernetes | None) -> str:
    """Return the UID of the fleet's cluster; empty if it is neither configured nor readable."""
    configured = context.loaded.settings.platforms.cluster_uid
    if configured or cluster is None:
        return configured
    with suppress(Forbidden):
        return cluster.identities()[0].id
    return ""


def caller_search(context: Context, cluster: Kubernetes) -> CallerSearch:
    """Return a search for callers that uses the manifests, the annotations and the results of resilience tests."""
    read_dependents = partial(_read_dependents, context, cluster)
    return CallerSearch(cluster.finder, cluster.settings, read_dependents, always_reads_dependents=True)


def _search(cluster: Kubernetes, selectors: tuple[Selector, ...]) -> tuple[list[Target], list[str]]:
    monkey = pick("monkey", CONFORMITY).create_monkey({}, KUBERNETES)
    return ConfiguredMonkey(CONFORMITY, CONFORMITY, monkey, cluster, selectors, timedelta(0)).search()


def _read_dependents(context: Context, cluster: Kubernetes) -> Dependents:
    """Return the users of each host, according to the ledger and to their annotations. Summaries can be forged."""
    try:
        workloads, gaps = search_cluster(cluster)
        uid = read_cluster_uid(context, cluster)
        stored = read_test_results(context.ledger, uid, embedded=context.event_factory.embedded)
        results = reassess(cluster, workloads, stored, context.clock.now().date())
    except SimianError as error:
        return Dependents({}, [str(error)])
    by_host = defaultdict[str, set[str]](set)
    untested = defaultdict[str, set[str]](set)
    for workload in workloads:
        for dependency in dependencies_in_annotations(workload):
            by_host[host_of(dependency, workload.scope)].add(workload.group)
        tests = results.get(workload.group)
        for past in tests.latest.values() if tests else ():
            if past.test.dependency:
                users = untested if past.test.result == "not tested" else by_host
                users[host_of(past.test.dependency, workload.scope)].add(workload.group)
    return Dependents(by_host, gaps, untested)


def _runs_proxy_pods(workload: Target) -> bool:
    """Return whether a latency fault of any fleet created the workload. A label alone must not hide a tenant's."""
    return workload.name.startswith("simian-army-") and MANAGED.items() <= workload.labels.items()
