"""Resolve an object's chain of owners up to the top-level owner, and read each owner's labels."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct, field

from simian_army.core.model.entities import NOTHING, Json, Level, Target
from simian_army.core.model.kubernetes.do_not_disrupt import DO_NOT_DISRUPT, SAFE_TO_EVICT
from simian_army.core.model.owner_retests import ANALYSED, RETEST
from simian_army.core.model.targets import WORKLOADS, ObjectReference, annotation_key
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.text import limited
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.discovery import Catalog
from simian_army.platforms.kubernetes.api.kinds import MAKERS, NAMESPACE, Kind
from simian_army.platforms.kubernetes.api.listing import MetadataLists, run_in_parallel
from simian_army.platforms.kubernetes.api.metadata import Meta, OwnerRef
from simian_army.platforms.kubernetes.api.request import FEW
from simian_army.platforms.kubernetes.objects.facts import TEMPLATES, at, pod_labels

_MAX_OWNERS = 8


class Owner(Value):
    """The owner of a Kubernetes object, such as a pod's ReplicaSet.

    ``labels`` is None if the owner could not be read. ``above`` refers to the owner's parent, such as the ReplicaSet's
    Deployment.
    """

    ref: OwnerRef
    labels: Mapping[str, str] | None
    above: OwnerRef | None


class Family(Value):
    """An object's chain of owners, such as a pod's ReplicaSet and Deployment.

    ``levels`` lists the owners, nearest first, and then the namespace. ``group`` names the top-level owner. ``facts``
    holds the ``Target.facts`` entries shared by all objects with these owners, so that thousands of pods can use one
    dictionary.
    """

    levels: tuple[Level, ...]
    group: str
    owners: tuple[OwnerRef, ...]
    facts: Json = NOTHING


class Owners(Struct):
    """Looks up and caches the owners of Kubernetes objects, such as a pod's ReplicaSet and Deployment.

    The objects' namespaces are cached too. Create a new instance for each target search, so that the cached labels are
    never stale.

    ``wide`` allows cluster-wide list requests. Leave it false if the agent might have only namespaced permissions.
    """

    bulk: MetadataLists
    catalog: Catalog
    wide: bool = False
    _known: dict[tuple[str, str], Owner] = field(default_factory=dict)
    _namespaces: dict[str, Mapping[str, str] | None] = field(default_factory=dict)
    _families: dict[tuple[str, str], Family] = field(default_factory=dict)

    def learn(self, metas: Iterable[Meta]) -> None:
        """Fetch and cache each object's namespace and chain of owners, for later calls to ``family()``.

        An owner or namespace that cannot be read is cached as unreadable.
        """
        owned = [(meta.namespace, meta.controller()) for meta in metas]
        self._learn_namespaces({scope for scope, _ in owned if scope})
        missing = {(scope, ref.uid): ref for scope, ref in owned if ref}
        for _ in range(_MAX_OWNERS):
            missing = {key: ref for key, ref in missing.items() if key not in self._known}
            if not missing:
                return
            self._fetch(missing)
            above = ((scope, self._known[scope, uid].above) for scope, uid in missing)
            missing = {(scope, ref.uid): ref for scope, ref in above if ref}

    def all_namespaces(self) -> frozenset[str]:
        """Return the names of all namespaces, and cache their labels. The result is empty if they cannot be listed.

        Only a missing permission is logged. The caller's next request reports any other failure that lasts.
        """
        metas = self.bulk.listed(NAMESPACE, "", logged=Forbidden)
        self._namespaces |= {meta.name: meta.labels or {} for meta in metas}
        return frozenset(meta.name for meta in metas)

    def prefer_one_list(self, namespaces: int, *, whole: bool = False) -> bool:
        """Return whether to send one cluster-wide list request instead of one request per namespace.

        ``namespaces`` is the number of namespaces to read. The result is True in any of these cases:

        - Many namespaces are needed.
        - We do not know which namespaces the cluster has.
        - At least half of the namespaces are needed, and cluster-wide requests are enabled (``self.wide``). This does
          not apply when we fetch full objects (``whole``), because separate requests let us parse one response while
          the others are still arriving.
        """
        most = self.wide and not whole and namespaces * 2 >= len(self._namespaces)
        return most or namespaces > self.bulk.lists.separate or not self._namespaces

    def family(self, meta: Meta) -> Family:
        """Return an object's owners, which must already have been loaded by calling ``learn``."""
        ref = meta.controller()
        key = (meta.namespace, ref.uid if ref else "")
        if key not in self._families:
            self._families[key] = self._assemble(meta.namespace, ref)
        return self._families[key]

    def _assemble(self, scope: str, ref: OwnerRef | None) -> Family:
        levels: list[Level] = []
        chain: list[OwnerRef] = []
        while ref is not None and len(chain) < _MAX_OWNERS:
            owner = self._known.get((scope, ref.uid))
            chain.append(ref)
            levels.append(Level(ref.kind, ref.name, _own_labels(owner) if owner else None))
            ref = owner.above if owner else None
        if ref is not None:
            # a cycle, or more owners than any real object has: without labels, guards deny
            levels.append(Level(ref.kind, ref.name, None))
        if scope:
            levels.append(Level("Namespace", scope, self._namespaces.get(scope)))
        # a node owns static pods, but does not replace them
        top = next((ref for ref in chain[-1:] if ref.kind != "Node"), None)
        if top is None:
            return Family(tuple(levels), "", tuple(chain))
        workload = ObjectReference(top.api_version, top.kind, scope, top.name, top.uid)
        return Family(tuple(levels), f"{scope}/{top.kind}/{top.name}", tuple(chain), {WORKLOADS: (workload,)})

    def _learn_namespaces(self, names: set[str]) -> None:
        missing = names - self._namespaces.keys()
        if len(missing) > FEW and self.wide:
            metas = self.bulk.listed(NAMESPACE, "")
        else:
            metas = self.bulk.named([(NAMESPACE, "", name) for name in missing])
        self._namespaces |= {meta.name: meta.labels or {} for meta in metas}
        for name in missing:
            self._namespaces.setdefault(name, None)

    def _fetch(self, missing: Mapping[tuple[str, str], OwnerRef]) -> None:
        kinds: dict[tuple[str, str], dict[str, list[OwnerRef]]] = defaultdict(lambda: defaultdict(list))
        for (scope, _), ref in missing.items():
            kinds[ref.api_version, ref.kind][scope].append(ref)
        for owners in run_in_parallel(lambda found: self._read(*found), list(kinds.items())):
            self._known |= owners

    def _read(self, named: tuple[str, str], scopes: Mapping[str, Sequence[OwnerRef]]) -> dict[tuple[str, str], Owner]:
        """Fetch the objects that these owner references point to, and return them keyed by ``(namespace, UID)``.

        ``scopes`` groups the references by namespace. They all have the ``(apiVersion, kind)`` given in ``named``.
        """
        kind = self._kind(*named)
        wide = self.wide and self.prefer_one_list(len(scopes))
        metas = self.bulk.metas(kind, scopes, wide=wide) if kind else {}
        return {(scope, ref.uid): _owner(ref, metas.get(ref.uid)) for scope, refs in scopes.items() for ref in refs}

    def _kind(self, api_version: str, name: str) -> Kind | None:
        try:
            kind = self.catalog.find(api_version, name)
            reason = "not served here"
        except PlatformError as error:
            kind = None
            reason = str(error)
        resource = f"{api_version} {name}"
        self.bulk.lists.warnings.note(resource, "" if kind else reason, resource=resource)
        return kind


