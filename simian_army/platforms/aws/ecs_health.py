"""The health of an ECS service: which tasks are running, pass their health checks and receive requests."""

from collections.abc import Mapping, Sequence

from simian_army.core.model.entities import Health, Json
from simian_army.core.model.membership import Membership
from simian_army.platforms.aws import ecs
from simian_army.platforms.aws.target_health import TargetState, is_checked, read_targets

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
    listed = cluster.describe("tasks", cluster.arns("task", serviceName=name))
    counted_sets = ecs.serving_task_sets(service)
    other_sets = {each["id"] for each in service.get("taskSets") or () if each not in counted_sets}
    tasks = _passing([task for task in listed if task.get("startedBy") not in other_sets])
    balancers = _read_balancers(cluster, service) if tasks else []
    serving = _serving(cluster, tasks, balancers)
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
        membership=Membership(tuple(map(_task_id, listed)), dict.fromkeys(map(_task_id, serving), 1), wanted),
        shifted=_shifted(cluster, tasks, balancers),
    )


def _task_id(task: Json) -> str:
    return ecs.last_part(task["taskArn"])


def _passing(tasks: Sequence[Json]) -> list[Json]:
    """Return the tasks that are running, are meant to keep running, and pass their container health checks.

    The health status ``UNKNOWN`` means either that there is no health check or that the check has no result yet. A task
    with this status counts as passing, unless another task with the same task definition has a result, which shows that
    a health check exists.
    """
    checked = {task["taskDefinitionArn"] for task in tasks if has_health_check(task)}
    return [
        task
        for task in tasks
        if task["lastStatus"] == task["desiredStatus"] == "RUNNING"
        and (task.get("healthStatus") == "HEALTHY" or task["taskDefinitionArn"] not in checked)
    ]


def has_health_check(task: Json) -> bool:
    """Return True if one of a task's container health checks has reported a result."""
    return task.get("healthStatus") in _CHECKED


def target_groups_of(service: Json) -> list[list[str]]:
    """Return the ARNs of the target groups for each Application or Network Load Balancer that a service uses.

    Classic Load Balancers and VPC Lattice are left out, so a recovery does not wait for their health checks.
    """
    sets = [each for each in service.get("taskSets") or () if each.get("status") == "PRIMARY"]
    groups = list[list[str]]()
    for balancer in (sets[0] if sets else service).get("loadBalancers") or ():
        # After an ECS blue/green deployment, the tasks can be in either target group.
        other = (balancer.get("advancedConfiguration") or {}).get("alternateTargetGroupArn")
        if arns := list(filter(None, (balancer.get("targetGroupArn"), other))):
            groups.append(arns)
    return groups


def checked_targets(cluster: ecs.Cluster, service: Json) -> list[list[TargetState]]:
    """Return the targets of each load balancer that checks the service's tasks."""
    return list(filter(is_checked, _read_balancers(cluster, service)))


def targets_by_task(
    cluster: ecs.Cluster, tasks: Sequence[Json], targets: Sequence[TargetState]
) -> dict[str, list[TargetState]]:
    """Return those of a load balancer's targets that belong to each task, keyed by the task's ARN."""
    hosts = [
        task["containerInstanceArn"] for task in tasks if task.get("containerInstanceArn") and not _addresses(task)
    ]
    described = cluster.describe("containerInstances", hosts)
    instances = {each["containerInstanceArn"]: each.get("ec2InstanceId") for each in described}
    return {task["taskArn"]: [each for each in targets if _is_target(task, each, instances)] for task in tasks}


def _read_balancers(cluster: ecs.Cluster, service: Json) -> list[list[TargetState]]:
    return [read_targets(cluster.region_client, arns) for arns in target_groups_of(service)]


def _shifted(cluster: ecs.Cluster, tasks: Sequence[Json], balancers: list[list[TargetState]]) -> frozenset[str] | None:
    """Return the ARNs of the tasks that a zonal shift keeps from new requests; None if there is no shift."""
    targets = [target for targets in balancers for target in targets if target.is_shifted]
    if not targets:
        return None
    return frozenset(arn for arn, own in targets_by_task(cluster, tasks, targets).items() if own)


def _serving(cluster: ecs.Cluster, tasks: Sequence[Json], balancers: list[list[TargetState]]) -> Sequence[Json]:
    """Return the tasks that are healthy in all of the service's load balancers."""
    for targets in filter(is_checked, balancers):
        healthy = targets_by_task(cluster, tasks, [target for target in targets if target.is_healthy])
        tasks = [task for task in tasks if healthy[task["taskArn"]]]
    return tasks


def _is_target(task: Json, target: TargetState, instances: Mapping[str, str | None]) -> bool:
    """Return whether an ECS task is this load balancer target.

    A task that has its own IP address is matched by that address. Other tasks are matched by EC2 instance and host
    port.
    """
    if addresses := _addresses(task):
        return target.id in addresses
    instance = instances.get(task.get("containerInstanceArn", ""))
    ports = {binding.get("hostPort") for binding in _of_containers(task, "networkBindings")}
    return target.id == instance and (not ports or target.port in ports)


def _addresses(task: Json) -> set[str]:
    interfaces = _of_containers(task, "networkInterfaces")
    return {each[key] for each in interfaces for key in ("privateIpv4Address", "ipv6Address") if each.get(key)}


def _of_containers(task: Json, key: str) -> list[Json]:
    return [each for container in task.get("containers") or () for each in container.get(key) or ()]
