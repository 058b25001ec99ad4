"""Roll back an Argo Rollout: abort it while it is in progress, or undo it once it has been promoted.

An abort moves all pods and traffic back to the stable ReplicaSet. It changes only the Rollout's status, so GitOps tools
do not undo it.

After promotion, the failing release is the stable one, so the only fix is to restore the old pod template. Argo would
run that template through every step again, including pauses and analyses against the failing release, so we skip the
steps with a full promotion.
"""

import json
from contextlib import suppress
from threading import Event
from typing import Any

from simian_army.agent.revisions import ARGO_HASH, DEPLOYMENT, kept_revisions
from simian_army.core.model.entities import Json, Target
from simian_army.core.util.errors import Conflict, Refused, SimianError
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.objects import value_at
from simian_army.features.immune.leftovers import check_rollback
from simian_army.features.immune.rollback import (
    ANOTHER,
    OPT_IN,
    UNSEEN,
    RollbackAction,
    give_back_fields,
    has_opted_in,
    old_revision,
    rollback_to,
    set_template,
    template_of,
)
from simian_army.features.immune.rollouts import Rollout
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.platform import Kubernetes

CONTROLLER_WAIT = 10.0
"""How many seconds a rollback waits for the Argo Rollouts controller to notice the restored pod template."""

_POLL = 0.25  # seconds
_STANDS = 2.0  # seconds

_EPHEMERAL = "rollout.argoproj.io/ephemeral-metadata"
"""The ReplicaSet annotation in which Argo tracks the pod metadata that it adds, such as ``stableMetadata``."""

_TERMS = ("requiredDuringSchedulingIgnoredDuringExecution", "preferredDuringSchedulingIgnoredDuringExecution")


def is_under_way(found: Json) -> bool:
    """Return True if the Rollout's newest release has not been promoted yet."""
    return bool(at(found, "status.stableRS") != at(found, "status.currentPodHash"))


def referenced_deployment(cluster: Kubernetes, rollout: Rollout, found: Json) -> dict[str, Any] | None:
    """Return the Deployment that supplies the Rollout's pod template through ``workloadRef``, if there is one.

    Raises:
        PlatformError: the Deployment cannot be read.
    """
    if at(found, "spec.workloadRef.kind") != "Deployment":
        return None
    return cluster.find_by_name(DEPLOYMENT, rollout.workload.scope, str(at(found, "spec.workloadRef.name")))


def check_is_newest(rollout: Rollout, found: Json, deployment: Json | None) -> None:
    """Verify that no newer update has superseded ``rollout``. ``found`` is the live Argo Rollout object.

    The check also fails if there is a change that the Argo controller has not observed yet.

    Raises:
        Refused: a later rollout has started, or may have started.
    """
    if at(found, "status.currentPodHash") != rollout.new.pod_hash:
        raise Refused(ANOTHER)
    # Argo Rollouts stores these generations as strings, unlike the built-in controllers.
    seen = {"status.observedGeneration": found, "status.workloadObservedGeneration": deployment}
    if any(obj and at(found, field) != str(at(obj, "metadata.generation")) for field, obj in seen.items()):
        raise Refused(UNSEEN)


def prepare_abort(cluster: Kubernetes, rollout: Rollout) -> RollbackAction:
    """Return an action that aborts the rollout.

    The action fails if the rollout is promoted or superseded before the action runs.
    """

    def abort() -> str:
        unchanged = [_expect("currentPodHash", rollout.new.pod_hash), _expect("stableRS", rollout.old.pod_hash)]
        cluster.patch_status(rollout.workload, [*unchanged, {"op": "add", "path": "/status/abort", "value": True}])
        return f"aborted the rollout, so Argo Rollouts will return to revision {rollout.old.revision}"

    return RollbackAction(f"abort the rollout and return to revision {rollout.old.revision}", abort)


