"""`simian iam` prints exactly the AWS permissions that a configuration needs."""

import json
from fnmatch import fnmatchcase
from pathlib import Path

import pytest
from botocore import xform_name
from botocore.session import Session

from simian_army.core.plugins.discovery import installed
from simian_army.platforms.aws.policy import ACTS_ON, MAX_SIZE, size_of
from simian_army.platforms.aws.request import operation_of
from tests.platforms.aws.world import AWAY, HOME, NORTH, World
from tools.command import run_simian

NO_RESOURCES = ("ssm:CancelCommand",)  # IAM defines no resource type for it
FAULTS = [name for name, plugin in installed("fault").items() if plugin.options.platform == "aws"]
ONE = f'regions: [{NORTH}], accounts: ["{HOME}"]'
ARC = ("arc-zonal-shift:StartZonalShift", "arc-zonal-shift:CancelZonalShift")
"""IAM does not know groups and clusters as their resources."""
ROLE = "arn:aws:iam::{account}:role/"


def monkey(fault: str, more: str = "") -> str:
    return f"  - {{name: {fault}, use: chaos, on: aws, schedule: {{every: 1d}}, with: {{fault: {fault}{more}}}}}\n"


def configure(folder: Path, monkeys: str, aws: str = ONE, more: str = "") -> None:
    head = f"fleet: shop\nkey: {'k' * 32}\nplatforms: {{aws: {{{aws}}}}}\n"
    (folder / "simian.yaml").write_text(f"{head}{more}\nmonkeys:\n{monkeys}")


def allowed(folder: Path, *options: str) -> dict[str, dict]:
    """Return the statement for each action."""
    done = run_simian("iam", *options, cwd=folder)
    assert done.returncode == 0, done.stderr
    return {action: each for each in json.loads(done.stdout)["Statement"] for action in each["Action"]}


def test_a_fault_gets_its_changes_on_its_resources_and_reads_in_its_regions(tmp_path: Path) -> None:
    configure(tmp_path, monkey("instance-terminate"))
    policy = allowed(tmp_path)
    assert sorted(policy) == [
        "autoscaling:DescribeAutoScalingGroups",
        "autoscaling:DescribeInstanceRefreshes",
        "autoscaling:DescribeScalingActivities",
        "autoscaling:TerminateInstanceInAutoScalingGroup",
        "ec2:DescribeInstanceAttribute",
        "ec2:DescribeInstances",
        "ec2:TerminateInstances",
        "ecs:DescribeContainerInstances",
        "ecs:ListClusters",
        "ecs:ListContainerInstances",
        "elasticloadbalancing:DescribeTargetHealth",
    ]
    assert policy["ec2:TerminateInstances"]["Resource"] == [f"arn:aws:ec2:{NORTH}:{HOME}:instance/*"]
    assert policy["ec2:DescribeInstances"]["Condition"] == {"StringEquals": {"aws:RequestedRegion": [NORTH]}}


def test_starting_an_instance_is_allowed_on_its_licence_too(tmp_path: Path) -> None:
    configure(tmp_path, monkey("instance-stop"))
    licence = f"arn:aws:license-manager:{NORTH}:{AWAY}:license-configuration:lic-0123"
    assert any(fnmatchcase(licence, arn) for arn in allowed(tmp_path)["ec2:StartInstances"]["Resource"])


def test_it_may_write_its_marks_and_cannot_opt_anything_in(tmp_path: Path) -> None:
    configure(tmp_path, monkey("asg-suspend"))
    keys = allowed(tmp_path)["autoscaling:CreateOrUpdateTags"]["Condition"]["ForAllValues:StringLike"]["aws:TagKeys"]
    tags = ("held", "fault.shop.1", "fault.other.1", "chaos", "opt-out")
    assert [tag for tag in tags if any(fnmatchcase(f"simian-army/{tag}", key) for key in keys)] == list(tags[:2])


def test_caches_are_allowed_only_where_a_monkey_selects_them(tmp_path: Path) -> None:
    report = "  - {name: report, use: conformity, on: aws, schedule: {every: 1d}}\n"
    configure(tmp_path, monkey("db-failover") + monkey("task-stop") + report)
    policy = allowed(tmp_path)
    assert {"rds:FailoverDBCluster", "ecs:ListServices"} <= {*policy}
    assert [action for action in policy if action.startswith("elasticache:")] == []
    configure(tmp_path, monkey("db-failover").replace("with:", "select: {kinds: [cache]}, with:"))
    assert [action for action in allowed(tmp_path) if "Failover" in action] == ["elasticache:TestFailover"]


