"""Find the Kubernetes objects that match a selector, look up their owners, and convert them to targets."""

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any

from simian_army.core.model.entities import NOTHING, Json, Selector, Target
from simian_army.core.model.kubernetes.capacity import ANY_NODE, DEMAND
from simian_army.core.model.kubernetes.pods import MOUNTED_KEYS, OWNED_BY
from simian_army.core.model.kubernetes.workload_facts import (
    ALL_PODS,
    BUDGET_STATUS,
    OBJECT,
    OWN_NAMESPACE,
    OWNER_PODS,
    TEMPLATE_FROM,
    TODAY,
    WORKLOAD_FACTS,
)
from simian_army.core.model.tested_workloads import REVISION
from simian_army.core.util.amounts import Amount
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.discovery import Catalog
from simian_army.platforms.kubernetes.api.kinds import (
    ARGO_ROLLOUT,
    MAKERS,
    NAMESPACE,
    NODE,
    PLATFORM,
    Kind,
    find_kind,
)
from simian_army.platforms.kubernetes.api.listing import MetadataLists, ObjectLists, run_in_parallel
from simian_army.platforms.kubernetes.api.metadata import WHOLE, WORKLOAD, Entry, Meta
from simian_army.platforms.kubernetes.api.request import FEW, Call
from simian_army.platforms.kubernetes.objects.argo_rollouts import rollout_facts, with_pod_template
from simian_army.platforms.kubernetes.objects.facts import USES, at, facts_of, mounted_keys, select_facts, uses
from simian_army.platforms.kubernetes.objects.nodes import LABELS
from simian_army.platforms.kubernetes.objects.other_owners import list_other_pods
from simian_army.platforms.kubernetes.objects.owners import Family, Owners, template_labels, with_template
from simian_army.platforms.kubernetes.objects.subjects import subject_facts
from simian_army.platforms.kubernetes.workloads.workload_facts import Workload, WorkloadFacts

ON_NODE = "spec.nodeName"
RUNNING = ("status.phase", "Running")

MANY = 100
"""The threshold for switching from per-node pod queries to filtering pods locally.

To find the pods on certain nodes, we normally list pod metadata separately for each node. If that would take this many
requests or more, we list full Pod objects instead and filter them by node.
"""

type Stands = tuple[tuple[str, tuple[str, ...]], ...]
"""Constraints on where a target runs, such as ``(("zone", ("eu-west-1a", "us-*")),)``.

Each constraint pairs ``node``, ``zone`` or ``region`` with patterns for the allowed names.
"""


def matches_place(places: Stands, node: Meta) -> bool:
    """Return whether a node's name, zone and region satisfy all the constraints in ``places``.

    A node without a zone label fails any zone constraint.
    """
    values = {"node": node.name, **{kind: (node.labels or {}).get(label, "") for kind, label in LABELS.items()}}
    return all(values.get(kind) and values[kind] in Scopes((patterns,)) for kind, patterns in places)


def find_node_names(lists: ObjectLists, places: Stands) -> tuple[str, ...]:
    """Return the sorted names of the nodes that match the node, zone and region patterns in ``places``.

    If ``places`` contains only literal node names, they are returned without querying the cluster.

    Raises:
        Forbidden, PlatformError: the nodes could not be listed.
    """
    exact = Scopes((places[0][1],)).exact() if [kind for kind, _ in places] == ["node"] else None
    if exact is not None:
        return exact
    found = lists.all(Call("list", NODE, "", partial=True))
    return tuple(sorted(entry.metadata.name for entry in found if matches_place(places, entry.metadata)))


def split_by_node(selector: Selector, nodes: Sequence[str]) -> list[Selector]:
    """Split a pod selector into one selector per node, each matching the running pods on that node.

    This is needed because a Kubernetes field selector can match only one node name.
    """
    fields = tuple(field for field in selector.fields if field[0] != ON_NODE)
    phase = () if any(name == RUNNING[0] for name, _ in fields) else (RUNNING,)
    return [replace(selector, fields=(*fields, *phase, (ON_NODE, node))) for node in nodes]


class ReadObject(Value):
    """The data extracted from a listed object in order to build a ``Target``.

    If only metadata was listed, just ``metadata`` is filled in. Otherwise, ``facts`` holds the values for
    ``Target.facts``, and ``template`` holds the pod template's labels. ``workload`` is set if related objects, such as
    disruption budgets, must also be looked up.
    """

    metadata: Meta
    facts: Json
    template: Mapping[str, str] = NOTHING
    workload: Workload | None = None


