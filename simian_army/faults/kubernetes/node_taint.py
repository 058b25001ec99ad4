"""The ``node-taint`` fault: taint a node to repel or evict pods that do not tolerate the taint."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.fault_options import BLAST_RADIUS, NOBODY
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Selector, Target
from simian_army.core.model.kubernetes.rules import FOREVER, tolerated_seconds, tolerates
from simian_army.core.model.params import Param, read_params
from simian_army.core.plugins.ports.kubernetes import KubernetesEvictPort
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import KubernetesFault, allow
from simian_army.faults.kubernetes.common.evictions import count_groups, is_inactive
from simian_army.faults.kubernetes.common.nodes import (
    PREEMPTION_EVENTS,
    UNDO_ANNOTATIONS,
    annotations_to_add,
    keep_node,
    release_node,
)
from simian_army.faults.kubernetes.common.objects import expect_unmarked, items_at, read_target
from simian_army.faults.kubernetes.common.pods import pods_on_nodes
from simian_army.faults.kubernetes.common.reverts import UndoPatch, names_us, restore
from simian_army.faults.pass_criteria import NODE_LOSS, pressure

_NAME = r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
_IGNORED_BY_AUTOSCALER = (
    "status-taint.cluster-autoscaler.kubernetes.io",
    "startup-taint.cluster-autoscaler.kubernetes.io",
    "ignore-taint.cluster-autoscaler.kubernetes.io",
)
"""Key prefixes of the taints that the cluster autoscaler ignores.

When the autoscaler plans a scale-up, it assumes that new nodes will have the same taints as an existing node. The
fault's default taint key uses one of these prefixes, so that the autoscaler does not expect our taint on new nodes.
"""

TAINT_KEY = f"{_IGNORED_BY_AUTOSCALER[0]}/simian-army"
_KEY = re.compile(rf"([a-z0-9]([-a-z0-9.]{{0,251}}[a-z0-9])?/)?{_NAME}")
_VALUE = re.compile(rf"({_NAME})?")


class NodeTaint(KubernetesFault):
    """Taint a node.

    - `NoExecute` ignores PodDisruptionBudgets and also evicts DaemonSet pods. It is denied if it would evict a pod that
      has no controller.
    - The revert removes the taint only if it is unchanged.
    """

    port: KubernetesEvictPort
    name = "node-taint"
    target_kind = "node"
    replaces = True
    unavailable = BLAST_RADIUS
    only_removes_pods = True
    restores = ("spec.taints", "metadata.annotations")
    params = {
        "key": Param(
            str, "key of the taint; keys managed by Kubernetes are not allowed", default=TAINT_KEY, admin_only=True
        ),
        "value": Param(str, "value of the taint; empty by default", default="", admin_only=True),
        "effect": Param(
            str,
            "`NoSchedule` keeps new pods off the node; `NoExecute` also evicts pods that do not tolerate the taint",
            default="NoSchedule",
            choices=("NoSchedule", "PreferNoSchedule", "NoExecute"),
        ),
    }
    undo = {"taint": "the taint that the fault adds: its key, effect and optional value", **UNDO_ANNOTATIONS}
    permissions = (*allow("get,list,patch", "nodes"), *allow("list", "pods"), *PREEMPTION_EVENTS)
    revert_permissions = allow("get,patch", "nodes")
    cluster_permissions = (*allow("list", "pods"), *PREEMPTION_EVENTS)
    optional_permissions = PREEMPTION_EVENTS

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        if self.unavailable_for(fault) == BLAST_RADIUS:
            return NODE_LOSS
        return pressure("set `effect: NoExecute`, which also evicts the node's pods", removes_nodes=True)

    def unavailable_for(self, fault: Fault) -> str:
        """Return what counts as unavailable: every pod on the node if `effect` is `NoExecute`; otherwise nothing.

        With `NoExecute`, the guards count even the pods that tolerate the taint.
        """
        return (
            NOBODY if fault.params.get("effect", "NoSchedule") in ("NoSchedule", "PreferNoSchedule") else BLAST_RADIUS
        )

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for every pod on the node."""
        return _pods_with_tolerations(fault.target.name)

    def affects_daemonset_pod(self, fault: Fault, other: Target) -> bool:
        """Return True if the effect is `NoExecute` and the DaemonSet pod does not tolerate the taint indefinitely."""
        return self._evicts(fault, other)

    def prepare(self, fault: Fault) -> Json | None:
        taint = self._taint(fault)
        node = self._read_without(fault, taint)
        expect_unmarked(str(fault.target), node)
        without_controller = (pod for pod in fault.others if not pod.group and not pod.facts.get("mirror"))
        lost = next((pod for pod in without_controller if self._evicts(fault, pod)), None)
        if lost is not None:
            raise Refused(f"{fault.target}: NoExecute would evict {lost}, which has no controller to recreate it")
        return {"taint": taint, "annotations": annotations_to_add(node)}

    def removed_pods(self, fault: Fault) -> list[Target]:
        """Return the pods that the taint evicts."""
        return [pod for pod in fault.others if self._evicts(fault, pod) and not is_inactive(pod)]

    def inject(self, fault: Fault, mark: Mark) -> None:
        taint = mark.undo["taint"]
        node = self._read_without(fault, taint)
        if _taints(node):
            add_taint = {"op": "add", "path": "/spec/taints/-", "value": taint}
        else:
            add_taint = {"op": "add", "path": "/spec/taints", "value": [taint]}
        self.port.patch(fault.target, [*self.port.mark(node, mark), *keep_node(node, mark.undo), add_taint])

    def observe(self, fault: Fault) -> Evidence:
        """Check that the node has the taint, and that the pods which it evicts are terminating or gone."""
        node = self.port.get(fault.target)
        taint = (fault.undo or {}).get("taint", {})
        if node is None:
            return Evidence(holds=False, detail="the node no longer exists")
        tainted = _index(node, taint) is not None
        marked = marks.is_marked(node)
        effect = marks.marked_evidence("tainted" if tainted else "not tainted", is_changed=tainted, is_marked=marked)
        if not effect.holds or taint.get("effect") != "NoExecute":
            return effect
        left = self._observe_pods(fault, taint)
        return replace(left, detail=f"{effect.detail}; {left.detail}")

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        return restore(self.port, fault, mark, lambda node: _remove_taint(node, fault.undo or mark.undo))

    @classmethod
    def _taint(cls, fault: Fault) -> dict[str, str]:
        """Return the taint that the parameters describe."""
        params = read_params(fault, cls.params)
        key = params["key"]
        value = params["value"]
        effect = params["effect"]
        if not _KEY.fullmatch(key) or not _VALUE.fullmatch(value):
            raise Refused(
                f"{cls.name}: {key}={value} is not a valid taint; its key and value must use Kubernetes label syntax"
            )
        prefix = key.partition("/")[0]
        if prefix.endswith(("kubernetes.io", "k8s.io")) and prefix not in _IGNORED_BY_AUTOSCALER:
            raise Refused(f"{cls.name}: the taint key {key} is reserved for Kubernetes; use another key")
        return {"key": key, "effect": effect, **({"value": value} if value else {})}

    check_params = _taint

    def _evicts(self, fault: Fault, pod: Target) -> bool:
        return (
            self.unavailable_for(fault) == BLAST_RADIUS
            and tolerated_seconds(_tolerations(pod), self._taint(fault)) < FOREVER
        )

    def _read_without(self, fault: Fault, taint: Json) -> dict[str, Any]:
        """Return the node, or raise ``Refused`` if it has a taint with the same key and effect as ``taint``."""
        node = read_target(self.port, fault)
        key = taint["key"]
        effect = taint["effect"]
        if (key, effect) in [(present.get("key"), present.get("effect")) for present in _taints(node)]:
            raise Refused(
                f"{fault.target} already has the taint {key}:{effect}, which would be lost when the fault is reverted"
            )
        return node

    def _observe_pods(self, fault: Fault, taint: Json) -> Evidence:
        """Return whether all pods that do not tolerate the taint have left the node or are leaving it."""
        pods = [pod for pod in fault.others if not is_inactive(pod)]
        if not pods:
            return Evidence(holds=True, detail="no pods to evict")
        found = self.port.find(_pods_with_tolerations(fault.target.name))
        present = {pod.id: _tolerations(pod) for pod in found if pod.facts.get("terminating") is not True}
        staying = [pod for pod in pods if pod.id in present and not tolerates(present[pod.id], taint)]
        left = sum(pod.id not in present for pod in pods)
        if staying:
            detail = f"{left} of {left + len(staying)} pods evicted, {len(staying)} remaining: {count_groups(staying)}"
            return Evidence(holds=False, detail=detail, under_way=True)
        detail = f"{left} of {len(pods)} pods evicted, {len(pods) - left} exempt because of a matching toleration"
        return Evidence(holds=True, detail=detail)


