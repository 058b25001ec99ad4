"""Read the conditions, zones and regions of nodes, and determine which nodes can run a workload's pods."""

import threading
from collections.abc import Collection, Mapping, Sequence

from msgspec import Struct, field

from simian_army.core.model.entities import NOTHING, Json
from simian_army.core.model.kubernetes.label_selectors import compile_query, compile_selector
from simian_army.core.model.kubernetes.rules import tolerates
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.kinds import NODE
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.metadata import Entry
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import at, items_at


class NodeConditions(Value):
    """Reads node conditions. Reads are not retried, because callers poll."""

    client: KubernetesClient

    def conditions(self, node: str) -> dict[str, str] | None:
        """Return the status of each of a node's conditions, keyed by type; None if the node does not exist.

        Raises:
            Forbidden, PlatformError: the conditions cannot be read.
        """
        call = Call("get", NODE, name=node)
        obj = self.client.read_object(call, retry=False)
        if obj is None:
            return None
        conditions = at(obj, "status.conditions")
        if conditions is None:
            return {}
        if not isinstance(conditions, list) or not all(isinstance(condition, dict) for condition in conditions):
            raise PlatformError(f"{self.client.host}: {call}: cannot parse the node's conditions")
        return {str(condition.get("type")): str(condition.get("status")) for condition in conditions}


KEPT = 60.0  # seconds for which the node list is cached
SOON = 5.0  # seconds after which nodes are listed again if a node is missing from the cache
HOSTNAME = "kubernetes.io/hostname"
LABELS = {"zone": "topology.kubernetes.io/zone", "region": "topology.kubernetes.io/region"}


class NodeZones(Struct):
    """A thread-safe cache of each node's zone and region. The cache expires after a minute.

    ``wanted`` is true if any guard uses this information. Otherwise, the nodes are never listed.
    """

    lists: ObjectLists
    clock: Clock
    wanted: bool
    _known: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    _read_at: float = field(default=float("-inf"))
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def of(self, kind: str, obj: Json) -> dict[str, list[str]]:
        """Return the node name, zone and region of a pod or node, for ``Target.facts``. Unknown values are omitted."""
        if kind == "node":
            return _places(str(at(obj, "metadata.name")), at(obj, "metadata.labels") or {})
        if kind != "pod":
            return {}
        node = at(obj, "spec.nodeName")
        if not node:
            return {"node": [], "zone": [], "region": []}
        return _places(str(node), self._labels(str(node)) if self.wanted else {})

    def _labels(self, node: str) -> Mapping[str, str]:
        with self._lock:
            age = self.clock.monotonic() - self._read_at
            if age >= KEPT or (age >= SOON and node not in self._known):
                self._known = self._listed()
                self._read_at = self.clock.monotonic()
            return self._known.get(node, {})

    def _listed(self) -> dict[str, Mapping[str, str]]:
        try:
            found = self.lists.all(Call("list", NODE, "", partial=True))
        except PlatformError as error:
            warn("unreadable", resource="nodes", name="all", reason=str(error))
            return {}
        return {entry.metadata.name: entry.metadata.labels or {} for entry in found}


def _places(node: str, labels: Mapping[str, str]) -> dict[str, list[str]]:
    return {"node": [node], **{place: [labels[label]] for place, label in LABELS.items() if labels.get(label)}}


_COMPARED = {"Gt": ">", "Lt": "<"}


class Node(Value):
    """The fields of a node that affect scheduling.

    ``zone`` is empty if the node has no zone label. ``taints`` excludes ``PreferNoSchedule`` taints.
    """

    name: str
    labels: Mapping[str, str]
    taints: Sequence[Json]
    unschedulable: bool

    @classmethod
    def of(cls, entry: Entry) -> Node:
        """Build a ``Node`` from a full Kubernetes Node object, keeping only the fields that affect scheduling."""
        spec = at(entry.whole or {}, "spec") or {}
        taints = [taint for taint in spec.get("taints") or () if taint.get("effect") != "PreferNoSchedule"]
        return cls(entry.metadata.name, entry.metadata.labels or {}, taints, bool(spec.get("unschedulable")))

    @property
    def zone(self) -> str:
        """The node's zone; empty if it has no zone label."""
        return self.labels.get(LABELS["zone"], "")


