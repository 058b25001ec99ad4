"""Build and parse ARNs and the identifiers of instance groups.

A group is either an Auto Scaling group, or a set of instances that have the same value for a configured tag.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple

from simian_army.core.model.tag_spellings import spellings, usual_tags
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value
from simian_army.platforms.aws.facts import MEMBER
from simian_army.platforms.aws.tag_queries import TagRequirement, tag_is

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient

_GROUP = "autoScalingGroupName/"


class Arn(NamedTuple):
    """The parts of an ARN. ``name`` is an instance ID, an Auto Scaling group name, or else the ARN's last segment."""

    service: str
    region: str
    account: str
    name: str


def instance_arn(partition: str, scope: str, name: str) -> str:
    """Return an instance's ARN. ``scope`` has the form ``account/region``."""
    account, _, region = scope.partition("/")
    return f"arn:{partition}:ec2:{region}:{account}:instance/{name}"


def arn_of(text: str) -> Arn:
    """Parse the ARN of a target.

    Raises:
        PlatformError: the text is not a valid target ARN.
    """
    head, _, rest = text.partition(":instance/")
    parts = head.split(":") if rest else text.split(":", 5)
    if rest and len(parts) == 5 and parts[2] == "ec2":
        return Arn("ec2", parts[3], parts[4], rest)
    if len(parts) == 6 and parts[2] == "autoscaling" and _GROUP in parts[5]:
        return Arn("autoscaling", parts[3], parts[4], parts[5].split(_GROUP, 1)[1])
    if len(parts) == 6 and parts[0] == "arn" and parts[2] not in ("ec2", "autoscaling") and all(parts):
        return Arn(*parts[2:])
    raise PlatformError(f"aws: {text!r} is not a valid target ARN")


ASG = "AutoScalingGroup"
TAG = "Tag"


class Group(Value):
    """A group's identifier, such as ``account/region/AutoScalingGroup/NAME`` or ``account/region/Tag/VALUE``."""

    scope: str
    kind: str
    name: str

    def __str__(self) -> str:
        return f"{self.scope}/{self.kind}/{self.name}"

    def needs(self, group_tag: str) -> tuple[TagRequirement, ...]:
        """Return the tag requirements that match the instances in this group."""
        if self.kind == ASG:
            return (tag_is(MEMBER, self.name),)
        return (tag_is(group_tag, self.name), TagRequirement(MEMBER, None, wanted=False))


def parse_group(text: str) -> Group | None:
    """Parse a group identifier of the form ``account/region/KIND/NAME``; None if it is malformed."""
    account, _, rest = text.partition("/")
    region, _, rest = rest.partition("/")
    kind, _, name = rest.partition("/")
    return Group(f"{account}/{region}", kind, name) if kind and name else None


def group_in_fields(fields: tuple[tuple[str, str], ...]) -> Group | None:
    """Return the group that a selector's ``group`` field names, or None if the selector has no fields.

    Raises:
        PlatformError: a field or its value is not supported.
    """
    if not fields:
        return None
    group = parse_group(fields[0][1]) if len(fields) == 1 and fields[0][0] == "group" else None
    if group is None or group.kind not in (ASG, TAG):
        raise PlatformError(f"aws: unsupported field selector {dict(fields)}; use group=account/region/{ASG}/NAME")
    return group


def group_of(scope: str, tags: Mapping[str, str], group_tag: str) -> str:
    """Work out from an instance's tags which group it belongs to, and return the group's identifier.

    An Auto Scaling group takes precedence. Other instances are grouped by the value of the tag ``group_tag``. Return an
    empty string if neither applies.
    """
    if tags.get(MEMBER):
        return str(Group(scope, ASG, tags[MEMBER]))
    name = usual_tags(tags).get(spellings(group_tag)[0])
    return str(Group(scope, TAG, name)) if name else ""


BALANCER_ZONES = "balancerZones"
"""The key in ``Target.facts`` for the zones of an Auto Scaling group's load balancers.

These zones are looked up only if a selector requests them, because the lookup takes extra API calls.
"""


def zones_by_target_group(region_client: RegionClient) -> Mapping[str, frozenset[str]] | None:
    """Return the zones of each target group's load balancers, keyed by target group ARN.

    If the load balancers cannot be read, return None instead of raising an error, because only reports need this
    information.
    """
    try:
        balancers = region_client.each("elbv2", "DescribeLoadBalancers", "LoadBalancers")
        groups = region_client.each("elbv2", "DescribeTargetGroups", "TargetGroups")
    except PlatformError as error:
        warn("load balancers unread", scope=region_client.scope, error=str(error))
        return None
    zones = {
        balancer.get("LoadBalancerArn"): [zone.get("ZoneName") for zone in balancer.get("AvailabilityZones") or ()]
        for balancer in balancers
    }
    return {
        str(group.get("TargetGroupArn")): frozenset(
            str(zone) for balancer in group.get("LoadBalancerArns") or () for zone in zones.get(balancer, ())
        )
        for group in groups
    }
