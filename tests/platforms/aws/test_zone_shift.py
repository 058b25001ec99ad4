"""`zone-shift`: its refusals, its choice of zone, and how it finds and cancels its own shift."""

from collections.abc import Iterator
from contextlib import AbstractContextManager
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from botocore.exceptions import ClientError

from simian_army.core.model.entities import Fault, Mark, Selector
from simian_army.core.util.errors import Forbidden, PlatformError, Refused, Throttled, Unknown
from simian_army.core.util.values import replace as replace_value
from simian_army.embedded.aws import CloudServer
from simian_army.embedded.aws_additions.auto_scaling import AutoScaling
from simian_army.embedded.aws_additions.base import AwsError, AwsRequest, HttpAnswer, write_answer, write_error
from simian_army.embedded.aws_additions.lists import ManagedResources
from simian_army.faults.aws.zone_shift.zone_shift import ZoneShift
from simian_army.platforms.aws.platform import Aws
from simian_army.platforms.aws.zonal_shifts import SHIFTS, comment_of
from simian_army.testing import FakeClock
from tests.marks import signed
from tests.platforms.aws.cli import run_aws
from tests.platforms.aws.conformity import advice, check
from tests.platforms.aws.trouble import answering, failing, silent
from tests.platforms.aws.world import KEY, LATER, connected, mark_of, only
from tests.platforms.aws.zones import OPTED_IN, A, B, C, ZonalWorld

pytestmark = pytest.mark.slow

START, CANCEL, LIST = (f"arc-zonal-shift:{name}" for name in ("StartZonalShift", "CancelZonalShift", "ListZonalShifts"))
MANAGED = "arc-zonal-shift:GetManagedResource"
ELSEWHERE = "arn:aws:eks:eu-west-1:123456789012:cluster/other"


@pytest.fixture(scope="module")
def administrator(cloud: CloudServer) -> ZonalWorld:
    return ZonalWorld(cloud)


@pytest.fixture
def world(administrator: ZonalWorld) -> ZonalWorld:
    """An AWS with the load balancer ``shop``, which has a target in each of three zones."""
    administrator.server.reset()
    world = ZonalWorld(administrator.server, administrator._clients)
    world.balancers.make("shop", OPTED_IN)
    return world


@pytest.fixture(scope="module")
def aws(cloud: CloudServer) -> Iterator[Aws]:
    with connected(cloud.url, marked=("load-balancer", "eks-cluster", SHIFTS)) as aws:
        yield aws


def prepared(aws: Aws, name: str = "shop", kind: str = "load-balancer", seconds: int = 300, **params: Any) -> Fault:
    fault = Fault("zone-shift", only(aws, Selector(kind, names=(name,))), params, hold=timedelta(seconds=seconds))
    return replace(fault, undo=ZoneShift(aws).prepare(fault))


def injected(aws: Aws, name: str = "shop", kind: str = "load-balancer", **params: Any) -> tuple[Fault, Mark]:
    fault = prepared(aws, name, kind, **params)
    ZoneShift(aws).inject(fault, mark := mark_of(fault))
    return fault, mark


def refusal(aws: Aws, name: str = "shop", kind: str = "load-balancer", **params: Any) -> str:
    with pytest.raises(Refused) as caught:
        prepared(aws, name, kind, **params)
    return str(caught.value)


# Which zone


def test_a_zone_is_named_by_its_name_or_its_id(world: ZonalWorld, aws: Aws) -> None:
    assert prepared(aws, zone="eu-west-1a").undo == prepared(aws, zone=A).undo == {"zone": A}
    assert f"is not in zone eu-west-1d; its zones are eu-west-1b ({B}), eu-west-1c" in refusal(aws, zone="eu-west-1d")


def test_without_a_name_each_zone_has_its_turn(world: ZonalWorld, aws: Aws) -> None:
    for _ in range(4):
        ZoneShift(aws).revert(*injected(aws))
    assert [shift["awayFrom"] for shift in world.arc.shifts] == [B, C, A, B]


def test_resources_that_are_shifted_at_once_leave_the_same_zone(world: ZonalWorld, aws: Aws) -> None:
    world.scaling_groups.make("web", OPTED_IN)
    injected(aws, zone=A)
    assert "only one zone can be shifted at a time" in refusal(aws, "web", "asg", zone=B)
    assert "another fault is already active (run 'run-1', fleet 'shop')" in refusal(aws)
    injected(aws, "web", "asg")
    assert world.left_zones() == [A, A]


