"""Terminating an instance behind a load balancer, gracefully or abruptly."""

from contextlib import AbstractContextManager

import pytest

from simian_army.embedded.aws_additions.base import AwsRequest, HttpAnswer
from simian_army.embedded.aws_additions.zonal_shifts import target_health
from simian_army.faults.aws import instance_terminate
from tests.platforms.aws.trouble import answering, failing
from tests.platforms.aws.world import named
from tests.stories.aws.estate import Estate
from tests.stories.shop import DONE, FAILED, REFUSED, monkey

pytestmark = pytest.mark.slow

TERMINATE = ("inject", "instance-terminate", "web")
ABRUPTLY = (*TERMINATE, "--set", "abrupt=true")
READ_HEALTH = "elasticloadbalancing:DescribeTargetHealth"


def reporting(estate: Estate, health: dict[str, str], except_for: list[str]) -> AbstractContextManager[None]:
    """Report this health for all other targets."""

    def change(response: dict) -> dict:
        for each in response["TargetHealthDescriptions"]:
            if each["Target"]["Id"] not in except_for:
                each["TargetHealth"] = health
        return response

    return estate.ecs.altered(READ_HEALTH, change)


def test_replacement_that_fails_its_health_check_fails_the_run(estate: Estate) -> None:
    estate.group()
    estate.configure(limit="1s")
    with reporting(estate, target_health("unhealthy"), except_for=estate.members()):
        done = estate.simian(*TERMINATE)
    assert (done.returncode, "--cause 'readiness probe'" in done.stdout) == (FAILED, True), done.stdout
    assert len(estate.follow_advice(done)["TargetHealthDescriptions"]) == 4


@pytest.mark.parametrize(
    ("message", "cause"),
    [
        ("The image id '[ami-0de1e7ed]' does not exist.", "'missing image'"),
        ("Your requested instance type is not supported in your requested Availability Zone.", "TEXT"),
    ],
)
def test_failed_launch_is_quoted(estate: Estate, message: str, cause: str) -> None:
    estate.group()
    estate.configure(limit="1s")
    estate.scaling.fail_launches("web", message)
    done = estate.simian(*TERMINATE)
    assert (done.returncode, message in done.stdout, f"--cause {cause}" in done.stdout) == (FAILED, True, True)
    assert "unknown" not in done.stdout
    assert message in [activity.get("StatusMessage") for activity in estate.follow_advice(done)["Activities"]]


def test_result_says_that_it_may_not_read_why_a_launch_failed(estate: Estate) -> None:
    estate.group()
    estate.configure(limit="1s")
    estate.scaling.fail_launches("web", "The key pair 'ops' does not exist.")
    with failing(estate.world.server, "autoscaling:DescribeScalingActivities", "AccessDenied"):
        done = estate.simian(*TERMINATE)
    assert (done.returncode, "Not checked" in done.stdout) == (FAILED, True)
    assert "autoscaling:DescribeScalingActivities" in done.stdout


def test_other_fault_runs_without_target_health_and_says_so(estate: Estate) -> None:
    estate.group()
    with failing(estate.world.server, READ_HEALTH, "AccessDenied"):
        done = estate.simian("inject", "asg-suspend", "web", "--hold", "1s")
    assert (done.returncode, "Not checked" in done.stdout, READ_HEALTH in done.stdout) == (DONE, True, True), done


def test_unhealthy_target_counts_against_the_quorum(estate: Estate) -> None:
    estate.group()
    sick, healthy, *_ = estate.members()
    estate.target_states[sick] = "unhealthy"
    assert estate.simian("inject", "instance-terminate", healthy).returncode == REFUSED
    assert estate.world.writes() == []


