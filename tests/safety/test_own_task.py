"""The `myself` guard detects the ECS task in which the agent runs, and protects it."""

from pathlib import Path

import pytest

from simian_army.core.model.entities import Level, Target
from simian_army.safety.myself import ASK_AGAIN, MyselfGuard, OwnTask
from simian_army.testing import FakeClock
from tests.safety.scenes import NOW, allowed, denied, instance, scene
from tests.stub_server import Reply, close, serving

OWN = "a" * 32
OTHER = "b" * 32
TASKS = "arn:aws:ecs:eu-west-1:123456789012:task/ops"


def task(name: str, *levels: Level) -> Target:
    return Target("aws", "task", f"{TASKS}/{name}", name, "1/r", "1/r/Service/ops/simian", NOW, {}, levels)


def guard(clock: FakeClock | None = None, **environment: str) -> MyselfGuard:
    return MyselfGuard(task=OwnTask(environment, clock or FakeClock()))


def expect_own_task_spared(myself: MyselfGuard) -> None:
    assert denied(myself(scene(task(OWN)))) == f"task 1/r/{OWN} is the agent's own task"
    assert allowed(myself(scene(task(OTHER))))
    assert [myself.differs(task(name), NOW) for name in (OWN, OTHER)] == [True, False]


def test_no_request_is_sent_if_the_environment_or_a_file_tells(tmp_path: Path) -> None:
    (file := tmp_path / "metadata.json").write_text(f'{{"TaskARN": "{TASKS}/{OWN}"}}')
    with serving(lambda _: Reply(500)) as endpoint:
        on_ec2 = {"ECS_CONTAINER_METADATA_URI_V4": f"{endpoint.url}/v4/f648b39f-82d5-48d6-812a-36d2c3ad487f"}
        expect_own_task_spared(guard(None, SIMIAN_TASK=OWN, **on_ec2))
        expect_own_task_spared(guard(None, SIMIAN_TASK=f"{TASKS}/{OWN}", **on_ec2))
        expect_own_task_spared(guard(None, ECS_CONTAINER_METADATA_FILE=str(file), **on_ec2))
        expect_own_task_spared(guard(ECS_CONTAINER_METADATA_URI_V4=f"{endpoint.url}/v4/{OWN}-3779599274"))
        assert allowed(guard(None, **on_ec2)(scene(instance()))), "only tasks need to know"
    assert endpoint.requests == []


def test_else_the_metadata_endpoint_is_asked_once() -> None:
    with serving(lambda _: Reply(200, {"TaskARN": f"{TASKS}/{OWN}"})) as endpoint:
        expect_own_task_spared(guard(ECS_CONTAINER_METADATA_URI_V4=f"{endpoint.url}/v4/f648b39f"))
    assert endpoint.lines() == ["GET /v4/f648b39f/task"]


@pytest.mark.parametrize("first", [Reply(500), Reply(200, "<html>"), Reply(200, {"TaskARN": 1}), Reply(200, [])])
def test_all_tasks_are_denied_until_the_endpoint_answers(first: Reply) -> None:
    replies = [first, Reply(200, {"TaskARN": f"{TASKS}/{OWN}"})]
    clock = FakeClock()
    with serving(lambda _: replies.pop(0)) as endpoint:
        myself = guard(clock, ECS_CONTAINER_METADATA_URI=endpoint.url)
        for _ in range(2):
            assert "cannot identify its own task" in denied(myself(scene(task(OTHER))))
        clock.advance(ASK_AGAIN)
        expect_own_task_spared(myself)


def test_dropped_metadata_request_denies_all_tasks_alike():
    with serving(lambda _: close) as endpoint:
        myself = guard(ECS_CONTAINER_METADATA_URI=endpoint.url)
        for name in (OWN, OTHER):
            assert denied(myself(scene(task(name))))
            assert not myself.differs(task(name), NOW)


def test_without_metadata_tasks_are_allowed_only_outside_ecs(tmp_path: Path) -> None:
    assert allowed(guard()(scene(task(OWN))))
    for environment in ({"AWS_EXECUTION_ENV": "AWS_ECS_EC2"}, {"ECS_CONTAINER_METADATA_FILE": str(tmp_path / "none")}):
        verdict = guard(None, **environment)(scene(task(OTHER)))
        assert "metadata cannot be read" in denied(verdict)
        assert verdict.fix
        assert "SIMIAN_TASK" in verdict.fix.text


def test_the_other_tasks_of_an_agent_s_service_are_spared() -> None:
    beside = scene(task(OTHER), peers=(task(OTHER), task(OWN)))
    assert denied(guard(SIMIAN_TASK=OWN)(beside)) == "1/r/Service/ops/simian is the agent's own ECS service"
    tagged = task(OTHER, Level("Service", "simian", {"app.kubernetes.io/name": "simian-army"}))
    assert "its service has the tag" in denied(guard()(scene(tagged)))
