"""Faults on a group that is being released or shifted, is weighted, cannot be read, or could not replace an instance."""

from contextlib import AbstractContextManager

import pytest
from botocore.exceptions import ClientError

from simian_army.embedded.aws_additions.base import AwsError, AwsRequest, HttpAnswer, write_answer, write_error
from simian_army.platforms.aws.refreshes import READ_REFRESHES
from simian_army.platforms.aws.target_health import READ_HEALTH
from tests.platforms.aws.ecs import OPTED_IN
from tests.platforms.aws.trouble import answering, failing
from tests.stories.aws.estate import Estate
from tests.stories.shop import DONE, FAILED, INCONCLUSIVE, REFUSED, monkey

pytestmark = pytest.mark.slow

TERMINATE = ("inject", "instance-terminate", "web")
SUSPEND = ("inject", "asg-suspend", "web", "--hold", "1s")


def denial(estate: Estate, *words: str) -> str:
    """Run a command that must be denied without changing anything, and return its output on one line."""
    done = estate.simian(*words)
    assert (done.returncode, estate.world.writes()) == (REFUSED, []), done
    return " ".join(done.stdout.split())


def expose_tags(estate: Estate, *instances: str) -> None:
    for name in instances:
        estate.world.api("ec2").modify_instance_metadata_options(InstanceId=name, InstanceMetadataTags="enabled")


def test_one_throttled_read_does_not_hide_a_degraded_group(estate: Estate) -> None:
    estate.group()
    _, *others = estate.members()
    estate.target_states.update(dict.fromkeys(others, "unhealthy"))
    estate.configure(monkey("instances", "instance-terminate", on="aws"))
    attempts = iter(range(3))  # all those of one read

    def throttle(request: AwsRequest) -> HttpAnswer:
        is_throttled = next(attempts, None) is not None
        return write_error(request, AwsError("Throttling", "Rate exceeded")) if is_throttled else request.pass_on()

    with answering(estate.world.server, READ_HEALTH, throttle):
        estate.simian("once", "instances")
    assert (next(attempts, None), estate.world.writes()) == (None, [])


def test_unreadable_health_also_denies_a_fault_that_stops_nothing(estate: Estate) -> None:
    estate.group()
    with failing(estate.world.server, READ_HEALTH, "Throttling", 400):
        assert "Throttling" in denial(estate, *SUSPEND)


def test_faults_wait_for_an_instance_refresh(estate: Estate) -> None:
    estate.group()
    estate.world.api("autoscaling").start_instance_refresh(AutoScalingGroupName="web")
    (refresh,) = estate.scaling.refreshes
    assert refresh["InstanceRefreshId"] in denial(estate, *SUSPEND)
    for status in ("InProgress", "Baking", "RollbackInProgress"):
        refresh["Status"] = status
        assert status in denial(estate, *TERMINATE)

    refresh["Status"] = "Successful"
    with failing(estate.world.server, READ_REFRESHES, "Throttling", 400):
        denial(estate, *TERMINATE)
    assert estate.simian(*TERMINATE).returncode == DONE


def test_older_policy_cannot_see_a_refresh_and_is_told_so(estate: Estate) -> None:
    estate.group()
    estate.configure(monkey("instances", "instance-terminate", on="aws"))
    with failing(estate.world.server, READ_REFRESHES, "AccessDenied"):
        results = [estate.simian("check"), estate.simian(*TERMINATE)]
    assert [(done.returncode, READ_REFRESHES in done.stdout) for done in results] == [(DONE, True)] * 2


@pytest.mark.parametrize("message", ["Group simian-check not found", "AutoScalingGroup Not Found - null"])
def test_check_accepts_any_wording_for_a_missing_group(estate: Estate, message: str) -> None:
    estate.configure(monkey("instances", "instance-terminate", on="aws"))
    error = AwsError("ValidationError", message)
    with answering(estate.world.server, READ_REFRESHES, lambda request: write_error(request, error)):
        assert estate.simian("check").returncode == DONE


@pytest.mark.parametrize("state", ["zonal_shift_active", "zonal_shift_delegated_to_dns"])
def test_termination_waits_for_a_zonal_shift(estate: Estate, state: str) -> None:
    estate.group()
    estate.shift(estate.members()[0], state=state)
    assert "zonal shift" in denial(estate, *TERMINATE)


