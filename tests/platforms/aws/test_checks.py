"""`simian check` tests each required AWS permission with a dry run, and names any missing action."""

import pytest

from simian_army.core.model.entities import Selector
from simian_army.faults.aws.asg_suspend import AsgSuspend
from simian_army.faults.aws.instance_stop import InstanceStop
from simian_army.faults.aws.instance_terminate import InstanceTerminate
from tests.platforms.aws.stub import action_of, ec2, ec2_error, form_of, instance, reservations, serving
from tests.platforms.aws.world import HOME, NORTH, SOUTH, World, connected
from tests.stub_server import Reply, Request

ROLE = f"arn:aws:iam::{HOME}:role/starter"


@pytest.mark.slow
def test_each_permission_is_tried_and_nothing_is_changed(world: World) -> None:
    name = world.start({"Name": "till"})
    world.group("web", 1)
    before = world.instances()
    with world.connected(regions=(NORTH, SOUTH), scheduler_role=ROLE) as aws:
        kinds = [InstanceStop(aws), InstanceTerminate(aws), AsgSuspend(aws)]
        lines = list(aws.check(kinds, [Selector("instance", names=("till",)), Selector("asg")]))
    assert [line.detail for line in lines if not line.holds] == []
    text = "\n".join(line.detail for line in lines)
    actions = ("StopInstances", "StartInstances", "TerminateInstances", "CreateTags", "DeleteTags")
    for expected in (
        f"account {HOME}: authenticated as arn:aws:sts::{HOME}:",
        *(f"{HOME}/{region}: ec2:DescribeInstances" for region in (NORTH, SOUTH)),
        *(f"{HOME}/{NORTH}: ec2:{action} (dry run on {name})" for action in actions),
        f"{HOME}/{NORTH}: not tested (no dry-run check exists): autoscaling:",
        f"{HOME}/{SOUTH}: not tested (there is no instance to test with): autoscaling:",
        "scheduler:DeleteSchedule (tested on a nonexistent resource)",
        "iam:PassRole, kms:DescribeKey, scheduler:CreateSchedule",
    ):
        assert expected in text
    with world.connected() as aws:
        assert not [line for line in aws.check([InstanceStop(aws)]) if "chedule" in line.detail]
    assert set(world.writes()) <= {"DeleteSchedule"}
    assert world.instances() == before


def test_each_region_is_checked_by_itself_and_a_missing_permission_is_named() -> None:
    def answer(call: Request) -> Reply:
        if f"/{SOUTH}/" in call.headers["authorization"]:
            return ec2_error("OptInRequired", "You are not subscribed to this service", 401)
        if action_of(call) == "DescribeInstances":
            return reservations(instance("i-1"))
        if action_of(call) == "DeleteSchedule":
            assert call.path.startswith("/schedules/simian-shop-check")
            return Reply(403, {"Message": "no"}, {"x-amzn-ErrorType": "AccessDeniedException"})
        if action_of(call) == "StartInstances":
            return ec2_error("UnauthorizedOperation", status=403)
        # an endpoint that ignores DryRun stops the instance
        return ec2(action_of(call)) if action_of(call) == "StopInstances" else ec2_error("DryRunOperation", status=412)

    with serving(answer) as stub, connected(stub.url, regions=(SOUTH, NORTH), scheduler_role=ROLE) as aws:
        lines = [line.detail for line in aws.check([InstanceStop(aws)], ()) if not line.holds]
    south = [line for line in lines if f"{HOME}/{SOUTH}" in line]
    assert len([line for line in south if "the region is enabled in the account" in line]) == 5
    assert [line for line in lines if "ignored DryRun" in line and "ec2:StopInstances" in line]
    for action in ("ec2:StartInstances", "scheduler:DeleteSchedule"):
        assert [line for line in lines if f"add the action {action} to the IAM policy" in line]
    changes = [
        call for call in stub.requests if action_of(call).startswith(("Stop", "Start", "CreateTags", "DeleteTags"))
    ]
    assert {form_of(call).get("DryRun") for call in changes} == {"true"}