def test_of_shifts_that_began_at_once_in_different_zones_none_stays(world: ZonalWorld, aws: Aws) -> None:
    fault, _ = injected(aws, zone=A)
    comment = comment_of(mark_of(fault, fleet="another"))
    other = world.arc.add(ELSEWHERE, A, comment)
    assert ZoneShift(aws).ends_because(fault) == ""
    other["awayFrom"] = B
    assert ZoneShift(aws).ends_because(fault).startswith(f"another zone-shift is moving traffic away from {B}")


def test_a_zone_is_left_only_if_the_others_can_take_over(world: ZonalWorld, aws: Aws) -> None:
    world.balancers.make("most", {}, world.balancers.start_instances({}, (0, 2, 1)))
    world.balancers.make("one", {}, world.balancers.start_instances({}, (0, 2, 0)))
    assert "2 of 3 healthy targets of target group most are in eu-west-1b" in refusal(aws, "most", zone=B)
    assert "the resource has no capacity in eu-west-1a" in refusal(aws, "most", zone=A)
    assert prepared(aws, "most").undo == {"zone": C}
    assert prepared(aws, "most", zone=B, max_percent=67).undo == {"zone": B}
    assert "from any zone: all healthy targets of target group one are in" in refusal(aws, "one", max_percent=100)


def test_each_target_group_must_do_without_the_zone(world: ZonalWorld, aws: Aws) -> None:
    api = world.api("elbv2")
    balancer = prepared(aws).target.id
    where = {"Protocol": "HTTP", "Port": 81}
    (made,) = api.create_target_group(Name="admin", VpcId=world.balancers.subnets[0]["VpcId"], **where)["TargetGroups"]
    group = {"TargetGroupArn": made["TargetGroupArn"]}
    api.create_listener(LoadBalancerArn=balancer, DefaultActions=[{"Type": "forward", **group}], **where)
    api.register_targets(Targets=[{"Id": name} for name in world.balancers.start_instances({}, (1, 0, 0))], **group)
    assert "all healthy targets of target group admin are in eu-west-1a" in refusal(aws, zone=A)
    assert prepared(aws, zone=B).undo == {"zone": B}


def test_nodes_that_ec2_hides_are_counted(world: ZonalWorld, aws: Aws) -> None:
    world.clusters.make("auto", {"simian-army/chaos.zone-shift": "enabled"})
    world.server.addition(ManagedResources).hidden |= {*world.instances()}
    assert world.instances() == {}
    assert prepared(aws, "auto", "eks-cluster", all_pods_of=["auto"], zone=A).undo == {"zone": A}


def test_groups_behind_a_balancer_are_listed_without_instances(world: ZonalWorld, aws: Aws) -> None:
    world.balancers.make("fleet", OPTED_IN, world.balancers.start_instances({}, (1, 1, 1)))
    included = set()

    def note(request: AwsRequest) -> HttpAnswer:
        included.add(request.params.get("IncludeInstances"))
        return request.pass_on()

    with answering(world.server, "autoscaling:DescribeAutoScalingGroups", note):
        prepared(aws, "fleet")
    assert included == {"false"}


def test_zone_of_a_weighted_group_counts_its_capacity_units(world: ZonalWorld, aws: Aws) -> None:
    world.scaling_groups.make("web", OPTED_IN)
    members = world.scaling_groups.described("web")["Instances"]
    weighted = [each | {"WeightedCapacity": "8" if each["AvailabilityZone"][-1] == "a" else "2"} for each in members]
    world.server.addition(AutoScaling).changed["web"] = {"Instances": weighted}
    assert "8 of 12 capacity units" in refusal(aws, "web", "asg", zone=A)


def test_group_is_not_shifted_during_a_refresh(world: ZonalWorld, aws: Aws) -> None:
    world.scaling_groups.make("web", OPTED_IN)
    refresh = world.api("autoscaling").start_instance_refresh(AutoScalingGroupName="web")
    assert refresh["InstanceRefreshId"] in refusal(aws, "web", "asg")


