"""Read an Auto Scaling group's instance refreshes, which is how a new version is usually released to a group."""

from typing import TYPE_CHECKING

from simian_army.core.util.values import Value
from simian_army.platforms.aws import facts

if TYPE_CHECKING:
    from simian_army.core.plugins.ports.aws import AwsRegion

READ_REFRESHES = "autoscaling:DescribeInstanceRefreshes"
"""The optional permission that shows whether a group is being released."""

_FINISHED = ("Successful", "Failed", "Cancelled", "RollbackFailed", "RollbackSuccessful")
_NEWEST = 10  # AWS lists the newest first, and a group has only one refresh at a time


class Refresh(Value):
    """An instance refresh. ``started_at`` is a Unix time; None if the refresh has not started."""

    id: str
    status: str
    started_at: float | None

    @property
    def is_finished(self) -> bool:
        """True if neither the refresh nor its rollback is in progress. An unknown status counts as in progress."""
        return self.status in _FINISHED


def read_refreshes(region: AwsRegion, group: str) -> list[Refresh]:
    """Return the newest instance refreshes of the group with this name.

    Raises:
        Forbidden, PlatformError: the request was denied or failed.
    """
    response = region.read("autoscaling", "DescribeInstanceRefreshes", AutoScalingGroupName=group, MaxRecords=_NEWEST)
    refreshes = list[Refresh]()
    for each in response.get("InstanceRefreshes") or ():
        started_at = facts.born(str(each["StartTime"])).timestamp() if each.get("StartTime") else None
        refreshes.append(Refresh(each.get("InstanceRefreshId", ""), each.get("Status", ""), started_at))
    return refreshes
