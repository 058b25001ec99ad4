"""The ``task-stop`` fault: stop one of an ECS service's tasks."""

from collections.abc import Sequence
from typing import ClassVar

from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.params import read_params
from simian_army.core.util.errors import Gone, Refused
from simian_army.core.util.text import one_line
from simian_army.faults.aws.common import READ_PERMISSIONS, MomentaryFault, last_check

_OURS = "Simian Army:"
"""The ``stoppedReason`` prefix that identifies tasks stopped by this fault."""

_LONGEST_REASON = 255  # StopTask's limit, in characters


class TaskStop(MomentaryFault):
    """Stop one of an ECS service's tasks. The service starts a new one.

    - Denied for a standalone or protected task, or a service's only task. Also denied during a deployment or after a
      failed deployment. See [ECS tasks](../guides/aws.md#ecs-tasks).
    """

    name: ClassVar[str] = "task-stop"
    target_kind: ClassVar[str] = "task"
    afterwards: ClassVar[str] = "the ECS service starts a replacement task"
    permissions: ClassVar[tuple[tuple[str], ...]] = (
        *READ_PERMISSIONS,
        ("ecs:ListClusters",),
        ("ecs:ListTasks",),
        ("ecs:DescribeClusters",),
        ("ecs:DescribeServices",),
        ("ecs:DescribeTasks",),
        ("ecs:DescribeContainerInstances",),
        ("ecs:GetTaskProtection",),
        ("ecs:StopTask",),
        ("elasticloadbalancing:DescribeTargetHealth",),
    )

    def unsuitable_because(self, fault: Fault) -> str:
        """Return why the service would not replace the task, or could not tolerate its loss."""
        facts = fault.target.facts
        if not facts.get("service"):
            return "the task does not belong to a service, so it would not be replaced; this cannot be overridden"
        if "serviceStatus" not in facts:
            return "cannot read the task's service: check that ecs:DescribeServices is allowed"
        refusals = {
            f"the service is {facts['serviceStatus']}, so the task would not be replaced": (
                facts["serviceStatus"] != "ACTIVE"
            ),
            "the service's last deployment failed, so the task would not be replaced: redeploy the service": (
                facts["failedDeployment"]
            ),
            f"the service is being deployed ({facts['deploying']}): wait for the deployment to finish": facts[
                "deploying"
            ],
            "stopping the service's only task would cause an outage: raise the desired count": facts["desired"] < 2,
        }
        return next((reason for reason, applies in refusals.items() if applies), "")

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        task = self._running(fault)
        if reason := self.unsuitable_because(fault) or self._protection(fault, task):
            raise Refused(f"{fault.target}: {reason}")
        return None

    def warnings(self, fault: Fault) -> Sequence[str]:
        """Warn if the task belongs to a daemon service, because no other task takes over its work."""
        if not fault.target.facts.get("daemon"):
            return ()
        return (
            "this is a daemon task: its container instance will run without the daemon until ECS replaces the task",
        )

    def inject(self, fault: Fault, mark: Mark) -> None:
        with last_check("no task was stopped"):
            task = self._running(fault)
        reason = f"{_OURS} {self.name} by fleet {mark.fleet}, run {mark.run}"[:_LONGEST_REASON]
        self.port.region(fault.target).act(
            "ecs", "StopTask", cluster=task["clusterArn"], task=fault.target.id, reason=reason
        )

    def observe(self, fault: Fault) -> Evidence:
        task = self.port.get(fault.target)
        if task is None:
            return Evidence(holds=False, detail="the task was not found, so its stop reason is unknown")
        state = str(task.get("lastStatus"))
        reason = one_line(str(task.get("stoppedReason") or ""), _LONGEST_REASON)
        if task.get("desiredStatus") != "STOPPED":  # ECS is eventually consistent
            return Evidence(holds=False, detail=f"the task is {state}, and ECS is not stopping it", under_way=True)
        if not reason.startswith(_OURS):
            return Evidence(
                holds=False, detail=f"the task was stopped, but not by this fault: {reason or 'no reason given'}"
            )
        if state == "RUNNING":
            return Evidence(
                holds=True, detail="the task is still running, but ECS has begun to stop it", under_way=True
            )
        # Do not wait for STOPPED: a task drains for 5 minutes by default, and gets no new requests during that time.
        return Evidence(holds=True, detail=f"the task is {state}", facts={"state": state})

    def _running(self, fault: Fault) -> Json:
        """Read the task, and check that it is running.

        Raises:
            Refused: the task is not running, or is being stopped.
        """
        task = self.port.get(fault.target)
        if task is None:
            raise Refused(f"{fault.target}: not found")
        if task.get("lastStatus") != "RUNNING":
            raise Refused(f"{fault.target}: the task is {task.get('lastStatus')}, not RUNNING")
        if task.get("desiredStatus") != "RUNNING":
            raise Refused(f"{fault.target}: ECS is already stopping the task")
        return task

    def _protection(self, fault: Fault, task: Json) -> str:
        """Check the task's scale-in protection, and return any reason why the task must not be stopped.

        The result is empty only if ECS confirms that the task is unprotected. This check is needed because the
        ``StopTask`` API ignores scale-in protection.
        """
        try:
            answer = self.port.region(fault.target).read(
                "ecs", "GetTaskProtection", cluster=task["clusterArn"], tasks=[fault.target.id]
            )
        except Gone:
            return "not found"
        found = answer.get("protectedTasks") or [{}]
        failures = answer.get("failures") or [{}]
        is_protected = found[0].get("protectionEnabled")
        if is_protected is None:
            reason = failures[0].get("reason", "nothing")
            return f"cannot determine whether the task is protected from scale-in: ECS returned {reason}"
        return "the task has scale-in protection: wait until the protection ends" if is_protected else ""