def test_check_tries_a_zone_of_the_region(world: ZonalWorld, aws: Aws) -> None:
    zones = []
    with answering(
        world.server, START, lambda request: (zones.append(request.params["awayFrom"]), request.pass_on())[1]
    ):
        assert all(line.holds for line in aws.check([ZoneShift(aws)], [Selector("load-balancer")]))
    assert zones == [B]


def test_page_sizes_are_accepted(world: ZonalWorld) -> None:
    with pytest.raises(ClientError, match="ValidationError"):
        world.api("elbv2").describe_load_balancers(Names=["shop"], PageSize=5)
    with pytest.raises(ClientError, match="InvalidParameterValue"):
        world.api("rds").describe_db_clusters(MaxRecords=5)
    with connected(world.server.url, page_size=5) as aws:
        assert aws.health(only(aws, Selector("load-balancer"))).whole
        assert aws.find(Selector("database")) == aws.find(Selector("cache")) == []


# Refusals


@pytest.mark.parametrize(
    ("states", "reason", "whole"),
    [
        (["healthy", "unhealthy", "healthy"], "10.0.1.1 in target group shop is unhealthy; wait until", False),
        (["healthy", "draining", "unused"], "all healthy targets of target group shop are in eu-west-1a", True),
        (["unused", "unused", "unused"], "no zone has healthy targets", False),
    ],
)
def test_only_healthy_targets_count(world: ZonalWorld, aws: Aws, states: list[str], reason: str, whole: bool) -> None:
    target = prepared(aws).target
    world.targets.states = {f"10.0.{number}.1": state for number, state in enumerate(states)}
    assert reason in refusal(aws, zone=A)
    assert aws.health(target).whole is whole


def test_a_target_in_an_unknown_zone_is_a_reason_to_refuse(world: ZonalWorld, aws: Aws) -> None:
    del world.targets.zones["10.0.2.1"]
    assert "AWS did not report a zone for some targets" in refusal(aws)


def test_a_hold_under_a_minute_is_refused(world: ZonalWorld, aws: Aws) -> None:
    assert "zone-shift requires a duration (`hold`) of at least 1 min, not 59 s" in refusal(aws, seconds=59)


@pytest.mark.parametrize("kind", ["load-balancer", "asg", "eks-cluster"])
def test_the_refusal_says_how_to_enable_zonal_shift(world: ZonalWorld, aws: Aws, kind: str) -> None:
    samples = {"load-balancer": world.balancers, "asg": world.scaling_groups, "eks-cluster": world.clusters}
    samples[kind].make("new", {})
    world.arc.managed.clear()
    reason, command, _ = refusal(aws, "new", kind, all_pods_of=["new"]).split("`")
    assert "zonal shift is not enabled" in reason
    assert run_aws(world, command)["ResponseMetadata"]["HTTPStatusCode"] == 200


def test_a_balancer_behind_another_is_shifted_by_that_one(world: ZonalWorld, aws: Aws) -> None:
    world.balancers.make("edge", {}, [prepared(aws).target.id], "network")
    assert "is behind the Network Load Balancer edge" in refusal(aws)
    fault = prepared(aws, "edge")
    assert ZoneShift(aws).blast_radius(fault) == Selector("target-group", (fault.target.scope,), names=("shop",))


def test_a_group_must_be_whole_and_have_no_nodes(world: ZonalWorld, aws: Aws) -> None:
    world.scaling_groups.make("nodes", {"eks:cluster-name": "prod"})
    world.scaling_groups.make("web", {})
    sick = world.scaling_groups.described("web")["Instances"][0]["InstanceId"]
    world.api("autoscaling").set_instance_health(InstanceId=sick, HealthStatus="Unhealthy")
    assert "a Kubernetes node" in refusal(aws, "nodes", "asg")
    assert "only 2 of 3 instances are in service" in refusal(aws, "web", "asg")


