"""Find the workloads that each journey names, and those that its own workload calls."""

import math
import threading
from collections.abc import Callable, Mapping, Sequence

from msgspec import Struct, field

from simian_army.app.cluster import kubernetes_of
from simian_army.app.workloads import search_cluster, search_operators_pods
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.journeys import Journey, JourneyReach
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.model.targets import NamedScope, group_label, is_called, resolve
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.callers.callers import CallerSearch
from simian_army.platforms.kubernetes.service_address import find_address

OTHER_KINDS = {"aws": ("asg", "service", "database", "cache", "instance", "load-balancer"), "toxiproxy": ("proxy",)}
"""The kinds of target that are searched, in this order, while Kubernetes has no workload for a name."""

_SET_URL = "set the journey's `url`"


class JourneySearch(Struct):
    """Resolves the journeys' names, and caches the result for ``max_age`` seconds. Thread-safe."""

    journeys: Sequence[Journey]
    platforms: Mapping[str, Platform]
    caller_search: Callable[[], CallerSearch]
    clock: Clock
    max_age: float
    _found: Sequence[JourneyReach] = ()
    _read_at: float = -math.inf
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def find(self) -> Sequence[JourneyReach]:
        """Return what each journey covers. Whatever cannot be read is listed in its ``gaps``."""
        with self._lock:
            if self.clock.monotonic() - self._read_at >= self.max_age:
                workloads, gaps = self._list_workloads()
                self._found = [self._reach(journey, workloads, gaps) for journey in self.journeys]
                self._read_at = self.clock.monotonic()
            return self._found

    def _list_workloads(self) -> tuple[list[Target], list[str]]:
        workloads = list[Target]()
        gaps = list[str]()
        if cluster := kubernetes_of(self.platforms):
            try:
                workloads, gaps = search_cluster(cluster)
            except PlatformError as error:
                gaps.append(str(error))
            if self._lacks_names(workloads):
                workloads += search_operators_pods(cluster)[0]

        for name in OTHER_KINDS.keys() & self.platforms.keys():
            for kind in OTHER_KINDS[name]:
                try:
                    workloads += self.platforms[name].find(Selector(kind)) if self._lacks_names(workloads) else ()
                except PlatformError as error:
                    gaps.append(str(error))
        return workloads, gaps

    def _lacks_names(self, workloads: Sequence[Target]) -> bool:
        names = (name for journey in self.journeys for name in _names(journey))
        return not all(any(is_called(name, workload) for workload in workloads) for name in names)

    def _reach(self, journey: Journey, workloads: Sequence[Target], gaps: Sequence[str]) -> JourneyReach:
        named = dict[str, Target]()
        unknown = dict[str, str]()
        for name in _names(journey):
            try:
                found = resolve(name, workloads, "the search")
            except UsageError as error:
                unknown[name] = str(error)
                continue
            if isinstance(found, NamedScope):
                unknown[name] = f"{name} is a namespace or region; name one workload in it"
            else:
                named[name] = found

        def full_names(names: Sequence[str]) -> frozenset[str]:
            return frozenset(group_label(named[name]) for name in names if name in named)

        start = named.get(journey.workload)
        called = set[str]()
        try:
            if start and start.platform == "kubernetes":
                called = self.caller_search().all_dependencies(start.group)
        except PlatformError as error:
            gaps = [*gaps, str(error)]

        targets = {workload.group: workload for workload in workloads if workload.group in called}
        targets |= {group_label(workload): workload for workload in named.values()}
        address = self._find_url(journey, start)
        return JourneyReach(
            journey,
            start=group_label(start) if start else "",
            required=full_names(journey.required),
            optional=full_names(journey.optional),
            called=frozenset(called),
            unknown=unknown,
            url=address if isinstance(address, str) else "",
            obstacle=address if isinstance(address, Reason) else NO_REASON,
            gaps=tuple(dict.fromkeys(gaps)),
            targets=targets,
        )

    def _find_url(self, journey: Journey, start: Target | None) -> str | Reason:
        if journey.workload and start is None:
            return Reason(Code.NO_SERVICE, f"its workload {journey.workload} was not found")
        if journey.url:
            return journey.url
        from simian_army.safety.probes.traffic import reachable  # loads the HTTP client

        cluster = kubernetes_of(self.platforms)
        if not (cluster and start and start.platform == cluster.name):
            return Reason(Code.NO_SERVICE, f"{journey.workload} has no Service; {_SET_URL}")
        address = reachable(find_address(cluster, start), cluster)
        return replace(address, text=f"{address}; {_SET_URL}") if isinstance(address, Reason) else address.url


def _names(journey: Journey) -> list[str]:
    return [name for name in (journey.workload, *journey.required, *journey.optional) if name]