class NodeNeeds(Value):
    """The scheduling requirements of a workload's pods.

    - ``selector``, ``terms``: the node labels required by ``nodeSelector`` and by the required node affinity.
    - ``tolerations``: the taints that the pods tolerate.
    - ``shares_volumes``: whether all pods use the same volume claims, which may bind them to one node.
    - ``has_volumes``: whether each pod has its own volumes, which cannot leave their zone.
    - ``node_name``: the node that the pod template names, if any.
    """

    selector: Mapping[str, str] = NOTHING
    terms: Sequence[Json] | None = None
    tolerations: Sequence[Json] = ()
    shares_volumes: bool = False
    has_volumes: bool = False
    node_name: str = ""

    @classmethod
    def of(cls, workload: Json) -> NodeNeeds:
        """Extract the requirements from a workload's pod template."""
        spec = at(workload, "spec.template.spec") or {}
        required = at(spec, "affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution")
        return cls(
            spec.get("nodeSelector") or NOTHING,
            None if required is None else required.get("nodeSelectorTerms") or (),
            spec.get("tolerations") or (),
            mounts_claims(workload),
            bool(at(workload, "spec.volumeClaimTemplates")),
            spec.get("nodeName") or "",
        )

    def selects_one(self, key: str) -> bool:
        """Return True if the pods explicitly require a single value of a node label or field, such as one zone."""
        if key in self.selector:
            return True
        values = set[str]()
        for term in self.terms or ():
            requirements = (*items_at(term, "matchExpressions"), *items_at(term, "matchFields"))
            listed = [each for each in requirements if (each.get("key"), each.get("operator")) == (key, "In")]
            if not listed:
                return False
            values.update(listed[0].get("values") or ())
        return len(values) == 1

    def allow(self, node: Node, zones: Collection[str]) -> bool:
        """Return whether the workload's pods could be scheduled on this node. If in doubt, return False.

        ``zones`` lists the zones in which the pods run now. Pods that have their own volumes cannot leave those zones.
        """
        if node.unschedulable or self.shares_volumes or (self.has_volumes and node.zone not in (*zones, "")):
            return False
        if self.node_name not in ("", node.name):
            return False
        return self.tolerates(node) and self.selects(node)

    def tolerates(self, node: Node) -> bool:
        """Return whether the pods tolerate all of a node's taints."""
        return all(tolerates(self.tolerations, taint) for taint in node.taints)

    def selects(self, node: Node) -> bool:
        """Return whether a node matches the pods' node selector and required node affinity."""
        if not self.selector.items() <= node.labels.items():
            return False
        try:
            return self.terms is None or any(_matches(term, node) for term in self.terms)
        except ValueError, IndexError:
            return False


class Nodes(Struct):
    """All nodes in a cluster.

    The nodes that can run a pod are cached for each set of scheduling requirements, because a cluster may have
    thousands of nodes and thousands of workloads.
    """

    every: Sequence[Node]
    zones: Mapping[str, str]
    by_name: Mapping[str, Node]
    _open: dict[str, tuple[frozenset[str], frozenset[str]]] = field(default_factory=dict)

    @classmethod
    def of(cls, every: Sequence[Node]) -> Nodes:
        """Build the collection from all of a cluster's nodes, and record which zone each node is in."""
        return cls(every, {node.name: node.zone for node in every}, {node.name: node for node in every})

    def open_to(self, needs: NodeNeeds, zones: Collection[str]) -> tuple[frozenset[str], frozenset[str]]:
        """Return the names and zones of the nodes that satisfy the pods' scheduling requirements (``needs``).

        ``zones`` lists the zones in which those pods run now. Pods that have their own volumes cannot move to other
        zones.
        """
        key = repr((needs, sorted(zones) if needs.has_volumes else ()))
        if key not in self._open:
            names = frozenset(node.name for node in self.every if needs.allow(node, zones))
            self._open[key] = names, frozenset(self.zones[name] for name in names) - {""}
        return self._open[key]


def mounts_claims(workload: Json) -> bool:
    """Return whether a workload's pod template names a PersistentVolumeClaim, which all of its pods then share."""
    return any(volume.get("persistentVolumeClaim") for volume in at(workload, "spec.template.spec.volumes") or ())


def _matches(term: Json, node: Node) -> bool:
    """Return whether a node satisfies a node affinity term. An empty term matches no node."""
    labels = [(each, node.labels) for each in term.get("matchExpressions") or ()]
    fields = [(each, {"metadata.name": node.name}) for each in term.get("matchFields") or ()]
    return bool(labels or fields) and all(_has(requirement, values) for requirement, values in (*labels, *fields))


def _has(requirement: Json, values: Mapping[str, str]) -> bool:
    sign = _COMPARED.get(str(requirement.get("operator")))
    if sign:
        return compile_query(f"{requirement.get('key')}{sign}{requirement['values'][0]}")(values)
    return compile_selector({"matchExpressions": [requirement]})(values)
