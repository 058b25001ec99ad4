"""The ``network-partition`` fault: cut a pod off completely, or only from certain pods or networks."""

from typing import Any

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.params import Param, read_params
from simian_army.core.plugins.ports.kubernetes import KubernetesCreatePort
from simian_army.core.util.errors import NOTHING_CHANGED, Refused
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import KubernetesFault, allow
from simian_army.faults.kubernetes.common.created_object import CreatedObject
from simian_army.faults.kubernetes.common.objects import expect_unmarked, read_pod, value_at
from simian_army.faults.kubernetes.common.reverts import UndoPatch, restore
from simian_army.faults.kubernetes.network_partition.isolation import (
    DIRECTIONS,
    Isolation,
    observe_enforcement,
    policies_on,
)

POLICY = "networkpolicy"

LABEL = "simian-army/struck"
"""The label that the fault's NetworkPolicy uses to select the pod. Its value is the policy's name."""

_LABEL_PATH = f"/metadata/labels/{LABEL.replace('/', '~1')}"


class NetworkPartition(KubernetesFault):
    """Cut a pod off from the network with a NetworkPolicy.

    - No traffic is sent to verify the partition, so it needs a network plugin that is known to enforce policies.
    - Established connections may stay open, depending on the plugin.
    - Denied for host-network pods. Also denied if another NetworkPolicy applies to the pod in the same direction,
      because any traffic that it allows would still get through.
    - With `cidrs`, some plugins (Cilium) match only addresses outside the cluster. With those plugins, the pod is also
      cut off from all other pods.
    """

    port: KubernetesCreatePort
    name = "network-partition"
    target_kind = "pod"
    affects_callers = True
    other_marked_kinds = (POLICY,)
    restores = ("metadata.labels",)
    without_agent = "the fault stays active until you revert it, restart the agent or replace the pod"
    params = {
        "direction": Param(str, "the direction of the traffic to block", default="both", choices=tuple(DIRECTIONS)),
        "peers": Param(
            dict[str, str],
            "block traffic between the target and pods with these labels, in any namespace; traffic to or from "
            "non-pod IP addresses is also blocked",
            example={"app": "cart"},
            narrows=True,
        ),
        "cidrs": Param(
            list[str],
            "CIDR ranges to block; if you set neither `cidrs` nor `peers`, all traffic is blocked",
            example=["10.1.0.0/16"],
            narrows=True,
        ),
        "enforcer": Param(
            str, "NAMESPACE/NAME of the DaemonSet that enforces network policies; auto-detected for known plugins"
        ),
    }
    undo = {
        "label": f"the value of the {LABEL} label that the fault sets on the pod",
        "struck": "the target's identifier, used to verify the signature of the fault's annotation",
        "bearers": "the NetworkPolicy created by the fault, as `KIND/NAMESPACE/NAME`",
    }
    permissions = (
        *allow("get,patch", "pods"),
        *allow("get,list,create,delete", "networkpolicies.networking.k8s.io"),
        *allow("list", "daemonsets.apps"),
    )
    revert_permissions = (*allow("get,patch", "pods"), *allow("get,delete", "networkpolicies.networking.k8s.io"))
    cluster_permissions = allow("list", "daemonsets.apps")

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        del fault
        return PassCriteria(
            target=("pod unready", "route", "caller's route", "probe"),
            callers=("route", "pod unready"),
            if_unfelt="inconclusive if measured",
            # With only one new pod, too few of a sound caller's requests slow down to move its median.
            advice="as soon as the fault begins, delete a caller's pods one at a time, so that they must reconnect",
        )

    @staticmethod
    def check_params(fault: Fault) -> Isolation:
        """Validate the fault's parameters, and return an ``Isolation`` that describes the traffic to block."""
        enforcer = fault.params.get("enforcer")
        if enforcer and "/" not in enforcer:
            raise Refused(f"{fault.kind}: enforcer is {enforcer!r}; use NAMESPACE/NAME")
        return Isolation.from_params(fault)

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        isolation = self.check_params(fault)
        pod = self._read_networked(fault)
        expect_unmarked(str(fault.target), pod)
        self._expect_no_policy(fault, isolation, pod)
        policy = CreatedObject(self.port, POLICY, fault)
        undo = {"label": policy.name, **policy.undo()}
        policy.try_create(_manifest(isolation, policy))
        return undo

    def inject(self, fault: Fault, mark: Mark) -> None:
        policy = CreatedObject(self.port, POLICY, fault)
        isolation = Isolation.from_params(fault)
        pod = self._read_networked(fault)
        mark_pod = self.port.mark(pod, mark)  # may refuse, so it comes before anything is created
        policy.create({**_manifest(isolation, policy), "metadata": policy.metadata(mark)})
        try:
            self.port.patch(fault.target, [*mark_pod, {"op": "add", "path": _LABEL_PATH, "value": policy.name}])
        except NOTHING_CHANGED as error:  # the pod was not labelled, so the policy selects nothing
            raise policy.delete_unused(mark, error) from error

    def observe(self, fault: Fault) -> Evidence:
        """Check that the policy selects the pod, and that its enforcer is ready on every node."""
        pod = self.port.get(fault.target)
        policy = CreatedObject(self.port, POLICY, fault)
        if pod is None or _label(pod) != policy.name:
            return Evidence(holds=False, detail="the pod no longer exists, or does not have the fault's label")
        if policy.read() is None:
            return Evidence(holds=False, detail="the fault's NetworkPolicy no longer exists")
        enforced = observe_enforcement(self.port, fault.params.get("enforcer") or "")
        return replace(enforced, detail=f"the NetworkPolicy selects the pod; {enforced.detail}")

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        policy = CreatedObject(self.port, POLICY, fault)
        restored = restore(self.port, fault, mark, lambda pod: _remove_label(pod, policy.name))
        deleted = policy.delete(mark)
        return Evidence(
            restored.holds and deleted.holds,
            f"{restored.detail}; {deleted.detail}",
            under_way=deleted.under_way and restored.holds,
            code=restored.code,
        )

    def _read_networked(self, fault: Fault) -> dict[str, Any]:
        pod = read_pod(self.port, fault)
        if value_at(pod, ("spec", "hostNetwork")):
            raise Refused(f"{fault.target} uses the host network, where NetworkPolicies do not apply")
        return pod

    def _expect_no_policy(self, fault: Fault, isolation: Isolation, pod: Json) -> None:
        """Refuse if another NetworkPolicy selects the pod. Policies are additive: any one of them can allow traffic."""
        policies = policies_on(pod, self.port.list_namespace(POLICY, fault.target.scope), isolation)
        if not policies:
            return
        name, directions = next(iter(policies.items()))
        taken = {direction for shared in policies.values() for direction in shared}
        free = [direction.lower() for direction in isolation.directions if direction not in taken]
        effect = (
            "allow traffic that the existing policy blocks"
            if isolation.is_partial
            else "fail to block traffic that the existing policy allows"
        )
        problem = (
            f"NetworkPolicy {name} already selects the pod for {' and '.join(directions).lower()}, "
            f"so the fault's policy would {effect}"
        )
        raise Refused(f"{fault.target}: {problem}{f'; use direction: {free[0]}' if free else ''}")


def _manifest(isolation: Isolation, policy: CreatedObject) -> Json:
    """Return the NetworkPolicy manifest, without its metadata."""
    spec = isolation.policy_spec({LABEL: policy.name})
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "spec": spec}


def _label(pod: Json) -> str | None:
    label = value_at(pod, ("metadata", "labels", LABEL))
    return label if isinstance(label, str) else None


def _remove_label(pod: Json, value: str) -> UndoPatch:
    if _label(pod) != value:
        return UndoPatch([], "the label was not reverted, because another user or controller removed or changed it")
    unchanged = {"op": "test", "path": _LABEL_PATH, "value": value}
    return UndoPatch([unchanged, {"op": "remove", "path": _LABEL_PATH}], "label removed", certain=True)
