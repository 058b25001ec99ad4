"""The base class of ``node-drain`` and ``zone-outage``, and the pods that a partial drain leaves unschedulable."""

from collections.abc import Callable, Collection, Sequence

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.fault_options import BLAST_RADIUS
from simian_army.core.model.entities import Fault, Json, Selector, Target
from simian_army.core.model.kubernetes.capacity import is_placeholder
from simian_army.core.model.kubernetes.rules import parse_quantity, tolerates
from simian_army.core.model.params import Param
from simian_army.core.plugins.ports.kubernetes import KubernetesEvictPort
from simian_army.core.util.text import join_first
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import KubernetesFault
from simian_army.faults.kubernetes.common.evictions import evictable_pods, remaining_pods
from simian_army.faults.kubernetes.common.objects import items_at, value_at
from simian_army.faults.kubernetes.common.pods import pods_on_nodes
from simian_army.faults.pass_criteria import NODE_LOSS, PARTIAL_NODE_LOSS
from simian_army.platforms.kubernetes.objects.nodes import Node, NodeNeeds

PARTIAL = Param(
    bool, "evict only the pods that every guard allows, and leave the others running", default=False, harsher="lower"
)

UNDO_PENDING = {"pending": "with `partial`, the UID prefixes of the pods that were already unschedulable"}

CORDON_WARNING = (
    "the cordon affects the scheduling of every workload, opted in or not; the fault is reverted if a pod of a "
    "workload that was left alone becomes unschedulable although it could use a cordoned node"
)

_WITHOUT_NODE = pods_on_nodes([""])
_CORDON_TAINT = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
_CONDITIONS = "status.conditions"

# The undo data is copied to every node, so it must stay small. A pod that is not listed causes a revert, never harm.
_MOST_PENDING = 100
_UID_PREFIX = 8


def is_partial(fault: Fault) -> bool:
    """Return whether a drain leaves the pods that a guard denies, instead of being denied itself."""
    return fault.params.get("partial") is True


class DrainFault(KubernetesFault):
    """Base class for faults that cordon nodes and evict their pods."""

    port: KubernetesEvictPort
    replaces = True
    unavailable = BLAST_RADIUS
    only_removes_pods = True
    is_partial = staticmethod(is_partial)

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        return PARTIAL_NODE_LOSS if is_partial(fault) else NODE_LOSS

    def milder_params(self, fault: Fault) -> Json:
        """Return the parameter that leaves the denied pods running."""
        del fault
        return {"partial": True}

    def removed_pods(self, fault: Fault) -> list[Target]:
        """Return the pods that the drain evicts."""
        return evictable_pods(fault.others)

    def warnings(self, fault: Fault) -> list[str]:
        """Warn about a partial drain's cordon."""
        return [CORDON_WARNING] if is_partial(fault) else []

    def ends_because(self, fault: Fault) -> str:
        """Return why a partial drain must end now, or an empty string."""
        return describe_stranded_pods(self.port, fault, lambda: self._read_own_nodes(fault))

    def _read_own_nodes(self, fault: Fault) -> list[Json]:
        """Return the nodes that the fault has cordoned."""
        raise NotImplementedError


def drained_pods(fault: Fault, nodes: Sequence[str]) -> Selector:
    """Select the pods on these nodes and, once a partial drain is active, the pods that wait for a node."""
    return pods_on_nodes([*nodes, ""] if is_partial(fault) and fault.undo else nodes)


def undo_of_pending(port: KubernetesEvictPort, fault: Fault, read_nodes: Callable[[], Collection[Json]]) -> Json:
    """Return the undo data that identifies the pods which are unschedulable even without the cordon."""
    if not is_partial(fault):
        return {}
    pods = _able_to_use(_unschedulable_pods(port), read_nodes)
    return {"pending": sorted(pod.id[:_UID_PREFIX] for pod in pods)[:_MOST_PENDING]}


def describe_stranded_pods(port: KubernetesEvictPort, fault: Fault, read_nodes: Callable[[], Collection[Json]]) -> str:
    """Name the other workloads' pods that a partial drain's cordon may keep from running; empty if there are none."""
    if not is_partial(fault):
        return ""
    earlier = (fault.undo or {}).get("pending", ())
    new = [pod for pod in _unschedulable_pods(port) if pod.id[:_UID_PREFIX] not in earlier]
    evicted_groups = {pod.group for pod in new}.intersection(fault.groups)
    evicted_groups -= _refused_groups(port, fault, evicted_groups)
    stranded = _able_to_use([pod for pod in new if pod.group not in evicted_groups], read_nodes)
    if not stranded:
        return ""
    return f"{join_first([str(pod) for pod in stranded], 3)} became unschedulable, and could use a cordoned node"


def _refused_groups(port: KubernetesEvictPort, fault: Fault, groups: Collection[str]) -> set[str]:
    """Return those of ``groups`` that still have every pod that the drain tried to evict."""
    attempted = [pod for pod in evictable_pods(fault.others) if pod.group in groups]
    remaining = {pod.id for pod in remaining_pods(port, attempted)}
    evicted_groups = {pod.group for pod in attempted if pod.id not in remaining}
    return {pod.group for pod in attempted} - evicted_groups


def _unschedulable_pods(port: KubernetesEvictPort) -> list[Target]:
    pods = port.find(replace(_WITHOUT_NODE, facts=("spec", _CONDITIONS)))
    return [pod for pod in pods if _is_unschedulable(pod) and not is_placeholder(pod.facts)]


def _is_unschedulable(pod: Target) -> bool:
    return any(condition.get("reason") == "Unschedulable" for condition in pod.facts.get(_CONDITIONS) or ())


def _able_to_use(pods: Sequence[Target], read_nodes: Callable[[], Collection[Json]]) -> list[Target]:
    nodes = read_nodes() if pods else ()
    return [pod for pod in pods if any(_needs_uncordon(pod.facts["spec"], node) for node in nodes)]


def _needs_uncordon(spec: Json, node: Json) -> bool:
    """Return whether only its cordon keeps a pod off a node. Volumes and other pods are assumed to allow it."""
    if tolerates(spec.get("tolerations"), _CORDON_TAINT) or _is_too_large(spec, node):
        return False
    taints = [
        taint
        for taint in items_at(node, ("spec", "taints"))
        if taint.get("effect") != "PreferNoSchedule" and taint.get("key") != _CORDON_TAINT["key"]
    ]
    metadata = node["metadata"]
    uncordoned = Node(metadata["name"], metadata.get("labels") or {}, taints, unschedulable=False)
    needs = NodeNeeds.of({"spec": {"template": {"spec": {**spec, "volumes": []}}}})
    return needs.allow(uncordoned, ())


def _is_too_large(spec: Json, node: Json) -> bool:
    """Return whether a pod requests more than the node could offer even if it were empty."""
    requests = [value_at(container, ("resources", "requests")) or {} for container in spec.get("containers") or ()]
    # A node lists only the extended resources that it has, such as nvidia.com/gpu.
    extended = {resource: 0 for request in requests for resource in request if "/" in resource}
    offered = {**extended, **(value_at(node, ("status", "allocatable")) or {})}
    for resource, allocatable in offered.items():
        if sum(parse_quantity(request.get(resource, 0)) for request in requests) > parse_quantity(allocatable):
            return True
    return False
