"""`task-stop`: its refusals, its requests, and how it observes its effect."""

from collections.abc import Iterator
from typing import Any

import pytest

from simian_army.core.model.entities import Fault, Selector
from simian_army.core.util.errors import Forbidden, Refused, SimianError, Throttled, Unknown
from simian_army.faults.aws.task_stop import TaskStop
from simian_army.platforms.aws.platform import Aws
from tests.platforms.aws.ecs import Containers, deployment, task_set
from tests.platforms.aws.trouble import failing, silent
from tests.platforms.aws.world import World, mark_of


@pytest.fixture
def ecs(world: World) -> Containers:
    containers = Containers(world)
    containers.service()
    return containers


@pytest.fixture
def aws(world: World) -> Iterator[Aws]:
    with world.connected() as connected:
        yield connected


def on_first(aws: Aws, names: str = "shop/web/*") -> Fault:
    return Fault("task-stop", aws.find(Selector("task", names=(names,)))[0])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("service", "reason"),
    [
        ({"desiredCount": 1}, "stopping the service's only task"),
        ({"status": "DRAINING"}, "the service is DRAINING"),
        ({"status": "INACTIVE"}, "cannot read the task's service"),
        ({"deployments": [deployment("IN_PROGRESS")]}, "being deployed .ecs-svc/7 is IN_PROGRESS"),
        (
            {"deployments": [deployment(), deployment(status="ACTIVE")]},
            "being deployed .the service has 2 concurrent deployments",
        ),
        ({"deployments": [deployment("FAILED")]}, "the service's last deployment failed"),
        ({"taskSets": [task_set("PRIMARY", 3), task_set("ACTIVE", 3)]}, "being deployed .the service has 2 task sets"),
        ({"taskSets": [task_set("PRIMARY", 1)]}, "stopping the service's only task"),
    ],
)
def test_a_service_that_cannot_lose_a_task_is_refused(ecs: Containers, aws: Aws, service: Any, reason: str) -> None:
    ecs.state.changed["web"] = service
    with pytest.raises(Refused, match=reason):
        TaskStop(aws).prepare(on_first(aws))


@pytest.mark.parametrize(
    ("group", "reason"), [("family:etl", "not belong to a service"), ("service:web", "ECS returned TASK_NOT_VALID")]
)
def test_a_task_that_no_service_started_is_refused(ecs: Containers, aws: Aws, group: str, reason: str) -> None:
    (task,) = ecs.world.api("ecs").run_task(cluster="shop", taskDefinition="etl", group=group)["tasks"]
    with pytest.raises(Refused, match=reason):
        TaskStop(aws).prepare(on_first(aws, f"*/{task['taskArn'][-32:]}"))


@pytest.mark.slow
def test_a_task_that_is_protected_or_may_be_is_refused(ecs: Containers, aws: Aws) -> None:
    fault = on_first(aws)
    with failing(ecs.world.server, "ecs:GetTaskProtection"), pytest.raises(Forbidden):
        TaskStop(aws).prepare(fault)
    ecs.state.protected.add(fault.target.id)
    with pytest.raises(Refused, match="the task has scale-in protection"):
        TaskStop(aws).prepare(fault)


@pytest.mark.slow
def test_a_service_of_code_deploy_at_rest_is_allowed_and_a_daemon_with_a_warning(ecs: Containers, aws: Aws) -> None:
    kind = TaskStop(aws)
    ecs.state.changed["web"] = {"deployments": [], "taskSets": [task_set("PRIMARY", 3)]}
    assert (kind.prepare(on_first(aws)), kind.warnings(on_first(aws))) == (None, ())
    ecs.state.changed["web"] = {"schedulingStrategy": "DAEMON"}
    assert kind.prepare(on_first(aws)) is None
    assert "this is a daemon" in kind.warnings(on_first(aws))[0]


@pytest.mark.slow
def test_the_stop_names_fleet_and_run_and_lasts_while_the_task_runs(ecs: Containers, aws: Aws) -> None:
    kind = TaskStop(aws)
    fault = on_first(aws)
    ecs.state.is_paused = True
    kind.inject(fault, mark_of(fault))
    assert ecs.state.tasks[fault.target.id]["stoppedReason"] == "Simian Army: task-stop by fleet shop, run run-1"
    assert (kind.observe(fault).holds, kind.observe(fault).under_way) == (True, True)
    with pytest.raises(Refused, match="ECS is already stopping the task"):
        kind.inject(fault, mark_of(fault))
    ecs.state.step()
    seen = kind.observe(fault)
    assert (seen.holds, seen.under_way, seen.detail) == (True, False, "the task is DEACTIVATING")
    assert ecs.world.writes() == ["StopTask"]


@pytest.mark.slow
def test_a_stop_by_somebody_else_is_not_our_effect(ecs: Containers, aws: Aws) -> None:
    fault = on_first(aws)
    ecs.world.api("ecs").stop_task(cluster="shop", task=fault.target.id, reason="by hand")
    seen = TaskStop(aws).observe(fault)
    assert (seen.holds, seen.detail) == (False, "the task was stopped, but not by this fault: by hand")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("action", "code", "error"),
    [
        ("StopTask", "AccessDeniedException", Forbidden),
        ("StopTask", "ThrottlingException", Throttled),
        ("StopTask", "InvalidParameterException", Refused),
        ("StopTask", "ServerException", Unknown),
        ("DescribeTasks", "ServerException", Refused),
    ],
)
def test_an_error_says_whether_the_task_may_have_been_stopped(
    ecs: Containers, aws: Aws, action: str, code: str, error: type[SimianError]
) -> None:
    fault = on_first(aws)
    status = 500 if code == "ServerException" else 400
    with failing(ecs.world.server, f"ecs:{action}", code, status), pytest.raises(error):
        TaskStop(aws).inject(fault, mark_of(fault))
    assert ecs.world.writes() == ["StopTask"] * (action == "StopTask")


@pytest.mark.slow
@pytest.mark.parametrize("is_carried_out", [True, False])
def test_a_stop_without_an_answer_is_unknown_until_the_task_tells(ecs: Containers, is_carried_out: bool) -> None:
    with ecs.world.connected(timeout=1.0) as aws:
        fault = on_first(aws)
        with silent(ecs.world.server, "ecs:StopTask", is_carried_out=is_carried_out), pytest.raises(Unknown):
            TaskStop(aws).inject(fault, mark_of(fault))
        assert TaskStop(aws).observe(fault).holds is is_carried_out
