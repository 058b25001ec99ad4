"""Change one field of an object, and restore it afterwards unless another writer has changed it in the meantime."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any

from simian_army.core.fault_options import NOBODY
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Target
from simian_army.core.model.params import read_params
from simian_army.core.plugins.ports.kubernetes import KubernetesPort
from simian_army.core.util.errors import Conflict, Refused, SimianError
from simian_army.core.util.values import Value, replace
from simian_army.faults.kubernetes.common.base import KubernetesFault
from simian_army.faults.kubernetes.common.field_owners import Owner, owners_of, restore_owners
from simian_army.faults.kubernetes.common.gitops import healing_warnings
from simian_army.faults.kubernetes.common.objects import read_unmarked, set_value, value_at
from simian_army.faults.kubernetes.common.reverts import UndoPatch, altered_error, names_us, restore

OWNERS = (
    "the original field managers (`managedFields`), restored when the fault is reverted; "
    "each entry lists the manager's name, operation, subresource and version"
)
"""The help text for the ``owners`` key in a fault's undo data. Several faults share it."""


class FieldChange(Value):
    """A fault's change to one field, from ``before`` to ``after``. A value of None means that the field is unset."""

    path: tuple[str, ...]
    before: Any
    after: Any
    owners: Sequence[Owner] = ()

    def __str__(self) -> str:
        """Return the field's path, such as ``spec.replicas``. The value is omitted because it may be secret."""
        return ".".join(self.path)

    def is_on(self, obj: Json) -> bool:
        """Return whether the object still has the value that the fault set."""
        return is_same(value_at(obj, self.path), self.after)

    def is_left_on(self, obj: Json) -> bool:
        """Return whether any part of the change remains on the object, even if another writer has edited the field."""
        undo = self.undo_patch(obj)
        return bool(undo.operations) or undo.blocked

    def undo_patch(self, obj: Json) -> UndoPatch:
        """Return the patch that removes the change from an object while preserving other writers' changes."""
        if self.is_on(obj):
            return UndoPatch(set_value(obj, self.path, self.before), f"{self} restored", names_us(self.after))
        value = value_at(obj, self.path)
        merged = value if value is None else self.without_our_part(value)
        if merged == value:
            return UndoPatch([], f"{self} was changed by another user or controller, so it was not reverted")
        if merged is None:
            problem = f"{self} was edited during the fault, so it cannot be reverted without losing that edit"
            return UndoPatch([], f"{problem}: restore the original lines manually", names_us(value), blocked=True)
        summary = f"{self} restored; other edits made during the fault were preserved"
        return UndoPatch(set_value(obj, self.path, merged), summary, names_us(self.after))

    def without_our_part(self, value: Any) -> Any:
        """Remove the fault's change from ``value``, keeping the edits that another writer made during the fault.

        Return None if the two changes cannot be separated.

        `kubectl apply` and `kubectl patch` merge their keys into an existing map, so the keys that the fault added can
        survive an edit. Those keys must be removed. For example, a Service would match no pod if its selector kept a
        label that the fault added.
        """
        if not isinstance(value, dict) or not isinstance(self.after, dict):
            return value
        theirs = {key: item for key, item in value.items() if self.after.get(key) != item}
        if theirs == value:
            return value
        deleted = self.after.keys() - value.keys()
        return {**{key: item for key, item in (self.before or {}).items() if key not in deleted}, **theirs}


class FieldFault(KubernetesFault):
    """Base class for faults that change one field of the target.

    A simple subclass sets ``restores`` to the field's path, and implements ``new_value``.

    If the path depends on the fault's parameters, or the fault needs custom undo data, override two other methods
    instead: ``prepare``, which returns the undo data, and ``change``, which builds a ``FieldChange`` from that data.
    """

    undo = {"before": "the original value", "after": "the value that the fault sets", "owners": OWNERS}

    def new_value(self, obj: Json, params: Json) -> object:
        """Return the field's new value, given the target object and the fault's parameters.

        Raises:
            Refused: the fault does not apply to this target.
        """
        raise NotImplementedError

    def prepare(self, fault: Fault) -> Json | None:
        params = read_params(fault, self.params)
        obj = read_unmarked(self.port, fault)
        path = self._path()
        before = value_at(obj, path)
        after = self.new_value(obj, params)
        if is_same(before, after):
            raise Refused(
                f"{fault.target}: {self.restores[0]} already has the requested value, so nothing would change"
            )
        return self.try_change(fault, obj, {"before": before, "after": after, "owners": owners_to_undo(obj, path)})

    def change(self, undo: Json) -> FieldChange:
        """Build the ``FieldChange`` (the field with its old and new values) from the result of ``prepare``."""
        return FieldChange(self._path(), undo.get("before"), undo.get("after"), owners_from_undo(undo))

    def _path(self) -> tuple[str, ...]:
        return tuple(self.restores[0].split("."))

    def try_change(self, fault: Fault, obj: Json, undo: Json) -> Json:
        """Validate the change to ``obj`` with a server-side dry run, and return the undo data.

        Raises:
            Refused: the server would reject the change, for example because of a policy.
        """
        change = self.change(undo)
        self.port.try_patch(fault.target, set_value(obj, change.path, change.after))
        return undo

    def warnings(self, fault: Fault) -> Iterable[str]:
        """Warn if a GitOps tool or a controller would restore the field during the fault."""
        change = self.change(fault.undo or {})
        return healing_warnings(fault, change.path, change.owners)

    def inject(self, fault: Fault, mark: Mark) -> None:
        change_field(self.port, fault, mark, self.change(mark.undo))

    def observe(self, fault: Fault) -> Evidence:
        return observe_field(self.port, fault, self.change(fault.undo or {}))[0]

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        return restore_field(self.port, fault, mark, self.change(fault.undo or mark.undo))


