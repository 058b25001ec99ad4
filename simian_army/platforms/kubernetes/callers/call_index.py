"""List the workloads in the configured namespaces, and index them by the Services that their manifests refer to."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, TypedDict

from msgspec import Struct, field

from simian_army.core.model.callers import MAX_CONFIG_MAP_USERS, CallEvidence
from simian_army.core.model.entities import Json
from simian_army.core.util.conversion import Decoder, create_decoder
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.patterns import Scopes
from simian_army.platforms.kubernetes.api.kinds import ARGO_ROLLOUT, CONFIGMAP, KINDS, RESOURCES, Kind
from simian_army.platforms.kubernetes.api.metadata import Entry, Meta
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.callers.call_evidence import find_calls, find_cloud_calls
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_settings import pod_settings, used_config_maps
from simian_army.platforms.kubernetes.services.service_backends import Backend
from simian_army.platforms.kubernetes.services.service_names import ServiceName
from simian_army.platforms.kubernetes.workloads.finder import Finder, make_target

INGRESS = RESOURCES["ingresses.networking.k8s.io"]

NO_CONFIG_MAPS = "ConfigMaps were not searched for callers; set platforms.kubernetes.search_configmaps to true"
NO_INGRESSES = "callers that use an Ingress host may be missing; grant permission to list ingresses"
NO_ROLLOUTS = "callers that are Argo Rollouts may be missing; grant permission to get and list rollouts.argoproj.io"

ACME_CHALLENGE = "/.well-known/acme-challenge/"
"""cert-manager routes this path to a Service of its own while it renews a host's certificate."""


class _Content(TypedDict, total=False):
    spec: Any
    data: Any


_CONTENT: Decoder[Any] = create_decoder(_Content)


class IndexedWorkload(Struct):
    """A workload in the index. If it has a controller, ``group`` is empty until ``resolve_groups`` sets it."""

    kind: Kind
    meta: Meta
    backend: Backend
    group: str


class CallIndex(Struct):
    """The workloads in each namespace, and those that refer to each Service and to each AWS host name.

    ``gaps`` has the read errors. ``unsearched`` describes the optional sources that were left out, with the remedy.
    """

    workloads: defaultdict[str, list[IndexedWorkload]] = field(default_factory=lambda: defaultdict(list))
    calls: defaultdict[ServiceName, list[tuple[IndexedWorkload, CallEvidence]]] = field(
        default_factory=lambda: defaultdict(list)
    )
    cloud_calls: defaultdict[str, list[tuple[IndexedWorkload, CallEvidence]]] = field(
        default_factory=lambda: defaultdict(list)
    )
    ingress_hosts: Mapping[str, ServiceName] = field(default_factory=dict)
    gaps: list[str] = field(default_factory=list)
    unsearched: set[str] = field(default_factory=set)


def read_index(finder: Finder, settings: ClusterSettings) -> CallIndex:
    """Search every configured namespace. Read errors become the index's ``gaps``."""
    return _IndexReader(finder, settings, Scopes((settings.namespaces,))).read()


def list_entries(finder: Finder, kind: Kind, scope: str) -> list[Entry]:
    """List objects with only their metadata, ``spec`` and ``data``.

    Raises:
        Forbidden, PlatformError: the list could not be read.
    """
    return finder.lists.collect(Call("list", kind, scope), lambda entry: entry, _CONTENT)


def resolve_groups(finder: Finder, workloads: Collection[IndexedWorkload]) -> None:
    """Set each workload's ``group`` to its top-level owner. This takes requests, so the index does not do it."""
    owned = [workload for workload in workloads if not workload.group]
    if not owned:
        return
    owners = finder.owners()
    owners.learn(workload.meta for workload in owned)
    for workload in owned:
        workload.group = make_target(workload.kind.name.lower(), workload.meta, owners.family(workload.meta)).group


def ingress_hosts(ingresses: Iterable[tuple[str, Json]]) -> dict[str, ServiceName]:
    """Return the hosts that are routed to only one Service, given each Ingress with its namespace."""
    backends = defaultdict[str, set[ServiceName]](set)
    for namespace, ingress in ingresses:
        for rule in items_at(ingress, "spec.rules"):
            if host := rule.get("host"):
                # A `resource` backend has no Service, but still counts as another destination.
                names = (at(backend, "service.name") or "" for backend in _backends(ingress, rule))
                backends[host].update(ServiceName(namespace, name) for name in names)
    return {host: services.pop() for host, services in backends.items() if len(services) == 1}


