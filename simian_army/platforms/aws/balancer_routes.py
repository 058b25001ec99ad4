"""Find the Application Load Balancers that send requests to an Auto Scaling group or an ECS service."""

from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from simian_army.core.model.entities import Fault, Json
from simian_army.core.util.values import Value
from simian_army.platforms.aws import ecs, ecs_health, facts
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.groups import ASG, Group, parse_group
from simian_army.platforms.aws.listing import AwsLists
from simian_army.platforms.aws.target_health import TargetState, read_targets

METRIC_READS = ("elasticloadbalancing:DescribeTargetGroups", "cloudwatch:GetMetricData")
"""The IAM actions needed to read a load balancer's metrics."""


class BalancerRoute(Value):
    """One load balancer, and a workload's target groups in it, named as in CloudWatch's dimensions.

    - ``is_shared``: the load balancer also has other target groups.
    - ``has_other_members``: the target groups also have targets that do not belong to the workload.
    - ``detection``: the seconds after which the health checks notice a dead target.
    - ``size``: the number of the workload's instances or tasks.
    """

    region_client: RegionClient
    balancer: str
    target_groups: tuple[str, ...]
    is_shared: bool
    has_other_members: bool
    detection: float
    size: int


class _Members(Value):
    target_groups: Sequence[str] = ()
    size: int = 0
    strangers: Sequence[TargetState] = ()


def balanced_workloads(fault: Fault) -> list[str]:
    """Return the Auto Scaling groups and ECS services that a fault on AWS affects."""
    groups = map(parse_group, dict.fromkeys((fault.target.group, *fault.groups)))
    return [str(group) for group in groups if group and group.kind in (ASG, ecs.SERVICE)]


def find_routes(lists: AwsLists, workload: str) -> list[BalancerRoute]:
    """Return a workload's routes. Network Load Balancers are left out, because they count no HTTP errors.

    Raises:
        PlatformError: the workload or its target groups cannot be read.
    """
    group = parse_group(workload)
    if group is None:
        return []
    account, _, region = group.scope.partition("/")
    region_client = lists.region_client(account, region)
    members = _instances(lists, region_client, group) if group.kind == ASG else _tasks(region_client, group)
    if not members.target_groups:
        return []

    by_balancer = defaultdict[str, list[Json]](list)
    for target_group in _describe(region_client, TargetGroupArns=list(members.target_groups)):
        for balancer in target_group.get("LoadBalancerArns") or ():
            if ":loadbalancer/app/" in balancer:
                by_balancer[balancer].append(target_group)
    return [_route(region_client, balancer, own, members) for balancer, own in by_balancer.items()]


def _route(region_client: RegionClient, balancer: str, own: Sequence[Json], members: _Members) -> BalancerRoute:
    arns = {target_group["TargetGroupArn"] for target_group in own}
    everyone = {target_group["TargetGroupArn"] for target_group in _describe(region_client, LoadBalancerArn=balancer)}
    return BalancerRoute(
        region_client,
        balancer.partition(":loadbalancer/")[2],
        tuple(sorted(arn.rpartition(":")[2] for arn in arns)),
        is_shared=not everyone <= arns,
        has_other_members=any(target.is_healthy and target.target_group in arns for target in members.strangers),
        detection=max(each["HealthCheckIntervalSeconds"] * each["UnhealthyThresholdCount"] for each in own),
        size=members.size,
    )


def _instances(lists: AwsLists, region_client: RegionClient, group: Group) -> _Members:
    found = lists.groups(region_client, AutoScalingGroupNames=[group.name])
    if not found:
        return _Members()
    arns = found[0].get("TargetGroupARNs") or ()
    own = {member.get("InstanceId") for member in found[0].get("Instances") or ()}
    strangers = [target for target in read_targets(region_client, arns) if target.id not in own]
    return _Members(arns, len(facts.in_service(found[0])), strangers)


def _tasks(region_client: RegionClient, group: Group) -> _Members:
    cluster_name, _, name = group.name.partition("/")
    cluster = ecs.Cluster(region_client, cluster_name)
    service = cluster.services([name]).get(name)
    arns = [arn for arns in ecs_health.target_groups_of(service or {}) for arn in arns]
    if not arns:
        return _Members()
    targets = read_targets(region_client, arns)
    tasks = cluster.describe("tasks", cluster.arns("task", serviceName=name))
    own = set[TargetState]().union(*ecs_health.targets_by_task(cluster, tasks, targets).values())
    return _Members(arns, len(tasks), [target for target in targets if target not in own])


def _describe(region_client: RegionClient, **params: Any) -> list[Json]:
    return region_client.each("elbv2", "DescribeTargetGroups", "TargetGroups", **params)
