"""Cordon and uncordon nodes, and prevent autoscalers from removing them while they are cordoned."""

from collections.abc import Mapping, Sequence
from typing import Any

from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Json, Mark, Target
from simian_army.core.plugins.ports.kubernetes import KubernetesBatchPort
from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.kured import WAITING_SINCE, RebootLock
from simian_army.faults.kubernetes.common.objects import value_at
from simian_army.faults.kubernetes.common.reverts import UndoPatch, find_obstacle, unmarked_evidence, with_unmark

PREEMPTION_EVENTS = allow("list", "events")
"""The optional permission with which the engine detects that a replacement pod has preempted another pod."""

_PATH = "/spec/unschedulable"


def is_cordoned(node: Json) -> bool:
    """Return whether a node is marked unschedulable."""
    return value_at(node, ("spec", "unschedulable")) is True


def node_as_target(node: Json) -> Target:
    """Return a target that identifies a node, for patching it."""
    metadata = node["metadata"]
    return Target("kubernetes", "node", str(metadata["uid"]), str(metadata["name"]), "", "", None, {})


def cordon_patch(port: KubernetesBatchPort, node: Json, mark: Mark) -> list[Json]:
    """Return the JSON Patch operations that cordon a node.

    The patch also marks the node as having an active fault, and adds annotations that stop autoscalers from removing
    the node.
    """
    return [*port.mark(node, mark), *keep_node(node, mark.undo), {"op": "add", "path": _PATH, "value": True}]


def plan_uncordon(port: KubernetesBatchPort, node: Json, mark: Mark, undo: Json, lock: RebootLock) -> UndoPatch:
    """Return the patch that uncordons a node and removes the annotations that we added.

    If the revert has to wait for kured, this annotates the node with the time at which the wait began.
    """
    release = release_node(node, undo)
    if not is_cordoned(node):
        return replace(release, summary=f"already uncordoned by another user or controller{release.summary}")
    if reason := lock.reason_to_wait(node, mark):
        postponed = UndoPatch([], reason, release.certain, postponed=True)
        if find_obstacle(port, node, mark, postponed) and (record := lock.start_waiting(node, mark)):
            port.patch(node_as_target(node), record)
        return postponed
    uncordon: list[Json] = [{"op": "test", "path": _PATH, "value": True}, {"op": "remove", "path": _PATH}]
    return UndoPatch([*release.operations, *uncordon], f"uncordoned{release.summary}")


MAX_SINGLE_READS = 5
"""The maximum number of nodes to read individually. Beyond that, all nodes are listed."""


def uncordon_nodes(port: KubernetesBatchPort, marked: Sequence[tuple[Target, Mark, Json]]) -> list[Evidence]:
    """Uncordon many nodes. Unlike ``NodeCordon.revert``, this lists the nodes instead of reading each one.

    ``marked`` has one ``(node, mark, undo data)`` tuple per node.
    """
    nodes = _read_nodes(port, [target for target, _, _ in marked])
    lock = RebootLock(port)
    plans: dict[str, UndoPatch] = {}
    undos: dict[str, UndoPatch] = {}
    patches: list[tuple[Target, list[Json]]] = []
    for target, mark, undo_data in marked:
        node = nodes.get(target.id)
        if node is None:
            continue
        plan = plans[target.id] = plan_uncordon(port, node, mark, undo_data, lock)
        undo = with_unmark(port, node, mark, plan)
        if undo.operations and not plan.postponed:
            undos[target.id] = undo
            patches.append((target, undo.operations))
    if not patches:
        return [_not_patched(port, target, mark, nodes.get(target.id), plans) for target, mark, _ in marked]
    results = dict(zip((target.id for target, _ in patches), port.patch_all(patches), strict=True))
    still_cordoned = port.listed("node", fields=(("spec.unschedulable", "true"),))
    after = {**port.listed("node", marks.LABEL), **still_cordoned}
    return [
        _patched(port, mark, undos[target.id], results[target.id], after.get(target.id))
        if target.id in results
        else _not_patched(port, target, mark, nodes.get(target.id), plans)
        for target, mark, _ in marked
    ]


def _read_nodes(port: KubernetesBatchPort, targets: Sequence[Target]) -> Mapping[str, dict[str, Any]]:
    """Read the nodes in ``targets`` in bulk, and return them keyed by UID.

    The result may include other nodes, because it comes from listing all nodes with the active-fault label. If many of
    the targets have lost that label, every node in the cluster is listed.
    """
    labelled = port.listed("node", marks.LABEL)
    others = [target for target in targets if target.id not in labelled]
    if len(others) > MAX_SINGLE_READS:
        return port.listed("node")
    nodes = {target.id: port.get(target) for target in others}
    return {**labelled, **{uid: node for uid, node in nodes.items() if node is not None}}


def _not_patched(
    port: KubernetesBatchPort, target: Target, mark: Mark, node: Json | None, plans: Mapping[str, UndoPatch]
) -> Evidence:
    if node is None:
        return Evidence(holds=True, detail="the node was deleted, so there is nothing to revert")
    uncordon = plans[target.id]
    return find_obstacle(port, node, mark, uncordon) or unmarked_evidence(target, node, uncordon)


