"""Read what AWS reports about the crashes and failed replacements in an Auto Scaling group or an ECS service."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from simian_army.core.evidence.cloud_problems import CloudProblems, StoppedTask, UnhealthyTarget
from simian_army.core.model.entities import Json
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import one_line
from simian_army.core.util.values import replace
from simian_army.platforms.aws import ecs, ecs_health, facts
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.groups import ASG, parse_group
from simian_army.platforms.aws.listing import AwsLists
from simian_army.platforms.aws.refreshes import Refresh, read_refreshes
from simian_army.platforms.aws.resources.load_balancers import BALANCER, scaling_groups_behind
from simian_army.platforms.aws.target_health import describe_unread_targets, read_targets

RECENT_CRASHES = 600.0
"""The seconds before a fault in which a crash shows that a service was unstable anyway.

ECS lists stopped tasks for an hour, but the crashes of the run that is being retested must not excuse new ones.
"""

_ACTIVITIES = 20  # one page is enough, because AWS lists the newest first
_QUOTED = 400  # characters of a message from AWS
_DID_NOT_START = "Task failed to start"  # if this is a task's whole reason, only its containers have the details
_SIGNALLED = (137, 143)  # the exit codes after SIGKILL and SIGTERM, with which ECS stops a task's other containers


def read_problems(lists: AwsLists, workload: str, since: float, *, is_late: bool) -> CloudProblems | None:
    """Return a workload's problems after the Unix time ``since``; None unless it is a group or a service.

    Failed health checks and waiting instances are reported only if its recovery ``is_late``. A load balancer has
    problems only if a group behind it was, or may have been, released.

    Raises:
        PlatformError: the group, the service or its tasks cannot be read.
    """
    group = parse_group(workload)
    if group is None or group.kind not in (ASG, BALANCER, ecs.SERVICE):
        return None
    account, _, region = group.scope.partition("/")
    region_client = lists.region_client(account, region)
    if group.kind == BALANCER:
        problems = _find_refreshes(region_client, scaling_groups_behind(region_client, group.name), since)
        return problems if problems.is_deployed or problems.gaps else None
    if group.kind == ecs.SERVICE:
        cluster, _, name = group.name.partition("/")
        return _service_problems(ecs.Cluster(region_client, cluster), name, since, is_late=is_late)
    found = lists.groups(region_client, AutoScalingGroupNames=[group.name])
    return _group_problems(region_client, found[0], since, is_late=is_late) if found else None


def _group_problems(region_client: RegionClient, group: Json, since: float, *, is_late: bool) -> CloudProblems:
    gaps = list[str]()
    try:
        targets = read_targets(region_client, group.get("TargetGroupARNs") or ())
    except PlatformError as error:
        targets = []
        gaps.append(describe_unread_targets(error))
    sources = facts.unchecked_traffic_sources(group)
    gaps += [f"whether the instances pass the health checks of {source}" for source in sources]

    name = group["AutoScalingGroupName"]
    launch_error = ""
    with _optional("whether a launch failed", gaps):
        launch_error = _launch_error(region_client, name, since, is_late=is_late)
    problems = _find_refreshes(region_client, [name], since)
    problems = replace(problems, launch_error=launch_error, gaps=(*gaps, *problems.gaps))
    if not is_late:
        return problems

    members = facts.in_service(group)
    unhealthy = tuple(
        UnhealthyTarget(target.id, target.target_group, target.description)
        for target in targets
        if target.id in members and target.is_failing
    )
    waiting = tuple(member for member, state in facts.lifecycle_states(group).items() if state == "Pending:Wait")
    return replace(problems, unhealthy_targets=unhealthy, in_launch_hook=waiting)


def _find_refreshes(region_client: RegionClient, names: Sequence[str], since: float) -> CloudProblems:
    """Report an instance refresh that began in any of these groups after ``since`` as a release."""
    gaps = list[str]()
    refreshes = list[Refresh]()
    with _optional("whether an instance refresh was in progress", gaps):
        for name in names:
            refreshes += read_refreshes(region_client, name)
    # An unfinished refresh would have denied the fault, so it began later.
    released = [each for each in refreshes if not each.is_finished or (each.started_at or 0) >= since]
    started_at = min((each.started_at for each in released if each.started_at), default=None)
    return CloudProblems(is_deployed=bool(released), deployed_at=started_at, gaps=tuple(gaps))


def _launch_error(region_client: RegionClient, name: str, since: float, *, is_late: bool) -> str:
    """Return the status message of the group's newest failed launch. It explains no delay if a later one succeeded."""
    response = region_client.read(
        "autoscaling", "DescribeScalingActivities", AutoScalingGroupName=name, MaxRecords=_ACTIVITIES
    )
    for activity in response.get("Activities") or ():
        if _time(activity["StartTime"]) < since or not activity.get("Description", "").startswith("Launching"):
            continue
        if activity["StatusCode"] in ("Failed", "Cancelled"):
            return one_line(activity.get("StatusMessage", ""), _QUOTED)
        if is_late:
            break
    return ""


