"""The health of a group of instances: how many are in service, launching or terminating, and the minimum size."""

import pytest

from simian_army.core.model.entities import Floor, Selector, Target
from simian_army.platforms.aws import health
from simian_army.platforms.aws.facts import weights
from simian_army.platforms.aws.groups import Group
from simian_army.platforms.aws.platform import Aws
from tests.platforms.aws.world import HOME, NORTH, World, named

WEB = Group(f"{HOME}/{NORTH}", "AutoScalingGroup", "web")


def members(aws: Aws) -> list[Target]:
    return list(aws.find(Selector("instance", fields=(("group", str(WEB)),))))


@pytest.mark.slow
def test_members_in_service_count_and_others_are_changing(world: World) -> None:
    world.group("web", 3)
    scaling = world.api("autoscaling")
    with world.connected() as aws, world.connected(min_size=False) as without_minimum:
        first, second, third = members(aws)
        found = aws.health(first, floors=True)
        assert (found.whole, found.ready, found.wanted, found.moving) == (True, 3, 3, "")
        assert found.up == {first.id, second.id, third.id}
        assert found.floors == (Floor("ASG web", 3, "ASG web: MinSize 0, 3 in service"),)
        assert aws.health(first).floors == without_minimum.health(first, floors=True).floors == ()
        scaling.set_instance_health(InstanceId=first.name, HealthStatus="Unhealthy")
        found = aws.health(first)
        assert (found.whole, found.ready, found.up) == (False, 2, {second.id, third.id})
        names = [second.name]
        scaling.enter_standby(AutoScalingGroupName="web", InstanceIds=names, ShouldDecrementDesiredCapacity=False)
        found = aws.health(first)
        assert f"{second.name} is Standby" in found.moving
        assert found.moving_fix.change != "wait"
        assert second.id not in found.up
        scaling.suspend_processes(AutoScalingGroupName="web", ScalingProcesses=["Launch"])
        assert "the group cannot launch instances, because its Launch process is suspended" in aws.health(first).moving


@pytest.mark.slow
def test_instances_with_the_same_group_tag_are_counted_while_they_run(world: World) -> None:
    one, two, three = (world.start({"simian-army/group": "tills"}) for _ in range(3))
    alone = world.start()
    ec2 = world.api("ec2")
    with world.connected() as aws:
        till = named(aws, one)
        assert (aws.health(till).whole, aws.health(till).ready) == (True, 3)
        ec2.stop_instances(InstanceIds=[two])
        assert (aws.health(till).whole, aws.health(till).wanted) == (False, 3)
        ec2.terminate_instances(InstanceIds=[two])
        assert (aws.health(till).whole, aws.health(till).wanted) == (True, 2)
        ec2.terminate_instances(InstanceIds=[one, three])
        assert aws.health(till).whole is None
        assert "health unknown" in aws.health(named(aws, alone)).detail


@pytest.mark.parametrize(
    ("capacities", "desired", "wanted", "minimum", "room"),
    [
        ((None, None, None), 3, 3, 1, 2),
        ((None,), 3, 3, 2, 0),
        (("4", "4"), 8, 2, 4, 1),
        (("4", "1", "1"), 8, 4, 4, 0),
    ],
)
def test_a_capacity_may_count_an_instance_more_than_once(
    capacities: tuple[str | None, ...], desired: int, wanted: int, minimum: int, room: int
) -> None:
    in_service = {"LifecycleState": "InService", "HealthStatus": "Healthy"}
    members = [
        {**in_service, "InstanceId": f"i-{n}", "WeightedCapacity": weight} for n, weight in enumerate(capacities)
    ]
    group = {"Instances": members, "MinSize": minimum}
    assert health._count_wanted(desired, weights(group)) == wanted
    assert health._min_size(WEB, group, weights(group)).room == room
