"""Zonal shifts in Application Recovery Controller (ARC).

A shift cannot be tagged, so the fault's mark (its signed record) is stored in the shift's comment instead.
"""

import hmac
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from simian_army.core.model import marks
from simian_army.core.model.entities import Mark, Target
from simian_army.core.plugins.ports.aws import AwsRegion
from simian_army.core.util.values import Value, replace
from simian_army.platforms.aws.groups import ASG, Group, arn_of
from simian_army.platforms.aws.resources.eks_clusters import CLUSTER, EksClusters
from simian_army.platforms.aws.resources.load_balancers import BALANCER, LoadBalancers

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient

ARC = "arc-zonal-shift"
FAULT = "zone-shift"

SHIFTS = "zonal-shift"
"""The resource kind that represents zonal shifts.

A fault that starts zonal shifts must list this kind in ``other_marked_kinds``, which tells crash recovery to search for
leftover shifts.
"""

_PREFIX = "simian-army"
_MAC_LENGTH = 32  # truncated: a comment holds 128 characters, and a fleet name takes up to 40
_DEADLINE = "%Y-%m-%dT%H:%M:%S.%fZ"


class Shift(Value):
    """A zonal shift in Application Recovery Controller, which moves traffic away from one Availability Zone.

    ``resource`` is the ARN of the resource whose traffic is moved, and ``zone`` is the ID of the zone to avoid.
    """

    id: str
    resource: str
    zone: str
    comment: str
    type: str

    @classmethod
    def of(cls, raw: Any) -> Shift:
        """Parse a zonal shift from an Application Recovery Controller API response."""
        keys = ("zonalShiftId", "resourceIdentifier", "awayFrom", "comment", "shiftType")
        return cls(*(str(raw.get(key) or "") for key in keys))

    @property
    def mark(self) -> Mark | None:
        """The fault mark stored in the shift's comment, or None if there is none.

        The signature in the comment is truncated, and is not verified here.
        """
        try:
            prefix, fleet, run, deadline, mac = self.comment.split(" ")
            until = datetime.strptime(deadline, _DEADLINE).replace(tzinfo=UTC)
        except ValueError:
            return None
        return Mark(fleet, run, FAULT, until, {"zone": self.zone}, mac) if prefix == _PREFIX else None

    def belongs_to(self, mark: Mark) -> bool:
        """Return whether this shift belongs to the fault that ``mark`` records.

        It does if the shift's comment names the same fleet and run ID.
        """
        claimed = self.mark
        return claimed is not None and (claimed.fleet, claimed.run) == (mark.fleet, mark.run)


def comment_of(mark: Mark) -> str:
    """Return the comment that identifies a fault's zonal shift: ``simian-army FLEET RUN DEADLINE SIGNATURE``."""
    return f"{_PREFIX} {mark.fleet} {mark.run} {mark.deadline.astimezone(UTC):{_DEADLINE}} {mark.mac[:_MAC_LENGTH]}"


def active_shifts(region: AwsRegion) -> list[Shift]:
    """Return all active zonal shifts in an account and region.

    Raises:
        Forbidden, PlatformError: the complete list could not be fetched.
    """
    return [Shift.of(raw) for raw in region.each(ARC, "ListZonalShifts", "items", status="ACTIVE")]


def marked_by_shifts(region_client: RegionClient) -> Iterator[tuple[Target, Mark | None]]:
    """Yield ``(target, mark)`` for each active zonal shift whose comment names this fleet.

    The mark is the fault's signed record in the shift's comment, or None if the signature is invalid.

    Raises:
        Forbidden, PlatformError: the complete list could not be fetched.
    """
    settings = region_client.login.settings
    for shift in active_shifts(region_client):
        if (claimed := shift.mark) is None or claimed.fleet != settings.fleet:
            continue
        target = _target(region_client.scope, shift.resource)
        mark = marks.sign(settings.key, claimed, target)
        if hmac.compare_digest(comment_of(mark).encode(), shift.comment.encode(errors="replace")):
            yield target, mark
        else:
            yield replace(target, facts={"mark": shift.comment}), None


def _target(scope: str, arn: str) -> Target:
    """Build a target from the ARN alone, so that a shift can be cancelled even if its resource is unreadable."""
    service, *_, name = arn_of(arn)
    if service == "autoscaling":
        kind = "asg"
        group_kind = ASG
    elif service == "eks":
        kind = EksClusters.kind
        group_kind = CLUSTER
        name = name.removeprefix("cluster/")
    else:  # loadbalancer/app/NAME/ID
        kind = LoadBalancers.kind
        group_kind = BALANCER
        name = name.rpartition("/")[0].rpartition("/")[2]
    return Target("aws", kind, arn, name, scope, str(Group(scope, group_kind, name)), None, {})
