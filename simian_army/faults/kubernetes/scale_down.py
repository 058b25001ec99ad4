"""The ``scale-down`` fault: reduce a workload's replica count, possibly to zero."""

from simian_army import copies
from simian_army.core.fault_options import BLAST_RADIUS
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Selector, Target
from simian_army.core.model.params import Param, read_params
from simian_army.core.model.reasons import Code
from simian_army.core.plugins.ports.kubernetes import KubernetesNearPort
from simian_army.core.util.amounts import Amount
from simian_army.core.util.errors import PlatformError, Refused, Unknown
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.field_change import (
    OWNERS,
    FieldChange,
    FieldFault,
    change_field,
    observe_field,
    owners_from_undo,
    owners_to_undo,
    restore_field,
)
from simian_army.faults.kubernetes.common.objects import is_terminating, items_at, read_unmarked, value_at
from simian_army.faults.kubernetes.common.pods import pods_of_workload
from simian_army.faults.pass_criteria import pod_loss

_REPLICAS = ("spec", "replicas")


class ScaleDown(FieldFault):
    """Scale a Deployment or StatefulSet down.

    - Denied if `to` is below a HorizontalPodAutoscaler's `minReplicas`. `to: 0` disables the autoscaler, so it is
      allowed unless KEDA manages the workload. If `to` is above 0, the autoscaler may still scale the workload back up.
    - Denied for a StatefulSet that deletes volume claims on scale-down.
    """

    port: KubernetesNearPort
    name = "scale-down"
    target_kind = "deployment"
    other_target_kinds = ("statefulset",)
    unavailable = BLAST_RADIUS
    only_removes_pods = True
    restores = ("spec.replicas",)
    pass_criteria = staticmethod(pod_loss)
    params = {
        "to": Param(
            int | str,
            "how many pods to keep: a number, or a percentage of the current replicas (rounded up)",
            default=0,
            harsher="lower",
        )
    }
    undo = {"replicas": "the original replica count", "to": "the replica count during the fault", "owners": OWNERS}
    permissions = (
        *allow("get,list,patch", "deployments.apps"),
        *allow("get,list,patch", "statefulsets.apps"),
        *allow("list", "pods"),
        *allow("list", "horizontalpodautoscalers.autoscaling"),
        *copies.PERMISSIONS,
    )
    revert_permissions = (
        *allow("get,patch", "deployments.apps"),
        *allow("get,patch", "statefulsets.apps"),
        *copies.PERMISSIONS,
    )

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for every pod in the workload."""
        return pods_of_workload(fault.target)

    def most_unavailable(self, fault: Fault) -> int:
        """Return the number of pods that the scale-down removes."""
        replicas = fault.target.facts.get("replicas")
        if not isinstance(replicas, int):
            raise PlatformError(f"{fault.target} does not specify a replica count (spec.replicas)")
        return max(0, replicas - self._wanted(fault).of(replicas))

    def milder_params(self, fault: Fault) -> Json:
        """Return the parameter that removes only one pod."""
        replicas = fault.target.facts.get("replicas")
        return {"to": replicas - 1} if isinstance(replicas, int) and replicas > 1 else {}

    def takes_service_down(self, fault: Fault) -> bool:
        """Return True if no pod is left. A percentage is rounded up."""
        return not self._wanted(fault).number

    def prepare(self, fault: Fault) -> Json | None:
        workload = read_unmarked(self.port, fault)
        wanted = self._wanted(fault)
        replicas = value_at(workload, _REPLICAS)
        if not isinstance(replicas, int):
            raise Refused(f"{fault.target} does not specify a replica count (spec.replicas)")
        new_replicas = wanted.of(replicas)
        if new_replicas >= replicas:
            raise Refused(
                f"{fault.target} is already at or below the requested replica count (current: {replicas}, requested: "
                f"{new_replicas})"
            )
        _expect_kept_claims(fault, workload)
        self._expect_no_autoscaler(fault, new_replicas)
        undo = {"replicas": replicas, "to": new_replicas, "owners": owners_to_undo(workload, _REPLICAS)}
        return self.try_change(fault, workload, undo)

    def removed_pods(self, fault: Fault) -> list[Target]:
        """Return the workload, which stands for its pods."""
        return [fault.target]

    def inject(self, fault: Fault, mark: Mark) -> None:
        try:
            change_field(self.port, fault, mark, self.change(mark.undo))
        except Refused as refusal:  # the mark may have been there long enough for a controller to copy it
            if remaining := copies.remove_replicaset_marks(self.port, fault, mark):
                raise Unknown(f"{refusal}; {remaining.detail}") from refusal
            raise

    def observe(self, fault: Fault) -> Evidence:
        """Check that all excess pods, or at least one of a StatefulSet's, are terminating or gone."""
        undo = fault.undo or {}
        changed, workload = observe_field(self.port, fault, self.change(undo))
        if not changed.holds:
            return changed
        present = value_at(workload, ("status", "replicas")) or 0
        wanted = undo["to"]
        terminating = self._terminating_pods(fault) if present > wanted else 0
        detail = f"{present - terminating} of {undo['replicas']} pods remaining (desired: {wanted})"
        has_effect = present <= wanted or terminating > 0
        return Evidence(has_effect, detail, under_way=not has_effect)

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        restored = restore_field(self.port, fault, mark, self.change(fault.undo or mark.undo))
        # the controller of a Deployment copies its annotations, and so the mark, to its ReplicaSets
        if not (restored.holds or restored.code is Code.LOST_MARK):
            return restored
        remaining = copies.remove_replicaset_marks(self.port, fault, mark)
        return (remaining or restored) if restored.holds else restored

    def change(self, undo: Json) -> FieldChange:
        return FieldChange(_REPLICAS, undo.get("replicas"), undo.get("to"), owners_from_undo(undo))

    @classmethod
    def _wanted(cls, fault: Fault) -> Amount:
        try:
            return Amount.parse(read_params(fault, cls.params)["to"])
        except ValueError as error:
            raise Refused(f"{fault.kind}: to: {error}") from error

    check_params = _wanted

    def _terminating_pods(self, fault: Fault) -> int:
        """Count a StatefulSet's terminating pods. Return 0 for a Deployment, whose status already excludes such pods.

        A StatefulSet removes pods one at a time, and counts them in its status until they are gone.
        """
        if fault.target.kind != "statefulset":
            return 0
        pods = self.port.list_namespace("pod", fault.target.scope, pods_of_workload(fault.target).labels)
        owners_of_leaving = [items_at(pod, ("metadata", "ownerReferences")) for pod in pods if is_terminating(pod)]
        return sum(all(owner.get("uid") == fault.target.id for owner in owners) for owners in owners_of_leaving)

    def _expect_no_autoscaler(self, fault: Fault, new_replicas: int) -> None:
        """Refuse if an autoscaler would immediately scale the workload back up.

        Scaling to zero is allowed, because it deactivates a HorizontalPodAutoscaler. The exception is a workload
        managed by KEDA, which scales up from zero.
        """
        for autoscaler in self.port.list_namespace("horizontalpodautoscaler", fault.target.scope):
            scaled = value_at(autoscaler, ("spec", "scaleTargetRef")) or {}
            if (str(scaled.get("kind", "")).lower(), scaled.get("name")) != (fault.target.kind, fault.target.name):
                continue
            name = value_at(autoscaler, ("metadata", "name"))
            minimum = value_at(autoscaler, ("spec", "minReplicas")) or 1
            if new_replicas == 0 and _belongs_to_keda(autoscaler):
                fix = "pause KEDA first by adding the annotation autoscaling.keda.sh/paused to the ScaledObject"
                raise Refused(f"{fault.target}: KEDA (HPA {name}) would scale the workload up from 0; {fix}")
            if 0 < new_replicas < minimum:
                problem = f"HPA {name} would immediately raise the replica count from {new_replicas} to {minimum}"
                raise Refused(
                    f"{fault.target}: {problem}; keep at least {minimum} replicas, or scale to 0 to disable the HPA"
                )


def _belongs_to_keda(autoscaler: Json) -> bool:
    owners = value_at(autoscaler, ("metadata", "ownerReferences")) or []
    return any(owner.get("kind") == "ScaledObject" for owner in owners)


def _expect_kept_claims(fault: Fault, workload: Json) -> None:
    """Refuse to scale down a StatefulSet if that would delete its PVCs and their data."""
    policy = value_at(workload, ("spec", "persistentVolumeClaimRetentionPolicy", "whenScaled"))
    if policy == "Delete" and value_at(workload, ("spec", "volumeClaimTemplates")):
        setting = "spec.persistentVolumeClaimRetentionPolicy.whenScaled is Delete"
        raise Refused(f"{fault.target}: scaling down would delete PVCs and their data, because {setting}")
