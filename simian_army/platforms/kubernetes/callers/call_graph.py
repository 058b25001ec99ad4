"""Follow the calls to a Service backwards: to its callers, their Services, and those Services' callers."""

from collections import defaultdict, deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

from msgspec import Struct, field

from simian_army.core.model.callers import CallEvidence, EvidenceKind, strongest
from simian_army.core.model.entities import Json
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.callers.call_index import CallIndex, resolve_groups
from simian_army.platforms.kubernetes.services.service_backends import EndpointReader, match_services
from simian_army.platforms.kubernetes.services.service_names import ServiceName, services_for_host
from simian_army.platforms.kubernetes.workloads.finder import Finder

_DEPENDENCY = CallEvidence(EvidenceKind.DEPENDENCY, "a declared or tested dependency")
_INGRESS_DEPENDENCY = CallEvidence(EvidenceKind.INGRESS, _DEPENDENCY.place)
_UNTESTED = CallEvidence(EvidenceKind.WORD, "an incomplete resilience test")


class Dependents(Value):
    """The workloads that are known to use each host, such as ``redis.shop``, and what could not be read.

    ``untested`` has those whose resilience test found the host, possibly as a bare word, but never exercised it.
    """

    by_host: Mapping[str, Collection[str]]
    gaps: Sequence[str] = ()
    untested: Mapping[str, Collection[str]] = {}


class CallGraph(Struct):
    """The calls in the manifests (``index``) and the declared or tested ones (``dependents``).

    ``services_in`` returns a namespace's Services, or raises ``PlatformError``. The faults of a large run share one
    graph, so it caches its edges. Concurrent threads at worst compute an edge twice.
    """

    finder: Finder
    index: CallIndex
    dependents: Dependents
    services_in: Callable[[str], Sequence[Json]]
    read_endpoints: EndpointReader
    _callers: dict[ServiceName, list[tuple[str, CallEvidence]]] = field(default_factory=dict)
    _services: dict[str, Mapping[str, Sequence[ServiceName]]] = field(default_factory=dict)

    def callers(self, services: Iterable[ServiceName], hosts: Iterable[str] = ()) -> dict[str, CallEvidence]:
        """Return the workloads that call any of these Services or AWS hosts, each with its strongest evidence."""
        found = defaultdict[str, list[CallEvidence]](list)
        for group, evidence in (*self._calls_to(services), *self._calls_to_cloud(hosts)):
            found[group].append(evidence)
        return {group: strongest(evidence) for group, evidence in found.items()}

    def indirect_callers(self, services: Collection[ServiceName], direct: Collection[str]) -> dict[str, str]:
        """Map each workload that calls these Services through others to the next one on a shortest path.

        The nearest workloads come first.

        Raises:
            PlatformError: a caller's Services could not be listed.
        """
        targets = set(services)
        next_hops: dict[str, str] = {}
        queue = deque(sorted(direct))
        while queue:
            group = queue.popleft()
            own_services = self._services_of(group)
            if targets.intersection(own_services):  # a backend that mentions its own Service is not a caller
                continue
            for caller, _ in self._calls_to(own_services):
                if caller not in direct and caller not in next_hops:
                    next_hops[caller] = group
                    queue.append(caller)
        return next_hops

    def upstream_calls(self, services: Collection[ServiceName], direct: Collection[str]) -> dict[str, list[str]]:
        """Map these Services' ``direct`` callers, and theirs in turn, to the callers for which the evidence is strong.

        Raises:
            PlatformError: a caller's Services could not be listed.
        """
        callers: dict[str, list[str]] = {}
        queue = deque(direct)
        while queue:
            group = queue.popleft()
            if group in callers:
                continue
            own_services = self._services_of(group)
            is_backend = not set(services).isdisjoint(own_services)
            calls = () if is_backend else self._calls_to(own_services)
            callers[group] = sorted({caller for caller, evidence in calls if evidence.is_strong} - {group})
            queue += callers[group]
        return callers

    def called_services(self, group: str, *, on_any_evidence: bool = False) -> list[ServiceName]:
        """Return the Services that a workload calls. A bare word or a shared list of addresses is weak evidence."""
        namespace = group.partition("/")[0]
        candidates = set(self.index.ingress_hosts.values())
        for service, calls in self.index.calls.items():
            if any(workload.meta.namespace == namespace for workload, _ in calls):
                candidates.add(service)
        for host, users in self.dependents.by_host.items():
            if group in users:
                candidates.update(services_for_host(host, namespace))

        called = list[ServiceName]()
        for service in sorted(candidates):
            own_calls = [evidence for caller, evidence in self._calls_to([service]) if caller == group]
            if any(on_any_evidence or evidence.is_strong for evidence in own_calls):
                called.append(service)
        return called

    def backends(self, service: ServiceName) -> set[str]:
        """Return the workloads that serve a Service.

        Raises:
            PlatformError: the Services of its namespace could not be listed.
        """
        if service.namespace not in self.index.workloads:
            return set()
        return {group for group, services in self._served_in(service.namespace).items() if service in services}

    def services_by_workload(self, namespace: str, services: Sequence[Json]) -> Mapping[str, Sequence[ServiceName]]:
        """Return which of these Services each workload in their namespace serves."""
        workloads = self.index.workloads.get(namespace, ())
        resolve_groups(self.finder, workloads)
        backends = [workload.backend for workload in workloads]
        found = defaultdict[str, list[ServiceName]](list)
        for workload, own in zip(workloads, match_services(services, backends, self.read_endpoints), strict=True):
            found[workload.group] += map(ServiceName.of, own)
        return found

    def _calls_to(self, services: Iterable[ServiceName]) -> Iterator[tuple[str, CallEvidence]]:
        for service in services:
            if service not in self._callers:
                self._callers[service] = list(self._find_calls(service))
            yield from self._callers[service]

    def _calls_to_cloud(self, hosts: Iterable[str]) -> Iterator[tuple[str, CallEvidence]]:
        for host in hosts:
            calls = self.index.cloud_calls.get(host, ())
            resolve_groups(self.finder, [workload for workload, _ in calls])
            yield from ((workload.group, evidence) for workload, evidence in calls)
            yield from ((group, _DEPENDENCY) for group in sorted(self.dependents.by_host.get(host, ())))

    def _find_calls(self, service: ServiceName) -> Iterator[tuple[str, CallEvidence]]:
        calls = self.index.calls.get(service, ())
        resolve_groups(self.finder, [workload for workload, _ in calls])
        yield from ((workload.group, evidence) for workload, evidence in calls)

        hosts = {host: _INGRESS_DEPENDENCY for host, backend in self.index.ingress_hosts.items() if backend == service}
        hosts[f"{service.name}.{service.namespace}"] = _DEPENDENCY
        for host, evidence in hosts.items():
            yield from ((group, evidence) for group in sorted(self.dependents.by_host.get(host, ())))
            yield from ((group, _UNTESTED) for group in sorted(self.dependents.untested.get(host, ())))

    def _services_of(self, group: str) -> Sequence[ServiceName]:
        return self._served_in(group.partition("/")[0]).get(group, ())

    def _served_in(self, namespace: str) -> Mapping[str, Sequence[ServiceName]]:
        if namespace not in self._services:
            self._services[namespace] = self.services_by_workload(namespace, self.services_in(namespace))
        return self._services[namespace]
