"""Tasks that crash after one was stopped, and replacements that do not start."""

from datetime import timedelta
from typing import Any

import pytest

from simian_army.core.util.clock import SystemClock
from simian_army.engine.evidence import cloud_workloads
from tests.platforms.aws.ecs import OPTED_IN, deployment
from tests.platforms.aws.trouble import failing
from tests.stories.aws.estate import Estate
from tests.stories.shop import DONE, FAILED, INCONCLUSIVE
from tools.command import Done

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("unwatched_new_tasks")]

STOP = ("inject", "task-stop", "shop/web")
OUT_OF_MEMORY = "OutOfMemoryError: Container killed due to memory usage"


@pytest.fixture
def tasks(estate: Estate) -> list[dict[str, Any]]:
    return estate.ecs.service("web", OPTED_IN, desiredCount=4)


def stop_and_crash(estate: Estate, reason: str, exit_code: int) -> Done:
    """Stop a task, after which the oldest survivor crashes and is replaced."""

    def crash() -> None:
        estate.ecs.state.fail(estate.ecs.tasks()[0], reason, exit_code)
        while estate.ecs.state.step():
            pass

    with estate.after("ecs:StopTask", crash):
        return estate.simian(*STOP)


def crash_earlier(estate: Estate, task: dict[str, Any], minutes: int) -> None:
    estate.ecs.state.fail(task, exit_code=1)
    task["stoppingAt"] = SystemClock().now() - timedelta(minutes=minutes)
    while estate.ecs.state.step():
        pass


@pytest.mark.parametrize(("reason", "cause"), [(OUT_OF_MEMORY, "'out of memory'"), ("", "TEXT")])
def test_crash_of_a_survivor_fails_the_run(estate: Estate, tasks: list, reason: str, cause: str) -> None:
    done = stop_and_crash(estate, reason, 137)
    assert (done.returncode, f"--cause {cause}" in done.stdout) == (FAILED, True), done.stdout
    (task,) = estate.follow_advice(done)["tasks"]
    assert task["containers"][0]["exitCode"] == 137


def test_sidecars_are_not_blamed_for_a_crash(estate: Estate, tasks: list) -> None:
    for task in tasks:
        task["containers"].append({"name": "guard", "reason": "CannotPullContainerError: 403 Forbidden"})
        task["containers"].append({"name": "logs", "exitCode": 143})
    done = stop_and_crash(estate, "", 1)
    assert "container app exited with code 1" in " ".join(done.stdout.split())


@pytest.mark.parametrize(("minutes", "code"), [(1, INCONCLUSIVE), (30, FAILED)])
def test_crash_after_a_recent_one_is_inconclusive(estate: Estate, tasks: list, minutes: int, code: int) -> None:
    crash_earlier(estate, tasks[0], minutes)
    done = stop_and_crash(estate, "", 1)
    assert done.returncode == code, done.stdout
    assert "exited with code 1" in " ".join(done.stdout.split())


def test_recent_crash_that_does_not_recur_can_pass(estate: Estate, tasks: list) -> None:
    crash_earlier(estate, tasks[0], minutes=1)
    assert estate.simian(*STOP).returncode == DONE


@pytest.mark.parametrize(
    ("stop_code", "reason", "code"),
    [
        ("SpotInterruption", "Your Spot Task was interrupted.", DONE),
        ("ServiceSchedulerInitiated", "Scaling activity initiated by deployment ecs-svc/1", DONE),
        ("ServiceSchedulerInitiated", "Task failed ELB health checks in (target-group web)", FAILED),
    ],
)
def test_stop_by_aws_is_a_crash_only_after_a_failed_check(
    estate: Estate, tasks: list, stop_code: str, reason: str, code: int
) -> None:
    def stop() -> None:
        estate.ecs.tasks()[0].update(desiredStatus="STOPPED", stopCode=stop_code, stoppedReason=reason)
        while estate.ecs.state.step():
            pass

    with estate.after("ecs:StopTask", stop):
        assert estate.simian(*STOP).returncode == code


def test_new_task_without_a_health_check_must_stay_up(
    estate: Estate, tasks: list, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cloud_workloads, "NEW_TASK_WATCH", 1.0)
    poll = cloud_workloads.CloudWorkloads.poll

    def crash_while_waiting(*args: Any) -> bool:
        is_waiting = poll(*args)
        if is_waiting and len(estate.ecs.tasks(desired="STOPPED")) < 3:
            estate.ecs.state.fail(estate.ecs.tasks()[-1], exit_code=1)
            estate.ecs.state.step()
        return is_waiting

    monkeypatch.setattr(cloud_workloads.CloudWorkloads, "poll", crash_while_waiting)
    done = estate.simian(*STOP)
    assert (done.returncode, "the new task" in done.stdout.lower()) == (FAILED, True), done.stdout


