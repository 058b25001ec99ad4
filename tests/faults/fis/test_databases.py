"""Experiments on databases and caches get the refusals and the recovery checks of `db-failover`."""

from contextlib import nullcontext

import pytest

from simian_army.embedded.aws_additions.rds import Rds
from simian_army.platforms.aws.fis import template as fis
from simian_army.testing.aws_samples.experiment_templates import arn, step
from tests.faults.fis.account import MINUTE, Account, result
from tests.platforms.aws.databases import CACHE, CLUSTER, INSTANCE, OPT_IN, make
from tests.platforms.aws.trouble import failing
from tests.stories.shop import denials, phases

pytestmark = pytest.mark.slow

TAGS = {**OPT_IN, "simian-army/chaos.fis": "enabled"}
POWER = "elasticache:replicationgroup-interrupt-az-power"
STEPS = {
    CLUSTER: step("rds:failover-db-cluster", fis.DB_CLUSTER, arn("rds", "cluster:orders")),
    INSTANCE: step("rds:reboot-db-instances", fis.DB, arn("rds", "db:orders"), forceFailover="true"),
    CACHE: step(POWER, fis.CACHE, arn("elasticache", "replicationgroup:orders"), **MINUTE),
}


@pytest.mark.parametrize(
    ("sample", "fields", "guard"),
    [
        (INSTANCE, {"MultiAZ": False}, "quorum"),
        (CLUSTER, {"GlobalClusterIdentifier": "world"}, "fis"),
        (CACHE, {"Status": "modifying"}, "quorum"),
        (CACHE, {"AutomaticFailover": "disabled"}, "fis"),
    ],
)
def test_refused_like_db_failover(account: Account, sample: str, fields: dict, guard: str) -> None:
    make(account.world, sample, tags=TAGS).show("orders", **fields)
    account.template(STEPS[sample])
    with account.app() as app:
        assert guard in denials(account.run(app))
    assert account.fis.experiments == {}


def test_reboot_must_force_a_failover(account: Account) -> None:
    make(account.world, INSTANCE, tags=TAGS)
    account.template(step("rds:reboot-db-instances", fis.DB, arn("rds", "db:orders")))
    with account.app() as app:
        assert "forceFailover" in str(denials(account.run(app)))


@pytest.mark.parametrize("sample", [CLUSTER, INSTANCE])
def test_passes_only_after_the_failover(account: Account, sample: str) -> None:
    make(account.world, sample, tags=TAGS)
    account.template(STEPS[sample])
    with account.app() as app:
        account.run(app)
        account.fis.end(account.experiment, "completed")
        account.wait(app)
        assert app.fault_holder.active.held()
        if sample == CLUSTER:
            account.world.api("rds").failover_db_cluster(DBClusterIdentifier="orders")
        else:
            account.world.api("rds").reboot_db_instance(DBInstanceIdentifier="orders", ForceFailover=True)
        for _ in range(3):
            account.world.server.addition(Rds).advance()
        account.wait(app)
        assert result(app).kind == "passed"


@pytest.mark.parametrize("can_read_events", [True, False])
def test_unconfirmed_failover_is_inconclusive(account: Account, can_read_events: bool) -> None:
    make(account.world, CLUSTER, tags=TAGS)
    account.template(STEPS[CLUSTER])
    with account.app() as app:
        account.run(app)
        account.fis.end(account.experiment, "completed")
        with nullcontext() if can_read_events else failing(account.world.server, "rds:DescribeEvents"):
            account.wait(app, 300)
        assert ("reverted" in phases(app), result(app).kind) == (True, "inconclusive")


def test_cache_must_recover(account: Account) -> None:
    caches = make(account.world, CACHE, tags=TAGS)
    account.template(STEPS[CACHE])
    with account.app() as app:
        account.run(app)
        caches.show("orders", Status="modifying")
        account.fis.end(account.experiment, "completed")
        account.wait(app)
        account.wait(app, 301)
        assert result(app).kind == "failed"