class Finder(Value):
    """Finds objects in one cluster.

    - ``namespaces``: the configured namespace patterns.
    - ``made``: returns whether a given pod was created by one of our faults.
    - ``keep``: how many of a workload's pods must stay ready.
    - ``floors``: which other lower limits on the pod count to respect: ``pdb``, ``hpa`` or both.
    """

    lists: ObjectLists
    catalog: Catalog
    namespaces: tuple[str, ...]
    made: Callable[[Meta], bool] = lambda _: False
    keep: Amount = Amount(1)
    floors: tuple[str, ...] = ()

    def find(self, selector: Selector) -> list[Target]:
        """Return all objects that match the selector, as targets.

        Normally, pods are returned only if they are running and not being deleted. However, a fault's blast radius must
        include every pod, so a search by node name, ConfigMap or Secret returns pods in any phase. A search by node
        name also covers all namespaces.

        A selector that filters by location (``placement``) finds only nodes and running pods. For pods that one of our
        faults created, ``Target.facts["made"]`` is True.

        Raises:
            PlatformError: the kind is unknown, or the objects could not all be listed.
        """
        find = self._find_other_pods if selector.kind == "pod" and OWNER_PODS in selector.facts else self._find
        try:
            return find(selector, wide=True)
        except Forbidden:  # we may have access to each namespace, but not cluster-wide
            if _checks_rollouts(selector) and not self.catalog.serves(ARGO_ROLLOUT):
                return []  # the server checks permissions before it checks that a kind is installed
            return find(selector, wide=False)

    def list_namespace(self, kind: str, scope: str, labels: str = "") -> list[dict[str, Any]]:
        """Return all objects of a kind in one namespace that match a label query."""
        call = Call("list", find_kind(kind), scope, query=(("labelSelector", labels),) if labels else ())
        return [entry.whole for entry in self.lists.all(call) if entry.whole]

    def _find_other_pods(self, selector: Selector, *, wide: bool) -> list[Target]:
        """Find the pods that have ``OWNER_PODS``. Full objects are read only in the namespaces that have such pods."""
        scopes = Scopes((self.namespaces, selector.scopes))
        namespaces = _namespaces_to_list(scopes, self.owners(wide=wide), whole=False)
        names = Scopes((selector.names,))
        listed = list_other_pods(self.lists, namespaces)
        others = [pod.metadata for pod in listed if pod.metadata.namespace in scopes and pod.metadata.name in names]
        counts = {pod.metadata.uid: pod.owner_pods for pod in listed}
        if ALL_PODS in selector.facts:
            pods = self._find(selector, wide=wide)
        elif others:
            narrowed = replace(
                selector,
                scopes=tuple(sorted({pod.namespace for pod in others})),
                names=tuple(sorted({pod.name for pod in others})),
                facts=tuple(fact for fact in selector.facts if fact == BUDGET_STATUS or fact not in WORKLOAD_FACTS),
            )
            pods = [pod for pod in self._find(narrowed, wide=wide) if pod.id in counts]
        else:
            pods = []
        return [replace(pod, facts={**pod.facts, OWNER_PODS: counts.get(pod.id)}) for pod in pods]

    def _read_rollout(self, selector: Selector, entry: Entry) -> ReadObject | None:
        rollout = with_pod_template(self.lists.client, entry.whole or {})
        found = _read_facts(selector, Entry(entry.metadata, rollout), reach=False, nodes=frozenset())
        return found and replace(found, facts={**found.facts, **rollout_facts(rollout)})

    def _find(self, selector: Selector, *, wide: bool) -> list[Target]:
        kind = find_kind(selector.kind)
        fields = {name for name, _ in selector.fields} if kind.name == "Pod" else set()
        on_nodes = ON_NODE in fields
        reach = not fields.isdisjoint({ON_NODE, USES})
        scopes = Scopes((selector.scopes,) if reach else (self.namespaces, selector.scopes))
        owners = self.owners(wide=wide and (not kind.namespaced or scopes.exact() is None))
        whole = reach or bool(selector.facts) or selector.kind in MAKERS
        namespaces = [""] if on_nodes or not kind.namespaced else _namespaces_to_list(scopes, owners, whole=whole)
        selectors, nodes = self._selectors_to_list(kind, selector, len(namespaces))
        whole = whole or bool(nodes)
        calls = [_call(kind, namespace, single, whole=whole) for namespace in namespaces for single in selectors]
        # complete objects are dropped as soon as their facts are known
        known = partial(_read_facts, selector, reach=reach, nodes=nodes)
        if _checks_rollouts(selector):
            known = partial(self._read_rollout, selector)
        is_lean = selector.kind in (*MAKERS, "pod") and not any(map(_has_managed_fields, selector.facts))
        decoder = WORKLOAD if is_lean else WHOLE
        entries = [entry for found in self.lists.collect_each(calls, known, decoder) for entry in found]
        matching = _matching(kind, entries, selector, scopes)
        owners.learn(entry.metadata for entry in matching)
        if group := dict(selector.fields).get(OWNED_BY):
            matching = [entry for entry in matching if _may_belong_to(group, owners.family(entry.metadata))]
        facts = self._facts(selector, matching, wide=namespaces == [""])
        if OWN_NAMESPACE in selector.facts:
            about = read_namespaces(self.lists, {entry.metadata.namespace for entry in matching})
            own = [about.get(entry.metadata.namespace) for entry in matching]
            facts = [{**known, OWN_NAMESPACE: namespace} for known, namespace in zip(facts, own, strict=True)]
        if TODAY in selector.facts:
            today = self.lists.client.clock.now().date().isoformat()
            facts = [{**object_facts, TODAY: today} for object_facts in facts]
        return [
            make_target(
                selector.kind,
                entry.metadata,
                _family(owners, entry),
                {**object_facts, "made": True} if self.made(entry.metadata) else object_facts,
            )
            for entry, object_facts in zip(matching, facts, strict=True)
        ]

    def _selectors_to_list(self, kind: Kind, selector: Selector, places: int) -> tuple[list[Selector], frozenset[str]]:
        """Split a selector into the list requests to send to the API server. Return ``(selectors, node_names)``.

        To find the pods on particular nodes, we normally send one request per node. If ``selector.placement`` matches
        too many nodes, the selector is not split, and the caller must filter the pods by ``node_names`` instead. In all
        other cases, ``node_names`` is empty.
        """
        if kind.name == "Pod" and any(name == ON_NODE for name, _ in selector.fields):
            return _split_by_named_node(selector), frozenset()
        if not selector.placement or kind.name == "Node":
            return [selector], frozenset()
        nodes = find_node_names(self.lists, selector.placement) if kind.name == "Pod" else ()
        few = len(nodes) * places < MANY
        return (split_by_node(selector, nodes), frozenset()) if few else ([selector], frozenset(nodes))

    def owners(self, *, wide: bool = False) -> Owners:
        """Return a new cache for looking up objects' namespaces and owners, such as a pod's ReplicaSet."""
        return Owners(MetadataLists(self.lists), self.catalog, wide)

    def _facts(self, selector: Selector, entries: Sequence[ReadObject], *, wide: bool) -> list[Json]:
        """Return each object's ``Target.facts``, adding data from related objects such as disruption budgets."""
        workloads = [entry.workload for entry in entries if entry.workload]
        if not workloads:
            return [entry.facts for entry in entries]
        added = WorkloadFacts(self.lists, self, self.keep, self.floors).read(selector.facts, workloads, wide=wide)
        return [{**entry.facts, **facts} for entry, facts in zip(entries, added, strict=True)]