def test_watching_a_new_task_is_not_part_of_the_recovery(
    estate: Estate, tasks: list, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cloud_workloads, "NEW_TASK_WATCH", 6.0)
    estate.configure(limit="5s")
    assert estate.simian(*STOP).returncode == DONE


def test_task_with_a_health_check_is_not_watched(estate: Estate, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cloud_workloads, "NEW_TASK_WATCH", 3600.0)
    estate.ecs.balanced_service()
    estate.ecs.tag("service/shop/web", OPTED_IN)
    assert estate.simian(*STOP).returncode == DONE


def test_unreadable_stopped_tasks_cannot_pass(estate: Estate, tasks: list, monkeypatch: pytest.MonkeyPatch) -> None:
    add_evidence = cloud_workloads.CloudWorkloads.add_evidence

    def add_while_failing(*args: Any) -> object:
        with failing(estate.world.server, "ecs:ListTasks", "ServerException", 500):
            return add_evidence(*args)

    monkeypatch.setattr(cloud_workloads.CloudWorkloads, "add_evidence", add_while_failing)
    assert estate.simian(*STOP).returncode == INCONCLUSIVE


def test_replacement_that_cannot_pull_its_image_is_named(estate: Estate, tasks: list) -> None:
    estate.configure(limit="1s")
    estate.ecs.state.is_paused = True
    pull = "CannotPullContainerError: failed to resolve ref web:2: not found"

    def fail_to_start() -> None:
        estate.ecs.state.step()
        estate.ecs.state.fail(estate.ecs.tasks()[-1], pull)

    with estate.after("ecs:StopTask", fail_to_start):
        done = estate.simian(*STOP)
    assert (done.returncode, pull in done.stdout, "--cause 'missing image'" in done.stdout) == (FAILED, True, True)


def test_sidecar_is_not_blamed_for_a_task_that_never_started(estate: Estate, tasks: list) -> None:
    estate.configure(limit="1s")
    estate.ecs.state.is_paused = True
    secret = "ResourceInitializationError: unable to pull secrets or registry auth"

    def fail_to_start() -> None:
        estate.ecs.state.step()
        task = estate.ecs.tasks()[-1]
        task["containers"].append({"name": "guard", "reason": "CannotPullContainerError: 403 Forbidden"})
        estate.ecs.state.fail(task)
        task["stoppedReason"] = secret

    with estate.after("ecs:StopTask", fail_to_start):
        done = estate.simian(*STOP)
    output = " ".join(done.stdout.split())
    assert (done.returncode, secret in output, "CannotPull" in output) == (FAILED, True, False), output


def test_unread_health_checks_are_named(estate: Estate, tasks: list) -> None:
    lattice = {"roleArn": "role", "targetGroupArn": "group", "portName": "http"}
    estate.ecs.state.changed["web"] = {
        "loadBalancers": [{"loadBalancerName": "classic"}],
        "deployments": [{**deployment(), "vpcLatticeConfigurations": [lattice]}],
    }
    done = estate.simian(*STOP)
    output = " ".join(done.stdout.split())
    assert (done.returncode, "Classic Load Balancer" in output, "VPC Lattice" in output) == (DONE, True, True), output


def test_replacement_that_cannot_be_placed_is_named(estate: Estate, tasks: list) -> None:
    estate.configure(limit="1s")
    estate.ecs.state.is_paused = True
    message = "(service web) was unable to place a task because no container instance met all of its requirements."

    def report() -> None:
        estate.ecs.state.changed["web"] = {"events": [{"createdAt": SystemClock().now(), "message": message}]}

    with estate.after("ecs:StopTask", report):
        done = estate.simian(*STOP)
    assert (done.returncode, "--cause 'no room'" in done.stdout) == (FAILED, True)
    assert estate.follow_advice(done)["services"][0]["events"][0]["message"] == message


def test_deployment_during_the_run_makes_a_late_recovery_inconclusive(estate: Estate, tasks: list) -> None:
    estate.configure(limit="1s")
    estate.ecs.state.is_paused = True

    def deploy() -> None:
        estate.ecs.state.changed["web"] = {"deployments": [{**deployment(), "createdAt": SystemClock().now()}]}

    with estate.after("ecs:StopTask", deploy):
        assert estate.simian(*STOP).returncode == INCONCLUSIVE
