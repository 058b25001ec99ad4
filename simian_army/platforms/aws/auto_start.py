"""Use Amazon EventBridge Scheduler to start a stopped instance again at a set time."""

import hashlib
import json
from datetime import UTC, timedelta

from simian_army.core.model.entities import Mark
from simian_army.core.util.errors import Gone
from simian_army.core.util.values import Value
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.groups import Arn

DELAY = timedelta(minutes=2)
"""How long after a fault's deadline AWS restarts a stopped instance.

The delay gives the agent or its watchdog time to restart the instance first.
"""

MAX_NAME = 64
"""The maximum length of a schedule name. Valid characters are [0-9a-zA-Z-_.]."""

_SERVICE = "scheduler"
_RETRY_FOR = 3600  # seconds; within AWS's default of a day, a user may have stopped the instance deliberately
_DIGEST = 12


def name_of(mark: Mark, target: str) -> str:
    """Return the name of the schedule that restarts a stopped instance: ``simian-<fleet>-<run>-<digest>``.

    Long names are truncated. The digest covers the fleet, run and target, so truncated names stay unique.
    """
    digest = hashlib.sha256(f"{mark.fleet}\n{mark.run}\n{target}".encode()).hexdigest()[:_DIGEST]
    head = f"simian-{mark.fleet}-{mark.run}"[: MAX_NAME - _DIGEST - 1].rstrip("-")
    return f"{head}-{digest}"


class StartSchedule(Value):
    """An EventBridge Scheduler schedule for restarting an instance after a fault has stopped it.

    ``target`` is the instance's ARN, and ``role`` is the IAM role that the scheduler assumes to start it.
    """

    region_client: RegionClient
    arn: Arn
    target: str
    role: str

    def put(self, mark: Mark) -> None:
        """Create a self-deleting schedule that starts the instance at the fault's deadline plus ``DELAY``.

        Unless a revert deletes it, the schedule starts the instance even if another user has stopped it since.

        Raises:
            Refused, Gone, Forbidden, PlatformError, Unknown: the request failed.
        """
        partition = self.target.split(":")[1]
        at = mark.deadline.astimezone(UTC) + DELAY
        self.region_client.act(
            _SERVICE,
            "CreateSchedule",
            Name=name_of(mark, self.target),
            Description=f"simian-army: restarts the instance after {mark.kind} (fleet {mark.fleet}, run {mark.run})",
            ScheduleExpression=f"at({at:%Y-%m-%dT%H:%M:%S})",
            ScheduleExpressionTimezone="UTC",
            FlexibleTimeWindow={"Mode": "OFF"},
            ActionAfterCompletion="DELETE",
            Target={
                "Arn": f"arn:{partition}:scheduler:::aws-sdk:ec2:startInstances",
                "RoleArn": self.role.format(account=self.arn.account),
                "Input": json.dumps({"InstanceIds": [self.arn.name]}),
                "RetryPolicy": {"MaximumEventAgeInSeconds": _RETRY_FOR},
            },
        )

    def take(self, mark: Mark) -> bool:
        """Delete the schedule. Return False if it does not exist.

        Raises:
            Refused, Forbidden, PlatformError, Unknown: the request failed.
        """
        try:
            self.region_client.act(_SERVICE, "DeleteSchedule", Name=name_of(mark, self.target))
        except Gone:
            return False
        return True
