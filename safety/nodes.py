"""The ``nodes`` guard: no node or zone faults in a cluster that is already short of nodes."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import ClassVar

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.kubernetes.capacity import CONTROL_PLANE_TAINTS, is_schedulable, ready_status
from simian_army.core.model.marks import LABEL
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.text import counted, join_first
from simian_army.core.util.values import Value

SETTING = "safety.max_nodes_down_percent"

JOINING = timedelta(minutes=15)
"""How long a new node may take to become ready. The Cluster Autoscaler gives up on it after the same time."""

SCALE_DOWN_TAINTS = frozenset({"ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted", "karpenter.sh/disruption"})

LISTED = 5
"""The maximum number of nodes listed in a denial message. The rest appear as a count."""


class NodesGuard(Value):
    """Deny faults on a node or zone while too many other nodes are down, or if no schedulable node would remain.

    ``max_percent`` is the share of the worker nodes that may be cordoned or not ready. One node always may.
    """

    name: ClassVar[str] = "nodes"
    tenant_text: ClassVar[str] = (
        "too many nodes were down (safety.max_nodes_down_percent), or no schedulable node would have remained"
    )
    when_recorded: ClassVar[bool] = True
    max_percent: int = 10

    def __call__(self, scene: Scene) -> Decision:
        """Count the worker nodes that are down for reasons other than our faults, and those that would remain."""
        if not scene.nodes:
            return Decision(self.name, allowed=True, reason="not applicable: the target is not a node")

        workers = [node for node in scene.nodes if _is_settled_worker(node, scene.now)]
        down = [node for node in workers if _is_down(node)]
        state = f"{len(down)} of {counted(len(workers), 'worker node')} {'is' if len(down) == 1 else 'are'} down"
        if len(down) > 1 and 100 * len(down) > self.max_percent * len(workers):
            names = join_first([_describe(node) for node in down], LISTED)
            reason = f"{state}, and the limit is {self.max_percent}% or one node: {names}"
            fix = Fix("wait", "wait until these nodes are ready and uncordoned")
            return Decision(self.name, allowed=False, reason=reason, final=True, fix=fix, key=SETTING)

        remaining = _remaining(scene, workers)
        if not remaining:
            fix = Fix("other", "add a worker node, or wait until another one is schedulable")
            return Decision(self.name, allowed=False, reason="no schedulable worker node would remain", fix=fix)
        return Decision(self.name, allowed=True, reason=f"{state}, and {len(remaining)} would remain schedulable")


def _is_settled_worker(node: Target, now: datetime) -> bool:
    """Return False for a control plane node, and for a node that is joining or being scaled down."""
    taints = {taint.get("key") for taint in node.facts.get("spec.taints") or ()}
    if taints & (CONTROL_PLANE_TAINTS | SCALE_DOWN_TAINTS) or node.facts.get("metadata.deletionTimestamp"):
        return False
    is_new = node.created is not None and now - node.created < JOINING
    # A starting kubelet reports that it is not ready. `Unknown` means that it has stopped reporting.
    return not (is_new and ready_status(node) in ("", "False"))


def _is_down(node: Target) -> bool:
    is_cordoned_by_others = bool(node.facts.get("unschedulable")) and LABEL not in node.labels
    return is_cordoned_by_others or ready_status(node) != "True"


def _remaining(scene: Scene, workers: Sequence[Target]) -> list[Target]:
    """Return the schedulable nodes that neither this fault nor an active one affects."""
    affected = {scene.fault.target.id, *(other.id for other in scene.blast_radius or ())}
    affected.update(attempt.target for attempt in scene.recent if attempt.open)  # its mark may not be there yet
    return [node for node in workers if is_schedulable(node) and node.id not in affected and LABEL not in node.labels]


def _describe(node: Target) -> str:
    return f"{node.name} ({'cordoned' if ready_status(node) == 'True' else 'not ready'})"