def _owner(ref: OwnerRef, meta: Meta | None) -> Owner:
    if meta is None:
        return Owner(ref, None, None)
    return Owner(ref, meta.labels or {}, meta.controller())


def owner_names(target: Target) -> list[str]:
    """Return the full names of a target's owners, the nearest first."""
    return [f"{target.scope}/{level.kind}/{level.name}" for level in target.levels if level.kind != "Namespace"]


def template_labels(kind: str, obj: Json) -> Mapping[str, str]:
    """Return the labels of the pods that an object creates; empty if it creates none.

    As for a pod, the result includes the annotations that forbid evictions, and those that act on a failure.
    """
    if kind not in MAKERS and kind != "rollout":
        return {}

    labels = pod_labels(kind, obj) or {}
    template = at(obj, TEMPLATES.get(kind, "spec.template"))
    annotations = at(template, "metadata.annotations")
    for key in (DO_NOT_DISRUPT, SAFE_TO_EVICT, ANALYSED, RETEST):
        if isinstance(annotations, Mapping) and key in annotations:
            labels = {**labels, annotation_key(key): limited(str(annotations[key]))}
    return labels


def with_template(family: Family, name: str, labels: Mapping[str, str]) -> Family:
    """Add a workload's pod template to the places that are checked for opt-in and opt-out labels.

    Return a copy of ``family`` with the template as the first entry in ``levels``. If the template has no ``labels``,
    return ``family`` unchanged.
    """
    if not labels:
        return family
    return replace(family, levels=(Level("PodTemplate", name, labels), *family.levels))


def _own_labels(owner: Owner) -> Mapping[str, str] | None:
    """Return an owner's labels, leaving out any entries that may be stale.

    Our parser stores some annotations in ``owner.labels`` too. A ReplicaSet inherits its Deployment's annotations, and
    retains them even after they are removed from the Deployment. Annotations on such a ReplicaSet are therefore
    ignored.
    """
    is_copy = owner.ref.kind == "ReplicaSet" and owner.above is not None and owner.above.kind == "Deployment"
    if not is_copy or not owner.labels or not any(key.startswith(annotation_key("")) for key in owner.labels):
        return owner.labels
    return {key: value for key, value in owner.labels.items() if not key.startswith(annotation_key(""))}
