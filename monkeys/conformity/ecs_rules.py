"""Rules that check whether an ECS service can survive the loss of a task or a zone."""

from functools import partial

from simian_army import Target
from simian_army.core.util.printed_commands import aws
from simian_army.monkeys.conformity.rule import Problem, Rule


def check_tasks(target: Target) -> Problem | None:
    """Report an ECS service with a single task, unless it is a daemon service."""
    if target.facts.get("desired") != 1 or target.facts.get("daemon"):
        return None
    problem = "the service has one task, so losing that task causes an outage"
    maximum_percent = target.facts.get("maximumPercent")
    # Below 200%, a deployment never runs a second task, which may be deliberate.
    if isinstance(maximum_percent, int) and maximum_percent < 200:
        return Problem(
            f"{problem}; run at least 2 tasks, but first check that they can safely run concurrently (maximumPercent "
            "is below 200, which suggests that they cannot)"
        )
    cluster, _, name = target.name.partition("/")
    update = "ecs update-service --cluster {} --service {} --desired-count 2 --region {}"
    return Problem(
        f"{problem}; run at least 2 tasks if the application supports multiple replicas",
        aws(update, cluster, name, target.scope.partition("/")[2]),
    )


def check_zones(target: Target) -> Problem | None:
    """Report an ECS service with a single subnet, which puts all of its tasks in one zone."""
    subnets = target.facts.get("subnets") or []
    if len(subnets) != 1:
        return None
    # No command is suggested, because updating the subnets would also replace the security groups.
    return Problem(
        f"the service uses only {subnets[0]}, so all of its tasks run in one zone; add a subnet in another zone"
    )


def check_launches(target: Target) -> Problem | None:
    """Report an ECS service whose latest deployment has failed."""
    if not target.facts.get("failedDeployment"):
        return None
    return Problem("the service's last deployment failed, so lost tasks are not replaced; deploy a working revision")


_service = partial(Rule, kinds=("service",), platform="aws", for_kind="task")

RULES = (
    _service(
        "service-tasks", "warning", "The service has one task, so losing that task causes an outage.", check_tasks
    ),
    _service(
        "service-one-subnet", "warning", "All tasks are in one zone, so a zone outage takes them all down.", check_zones
    ),
    _service(
        "service-launches", "error", "The last deployment failed, so lost tasks are not replaced.", check_launches
    ),
)
