"""Create an object for a fault, such as a pod or a NetworkPolicy, and delete it when the fault is reverted."""

from contextlib import suppress
from typing import Any

from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Target
from simian_army.core.model.marks import created_object_name, undo_of_marked_objects
from simian_army.core.plugins.ports.kubernetes import KubernetesCreatePort
from simian_army.core.util.errors import Conflict, Gone, PlatformError, Refused, SimianError, Unknown
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.objects import is_terminating, items_at
from simian_army.faults.kubernetes.common.reverts import TRIES

MANAGED = {"app.kubernetes.io/managed-by": "simian-army"}


class CreatedObject(Value):
    """Manages a Kubernetes object, such as a pod or NetworkPolicy, that a fault creates in its target's namespace."""

    port: KubernetesCreatePort
    kind: str
    fault: Fault

    @property
    def name(self) -> str:
        """The object's name. Injecting the same type of fault into the same target always gives the same name."""
        return created_object_name(self.fault)

    def undo(self) -> dict[str, Any]:
        """Return the undo data, which identifies both the created object and the fault's target.

        The target is included because it is needed to verify the fault's mark, a signed annotation on the created
        object.

        Raises:
            Refused: an object with this name already exists.
        """
        place = f"{self.fault.target.scope}/{self.name}"
        if self.read() is not None:
            raise Refused(f"{self.kind} {place} already exists: another {self.fault.kind} fault is using it")
        return undo_of_marked_objects(self.fault.target, f"{self.kind}/{place}")

    def try_create(self, manifest: Json) -> None:
        """Check with a server-side dry run that the object can be created. Pass ``manifest`` without metadata.

        Raises:
            Refused: the server would reject it, for example because of a quota or policy.
        """
        self.port.try_create(self.kind, {**manifest, "metadata": self.metadata()})

    def metadata(self, mark: Mark | None = None) -> dict[str, Any]:
        """Return the object's metadata. If the fault's ``mark`` is given, it is stored in the annotations.

        The fault's target is set as the owner, so that Kubernetes deletes the object together with the target.
        """
        target = self.fault.target
        owner = {"apiVersion": "v1", "kind": target.kind.capitalize(), "name": target.name, "uid": target.id}
        return {
            "name": self.name,
            "namespace": target.scope,
            "labels": {**MANAGED, marks.LABEL: "true"},
            "annotations": marks.annotations_of(mark) if mark else {},
            "ownerReferences": [owner],
        }

    def create(self, obj: Json) -> dict[str, Any]:
        """Create the object and return it as the server stored it. The request is not retried.

        Raises:
            Conflict: an object with this name already exists.
        """
        return self.port.create(self.kind, obj)

    def read(self) -> dict[str, Any] | None:
        """Fetch the object by name, regardless of who created it.

        Return None if the object does not exist.
        """
        return self.port.find_by_name(self.kind, self.fault.target.scope, self.name)

    def delete(self, mark: Mark) -> Evidence:
        """Delete the object if it has this fault's mark, and verify that it is gone."""
        detail = f"{self.kind} deleted"  # usually by an earlier call, which left the object terminating
        for _ in range(TRIES + 1):  # the last round only verifies
            obj = self.read()
            if obj is None:
                return Evidence(holds=True, detail=detail)
            if not (self.port.unmark(obj, mark) or self._is_ours(obj)):
                detail = f"the {self.kind} was not deleted because it does not have this run's annotation"
                return Evidence(holds=True, detail=detail)
            if is_terminating(obj):
                return Evidence(holds=False, detail=f"the {self.kind} is being deleted", under_way=True)
            uid = str(obj["metadata"]["uid"])
            scope = self.fault.target.scope
            with suppress(Conflict, Gone):
                self.port.delete(Target("kubernetes", self.kind, uid, self.name, scope, "", None, {}))
        return Evidence(holds=False, detail=f"the {self.kind} still exists after {TRIES} delete requests; try again")

    def _is_ours(self, obj: Json) -> bool:
        """Return True if the fault created ``obj``, but the object has since lost its mark (label and annotation).

        Such an object is recognised by its owner reference, which points to the fault's target.
        """
        owners = items_at(obj, ("metadata", "ownerReferences"))
        return not marks.is_marked(obj) and any(owner.get("uid") == self.fault.target.id for owner in owners)

    def delete_unused(self, mark: Mark, error: SimianError) -> SimianError:
        """Delete the object after the injection has failed with ``error``, and return the exception to raise.

        That is ``error`` itself if the deletion succeeded, or an ``Unknown`` error if the object may still exist.
        """
        try:
            deleted = self.delete(mark)
        except (PlatformError, Refused) as failure:
            deleted = Evidence(holds=False, detail=str(failure))
        return (
            error
            if deleted.holds
            else Unknown(f"{error}; the fault's {self.kind} could not be deleted: {deleted.detail}")
        )
