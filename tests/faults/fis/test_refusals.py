"""A template runs only if every resource that it could affect is known and opted in. `simian why` explains denials."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from simian_army.embedded.aws_additions.lists import ManagedResources
from simian_army.engine.decisions.advice import CommandBuilder, changes
from simian_army.faults.aws.fis import refusals
from simian_army.forecast.why import MonkeyAnswer, why
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.fis import template as fis
from simian_army.platforms.aws.fis.filters import may_choose
from simian_army.platforms.aws.fis.template import Filter, TemplateTarget
from simian_army.safety.myself import MyselfGuard
from simian_army.testing.aws_samples.experiment_templates import ALARM, arn, step
from tests.faults.fis.account import MINUTE, OPTED_IN, Account, Step, instance, pairs, stress, tagged
from tests.platforms.aws.cli import run_aws
from tests.platforms.aws.databases import CACHE, make
from tests.platforms.aws.trouble import failing
from tests.platforms.aws.world import HOME, NORTH, World
from tests.safety.scenes import denied, scene

AGENT = "i-0123456789abcdef0"
LAMBDA_MAY = '{"Statement": [{"Effect": "Allow", "Principal": {"Service": "lambda.amazonaws.com"}, "Action": "sts:*"}]}'
EMPTY_ZIP = b"PK\x05\x06" + bytes(18)
FAILOVER = {"simian-army/chaos.fis": "enabled", "simian-army/chaos.db-failover": "enabled"}


class Questions:
    """Asks one fleet about new templates. The tests of this file share it, and tell their resources apart by tags."""

    def __init__(self, account: Account, app: Any) -> None:
        self.account = account
        self.world = account.world
        self.app = app

    def answer(self, *steps: Step, **more: Any) -> MonkeyAnswer:
        (answer,) = why(self.app.engine.context, self.app.monkeys_by_name, self.account.template(*steps, **more))
        return answer

    def denial(self, *steps: Step, **more: Any) -> str:
        """Return why a template of these steps is denied; empty if it is allowed."""
        verdicts = self.answer(*steps, **more).decisions
        return "; ".join(f"{verdict.guard}: {verdict.reason}" for verdict in verdicts if not verdict.allowed)

    def remedy(self, *steps: Step) -> str:
        """Return what `simian why` says would give the consent that is missing."""
        answer = self.answer(*steps)
        assert answer.target
        (change,) = changes(answer.target, [v for v in answer.decisions if v.guard == "blast-radius"], CommandBuilder())
        return change.change


@pytest.fixture(scope="module")
def ask(world: World, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Questions]:
    account = Account(world, tmp_path_factory.mktemp("fleet"))
    account.group("web")
    with account.app() as app:
        yield Questions(account, app)


def cut(app: str, mode: str = "ALL", **parameters: str) -> Step:
    action, target = tagged("network:disrupt-connectivity", fis.SUBNET, app, mode, scope="all", **MINUTE)
    return action, {**target, "parameters": parameters}


def changed(base: Step, action: dict[str, Any] | None = None, **target: Any) -> Step:
    return {**base[0], **(action or {})}, {**base[1], **target}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("steps", "more", "reason"),
    [
        (
            [changed(stress("web"), resourceTags={"app": "web"})],
            {},
            "add simian-army/chaos=enabled to its resourceTags",
        ),
        ([stress("web")], {"stopConditions": [{"source": "none"}]}, "no stop condition"),
        ([stress("web")], {"experimentOptions": {"accountTargeting": "multi-account"}}, "multi-account"),
        ([tagged("eks:pod-delete", "aws:eks:pod", "web")], {}, "aws:eks:pod, so its opt-in status cannot be checked"),
        ([tagged("fis:inject-api-internal-error", fis.ROLE, "web")], {}, "list the roles in resourceArns"),
        ([({"actionId": "aws:ssm:start-automation-execution"}, {})], {}, "has no target"),
        ([({"actionId": "aws:fis:wait", "parameters": MINUTE}, {})], {}, "only wait and alarm-check actions"),
        ([stress("web", seconds=600)], {}, "could keep running after the experiment"),
        ([stress("nobody")], {}, "target a selects no resources (0 matched, and the selection mode is ALL)"),
        ([stress("web", "PERCENT(30)")], {}, "no resources (3 matched, and the selection mode is PERCENT(30))"),
        (
            [step("ec2:reboot-instances", fis.INSTANCE, instance(AGENT))],
            {},
            "but no such aws:ec2:instance exists",
        ),
        ([step("ec2:reboot-instances", fis.INSTANCE, instance(AGENT).replace("west", "north"))], {}, "which is not in"),
        ([tagged("ebs:pause-volume-io", fis.VOLUME, "web", duration="soon")], {}, "cannot parse"),
        ([changed(stress("web"), {"startAfter": ["a"]})], {}, "cannot parse"),
        (
            [stress("web")],
            {"stopConditions": [{"source": "aws:cloudwatch:alarm", "value": arn("cloudwatch", "alarm:deleted")}]},
            "alarm deleted, used as a stop condition, does not exist",
        ),
    ],
)
def test_what_is_wrong_with_the_template(ask: Questions, steps: list[Step], more: dict[str, Any], reason: str) -> None:
    assert reason in ask.denial(*steps, **more)


@pytest.mark.slow
def test_the_longest_chain_of_actions_must_fit_into_the_hold(ask: Questions) -> None:
    wait = {"actionId": "aws:fis:wait", "parameters": {"duration": "PT4M30S"}}, {}
    assert ask.denial(wait, stress("web")) == ""
    after = changed(stress("web"), {"startAfter": ["a"]})
    assert "the template's actions take 5 min 30 s, but `hold` is 5 min" in ask.denial(wait, after)


@pytest.mark.slow
def test_a_template_that_skips_empty_targets_may_have_some(ask: Questions) -> None:
    skip = {"experimentOptions": {"emptyTargetResolutionMode": "skip"}}
    assert ask.denial(stress("web"), stress("nobody"), **skip) == ""
    assert "selects no resources" in ask.denial(stress("nobody"), **skip)


@pytest.mark.slow
@pytest.mark.parametrize("state", ["ALARM", "INSUFFICIENT_DATA"])
def test_engaged_lever_and_alarm_that_is_not_ok(ask: Questions, monkeypatch: pytest.MonkeyPatch, state: str) -> None:
    template = ask.account.template(stress("web"))
    monkeypatch.setattr(ask.account.fis, "lever", "engaged")
    set_state = ask.world.api("cloudwatch").set_alarm_state
    set_state(AlarmName=ALARM, StateValue=state, StateReason="errors")
    (answer,) = why(ask.app.engine.context, ask.app.monkeys_by_name, template)
    set_state(AlarmName=ALARM, StateValue="OK", StateReason="over")
    assert "the FIS safety lever is engaged (state set by the test suite)" in answer.decisions[0].reason
    assert f"shop-errors is in state {state}" in answer.decisions[0].reason


@pytest.mark.slow
def test_an_experiment_of_the_same_template_must_have_ended(ask: Questions) -> None:
    template = ask.account.template(stress("web"))
    ask.world.api("fis").start_experiment(experimentTemplateId=template)
    (answer,) = why(ask.app.engine.context, ask.app.monkeys_by_name, template)
    assert "is pending: wait until that experiment ends" in answer.decisions[0].reason


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tag", "reason"),
    [
        ("simian-army/opt-out", "blast-radius: the fault also affects 2 other targets, 1 of which did not opt in"),
        ("eks:cluster-name", "a Kubernetes node"),
        ("simian-army/held", "already has an active fault"),
    ],
)
def test_one_candidate_is_enough_to_refuse_although_fis_might_choose_another(
    ask: Questions, tag: str, reason: str
) -> None:
    ask.world.start({**OPTED_IN, "app": tag})
    ask.world.start({**OPTED_IN, "app": tag, tag: "true"})
    assert reason in ask.denial(stress(tag, "COUNT(1)"))


@pytest.mark.slow
def test_terminated_candidate_needs_a_state_filter(ask: Questions) -> None:
    dead, _ = (ask.world.start({**OPTED_IN, "app": "scaled-in"}) for _ in range(2))
    ask.world.api("ec2").terminate_instances(InstanceIds=[dead])
    denial = ask.denial(stress("scaled-in", "COUNT(1)"))
    assert (dead in denial, "State.Name" in denial) == (True, True)
    running = [{"path": "State.Name", "values": ["running"]}]
    assert ask.denial(changed(stress("scaled-in", "COUNT(1)"), filters=running)) == ""


@pytest.mark.slow
def test_managed_instance_that_ec2_hides_can_opt_out(ask: Questions) -> None:
    ec2 = ask.world.api("ec2")
    subnet = ask.account.subnet("auto")
    node = ask.world.start({**OPTED_IN, "app": "auto", "simian-army/opt-out": "true"}, SubnetId=subnet)
    in_subnet = [{"Name": "subnet-id", "Values": [subnet]}]
    (interface,) = ec2.describe_network_interfaces(Filters=in_subnet)["NetworkInterfaces"]
    (volume,) = ec2.describe_volumes(Filters=[{"Name": "attachment.instance-id", "Values": [node]}])["Volumes"]
    ask.world.tag(volume["VolumeId"], {**OPTED_IN, "app": "auto"})
    ask.world.server.addition(ManagedResources).hidden |= {node, interface["NetworkInterfaceId"], volume["VolumeId"]}
    assert ec2.describe_network_interfaces(Filters=in_subnet)["NetworkInterfaces"] == []
    for action in (cut("auto"), stress("auto"), tagged("ebs:pause-volume-io", fis.VOLUME, "auto", **MINUTE)):
        assert f"{node}: simian-army/opt-out=true" in ask.denial(action)
    ask.world.server.addition(ManagedResources).hidden.clear()


@pytest.mark.slow
def test_too_many_candidates(ask: Questions, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(refusals, "MOST_CANDIDATES", 2)
    assert "the template matches 3 resources, but the limit is 2" in ask.denial(stress("web"))


@pytest.mark.slow
def test_the_quorum_counts_what_fis_may_stop_and_not_what_it_only_burdens(ask: Questions) -> None:
    ask.account.group("api", 1)
    assert ask.denial(tagged("ec2:reboot-instances", fis.INSTANCE, "web", "COUNT(1)"), stress("api")) == ""
    assert ask.denial(tagged("ec2:reboot-instances", fis.INSTANCE, "web", "PERCENT(50)")) == ""
    twice = [tagged("ec2:reboot-instances", fis.INSTANCE, "web", "COUNT(1)")] * 2
    assert "this fault would stop 2 of 3 instances" in ask.denial(*twice)
    assert "quorum: 3 of 3 instances" in ask.denial(tagged("ec2:reboot-instances", fis.INSTANCE, "web"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("action", "parameters", "reason"),
    [
        ("ec2:terminate-instances", {}, "terminates instances"),
        ("ec2:stop-instances", {}, "leaves instances stopped"),
        ("ec2:stop-instances", {"startInstancesAfterDuration": "PT1M"}, "its Auto Scaling group would then terminate"),
        ("ec2:melt-instances", {}, "is not a known action, so it may be irreversible"),
        (
            "ssm:send-command",
            {"documentArn": arn("ssm", "document/AWSFIS-Run-CPU-Stress")},
            "runs an SSM document that",
        ),
    ],
)
def test_what_cannot_be_undone(ask: Questions, action: str, parameters: dict[str, str], reason: str) -> None:
    denial = ask.denial(tagged(action, fis.INSTANCE, "web", "COUNT(1)", **parameters))
    assert denial.startswith("irreversible: ")
    assert reason in denial


@pytest.mark.slow
def test_a_stop_with_a_start_is_undone_unless_something_is_lost(ask: Questions) -> None:
    def stop(**how: str) -> str:
        named = instance(ask.world.start(OPTED_IN, **how))
        return ask.denial(step("ec2:stop-instances", fis.INSTANCE, named, startInstancesAfterDuration="PT1M"))

    private = ask.account.subnet("private")
    assert stop(SubnetId=private) == ""
    assert "which would erase its instance store" in stop(SubnetId=private, InstanceType="c5d.large")


@pytest.mark.slow
def test_spot_instances_are_interrupted_if_the_configuration_allows_it(ask: Questions, tmp_path: Path) -> None:
    ask.world.start({**OPTED_IN, "app": "spot"}, InstanceMarketOptions={"MarketType": "spot"})
    ask.world.start({**OPTED_IN, "app": "spot", "simian-army/opt-out": "true"})  # no spot instance, so no candidate
    interrupt = tagged("ec2:send-spot-instance-interruptions", fis.SPOT, "spot", durationBeforeInterruption="PT2M")
    assert ask.denial(interrupt).startswith("irreversible: ")
    with Account(ask.world, tmp_path).app(safety="{allow_irreversible: [fis]}") as app:
        answer = Questions(ask.account, app).answer(interrupt)
    assert answer.allowed
    assert answer.warnings == (
        "action a (aws:ec2:send-spot-instance-interruptions) terminates or stops Spot Instances",
    )


@pytest.mark.slow
def test_a_lost_subnet_needs_the_consent_of_all_that_is_in_it(ask: Questions) -> None:
    subnet = ask.account.subnet("lost")
    ask.world.start({}, SubnetId=ask.account.subnet("lost", "b"))
    zone_a = cut("lost", availabilityZoneIdentifier=f"{NORTH}a")
    name = ask.world.start({"simian-army/group": "tills"}, SubnetId=subnet)
    assert f"instance 123456789012/{NORTH}/{name}: no simian-army/chaos tag" in ask.denial(zone_a)
    run_aws(ask.world, ask.remedy(zone_a))
    assert "the group has no other instance (safety.quorum.spare_lone)" in ask.denial(zone_a)
    ask.world.tag(name, {"simian-army/group": ""})
    assert ask.denial(zone_a) == ""
    assert "1 of which did not opt in" in ask.denial(cut("lost", "COUNT(1)"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("about", "tags", "reason"),
    [
        ({"InterfaceType": "lambda"}, {}, "no simian-army/chaos tag on the network-interface"),
        ({"InterfaceType": "lambda"}, OPTED_IN, ""),
        ({"InterfaceType": "nat_gateway"}, OPTED_IN, "traffic for other subnets"),
        ({"RequesterId": "amazon-rds"}, OPTED_IN, "has not opted in to failovers"),
        ({"Attachment": {"InstanceId": AGENT}}, OPTED_IN, "no simian-army/chaos tag on the instance"),
        ({"Status": "available"}, {}, ""),
    ],
)
def test_other_interfaces_in_a_subnet(
    ask: Questions, monkeypatch: pytest.MonkeyPatch, about: dict[str, Any], tags: dict[str, str], reason: str
) -> None:
    subnet = ask.account.subnet("")
    interface = {"NetworkInterfaceId": "eni-1", "SubnetId": subnet, "Status": "in-use", "TagSet": pairs(tags), **about}
    monkeypatch.setattr(*answering_interfaces([interface]))
    denial = ask.denial(step("network:disrupt-connectivity", fis.SUBNET, arn("ec2", f"subnet/{subnet}"), **MINUTE))
    assert reason in denial
    assert bool(denial) is bool(reason)


def answering_interfaces(interfaces: list[Any]) -> tuple[type, str, Callable[..., Any]]:
    """Return the patch with which subnets have these interfaces: moto makes none for other services."""
    each = RegionClient.each

    def answer(client: RegionClient, service: str, operation: str, key: str, **params: Any) -> list[Any]:
        return interfaces if key == "NetworkInterfaces" else each(client, service, operation, key, **params)

    return RegionClient, "each", answer


@pytest.mark.slow
def test_a_paused_volume_needs_the_consent_of_its_instance_and_spares_the_agent(
    ask: Questions, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    name = ask.world.start({})
    ec2 = ask.world.api("ec2")
    (volume,) = ec2.describe_volumes(Filters=[{"Name": "attachment.instance-id", "Values": [name]}])["Volumes"]
    ask.world.tag(volume["VolumeId"], {**OPTED_IN, "app": "disk"})
    pause = tagged("ebs:pause-volume-io", fis.VOLUME, "disk", **MINUTE)
    assert f"{name}: no simian-army/chaos tag" in ask.denial(pause)
    ask.world.tag(name, OPTED_IN)
    assert ask.denial(pause) == ""
    monkeypatch.setenv("SIMIAN_INSTANCE", name)
    with Account(ask.world, tmp_path).app() as app:
        assert "the agent runs on instance " in Questions(ask.account, app).denial(pause)


@pytest.mark.slow
def test_api_errors_need_the_consent_of_the_role(ask: Questions) -> None:
    def errors(role: str) -> Step:
        return step("fis:inject-api-throttle-error", fis.ROLE, arn("iam", f"role/{role}"), **MINUTE)

    ask.world.api("iam").create_role(RoleName="worker", AssumeRolePolicyDocument="{}")
    assert (
        ask.remedy(errors("worker")) == "aws iam tag-role --role-name worker --tags Key=simian-army/chaos,Value=enabled"
    )
    ask.world.api("iam").tag_role(RoleName="worker", Tags=pairs(OPTED_IN))
    assert ask.denial(errors("worker")) == ""
    assert "service-linked role" in ask.denial(errors("aws-service-role/ec2.amazonaws.com/worker"))
    assert "but no such aws:iam:role exists" in ask.denial(errors("nobody"))


@pytest.mark.slow
def test_the_agents_own_role_gets_no_errors(ask: Questions, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    role = ask.world.api("iam").create_role(RoleName="agent", AssumeRolePolicyDocument="{}", Tags=pairs(OPTED_IN))
    keys = ask.world.api("sts").assume_role(RoleArn=role["Role"]["Arn"], RoleSessionName="agent")["Credentials"]
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", keys["AccessKeyId"])
    errors = step("fis:inject-api-throttle-error", fis.ROLE, role["Role"]["Arn"], **MINUTE)
    with Account(ask.world, tmp_path).app() as app:
        assert "the agent's own role" in Questions(ask.account, app).denial(errors)


@pytest.mark.slow
def test_functions_are_checked_by_their_tags(ask: Questions) -> None:
    role = ask.world.api("iam").create_role(RoleName="function", AssumeRolePolicyDocument=LAMBDA_MAY)["Role"]["Arn"]
    made = ask.world.api("lambda").create_function(
        FunctionName="pay", Role=role, Code={"ZipFile": EMPTY_ZIP}, Runtime="python3.12", Tags={"app": "pay"}
    )
    by_arn = step("lambda:invocation-add-delay", fis.FUNCTION, made["FunctionArn"], **MINUTE)
    assert f"function 123456789012/{NORTH}/pay: no simian-army/chaos tag" in ask.denial(by_arn)
    assert f"--resource-arn-list {made['FunctionArn']} --tags simian-army/chaos=enabled" in ask.remedy(by_arn)
    ask.world.api("lambda").tag_resource(Resource=made["FunctionArn"], Tags=OPTED_IN)
    assert ask.denial(by_arn, tagged("lambda:invocation-error", fis.FUNCTION, "pay", **MINUTE)) == ""
    with failing(ask.world.server, "tagging:GetResources"):
        assert "add the action tag:GetResources to the IAM policy" in ask.denial(by_arn)


@pytest.mark.slow
def test_launch_errors_need_the_consent_of_the_group(ask: Questions) -> None:
    assert ask.denial(tagged("ec2:asg-insufficient-instance-capacity-error", fis.GROUP, "web", **MINUTE)) == ""


@pytest.mark.slow
def test_a_template_cannot_get_around_the_opt_in_to_failovers(ask: Questions) -> None:
    rds = ask.world.api("rds")
    about = {"DBClusterIdentifier": "orders", "Engine": "aurora-postgresql"}
    rds.create_db_cluster(**about, MasterUsername="admin", MasterUserPassword="not a secret", Tags=pairs(OPTED_IN))
    rds.create_db_instance(**about, DBInstanceIdentifier="one", DBInstanceClass="db.r6g.large", Tags=pairs(FAILOVER))
    rds.create_db_instance(**about, DBInstanceIdentifier="two", DBInstanceClass="db.r6g.large")
    failover = step("rds:failover-db-cluster", fis.DB_CLUSTER, arn("rds", "cluster:orders"))
    reboot = step("rds:reboot-db-instances", fis.DB, arn("rds", "db:one"), forceFailover="true")
    make(ask.world, CACHE, "x", OPTED_IN)
    cache = step("elasticache:replicationgroup-interrupt-az-power", fis.CACHE, arn("elasticache", "replicationgroup:x"))
    assert "opted in to failovers: the owner must tag it with simian-army/chaos.db-failover" in ask.denial(failover)
    assert "the owner must tag its cluster" in ask.denial(reboot)
    assert "has not opted in to failovers" in ask.denial(cache)
    rds.add_tags_to_resource(ResourceName=arn("rds", "cluster:orders"), Tags=pairs(FAILOVER))
    assert ask.denial(failover) == ""
    assert "matches members of a DB cluster (one)" in ask.denial(reboot)
    rds.add_tags_to_resource(ResourceName=arn("rds", "db:one"), Tags=pairs({"simian-army/opt-out": "true"}))
    assert "one: simian-army/opt-out=true" in ask.denial(failover)


@pytest.mark.slow
@pytest.mark.parametrize("host", ["cluster", "instance"])
def test_a_template_spares_the_database_of_the_ledger(ask: Questions, host: str) -> None:
    rds = ask.world.api("rds")
    name = f"ledger-by-{host}"
    about = {"DBClusterIdentifier": name, "Engine": "aurora-postgresql"}
    cluster = rds.create_db_cluster(**about, MasterUsername="admin", MasterUserPassword="not a secret")["DBCluster"]
    member = rds.create_db_instance(**about, DBInstanceIdentifier=name, DBInstanceClass="db.r6g.large")["DBInstance"]
    hosts = {"cluster": cluster["Endpoint"], "instance": member["Endpoint"]["Address"]}
    guard = MyselfGuard(ledger_hosts=frozenset({hosts[host].lower()}))
    for resource_type, resource in ((fis.DB_CLUSTER, cluster["DBClusterArn"]), (fis.DB, member["DBInstanceArn"])):
        template = fis.Template(targets={"a": TemplateTarget(resource_type, (resource,))})
        reach = ask.app.platforms["aws"].find(template.reach(f"{HOME}/{NORTH}"))
        assert denied(guard(scene(blast_radius=reach))).endswith("hosts the agent's own ledger database")


@pytest.mark.parametrize(
    ("path", "value", "stays"),
    [
        ("State.Name", "running", True),
        ("State.Name", "stopped", False),
        ("Groups.Name", "b", True),
        ("Groups.Name", "c", False),
        ("EbsOptimized", "true", True),
        ("State.Name", "stop*", True),
        ("Unknown.Path", "x", True),
    ],
)
def test_a_filter_drops_a_resource_only_if_it_surely_does_not_match(path: str, value: str, stays: bool) -> None:
    described = {"State": {"Name": "running"}, "Groups": [{"Name": "a"}, {"Name": "b"}], "EbsOptimized": True}
    assert may_choose(TemplateTarget(fis.INSTANCE, filters=(Filter(path, (value,)),)), "", {}, described) is stays


@pytest.mark.slow
def test_template_may_select_by_the_opt_in_with_a_colon(ask: Questions) -> None:
    tags = {"simian-army:chaos": "enabled", "team": "colons"}
    name = ask.world.start(tags)
    reboot = changed(step("ec2:reboot-instances", fis.INSTANCE), resourceArns=[], resourceTags=tags)
    assert ask.denial(reboot) == ""

    ask.world.tag(name, {"simian-army/chaos": "disabled"})  # FIS would still select it
    assert ask.denial(reboot).startswith("blast-radius")

    unbounded = changed(stress("web"), resourceTags={"app": "web"})
    assert "add simian-army:chaos=enabled to its resourceTags" in ask.denial(reboot, unbounded)
