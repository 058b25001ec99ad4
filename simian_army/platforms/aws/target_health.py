"""Read which targets pass the health checks of an Application or Network Load Balancer."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from simian_army.core.util.values import Value

if TYPE_CHECKING:
    from simian_army.core.model.entities import Json
    from simian_army.core.plugins.ports.aws import AwsRegion

READ_HEALTH = "elasticloadbalancing:DescribeTargetHealth"
READ_TARGET_GROUPS = "elasticloadbalancing:DescribeTargetGroups"

_UNCHECKED = {"Target.NotInUse", "Target.HealthCheckDisabled"}
_LEAVING = ("Target.DeregistrationInProgress", "Target.InvalidState")
_SHIFTED = ("zonal_shift_active", "zonal_shift_delegated_to_dns")


class TargetState(Value):
    """The health of one target in a ``target_group`` (an ARN). ``id`` is an instance ID or an IP address.

    A target that ``is_shifted`` gets no new requests because of a zonal shift, but its ``state`` does not change.
    """

    target_group: str
    id: str
    port: int | None
    state: str
    reason: str
    description: str
    is_shifted: bool = False

    @property
    def is_healthy(self) -> bool:
        """True if it passes its health check."""
        return self.state == "healthy"

    @property
    def is_failing(self) -> bool:
        """True if the target itself fails its health check, as opposed to starting, draining or an error at AWS."""
        return self.reason in ("Target.ResponseCodeMismatch", "Target.Timeout", "Target.FailedHealthChecks")


def read_targets(region_client: AwsRegion, arns: Iterable[str]) -> list[TargetState]:
    """Return the targets of these target groups.

    Raises:
        PlatformError: a target group cannot be read.
    """
    targets = list[TargetState]()
    for arn in arns:
        response = region_client.read("elbv2", "DescribeTargetHealth", TargetGroupArn=arn)
        for each in response.get("TargetHealthDescriptions") or ():
            target = each["Target"]
            health = each["TargetHealth"]
            why = health.get("Reason", ""), health.get("Description", "")
            is_shifted = (each.get("AdministrativeOverride") or {}).get("State") in _SHIFTED
            targets.append(TargetState(arn, target["Id"], target.get("Port"), health["State"], *why, is_shifted))
    return targets


def find_shifted_group(region_client: AwsRegion, instance: Json) -> str:
    """Return the name of a target group that contains an instance, and has a shifted target; empty if there is none.

    An instance does not list its target groups, so all those of its VPC are read.

    Raises:
        PlatformError: the target groups cannot be read.
    """
    ids = {instance.get("InstanceId"), instance.get("PrivateIpAddress")}
    for group in region_client.each("elbv2", "DescribeTargetGroups", "TargetGroups"):
        if group.get("LoadBalancerArns") and group.get("VpcId") == instance.get("VpcId"):
            targets = read_targets(region_client, [group["TargetGroupArn"]])
            if any(target.id in ids for target in targets) and any(target.is_shifted for target in targets):
                return str(group["TargetGroupName"])
    return ""


def is_checked(targets: Iterable[TargetState]) -> bool:
    """Return False if these are the targets of a group that no load balancer uses, or that has no health check."""
    reasons = {target.reason for target in targets if target.reason not in _LEAVING}
    return not (reasons and reasons <= _UNCHECKED)


def describe_unread_targets(error: Exception) -> str:
    """Return what is unknown about a group after ``read_targets`` has raised this error."""
    return f"whether the instances pass their load balancer's health checks ({error})"