def prepare_undo(cluster: Kubernetes, rollout: Rollout, found: Json, deployment: Json | None) -> RollbackAction:
    """Return an action that rolls back an Argo Rollout whose new release has already been promoted.

    Nothing in the cluster changes until the action is run.

    Raises:
        Refused: the rollback is not allowed or not possible.
        PlatformError: an object could not be read.
    """
    target = rollout.workload
    if deployment:
        metadata = deployment["metadata"]
        target = replace(target, kind=DEPLOYMENT, id=metadata["uid"], name=metadata["name"])
        if not has_opted_in(metadata.get("labels")):
            raise Refused(f"the Rollout's pod template comes from {target}, which lacks the label {OPT_IN}=enabled")
    elif at(found, "spec.workloadRef"):
        raise Refused("the Rollout's `workloadRef` does not refer to an existing Deployment: roll back manually")
    template = _own_template(old_revision(rollout, kept_revisions(cluster, rollout.workload)))

    def undo() -> str:
        set_template(cluster, target, deployment or found, template, {})
        problems = []
        try:
            _skip_steps(cluster, rollout, target, template)
        except SimianError as error:
            problems.append(
                f"could not skip the Rollout's steps ({error}), so Argo may repeat them during the rollback: skip "
                "them manually with a full promotion"
            )
        # Do this last: right after the patch, the controller writes so often that our update would conflict.
        problems.append(give_back_fields(cluster, target, deployment or found))
        return "; ".join(filter(None, problems))

    return rollback_to(rollout, undo, check_rollback(cluster, target.scope, deployment or found, template))


def _skip_steps(cluster: Kubernetes, rollout: Rollout, holder: Target, template: Json) -> None:
    """Fully promote the Rollout, so that the restored pod ``template`` skips the rollout steps.

    ``holder`` is the object that contains the pod template: the Rollout or its Deployment. The promotion is abandoned
    if that object's template changes again.

    The promotion is requested by setting ``status.promoteFull``, which Argo clears whenever it switches ReplicaSets.
    With ``antiAffinity``, Argo switches twice: to the old ReplicaSet, and then to a copy. We therefore watch the flag
    for a while, and set it again if it is cleared too early.

    Raises:
        SimianError: the promotion failed, or could not be confirmed.
    """
    clock = cluster.clock
    workload = rollout.workload
    ends = clock.monotonic() + CONTROLLER_WAIT
    asked = clock.monotonic()
    while clock.monotonic() < ends:
        found = cluster.get(workload) or {}
        if _without_empty(at(cluster.get(holder) or {}, "spec.template")) != _without_empty(template):
            raise Refused(ANOTHER)
        pod_hash = at(found, "status.currentPodHash")
        is_asked = at(found, "status.promoteFull")
        if pod_hash != rollout.new.pod_hash:
            if not is_under_way(found) or (is_asked and clock.monotonic() - asked >= _STANDS):
                return
            if not is_asked:
                with suppress(Conflict):
                    promote = {"op": "add", "path": "/status/promoteFull", "value": True}
                    cluster.patch_status(workload, [_expect("currentPodHash", pod_hash), promote])
                asked = clock.monotonic()
        clock.wait(Event(), _POLL)
    raise Refused(
        f"the Argo Rollouts controller did not observe the restored pod template within {CONTROLLER_WAIT:g} s"
    )


def _without_empty(value: object) -> object:
    """Return a copy of a JSON value with all empty fields removed.

    Controllers may add or drop such fields when they write an object, so comparisons should ignore them.
    """
    if isinstance(value, dict):
        return {key: inner for key, each in value.items() if (inner := _without_empty(each))}
    return [_without_empty(each) for each in value] if isinstance(value, list) else value


def _expect(field: str, value: str) -> Json:
    return {"op": "test", "path": f"/status/{field}", "value": value}


def _own_template(replica_set: Json) -> Json:
    """Return a ReplicaSet's pod template without the fields that Argo added.

    If a rollback restored those fields too, Argo would treat the template as a new release.
    """
    template = template_of(replica_set, ARGO_HASH)
    head = template["metadata"]
    with suppress(TypeError, ValueError, AttributeError):  # the annotation is missing or malformed
        added = json.loads(value_at(replica_set, ("metadata", "annotations", _EPHEMERAL)))
        for part in {"labels", "annotations"} & added.keys() & head.keys():
            head[part] = {key: value for key, value in head[part].items() if key not in added[part]}
    spec = dict(template["spec"])
    affinity = dict(spec.pop("affinity", None) or {})
    anti = affinity.pop("podAntiAffinity", None) or {}
    terms = {name: [term for term in items_at(anti, name) if not _is_against_stable(term)] for name in _TERMS}
    if any(terms.values()):
        affinity["podAntiAffinity"] = {name: own for name, own in terms.items() if own}
    return {**template, "spec": {**spec, **({"affinity": affinity} if affinity else {})}}


def _is_against_stable(term: Json) -> bool:
    """Return True if Argo added this pod anti-affinity term to implement its ``antiAffinity`` setting."""
    expressions = items_at(term.get("podAffinityTerm", term), "labelSelector.matchExpressions")
    return any(expression.get("key") == ARGO_HASH for expression in expressions)
