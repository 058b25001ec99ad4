"""An ECS host's opt-in does not cover its tasks, so faults on the host need `safety.allow_ecs_hosts`."""

import json
from pathlib import Path

import pytest

from simian_army.core.model.entities import ASKED, Fault
from simian_army.core.util.errors import Refused
from simian_army.faults.aws.instance_stop import InstanceStop
from simian_army.faults.aws.instance_terminate import InstanceTerminate
from simian_army.platforms.aws.ecs_hosts import HOST_READS
from tests.faults.fis.account import Account, Step, stress, tagged
from tests.platforms.aws.trouble import failing
from tests.platforms.aws.world import INSTANCE, World, named
from tests.stories.shop import denials

SETTING = "safety.allow_ecs_hosts"


def register(world: World, instance: str) -> str:
    """Register an instance with the second of two clusters, without tagging it, and return its ID."""
    ecs = world.api("ecs")
    ecs.create_cluster(clusterName="empty")
    ecs.create_cluster(clusterName="shop")
    ecs.register_container_instance(cluster="shop", instanceIdentityDocument=json.dumps({"instanceId": instance}))
    return instance


@pytest.mark.parametrize("kind", [InstanceTerminate, pytest.param(InstanceStop, marks=pytest.mark.slow)])
def test_host_needs_the_setting(world: World, kind: type[InstanceTerminate | InstanceStop]) -> None:
    host = register(world, world.start())
    other = world.start()
    with world.connected() as aws, world.connected(allow_ecs_hosts=True) as allowing:
        with pytest.raises(Refused, match=f"cluster shop.*{SETTING}"):
            kind(aws).prepare(Fault(kind.name, named(aws, host)))
        kind(aws).prepare(Fault(kind.name, named(aws, other)))
        kind(allowing).prepare(Fault(kind.name, named(aws, host)))


@pytest.mark.slow
@pytest.mark.parametrize(
    "step", [tagged("ec2:terminate-instances", "aws:ec2:instance", "hosts", "COUNT(1)"), stress("hosts", "COUNT(1)")]
)
def test_experiment_that_could_select_a_host_needs_the_setting(world: World, tmp_path: Path, step: Step) -> None:
    account = Account(world, tmp_path)
    host = register(world, account.group("hosts")[-1])
    account.template(step)
    with account.app(safety="{allow_irreversible: [fis]}") as app:
        reason = denials(account.run(app))["fis"]
    assert host in reason
    assert SETTING in reason
    assert world.writes() == []

    with account.app(safety="{allow_irreversible: [fis], allow_ecs_hosts: true}") as app:
        assert account.run(app).taken


@pytest.mark.slow
@pytest.mark.parametrize("action", HOST_READS)
def test_older_policy_falls_back_to_tags(world: World, action: str) -> None:
    register(world, world.start())
    tagged_host = world.start({"AmazonECSManaged": ""})
    with world.connected() as aws, failing(world.server, action):
        assert aws.ecs_hosts(aws.find(INSTANCE)).keys() == {tagged_host}
        results = list(aws.check([InstanceTerminate(aws)]))
    assert all(result.holds for result in results)
    (warning,) = [result for result in results if ASKED in result.facts]
    assert action in warning.detail


@pytest.mark.slow
def test_groups_tag_covers_instances_launched_earlier(world: World) -> None:
    world.group("hosts", 2)
    tag = {"ResourceId": "hosts", "ResourceType": "auto-scaling-group", "Key": "AmazonECSManaged", "Value": ""}
    world.api("autoscaling").create_or_update_tags(Tags=[{**tag, "PropagateAtLaunch": False}])
    with world.connected() as aws:
        assert len(aws.ecs_hosts(aws.find(INSTANCE))) == 2


@pytest.mark.slow
@pytest.mark.parametrize(("code", "status"), [("ServerException", 500), ("ExpiredTokenException", 400)])
def test_unreadable_ecs_denies_the_fault(world: World, code: str, status: int) -> None:
    instance = world.start()
    with world.connected() as aws, failing(world.server, "ecs:ListClusters", code, status):
        with pytest.raises(Refused, match=code):
            InstanceTerminate(aws).prepare(Fault("instance-terminate", named(aws, instance)))
        assert not all(result.holds for result in aws.check([InstanceTerminate(aws)]))
