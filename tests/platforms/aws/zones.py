"""An embedded AWS account with helpers that create resources in three zones."""

from functools import cached_property

from simian_army.embedded.aws_additions.zonal_shifts import TargetHealth, ZonalShifts
from simian_army.testing.aws_samples.zonal import BalancerSamples, ClusterSamples, GroupSamples
from tests.platforms.aws.world import World

# The ids of eu-west-1a, b and c in this account.
A = "euw1-az3"
B = "euw1-az1"
C = "euw1-az2"

OPTED_IN = {"simian-army/chaos": "enabled"}


class ZonalWorld(World):
    """The administrator. ``arc`` has the shifts, ``targets`` the health of what is behind load balancers."""

    @cached_property
    def balancers(self) -> BalancerSamples:
        return BalancerSamples(self.api, self.server)

    @cached_property
    def scaling_groups(self) -> GroupSamples:
        return GroupSamples(self.api, self.server)

    @cached_property
    def clusters(self) -> ClusterSamples:
        return ClusterSamples(self.api, self.server)

    @property
    def arc(self) -> ZonalShifts:
        return self.server.addition(ZonalShifts)

    @property
    def targets(self) -> TargetHealth:
        return self.server.addition(TargetHealth)

    def left_zones(self) -> list[str]:
        """Return the zone of each active shift."""
        return [shift["awayFrom"] for shift in self.arc.active()]

    def target_group(self, name: str) -> str:
        """Return the ARN of a target group."""
        return str(self.api("elbv2").describe_target_groups(Names=[name])["TargetGroups"][0]["TargetGroupArn"])