@pytest.mark.parametrize(
    "health",
    [
        {"State": "unused", "Reason": "Target.NotInUse"},
        {"State": "unavailable", "Reason": "Target.HealthCheckDisabled"},
    ],
)
def test_target_group_without_checks_is_ignored(estate: Estate, health: dict[str, str]) -> None:
    estate.group()
    with reporting(estate, health, except_for=[]), estate.world.connected() as aws:
        assert aws.health(named(aws, estate.members()[0])).ready == 4


def test_run_passes_while_the_instance_drains(estate: Estate) -> None:
    arn = estate.group()
    estate.scaling.drain = 300
    assert estate.simian(*TERMINATE).returncode == DONE
    targets = estate.world.api("elbv2").describe_target_health(TargetGroupArn=arn)["TargetHealthDescriptions"]
    assert sorted(each["TargetHealth"]["State"] for each in targets) == ["draining", *["healthy"] * 4]


def test_termination_needs_the_permission_to_read_target_health(estate: Estate) -> None:
    estate.group()
    estate.configure(monkey("instances", "instance-terminate", on="aws"))
    with failing(estate.world.server, READ_HEALTH, "AccessDenied"):
        denied = estate.simian(*TERMINATE)
        checked = estate.simian("check")
    assert (denied.returncode, estate.world.writes()) == (REFUSED, [])
    assert READ_HEALTH in denied.stdout
    assert (checked.returncode, READ_HEALTH in checked.stdout) == (1, True)


def test_abrupt_termination_skips_the_drain_and_the_shutdown(estate: Estate) -> None:
    estate.group()
    estate.scaling.drain = 300
    sent = []

    def record(request: AwsRequest) -> HttpAnswer:
        sent.append(request.params["SkipOsShutdown"])
        return request.pass_on()

    with answering(estate.world.server, "ec2:TerminateInstances", record):
        assert estate.simian(*ABRUPTLY).returncode == DONE
    assert (sent, estate.world.writes()) == (["true"], ["TerminateInstances"])


@pytest.mark.parametrize("process", ["HealthCheck", "ReplaceUnhealthy", "Terminate"])
def test_abrupt_termination_is_denied_while_nothing_would_replace_the_instance(estate: Estate, process: str) -> None:
    estate.group()
    estate.world.api("autoscaling").suspend_processes(AutoScalingGroupName="web", ScalingProcesses=[process])
    done = estate.simian(*ABRUPTLY)
    assert (done.returncode, process in done.stdout, estate.world.writes()) == (REFUSED, True, [])


def test_dead_instance_that_its_group_still_counts_is_no_recovery(
    estate: Estate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(instance_terminate, "DETECTION", 0.0)
    estate.world.group("web", 4, **{"simian-army/chaos": "enabled"})
    estate.configure(limit="1s")
    before = estate.world.api("autoscaling").describe_auto_scaling_groups()["AutoScalingGroups"]
    with estate.ecs.altered("autoscaling:DescribeAutoScalingGroups", lambda _: {"AutoScalingGroups": before}):
        assert estate.simian(*ABRUPTLY).returncode == FAILED


def test_only_an_abrupt_pass_closes_an_abrupt_failure(estate: Estate, monkeypatch: pytest.MonkeyPatch) -> None:
    estate.group()
    estate.configure(limit="1s")
    with monkeypatch.context() as patch, reporting(estate, target_health("unhealthy"), except_for=estate.members()):
        patch.setattr(instance_terminate, "DETECTION", 0.0)
        failed = estate.simian(*ABRUPTLY)
    assert failed.returncode == FAILED
    estate.simian("analyse", failed.stdout.split("analyse ")[1].split()[0], "--cause", "fixed")
    estate.configure()

    graceful = estate.simian(*TERMINATE)
    assert (graceful.returncode, "`abrupt` was false instead of true" in graceful.stdout) == (DONE, True), (
        graceful.stdout
    )
    assert "failed" in estate.simian("coverage").stdout
    assert estate.simian(*ABRUPTLY).returncode == DONE
    assert "failed" not in estate.simian("coverage").stdout
