"""The problems of an Auto Scaling group or an ECS service. The ledger stores these types, so rename nothing.

All messages come from AWS, and may quote names that a tenant chose, so they are untrusted text.
"""

from typing import Literal

from simian_army.core.util.values import Value

READ_ACTIVITIES = "autoscaling:DescribeScalingActivities"
"""The optional permission that shows why a replacement could not be launched."""


class StoppedTask(Value, omit_defaults=True):
    """An ECS task that failed at the Unix time ``at``. ``is_new`` is True if it was created after the injection.

    ``reason`` is the task's, or its container's if that is more specific.
    """

    id: str
    at: float
    failure: Literal["exited", "unhealthy", "not started"]
    reason: str
    is_new: bool = False
    container: str = ""
    exit_code: int | None = None


class UnhealthyTarget(Value):
    """An instance or task that fails the health check of a ``target_group`` (an ARN)."""

    id: str
    target_group: str
    description: str


class CloudProblems(Value, omit_defaults=True):
    """A workload's problems since the injection.

    - ``launch_error``: why the newest attempt to launch an instance, or to place a task, failed. If the workload
      recovered in time, this is about the newest attempt that failed.
    - ``was_crashing``: its tasks also crashed shortly before the injection.
    - ``has_unchecked_task``: its tasks have no health check, so only time can show that a new one works.
    - ``is_deployed``: a deployment, a task set or an instance refresh began. ``deployed_at`` is the Unix time at which
      its first task, or the refresh, started.
    - ``gaps``: what could not be checked, and why.
    - ``in_launch_hook``: the new instances that are waiting for a lifecycle hook.
    """

    stopped_tasks: tuple[StoppedTask, ...] = ()
    unhealthy_targets: tuple[UnhealthyTarget, ...] = ()
    launch_error: str = ""
    was_crashing: bool = False
    has_unchecked_task: bool = False
    is_deployed: bool = False
    deployed_at: float | None = None
    gaps: tuple[str, ...] = ()
    in_launch_hook: tuple[str, ...] = ()