def _patched(
    port: KubernetesBatchPort, mark: Mark, undo: UndoPatch, result: Json | SimianError | None, after: Json | None
) -> Evidence:
    """Return the result of patching a node.

    ``after`` is the node's state, obtained by listing the nodes after the patch. It is None if the node was not in the
    list.
    """
    if result is None:
        return Evidence(
            holds=False, detail="not reverted yet: timed out before the node could be patched", under_way=True
        )
    if isinstance(result, SimianError):
        return Evidence(holds=False, detail=str(result))
    if after is not None and port.unmark(after, mark):
        return Evidence(
            holds=False,
            detail="the API server accepted the patch, but the node still has the fault's label or annotation",
        )
    return Evidence(holds=True, detail=f"{undo.summary}; verified")


_KEEP_NODE = ("cluster-autoscaler.kubernetes.io/scale-down-disabled", "karpenter.sh/do-not-disrupt")
"""The annotations that stop the cluster autoscaler and Karpenter from removing a node.

Without these annotations, an autoscaler deletes a node that has been empty for ten minutes.
"""


_ADDED = "simian-army/keeps-node"
"""The annotation that lists which scale-down protection annotations a fault has added to a node.

With this list, a revert can clean up the node even if the fault's main annotation (its mark) has been deleted.
Watchdogs from earlier releases also need the list.
"""

UNDO_ANNOTATIONS = {"annotations": "the annotations added by the fault to prevent autoscalers from removing the node"}
"""The help text for the ``annotations`` key in a node fault's undo data. See ``annotations_to_add``."""


def annotations_to_add(node: Json) -> list[str]:
    """Return the annotations that the node still needs in order to be protected from autoscaler scale-down."""
    return [name for name in _KEEP_NODE if name not in _annotations(node)]


def zone_annotations(nodes: Sequence[Json]) -> dict[str, Any]:
    """Return undo data that records which autoscaler annotations the fault will add to ``nodes``.

    - ``annotations``: the annotations that are missing from at least one node.
    - ``annotated``: for each of those annotations, the nodes that already have it and must keep it after the revert.
      Omitted if there are none.

    To save space, each node is stored as an index. ``nodes`` must therefore be in the same order as the UIDs in
    ``undo[MARKED_OBJECTS]``.
    """
    added = [name for name in _KEEP_NODE if any(name not in _annotations(node) for node in nodes)]
    present = {name: [index for index, node in enumerate(nodes) if name in _annotations(node)] for name in added}
    exceptions = {name: positions for name, positions in present.items() if positions}
    return {"annotations": added, **({"annotated": exceptions} if exceptions else {})}


def keep_node(node: Json, undo: Json) -> list[Json]:
    """Return the JSON Patch operations that annotate a node so that autoscalers do not remove it.

    An annotation is added only if the fault's undo data (``undo``) lists it and the node does not already have it. The
    operations need ``metadata.annotations`` to exist, so put them after the operations that mark the node with the
    fault.
    """
    planned = _planned(node, undo) if "annotations" in undo else _KEEP_NODE
    added = [name for name in annotations_to_add(node) if name in planned]
    values = dict.fromkeys(added, "true") | ({_ADDED: " ".join(added)} if planned else {})
    return [{"op": "add", "path": marks.annotation_path(name), "value": value} for name, value in values.items()]


def release_node(node: Json, undo: Json) -> UndoPatch:
    """Return the patch that lets autoscalers remove the node again, by deleting the annotations that the fault added.

    If there is no record of which annotations the fault added, all autoscaler annotations are left in place, and the
    patch's ``summary`` holds a note that lists them for the user. Otherwise, ``summary`` is empty.
    """
    present = _annotations(node)
    enabled = [name for name in _KEEP_NODE if present.get(name) == "true"]
    if _ADDED in present:
        names = [*(name for name in enabled if name in str(present[_ADDED]).split()), _ADDED]
    else:
        names = [name for name in enabled if name in _planned(node, undo)]
    if WAITING_SINCE in present:
        names.append(WAITING_SINCE)
    is_unknown = enabled and _ADDED not in present and "annotations" not in undo  # recorded by an earlier release
    note = (
        f" (these annotations are still set: {', '.join(enabled)}; if the fault added them, remove them manually)"
        if is_unknown
        else ""
    )
    removals: list[Json] = [{"op": "remove", "path": marks.annotation_path(name)} for name in names]
    return UndoPatch(removals, note, certain=_ADDED in present)


def _planned(node: Json, undo: Json) -> Sequence[str]:
    """Return the autoscaler annotations that the fault planned to add to this node, according to its undo data."""
    uids = undo.get(marks.MARKED_OBJECTS, ())
    uid = node["metadata"]["uid"]
    position = uids.index(uid) if uid in uids else None
    return [name for name in undo.get("annotations", ()) if position not in undo.get("annotated", {}).get(name, ())]


def _annotations(node: Json) -> Json:
    return value_at(node, ("metadata", "annotations")) or {}