class SettingFault(FieldFault):
    """Base class for faults that change an application's configuration, such as a ConfigMap key.

    Such a fault does not stop any pod directly, but the pods that use the configuration may fail later.
    """

    unavailable = NOBODY
    degrades = True

    def affects_daemonset_pod(self, fault: Fault, other: Target) -> bool:
        """Return True, because DaemonSet pods are affected by a configuration change like any other pod."""
        del fault, other
        return True


def change_field(port: KubernetesPort, fault: Fault, mark: Mark, change: FieldChange) -> None:
    """Change the field and add the fault's marker annotation to the target, in a single patch.

    The field's ownership in ``managedFields`` is preserved, so that the next Helm release or server-side apply does not
    hit a conflict.

    Raises:
        Refused: the target is gone or has another fault, or the server stored a different value than was sent (that
            value was reverted).
        Conflict: the field has changed since ``prepare``.
        Unknown: the server stored a different value than was sent, and that value could not be reverted.
    """
    obj = read_unmarked(port, fault)
    if not is_same(value_at(obj, change.path), change.before):
        raise Conflict(f"{fault.target}: {change} has changed since the safety checks ran")
    patched = port.patch(fault.target, [*port.mark(obj, mark), *set_value(obj, change.path, change.after)])
    if not change.is_on(patched):
        stored = replace(change, after=value_at(patched, change.path))
        raise altered_error(fault, str(change), restore_field(port, fault, mark, stored))
    with suppress(SimianError):  # the fault is in place; the revert restores the owners if this cannot
        restore_owners(port, fault.target, change.path, change.owners)


def observe_field(port: KubernetesPort, fault: Fault, change: FieldChange) -> tuple[Evidence, dict[str, Any]]:
    """Check that the target still has both the injected value and the fault's marker label or annotation.

    Return ``(result, Kubernetes object)``. The object is an empty dictionary if the target was deleted.
    """
    obj = port.get(fault.target)
    if obj is None:
        return Evidence(holds=False, detail=f"the {fault.target.kind} is gone"), {}
    changed = change.is_left_on(obj)
    marked = marks.is_marked(obj)
    state = f"{change} is {'changed' if changed else 'no longer set to the injected value'}"
    return marks.marked_evidence(state, is_changed=changed, is_marked=marked), obj


def restore_field(port: KubernetesPort, fault: Fault, mark: Mark, change: FieldChange) -> Evidence:
    """Restore the field's value and its ownership in ``managedFields``, and verify the result.

    The field is left alone if another user or controller has changed it.
    """
    restored = restore(port, fault, mark, change.undo_patch)
    if not restored.holds:
        return restored
    obj = port.get(fault.target)
    if obj is None or change.is_on(obj):
        return restored
    problem = restore_owners(port, fault.target, change.path, change.owners)
    return Evidence(holds=False, detail=problem) if problem else restored


def owners_to_undo(obj: Json, path: Sequence[str]) -> list[list[str]]:
    """Serialise a field's owners (from ``managedFields``) so that they can be stored in the undo data."""
    return [list(owner) for owner in owners_of(obj, path)]


def owners_from_undo(undo: Json) -> tuple[Owner, ...]:
    """Return the field owners stored in undo data, skipping malformed entries."""
    owners = [list(map(str, owner)) for owner in undo.get("owners", ()) if len(owner) == 4]
    return tuple((manager, operation, subresource, version) for manager, operation, subresource, version in owners)


def is_same(left: object, right: object) -> bool:
    """Return whether two JSON values are equal. Unlike Python, JSON distinguishes ``1`` from ``true``."""
    return type(left) is type(right) and left == right
