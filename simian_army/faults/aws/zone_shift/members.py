"""Count a load balancer's healthy targets, an Auto Scaling group's instances or an EKS cluster's nodes by zone."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.model.entities import Json, Target
from simian_army.core.model.kubernetes.fields import at
from simian_army.core.plugins.ports.aws import AwsRegion
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import Value
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.request_size import parts
from simian_army.platforms.aws.resources.eks_clusters import EksClusters
from simian_army.platforms.aws.resources.load_balancers import (
    HEALTHY,
    LoadBalancers,
    groups_behind,
    id_of,
    is_ailing,
    state_of,
    target_groups,
    targets_of,
)

_OUTSIDE_THE_VPC = "all"

# Such nodes fail their health checks by design, and ELB reports them exactly like broken ones.
_LOCAL_TRAFFIC = (
    ". If the load balancer belongs to a Kubernetes Service with `externalTrafficPolicy: Local`, use IP targets: "
    "nodes without any of the Service's pods always fail their health checks"
)


class Members(Value):
    """A set of interchangeable instances, nodes or load balancer targets.

    ``what`` names the set in messages, and ``by_zone`` holds the number of members, or their weights, in each zone.
    """

    what: str
    by_zone: Mapping[str, int]

    @property
    def total(self) -> int:
        """The number of members in all zones."""
        return sum(self.by_zone.values())


def read_members(region: AwsRegion, target: Target, obj: Json) -> list[Members]:
    """Count the resource's instances, nodes or load balancer targets in each zone.

    For a load balancer, the result has one entry for each non-empty target group.

    Raises:
        Refused: some capacity is missing or unhealthy, or a zonal shift cannot work on this resource.
    """
    if target.kind == LoadBalancers.kind:
        found = list(_targets(region, target, obj))
    else:
        found = [_nodes(region, target, obj) if target.kind == EksClusters.kind else _instances(target, obj)]
    return [members for members in found if members.total]


def _instances(target: Target, group: Json) -> Members:
    weights = facts.weights(group)
    wanted = group.get("DesiredCapacity") or 0
    if (serving := sum(weights.values())) < wanted:
        raise Refused(f"{target}: only {serving} of {wanted} instances are in service; wait for full capacity")
    by_zone = Counter[str]()
    for member in group.get("Instances") or ():
        by_zone[member.get("AvailabilityZone")] += weights.get(member.get("InstanceId"), 0)
    return Members("instances in service" if serving == len(weights) else "capacity units in service", by_zone)


def _nodes(region: AwsRegion, target: Target, cluster: Json) -> Members:
    if cluster.get("status") != "ACTIVE":
        raise Refused(f"{target}: the cluster's status is {cluster.get('status')}; wait until it is ACTIVE")
    nodes = _zones_of_instances(region, "tag-key", [f"kubernetes.io/cluster/{target.name}"])
    return Members("running nodes", Counter(nodes.values()))


def _targets(region: AwsRegion, target: Target, balancer: Json) -> Iterator[Members]:
    if (state := at(balancer, "State.Code")) != "active":
        raise Refused(f"{target}: the load balancer's state is {state}; wait until it is active")
    if balancer.get("Type") == "application":
        _expect_no_balancer_in_front(region, target)
    for group in groups_behind(region, target.id):
        name = f"target group {group['TargetGroupName']}"
        targets = targets_of(region, group)
        if ailing := next(filter(is_ailing, targets), None):
            may_be_nodes = balancer.get("Type") == "network" and group.get("TargetType") == "instance"
            advice = f"wait until all targets are healthy{_LOCAL_TRAFFIC if may_be_nodes else ''}"
            raise Refused(f"{target}: {id_of(ailing)} in {name} is {state_of(ailing)}; {advice}")
        if group.get("TargetType") == "lambda":  # Lambda functions have no zone
            continue
        zones = _zones_of_targets(region, group, [each for each in targets if state_of(each) == HEALTHY])
        if None in zones:
            raise Refused(f"{target}: AWS did not report a zone for some targets in {name}; try again later")
        yield Members(
            f"healthy targets of {name}", Counter(zone for zone in zones if zone and zone != _OUTSIDE_THE_VPC)
        )


def _expect_no_balancer_in_front(region: AwsRegion, target: Target) -> None:
    for group in target_groups(region):
        in_front = group.get("LoadBalancerArns") if group.get("TargetType") == "alb" else None
        if in_front and target.id in map(id_of, targets_of(region, group)):
            raise Refused(
                f"{target} is behind the Network Load Balancer {in_front[0].split('/')[-2]}, which would "
                "keep sending requests to the zone; run the zonal shift on that load balancer instead"
            )


def _zones_of_targets(region: AwsRegion, group: Json, targets: Sequence[Json]) -> list[str | None]:
    if group.get("TargetType") == "ip":
        return [at(target, "Target.AvailabilityZone") for target in targets]
    zones = _zones_of_instances(region, "instance-id", sorted(set(map(id_of, targets))))
    return [zones.get(id_of(target)) for target in targets]


def _zones_of_instances(region: AwsRegion, field: str, values: Sequence[str]) -> dict[str, str]:
    """Return a mapping from instance ID to Availability Zone for the running instances that match a filter.

    ``field`` is the name of the EC2 filter, and ``values`` lists the values to match.
    """
    zones: dict[str, str] = {}
    for batch in parts(values):
        wanted = [{"Name": field, "Values": batch}, {"Name": "instance-state-name", "Values": ["running"]}]
        for reservation in region.each(
            "ec2", "DescribeInstances", "Reservations", Filters=wanted, **facts.INCLUDE_MANAGED
        ):
            zones |= {each["InstanceId"]: at(each, "Placement.AvailabilityZone") for each in reservation["Instances"]}
    return zones