def test_a_cluster_needs_the_word_of_its_owner_and_of_the_fleet(world: ZonalWorld, aws: Aws) -> None:
    world.clusters.make("prod", OPTED_IN)
    assert "must include `all_pods_of: [prod]`" in refusal(aws, "prod", "eks-cluster")
    assert "must include `all_pods_of: [prod]`" in refusal(aws, "prod", "eks-cluster", all_pods_of=["test"])
    fault = prepared(aws, "prod", "eks-cluster", all_pods_of=["prod"])
    assert "even those that have not opted in" in ZoneShift(aws).warnings(fault)[0]
    world.clusters.tag(fault.target, {"simian-army/chaos.zone-shift": None})
    reason, command, _ = refusal(aws, "prod", "eks-cluster", all_pods_of=["prod"]).split("`")
    assert "owner must opt in on behalf of all pods" in reason
    run_aws(world, command)
    assert prepared(aws, "prod", "eks-cluster", all_pods_of=["prod"]) == fault


@pytest.mark.parametrize("is_same_resource", [True, False])
@pytest.mark.parametrize(
    ("kind", "words"),
    [
        ("autoshift", f"AWS is shifting traffic away from {C} (autoshift)"),
        ("PRACTICE_RUN", "an ARC practice run is shifting"),
        ("FIS_EXPERIMENT", "an FIS experiment is shifting"),
        ("ZONAL_SHIFT", "another user is shifting"),
    ],
)
def test_nothing_starts_or_stays_while_others_shift(
    world: ZonalWorld, aws: Aws, kind: str, words: str, is_same_resource: bool
) -> None:
    fault = prepared(aws)
    assert ZoneShift(aws).ends_because(fault) == ""
    if kind == "autoshift":
        world.arc.autoshifts[C if is_same_resource else f"{C}0"] = LATER
        words = words if is_same_resource else "(autoshift)"
    else:
        world.arc.add(fault.target.id if is_same_resource else ELSEWHERE, C, "incident 7", kind)
    assert words in refusal(aws)
    assert words in ZoneShift(aws).ends_because(fault)
    with pytest.raises(Refused, match="wait until that shift ends"):  # it began after the check
        ZoneShift(aws).inject(fault, mark_of(fault))
    assert world.writes() == []


# The shift and its comment


def test_aws_ends_the_shift_within_a_minute_after_its_hold(world: ZonalWorld, aws: Aws) -> None:
    world.arc.clock = clock = FakeClock()
    fault, mark = injected(aws, seconds=90)
    clock.advance(90)
    assert ZoneShift(aws).observe(fault).holds
    clock.advance(30)
    assert not ZoneShift(aws).observe(fault).holds
    assert ZoneShift(aws).revert(fault, mark).detail == "this run has no active zonal shift"


def test_the_longest_comment_and_hold_fit(world: ZonalWorld, aws: Aws) -> None:
    fault = prepared(aws, seconds=12 * 3600)
    ZoneShift(aws).inject(fault, signed(KEY, "f" * 40, "abcdefghij", fault, LATER))
    assert world.arc.shifts[0]["comment"].startswith(f"simian-army {'f' * 40} abcdefghij 2030-01-01T00:00:00.000000Z ")


def test_shifts_are_found_by_their_comments_alone(world: ZonalWorld, aws: Aws) -> None:
    world.scaling_groups.make("web", {})
    world.clusters.make("prod", {})
    held = [injected(aws), injected(aws, "web", "asg"), injected(aws, "prod", "eks-cluster", all_pods_of=["prod"])]
    with connected(world.server.url, marked=(SHIFTS,), page_size=2) as other:
        found = [(str(target), target.id, target.group, mark) for target, mark in other.marked()]
    assert found == [(str(fault.target), fault.target.id, fault.target.group, mark) for fault, mark in held]
    assert set(world.writes()) == {"StartZonalShift"}, "no tag is written"


def test_a_comment_counts_only_on_the_shift_that_it_was_signed_for(world: ZonalWorld, aws: Aws) -> None:
    fault = prepared(aws, zone=A)
    mark = mark_of(fault)
    world.arc.add(fault.target.id, B, comment_of(mark))
    world.arc.add(ELSEWHERE, A, comment_of(mark))
    world.arc.add(fault.target.id, A, comment_of(replace_value(mark, run="run-2")))
    world.arc.add(fault.target.id, A, comment_of(mark_of(fault, fleet="another")))
    world.arc.add(fault.target.id, A, "simian-army shop run-1 soon \N{SNOWMAN}")
    assert [mark for _, mark in aws.marked()] == [None, None, None]


