"""Send test requests to the annotated routes of the nearest workloads that call a fault's target."""

from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import partial

from msgspec import Struct, field

from simian_army.core.model.call_paths import CallPath, CallPaths
from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.model.resilience.routes import MAX_ROUTES, REQUESTS
from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import replace
from simian_army.measuring.owner_limits import limits_of_workload
from simian_army.measuring.request_stream import MIN_RATE, RATE, RequestSource
from simian_army.platforms.kubernetes.objects.facts import ANNOTATIONS, at
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.service_address import (
    REQUEST,
    ServiceAddress,
    address_of,
    is_path,
    list_services,
    workload_of,
)
from simian_army.platforms.kubernetes.services.declared_dependencies import listed_words
from simian_army.safety.probes.nearest_routes import NearestRoutes, find_nearest_routes
from simian_army.safety.probes.traffic import ServiceClient, not_http, reachable

_UNKNOWN_KIND = Reason(Code.NO_SERVICE, "the caller's pods have no Deployment, StatefulSet or DaemonSet")


class CallerTraffic(Struct):
    """Decides which of one fault's callers get requests. ``has_opted_in`` checks whether a pod allows that fault.

    If the fault ``adds_delay``, a few slow requests are timed beyond their timeout.
    """

    cluster: Kubernetes
    has_opted_in: Callable[[Target], bool]
    shortest_timeout: float = 0.0
    max_tolerance: timedelta | None = None
    adds_delay: bool = False
    _listed: dict[str, list[Target]] = field(default_factory=dict)

    def find(self, paths: CallPaths, visited: Container[str] = ()) -> Iterator[RequestSource | Reason]:
        """Yield a ``RequestSource`` for each route of the nearest callers with any, and why others get no requests.

        The callers that a journey has ``visited`` need no route.
        """
        nearest = self._search(paths)
        for group, sources in nearest.routes.items():
            path = self.path_from(paths, group)
            find_excuse = self.excuse_for(group, path)
            yield from (replace(source, path=path, find_excuse=find_excuse) for source in sources)
        for group, gap in nearest.gaps.items():
            if group not in visited:
                yield replace(
                    gap, text=f"{group}: {gap}", seen=gap.text, workload=group if gap.code is Code.NO_ROUTE else ""
                )

    def gaps(self, paths: CallPaths) -> Mapping[str, Reason]:
        """Return why each caller would be measured neither by its own routes nor by those of its callers."""
        return self._search(paths).gaps

    def path_from(self, paths: CallPaths, group: str) -> CallPath | None:
        """Return how a workload's calls reach the target. Its routes count only for a caller that has opted in."""
        path = paths.path_from(group)
        if path is None or not path.stands_in_for:
            return path
        with suppress(SimianError):
            pods = self._pods_of(path.stands_in_for)
            if pods and all(map(self.has_opted_in, pods)):
                return path
        return replace(path, stands_in_for="")

    def excuse_for(self, group: str, path: CallPath | None) -> Callable[[Container[str]], Reason]:
        """Return a function that checks whether a route fails because a workload on its path was scaled to zero."""
        running = list[Target]()
        for name in (group, *(path.via if path else ())):
            with suppress(SimianError):
                running += self._pods_of(name)[:1]
        return partial(self._find_scaled_to_zero, running)

    def _search(self, paths: CallPaths) -> NearestRoutes[list[RequestSource]]:
        def read_routes(group: str) -> list[RequestSource] | Reason:
            try:
                return self._sources(group, self._pods_of(group))
            except SimianError as error:
                return Reason(Code.UNREADABLE, str(error))

        return find_nearest_routes(paths, read_routes, is_doubtful=lambda sources: bool(sources[0].other_protocol))

    def _sources(self, group: str, pods: Sequence[Target]) -> list[RequestSource] | Reason:
        """Return a ``RequestSource`` for each route of one calling workload, or the reason why it gets no requests."""
        owner = workload_of(pods[0]) if pods else None
        if not owner:
            return _UNKNOWN_KIND if pods else Reason(Code.NO_PODS, "the caller has no pods")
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

    def _find_scaled_to_zero(self, pods: Sequence[Target], ours: Container[str]) -> Reason:
        """Name the first of these pods' workloads that now has no replicas, unless it is a target of ``ours``."""
        for pod in pods:
            owner = workload_of(pod)
            if owner is None or pod.group in ours:
                continue
            kind, name = owner
            with suppress(SimianError):  # missing evidence excuses no harm
                if at(self.cluster.find_by_name(kind, pod.scope, name) or {}, "spec.replicas") == 0:
                    return Reason(Code.NO_PODS, f"{pod.group} was scaled to zero during the run")
        return NO_REASON

    def _pods_of(self, group: str) -> list[Target]:
        """Return the pods that a workload had when its namespace was first listed."""
        namespace = group.partition("/")[0]
        if namespace not in self._listed:
            self._listed[namespace] = self._pods(namespace)
        return [pod for pod in self._listed[namespace] if pod.group == group]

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
    if not paths and address.other_protocol:
        return not_http(address.other_protocol)
    if not paths:
        return Reason(Code.NO_ROUTE, f"the caller needs an annotation such as {REQUEST}=/products")
    return paths
