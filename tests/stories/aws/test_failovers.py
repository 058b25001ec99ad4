"""A failover needs an explicit opt-in, happens once, and gets the right result despite AWS or agent failures."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from simian_army.app.build import App
from simian_army.app.context import read_config
from simian_army.app.guards import _myself_guard
from simian_army.cli.once import once
from simian_army.cli.why import why
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Selector
from simian_army.core.util.errors import ConfigError
from simian_army.core.util.text import span
from simian_army.embedded.aws import CloudServer
from simian_army.engine import hold
from simian_army.features.gameday.cli.gameday import gameday
from simian_army.results.base.result import Result
from simian_army.results.fleet.release_blockers import read_waits
from simian_army.results.runs.run_results import result_of
from tests.platforms.aws.databases import CACHE, CLUSTER, INSTANCE, REQUESTS, SHARDS, make
from tests.platforms.aws.trouble import failing, silent
from tests.platforms.aws.world import World, quick_botocore
from tests.safety.scenes import allowed, denied, scene
from tests.stories.aws_account import Account
from tests.stories.failures import run_printed_retest
from tests.stories.rollouts import HealthPage
from tests.stories.shop import DONE, REFUSED, denials, events, finish, phases, result, run_monkey, running_agent

CHANGES = [CLUSTER, INSTANCE, CACHE]


@pytest.fixture(scope="module")
def server() -> Iterator[CloudServer]:
    with CloudServer() as started, quick_botocore():
        yield started


@pytest.fixture
def account(server: CloudServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Account:
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "test")
    monkeypatch.setattr(hold, "SLOWER", 0.2)
    server.reset()
    account = Account(World(server), tmp_path / "simian.yaml")
    account.configure()
    return account


def end_of(app: App) -> Result:
    finish(app)
    return result_of(events(app))


@pytest.mark.slow
@pytest.mark.parametrize("sample", [CLUSTER, INSTANCE, CACHE, SHARDS])
def test_it_fails_over_with_the_default_limits(account: Account, sample: str) -> None:
    service = make(account.world, sample)
    account.configure(sample)
    assert once("failovers", config=account.config) == DONE
    assert service.failovers == ["orders"]
    assert {"rds", "elasticache"} & {request.service for request in account.world.server.asked} == {service.service}


@pytest.mark.slow
def test_the_general_opt_in_is_not_enough(account: Account, capsys: pytest.CaptureFixture[str]) -> None:
    make(account.world, CLUSTER, tags={"simian-army/chaos": "enabled"})
    assert once("failovers", config=account.config) == REFUSED
    why(["orders"], config=account.config)
    printed = " ".join(capsys.readouterr().out.replace("\\\n", "").split())
    assert "is not enough: this fault requires its own opt-in" in printed
    assert ":cluster:orders --tags simian-army/chaos.db-failover=enabled" in printed
    assert account.world.writes() == []


@pytest.mark.slow
@pytest.mark.parametrize("steps", range(4))
def test_the_next_agent_comes_to_the_result_without_a_second_failover(account: Account, steps: int) -> None:
    rds = make(account.world, CLUSTER)
    rds.is_paused = True
    with account.agent() as app:
        run_monkey(app, "failovers")
        for _ in range(min(steps, 2)):
            rds.advance()
            account.look(app)
        assert [wait.state for wait in read_waits(app.context.ledger, [], account.clock.now())] == ["recovering"]
    if steps == 3:
        rds.advance()
    rds.is_paused = False
    with account.agent() as app:
        assert end_of(app).kind == "passed"
        assert phases(app) == ["intended", "injected", "observed", "closed", "judged"]
    assert account.world.writes() == ["FailoverDBCluster"]


@pytest.mark.slow
def test_next_agent_does_not_wait_for_a_reader_that_was_added_meanwhile(account: Account) -> None:
    rds = make(account.world, CLUSTER)
    rds.is_paused = True
    with account.agent() as app:
        run_monkey(app, "failovers")
    reader = {"DBInstanceIdentifier": "new", "DBInstanceClass": "db.r6g.large", "Engine": "aurora-postgresql"}
    account.world.api("rds").create_db_instance(DBClusterIdentifier="orders", **reader)
    rds.show("new", DBInstanceStatus="creating")
    for _ in range(3):
        rds.advance()
    with account.agent() as app:
        assert end_of(app).kind == "passed"


@pytest.mark.slow
@pytest.mark.parametrize("sample", CHANGES)
def test_a_denied_failover_names_the_permission(account: Account, sample: str) -> None:
    make(account.world, sample)
    account.configure(sample)
    with account.agent() as app, failing(account.world.server, REQUESTS[sample], "AccessDenied"):
        assert f"add the action {REQUESTS[sample]}" in denials(run_monkey(app, "failovers"))["db-failover"]
        assert phases(app) == ["intended", "denied"]


@pytest.mark.slow
@pytest.mark.parametrize("is_carried_out", [True, False])
@pytest.mark.parametrize("sample", CHANGES)
def test_without_an_answer_the_writer_tells_what_happened(account: Account, sample: str, is_carried_out: bool) -> None:
    service = make(account.world, sample)
    account.configure(sample, timeout="1s")
    with account.agent() as app:
        with silent(account.world.server, REQUESTS[sample], is_carried_out=is_carried_out):
            run_monkey(app, "failovers")
        account.look(app)
        assert app.fault_holder.active.open()
        account.look(app, minutes=0 if is_carried_out else 31)
        result = end_of(app)
    assert (result.kind, "no effect" in result.reason) == (
        ("passed", False) if is_carried_out else ("inconclusive", True)
    )
    assert len(service.failovers) == is_carried_out


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sample", "source_type", "message"),
    [
        (CLUSTER, "db-cluster", "Cluster failover failed, check the health of your cluster instances"),
        (INSTANCE, "db-instance", "Abandoning user requested failover since a failover recently occurred"),
    ],
)
def test_a_failover_that_aws_gives_up_has_no_effect(
    account: Account, sample: str, source_type: str, message: str
) -> None:
    rds = make(account.world, sample)
    rds.is_paused = True
    with account.agent() as app:
        run_monkey(app, "failovers")
        rds.report("orders", source_type, message)
        rds.show("orders", **({"DBInstanceStatus": "available"} if sample == INSTANCE else {}))
        result = end_of(app)
    assert result.kind == "inconclusive"
    assert "no effect" in result.reason
    assert message in result.reason


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sample", "name", "fields", "minutes"),
    [
        (CLUSTER, "orders-1", {"DBInstanceStatus": "failed"}, 15),
        (INSTANCE, "orders", {"DBInstanceStatus": "failed"}, 15),
        (CACHE, "orders-001", {"CacheClusterStatus": "incompatible-network"}, 35),
    ],
)
def test_it_has_failed_if_the_old_writer_does_not_come_back(
    account: Account, sample: str, name: str, fields: dict[str, str], minutes: int
) -> None:
    service = make(account.world, sample)
    account.configure(sample)
    with account.agent() as app:
        run_monkey(app, "failovers")
        for _ in range(3):
            service.advance()
        service.show(name, **fields)
        account.look(app, minutes - 2)
        assert phases(app) == ["intended", "injected", "observed"]
        account.look(app, 3)
        result = result_of(events(app))
    assert result.kind == "failed"
    assert f"did not recover within {span(timedelta(minutes=minutes))}" in result.reason
    assert f"{name} is {next(iter(fields.values()))}" in result.reason


@pytest.mark.slow
def test_it_has_not_passed_if_the_old_writer_is_back(account: Account) -> None:
    rds = make(account.world, CLUSTER)
    with account.agent() as app:
        run_monkey(app, "failovers")
        account.look(app)
        account.look(app)
    rds.advance()
    account.world.api("rds").describe_db_clusters()
    account.world.api("rds").failover_db_cluster(DBClusterIdentifier="orders")
    for _ in range(3):
        rds.advance()
    account.clock.passed += 3600
    with account.agent() as app:
        result = end_of(app)
    assert result.kind == "inconclusive"
    assert "effect is no longer present: the writer is still orders-1" in result.reason


@pytest.mark.slow
@pytest.mark.parametrize(
    ("grace", "word"), [(", recovers_within: 3m", "passed"), ("", "failed"), (", recovers_within: 5s", "failed")]
)
def test_the_steady_state_may_have_time_to_recover(account: Account, page: HealthPage, grace: str, word: str) -> None:
    make(account.world, CLUSTER)
    # the clock jumps, so one request represents the whole outage
    account.configure(steady_state=f"[{{http: '{page.url}', rate: 0{grace}}}]")
    with account.agent() as app:
        run_monkey(app, "failovers")
        page.status = 503
        account.look(app, minutes=1)
        page.status = 200
        assert end_of(app).kind == word
        (concluded,) = events(app, Phase.CONCLUDED)
    assert ("failed, but recovered within the allowed time" in concluded.data["reason"]) == (word == "passed")


def test_a_game_day_fails_over_a_cache_by_its_kind(account: Account) -> None:
    rds = make(account.world, CLUSTER)
    caches = make(account.world, CACHE)
    day = account.config.with_name("day.yaml")
    day.write_text("name: failover\nsteps: [{name: cache, fault: db-failover, target: cache orders}]\n")
    assert gameday(day, config=account.config) == DONE
    assert (rds.failovers, caches.failovers) == ([], ["orders"])


@pytest.mark.slow
def test_a_required_rule_keeps_a_database_from_failing_over(account: Account) -> None:
    make(account.world, CLUSTER, zones="aa")
    account.configure(more="safety: {conformity: [database-zones]}")
    with account.agent() as app:
        assert "are all in eu-west-1a" in denials(run_monkey(app, "failovers"))["conformity"]


@pytest.mark.slow
def test_the_database_of_the_ledger_is_spared(account: Account) -> None:
    make(account.world, CLUSTER, "orders")
    make(account.world, CLUSTER, "stock")
    with account.world.connected() as aws:
        orders, stock = aws.find(Selector("database"))
    account.configure(more=f"ledger: postgresql://simian@{orders.facts['hosts'][0]}:5432/simian")
    guard = _myself_guard(read_config(account.config).settings)  # nothing connects to that ledger
    assert denied(guard(scene(orders))).endswith("hosts the agent's own ledger database")
    assert allowed(guard(scene(stock)))


@pytest.mark.slow
def test_a_kind_that_the_fault_has_not_is_a_mistake(account: Account) -> None:
    account.configure(select="{kinds: [caches]}")
    with pytest.raises(ConfigError, match=r"select.kinds: .* did you mean cache"), account.agent():
        pass


@pytest.mark.slow
def test_a_game_day_fails_over_a_cache_through_the_agent(account: Account) -> None:
    caches = make(account.world, CACHE)
    day = account.config.with_name("day.yaml")
    day.write_text("name: failover\nsteps: [{name: cache, fault: db-failover, target: cache orders}]\n")
    with account.agent() as app, running_agent(app):
        assert gameday(day, config=account.config) == DONE
    assert caches.failovers == ["orders"]


@pytest.mark.slow
def test_a_retest_closes_a_failed_failover(account: Account) -> None:
    rds = make(account.world, CLUSTER)
    account.configure(more="safety: {waivable: [cooldown]}")
    rds.is_paused = True
    with account.agent() as app:
        run = run_monkey(app, "failovers").run.id
        rds.advance()
        rds.advance()
        account.look(app)
        account.look(app, minutes=31)
        assert result(app, run)["outcome"] == "bad"
        rds.is_paused = False
        finish(app)
    account.clock.passed = 0
    assert "This run closes the failure" in run_printed_retest(account.config.parent, run).stdout
    assert rds.failovers == ["orders"] * 2