def _checks_rollouts(selector: Selector) -> bool:
    return selector.kind == "rollout" and TEMPLATE_FROM in selector.facts


def _has_managed_fields(fact: str) -> bool:
    return fact in (OBJECT, "metadata", "metadata.managedFields")


def _family(owners: Owners, entry: ReadObject) -> Family:
    return with_template(owners.family(entry.metadata), entry.metadata.name, entry.template)


def _may_belong_to(group: str, family: Family) -> bool:
    """Return whether a pod belongs to a workload, or has an owner that cannot be read and so might."""
    return family.group == group or any(level.labels is None for level in family.levels)


def _split_by_named_node(selector: Selector) -> list[Selector]:
    """Split a selector that names several nodes into one selector per node.

    This is needed because a Kubernetes field selector can match only one node name.
    """
    rest = tuple(field for field in selector.fields if field[0] != ON_NODE)
    nodes = dict.fromkeys(field for field in selector.fields if field[0] == ON_NODE)
    return [replace(selector, fields=(*rest, node)) for node in nodes]


def _namespaces_to_list(scopes: Scopes, owners: Owners, *, whole: bool) -> list[str]:
    exact = scopes.exact()
    if exact is not None:
        return list(exact)
    matching = sorted(name for name in owners.all_namespaces() if name in scopes)
    return [""] if owners.prefer_one_list(len(matching), whole=whole) else matching


def _call(kind: Kind, scope: str, selector: Selector, *, whole: bool) -> Call:
    fields = [field for field in selector.fields if field[0] not in (USES, OWNED_BY)]
    if kind.name == "Pod" and not any(name in (ON_NODE, USES, "status.phase") for name, _ in selector.fields):
        fields.append(("status.phase", "Running"))
    names = Scopes((selector.names,)).exact()
    if names is not None and len(names) == 1:
        fields.append(("metadata.name", names[0]))
    query = [("labelSelector", selector.labels)] if selector.labels else []
    if fields:
        query.append(("fieldSelector", ",".join(map(_field_requirement, fields))))
    return Call("list", kind, scope, query=tuple(query), partial=not whole)


