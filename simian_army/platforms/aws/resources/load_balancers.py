"""Application and Network Load Balancers, and the target groups that they send requests to."""

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, ClassVar

from simian_army.core.model.entities import Health, Json, Selector, Target
from simian_army.core.model.kubernetes.fields import at
from simian_army.core.model.targets import PLACES
from simian_army.core.plugins.ports.aws import AwsRegion
from simian_army.core.util.errors import Gone
from simian_army.core.util.patterns import matches_patterns
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.groups import Group
from simian_army.platforms.aws.request_size import parts
from simian_army.platforms.aws.resources.base import Resources

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient

BALANCER = "LoadBalancer"
"""The kind name for load balancers, as used in ``Target.group``: ``account/region/LoadBalancer/NAME``."""

HEALTHY = "healthy"
_AILING = ("initial", "unhealthy", "unhealthy.draining")
"""The ELB target states that count as unhealthy. Deregistered targets and those without health checks are ignored."""

_ARNS_PER_REQUEST = 20
_ABSENT = "arn:{partition}:elasticloadbalancing:{region}:{account}:%s/check/0000000000000000"
_ABSENT_BALANCER = _ABSENT % "loadbalancer/app"


class LoadBalancers(Resources):
    """Application and Network Load Balancers, as targets of the kind ``load-balancer``.

    ``Target.facts["type"]`` is ``application`` or ``network``.
    """

    kind: ClassVar[str] = "load-balancer"
    group_kinds: ClassVar[tuple[str, ...]] = (BALANCER,)
    is_marked_by_tags: ClassVar[bool] = False
    trial_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        "elasticloadbalancing:DescribeLoadBalancers": {"PageSize": 1},
        "elasticloadbalancing:DescribeTags": {"ResourceArns": [_ABSENT_BALANCER]},
        "elasticloadbalancing:DescribeTargetGroups": {"PageSize": 1},
        "elasticloadbalancing:DescribeTargetHealth": {"TargetGroupArn": _ABSENT % "targetgroup"},
    }
    fault_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        "arc-zonal-shift:ListAutoshifts": {"maxResults": 1},
        "arc-zonal-shift:ListZonalShifts": {"maxResults": 1},
        "ec2:DescribeAvailabilityZones": {},
    }
    trial_changes: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        "arc-zonal-shift:GetManagedResource": {"resourceIdentifier": _ABSENT_BALANCER},
        "arc-zonal-shift:StartZonalShift": {
            "resourceIdentifier": _ABSENT_BALANCER,
            "awayFrom": "",  # `simian check` fills in a zone of the region
            "expiresIn": "1m",
            "comment": "{name}",
        },
    }
    # No `acts_on`: IAM has no ARC resource type for groups or clusters, only the ResourceIdentifier condition key.

    def find(self, region_client: RegionClient, selector: Selector) -> Iterator[Target]:
        found = [
            each
            for each in _balancers(region_client)
            if each.get("Type") != "gateway" and matches_patterns(each["LoadBalancerName"], selector.names)
        ]
        return (self.target(region_client, obj) for obj in _with_tags(region_client, found, "LoadBalancerArn"))

    def get(self, region_client: RegionClient, arn: str) -> Obj | None:
        found = _balancers(region_client, LoadBalancerArns=[arn])
        return next(iter(_with_tags(region_client, found, "LoadBalancerArn")), None)

    def target(self, region_client: RegionClient, obj: Obj) -> Target:
        name = str(obj["LoadBalancerName"])
        scope = region_client.scope
        zones = sorted(str(zone.get("ZoneName")) for zone in obj.get("AvailabilityZones") or ())
        about = {"type": obj.get("Type"), PLACES: facts.places({"AvailabilityZones": zones}, region_client.region)}
        group = str(Group(scope, BALANCER, name))
        born = facts.born(obj["CreatedTime"])
        return Target("aws", self.kind, obj["LoadBalancerArn"], name, scope, group, born, obj["Tags"], facts=about)

    def health(self, region_client: RegionClient, group: Group) -> Health:
        found = _balancers(region_client, Names=[group.name])
        if not found:
            return Health.of_deleted(group)
        groups = groups_behind(region_client, found[0]["LoadBalancerArn"])
        targets = [target for each in groups for target in targets_of(region_client, each)]
        ready = sum(state_of(target) == HEALTHY for target in targets)
        wanted = ready + sum(map(is_ailing, targets))
        return Health(0 < ready == wanted, ready, wanted, f"{ready} of {wanted} targets behind {group} are healthy")


