"""Send test requests to the annotated routes of the workloads that call a fault's target."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import timedelta
from functools import cache, partial

from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.model.resilience.routes import MAX_ROUTES, REQUESTS
from simian_army.core.model.targets import MOST_WORKLOADS
from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import Value, replace
from simian_army.measuring.owner_limits import limits_of_workload
from simian_army.measuring.request_stream import MIN_RATE, RATE, RequestSource
from simian_army.platforms.kubernetes.declared_dependencies import listed_words
from simian_army.platforms.kubernetes.facts import ANNOTATIONS, at
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.service_address import (
    REQUEST,
    ServiceAddress,
    address_of,
    is_path,
    list_services,
    workload_of,
)
from simian_army.safety.probes.traffic import ServiceClient, reachable


class CallerTraffic(Value):
    """Decides which of one fault's callers get requests. ``has_opted_in`` checks whether a pod allows that fault.

    If the fault ``adds_delay``, a few slow requests are timed beyond their timeout.
    """

    cluster: Kubernetes
    has_opted_in: Callable[[Target], bool]
    shortest_timeout: float = 0.0
    max_tolerance: timedelta | None = None
    adds_delay: bool = False

    def find(self, callers: Iterable[str]) -> Iterator[RequestSource | Reason]:
        """Yield a ``RequestSource`` for each route of these workloads, or the reason why a workload gets none."""
        for group, sources in self._sources_by_caller(callers):
            if isinstance(sources, Reason):
                yield replace(sources, text=f"{group}: {sources}", seen=sources.text)
            else:
                yield from sources

    def gaps(self, callers: Iterable[str]) -> dict[str, Reason]:
        """Return the reason for each of these workloads that would get no requests."""
        return {group: gap for group, gap in self._sources_by_caller(callers) if isinstance(gap, Reason)}

    def _sources_by_caller(self, callers: Iterable[str]) -> Iterator[tuple[str, list[RequestSource] | Reason]]:
        pods_in = cache(self._pods)  # list each namespace only once
        measured = 0
        for group in sorted(callers):
            namespace = group.partition("/")[0]
            sources: list[RequestSource] | Reason
            try:
                pods = [pod for pod in pods_in(namespace) if pod.group == group]
                sources = self._sources(group, pods)
            except SimianError as error:
                sources = Reason(Code.UNREADABLE, str(error))

            if isinstance(sources, Reason):
                yield group, sources
            elif measured == MOST_WORKLOADS:
                yield group, Reason(Code.TOO_MANY_WORKLOADS, f"only the first {MOST_WORKLOADS} callers are measured")
            else:
                measured += 1
                yield group, sources

    def _sources(self, group: str, pods: Sequence[Target]) -> list[RequestSource] | Reason:
        """Return a ``RequestSource`` for each route of one calling workload, or the reason why it gets no requests."""
        owner = workload_of(pods[0]) if pods else None
        if not owner:
            return Reason(Code.NO_SERVICE, "the caller has no pods")
        if not any(map(self.has_opted_in, pods)):
            return Reason(Code.CALLER_NOT_OPTED_IN, "the caller has not opted in to this fault")

        scope = pods[0].scope
        kind, name = owner
        workload = self.cluster.find_by_name(kind, scope, name) or {}
        listed_services = list_services(self.cluster, workload) if workload else []
        services = {f"{scope}/{at(service, 'metadata.name')}": service for service in listed_services}
        address = reachable(address_of(workload, services.values()), self.cluster)
        if isinstance(address, Reason):
            return address
        paths = routes_of(workload, address)
        if isinstance(paths, Reason):
            return paths

        find_objection = partial(self._objection, scope, services[address.name])
        if objection := find_objection():
            return objection

        rate = max(MIN_RATE, RATE // len(paths))  # the routes share one probe's rate
        limits = limits_of_workload(workload, self.max_tolerance)
        clients = [
            ServiceClient(replace(address, path=path), self.cluster.clock, group, self.shortest_timeout, limits)
            for path in paths
        ]
        sources = [client.timed_source(group) if self.adds_delay else client.source(group) for client in clients]
        return [replace(source, rate=rate, objection=find_objection) for source in sources]

    def _objection(self, scope: str, service: Json) -> Reason:
        """Return why a Service must get no requests. They can reach any pod that it selects, of any workload."""
        try:
            pods = self._pods(scope, selector_to_query({"matchLabels": at(service, "spec.selector")}))
        except SimianError as error:
            return Reason(Code.UNREADABLE, f"the caller's opt-in cannot be confirmed: {error}")
        if pod := next((pod for pod in pods if not self.has_opted_in(pod)), None):
            return Reason(Code.CALLER_NOT_OPTED_IN, f"the caller's Service selects {pod}, which has not opted in")
        return NO_REASON

    def _pods(self, scope: str, labels: str = "") -> list[Target]:
        """Return the matching pods, except our own test and proxy pods."""
        return [pod for pod in self.cluster.find(Selector("pod", (scope,), labels)) if not pod.facts.get("made")]


def routes_of(workload: Json, address: ServiceAddress) -> list[str] | Reason:
    """Return the paths in a workload's annotations, or the reason why there is none to request."""
    workload_annotations = at(workload, ANNOTATIONS) or {}
    pod_annotations = at(workload, f"spec.template.{ANNOTATIONS}") or {}
    listed_paths = [address.path, *listed_words(REQUESTS, workload_annotations, pod_annotations)]
    paths = list(dict.fromkeys(path for path in listed_paths if path))
    if len(paths) > MAX_ROUTES or not all(map(is_path, paths)):
        text = f"the annotation {REQUESTS} must list at most {MAX_ROUTES} paths, such as '/products, /cart'"
        return Reason(Code.INVALID_PATH, text)
    if not paths:
        return Reason(Code.NO_ROUTE, f"the caller needs an annotation such as {REQUEST}=/products")
    return paths
