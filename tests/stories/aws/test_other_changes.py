"""Each way to lose a member, crossed with what else happens in a busy account while the group recovers."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from simian_army.embedded.aws_additions.base import AwsError, AwsRequest, HttpAnswer, write_error
from simian_army.faults.aws import instance_terminate
from simian_army.platforms.aws.target_health import READ_HEALTH
from tests.platforms.aws.ecs import OPTED_IN
from tests.platforms.aws.trouble import answering
from tests.stories.aws.estate import Estate
from tests.stories.shop import DONE, FAILED, INCONCLUSIVE

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("unwatched_new_tasks")]

NO_IMAGE = "The image id '[ami-0de1e7ed]' does not exist."


class Group:
    """Four instances. A broken group cannot launch any more."""

    def __init__(self, estate: Estate, *, is_broken: bool) -> None:
        self.estate = estate
        estate.group()
        if is_broken:
            estate.scaling.fail_launches("web", NO_IMAGE)

    def replace_member(self) -> None:
        """Auto Scaling has already launched the replacement, if it can."""

    def resize(self, size: int) -> None:
        """Change the desired capacity. Additional instances keep booting."""
        before = set(self.estate.members())
        self.estate.world.api("autoscaling").set_desired_capacity(AutoScalingGroupName="web", DesiredCapacity=size)
        self.estate.target_states.update(dict.fromkeys(set(self.estate.members()) - before, "initial"))

    def release(self) -> None:
        """Start an instance refresh, which takes the oldest instance out of its target group."""
        self.estate.world.api("autoscaling").start_instance_refresh(AutoScalingGroupName="web")
        self.estate.target_states[self.estate.members()[0]] = "draining"


class Service:
    """Four tasks. A broken service's new tasks fail their load balancer's health check."""

    def __init__(self, estate: Estate, *, is_broken: bool) -> None:
        self.estate = estate
        self.is_broken = is_broken
        balancer = {"targetGroupArn": estate.target_group("web"), "containerName": "app", "containerPort": 80}
        estate.ecs.service("web", OPTED_IN, desiredCount=4, loadBalancers=[balancer])
        self.original = set(estate.ecs.state.tasks)

    def replace_member(self) -> None:
        if self.is_broken:
            self.estate.ecs.state.unhealthy.update(self.estate.ecs.state.tasks.keys() - self.original)

    def resize(self, size: int) -> None:
        """Change the desired count. Additional tasks get no requests yet."""
        state = self.estate.ecs.state
        before = set(state.tasks)
        self.estate.world.api("ecs").update_service(cluster="shop", service="web", desiredCount=size)
        state.unhealthy.update(state.tasks.keys() - before)

    def release(self) -> None:
        self.estate.ecs.state.start_task_set("web")


LOSSES = {
    "termination": (Group, "autoscaling:TerminateInstanceInAutoScalingGroup", "instance-terminate web"),
    "abrupt termination": (Group, "ec2:TerminateInstances", "instance-terminate web --set abrupt=true"),
    "task stop": (Service, "ecs:StopTask", "task-stop shop/web"),
}

EXIT_CODES = {  # for a sound replacement, and for a broken one
    "nothing else": ({DONE}, {FAILED}),
    "scale-out": ({DONE}, {FAILED}),
    "scale-in": ({DONE, INCONCLUSIVE}, {INCONCLUSIVE}),
    "release": ({DONE, INCONCLUSIVE}, {INCONCLUSIVE}),
    "throttled read": ({DONE}, {FAILED, INCONCLUSIVE}),
}


@contextmanager
def meanwhile(workload: Group | Service, action: str, change: str) -> Iterator[None]:
    """Make a change as soon as AWS has carried out the fault's action."""
    throttled = list[AwsError]()

    def throttle(request: AwsRequest) -> HttpAnswer:
        return write_error(request, throttled.pop()) if throttled else request.pass_on()

    def happen() -> None:
        workload.replace_member()
        match change:
            case "scale-out":
                workload.resize(6)
            case "scale-in":
                workload.resize(3)
            case "release":
                workload.release()
            case "throttled read":
                throttled.extend([AwsError("Throttling", "Rate exceeded")] * 3)  # all attempts of one read

    with workload.estate.after(action, happen), answering(workload.estate.world.server, READ_HEALTH, throttle):
        yield


@pytest.mark.parametrize("replacement", ["sound", "broken"])
@pytest.mark.parametrize("change", EXIT_CODES)
@pytest.mark.parametrize("loss", LOSSES)
def test_verdict_follows_the_replacement(
    estate: Estate, monkeypatch: pytest.MonkeyPatch, loss: str, change: str, replacement: str
) -> None:
    monkeypatch.setattr(instance_terminate, "DETECTION", 0.0)
    kind, action, command = LOSSES[loss]
    is_broken = replacement == "broken"
    workload = kind(estate, is_broken=is_broken)
    may_never_recover = change == "release" or (is_broken and change != "scale-in")
    estate.configure(limit="1s" if may_never_recover else "1m")

    with meanwhile(workload, action, change):
        done = estate.simian("inject", *command.split())
    assert done.returncode in EXIT_CODES[change][is_broken], done.stdout


def test_pass_names_a_failed_launch(estate: Estate) -> None:
    group = Group(estate, is_broken=False)

    def fail_to_scale_out() -> None:
        estate.scaling.fail_launches("web", NO_IMAGE)
        group.resize(6)

    with estate.after("autoscaling:TerminateInstanceInAutoScalingGroup", fail_to_scale_out):
        done = estate.simian("inject", "instance-terminate", "web")
    assert (done.returncode, NO_IMAGE in " ".join(done.stdout.split())) == (DONE, True), done.stdout
