"""Find what Prometheus may count for a workload: the requests to its Services, and its pods' progress."""

import re
from collections import defaultdict
from collections.abc import Collection, Container, Mapping, Sequence
from functools import partial
from itertools import chain

from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.kubernetes.pods import pod_group
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.model.targets import group_as_target
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.listing import run_in_parallel
from simian_army.platforms.kubernetes.objects.facts import ANNOTATIONS, at, items_at
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.service_address import workload_of
from simian_army.platforms.kubernetes.services.service_backends import Backend, match_services, read_endpoints

PROGRESS = "simian-army/progress"
"""The annotation that names a counter of a workload's pods. It can be set on the workload or its pod template."""

# Tenants write the annotation, so only a plain name passes. Colons are reserved for recording rules.
_METRIC_NAME = re.compile(r"[a-zA-Z_][a-zA-Z0-9_]{0,199}")

type _ByService = Mapping[str, Sequence[str]]


class CountedWorkload(Value):
    """A workload, such as ``shop/Deployment/web``, with its Services and its current pods.

    ``services`` has the names and numbers of each Service's ports. ``progress`` is the metric in its annotation,
    if that is valid. ``manifest`` is empty for an operator's pods. ``ingresses`` has the names of the Ingresses that
    lead to each Service, and is None if they could not be listed. ``routes`` has the same for the Gateway API's rules.
    """

    name: str
    services: Mapping[str, tuple[str, ...]]
    progress: str
    pods: tuple[Target, ...]
    manifest: Json
    ingresses: Mapping[str, Sequence[str]] | None = {}
    routes: Mapping[str, Sequence[str]] | None = {}

    @property
    def namespace(self) -> str:
        """The namespace of the workload and its Services."""
        return self.name.partition("/")[0]


def progress_metric(workload: Json) -> str | Reason:
    """Return the metric in a workload's annotation, an empty string if it has none, or why the value is invalid."""
    for path in (ANNOTATIONS, f"spec.template.{ANNOTATIONS}"):
        value = (at(workload, path) or {}).get(PROGRESS)
        if value is None:
            continue
        if _METRIC_NAME.fullmatch(str(value)):
            return str(value)
        return Reason(Code.OTHER, f"the annotation {PROGRESS} must be a metric name, such as jobs_done_total")
    return ""


def read_counted_workloads(cluster: Kubernetes, names: Collection[str]) -> dict[str, CountedWorkload]:
    """Read these workloads, listing each namespace's pods and Services once.

    Raises:
        PlatformError: the cluster could not be read.
    """
    by_namespace = group_by(names, lambda name: group_as_target(name).scope)
    found = run_in_parallel(partial(_read_namespace, cluster), list(by_namespace.values()))
    return {workload.name: workload for workload in chain(*found)}


def with_entrances(
    cluster: Kubernetes, workloads: Sequence[CountedWorkload], placeholders: Container[str]
) -> list[CountedWorkload]:
    """Add the Ingresses and the routes in front of these workloads, if selectors have placeholders for them."""

    def read(namespace: str) -> tuple[_ByService | None, _ByService | None]:
        ingresses = _read_ingresses(cluster, namespace) if "ingress" in placeholders else {}
        routes = _read_routes(cluster, namespace) if "route" in placeholders else {}
        return ingresses, routes

    namespaces = sorted({workload.namespace for workload in workloads if workload.services})
    entrances = dict(zip(namespaces, run_in_parallel(read, namespaces), strict=True))
    completed = []
    for workload in workloads:
        ingresses, routes = entrances.get(workload.namespace, ({}, {}))
        completed.append(replace(workload, ingresses=ingresses, routes=routes))
    return completed


def _read_namespace(cluster: Kubernetes, names: Sequence[str]) -> list[CountedWorkload]:
    namespace = group_as_target(names[0]).scope
    pods = defaultdict[str, list[Target]](list)
    for pod in cluster.find(Selector("pod", (namespace,))):
        if not pod.facts.get("made"):  # our own test and proxy pods
            pods[pod_group(pod)].append(pod)
    manifests = {name: read_manifest(cluster, next(iter(pods[name]), group_as_target(name))) for name in names}
    backends = [_backend(name, manifests[name], pods[name]) for name in names]
    listed = cluster.list_namespace("service", namespace)

    workloads = list[CountedWorkload]()
    for name, services in zip(names, match_services(listed, backends, partial(read_endpoints, cluster)), strict=True):
        ports = {str(at(service, "metadata.name")): _ports(service) for service in services}
        metric = progress_metric(manifests[name])
        progress = "" if isinstance(metric, Reason) else metric
        workloads.append(CountedWorkload(name, ports, progress, tuple(pods[name]), manifests[name]))
    return workloads


def _read_ingresses(cluster: Kubernetes, namespace: str) -> _ByService | None:
    """Return the names of a namespace's Ingresses by the Services that they lead to; None if they are unreadable."""
    try:
        ingresses = cluster.list_namespace("ingresses.networking.k8s.io", namespace)
    except PlatformError:  # the permission is optional, and other series may count the same Services
        return None
    names = defaultdict[str, list[str]](list)
    for ingress in ingresses:
        paths = [path for rule in items_at(ingress, "spec.rules") for path in items_at(rule, "http.paths")]
        services = {at(path, "backend.service.name") for path in paths}
        services.add(at(ingress, "spec.defaultBackend.service.name"))
        for service in filter(None, services):
            names[service].append(at(ingress, "metadata.name"))
    return dict(names)


def _read_routes(cluster: Kubernetes, namespace: str) -> _ByService | None:
    """Return the rules of a namespace's routes, as Envoy Gateway names them, by Service; None if they are unreadable.

    A rule with several backends is left out, because its counter does not show which of them failed.
    """
    names = defaultdict[str, list[str]](list)
    for kind in ("httproute", "grpcroute"):
        try:
            routes = cluster.list_namespace(kind, namespace)
        except PlatformError:  # as for Ingresses
            return None
        for route in routes:
            for number, rule in enumerate(items_at(route, "spec.rules")):
                if service := _only_service(items_at(rule, "backendRefs"), namespace):
                    names[service].append(f"{kind}/{namespace}/{at(route, 'metadata.name')}/rule/{number}")
    return dict(names)


def _only_service(backends: Sequence[Json], namespace: str) -> str:
    """Return the name of a rule's only backend, if that is a Service in this namespace."""
    if len(backends) != 1:
        return ""
    (backend,) = backends
    is_service = not backend.get("group") and backend.get("kind", "Service") == "Service"
    return str(backend.get("name", "")) if is_service and backend.get("namespace", namespace) == namespace else ""


def read_manifest(cluster: Kubernetes, member: Target) -> Json:
    """Return the workload that a pod belongs to; empty for an operator's pods."""
    group = group_as_target(member.group)
    owner = ("rollout", group.name) if group.kind == "rollout" else workload_of(member)
    return (cluster.find_by_name(owner[0], member.scope, owner[1]) if owner else None) or {}


def _ports(service: Json) -> tuple[str, ...]:
    return tuple(
        str(port[key]) for port in items_at(service, "spec.ports") for key in ("name", "port") if port.get(key)
    )


def _backend(name: str, manifest: Json, pods: Sequence[Target]) -> Backend:
    namespace = group_as_target(name).scope
    if template := at(manifest, "spec.template"):
        return Backend.of(namespace, name, template)
    return Backend(namespace, (name,), pods[0].labels if pods else {})