def test_only_a_fleet_with_this_fault_asks_arc(world: ZonalWorld, aws: Aws) -> None:
    with failing(world.server, LIST):
        with connected(world.server.url) as other:
            assert list(other.marked()) == []
        with pytest.raises(Forbidden, match=LIST):
            list(aws.marked())
    assert {request.service for request in world.server.asked} == {"sts", "ec2", "autoscaling", "arc-zonal-shift"}


def test_a_shift_whose_comment_was_changed_is_somebody_elses(world: ZonalWorld, aws: Aws) -> None:
    kind = ZoneShift(aws)
    fault = prepared(aws)
    kind.inject(fault, mark_of(fault))
    assert "left active" in ZoneShift(aws).revert(fault, mark_of(fault, run="run-2")).detail
    world.arc.shifts[0]["comment"] = "the zone is really down"
    result = kind.revert(fault, mark_of(fault))
    assert result.holds and "left active because its comment ('the zone is really down')" in result.detail
    assert world.left_zones() == [B]


@pytest.mark.parametrize(("status", "weight", "under_way"), [("NOT_APPLIED", 0.0, False), ("APPLIED", 1.0, True)])
def test_a_shift_that_is_not_applied_has_no_effect(
    world: ZonalWorld, aws: Aws, status: str, weight: float, under_way: bool
) -> None:
    def answer(request: AwsRequest) -> HttpAnswer:
        usual = request.usual_answer()
        usual["zonalShifts"][0]["appliedStatus"] = status
        usual["appliedWeights"][B] = weight
        return write_answer(request, usual)

    fault, _ = injected(aws)
    with answering(world.server, MANAGED, answer):
        seen = ZoneShift(aws).observe(fault)
    assert (seen.holds, seen.under_way) == (False, under_way)


# Requests that fail


def trouble(world: ZonalWorld, action: str, name: str) -> AbstractContextManager[None]:
    def fail_afterwards(request: AwsRequest) -> HttpAnswer:
        request.pass_on()
        return write_error(request, AwsError("InternalServerException", "it failed", 500))

    if name.startswith("time-out"):
        return silent(world.server, action, is_carried_out=name.endswith("carried out"))
    if name == "error, carried out":
        return answering(world.server, action, fail_afterwards)
    return failing(world.server, action, *(("ThrottlingException", 429) if name == "throttled" else ()))


TROUBLES = [
    ("denied", Forbidden),
    ("throttled", Throttled),
    ("error, carried out", Unknown),
    ("time-out", Unknown),
    ("time-out, carried out", Unknown),
]


@pytest.fixture(scope="module")
def impatient(cloud: CloudServer) -> Iterator[Aws]:
    with connected(cloud.url, timeout=0.5) as aws:
        yield aws


@pytest.mark.parametrize(("name", "error"), TROUBLES)
def test_a_start_is_sent_once_and_found_by_its_comment(
    world: ZonalWorld, aws: Aws, impatient: Aws, name: str, error: type[PlatformError]
) -> None:
    fault = prepared(aws)
    with trouble(world, START, name), pytest.raises(error):
        ZoneShift(impatient).inject(fault, mark_of(fault))
    assert len(world.arc.active()) == name.endswith("carried out")
    assert ZoneShift(aws).revert(fault, mark_of(fault)).holds
    assert [shift["status"] for shift in world.arc.shifts] == ["CANCELED"] * name.endswith("carried out")


@pytest.mark.parametrize(("name", "error"), TROUBLES)
def test_a_cancellation_that_fails_is_no_proof_and_the_next_one_is(
    world: ZonalWorld, aws: Aws, impatient: Aws, name: str, error: type[PlatformError]
) -> None:
    fault, mark = injected(aws)
    with trouble(world, CANCEL, name), pytest.raises(error):
        ZoneShift(impatient).revert(fault, mark)
    assert bool(world.arc.active()) is not name.endswith("carried out")
    assert ZoneShift(aws).revert(fault, mark).holds
    assert world.arc.active() == []


