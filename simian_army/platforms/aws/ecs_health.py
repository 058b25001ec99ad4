"""The health of an ECS service: which tasks are running, pass their health checks and receive requests."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.model import Health, Json
from simian_army.platforms.aws import ecs

_CHECKED = ("HEALTHY", "UNHEALTHY")


def service_health(cluster: ecs.Cluster, name: str) -> Health:
    """Return the health of a service.

    Raises:
        PlatformError: the service, one of its tasks or one of its target groups cannot be read.
    """
    group = cluster.group(name)
    service = cluster.services([name]).get(name)
    if service is None:
        return Health.of_deleted(group)
    tasks = _passing(cluster.describe("tasks", cluster.arns("task", serviceName=name)))
    serving = _serving(cluster, service, tasks)
    wanted = ecs.count_wanted(service)
    deploying = ecs.deployment_under_way(service)
    more = len(tasks) - len(serving)
    unserved = f" ({more} more running, but not passing load balancer health checks)" if more else ""
    return Health(
        whole=len(serving) >= wanted,
        ready=len(serving),
        wanted=wanted,
        detail=f"{len(serving)} of {wanted} tasks in {group} are healthy{unserved}",
        moving=deploying and f"a deployment is in progress ({deploying})",
        up=frozenset(task["taskArn"] for task in serving),
    )


def _passing(tasks: Sequence[Json]) -> list[Json]:
    """Return the tasks that are running, are meant to keep running, and pass their container health checks.

    The health status ``UNKNOWN`` means either that there is no health check or that the check has no result yet. A task
    with this status counts as passing, unless another task with the same task definition has a result, which shows that
    a health check exists.
    """
    checked = {task["taskDefinitionArn"] for task in tasks if task.get("healthStatus") in _CHECKED}
    return [
        task
        for task in tasks
        if task["lastStatus"] == task["desiredStatus"] == "RUNNING"
        and (task.get("healthStatus") == "HEALTHY" or task["taskDefinitionArn"] not in checked)
    ]


def _serving(cluster: ecs.Cluster, service: Json, tasks: Sequence[Json]) -> Sequence[Json]:
    """Return the tasks that are healthy in all of the service's load balancers."""
    balancers = list(_healthy_targets(cluster, service)) if tasks else []
    if not balancers:
        return tasks
    hosts = [
        task["containerInstanceArn"] for task in tasks if task.get("containerInstanceArn") and not _addresses(task)
    ]
    described = cluster.describe("containerInstances", hosts)
    instances = {each["containerInstanceArn"]: each.get("ec2InstanceId") for each in described}
    return [task for task in tasks if all(_is_among(task, targets, instances) for targets in balancers)]


def _healthy_targets(cluster: ecs.Cluster, service: Json) -> Iterator[list[Json]]:
    """Yield a list of healthy targets for each Application or Network Load Balancer that the ECS service uses."""
    sets = [each for each in service.get("taskSets") or () if each.get("status") == "PRIMARY"]
    for balancer in (sets[0] if sets else service).get("loadBalancers") or ():
        # After an ECS blue/green deployment, the tasks can be in either target group.
        other = (balancer.get("advancedConfiguration") or {}).get("alternateTargetGroupArn")
        answers = [
            cluster.region_client.read("elbv2", "DescribeTargetHealth", TargetGroupArn=arn)
            for arn in filter(None, (balancer.get("targetGroupArn"), other))
        ]
        found = [each for answer in answers for each in answer.get("TargetHealthDescriptions") or ()]
        is_unused = {each["TargetHealth"].get("Reason") for each in found} == {"Target.NotInUse"}
        if answers and not is_unused:
            yield [each["Target"] for each in found if each["TargetHealth"]["State"] == "healthy"]


def _is_among(task: Json, targets: Sequence[Json], instances: Mapping[str, str | None]) -> bool:
    """Return whether an ECS task is one of these load balancer targets.

    A task that has its own IP address is matched by that address. Other tasks are matched by EC2 instance and host
    port.
    """
    if addresses := _addresses(task):
        return any(target["Id"] in addresses for target in targets)
    instance = instances.get(task.get("containerInstanceArn", ""))
    ports = {binding.get("hostPort") for binding in _of_containers(task, "networkBindings")}
    return any(target["Id"] == instance and (not ports or target.get("Port") in ports) for target in targets)


def _addresses(task: Json) -> set[str]:
    interfaces = _of_containers(task, "networkInterfaces")
    return {each[key] for each in interfaces for key in ("privateIpv4Address", "ipv6Address") if each.get(key)}


def _of_containers(task: Json, key: str) -> list[Json]:
    return [each for container in task.get("containers") or () for each in container.get(key) or ()]
