"""`db-failover`: its refusals, its evidence of a failover, and the facts about databases and caches."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from simian_army.core.model.entities import Evidence, Fault, Selector
from simian_army.core.util.errors import Forbidden, Refused
from simian_army.embedded.aws import CloudServer
from simian_army.embedded.aws_additions.rds import Rds
from simian_army.faults.aws.db_failover.fault import DbFailover
from simian_army.platforms.aws.platform import Aws
from simian_army.safety.opt_in import consent
from tests.platforms.aws.cli import run_aws
from tests.platforms.aws.conformity import advice, findings
from tests.platforms.aws.databases import CACHE, CLUSTER, INSTANCE, SHARDS, make
from tests.platforms.aws.trouble import failing
from tests.platforms.aws.world import HOME, NORTH, World, connected, mark_of

pytestmark = pytest.mark.slow

ARN = f"arn:aws:rds:{NORTH}:{HOME}:cluster:orders"
WAITING = {"ParameterApplyStatus": "pending-reboot"}


@pytest.fixture(scope="module")
def aws(cloud: CloudServer) -> Iterator[Aws]:
    with connected(cloud.url) as connection:
        yield connection


def prepared(aws: Aws, sample: str, **params: Any) -> Fault:
    (target,) = aws.find(Selector("cache" if sample in (CACHE, SHARDS) else "database"))
    fault = Fault("db-failover", target, params)
    return replace(fault, undo=DbFailover(aws).prepare(fault))


def inject(aws: Aws, fault: Fault) -> None:
    DbFailover(aws).inject(fault, mark_of(fault))


def observe(aws: Aws, fault: Fault) -> Evidence:
    return DbFailover(aws).observe(fault)


def members(*tiers: int, writer: int = 1) -> list[dict[str, Any]]:
    return [
        {"DBInstanceIdentifier": f"orders-{number}", "IsClusterWriter": number == writer, "PromotionTier": tier}
        for number, tier in enumerate(tiers, 1)
    ]


@pytest.mark.parametrize(
    ("sample", "name", "fields", "reason"),
    [
        (CLUSTER, "orders", {"Status": "failing-over"}, "the cluster is failing-over; wait"),
        (CLUSTER, "orders-2", {"DBInstanceStatus": "creating"}, "orders-2 is creating; wait"),
        (CLUSTER, "orders", {"DBClusterMembers": members(1)}, "no reader"),
        (CLUSTER, "orders", {"EngineMode": "serverless", "DBClusterMembers": []}, "Serverless v1"),
        (CLUSTER, "orders", {"ReplicationSourceIdentifier": "arn:source"}, "read replica of arn:source"),
        (
            CLUSTER,
            "orders",
            {"GlobalClusterIdentifier": "world", "DBClusterMembers": members(1, 1, writer=0)},
            "0 writers.*primary cluster",
        ),
        (INSTANCE, "orders", {"MultiAZ": False}, "no standby"),
        (INSTANCE, "orders", {"DBInstanceStatus": "backing-up"}, "is backing-up; wait"),
        (INSTANCE, "orders", {"Engine": "custom-sqlserver-ee"}, "RDS Custom"),
        (INSTANCE, "orders", {"ReadReplicaSourceDBClusterIdentifier": "source"}, "read replica of source"),
        (CACHE, "orders", {"Status": "modifying"}, "the cache is modifying; wait"),
        (CACHE, "orders-002", {"CacheClusterStatus": "rebooting cluster nodes"}, "orders-002 is rebooting"),
        (CACHE, "orders", {"AutomaticFailover": "disabled"}, "automatic failover is disabled"),
        (CACHE, "orders", {"NodeGroups": [{"NodeGroupId": "0001", "Status": "available"}]}, "no replica"),
    ],
)
def test_what_cannot_fail_over_is_refused(
    world: World, aws: Aws, *, sample: str, name: str, fields: dict[str, Any], reason: str
) -> None:
    make(world, sample).show(name, **fields)
    with pytest.raises(Refused, match=reason):
        prepared(aws, sample, accept=["global", "maintenance", "other-class", "parameters"])


@pytest.mark.parametrize(
    ("sample", "name", "fields", "risk"),
    [
        (CLUSTER, "orders", {"GlobalClusterIdentifier": "world"}, "global"),
        (CLUSTER, "orders-2", {"DBInstanceClass": "db.t4g.medium"}, "other-class"),
        (CLUSTER, "orders-1", {"DBParameterGroups": [WAITING]}, "parameters"),
        (CLUSTER, "orders", {"PendingModifiedValues": {"EngineVersion": "17.1"}}, "maintenance"),
        (INSTANCE, "orders", {"DBParameterGroups": [WAITING]}, "parameters"),
        (CACHE, "orders", {"GlobalReplicationGroupInfo": {"GlobalReplicationGroupId": "world"}}, "global"),
        (CACHE, "orders-001", {"CacheParameterGroup": WAITING}, "parameters"),
        (CACHE, "orders-001", {"PendingModifiedValues": {"EngineVersion": "8.1"}}, "maintenance"),
    ],
)
def test_a_risk_is_refused_until_it_is_accepted_and_then_a_warning(
    world: World, aws: Aws, *, sample: str, name: str, fields: dict[str, Any], risk: str
) -> None:
    make(world, sample).show(name, **fields)
    with pytest.raises(Refused, match=rf"set `accept: \[{risk}\]") as refusal:
        prepared(aws, sample)
    assert DbFailover(aws).warnings(prepared(aws, sample, accept=[risk]))[0] in str(refusal.value)


def test_only_maintenance_of_its_own_that_has_a_date_counts(world: World, aws: Aws) -> None:
    make(world, CLUSTER)
    pending = world.server.addition(Rds).maintenance
    planned = {"CurrentApplyDate": datetime(2031, 3, 4, tzinfo=UTC)}
    pending |= {ARN: [{"Action": "os-upgrade"}], f"{ARN}2": [{"Action": "db-upgrade", **planned}]}
    assert prepared(aws, CLUSTER).undo
    pending[ARN.replace("cluster:orders", "db:orders-2")] = [{"Action": "system-update", **planned}]
    with pytest.raises(Refused, match=r"maintenance is pending \(system-update from 2031-03-04\)"):
        prepared(aws, CLUSTER)


def test_of_a_blue_green_deployment_only_the_successor_fails_over(world: World, aws: Aws) -> None:
    make(world, CLUSTER)
    deployments = world.server.addition(Rds).blue_green
    for side, status in (("Source", "AVAILABLE"), ("Target", "AVAILABLE"), ("Source", "SWITCHOVER_COMPLETED")):
        deployments[:] = [{"BlueGreenDeploymentName": "upgrade", side: ARN, "Status": status}]
        with pytest.raises(Refused, match="blue/green deployment upgrade"):
            prepared(aws, CLUSTER)
    deployments[:] = [{"BlueGreenDeploymentName": "upgrade", "Target": ARN, "Status": "SWITCHOVER_COMPLETED"}]
    assert prepared(aws, CLUSTER).undo


def test_a_small_reader_counts_only_if_it_would_take_over(world: World, aws: Aws) -> None:
    rds = make(world, CLUSTER, zones="abc")
    rds.show("orders", DBClusterMembers=members(1, 1, 15))
    rds.show("orders-3", DBInstanceClass="db.t4g.medium")
    assert prepared(aws, CLUSTER).undo
    with pytest.raises(Refused, match=r"orders-3 \(db.t4g.medium\) may take over"):
        prepared(aws, CLUSTER, to="orders-3")


@pytest.mark.parametrize("engine", ["aurora-mysql", "neptune", "docdb", "postgres"])
def test_the_named_reader_takes_over(world: World, aws: Aws, engine: str) -> None:
    rds = make(world, CLUSTER, zones="abc", engine=engine.replace("docdb", "neptune"))
    rds.show("orders", Engine=engine)
    inject(aws, fault := prepared(aws, CLUSTER, to="orders-3"))
    assert [observe(aws, fault).detail for _ in range(2)] == [
        "the writer is still orders-1, and the cluster is failing-over",
        "orders-3 has taken over from orders-1",
    ]


@pytest.mark.parametrize(
    ("sample", "more", "params", "reason"),
    [
        (CLUSTER, {}, {"to": "orders-1"}, "orders-1 is not a reader of this cluster; .* one of orders-2"),
        (CLUSTER, {"engine": "mysql"}, {"to": "orders-2"}, "AWS chooses the new writer"),
        (INSTANCE, {}, {"to": "standby"}, "remove the `to` parameter"),
        (CACHE, {}, {"to": "orders-002"}, "remove the `to` parameter"),
        (SHARDS, {}, {"shard": "0003"}, "shard 0003 does not exist; .* one of 0001, 0002"),
    ],
)
def test_a_parameter_that_does_not_fit_is_refused(
    world: World, aws: Aws, *, sample: str, more: dict[str, str], params: dict[str, str], reason: str
) -> None:
    make(world, sample, **more)
    with pytest.raises(Refused, match=reason):
        prepared(aws, sample, **params)


def test_an_instance_rests_after_a_failover_whose_events_prove_nothing_later(world: World, aws: Aws) -> None:
    rds = make(world, INSTANCE)
    rds.report("orders", "db-instance", "Multi-AZ instance failover completed.", timedelta(minutes=11))
    assert not observe(aws, prepared(aws, INSTANCE)).holds
    rds.report("orders", "db-instance", "Multi-AZ instance failover completed.", timedelta(minutes=9))
    with pytest.raises(Refused, match="less than 10 min ago"):
        prepared(aws, INSTANCE)


def test_the_event_of_an_instance_is_proof_before_its_new_zone_shows(world: World, aws: Aws) -> None:
    make(world, INSTANCE)
    inject(aws, fault := prepared(aws, INSTANCE))
    assert [(seen.holds, seen.detail) for seen in (observe(aws, fault) for _ in range(3))] == [
        (False, "the writer is still in eu-west-1a, and the instance is rebooting"),
        (True, "AWS reports that the standby has taken over from the previous writer (in eu-west-1a)"),
        (True, "the standby in eu-west-1b has taken over from the writer in eu-west-1a"),
    ]


def test_a_shard_is_followed_by_its_own_events_until_its_old_primary_is_replaced(world: World, aws: Aws) -> None:
    caches = make(world, SHARDS)
    inject(aws, fault := prepared(aws, SHARDS, shard="0002"))
    caches.is_paused = True
    other = "Failover from primary node orders-0001-001 to replica node orders-0001-002 completed"
    caches.report("orders", "replication-group", other)
    assert not observe(aws, fault).holds
    caches.advance()
    caches.report("orders-0001-001", "cache-cluster", "Finished recovery for cache nodes 0001")
    seen = observe(aws, fault)
    assert (seen.holds, seen.under_way) == (True, True)
    caches.advance()
    with pytest.raises(Refused, match="a failover is in progress"):
        prepared(aws, SHARDS)
    caches.advance()
    seen = observe(aws, fault)
    assert (seen.holds, seen.under_way) == (True, False)
    assert not observe(aws, prepared(aws, SHARDS, shard="0002")).holds


def test_the_test_failovers_of_a_day_are_limited(world: World, aws: Aws) -> None:
    caches = make(world, CACHE)
    for hours in (25, *range(2, 16)):
        caches.report("other", "replication-group", "Test Failover API called for node group 1", timedelta(hours=hours))
    fault = prepared(aws, CACHE)
    caches.failovers += ["in another region"] * 15
    with pytest.raises(Refused, match="APICallRateForCustomerExceeded.*15 test failovers in 24 h"):
        inject(aws, fault)
    caches.report("other", "replication-group", "Test Failover API called for node group 1")
    with pytest.raises(Refused, match="this region has had 15 test failovers in the last 24 h.*wait until"):
        prepared(aws, CACHE)


@pytest.mark.parametrize("sample", [CLUSTER, INSTANCE, CACHE, SHARDS])
def test_nothing_is_requested_once_another_failover_has_begun_or_ended(world: World, aws: Aws, sample: str) -> None:
    make(world, sample)
    ours = prepared(aws, sample)
    theirs = prepared(aws, sample)
    inject(aws, theirs)
    for _ in range(4):  # each try lets it go on by a step
        with pytest.raises(Refused, match="the target's state changed after the safety checks"):
            inject(aws, ours)
    assert len(world.writes()) == 1


def test_a_read_that_fails_before_the_request_is_a_refusal(world: World, aws: Aws) -> None:
    make(world, CLUSTER)
    fault = prepared(aws, CLUSTER)
    with (
        failing(world.server, "rds:DescribeEvents", "InternalFailure", 500),
        pytest.raises(Refused, match="failover was not started"),
    ):
        inject(aws, fault)


def test_a_cache_that_shows_no_tags_has_not_opted_in_and_hides_no_other(world: World, aws: Aws) -> None:
    make(world, CACHE, "carts")
    make(world, CACHE).show("orders", Status="modifying")
    verdicts = {each.name: consent("chaos", "db-failover", each, own=True) for each in aws.find(Selector("cache"))}
    assert (verdicts["carts"].allowed, verdicts["orders"].allowed) == (True, False)
    assert verdicts["orders"].reason == "AWS does not return tags while the cache's status is modifying"
    with failing(world.server, "elasticache:ListTagsForResource"), pytest.raises(Forbidden):
        aws.find(Selector("cache", names=("orders",)))


def test_a_database_is_in_the_zone_of_its_writer(world: World, aws: Aws) -> None:
    make(world, CLUSTER, "orders", zones="ab")
    make(world, CLUSTER, "stock", zones="ba")
    assert [each.name for each in aws.find(Selector("database", placement=(("zone", ("*b",)),)))] == ["stock"]


def test_only_the_permissions_of_the_selected_kinds_are_checked(world: World, aws: Aws) -> None:
    for kind, service, other in (("database", "rds", "elasticache"), ("cache", "elasticache", "rds")):
        rules = Selector("database", facts=("today",)) if kind == "cache" else Selector("asg")
        lines = list(aws.check([DbFailover(aws)], [Selector(kind), rules]))
        assert [line.detail for line in lines if not line.holds] == []
        assert f"{HOME}/{NORTH}: {service}:DescribeEvents" in [line.detail for line in lines]
        assert f"{other}:DescribeEvents" not in str(lines)
    assert world.writes() == []


def test_rules_report_what_would_make_a_failover_hurt(world: World) -> None:
    make(world, CLUSTER, "orders", zones="aa")
    make(world, CLUSTER, "stock").show("stock-2", DBParameterGroups=[WAITING])
    make(world, CLUSTER, "fine")
    make(world, CACHE, "carts")
    make(world, CACHE, "sessions").show("sessions", AutomaticFailover="disabled")
    assert findings(world) == {"database-zones": ["orders"], "database-parameters": ["stock"]}
    assert "elasticache" not in {request.service for request in world.server.asked}
    assert findings(world, rules=["cache-standby"]) == {"cache-standby": ["sessions"]}
    changed = run_aws(world, advice(world, "cache-standby", rules=["cache-standby"]))
    assert changed["ReplicationGroup"]["AutomaticFailover"] == "enabled"
