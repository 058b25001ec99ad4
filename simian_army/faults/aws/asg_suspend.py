"""The ``asg-suspend`` fault: temporarily suspend an Auto Scaling group's scaling processes, such as ``Launch``."""

from collections.abc import Mapping
from typing import ClassVar

from simian_army.core.fault_options import STAYS
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Selector
from simian_army.core.model.params import Param, Params, read_params
from simian_army.core.model.reasons import Code
from simian_army.core.util.errors import Refused
from simian_army.faults.aws.common import (
    GROUP_PERMISSIONS,
    MAX_STEPS,
    READ_PERMISSIONS,
    AwsFault,
    expect_free,
    under_mark,
)
from simian_army.faults.aws.scaling_groups import expect_no_refresh
from simian_army.platforms.aws import facts

PROCESSES = (
    "AZRebalance",
    "AddToLoadBalancer",
    "AlarmNotification",
    "HealthCheck",
    "InstanceRefresh",
    "Launch",
    "ReplaceUnhealthy",
    "ScheduledActions",
    "Terminate",
)
"""The names of the AWS Auto Scaling processes that can be suspended."""


class AsgSuspend(AwsFault):
    """Suspend an Auto Scaling group's processes, so that the group does not replace failed instances.

    - The revert resumes only the processes that the fault suspended.
    - `AddToLoadBalancer` is suspended only together with `Launch`.
    """

    name: ClassVar[str] = "asg-suspend"
    target_kind: ClassVar[str] = "asg"
    unavailable: ClassVar[str] = "nobody"
    restores: ClassVar[tuple[str, ...]] = ("SuspendedProcesses", "Tags")
    without_agent: ClassVar[str] = STAYS
    params: ClassVar[Params] = {
        "processes": Param(list[str], "processes to suspend", default=["Launch", "Terminate"], choices=PROCESSES)
    }
    undo: ClassVar[Mapping[str, str]] = {"processes": "the scaling processes to suspend for the duration of the fault"}
    permissions: ClassVar[tuple[tuple[str], ...]] = (
        *READ_PERMISSIONS,
        *GROUP_PERMISSIONS,
        ("autoscaling:CreateOrUpdateTags",),
        ("autoscaling:DeleteTags",),
        ("autoscaling:SuspendProcesses",),
        ("autoscaling:ResumeProcesses",),
    )
    optional_permissions: ClassVar[tuple[tuple[str], ...]] = GROUP_PERMISSIONS

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for all instances in the Auto Scaling group."""
        return Selector(kind="instance", fields=(("group", fault.target.group),))

    def prepare(self, fault: Fault) -> Json | None:
        wanted = sorted(set(read_params(fault, self.params)["processes"]))
        if not wanted:
            raise Refused(f"{fault.kind}: `processes` is empty; list at least one process")
        before = facts.suspended(expect_free(self.port, fault))
        ours = [name for name in wanted if name not in before]
        if not ours:
            raise Refused(
                f"{fault.target}: the requested processes ({', '.join(wanted)}) are already suspended, "
                "so the fault would have no effect"
            )
        if "AddToLoadBalancer" in ours and "Launch" not in ours:  # another user may resume Launch at any time
            raise Refused(
                f"{fault.target}: AWS never registers the instances that are launched while AddToLoadBalancer is "
                "suspended, so this fault must suspend Launch too; add Launch to `processes`, or remove "
                "AddToLoadBalancer"
            )
        expect_no_refresh(self.port, fault)
        return {"processes": ours}

    def inject(self, fault: Fault, mark: Mark) -> None:
        under_mark(self.port, fault, mark, lambda: self.port.suspend(fault.target, _ours(fault)))

    def observe(self, fault: Fault) -> Evidence:
        obj = self.port.get(fault.target)
        if obj is None:
            return Evidence(holds=False, detail="the Auto Scaling group no longer exists")
        suspended = facts.suspended(obj)
        marked = bool(self.port.describe_marks(obj))
        detail = f"suspended: {', '.join(suspended) or 'nothing'}; {'marked' if marked else 'not marked'}"
        is_changed = set(_ours(fault)) <= set(suspended)
        code = Code.LOST_MARK if is_changed and not marked else Code.OTHER
        return Evidence(is_changed and marked, detail, {"suspended": suspended}, code=code)

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        steps: list[str] = []
        for _ in range(MAX_STEPS):  # the final read verifies the last change
            obj = self.port.get(fault.target)
            if obj is None:
                return Evidence(holds=True, detail="the Auto Scaling group was deleted, so there is nothing to revert")
            result = self._step(fault, mark, obj, steps)
            if result is not None:
                return result
        return Evidence(holds=False, detail=f"{', '.join(steps)}; not visible yet", under_way=True)

    def _step(self, fault: Fault, mark: Mark, obj: Json, steps: list[str]) -> Evidence | None:
        """Perform the next step of the revert, noting it in ``steps``. Return the result, or None if not finished."""
        marked_by_us = self.port.has_mark(obj, mark)
        suspended = facts.suspended(obj)
        if not marked_by_us and self.port.describe_marks(obj):
            return Evidence(
                holds=True,
                detail="the scaling processes were not resumed, because another fault is active "
                f"({self.port.describe_marks(obj)})",
            )
        # This works even if our mark was removed, because the undo data lists the processes that we suspended.
        remaining = [name for name in _ours(fault) if name in suspended]
        # Resume all of them the first time: reads are eventually consistent, and may not show the suspension yet.
        to_resume = _ours(fault) if marked_by_us and not steps else remaining
        if to_resume:
            self.port.resume(fault.target, to_resume)
            steps.append(f"resumed {', '.join(remaining)}" if remaining else "already resumed")
            return None
        if marked_by_us:
            self.port.unmark(fault.target, mark)
            steps.append("mark removed")
            return None
        unchanged = "nothing to undo: this run left no tags or suspended processes on the Auto Scaling group"
        detail = f"{', '.join(steps)} (verified)" if steps else unchanged
        return Evidence(holds=True, detail=detail, facts={"suspended": suspended})


def _ours(fault: Fault) -> list[str]:
    """Return the Auto Scaling processes that this fault suspended. Invalid names in its undo data are ignored."""
    listed = (fault.undo or {}).get("processes")
    return [name for name in listed if name in PROCESSES] if isinstance(listed, list) else []