def _service_problems(cluster: ecs.Cluster, name: str, since: float, *, is_late: bool) -> CloudProblems | None:
    service = cluster.services([name]).get(name)
    if service is None:
        return None
    # The running tasks come first, so that a task that stops between the two listings is in at least one.
    running = cluster.describe("tasks", cluster.arns("task", serviceName=name))
    stopped = cluster.describe("tasks", cluster.arns("task", serviceName=name, desiredStatus="STOPPED"))
    now = cluster.region_client.login.clock.now().timestamp()
    failed = sorted(filter(None, (_failure(task, since, now) for task in stopped)), key=lambda task: task.at)
    earlier = [task for task in failed if since - RECENT_CRASHES <= task.at < since and task.failure != "not started"]

    gaps = list[str]()
    balancers = []
    with _optional("whether the tasks pass their load balancer's health checks", gaps):
        balancers = ecs_health.checked_targets(cluster, service)
    gaps += [f"whether the tasks pass the health checks of {source}" for source in _unchecked_sources(service)]
    unhealthy = list[UnhealthyTarget]()
    for targets in balancers if is_late else ():
        failing = ecs_health.targets_by_task(cluster, running, [target for target in targets if target.is_failing])
        for arn, own in failing.items():
            unhealthy += [UnhealthyTarget(ecs.last_part(arn), each.target_group, each.description) for each in own]

    releases = [*(service.get("deployments") or ()), *(service.get("taskSets") or ())]  # CodeDeploy uses task sets
    deployments = {each["id"] for each in releases if _time(each.get("createdAt", 0)) >= since}
    deployed = [task for task in (*running, *stopped) if task.get("startedBy") in deployments and task.get("startedAt")]
    return CloudProblems(
        stopped_tasks=tuple(task for task in failed if task.at >= since),
        unhealthy_targets=tuple(unhealthy),
        launch_error=_placement_error(service.get("events") or (), since, is_late=is_late),
        was_crashing=bool(earlier),
        has_unchecked_task=not balancers and not all(map(ecs_health.has_health_check, running)),
        is_deployed=bool(deployments),
        deployed_at=min((_time(task["startedAt"]) for task in deployed), default=None),
        gaps=tuple(gaps),
    )


def _unchecked_sources(service: Json) -> Iterator[str]:
    """Yield the kinds of a service's traffic sources whose health checks we cannot read."""
    if any(not balancer.get("targetGroupArn") for balancer in service.get("loadBalancers") or ()):
        yield facts.TRAFFIC_SOURCES["elb"]
    if any(deployment.get("vpcLatticeConfigurations") for deployment in service.get("deployments") or ()):
        yield facts.TRAFFIC_SOURCES["vpc-lattice"]


def _failure(task: Json, since: float, now: float) -> StoppedTask | None:
    """Describe a stopped task, unless a user, a scale-in or AWS itself stopped it."""
    reason = one_line(str(task.get("stoppedReason") or ""), _QUOTED)
    times = [task[key] for key in ("executionStoppedAt", "stoppingAt", "stoppedAt") if task.get(key)]
    at = min(map(_time, times), default=now)
    about = ecs.last_part(task["taskArn"]), at
    is_new = _time(task["createdAt"]) >= since
    containers = task.get("containers") or ()

    # ECS uses the same stop code for a scale-in as for a failed health check, so only the text tells them apart.
    if task.get("stopCode") == "ServiceSchedulerInitiated" and "health checks" in reason:
        return StoppedTask(*about, "unhealthy", reason, is_new)
    if task.get("stopCode") == "TaskFailedToStart":
        if reason in ("", _DID_NOT_START):
            reason = "; ".join(dict.fromkeys(each["reason"] for each in containers if each.get("reason"))) or reason
        return StoppedTask(*about, "not started", one_line(reason, _QUOTED), is_new)
    if task.get("stopCode") == "EssentialContainerExited":
        container = _exited_container(containers)
        reason = one_line(str(container.get("reason") or reason), _QUOTED)
        return StoppedTask(*about, "exited", reason, is_new, container.get("name", ""), container.get("exitCode"))
    return None


def _exited_container(containers: Sequence[Json]) -> Json:
    """Return the container that most likely ended its task; empty if none has an exit code.

    An optional sidecar that never started has a reason, but no exit code. One that was stopped with its task has an
    exit code, often that of a signal, but no reason.
    """

    def innocence(container: Json) -> tuple[bool, bool, bool]:
        return container["exitCode"] == 0, not container.get("reason"), container["exitCode"] in _SIGNALLED

    return min((each for each in containers if each.get("exitCode") is not None), key=innocence, default={})


def _placement_error(events: Sequence[Json], since: float, *, is_late: bool) -> str:
    """Return the service's newest failure to place a task, like ``_launch_error``. ECS lists the newest first."""
    for event in events:
        message = str(event.get("message") or "")
        if _time(event["createdAt"]) < since or (is_late and " has started " in message):
            break
        if "unable to place a task" in message:
            return one_line(message, _QUOTED)
    return ""


@contextmanager
def _optional(question: str, gaps: list[str]) -> Iterator[None]:
    """Add to ``gaps`` if a read fails, so that the other reads still count."""
    try:
        yield
    except PlatformError as error:
        gaps.append(f"{question} ({error})")


def _time(value: object) -> float:
    return facts.born(str(value)).timestamp()
