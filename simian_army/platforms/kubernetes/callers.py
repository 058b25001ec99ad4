"""Find the callers of Services: the workloads that refer to them by name."""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any, TypedDict, TypeVar, cast

import msgspec
from msgspec import Struct, field

from simian_army.core.errors import PlatformError
from simian_army.core.kubernetes.pods import Callers
from simian_army.core.model import Json, Target
from simian_army.core.patterns import Scopes
from simian_army.core.values import Value
from simian_army.platforms.kubernetes.discovery import KEPT
from simian_army.platforms.kubernetes.facts import at
from simian_army.platforms.kubernetes.finder import Finder, make_target
from simian_army.platforms.kubernetes.kinds import ARGO_ROLLOUT, CONFIGMAP, KINDS, SERVICE, Kind
from simian_army.platforms.kubernetes.metadata import Entry, Meta
from simian_army.platforms.kubernetes.request import Call
from simian_army.platforms.kubernetes.service_names import ServiceName, named_services, selecting_services
from simian_army.platforms.kubernetes.settings import ClusterSettings

T = TypeVar("T")


class _Content(TypedDict, total=False):
    spec: Any
    data: Any


_CONTENT: msgspec.json.Decoder[Any] = msgspec.json.Decoder(_Content)


class _Index(Struct):
    """Workloads, indexed by the Services that they refer to."""

    workloads: defaultdict[ServiceName, list[tuple[Kind, Meta]]] = field(default_factory=lambda: defaultdict(list))
    gaps: list[str] = field(default_factory=list)


class Dependents(Value):
    """The workloads that are known to use each host, such as ``redis.shop``, and what could not be read."""

    by_host: Mapping[str, Collection[str]]
    gaps: Sequence[str] = ()


class CallerSearch(Struct):
    """Searches the configured namespaces for workloads that call a Service. Thread-safe.

    Results are cached for ``max_age`` seconds and shared between faults.

    ``read_dependents`` returns callers that a pod template may not reveal. It lists all workloads again, so it is used
    only if a target is a Service, or if ``always_reads_dependents`` is set.
    """

    finder: Finder
    settings: ClusterSettings
    read_dependents: Callable[[], Dependents] = lambda: Dependents({})
    always_reads_dependents: bool = False
    max_age: float = KEPT
    _cache: dict[str, tuple[float, object]] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def find(self, targets: Sequence[Target]) -> Callers:
        """Find the workloads that call these targets, which may be Services or pods.

        A workload is assumed to call a Service if the Service's name appears in the workload's configuration. For a
        pod, the search uses the Services that select the pod.
        """
        gaps: list[str] = []
        services = set(self._services(targets, gaps))
        index = self._cached("", self._read_index) if services else _Index()
        found = [workload for service in services for workload in index.workloads.get(service, ())]
        owners = self.finder.owners()
        owners.learn(meta for _, meta in found if meta.controller())
        groups = {
            make_target(kind.name.lower(), meta, owners.family(meta)).group
            if meta.controller()
            else f"{meta.namespace}/{kind.name}/{meta.name}"
            for kind, meta in found
        }
        if services and (self.always_reads_dependents or any(target.kind == "service" for target in targets)):
            dependents = self._cached("/dependents", self.read_dependents)  # the other keys are namespaces
            groups.update(*(dependents.by_host.get(f"{each.name}.{each.namespace}", ()) for each in services))
            gaps += dependents.gaps
        return Callers(frozenset(groups), tuple(f"callers: {gap}" for gap in (*gaps, *index.gaps)))

    def _services(self, targets: Sequence[Target], gaps: list[str]) -> Iterator[ServiceName]:
        yield from (ServiceName(target.scope, target.name) for target in targets if target.kind == "service")
        for scope, labels in {(pod.scope, frozenset(pod.labels.items())) for pod in targets if pod.kind == "pod"}:
            services, problems = self._read_services(scope)
            gaps += [problem for problem in problems if problem not in gaps]
            yield from (ServiceName(scope, each["name"]) for each in selecting_services(services, dict(labels)))

    def _read_services(self, scope: str) -> tuple[list[Json], list[str]]:
        def read() -> tuple[list[Json], list[str]]:
            gaps: list[str] = []
            entries = self._list(SERVICE, scope, gaps)
            return [{**(entry.whole or {}), "name": entry.metadata.name} for entry in entries], gaps

        return self._cached(scope, read)

    def _read_index(self) -> _Index:
        index = _Index()
        scopes = Scopes((self.settings.namespaces,))
        kinds = [KINDS[name] for name in ("deployment", "statefulset", "daemonset")]
        if self.settings.rollouts or (ARGO_ROLLOUT.group, ARGO_ROLLOUT.plural) in self.settings.owners:
            kinds.append(ARGO_ROLLOUT)
        for scope in scopes.exact() or ("",):
            config_maps = defaultdict[str, dict[str, Json]](dict)
            for entry in self._list(CONFIGMAP, scope, index.gaps) if self.settings.search_configmaps else ():
                config_maps[entry.metadata.namespace][entry.metadata.name] = at(entry.whole or {}, "data") or {}
            workloads = ((kind, entry) for kind in kinds for entry in self._list(kind, scope, index.gaps))
            for kind, entry in workloads:
                meta = entry.metadata
                template = at(entry.whole or {}, "spec.template")
                if meta.namespace in scopes and isinstance(template, dict):
                    for service in named_services(template, meta.namespace, config_maps[meta.namespace]):
                        index.workloads[service].append((kind, meta))
        return index

    def _list(self, kind: Kind, scope: str, gaps: list[str]) -> list[Entry]:
        try:
            return self.finder.lists.collect(Call("list", kind, scope), lambda entry: entry, _CONTENT)
        except PlatformError as error:
            gaps.append(str(error))
            return []

    def _cached(self, key: str, read: Callable[[], T]) -> T:
        clock = self.finder.lists.client.clock
        with self._lock:
            self._cache = {
                key: found for key, found in self._cache.items() if clock.monotonic() - found[0] < self.max_age
            }
            if key not in self._cache:
                value = read()
                self._cache[key] = clock.monotonic(), value
            return cast("T", self._cache[key][1])