def test_a_conflict_is_a_success_only_if_the_shift_is_over(world: ZonalWorld, aws: Aws) -> None:
    def expire_first(request: AwsRequest) -> HttpAnswer:
        world.arc.shifts[0]["status"] = "EXPIRED"
        return request.pass_on()

    fault, mark = injected(aws)
    with failing(world.server, CANCEL, "ConflictException", 409), pytest.raises(Refused):
        ZoneShift(aws).revert(fault, mark)
    with answering(world.server, CANCEL, expire_first):
        assert "had already ended" in ZoneShift(aws).revert(fault, mark).detail


@pytest.mark.parametrize("older", [0, 1], ids=["an empty list", "a list with a practice run that it replaced"])
def test_a_shift_that_no_list_shows_yet_is_cancelled(world: ZonalWorld, aws: Aws, older: int) -> None:
    kind = ZoneShift(aws)
    fault = prepared(aws)
    kind.inject(fault, mark_of(fault))
    listed = [{**world.arc.shifts[0], "zonalShiftId": "replaced", "comment": "practice"}] * older
    with answering(world.server, LIST, lambda request: write_answer(request, {"items": listed})):
        assert kind.revert(fault, mark_of(fault)).holds
    assert world.arc.active() == []


def test_a_shift_is_cancelled_although_no_list_can_be_read(world: ZonalWorld, aws: Aws) -> None:
    fault, mark = injected(aws)
    with failing(world.server, LIST, "InternalServerException", 500):
        with failing(world.server, MANAGED, "ResourceNotFoundException", 404), pytest.raises(PlatformError, match=LIST):
            ZoneShift(aws).revert(fault, mark)
        assert "left active" in ZoneShift(aws).revert(fault, mark_of(fault, run="run-2")).detail
        assert ZoneShift(aws).revert(fault, mark).detail.startswith("cancelled")
    assert world.arc.active() == []


def test_a_read_that_fails_before_the_start_is_a_refusal(world: ZonalWorld, aws: Aws) -> None:
    fault = prepared(aws)
    with (
        failing(world.server, LIST, "InternalServerException", 500),
        pytest.raises(Refused, match="no zonal shift was"),
    ):
        ZoneShift(aws).inject(fault, mark_of(fault))
    assert world.writes() == []


def test_a_balancer_that_is_deleted_during_the_search_hides_no_other(world: ZonalWorld, aws: Aws) -> None:
    def gone(request: AwsRequest) -> HttpAnswer:
        is_named = deleted in request.params.values()
        return write_error(request, AwsError("LoadBalancerNotFound", "it is gone")) if is_named else request.pass_on()

    world.balancers.make("old", {})
    deleted = prepared(aws, "old").target.id
    with answering(world.server, "elasticloadbalancing:DescribeTags", gone):
        assert [target.name for target in aws.find(Selector("load-balancer"))] == ["shop"]


# `simian check` and `simian conform`


def test_every_permission_but_the_cancellation_is_tried(world: ZonalWorld, aws: Aws) -> None:
    def lines() -> list[Any]:
        return list(aws.check([ZoneShift(aws)], [Selector("load-balancer"), Selector("eks-cluster")]))

    found = lines()
    assert all(line.holds for line in found)
    untried = {action for (action,) in ZoneShift.permissions} - {line.facts.get("granted") for line in found}
    assert untried == {CANCEL, "sts:GetCallerIdentity"}
    with failing(world.server, START), failing(world.server, "eks:DescribeCluster"):
        assert len([line for line in lines() if not line.holds]) == 2
    assert world.arc.shifts == []


def test_rules_report_groups_that_cannot_do_without_a_zone_or_leave_it(world: ZonalWorld) -> None:
    rules = {"rules": ["asg-zone-spread", "asg-zonal-shift"]}
    for name, tags, counts in (("even", {}, (1, 1, 0)), ("lopsided", OPTED_IN, (2, 1, 0))):
        world.scaling_groups.make(name, tags, counts)
        off = {"ZonalShiftEnabled": False}
        world.api("autoscaling").update_auto_scaling_group(
            AutoScalingGroupName=name, AvailabilityZoneImpairmentPolicy=off
        )
    run_aws(world, advice(world, "asg-zonal-shift", **rules))
    (finding,) = check(world, **rules)
    assert finding.target.name == "lopsided"
    assert finding.detail.startswith("2 of the group's 3 in-service instances are in eu-west-1a")
    assert {request.service for request in world.server.asked} == {"sts", "autoscaling"}