class TargetGroups(Resources):
    """ELB target groups.

    No fault targets them directly, but a load balancer is eligible for faults only if its target groups have opted in.
    """

    kind: ClassVar[str] = "target-group"
    trial_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = LoadBalancers.trial_reads

    def find(self, region_client: RegionClient, selector: Selector) -> Iterator[Target]:
        found = [
            each for each in target_groups(region_client) if matches_patterns(each["TargetGroupName"], selector.names)
        ]
        return (self.target(region_client, obj) for obj in _with_tags(region_client, found, "TargetGroupArn"))

    def get(self, region_client: RegionClient, arn: str) -> Obj | None:
        found = target_groups(region_client, TargetGroupArns=[arn])
        return next(iter(_with_tags(region_client, found, "TargetGroupArn")), None)

    def target(self, region_client: RegionClient, obj: Obj) -> Target:
        arn = obj["TargetGroupArn"]
        name = obj["TargetGroupName"]
        return Target("aws", self.kind, arn, name, region_client.scope, "", None, obj["Tags"])


def target_groups(region: AwsRegion, **which: Any) -> list[Obj]:
    """Return the region's target groups, filtered by any ``DescribeTargetGroups`` parameters in ``which``."""
    try:
        return region.each("elbv2", "DescribeTargetGroups", "TargetGroups", **which)
    except Gone:
        return []


def groups_behind(region: AwsRegion, balancer: str) -> list[Obj]:
    """Return the target groups of a load balancer, including those of any ALB behind it."""
    found: list[Obj] = []
    for group in target_groups(region, LoadBalancerArn=balancer):
        if group.get("TargetType") != "alb":
            found.append(group)
            continue
        for target in targets_of(region, group):
            found += target_groups(region, LoadBalancerArn=id_of(target))
    return list({group["TargetGroupArn"]: group for group in found}.values())


def scaling_groups_behind(region: AwsRegion, name: str) -> list[str]:
    """Return the names of the Auto Scaling groups that get requests from the load balancer with this name."""
    arns = set[str]()
    for balancer in _balancers(region, Names=[name]):
        behind = groups_behind(region, balancer["LoadBalancerArn"])
        arns.update(group["TargetGroupArn"] for group in behind if group.get("TargetType") == "instance")
    if not arns:
        return []
    groups = region.each("autoscaling", "DescribeAutoScalingGroups", "AutoScalingGroups", IncludeInstances=False)
    return [group["AutoScalingGroupName"] for group in groups if arns.intersection(group.get("TargetGroupARNs") or ())]


def targets_of(region: AwsRegion, group: Json) -> list[Obj]:
    """Return the targets registered in a target group, along with their health."""
    answer = region.read("elbv2", "DescribeTargetHealth", TargetGroupArn=group["TargetGroupArn"])
    return list(answer.get("TargetHealthDescriptions") or ())


def id_of(target: Json) -> str:
    """Return the ID of a load balancer target, which is an instance ID, an IP address or an ARN."""
    return str(at(target, "Target.Id"))


def state_of(target: Json) -> str:
    """Return a load balancer target's health state, such as ``healthy`` or ``draining``."""
    return str(at(target, "TargetHealth.State"))


def is_ailing(target: Json) -> bool:
    """Return True if a load balancer target is failing its health checks, or has yet to pass the initial ones."""
    return state_of(target) in _AILING


def _balancers(region: AwsRegion, **which: Any) -> list[Obj]:
    try:
        return region.each("elbv2", "DescribeLoadBalancers", "LoadBalancers", **which)
    except Gone:
        return []


def _with_tags(region: AwsRegion, objs: Sequence[Obj], key: str) -> list[Obj]:
    """Fetch each resource's tags, and return copies of the resources with a ``Tags`` field added.

    Resources that have been deleted in the meantime are omitted. ``key`` is the name of the field that contains the
    ARN.
    """
    arns = [obj[key] for obj in objs]
    tags = dict[str, Mapping[str, str]]()
    for batch in parts(arns, _ARNS_PER_REQUEST):
        tags |= _tags(region, batch)
    return [{**obj, "Tags": tags[obj[key]]} for obj in objs if obj[key] in tags]


def _tags(region: AwsRegion, arns: Sequence[str]) -> dict[str, Mapping[str, str]]:
    try:
        found = region.read("elbv2", "DescribeTags", ResourceArns=list(arns))["TagDescriptions"]
    except Gone:  # one deleted resource fails the whole request
        return {key: tags for arn in arns for key, tags in _tags(region, [arn]).items()} if len(arns) > 1 else {}
    return {each["ResourceArn"]: facts.tags_of(each.get("Tags") or []) for each in found}
