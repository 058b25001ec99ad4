"""Restore a workload's pod template from an earlier revision, as ``kubectl rollout undo`` does."""

from collections.abc import Callable, Mapping
from typing import Any

from simian_army.agent.revisions import DAEMONSET, DEPLOYMENT, NUMBERS, Kept, kept_revisions
from simian_army.core.model.entities import Json, Target
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.field_owners import restore_all_owners
from simian_army.faults.kubernetes.common.objects import set_value, value_at
from simian_army.features.immune.leftovers import LAST_APPLIED, check_rollback
from simian_army.features.immune.rollouts import Rollout
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.platform import Kubernetes

OPT_IN = "simian-army/rollback"
"""A workload opts in to automatic rollbacks by setting this label to ``enabled``."""

ANOTHER = "another rollout has started"
UNSEEN = "another rollout may have started: the workload's spec has changed, and its controller has not caught up yet"

_TEMPLATE = ("spec", "template")
_ANNOTATIONS = ("metadata", "annotations")

_OF_NOW = ("deployment.kubernetes.io/", LAST_APPLIED, "simian-army/")
"""A rollback leaves annotations with these prefixes unchanged.

The prefixes cover Simian Army's annotations and the ones that `kubectl rollout undo` preserves.
"""


class RollbackAction(Value):
    """One step of a rollback.

    ``what`` describes the step, as in "roll back to revision 3". ``do`` runs the step and returns the result.

    ``restores`` is True if the step brings the old pods back. ``warnings`` are for the workload's owner.
    """

    what: str
    do: Callable[[], str]
    restores: bool = True
    warnings: tuple[str, ...] = ()


def has_opted_in(labels: Mapping[str, str] | None) -> bool:
    """Return True if these workload labels opt in to rollbacks."""
    return (labels or {}).get(OPT_IN) == "enabled"


def check_is_newest(cluster: Kubernetes, rollout: Rollout, found: Json) -> None:
    """Verify that ``rollout`` is still the latest update to its Deployment, StatefulSet or DaemonSet.

    ``found`` is the workload's live object.

    Raises:
        Refused: a later rollout has started, or may have started.
        PlatformError: the revisions cannot be listed.
    """
    if at(found, "status.observedGeneration") != at(found, "metadata.generation"):
        raise Refused(UNSEEN)
    revision = at(found, "status.updateRevision")
    if rollout.workload.kind == DEPLOYMENT:
        revision = value_at(found, (*_ANNOTATIONS, NUMBERS[DEPLOYMENT]))
    elif rollout.workload.kind == DAEMONSET:
        # A DaemonSet's status does not name its revision, so take the highest ControllerRevision.
        revision = max(filter(str.isdecimal, kept_revisions(cluster, rollout.workload)), key=int, default="")
    if revision != rollout.new.revision:
        raise Refused(ANOTHER)


def undoes(cluster: Kubernetes, rollout: Rollout, earlier: Rollout) -> bool:
    """Return True if ``rollout`` is a rollback of the ``earlier`` rollout, or if that cannot be ruled out."""
    first = earlier.old
    now = rollout.new
    if now.images != first.images:
        return False
    if now.images != rollout.old.images or now.revision == first.revision:
        return True
    try:  # a reused revision gets a new number, so its old number disappears
        return first.revision not in kept_revisions(cluster, rollout.workload)
    except PlatformError:
        return True


def prepare_rollback(cluster: Kubernetes, rollout: Rollout, found: dict[str, Any]) -> RollbackAction:
    """Return the action that undoes a Deployment, StatefulSet or DaemonSet rollout. Preparing it changes nothing.

    Raises:
        Refused: the previous revision, or an object that it requires, is gone.
        PlatformError: the revisions could not be listed.
    """
    revision = old_revision(rollout, kept_revisions(cluster, rollout.workload))
    annotations = _changed_annotations(revision, found) if rollout.workload.kind == DEPLOYMENT else {}
    template = template_of(revision, "pod-template-hash")

    def undo() -> str:
        set_template(cluster, rollout.workload, found, template, annotations)
        return give_back_fields(cluster, rollout.workload, found)

    return rollback_to(rollout, undo, check_rollback(cluster, rollout.workload.scope, found, template))


def rollback_to(rollout: Rollout, do: Callable[[], str], warnings: tuple[str, ...]) -> RollbackAction:
    """Return a rollback action that calls ``do``.

    ``do`` performs the rollback, and returns a description of any remaining problem.
    """

    def roll_back() -> str:
        problem = do()
        return f"rolled back to revision {rollout.old.revision}" + (f", but {problem}" if problem else "")

    return RollbackAction(f"roll back to revision {rollout.old.revision}", roll_back, warnings=warnings)


def old_revision(rollout: Rollout, kept: Kept) -> Json:
    """Return the ReplicaSet or ControllerRevision to roll back to.

    Raises:
        Refused: the revision is no longer in the revision history.
    """
    revision = kept.get(rollout.old.revision)
    if revision is None:
        raise Refused(f"revision {rollout.old.revision} is no longer in the revision history: roll back manually")
    return revision


def template_of(revision: Json, hash_label: str) -> dict[str, Any]:
    """Return the pod template that is stored in a ReplicaSet or ControllerRevision.

    The label ``hash_label``, such as ``pod-template-hash``, is removed because the controller added it.
    """
    template = dict(value_at(revision.get("data", revision), _TEMPLATE))
    template.pop("$patch", None)  # a ControllerRevision is stored as a patch
    head = dict(template.get("metadata") or {})
    head["labels"] = {key: value for key, value in (head.get("labels") or {}).items() if key != hash_label}
    return {**template, "metadata": head}


def set_template(
    cluster: Kubernetes, workload: Target, found: Json, template: Json, annotations: Mapping[str, str | None]
) -> None:
    """Patch the workload's pod template and annotations, unless the template has changed since it was read.

    ``found`` is the workload's Kubernetes object as it was read. An annotation whose value is None is removed.

    Raises:
        PlatformError, Refused: the patch failed, or its result is unknown.
    """
    path = "/spec/template"
    unchanged = {"op": "test", "path": path, "value": value_at(found, _TEMPLATE)}
    changes: list[Json] = [unchanged, {"op": "replace", "path": path, "value": template}]
    for key, value in annotations.items():  # one by one, to preserve annotations added concurrently
        changes += set_value(found, (*_ANNOTATIONS, key), value)
    cluster.patch(workload, changes)


def give_back_fields(cluster: Kubernetes, workload: Target, found: Json) -> str:
    """Restore the previous field managers of the fields that ``set_template`` patched.

    The patch made us the manager of those fields, which could cause a conflict on the next server-side apply. Return an
    error message, or an empty string on success.
    """
    try:
        problems = [restore_all_owners(cluster, workload, field, found) for field in (_TEMPLATE, _ANNOTATIONS)]
        return "; ".join(filter(None, problems))
    except PlatformError as error:
        return f"the workload's field managers could not be restored: {error}"


def _changed_annotations(revision: Json, workload: Json) -> dict[str, str | None]:
    """Return the patch that resets a Deployment's annotations to those of an earlier ``revision``.

    A value of None means that the annotation must be removed.
    """
    before, now = (value_at(obj, _ANNOTATIONS) or {} for obj in (revision, workload))
    changed = sorted(key for key in {*before, *now} if before.get(key) != now.get(key))
    return {key: before.get(key) for key in changed if not key.startswith(_OF_NOW)}
