"""Many instances are read in few requests, and in full only if their state is unexpected."""

import pytest

from simian_army.core.model.entities import Fault, Target
from simian_army.faults.aws.instance_stop import InstanceStop
from simian_army.platforms.aws import marks as aws_marks
from tests.platforms.aws.stub import action_of, ec2, ec2_error, form_of, instance, reservations, serving
from tests.platforms.aws.world import HOME, NORTH, World, connected, mark_of, named
from tests.stub_server import Reply, Request

ARN = f"arn:aws:ec2:{NORTH}:{HOME}:instance/i-1"
TARGET = Target("aws", "instance", ARN, "i-1", f"{HOME}/{NORTH}", "", None, {})


@pytest.mark.slow
def test_of_instances_in_the_expected_state_only_the_marks_are_read(world: World) -> None:
    held = world.start({"app": "a"})
    stopped = world.start({"app": "b"})
    running = world.start({"app": "c"})
    with world.connected() as aws:
        targets = [named(aws, name) for name in (held, stopped, running)]
        mark = mark_of(Fault("instance-stop", targets[0], undo={"state": "running"}))
        InstanceStop(aws).inject(Fault("instance-stop", targets[0], undo={"state": "running"}), mark)
        world.api("ec2").stop_instances(InstanceIds=[stopped])
        found = {obj["InstanceId"]: obj for obj in aws.get_all(targets, "stopped").values()}
        assert found[held] == {"InstanceId": held, "State": {"Name": "stopped"}, "Tags": aws_marks.to_tags(mark)}
        assert found[stopped] == {"InstanceId": stopped, "State": {"Name": "stopped"}, "Tags": {}}
        assert found[running] == aws.get(targets[2])


@pytest.mark.parametrize(
    ("action", "error"),
    [
        ("DescribeTags", ec2_error("UnauthorizedOperation", status=403)),  # a policy may lack it
        ("DescribeInstances", ec2_error("InvalidInstanceID.NotFound")),  # one of them is gone
    ],
)
def test_instances_are_read_in_full_if_their_marks_cannot_be_read_or_one_is_gone(action: str, error: Reply) -> None:
    def answer(request: Request) -> Reply:
        lists_all = action_of(request) == "DescribeInstances" and "InstanceId.1" not in form_of(request)
        if lists_all:
            return reservations(instance("i-1", "stopped", app="a"))
        return error if action_of(request) == action else ec2(action_of(request))

    with serving(answer) as stub, connected(stub.url) as aws:
        assert aws.get_all([TARGET], "stopped")[TARGET.id]["Tags"] == {"app": "a"}