_TOLERATIONS = "spec.tolerations"


def _pods_with_tolerations(node: str) -> Selector:
    """Return a selector for all pods on the node, with their tolerations included in ``Target.facts``."""
    return replace(pods_on_nodes([node]), facts=(_TOLERATIONS,))


def _tolerations(pod: Target) -> Sequence[Mapping[str, Any]] | None:
    return pod.facts.get(_TOLERATIONS)


def _remove_taint(node: Json, undo: Json) -> UndoPatch:
    taint = undo.get("taint", {})
    taints = _taints(node)
    index = _index(node, taint)
    release = release_node(node, undo)
    if index is None:
        return replace(
            release,
            summary="the taint was not reverted because another user or controller had already changed or removed "
            f"it{release.summary}",
        )
    path = "/spec/taints" if len(taints) == 1 else f"/spec/taints/{index}"
    unchanged = {"op": "test", "path": f"/spec/taints/{index}", "value": taints[index]}
    operations = [*release.operations, unchanged, {"op": "remove", "path": path}]
    return UndoPatch(operations, f"taint removed{release.summary}", names_us(taint))


def _index(node: Json, taint: Json) -> int | None:
    """Return the position of our taint on a node, or None if absent. Any ``timeAdded`` set by the server is ignored."""
    taints = [{key: value for key, value in present.items() if key != "timeAdded"} for present in _taints(node)]
    return taints.index(dict(taint)) if dict(taint) in taints else None


def _taints(node: Json) -> list[dict[str, Any]]:
    return items_at(node, ("spec", "taints"))
