"""Stopping an instance: the data or address that it would lose, and the schedule that restarts it without the agent."""

import json
import re
from dataclasses import replace
from datetime import timedelta, timezone

import pytest

from simian_army.core.model.entities import Fault, Target
from simian_army.core.util.errors import Refused
from simian_army.faults.aws.instance_stop import InstanceStop
from simian_army.platforms.aws.auto_start import name_of
from tests.platforms.aws.stub import serving
from tests.platforms.aws.world import HOME, World, connected, mark_of, named
from tests.stub_server import Reply

ROLE = "arn:aws:iam::{account}:role/starter"


@pytest.mark.slow
def test_an_instance_whose_volume_has_a_key_of_the_customer_is_refused(world: World) -> None:
    key = world.api("kms").create_key()["KeyMetadata"]["Arn"]
    volume = {"DeviceName": "/dev/sda1", "Ebs": {"VolumeSize": 8, "Encrypted": True, "KmsKeyId": key}}
    plain = world.start()
    encrypted = world.start(BlockDeviceMappings=[volume])
    with world.connected() as aws:
        assert InstanceStop(aws).prepare(Fault("instance-stop", named(aws, plain))) == {"state": "running"}
        with pytest.raises(Refused, match="add customer-key to the `accept` parameter"):
            InstanceStop(aws).prepare(Fault("instance-stop", named(aws, encrypted)))
        assert aws.has_instance_store(named(aws, plain), "m5d.large")
        requests = len(world.server.asked)
        assert not aws.has_instance_store(named(aws, plain), "t3.micro")
        assert "DescribeInstanceTypes" not in {request.action for request in world.server.asked[requests:]}


@pytest.mark.slow
def test_the_schedule_starts_that_instance_once_two_minutes_after_the_deadline(world: World) -> None:
    name = world.start()
    api = world.api("scheduler")
    with world.connected(scheduler_role=ROLE) as aws:
        target = named(aws, name)
        mark = mark_of(Fault("instance-stop", target, undo={}))
        aws.schedule_start(target, replace(mark, deadline=mark.deadline.astimezone(timezone(timedelta(hours=3)))))
        schedule = api.get_schedule(Name=name_of(mark, target.id))
        expected = {
            "ScheduleExpression": "at(2030-01-01T00:02:00)",
            "ScheduleExpressionTimezone": "UTC",
            "FlexibleTimeWindow": {"Mode": "OFF"},
            "ActionAfterCompletion": "DELETE",
        }
        assert {key: schedule[key] for key in expected} == expected
        assert schedule["Target"]["Arn"] == "arn:aws:scheduler:::aws-sdk:ec2:startInstances"
        assert schedule["Target"]["RoleArn"] == ROLE.format(account=HOME)
        assert json.loads(schedule["Target"]["Input"]) == {"InstanceIds": [name]}
        with pytest.raises(Refused, match="ConflictException"):
            aws.schedule_start(target, mark)
        assert aws.cancel_start(target, mark)
        assert not aws.cancel_start(target, mark)


def test_a_schedule_has_a_valid_name_of_its_own_and_the_partition_of_its_instance() -> None:
    arn = f"arn:aws-cn:ec2:cn-north-1:{HOME}:instance/i-1"
    target = Target("aws", "instance", arn, "i-1", f"{HOME}/cn-north-1", "", None, {})
    mark = mark_of(Fault("instance-stop", target, undo={}))
    for fleet, run in (("shop", "run-1"), ("f" * 40, "aadxlwxgak"), ("shop", "r" * 80)):
        mark = replace(mark, fleet=fleet, run=run)
        name = name_of(mark, arn)
        assert re.fullmatch(rf"simian-{fleet}-[0-9a-zA-Z_.-]+", name) and len(name) <= 64
        assert len({name, name_of(mark, f"{arn}2"), name_of(replace(mark, run=f"{run}x"), arn)}) == 3
    with serving(lambda _: Reply(200, {"ScheduleArn": "a"}, {"x-amzn-RequestId": "r"})) as stub:
        with connected(stub.url, regions=("cn-north-1",), scheduler_role=ROLE) as aws:
            aws.schedule_start(target, mark)
    assert stub.requests[-1].body["Target"]["Arn"] == "arn:aws-cn:scheduler:::aws-sdk:ec2:startInstances"
