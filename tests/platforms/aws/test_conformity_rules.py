"""The conformity monkey reports AWS resources that would not survive the loss of a zone or instance."""

from datetime import timedelta

import pytest

from simian_army import Target
from simian_army.monkeys.conformity.aws_rules import check_standby
from tests.platforms.aws.cli import run_aws
from tests.platforms.aws.conformity import advice, check, findings
from tests.platforms.aws.world import HOME, NORTH, World


def subnets(world: World) -> list[str]:
    """Return a subnet of each zone, that of ``world.group`` first."""
    return [subnet["SubnetId"] for subnet in world.api("ec2").describe_subnets()["Subnets"]]


def behind_a_balancer(world: World) -> None:
    """Create a group in one zone, and a load balancer for it in all others."""
    balancers = world.api("elbv2")
    balancer = balancers.create_load_balancer(Name="web", Subnets=subnets(world)[1:])["LoadBalancers"][0]
    vpc = world.api("ec2").describe_subnets()["Subnets"][0]["VpcId"]
    group = balancers.create_target_group(Name="web", Protocol="HTTP", Port=80, VpcId=vpc)["TargetGroups"][0]
    action = {"Type": "forward", "TargetGroupArn": group["TargetGroupArn"]}
    balancers.create_listener(
        LoadBalancerArn=balancer["LoadBalancerArn"], Protocol="HTTP", Port=80, DefaultActions=[action]
    )
    world.group("web", 1)
    world.api("autoscaling").attach_load_balancer_target_groups(
        AutoScalingGroupName="web", TargetGroupARNs=[group["TargetGroupArn"]]
    )


@pytest.mark.slow
def test_a_group_is_compared_with_its_load_balancer(world: World) -> None:
    behind_a_balancer(world)
    scaling = world.api("autoscaling")
    scaling.suspend_processes(AutoScalingGroupName="web", ScalingProcesses=["Launch"])
    assert findings(world) == {
        "asg-one-zone": ["web"],
        "asg-balancer-zones": ["web"],
        "asg-launches": ["web"],
        "asg-health-check": ["web"],
    }

    run_aws(world, advice(world, "asg-launches"))
    scaling.update_auto_scaling_group(
        AutoScalingGroupName="web", VPCZoneIdentifier=",".join(subnets(world)[1:]), HealthCheckType="ELB"
    )
    assert findings(world) == {}


@pytest.mark.slow
def test_an_instance_has_the_expected_tags_and_security_groups(world: World) -> None:
    name = world.start({"owner": "ann"}, SecurityGroups=["default"])
    assert findings(world, tags=["owner"], security_groups=["default"]) == {}
    assert findings(world, tags=["cost"], security_groups=["audited"]) == {
        "instance-tags": [name],
        "security-group": [name],
    }


@pytest.mark.slow
def test_an_old_instance_is_reported(world: World) -> None:
    name = world.start()
    assert findings(world, timedelta(days=200)) == {"instance-age": [name]}
    assert findings(world, timedelta(days=200), max_age=365) == {}


def database(world: World, name: str, *, has_standby: bool) -> None:
    world.api("rds").create_db_instance(
        DBInstanceIdentifier=name,
        Engine="postgres",
        DBInstanceClass="db.t3.small",
        AllocatedStorage=20,
        MasterUsername="admin1",
        MasterUserPassword="only for tests",
        MultiAZ=has_standby,
    )


@pytest.mark.slow
def test_a_database_has_a_standby(world: World) -> None:
    database(world, "orders", has_standby=True)
    database(world, "stock", has_standby=False)
    assert findings(world) == {"database-standby": ["stock"]}


@pytest.mark.slow
def test_the_command_for_a_load_balancer_keeps_its_subnets(world: World) -> None:
    behind_a_balancer(world)
    (balancer,) = world.api("elbv2").describe_load_balancers()["LoadBalancers"]
    existing = [zone["SubnetId"] for zone in balancer["AvailabilityZones"]]
    missing = [subnet for subnet in subnets(world) if subnet not in existing]

    command = advice(world, "asg-balancer-zones").replace("ARN", balancer["LoadBalancerArn"])
    run_aws(world, command.replace("EXISTING_SUBNETS", " ".join(existing)).replace("NEW_SUBNET", missing[0]))

    assert "asg-balancer-zones" not in findings(world)


@pytest.mark.slow
def test_the_commands_for_a_group_keep_what_it_has(world: World) -> None:
    behind_a_balancer(world)
    scaling = world.api("autoscaling")
    scaling.update_auto_scaling_group(AutoScalingGroupName="web", HealthCheckType="EBS", HealthCheckGracePeriod=900)

    run_aws(world, advice(world, "asg-health-check"))
    run_aws(world, advice(world, "asg-one-zone").replace("SUBNET_OF_ANOTHER_ZONE", subnets(world)[1]))

    (group,) = scaling.describe_auto_scaling_groups()["AutoScalingGroups"]
    assert (group["HealthCheckType"], group["HealthCheckGracePeriod"]) == ("EBS,ELB", 900)
    assert group["VPCZoneIdentifier"] == ",".join(subnets(world)[:2])


@pytest.mark.slow
def test_the_command_for_a_security_group_keeps_the_others_of_an_instance_with_several_interfaces(
    world: World,
) -> None:
    ec2 = world.api("ec2")
    name = world.start(SecurityGroups=["default"])
    more = ec2.create_network_interface(SubnetId=subnets(world)[0])["NetworkInterface"]["NetworkInterfaceId"]
    ec2.attach_network_interface(InstanceId=name, NetworkInterfaceId=more, DeviceIndex=1)
    audited = ec2.create_security_group(GroupName="audited", Description="x")["GroupId"]

    command = advice(world, "security-group", security_groups=["audited"])
    run_aws(world, command.replace("GROUP_ID", audited))

    interfaces = ec2.describe_network_interfaces()["NetworkInterfaces"]
    groups = {each["NetworkInterfaceId"]: {group["GroupName"] for group in each["Groups"]} for each in interfaces}
    assert groups.pop(more) == {"default"}
    assert list(groups.values()) == [{"default", "audited"}]


@pytest.mark.slow
def test_the_command_for_a_standby_does_at_once_only_what_it_says(world: World) -> None:
    database(world, "stock", has_standby=False)
    command = advice(world, "database-standby")
    assert "--multi-az --apply-immediately" in command
    run_aws(world, command)
    assert findings(world) == {}


@pytest.mark.parametrize(
    ("pending", "options"),
    [([], "--multi-az --apply-immediately"), (["DBInstanceClass"], "--multi-az"), (["MultiAZ"], "")],
)
def test_a_database_that_waits_for_other_changes_gets_its_standby_with_them(pending: list[str], options: str) -> None:
    facts = {"standbys": 0, "isCluster": False, "pending": pending}
    place = ("aws", "database", "arn:x", "stock", f"{HOME}/{NORTH}", "", None, {})
    problem = check_standby(Target(*place, (), facts))
    assert problem
    assert problem.remedy.partition(" stock ")[2].partition(" --region")[0] == options
    assert all(name in problem.detail for name in pending if name != "MultiAZ")


@pytest.mark.slow
def test_the_other_commands_are_known_to_aws(world: World) -> None:
    world.group("web", 1)
    name = next(iter(world.instances()))
    old = next(finding.remedy for finding in check(world, timedelta(days=200)) if finding.rule == "instance-age")
    assert run_aws(world, old)["InstanceRefreshId"]
    run_aws(world, advice(world, "instance-tags", tags=["cost center"]).replace("VALUE", "7"))
    assert world.instances()[name]["tags"]["cost center"] == "7"
