"""The ``zone-outage`` fault: cordon all nodes in one zone and evict their pods."""

from collections.abc import Mapping, Sequence
from typing import Any

from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Selector, Target
from simian_army.core.model.marks import MARKED_OBJECTS, undo_of_marked_objects
from simian_army.core.model.params import Param, read_params
from simian_army.core.model.partial_drains import DrainedArea
from simian_army.core.model.reasons import Code
from simian_army.core.util.errors import Refused, SimianError
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.evictions import (
    GRACE,
    evict_pods,
    evictable_pods,
    grace_param,
    observe_evictions,
)
from simian_army.faults.kubernetes.common.kured import expect_no_reboot
from simian_army.faults.kubernetes.common.nodes import (
    cordon_patch,
    is_cordoned,
    node_as_target,
    uncordon_nodes,
    zone_annotations,
)
from simian_army.faults.kubernetes.common.objects import expect_unmarked
from simian_army.faults.kubernetes.common.partial_drains import (
    PARTIAL,
    DrainFault,
    drained_pods,
    is_partial,
    undo_of_pending,
)
from simian_army.faults.kubernetes.common.pods import pods_on_nodes
from simian_army.faults.kubernetes.node_drain import NodeDrain

ZONE_LABEL = "topology.kubernetes.io/zone"

_MAX_PERCENT = 34  # one of three zones


