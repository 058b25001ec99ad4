"""Revert a fault and remove the fault's mark from the target in a single write."""

from collections.abc import Callable

from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Target
from simian_army.core.model.reasons import Code
from simian_army.core.plugins.ports.kubernetes import KubernetesPort
from simian_army.core.util.errors import Conflict, Gone, Refused, SimianError, Unknown
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.records.marks import same_version

TRIES = 5
"""The maximum number of attempts to revert an object that other writers keep changing."""

NOT_MARKED = (
    "nothing to undo: this run's annotation is not on the target (the fault was already reverted or never injected, "
    "or the annotation was overwritten)"
)
"""The message shown when there is nothing to undo, for example because another fault has marked the target."""


class UndoPatch(Value):
    """The JSON Patch that undoes a fault on an object.

    - ``operations``: the patch operations; empty if there is nothing left to undo.
    - ``summary``: a description of the patch for the user.
    - ``certain``: True if only a fault could have made the change, so it is safe to undo even without the fault's mark.
    - ``blocked``: True if part of the fault must be removed manually, as the summary explains. The mark stays in place.
    - ``postponed``: True if the revert must wait for another controller, as the summary explains.
    """

    operations: list[Json]
    summary: str
    certain: bool = False
    blocked: bool = False
    postponed: bool = False


type MakeUndo = Callable[[Json], UndoPatch]
"""A function that takes an object's current state, and returns the patch that undoes the fault.

It must work even if the object has lost the label and annotation that mark the fault.
"""


def restore(port: KubernetesPort, fault: Fault, mark: Mark, make_undo: MakeUndo) -> Evidence:
    """Undo the fault and remove its ``mark`` in a single write, then read the target back to verify the result.

    The target counts as marked if it still has either the mark's label or its annotation. If both have been removed,
    the target is restored only if nothing but a fault could have made the change, or if this is the fault's first
    revert. A change of uncertain origin is left in place, and ``unmarked_evidence`` determines the result.
    """
    summary = ""
    for _ in range(TRIES + 1):  # the extra round verifies the previous write
        obj = port.get(fault.target)
        if obj is None:
            return Evidence(holds=True, detail=f"the {fault.target.kind} was deleted, so there is nothing to revert")
        undo = make_undo(obj)
        if mark.is_first_revert and undo.operations and not summary:
            undo = replace(undo, certain=True)
        if obstacle := find_obstacle(port, obj, mark, undo):
            return obstacle
        patch = with_unmark(port, obj, mark, undo)
        if not patch.operations:
            verified = Evidence(holds=True, detail=f"{summary}; verified")
            return verified if summary else unmarked_evidence(fault.target, obj, undo)
        try:
            port.patch(fault.target, patch.operations)
        except Conflict, Gone:
            continue
        summary = patch.summary
    detail = f"the {fault.target.kind} kept changing while it was being restored; try again"
    return Evidence(holds=False, detail=detail)


def find_obstacle(port: KubernetesPort, obj: Json, mark: Mark, undo: UndoPatch) -> Evidence | None:
    """Return the result of a revert that is blocked or postponed; None if it is neither, or the change is not ours."""
    if not (undo.blocked or undo.postponed):
        return None
    # ``unmark`` only builds patch operations, so here it tests whether the object has our mark.
    if not (port.unmark(obj, mark) or (undo.certain and not marks.is_marked(obj))):
        return None
    code = Code.REVERT_POSTPONED if undo.postponed else Code.EDIT_CONFLICT
    return Evidence(holds=False, detail=undo.summary, under_way=undo.postponed, code=code)


def with_unmark(port: KubernetesPort, obj: Json, mark: Mark, undo: UndoPatch) -> UndoPatch:
    """Extend the ``undo`` patch so that it also removes the fault's mark (its annotation and label).

    Return an empty patch if the mark is already gone and either of the following makes a revert unsafe:

    - The change to be undone may have come from another user or controller, rather than from the fault.
    - A newer fault is active on the object. This can happen because a revert may be repeated long after it succeeded.
    """
    if unmark := port.unmark(obj, mark):
        return UndoPatch([*unmark, *undo.operations], f"{undo.summary}, mark removed")
    operations = [*undo.operations, *marks.remove_about(obj)]
    if operations and (undo.certain or not (undo.operations or undo.blocked)) and not marks.is_marked(obj):
        summary = f"{undo.summary}; the fault's annotation had already been removed"
        return UndoPatch([same_version(obj), *operations], summary)
    return UndoPatch([], "")


def unmarked_evidence(target: Target, obj: Json, undo: UndoPatch) -> Evidence:
    """Check whether a fault has been undone on an object that no longer has the fault's mark (label and annotation).

    If the fault's change is still present, the check fails, because we cannot tell what happened. A user may have
    removed the mark without reverting the fault, or may have made the same change on purpose after the revert. An
    operator must decide. To have the change reverted, they can put the label back.
    """
    if marks.is_marked(obj):
        return Evidence(holds=True, detail=NOT_MARKED)
    if not (undo.operations or undo.blocked):  # an earlier attempt or the watchdog may have restored it
        return Evidence(holds=True, detail="the target has neither the fault's change nor its mark; verified")
    detail = f"another user or controller removed the fault's annotation from {target} without reverting the fault"
    return Evidence(holds=False, detail=detail, code=Code.LOST_MARK)


def names_us(value: object) -> bool:
    """Return whether the value contains ``simian-army``, which shows that one of our faults set it."""
    return "simian-army" in str(value)


def altered_error(fault: Fault, field: str, reverted: Evidence) -> SimianError:
    """Return the error to raise when the server, or a mutating webhook, altered the value that we sent.

    A later revert would mistake the altered value for another writer's change and leave it in place. The caller must
    therefore revert the fault immediately, and pass the result as ``reverted``.
    """
    problem = (
        f"{fault.target}: the API server did not store the requested value for {field}, possibly because an admission "
        "webhook changed it"
    )
    return Refused(f"{problem}; reverted") if reverted.holds else Unknown(f"{problem}: {reverted.detail}")
