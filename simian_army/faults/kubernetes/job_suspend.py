"""The ``job-suspend`` fault: suspend a Job."""

from collections.abc import Iterator

from simian_army.core.fault_options import NOBODY
from simian_army.core.model.entities import Evidence, Fault, Json, Selector
from simian_army.core.model.params import read_params
from simian_army.core.util.errors import Refused
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.field_change import (
    OWNERS,
    FieldChange,
    FieldFault,
    observe_field,
    owners_from_undo,
    owners_to_undo,
)
from simian_army.faults.kubernetes.common.objects import items_at, read_unmarked, value_at
from simian_army.faults.kubernetes.common.pods import pods_of_workload

_SUSPEND = ("spec", "suspend")
_FINISHED = frozenset({"Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"})
"""The condition types that indicate that a Job has finished or is finishing."""


class JobSuspend(FieldFault):
    """Suspend a Job: its running pods are terminated, and no new ones are created.

    - A resumed Job repeats its unfinished work, and its `activeDeadlineSeconds` timer is reset.
    """

    name = "job-suspend"
    target_kind = "job"
    unavailable = NOBODY  # a Job serves no requests; only its own work stops, which it has opted in to
    restores = ("spec.suspend",)
    undo = {"suspend": "the original `spec.suspend`: false, or null if it was not set", "owners": OWNERS}
    permissions = (*allow("get,list,patch", "jobs.batch"), *allow("list", "pods"))
    revert_permissions = allow("get,patch", "jobs.batch")

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for every pod that belongs to the Job."""
        return pods_of_workload(fault.target)

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        job = read_unmarked(self.port, fault)
        if value_at(job, _SUSPEND) is True:
            raise Refused(f"{fault.target} is already suspended, so reverting the fault would wrongly resume it")
        conditions = _conditions(job)
        if not _FINISHED.isdisjoint(conditions):
            raise Refused(
                f"{fault.target} has already finished ({', '.join(conditions)}), so there is nothing to suspend"
            )
        undo = {"suspend": value_at(job, _SUSPEND), "owners": owners_to_undo(job, _SUSPEND)}
        return self.try_change(fault, job, undo)

    def warnings(self, fault: Fault) -> Iterator[str]:
        """Yield the base class's warnings, and warn that the Job's unfinished work will restart."""
        yield from super().warnings(fault)
        yield "the Job's running pods will lose their progress, and new pods will start when the Job is resumed"

    def observe(self, fault: Fault) -> Evidence:
        """Check that the Job has no active pod."""
        changed, job = observe_field(self.port, fault, self.change(fault.undo or {}))
        if not changed.holds:
            return changed
        active = value_at(job, ("status", "active")) or 0
        stopped = "Suspended" in _conditions(job) and not active
        return Evidence(stopped, f"the Job is suspended (active pods: {active})", under_way=not stopped)

    def change(self, undo: Json) -> FieldChange:
        return FieldChange(_SUSPEND, undo.get("suspend"), after=True, owners=owners_from_undo(undo))


def _conditions(job: Json) -> list[str]:
    """Return the types of the Job's conditions whose status is ``True``."""
    conditions = items_at(job, ("status", "conditions"))
    return [str(condition.get("type")) for condition in conditions if condition.get("status") == "True"]
