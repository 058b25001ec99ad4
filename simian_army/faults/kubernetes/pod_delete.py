"""The ``pod-delete`` fault: delete a pod, bypassing its PodDisruptionBudget."""

from simian_army.core.model.entities import Fault, Mark
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.evictions import PodRemoval, grace_param


class PodDelete(PodRemoval):
    """Delete a pod. Its controller creates a new one.

    - Kubernetes ignores PodDisruptionBudgets when it deletes a pod, but the `quorum` guard still enforces them.
    """

    name = "pod-delete"
    permissions = allow("get,delete", "pods")

    def inject(self, fault: Fault, mark: Mark) -> None:
        del mark  # a momentary fault leaves no mark
        version = str(fault.target.facts.get("resourceVersion", ""))
        self.port.delete(fault.target, grace_param(fault), version)
