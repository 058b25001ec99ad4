"""Finding instances and Auto Scaling groups by selector across accounts and regions, and their facts."""

from dataclasses import replace
from datetime import UTC

import pytest

from simian_army.core.model.entities import Fault, Level, Selector, Target
from simian_army.core.util.errors import Gone, PlatformError
from tests.platforms.aws.stub import action_of, answer, ec2_error, instance, query_error, reservations, serving
from tests.platforms.aws.world import HOME, INSTANCE, NORTH, SOUTH, World, connected, mark_of, named, only
from tests.stub_server import Reply, Request
from tools.aws_admin import IMAGE

GROUPS = Selector("asg")
TARGET = Target("aws", "instance", f"arn:aws:ec2:{NORTH}:{HOME}:instance/i-1", "i-1", f"{HOME}/{NORTH}", "", None, {})


def members_of(group: str) -> Selector:
    """Select the instances of a group, whatever their state: ``AutoScalingGroup/web`` or ``Tag/tills``."""
    return Selector("instance", fields=(("group", f"{HOME}/{NORTH}/{group}"),))


def test_an_instance_and_its_group_are_described(world: World) -> None:
    name = world.start({"Name": "till", "Cost Center": "a=b", "simian-army/group": "tills"})
    world.group("web", 2, app="web")
    zones = world.api("autoscaling").describe_auto_scaling_groups()["AutoScalingGroups"][0]["AvailabilityZones"]
    with world.connected() as aws:
        till = named(aws, "till")
        assert (till.id, till.name) == (f"arn:aws:ec2:{NORTH}:{HOME}:instance/{name}", name)
        assert (till.group, till.labels["Cost Center"]) == (f"{HOME}/{NORTH}/Tag/tills", "a=b")
        assert till.created is not None
        assert till.created.tzinfo is UTC
        assert (till.levels, till.replaced, till.facts["Name"]) == ((), False, "till")
        group = only(aws, GROUPS)
        assert group.id.startswith(f"arn:aws:autoscaling:{NORTH}:{HOME}:autoScalingGroup:")
        assert (group.name, group.group) == ("web", f"{HOME}/{NORTH}/AutoScalingGroup/web")
        places = {"node": [], "zone": zones, "region": [NORTH]}
        sizes = {"desired": 2, "minimum": 0, "maximum": 20, "inService": 2, "suspended": []}
        assert group.facts == {**sizes, "places": places}
        member = aws.read(aws.find(Selector("instance", labels="app=web"))[0])
        assert member is not None
        assert (member.group, member.replaced) == (group.group, True)
        assert member.facts["images"] == {"ami": IMAGE}
        assert member.levels == (Level("AutoScalingGroup", "web", {"app": "web"}),)
        facts = {"state": "running", "lifecycle": "on-demand", "rootDevice": "ebs", "Name": "", "places": places}
        assert {key: member.facts[key] for key in facts} == facts
        selector = Selector("instance", names=("till",), facts=("state", "Placement.AvailabilityZone", "nothing.there"))
        (till,) = aws.find(selector)
        facts = {"Name": "till", "state": "running", "Placement.AvailabilityZone": f"{NORTH}a", "nothing.there": None}
        assert till.facts == facts


@pytest.mark.slow
def test_only_running_instances_are_found_except_within_a_group(world: World) -> None:
    world.group("web", 3)
    running, stopped, terminated = (world.start({"simian-army/group": "tills"}) for _ in range(3))
    world.api("ec2").stop_instances(InstanceIds=[stopped])
    world.api("ec2").terminate_instances(InstanceIds=[terminated])
    with world.connected() as aws:
        assert {stopped, terminated}.isdisjoint({target.name for target in aws.find(INSTANCE)})
        web = aws.find(members_of("AutoScalingGroup/web"))
        world.tag(web[0].name, {"simian-army/group": "tills"})
        counts = {group: len(aws.find(members_of(group))) for group in ("AutoScalingGroup/web", "Tag/web", "Tag/*")}
        assert counts == {"AutoScalingGroup/web": 3, "Tag/web": 0, "Tag/*": 0}
        states = {target.name: target.facts["state"] for target in aws.find(members_of("Tag/tills"))}
        assert states == {running: "running", stopped: "stopped"}
    with serving(lambda _: reservations(instance("i-1", "stopped"), instance("i-2"))) as stub:
        with connected(stub.url) as aws:  # moto never answers with a state that was not asked for
            assert [target.name for target in aws.find(INSTANCE)] == ["i-2"]


