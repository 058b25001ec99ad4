"""Find the Services that route to pods and workloads: by selector and ports, and then in the EndpointSlices.

Tenants write EndpointSlices, so these can only add a backend, and only in the Service's own namespace.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from functools import reduce
from itertools import chain
from operator import sub
from typing import Protocol

from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.kubernetes.fields import at, items_at
from simian_army.core.model.kubernetes.services import NamedPorts, can_reach, is_headless, named_ports_of, selector_of
from simian_army.core.model.kubernetes.workload_facts import REVISION_LABELS
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.listing import run_in_parallel
from simian_army.platforms.kubernetes.objects.owners import owner_names
from simian_army.platforms.kubernetes.services.service_names import ServiceName

SERVICE_LABEL = "kubernetes.io/service-name"

MAX_NAMES = 100
"""The most Service names in one label selector. They fit into the 8 kB that proxies commonly allow for a URL."""

_NAME = re.compile(r"[a-z0-9][-a-z0-9.]*")  # anything else would be read as a pattern

type Endpoints = Mapping[ServiceName, AbstractSet[str]]
"""The pods in each Service's EndpointSlices, and their owners, with names such as ``shop/StatefulSet/db``."""

type EndpointReader = Callable[[Mapping[ServiceName, Json]], Endpoints]


class ClusterReader(Protocol):
    """The methods that are needed to read EndpointSlices, and the owners of their pods."""

    def list_namespace(self, kind: str, scope: str, labels: str = "") -> Sequence[Json]: ...

    def find(self, selector: Selector) -> Sequence[Target]: ...


class Backend(Value):
    """A pod or workload that may serve Services. ``ports`` is None if they are unknown.

    It serves a Service whose ``Endpoints`` have one of its ``names``. A pod also has its workload's name, because a
    role such as a database's primary moves between the pods.
    """

    namespace: str
    names: Collection[str]
    labels: Mapping[str, str]
    ports: NamedPorts | None = None

    @classmethod
    def of(cls, namespace: str, full_name: str, template: Json) -> Backend:
        """Return the backend for a workload's pod template."""
        labels = at(template, "metadata.labels")  # a custom resource's template can hold anything
        texts = {key: str(value) for key, value in labels.items()} if isinstance(labels, Mapping) else {}
        return cls(namespace, (full_name,), texts, named_ports_of(template))


def match_services(services: Sequence[Json], backends: Sequence[Backend], read: EndpointReader) -> list[list[Json]]:
    """Return each backend's Services.

    ``read`` is called at most once, with the Services that the manifests leave in doubt. If it raises
    ``PlatformError``, selectors alone decide, because a webhook may add the missing port to the pods.
    """
    candidates = list(_candidates(services, backends))
    in_doubt = {
        ServiceName.of(service): service
        for service, numbers in candidates
        if not all(_routes_to(service, backends[number]) for number in numbers)
    }
    try:
        endpoints = read(in_doubt) if in_doubt else {}
        matches = _routes_to
    except PlatformError:
        endpoints = {}
        matches = _selects

    found: list[list[Json]] = [[] for _ in backends]
    for service, numbers in candidates:
        listed = endpoints.get(ServiceName.of(service), frozenset())
        has_selector = bool(selector_of(service))
        for number in numbers:
            if not listed.isdisjoint(backends[number].names) or (has_selector and matches(service, backends[number])):
                found[number].append(service)
    return found


def read_endpoints(cluster: ClusterReader, services: Mapping[ServiceName, Json], *, wide: bool = False) -> Endpoints:
    """Return who serves these Services, apart from our own pods. With ``wide``, one request covers all namespaces.

    Raises:
        Forbidden, PlatformError: the EndpointSlices or their pods cannot be listed.
    """
    namespaces = sorted({name.namespace for name in services})

    def list_slices(scope: str) -> Sequence[Json]:
        names = sorted({name.name for name in services if scope in ("", name.namespace)})
        query = f"{SERVICE_LABEL} in ({','.join(names)})" if len(names) <= MAX_NAMES else SERVICE_LABEL
        return cluster.list_namespace("endpointslice", scope, query)

    listed = list[tuple[ServiceName, str]]()
    for each in chain(*run_in_parallel(list_slices, [""] if wide and len(namespaces) > 1 else namespaces)):
        labels = at(each, "metadata.labels") or {}
        name = ServiceName(at(each, "metadata.namespace"), str(labels.get(SERVICE_LABEL)))
        if name in services and _gets_traffic(each, services[name]):
            listed += [(name, pod_name) for pod_name in _local_pods(each, name.namespace)]

    scopes = tuple({service.namespace for service, _ in listed})
    running = cluster.find(Selector("pod", scopes, names=tuple({name for _, name in listed}))) if listed else ()
    pods = {(pod.scope, pod.name): pod for pod in running}
    endpoints = defaultdict[ServiceName, set[str]](set)
    for service, pod_name in listed:
        pod = pods.get((service.namespace, pod_name))
        if not (pod and pod.facts.get("made")):
            endpoints[service] |= {f"{service.namespace}/Pod/{pod_name}", *(owner_names(pod) if pod else ())}
    return dict(endpoints)


def _candidates(services: Sequence[Json], backends: Sequence[Backend]) -> Iterator[tuple[Json, set[int]]]:
    """Yield each Service with the numbers of the backends whose labels do not rule it out.

    This uses an index, because comparing every pair takes seconds for 1,000 of each.
    """
    index = defaultdict[tuple[str, ...], set[int]](set)
    for number, backend in enumerate(backends):
        index[(backend.namespace,)].add(number)
        for key, value in backend.labels.items():
            index[backend.namespace, key].add(number)
            index[backend.namespace, key, value].add(number)

    for service in services:
        namespace = ServiceName.of(service).namespace
        matching = {key: index[namespace, key, value] for key, value in selector_of(service).items()}
        if any(matching.values()):
            # A label that no backend has, such as a database's role, may be added to the running pods.
            conflicting = [index[namespace, key] for key, numbers in matching.items() if not numbers]
            yield service, reduce(sub, conflicting, set.intersection(*filter(None, matching.values())))
        elif not matching and at(service, "spec.type") != "ExternalName":
            yield service, index[(namespace,)]


def _selects(service: Json, backend: Backend) -> bool:
    selector = selector_of(service)
    missing = {key for key, _ in selector.items() - backend.labels.items()}
    return bool(selector) and missing <= {REVISION_LABELS["rollout"]}  # Argo Rollouts adds this label to the pods


def _routes_to(service: Json, backend: Backend) -> bool:
    return _selects(service, backend) and (backend.ports is None or can_reach(service, backend.ports))


def _gets_traffic(endpoint_slice: Json, service: Json) -> bool:
    """Return whether a slice has one of its Service's ports. Pods that lack a named port are in a slice without it."""
    service_ports = {port.get("name") or "" for port in items_at(service, "spec.ports")}
    slice_ports = {str(port.get("name") or "") for port in items_at(endpoint_slice, "ports")}
    return is_headless(service) or bool(service_ports & slice_ports)


def _local_pods(endpoint_slice: Json, namespace: str) -> Iterator[str]:
    """Yield the names of the pods in a slice's own namespace. Unready ones count, because a fault may be the cause."""
    for endpoint in items_at(endpoint_slice, "endpoints"):
        name = str(at(endpoint, "targetRef.name"))
        is_local = at(endpoint, "targetRef.namespace") in (None, namespace)
        if at(endpoint, "targetRef.kind") == "Pod" and is_local and _NAME.fullmatch(name):
            yield name
