"""Decide which tested dependencies a workload no longer has, so that their results and weaknesses stop counting.

A dependency is removed if its Service is gone, or if it was found in the manifest and a newer revision no longer refers
to it. Whatever cannot be read proves nothing, and neither does the absence of a connection.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.tested_workloads import REVISION
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import SERVICE
from simian_army.platforms.kubernetes.api.listing import ObjectLists, run_in_parallel
from simian_army.platforms.kubernetes.api.request import FEW, Call
from simian_army.platforms.kubernetes.objects.facts import ANNOTATIONS, at
from simian_army.platforms.kubernetes.objects.pod_settings import used_config_maps
from simian_army.platforms.kubernetes.services.declared_dependencies import declared_dependencies
from simian_army.platforms.kubernetes.services.references import MAX_CONFIG_MAPS, find_references
from simian_army.platforms.kubernetes.services.service_names import ServiceName
from simian_army.results.resilience.history import PastTest, WorkloadTests

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.platform import Kubernetes

_TEMPLATE = "spec.template"


class Mentions(Value):
    """The references in a workload's current revision. ``is_complete`` is False if a ConfigMap was not read."""

    declared: Collection[str]
    services: Collection[ServiceName]
    is_complete: bool

    @classmethod
    def of(cls, workload: Target, config_maps: Mapping[str, Json | Forbidden]) -> Mentions:
        """Search a workload that was listed with its annotations and its pod template."""
        template = workload.facts[_TEMPLATE]
        scope = workload.scope
        declared = declared_dependencies(scope, workload.facts[ANNOTATIONS] or {}, at(template, ANNOTATIONS) or {})
        is_complete = all(isinstance(config_maps.get(name), Mapping) for name in used_config_maps(template))
        return cls(set(declared), find_references(template, scope, config_maps).services, is_complete)


class RemovedDependencies(Value):
    """The names of the Services in each namespace, and the mentions of each workload that has changed since a test.

    A namespace or workload that could not be read has no entry.
    """

    services: Mapping[str, Collection[str]]
    mentions: Mapping[str, Mentions]

    @classmethod
    def read(cls, cluster: Kubernetes, tested: Sequence[tuple[Target, WorkloadTests]]) -> RemovedDependencies:
        """Read what is needed to decide whether these workloads still have the dependencies that were tested.

        That is the Services in the dependencies' namespaces, and the pod template and ConfigMaps of each workload that
        has had a rollout since its test.
        """
        namespaces = set[str]()
        changed = list[Target]()
        groups_to_search = set[str]()
        for workload, tests in tested:
            for past in tests.of_dependencies:
                if service := _service_of(workload, past):
                    namespaces.add(service.namespace)
                if not _may_have_dropped(workload, past):
                    continue
                changed.append(workload)
                # Unless `search_configmaps` is set, each ConfigMap costs a request, so read them only if the test
                # found a weakness.
                if past.test.weaknesses or cluster.settings.search_configmaps:
                    groups_to_search.add(workload.group)

        workloads = list(_read_templates(cluster, changed))
        searched = [workload for workload in workloads if workload.group in groups_to_search]
        config_maps = _read_config_maps(cluster, searched)
        mentions = {
            workload.group: Mentions.of(workload, config_maps.get(workload.scope, {})) for workload in workloads
        }
        return cls(_read_services(cluster.finder.lists, namespaces), mentions)

    def includes(self, workload: Target, past: PastTest) -> bool:
        """Return True if this test was about a dependency that the workload no longer has."""
        service = _service_of(workload, past)
        source = past.test.source
        if service and service.namespace in self.services and service.name not in self.services[service.namespace]:
            return True  # the Service is gone

        # Otherwise, it counts as removed only if a rollout has dropped every mention of it from the manifest.
        mentions = self.mentions.get(workload.group)
        if not (mentions and source and _may_have_dropped(workload, past)):
            return False
        if source.kind == "configmap" and not mentions.is_complete:  # an unread ConfigMap may still mention it
            return False
        name, _, namespace = past.test.dependency.partition(".")
        is_mentioned = ServiceName(namespace or workload.scope, name) in mentions.services
        return not is_mentioned and past.test.dependency not in mentions.declared


def _service_of(workload: Target, past: PastTest) -> ServiceName | None:
    """Return the Service of a tested dependency, or None if there is none or the name may be an external host."""
    name, _, namespace = past.test.dependency.partition(".")
    source = past.test.source
    # NAME.NAMESPACE looks like a domain. Assume a Service only if that is known, or if we discovered the dependency
    # ourselves, rather than a user naming it.
    was_discovered = source is not None and not source.is_named
    is_service = past.test.is_service or not namespace or was_discovered
    is_valid_name = name.replace("-", "").isalnum()
    if not is_service or not is_valid_name:
        return None
    return ServiceName(namespace or workload.scope, name)


def _may_have_dropped(workload: Target, past: PastTest) -> bool:
    """Return True if the tested dependency was found in the manifest, and the workload has had a rollout since."""
    source = past.test.source
    if not source or not source.is_in_manifest:
        return False
    current_revision = workload.facts.get(REVISION)
    return bool(past.revision and current_revision) and current_revision != past.revision


def _read_templates(cluster: Kubernetes, workloads: Sequence[Target]) -> Iterator[Target]:
    """List these workloads again with their pod templates, which are too large to keep for every workload."""
    by_kind = group_by(workloads, lambda workload: workload.kind)
    for kind, wanted in by_kind.items():
        scopes = tuple(sorted({workload.scope for workload in wanted}))
        groups = {workload.group for workload in wanted}
        with suppress(PlatformError):
            for workload in cluster.find(Selector(kind, scopes, facts=(ANNOTATIONS, _TEMPLATE))):
                # A Rollout with a workloadRef has no containers of its own.
                if workload.group in groups and at(workload.facts[_TEMPLATE], "spec.containers"):
                    yield workload


def _read_config_maps(cluster: Kubernetes, workloads: Sequence[Target]) -> Mapping[str, Mapping[str, Json | Forbidden]]:
    names = defaultdict[str, set[str]](set)
    for workload in workloads:
        names[workload.scope].update(used_config_maps(workload.facts[_TEMPLATE])[:MAX_CONFIG_MAPS])
    config_maps = {}
    for scope, used in names.items():
        with suppress(PlatformError):
            config_maps[scope] = cluster.config_maps(scope, sorted(used))
    return config_maps


def _read_services(lists: ObjectLists, namespaces: Collection[str]) -> Mapping[str, Collection[str]]:
    """Return the names of the Services in each of these namespaces, leaving out those that cannot be read in full."""

    def names_in(namespace: str) -> Mapping[str, Collection[str]]:
        """List one namespace or, if ``namespace`` is empty, the whole cluster."""
        unreadable_before = lists.unreadable  # if this changes, the listing was incomplete
        try:
            services = lists.all(Call("list", SERVICE, namespace, partial=True))
        except PlatformError:
            return {}

        wanted = [namespace] if namespace else namespaces
        names = {name: set[str]() for name in wanted}
        for service in services:
            if service.metadata.namespace in names:
                names[service.metadata.namespace].add(service.metadata.name)
        return names if lists.unreadable == unreadable_before else {}

    # For many namespaces, try a single cluster-wide request first.
    if len(namespaces) > FEW and (everywhere := names_in("")):
        return everywhere

    by_namespace: dict[str, Collection[str]] = {}
    for names in run_in_parallel(names_in, sorted(namespaces)):
        by_namespace.update(names)
    return by_namespace
