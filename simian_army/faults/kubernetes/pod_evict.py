"""The ``pod-evict`` fault: evict a pod, respecting its PodDisruptionBudget."""

from simian_army.core.model.entities import Fault, Mark
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.evictions import PodRemoval, grace_param


class PodEvict(PodRemoval):
    """Evict a pod. Its controller creates a new one.

    - The eviction is rejected if a PodDisruptionBudget allows no disruption.
    - If an admission webhook refuses it, an operator may restart the pod instead. The attempt therefore counts against
      the limits, and the run tries no other pod of that workload.
    """

    name = "pod-evict"
    permissions = (*allow("get", "pods"), *allow("create", "pods/eviction"))

    def inject(self, fault: Fault, mark: Mark) -> None:
        del mark  # a momentary fault leaves no mark
        self.port.evict(fault.target, grace_param(fault))