def _matching(kind: Kind, entries: Sequence[ReadObject], selector: Selector, scopes: Scopes) -> Sequence[ReadObject]:
    if kind.namespaced or kind.name == "Namespace":
        allowed = scopes.among(_scope(kind, entry) for entry in entries)
        entries = [entry for entry in entries if _scope(kind, entry) in allowed]
    if selector.names:
        names = Scopes((selector.names,))
        entries = [entry for entry in entries if entry.metadata.name in names]
    if kind.name == "Node":
        return [entry for entry in entries if matches_place(selector.placement, entry.metadata)]
    if kind.name == "Pod" and DEMAND not in selector.facts:  # a terminating pod still holds its room
        return [entry for entry in entries if not entry.metadata.deletion_timestamp]
    return entries


def _scope(kind: Kind, entry: ReadObject) -> str:
    return entry.metadata.name if kind.name == "Namespace" else entry.metadata.namespace


def make_target(kind: str, meta: Meta, family: Family, facts: Json = NOTHING) -> Target:
    """Build a ``Target`` from an object's metadata and its chain of owners (``family``)."""
    labels: Mapping[str, str] = meta.labels or NOTHING
    scope = meta.name if kind == "namespace" else meta.namespace
    group = family.group
    if not group and kind not in ("pod", "node", "namespace"):
        group = f"{scope}/{find_kind(kind).name}/{meta.name}"
    created = meta.creation_timestamp
    levels = family.levels
    replaced = kind == "pod" and bool(group)
    facts = {**facts, **family.facts} if facts and family.facts else facts or family.facts
    return Target(PLATFORM, kind, meta.uid, meta.name, scope, group, created, labels, levels, facts, replaced)


def _read_facts(selector: Selector, entry: Entry, *, reach: bool, nodes: frozenset[str]) -> ReadObject | None:
    if entry.whole is None:
        return ReadObject(entry.metadata, NOTHING)
    if nodes and at(entry.whole, ON_NODE) not in nodes:
        return None
    if not all(uses(entry.whole, what) for field, what in selector.fields if field == USES):
        return None
    facts = select_facts(selector.kind, entry.whole, selector.facts)
    facts = {**facts_of(selector.kind, entry.whole), **facts} if reach else facts
    if reach and (setting := dict(selector.fields).get(USES)):
        facts[MOUNTED_KEYS] = mounted_keys(entry.whole, setting)
    if REVISION in selector.facts:
        facts |= subject_facts(selector.kind, entry.whole)
    needs_others = not WORKLOAD_FACTS.isdisjoint(selector.facts)
    workload = Workload.of(find_kind(selector.kind), entry.metadata, entry.whole) if needs_others else None
    return ReadObject(entry.metadata, facts, template_labels(selector.kind, entry.whole), workload)


def _field_requirement(field: tuple[str, str]) -> str:
    name, value = field
    return f"{name}!=" if field == ANY_NODE else f"{name}={_escape(value)}"


def _escape(value: str) -> str:
    return value.replace("\\", "\\\\").replace(",", "\\,").replace("=", "\\=")


OURS = "simian-army/"


def read_namespaces(lists: ObjectLists, names: Collection[str]) -> Mapping[str, Json]:
    """Return the UID and the ``simian-army/*`` annotations of each of these namespaces.

    A namespace that cannot be read is silently omitted, because the result is used only to make suggestions to the
    user.
    """
    try:
        return _read(lists, names)
    except PlatformError:
        return {}


def _read(lists: ObjectLists, names: Collection[str]) -> Mapping[str, Json]:
    if len(names) > FEW:
        try:
            found = lists.collect(Call("list", NAMESPACE), lambda entry: entry.whole)
            return {name: _about(obj) for obj in found if (name := at(obj, "metadata.name")) in names}
        except Forbidden:  # we may still be allowed to read them individually
            pass
    objects = run_in_parallel(lambda name: lists.client.read_object(Call("get", NAMESPACE, name=name)), sorted(names))
    return {at(obj, "metadata.name"): _about(obj) for obj in objects if obj}


def _about(namespace: Json) -> Json:
    annotations = at(namespace, "metadata.annotations") or {}
    ours = {key: text for key, text in annotations.items() if key.startswith(OURS)}
    return {"uid": at(namespace, "metadata.uid"), "annotations": ours}