class _IndexReader(Struct):
    finder: Finder
    settings: ClusterSettings
    scopes: Scopes
    index: CallIndex = field(default_factory=CallIndex)

    def read(self) -> CallIndex:
        scopes = self.scopes.exact() or ("",)
        ingresses = [entry for scope in scopes for entry in self._list(INGRESS, scope, NO_INGRESSES)]
        self.index.ingress_hosts = ingress_hosts((entry.metadata.namespace, entry.whole or {}) for entry in ingresses)
        for scope in scopes:
            config_maps = self._config_maps(scope)
            for namespace, templates in self._templates(scope).items():
                self._add(namespace, templates, config_maps.get(namespace, {}))
        return self.index

    def _add(
        self, namespace: str, templates: Sequence[tuple[IndexedWorkload, Json]], config_maps: Mapping[str, Json]
    ) -> None:
        users = Counter(name for _, template in templates for name in used_config_maps(template))
        shared = {name for name, count in users.items() if count > MAX_CONFIG_MAP_USERS}
        for workload, template in templates:
            self.index.workloads[namespace].append(workload)
            settings = list(pod_settings(template, config_maps))
            for host, evidence in dict.fromkeys(find_cloud_calls(settings)):
                self.index.cloud_calls[host].append((workload, evidence))
            calls = find_calls(settings, namespace, shared, self.index.ingress_hosts)
            for service, evidence in dict.fromkeys(calls):
                self.index.calls[service].append((workload, evidence))

    def _config_maps(self, scope: str) -> Mapping[str, Mapping[str, Json]]:
        """Return the data of each ConfigMap, by namespace and name."""
        if not self.settings.search_configmaps:
            self.index.unsearched.add(NO_CONFIG_MAPS)
            return {}
        config_maps = defaultdict[str, dict[str, Json]](dict)
        for entry in self._list(CONFIGMAP, scope):
            config_maps[entry.metadata.namespace][entry.metadata.name] = at(entry.whole or {}, "data") or {}
        return config_maps

    def _templates(self, scope: str) -> Mapping[str, Sequence[tuple[IndexedWorkload, Json]]]:
        """Return each namespace's workloads, with their pod templates."""
        kinds = [KINDS[name] for name in ("deployment", "statefulset", "daemonset")]
        entries = [(kind, entry) for kind in kinds for entry in self._list(kind, scope)]
        entries += [(ARGO_ROLLOUT, entry) for entry in self._rollouts(scope)]
        objects = {_full_name(kind, entry.metadata): entry.whole or {} for kind, entry in entries}

        templates = defaultdict[str, list[tuple[IndexedWorkload, Json]]](list)
        for kind, entry in entries:
            meta = entry.metadata
            source = entry.whole or {}
            if reference := at(source, "spec.workloadRef"):  # a Rollout can use a Deployment's template
                source = objects.get(f"{meta.namespace}/{at(reference, 'kind')}/{at(reference, 'name')}", {})
            template = at(source, "spec.template")
            if isinstance(template, dict):
                group = "" if meta.controller() else _full_name(kind, meta)
                backend = Backend.of(meta.namespace, _full_name(kind, meta), template)
                templates[meta.namespace].append((IndexedWorkload(kind, meta, backend, group), template))
        return templates

    def _rollouts(self, scope: str) -> list[Entry]:
        """List the Argo Rollouts. A missing permission is an error only if the configuration needs it."""
        if self.settings.rollouts or (ARGO_ROLLOUT.group, ARGO_ROLLOUT.plural) in self.settings.owners:
            return self._list(ARGO_ROLLOUT, scope)
        try:
            # Without the permission, a list is forbidden even if the kind is not installed.
            is_installed = self.finder.catalog.serves(ARGO_ROLLOUT)
        except PlatformError:
            is_installed = True
        return self._list(ARGO_ROLLOUT, scope, NO_ROLLOUTS) if is_installed else []

    def _list(self, kind: Kind, scope: str, if_forbidden: str = "") -> list[Entry]:
        """List the objects in configured namespaces. ``if_forbidden`` is the note for an optional permission."""
        try:
            entries = list_entries(self.finder, kind, scope)
        except PlatformError as error:
            if if_forbidden and isinstance(error, Forbidden):
                self.index.unsearched.add(if_forbidden)
            else:
                self.index.gaps.append(str(error))
            return []
        return [entry for entry in entries if entry.metadata.namespace in self.scopes]


def _full_name(kind: Kind, meta: Meta) -> str:
    return f"{meta.namespace}/{kind.name}/{meta.name}"


def _backends(ingress: Json, rule: Json) -> Iterator[Json]:
    paths = items_at(rule, "http.paths")
    for path in paths:
        if not str(path.get("path")).startswith(ACME_CHALLENGE):
            yield path.get("backend") or {}
    default = at(ingress, "spec.defaultBackend")
    if default and not any(map(_matches_everything, paths)):
        yield default


def _matches_everything(path: Json) -> bool:
    return path.get("path", "/") in ("/", "/*") and path.get("pathType") != "Exact"