@pytest.mark.slow
def test_targets_are_selected_by_tag_name_and_zone(world: World) -> None:
    one = world.start({"Name": "till-1", "app": "shop", "tier": "a"}, Placement={"AvailabilityZone": f"{NORTH}a"})
    two = world.start({"Name": "kiosk", "app": "shop"}, Placement={"AvailabilityZone": f"{NORTH}b"})
    star = world.start({"app": "s*"}, Placement={"AvailabilityZone": f"{NORTH}b"})
    world.group("web", 0, app="shop")
    world.group("api", 0, app="shop", env="prod")
    with world.connected() as aws:
        for selector, expected in (
            (Selector("instance", labels="app=s*"), {star}),  # a star in a tag is no wildcard
            (Selector("instance", labels="app=shop,!tier"), {two}),
            (Selector("instance", labels="app in (shop,s*),tier notin (a)"), {two, star}),
            (Selector("instance", names=("i-*", "!kiosk")), {one, star}),
            (Selector("instance", names=(f"!{one}",)), {two, star}),
            (Selector("instance", placement=(("zone", (f"!{NORTH}a",)),)), {two, star}),
            (Selector("asg", labels="app,env!=prod"), {"web"}),
            (Selector("asg", names=("w*",)), {"web"}),
        ):
            assert {target.name for target in aws.find(selector)} == expected, selector
        for selector, words in (
            (Selector("instance", fields=(("group", "web"),)), "use group="),
            (Selector("asg", fields=(("group", f"{HOME}/{NORTH}/Tag/a"),)), "supported only for instances"),
            (Selector("instance", fields=(("group", f"999999999999/{NORTH}/Tag/a"),)), "account 999999999999"),
        ):
            with pytest.raises(PlatformError, match=words):
                aws.find(selector)


@pytest.mark.slow
def test_an_unreadable_instance_hides_no_other() -> None:
    without_id = instance("i-x").replace("<instanceId>i-x</instanceId>", "")
    without_key = instance("i-y", a="b").replace("<key>a</key>", "")
    bad_time = instance("i-1", since="yesterday")
    found = reservations(instance("i-2"), bad_time, without_id, without_key, instance("i-3"))
    with serving(lambda _: found) as stub, connected(stub.url) as aws:
        assert [target.name for target in aws.find(INSTANCE)] == ["i-2", "i-3"]
        assert aws.unreadable == 3
    with serving(lambda _: reservations(bad_time)) as stub, connected(stub.url) as aws:
        with pytest.raises(PlatformError, match="cannot read .*'yesterday'"):
            aws.get(TARGET)
        with pytest.raises(PlatformError, match="not a valid target ARN"):
            aws.get(replace(TARGET, id="arn:aws:s3:::bucket"))


@pytest.mark.slow
def test_an_incomplete_list_is_an_error_that_says_where() -> None:
    complete = reservations(instance("i-1"), instance("i-2"))
    half = complete.body[: len(complete.body) // 2]
    cut = Reply(200, half, {"Content-Length": str(len(complete.body)), "Connection": "close"})
    endless = Reply(200, complete.body.replace("</reservationSet>", "</reservationSet><nextToken>again</nextToken>"))
    for bad in (ec2_error("UnauthorizedOperation", status=403), cut, endless):

        def respond(call: Request, bad: Reply = bad) -> Reply:
            return bad if f"/{SOUTH}/" in call.headers["authorization"] else complete

        with serving(respond) as stub, connected(stub.url, regions=(NORTH, SOUTH)) as aws:
            with pytest.raises(PlatformError, match=f"ec2:DescribeInstances in {HOME}/{SOUTH}"):
                aws.find(INSTANCE)
            assert len(aws.find(Selector("instance", scopes=(f"*/{NORTH}",)))) == 2
            assert len(stub.requests) < 10


@pytest.mark.slow
def test_the_tags_of_a_group_that_cannot_be_read_are_unknown() -> None:
    member = instance("i-1", **{"aws:autoscaling:groupName": "web"})
    no_group = answer("DescribeAutoScalingGroups", "<AutoScalingGroups/>")
    for groups in (query_error("AccessDenied", status=403), no_group):

        def respond(call: Request, groups: Reply = groups) -> Reply:
            return reservations(member) if action_of(call) == "DescribeInstances" else groups

        with serving(respond) as stub, connected(stub.url) as aws:
            (found,) = aws.find(INSTANCE)
            assert (found.levels, found.replaced) == ((Level("AutoScalingGroup", "web", None),), True)


@pytest.mark.slow
def test_a_group_that_was_created_again_is_another_one(world: World) -> None:
    world.group("web", 0)
    with world.connected() as aws:
        group = only(aws, GROUPS)
        world.api("autoscaling").delete_auto_scaling_group(AutoScalingGroupName="web", ForceDelete=True)
        world.api("ec2").delete_launch_template(LaunchTemplateName="web")
        world.group("web", 0)
        assert aws.read(group) is None
        mark = mark_of(Fault("asg-suspend", group))
        for change in (lambda: aws.suspend(group, ["Launch"]), lambda: aws.mark(group, mark)):
            with pytest.raises(Gone):
                change()
        aws.unmark(group, mark)
    assert world.writes() == []