def test_each_identity_has_a_policy_of_its_own(tmp_path: Path) -> None:
    aws = f'regions: [cn-north-1], accounts: ["{HOME}", "{AWAY}"], role: "{ROLE}a", scheduler_role: "{ROLE}b"'
    probes = "safety: {probes: [{cloudwatch: shop}, {prometheus: 'https://a', query: up, min: 1, sigv4: eu-west-2}]}"
    configure(tmp_path, monkey("instance-stop", ", params: {accept: [customer-key]}"), aws, probes)
    role = allowed(tmp_path)
    agent = allowed(tmp_path, "--for", "agent")
    assert {"cloudwatch:DescribeAlarms", "scheduler:CreateSchedule", "kms:CreateGrant"} <= {*role}
    assert role["iam:PassRole"]["Resource"] == ["arn:aws:iam::*:role/b"]
    assert role["ec2:StopInstances"]["Resource"] == ["arn:aws-cn:ec2:cn-north-1:*:instance/*"]
    assert agent["sts:AssumeRole"]["Resource"] == [f"{ROLE}a".format(account=each) for each in (HOME, AWAY)]
    assert sorted(agent) == ["aps:QueryMetrics", "sts:AssumeRole"]
    assert sorted(allowed(tmp_path, "--for", "scheduler-role")) == ["ec2:StartInstances", "kms:CreateGrant"]
    assert "Add `--for agent`" in run_simian("iam", cwd=tmp_path).stderr


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ("--for role", "--for 'role': this configuration only has policies for agent"),
        ("--fault pod-evict", "--fault pod-evict: this fault runs on kubernetes"),
        ("--fault instance-stp", "did you mean instance-stop?"),
    ],
)
def test_a_wrong_option_prints_no_policy(tmp_path: Path, options: str, error: str) -> None:
    configure(tmp_path, monkey("asg-suspend"))
    done = run_simian("iam", *options.split(), cwd=tmp_path)
    assert (done.returncode, done.stdout, error in done.stderr) == (2, "", True), done.stderr


def test_every_action_exists_and_no_change_is_allowed_on_everything(tmp_path: Path) -> None:
    configure(tmp_path, monkey("asg-suspend"), f'{ONE}, scheduler_role: "{ROLE}b"')
    policy = allowed(tmp_path, *(word for fault in FAULTS for word in ("--fault", fault)))
    for action in policy.keys() - {"iam:PassRole", *ARC}:
        service, operation = operation_of(action)
        assert operation in Session().get_service_model(service).operation_names
        assert action in (*ACTS_ON, *NO_RESOURCES) or xform_name(operation).startswith(("describe", "get", "list")), (
            action
        )


def test_failover_may_name_its_reader(tmp_path: Path) -> None:
    configure(tmp_path, monkey("db-failover", ", params: {to: orders-2}"))
    assert f"arn:aws:rds:{NORTH}:{HOME}:db:*" in allowed(tmp_path)["rds:FailoverDBCluster"]["Resource"]


@pytest.mark.parametrize(("count", "fits"), [(3, True), (30, False)])
def test_policy_fits_the_size_limit_or_warns(tmp_path: Path, count: int, fits: bool) -> None:
    regions = [f"eu-west-{n + 1}" for n in range(count)]
    accounts = [f"{n + 1:012}" for n in range(50)]
    aws = f'regions: {regions}, accounts: {accounts}, role: "{ROLE}a", scheduler_role: "{ROLE}b"'
    configure(tmp_path, monkey("asg-suspend"), aws)
    done = run_simian("iam", *(word for fault in FAULTS for word in ("--fault", fault)), cwd=tmp_path)
    policy = json.loads(done.stdout)
    assert (size_of(policy) <= MAX_SIZE, str(MAX_SIZE) not in done.stderr) == (fits, fits)
    for statement in policy["Statement"]:
        if not statement["Action"][0].startswith("iam:"):
            assert statement["Condition"]["StringEquals"]["aws:RequestedRegion"] == regions


@pytest.mark.slow
def test_check_and_conform_ask_for_nothing_else(tmp_path: Path, world: World) -> None:
    world.start({"simian-army/chaos": "enabled"})
    report = "  - {name: report, use: conformity, on: aws, schedule: {every: 1d}}\n"
    configure(tmp_path, monkey("instance-stop") + report, f'{ONE}, endpoint: "{world.server.url}"')
    for command in ("check", "conform", "plan", "once instance-stop"):
        run_simian(*command.split(), cwd=tmp_path)
    asked = {f"{request.service}:{request.action}" for request in world.server.asked}
    assert "rds:DescribeDBClusters" in asked
    assert asked - {"sts:GetCallerIdentity"} <= {*allowed(tmp_path)}