class ZoneOutage(DrainFault):
    """Cordon all nodes in one zone and evict their pods, as `node-drain` does.

    The target can be any node in the zone.

    - Denied for a zone with the agent's node, or with a node that has opted out.
    - A node that joins the zone later is not cordoned.
    - Evictions stop when the fault's duration (`hold`) is over, or after 2 minutes.
    """

    name = "zone-outage"
    target_kind = "node"
    restores = ("spec.unschedulable", "metadata.annotations")
    params = {
        "max_percent": Param(
            int,
            "deny the fault if the zone has more than this percentage of the cluster's nodes",
            default=_MAX_PERCENT,
            least=1,
            most=100,
            unit="percent",
            admin_if=lambda percent: percent > _MAX_PERCENT,
        ),
        "grace": GRACE,
        "partial": PARTIAL,
    }
    undo = {
        **NodeDrain.undo,
        "zone": "the name of the zone",
        "struck": "the target's identifier, used to verify the signature of the fault's annotation",
        "bearers": "the UIDs of all nodes that the fault cordons and annotates",
        "annotated": "maps each autoscaler annotation to the nodes that already had it before the fault; nodes are "
        "identified by their index in `bearers`",
    }
    permissions = NodeDrain.permissions
    cluster_permissions = NodeDrain.cluster_permissions
    optional_permissions = NodeDrain.optional_permissions
    revert_permissions = allow("get,list,patch", "nodes")

    def unsuitable_because(self, fault: Fault) -> str:
        """Return why this node cannot be used to select a zone, or an empty string if it can."""
        if not fault.target.labels.get(ZONE_LABEL):
            return f"the node has no {ZONE_LABEL} label"
        return "already cordoned" if fault.target.facts.get("unschedulable") is True else ""

    def blast_radius(self, fault: Fault) -> Sequence[Selector] | None:
        """Return selectors for the other nodes in the target's zone, and all pods in that zone.

        Once ``prepare`` has chosen the nodes to cordon, only those are included. A node that joins the zone later is
        not affected.
        """
        zone = fault.target.labels.get(ZONE_LABEL)
        if not zone:
            return [pods_on_nodes([fault.target.name])]  # prepare refuses it
        in_zone = Selector("node", labels=f"{ZONE_LABEL}={zone}")
        ours = (fault.undo or {}).get(MARKED_OBJECTS)
        found = {node.name for node in self.port.find(in_zone) if ours is None or node.id in ours}
        names = sorted({fault.target.name, *found})
        facts = ("unschedulable",) if is_partial(fault) and ours is None else ()
        return [replace(in_zone, names=tuple(names), facts=facts), drained_pods(fault, names)]

    def drained_area(self, fault: Fault) -> DrainedArea:
        """Return the zone's current nodes, including any that joined during the fault, and the number of zones."""
        zone = (fault.undo or {}).get("zone") or fault.target.labels.get(ZONE_LABEL)
        zones = {node.name: node.labels[ZONE_LABEL] for node in self.port.find(Selector("node", labels=ZONE_LABEL))}
        return DrainedArea(frozenset(name for name in zones if zones[name] == zone), len(set(zones.values())))

    def prepare(self, fault: Fault) -> Json | None:
        limit = read_params(fault, self.params)["max_percent"]
        zone = fault.target.labels.get(ZONE_LABEL)
        if not zone:
            raise Refused(f"{fault.target} has no {ZONE_LABEL} label, so its zone is unknown")
        nodes = self._nodes_of_zone(zone)
        self._expect_small_zone(fault, zone, len(nodes), limit)
        if fault.target.id not in nodes or is_cordoned(nodes[fault.target.id]):
            raise Refused(f"{fault.target} was deleted, has left the zone, or is already cordoned")
        for node in nodes.values():
            expect_unmarked(f"node {node['metadata']['name']} in zone {zone}", node)
        ours = sorted(uid for uid, node in nodes.items() if not is_cordoned(node))  # the others stay as they are
        for uid in ours:
            expect_no_reboot(nodes[uid])
        annotations = zone_annotations([nodes[uid] for uid in ours])
        undo = {"unschedulable": False, "zone": zone, **annotations, **undo_of_marked_objects(fault.target, *ours)}
        return {**undo, **undo_of_pending(self.port, fault, lambda: [nodes[uid] for uid in ours])}

    def inject(self, fault: Fault, mark: Mark) -> None:
        nodes = self._nodes_of_zone(mark.undo["zone"])
        target = nodes.get(fault.target.id)
        if target is None or is_cordoned(target):
            raise Refused(f"{fault.target} was deleted, cordoned or moved out of the zone after the safety checks ran")
        # the target first: only its response shows whether anything was changed
        self.port.patch(fault.target, cordon_patch(self.port, target, mark))
        others = [nodes[uid] for uid in mark.undo[MARKED_OBJECTS] if uid != fault.target.id and uid in nodes]
        patches = [
            (node_as_target(node), cordon_patch(self.port, node, mark))
            for node in others
            if not is_cordoned(node) and not marks.is_marked(node)
        ]
        results = zip(patches, self.port.patch_all(patches), strict=True)
        cordoned = {fault.target.name, *(node.name for (node, _), result in results if _was_patched(result))}
        pods = [pod for pod in evictable_pods(fault.others) if pod.facts.get("node") in cordoned]
        evict_pods(self.port, pods, grace_param(fault), mark.deadline)

    def observe(self, fault: Fault) -> Evidence:
        """Check that all nodes are cordoned, and that the first pod to evict, if any, is terminating or gone."""
        uids = (fault.undo or {}).get(MARKED_OBJECTS, [])
        marked = self.port.listed("node", marks.LABEL)
        cordoned = [uid for uid in uids if uid in marked and is_cordoned(marked[uid])]
        detail = f"{len(cordoned)} of {len(uids)} nodes are cordoned and have the fault's label"
        if len(cordoned) < len(uids):
            unschedulable = self.port.listed("node", fields=(("spec.unschedulable", "true"),))
            code = Code.LOST_MARK if unschedulable.keys() >= set(uids) else Code.OTHER
            return Evidence(holds=False, detail=detail, code=code)
        evicted = observe_evictions(self.port, evictable_pods(fault.others))
        return replace(evicted, detail=f"{detail}; {evicted.detail}")

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        undo = fault.undo or mark.undo
        uids = undo.get(MARKED_OBJECTS, [fault.target.id])
        nodes = self._existing_nodes(uids)
        if not nodes:
            return Evidence(holds=True, detail="the affected nodes no longer exist")
        results = uncordon_nodes(self.port, [(node, mark, undo) for node in nodes])
        failed = [f"{node}: {result.detail}" for node, result in zip(nodes, results, strict=True) if not result.holds]
        if failed:
            under_way = all(result.holds or result.under_way for result in results)
            lost = [node.name for node, result in zip(nodes, results, strict=True) if result.code is Code.LOST_MARK]
            facts, code = ({marks.UNMARKED: lost}, Code.LOST_MARK) if lost else ({}, Code.OTHER)
            if under_way and any(result.code is Code.REVERT_POSTPONED for result in results):
                code = Code.REVERT_POSTPONED
            return Evidence(holds=False, detail="; ".join(failed[:5]), facts=facts, under_way=under_way, code=code)
        details = ", ".join(sorted({result.detail for result in results}))
        gone = f", {len(uids) - len(nodes)} gone" if len(nodes) < len(uids) else ""
        return Evidence(holds=True, detail=f"{len(nodes)} nodes: {details}{gone}")

    def _read_own_nodes(self, fault: Fault) -> list[Json]:
        """Return the nodes that the fault has cordoned."""
        undo = fault.undo or {}
        return [node for uid, node in self._nodes_of_zone(undo["zone"]).items() if uid in undo[MARKED_OBJECTS]]

    def _nodes_of_zone(self, zone: str) -> Mapping[str, dict[str, Any]]:
        """Return the nodes in a zone, keyed by UID."""
        return self.port.listed("node", f"{ZONE_LABEL}={zone}")

    def _expect_small_zone(self, fault: Fault, zone: str, size: int, limit: int) -> None:
        total = len(self.port.find(Selector("node")))
        if size * 100 > limit * total:
            problem = f"zone {zone} is too large: it has {size} of {total} nodes, and max_percent allows only {limit}%"
            raise Refused(f"{fault.target}: {problem}")

    def _existing_nodes(self, uids: Sequence[str]) -> list[Target]:
        marked = self.port.listed("node", marks.LABEL)
        nodes = marked if all(uid in marked for uid in uids) else {**self.port.listed("node"), **marked}
        return [node_as_target(nodes[uid]) for uid in uids if uid in nodes]


def _was_patched(result: Json | SimianError | None) -> bool:
    return result is not None and not isinstance(result, SimianError)