def lone_instances(estate: Estate) -> list[str]:
    """Start three opted-in instances outside any group, and register the first two with a load balancer."""
    launched = estate.world.api("ec2").run_instances(
        ImageId="ami-12345678", InstanceType="m5.large", MinCount=3, MaxCount=3
    )
    names = [each["InstanceId"] for each in launched["Instances"]]
    for name in names:
        estate.world.tag(name, OPTED_IN)
    targets = [{"Id": name} for name in names[:2]]
    estate.world.api("elbv2").register_targets(TargetGroupArn=estate.target_group("billing"), Targets=targets)
    return names


def stop(name: str) -> tuple[str, ...]:
    return "inject", "instance-stop", name, "--set", "accept=public-address", "--hold", "1s"


def test_stop_waits_for_a_shift_of_its_own_load_balancer(estate: Estate) -> None:
    serving, shifted, unrelated = lone_instances(estate)
    assert estate.simian(*stop(serving), "--dry-run").returncode == DONE
    estate.shift(shifted)
    assert "zonal shift" in denial(estate, *stop(serving))
    assert estate.simian(*stop(unrelated), "--dry-run").returncode == DONE


def test_instance_that_may_not_be_started_is_not_stopped(estate: Estate) -> None:
    name, *_ = lone_instances(estate)
    with failing(estate.world.server, "ec2:StartInstances", "UnauthorizedOperation"):
        assert "ec2:StartInstances" in denial(estate, *stop(name))


def test_zonal_shift_does_not_delay_a_recovery(estate: Estate) -> None:
    estate.group()
    with estate.after("autoscaling:TerminateInstanceInAutoScalingGroup", lambda: estate.shift(*estate.members()[:2])):
        assert estate.simian(*TERMINATE).returncode == DONE


def weigh(estate: Estate, *weights: int, desired: int) -> AbstractContextManager[None]:
    """Give the instances of web these weights, and hide any later instance, as if AWS had launched none."""
    by_name = dict(zip(estate.members(), weights, strict=True))

    def answer(request: AwsRequest) -> HttpAnswer:
        response = request.usual_answer()
        for group in response["AutoScalingGroups"]:
            kept = [each for each in group["Instances"] if each["InstanceId"] in by_name]
            group["Instances"] = [each | {"WeightedCapacity": str(by_name[each["InstanceId"]])} for each in kept]
            group["DesiredCapacity"] = desired
        return write_answer(request, response)

    return answering(estate.world.server, "autoscaling:DescribeAutoScalingGroups", answer)


@pytest.mark.parametrize("fault", ["instance-terminate", "instance-latency --set sources=db.example.com"])
def test_large_instance_exceeds_the_percentage_limit(estate: Estate, fault: str) -> None:
    estate.group(**{"simian-army/latency": "enabled"})
    with weigh(estate, 16, 2, 2, 2, desired=22):
        assert "16 of 22 capacity units" in denial(estate, "inject", *fault.split(), estate.members()[0])


def test_spare_capacity_tests_no_replacement(estate: Estate) -> None:
    estate.group()
    with weigh(estate, 2, 8, 8, 8, desired=20):
        done = estate.simian("inject", "instance-terminate", estate.members()[0])
    assert done.returncode == INCONCLUSIVE
    assert "no replacement was needed" in " ".join(done.stdout.lower().split())


@pytest.mark.parametrize(("source", "name"), [("vpc-lattice", "VPC Lattice"), ("elb", "Classic Load Balancer")])
def test_unchecked_traffic_source_must_be_accepted(estate: Estate, source: str, name: str) -> None:
    estate.group()
    estate.scaling.changed["web"] = {"TrafficSources": [{"Identifier": "web", "Type": source}]}
    assert name in denial(estate, *TERMINATE)
    accepted = estate.simian(*TERMINATE, "--set", "accept=unchecked-traffic")
    assert (accepted.returncode, name in " ".join(accepted.stdout.split())) == (DONE, True)


