"""The ``pod-blackhole`` fault: drop a pod's packets, as if its node had just died."""

from datetime import timedelta

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Fault
from simian_army.core.model.params import Param, read_params
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.packets.base import PodPacketFault


class PodBlackhole(PodPacketFault):
    """Drop a pod's packets, as if its node had died. This fault is experimental.

    See [Delay or drop packets](../guides/packets.md).
    """

    name = "pod-blackhole"
    shortest_hold = timedelta(seconds=30)  # time to start, the allowance, and 10 s for a request to hang
    default_hold = timedelta(seconds=45)  # about as long as Kubernetes takes to notice a dead node
    if_idle = (
        ", so the pod had no connections in use. Callers that keep their connections may all use other pods: "
        "name a busy pod, or run the fault while the callers have traffic"
    )
    params = {
        "allowance": Param(
            int,
            "how long any request may fail; at most half of `hold`",
            default=10,
            least=0,
            most=60,
            unit="seconds",
            harsher="lower",
        )
    }
    permissions = (*PodPacketFault.revert_permissions, *allow("list", "services"), *allow("list", "nodes"))

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        """Return criteria under which only the measured callers that lost packets are tested."""
        allowance = min(read_params(fault, self.params)["allowance"], fault.hold.total_seconds() / 2)
        return PassCriteria(
            target=("effect",), callers=("dropped packets",), allowance=allowance, stays_in_service=True
        )
