"""Remove leftover copies of a fault's mark from a Deployment's ReplicaSets.

A mark is the signed annotation that an active fault leaves on its target. Kubernetes copies a Deployment's annotations
to its ReplicaSets. The copies are ignored there, because the signature is valid only on the Deployment. But
`kubectl rollout undo` would copy the mark back, so we remove the copies when we revert the fault.
"""

from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Target
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.plugins.ports.kubernetes import KubernetesNearPort
from simian_army.core.util.errors import Conflict, Gone
from simian_army.core.util.values import replace

__all__ = ["PERMISSIONS", "remove_replicaset_marks"]

PERMISSIONS = (("list", "apps", "replicasets", ""), ("patch", "apps", "replicasets", ""))
"""The permissions that ``remove_replicaset_marks`` needs."""

_REMOVE_MARK = {"op": "remove", "path": marks.annotation_path(marks.ANNOTATION)}


def remove_replicaset_marks(port: KubernetesNearPort, fault: Fault, mark: Mark) -> Evidence | None:
    """Remove the fault's annotation (``mark``) from every ReplicaSet that inherited it from the target Deployment.

    Return None on success. If a ReplicaSet still has the annotation or could still inherit it, return an ``Evidence``
    that explains why, so that the caller can retry.
    """
    if fault.target.kind != "deployment":
        return None
    deployment = port.get(fault.target)
    if deployment is None:
        return None  # its ReplicaSets are deleted with it
    observed = (deployment.get("status") or {}).get("observedGeneration")
    generation = deployment["metadata"].get("generation")
    if isinstance(generation, int) and (not isinstance(observed, int) or observed < generation):
        detail = (
            "waiting for the Deployment controller to see that the fault annotation was removed, so that the "
            "annotation is not copied to a ReplicaSet"
        )
        return Evidence(holds=False, detail=detail, under_way=True)
    selector = selector_to_query(deployment["spec"].get("selector"))
    for replica_set in port.list_namespace("replicaset", fault.target.scope, selector):
        if _has_copy(replica_set, fault.target, mark):
            try:
                port.patch(_target(replica_set, fault.target), [_REMOVE_MARK, *marks.remove_about(replica_set)])
            except Gone:
                continue
            except Conflict as error:
                return Evidence(
                    holds=False, detail=f"a ReplicaSet still has the fault annotation: {error}", under_way=True
                )
    return None


def _has_copy(replica_set: Json, deployment: Target, mark: Mark) -> bool:
    owners = replica_set["metadata"].get("ownerReferences") or []
    is_owned = any(owner.get("uid") == deployment.id for owner in owners)
    return is_owned and marks.mark_text(replica_set) == marks.to_text(mark)


def _target(replica_set: Json, deployment: Target) -> Target:
    metadata = replica_set["metadata"]
    return replace(deployment, kind="replicaset", id=metadata["uid"], name=metadata["name"])
