"""The ``node-drain`` fault: cordon a node and evict its pods."""

from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Selector
from simian_army.core.model.partial_drains import DrainedArea
from simian_army.core.plugins.ports.kubernetes import KubernetesEvictPort
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.evictions import (
    GRACE,
    evict_pods,
    evictable_pods,
    grace_param,
    observe_evictions,
)
from simian_army.faults.kubernetes.common.nodes import PREEMPTION_EVENTS
from simian_army.faults.kubernetes.common.partial_drains import (
    PARTIAL,
    UNDO_PENDING,
    DrainFault,
    drained_pods,
    undo_of_pending,
)
from simian_army.faults.kubernetes.node_cordon import NodeCordon


class NodeDrain(DrainFault, NodeCordon):
    """Cordon a node and evict its pods. Their controllers create replacements on other nodes.

    - Each eviction is tried once, so a pod stays if its PodDisruptionBudget allows no disruption at that moment.
    - The drain skips DaemonSet, static, completed and unowned pods; Simian Army's own pods; and pods created or changed
      since the guards ran.
    """

    port: KubernetesEvictPort
    name = "node-drain"
    params = {"grace": GRACE, "partial": PARTIAL}
    undo = {**NodeCordon.undo, **UNDO_PENDING}
    permissions = (*NodeCordon.permissions, *allow("create", "pods/eviction"), *PREEMPTION_EVENTS)
    cluster_permissions = (*NodeCordon.cluster_permissions, *allow("create", "pods/eviction"), *PREEMPTION_EVENTS)
    optional_permissions = PREEMPTION_EVENTS

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for every pod on the node."""
        return drained_pods(fault, [fault.target.name])

    def drained_area(self, fault: Fault) -> DrainedArea:
        """Return the node that pods must leave."""
        return DrainedArea(frozenset({fault.target.name}))

    def prepare(self, fault: Fault) -> Json | None:
        undo = super().prepare(fault) or {}
        return {**undo, **undo_of_pending(self.port, fault, lambda: self._read_own_nodes(fault))}

    def inject(self, fault: Fault, mark: Mark) -> None:
        super().inject(fault, mark)  # first, so that evicted pods do not come back
        evict_pods(self.port, evictable_pods(fault.others), grace_param(fault), mark.deadline)

    def observe(self, fault: Fault) -> Evidence:
        """Check that at least one pod is terminating or gone, unless there are none to evict."""
        cordoned = super().observe(fault)
        if not cordoned.holds:
            return cordoned
        evicted = observe_evictions(self.port, evictable_pods(fault.others))
        return replace(evicted, detail=f"{cordoned.detail}; {evicted.detail}")

    def _read_own_nodes(self, fault: Fault) -> list[Json]:
        node = self.port.get(fault.target)
        return [node] if node else []
