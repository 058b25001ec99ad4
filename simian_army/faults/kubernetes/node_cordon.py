"""The ``node-cordon`` fault: keep new pods off a node."""

from collections.abc import Sequence
from typing import Any

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.fault_options import NOBODY
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Selector
from simian_army.core.model.params import read_params
from simian_army.core.plugins.ports.kubernetes import KubernetesBatchPort
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import KubernetesFault, allow
from simian_army.faults.kubernetes.common.kured import RebootLock, expect_no_reboot
from simian_army.faults.kubernetes.common.nodes import (
    UNDO_ANNOTATIONS,
    annotations_to_add,
    cordon_patch,
    is_cordoned,
    plan_uncordon,
    uncordon_nodes,
)
from simian_army.faults.kubernetes.common.objects import expect_unmarked, read_target
from simian_army.faults.kubernetes.common.pods import pods_on_nodes
from simian_army.faults.kubernetes.common.reverts import restore
from simian_army.faults.pass_criteria import pressure


class NodeCordon(KubernetesFault):
    """Cordon a node, so that no new pods are scheduled on it.

    - Denied for a node that is already cordoned, or that kured is about to reboot.
    """

    port: KubernetesBatchPort
    name = "node-cordon"
    target_kind = "node"
    unavailable = NOBODY
    restores = ("spec.unschedulable", "metadata.annotations")
    undo = {
        "unschedulable": "the original `spec.unschedulable`; always false, because cordoned nodes are never targeted",
        **UNDO_ANNOTATIONS,
    }
    permissions = (*allow("get,list,patch", "nodes"), *allow("list", "pods"))
    revert_permissions = allow("get,list,patch", "nodes")
    cluster_permissions = allow("list", "pods")

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        del fault
        return pressure("use `node-drain`, which also evicts the node's pods", removes_nodes=True)

    def unsuitable_because(self, fault: Fault) -> str:
        """Return why the node cannot be cordoned; empty if it can."""
        return "already cordoned" if fault.target.facts.get("unschedulable") is True else ""

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for every pod on the node."""
        return pods_on_nodes([fault.target.name])

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        node = self._read_uncordoned(fault)
        expect_unmarked(str(fault.target), node)
        return {"unschedulable": False, "annotations": annotations_to_add(node)}

    def inject(self, fault: Fault, mark: Mark) -> None:
        self.port.patch(fault.target, cordon_patch(self.port, self._read_uncordoned(fault), mark))

    def observe(self, fault: Fault) -> Evidence:
        node = self.port.get(fault.target)
        if node is None:
            return Evidence(holds=False, detail="the node no longer exists")
        cordoned = is_cordoned(node)
        marked = marks.is_marked(node)
        return marks.marked_evidence("cordoned" if cordoned else "not cordoned", is_changed=cordoned, is_marked=marked)

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        undo = fault.undo or mark.undo
        lock = RebootLock(self.port)
        mark = replace(mark, is_first_revert=False)  # the user who removed the mark may have cordoned it too
        return restore(self.port, fault, mark, lambda node: plan_uncordon(self.port, node, mark, undo, lock))

    def revert_all(self, held: Sequence[tuple[Fault, Mark]]) -> list[Evidence]:
        """Revert several node cordons in one batch, and return their results in the same order."""
        return uncordon_nodes(self.port, [(fault.target, mark, fault.undo or mark.undo) for fault, mark in held])

    def _read_uncordoned(self, fault: Fault) -> dict[str, Any]:
        node = read_target(self.port, fault)
        if is_cordoned(node):
            raise Refused(
                f"{fault.target} is already cordoned, and reverting the fault would unintentionally uncordon it"
            )
        expect_no_reboot(node)
        return node