def test_instance_in_the_warm_pool_is_not_a_target(estate: Estate) -> None:
    estate.world.group("web", 5, **OPTED_IN)
    warm, *_ = estate.members()
    estate.scaling.move_to_warm_pool(warm)
    assert "warm pool" in denial(estate, "inject", "instance-terminate", warm, "--set", "abrupt=true")


def test_latency_spares_the_warm_pool_and_waits_for_a_refresh(estate: Estate) -> None:
    estate.world.group("web", 5, **OPTED_IN, **{"simian-army/latency": "enabled"})
    warm, serving, *_ = estate.members()
    estate.scaling.move_to_warm_pool(warm)
    delay = ("--set", "sources=db.example.com", "--dry-run")
    assert "warm pool" in denial(estate, "inject", "instance-latency", warm, *delay)

    estate.world.api("autoscaling").start_instance_refresh(AutoScalingGroupName="web")
    assert "instance refresh" in denial(estate, "inject", "instance-latency", serving, *delay)


def test_group_that_registers_no_instances_loses_none(estate: Estate) -> None:
    arn = estate.group()
    scaling = estate.world.api("autoscaling")
    scaling.suspend_processes(AutoScalingGroupName="web", ScalingProcesses=["AddToLoadBalancer"])
    assert "AddToLoadBalancer" in denial(estate, *TERMINATE)

    scaling.set_desired_capacity(AutoScalingGroupName="web", DesiredCapacity=5)
    assert len(estate.world.api("elbv2").describe_target_health(TargetGroupArn=arn)["TargetHealthDescriptions"]) == 4


def test_group_without_a_load_balancer_needs_no_registration(estate: Estate) -> None:
    estate.world.group("web", 4, **OPTED_IN)
    estate.world.api("autoscaling").suspend_processes(
        AutoScalingGroupName="web", ScalingProcesses=["AddToLoadBalancer"]
    )
    assert estate.simian(*TERMINATE).returncode == DONE


def test_registration_is_suspended_only_together_with_launches(estate: Estate) -> None:
    estate.group()
    denial(estate, *SUSPEND, "--set", "processes=AddToLoadBalancer")
    assert estate.simian(*SUSPEND, "--set", "processes=AddToLoadBalancer,Launch", "--dry-run").returncode == DONE


def test_propagated_opt_in_that_stops_launches_denies_a_termination(estate: Estate) -> None:
    estate.group()
    expose_tags(estate, *estate.members())
    assert "propagates the tag simian-army/chaos" in denial(estate, *TERMINATE)

    estate.world.api("autoscaling").set_desired_capacity(AutoScalingGroupName="web", DesiredCapacity=5)
    assert len(estate.members()) == 4


def test_group_can_propagate_its_opt_in_with_a_colon(estate: Estate) -> None:
    estate.world.group("web", 4, **{"simian-army:chaos": "enabled"})
    expose_tags(estate, *estate.members())
    assert estate.simian(*TERMINATE).returncode == DONE


def test_advice_for_an_instance_that_exposes_its_tags_has_no_slash(estate: Estate) -> None:
    estate.world.group("web", 4)
    expose_tags(estate, *estate.members())
    assert "Key=simian-army:chaos" in denial(estate, *TERMINATE)


def test_instance_that_would_reject_the_mark_is_not_stopped(estate: Estate) -> None:
    name = estate.world.start({})
    expose_tags(estate, name)
    with pytest.raises(ClientError, match="not a valid tag key"):
        estate.world.tag(name, OPTED_IN)

    estate.world.tag(name, {"simian-army:chaos": "enabled"})
    assert "InstanceMetadataTags" in denial(estate, "inject", "instance-stop", name, "--set", "accept=public-address")


def test_replacement_in_a_lifecycle_hook_is_the_cause(estate: Estate) -> None:
    estate.group()
    estate.configure(limit="1s")
    estate.world.api("autoscaling").put_lifecycle_hook(
        AutoScalingGroupName="web", LifecycleHookName="set-up", LifecycleTransition="autoscaling:EC2_INSTANCE_LAUNCHING"
    )
    done = estate.simian(*TERMINATE)
    assert (done.returncode, "--cause 'lifecycle hook'" in done.stdout) == (FAILED, True), done.stdout
