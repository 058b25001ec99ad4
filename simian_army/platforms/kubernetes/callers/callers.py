"""Find the callers of Services: the workloads that refer to them by name."""

import threading
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import suppress
from functools import partial
from itertools import chain
from typing import cast

from msgspec import Struct, field

from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.entities import Json, Target
from simian_army.core.model.kubernetes.pods import Callers
from simian_army.core.model.targets import endpoints_of
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.patterns import Scopes
from simian_army.platforms.kubernetes.api.discovery import KEPT
from simian_army.platforms.kubernetes.api.kinds import SERVICE
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.callers.call_graph import CallGraph, Dependents
from simian_army.platforms.kubernetes.callers.call_index import CallIndex, IndexedWorkload, list_entries, read_index
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.objects.owners import owner_names
from simian_army.platforms.kubernetes.services.service_backends import (
    Backend,
    Endpoints,
    match_services,
    read_endpoints,
)
from simian_army.platforms.kubernetes.services.service_names import ServiceName
from simian_army.platforms.kubernetes.workloads.finder import Finder


class CallerSearch(Struct):
    """Searches the configured namespaces for workloads that call a Service. Thread-safe.

    Results are cached for ``max_age`` seconds and shared between faults. Copies share one cache, and each applies
    its own ``max_age``.

    ``read_dependents`` returns callers that a pod template may not reveal. It lists all workloads again, so it is used
    only if a target is a Service, or if ``always_reads_dependents`` is set.
    """

    finder: Finder
    settings: ClusterSettings
    read_dependents: Callable[[], Dependents] = lambda: Dependents({})
    always_reads_dependents: bool = False
    max_age: float = KEPT
    _cache: dict[str, tuple[float, object]] = field(default_factory=dict)
    _endpoints: dict[ServiceName, AbstractSet[str]] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def find(self, targets: Sequence[Target]) -> Callers:
        """Find the workloads that call these targets, which may be Services, pods, or databases and caches on AWS.

        A workload is assumed to call a Service if the Service's name appears in the workload's configuration. For a
        pod, the search uses the Services that route to the pod.
        """
        gaps: list[str] = []
        hosts = [host for target in targets for host in endpoints_of(target)]
        if not (hosts or self._services(targets, CallIndex(), gaps)):  # reading the index takes much longer
            return Callers(gaps=_labelled(gaps))

        has_service = any(target.kind == "service" for target in targets)
        graph = self._graph(with_dependents=self.always_reads_dependents or has_service or bool(hosts))
        services = [*self._services(targets, graph.index, gaps), *self._aliases(hosts, gaps)]
        evidence = graph.callers(services, hosts)
        try:
            indirect = graph.indirect_callers(services, evidence)
            upstream = graph.upstream_calls(services, evidence)
        except PlatformError:  # not a gap, which would deny the fault: indirect callers have no veto
            indirect = None
            upstream = {}
        return Callers(
            groups=frozenset(evidence),
            gaps=_labelled([*gaps, *graph.dependents.gaps, *graph.index.gaps]),
            evidence=evidence,
            unsearched=tuple(sorted(graph.index.unsearched)),
            indirect=indirect,
            paths=CallPaths(frozenset(evidence), upstream),
        )

    def providers(self, service: Json) -> set[str]:
        """Return the workloads that serve a Service."""
        graph = self._graph(with_dependents=True)
        served = graph.services_by_workload(ServiceName.of(service).namespace, [service])
        return {group for group, services in served.items() if services}

    def dependencies(self, group: str, only_in: str) -> set[str]:
        """Return the workloads that serve the Services which a workload calls, except those that cannot be read.

        If ``only_in`` is set, the Services of other namespaces are ignored.
        """
        graph = self._graph(with_dependents=True)
        found = set[str]()
        for service in graph.called_services(group):
            if only_in in ("", service.namespace):
                with suppress(PlatformError):
                    found |= graph.backends(service)
        return found - {group}

    def all_dependencies(self, group: str) -> set[str]:
        """Return the workloads that have this one among their callers, at any depth.

        As in ``find``, any evidence makes a direct caller, but a path continues only along addresses.

        Raises:
            PlatformError: the Services of a namespace could not be listed.
        """
        graph = self._graph(with_dependents=True)

        def backends(caller: str, *, on_any_evidence: bool) -> set[str]:
            services = graph.called_services(caller, on_any_evidence=on_any_evidence)
            return set[str]().union(*map(graph.backends, services))

        reached = {group}
        waiting = [group]
        found = set[str]()
        while waiting:
            caller = waiting.pop()
            found |= backends(caller, on_any_evidence=True)
            waiting += backends(caller, on_any_evidence=False) - reached
            reached.update(waiting)
        return found - {group}

    def _graph(self, *, with_dependents: bool) -> CallGraph:
        def read() -> CallGraph:
            dependents = self.read_dependents() if with_dependents else Dependents({})
            index = read_index(self.finder, self.settings)
            return CallGraph(self.finder, index, dependents, self._services_in, partial(self._read_endpoints, []))

        return self._cached(f"/graph/{with_dependents}", read)  # the other keys are namespaces

    def _services(self, targets: Sequence[Target], index: CallIndex, gaps: list[str]) -> list[ServiceName]:
        """Return the targets that are Services, and the Services of those that are pods."""
        found = {ServiceName(target.scope, target.name) for target in targets if target.kind == "service"}
        pods = [target for target in targets if target.kind == "pod"]
        for scope in {pod.scope for pod in pods}:
            backends = list(_backends([pod for pod in pods if pod.scope == scope], index.workloads.get(scope, ())))
            services, error = self._read_services(scope)
            if error:
                gaps.append(error)
            for own in match_services(services.get(scope, ()), backends, partial(self._read_endpoints, gaps)):
                found.update(map(ServiceName.of, own))
        return sorted(found)

    def _aliases(self, hosts: Sequence[str], gaps: list[str]) -> Iterator[ServiceName]:
        """Yield the ExternalName Services that point to one of these hosts."""
        namespaces = Scopes((self.settings.namespaces,)).exact() or ("",)
        for namespace in namespaces if hosts else ():
            services, error = self._read_services(namespace)
            gaps += [error] if error else []
            for service in chain.from_iterable(services.values()):
                if str(at(service, "spec.externalName") or "").lower().removesuffix(".") in hosts:
                    yield ServiceName.of(service)

    def _read_endpoints(self, gaps: list[str], services: Mapping[ServiceName, Json]) -> Endpoints:
        """Return who serves these Services, or last did: during a failover, a Service has no endpoints."""

        def read() -> PlatformError | None:
            try:
                self._endpoints.update(read_endpoints(self.finder, services))
            except PlatformError as error:
                return error
            return None

        if error := self._cached(f"/endpoints/{list(services)}", read):
            if not isinstance(error, Forbidden):  # the permission is optional
                gaps.append(str(error))
            raise error
        return self._endpoints

    def _services_in(self, namespace: str) -> Sequence[Json]:
        """Return a namespace's Services. Paths can cross many namespaces, so list all at once where that is allowed."""
        is_confined = Scopes((self.settings.namespaces,)).exact()
        services, error = self._read_services(namespace if is_confined else "")
        if error:
            raise PlatformError(error)
        return services.get(namespace, ())

    def _read_services(self, scope: str) -> tuple[dict[str, list[Json]], str]:
        """Return the Services by namespace, each with its name and ``spec``, and the read error if there is one."""

        def read() -> tuple[dict[str, list[Json]], str]:
            try:
                entries = list_entries(self.finder, SERVICE, scope)
            except PlatformError as error:
                return {}, str(error)
            services = defaultdict[str, list[Json]](list)
            for entry in entries:
                metadata = {"namespace": entry.metadata.namespace, "name": entry.metadata.name}
                services[entry.metadata.namespace].append({**(entry.whole or {}), "metadata": metadata})
            return services, ""

        return self._cached(scope, read)

    def _cached[T](self, key: str, read: Callable[[], T]) -> T:
        clock = self.finder.lists.client.clock
        with self._lock:
            now = clock.monotonic()
            for other, (read_at, _) in list(self._cache.items()):
                if now - read_at >= (self.max_age if other == key else max(self.max_age, KEPT)):
                    del self._cache[other]
            if key not in self._cache:
                value = read()
                self._cache[key] = clock.monotonic(), value
            return cast("T", self._cache[key][1])


def _backends(pods: Sequence[Target], workloads: Sequence[IndexedWorkload]) -> Iterator[Backend]:
    """Yield each pod with its workload's ports, if they are known. A pod's target has only its metadata."""
    ports = {name: workload.backend.ports for workload in workloads for name in workload.backend.names}
    for pod in pods:
        known = (ports[owner] for owner in owner_names(pod) if owner in ports)
        yield Backend(pod.scope, (f"{pod.scope}/Pod/{pod.name}", pod.group), pod.labels, next(known, None))


def _labelled(gaps: Sequence[str]) -> tuple[str, ...]:
    return tuple(f"callers: {gap}" for gap in dict.fromkeys(gaps))
