"""A shop in three zones: a load balancer, a group of six instances and a database, all called `shop`."""

import os
import signal
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from simian_army.app.build import App
from simian_army.core.events.event import Phase
from simian_army.embedded.aws import CloudServer
from simian_army.embedded.aws_additions.rds import Rds
from simian_army.engine import hold
from simian_army.results.base.result import Result
from simian_army.results.runs.run_results import result_of
from simian_army.testing.aws_samples.experiment_templates import ExperimentTemplates
from simian_army.testing.aws_samples.tasks import TaskSamples
from tests.platforms.aws.databases import CLUSTER, make
from tests.platforms.aws.trouble import failing
from tests.platforms.aws.world import HOME, NORTH, quick_botocore
from tests.platforms.aws.zones import OPTED_IN, ZonalWorld
from tests.real.e2e.processes import no_process_stays
from tests.stories.aws_account import Account
from tests.stories.game_days import steps
from tests.stories.shop import DONE, KEY, FakeWatchdog, denials, finish, monkey, run_monkey
from tools.cluster.fleet import Fleet
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian

NEVER = '{cron: "0 0 1 1 *"}'


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Account]:
    monkeypatch.setattr(hold, "SLOWER", 0.2)
    with quick_botocore(), CloudServer() as server:
        world = ZonalWorld(server)
        world.scaling_groups.make("shop", {**OPTED_IN, "Name": "shop"}, (2, 2, 2))
        instances = [each["InstanceId"] for each in world.scaling_groups.described("shop")["Instances"]]
        world.balancers.make("shop", OPTED_IN, instances)
        make(world, CLUSTER, "shop")
        zones = monkey("zones", "zone-shift", on="aws", schedule=NEVER, hold="1m", select="{kinds: [load-balancer]}")
        failovers = monkey("failovers", "db-failover", on="aws", schedule=NEVER)
        (tmp_path / "simian.yaml").write_text(
            f"fleet: shop\nkey: {KEY}\ndry_run: false\nsafety: {{budget: {{cooldown: 0s, concurrent: 2, per_day: 9}}}}\n"
            f"platforms: {{aws: {{regions: [{NORTH}], accounts: ['{HOME}'], endpoint: '{server.url}'}}}}\n"
            f"monkeys: [{zones}, {failovers}]\nobserve: {{listen: ''}}\n"
        )
        yield Account(world, tmp_path / "simian.yaml")


def result(app: App, run: str) -> Result:
    return result_of(list(app.context.ledger.query(run=run)))


@pytest.mark.slow
@pytest.mark.real
def test_the_agent_is_killed_while_a_zone_is_left_and_the_database_fails_over(shop: Account) -> None:
    """Agents, commands and watchdog are processes. It takes a minute, which is the shortest shift."""
    world = shop.world
    rds = shop.world.server.addition(Rds)
    fleet = Fleet(shop.config.parent, Path(os.devnull))

    def phases(entry: str) -> list[str]:
        """Return what the ledger says of the monkey's fault."""
        return [event["event"] for event in fleet.events("--monkey", entry) if event["target"]]

    def report(entry: str) -> str:
        (intent,) = fleet.events("--monkey", entry, "--phase", "intended")
        return fleet.simian("report", intent["run"]).stdout

    rds.is_paused = True
    with no_process_stays(fleet.folder), ExitStack() as started:
        started.callback((first := fleet.start("run")).kill)
        until("the agent to lead", lambda: str(first.pid) in fleet.simian("status").stdout)
        for name in ("failovers", "zones"):
            started.callback(fleet.start("once", name).kill)  # the agent does it
        until("both faults", lambda: "injected" in phases("failovers") and "observed" in phases("zones"))
        rds.advance()

        first.kill()
        assert first.code == -signal.SIGKILL
        started.close()
        assert len(world.left_zones()) == 1, fleet.logs()
        assert phases("failovers") == ["intended", "injected"]

        rds.advance()  # AWS needs no agent to end a failover
        rds.advance()
        until("the watchdog", lambda: "by the watchdog" in fleet.simian("status").stdout, 60 + BUSY, every=1)
        assert [shift["status"] for shift in world.arc.shifts] == ["CANCELED"], "it has not just expired"
        assert phases("zones") == ["intended", "injected", "observed"]

        started.callback((second := fleet.start("run")).stop)
        until("both results", lambda: len(fleet.events("--phase", "judged")) == 2)

    assert second.code == 0, fleet.logs()
    assert world.writes().count("FailoverDBCluster") == 1, "a second failover would go back"
    assert [write for write in world.writes() if "Shift" in write] == ["StartZonalShift", "CancelZonalShift"]
    assert phases("failovers") == ["intended", "injected", "observed", "closed", "judged"]
    assert "**Passed (unmeasured).**" in report("failovers")
    assert "shop-2 has taken over from shop-1" in report("failovers")
    assert phases("zones") == ["intended", "injected", "observed", "reverted", "judged"]
    assert "**Inconclusive.**" in report("zones")
    assert "**Cause:** The watchdog reverted the fault" in report("zones")
    assert f"the watchdog reverted the fault: cancelled the zonal shift {world.arc.shifts[0]['zonalShiftId']}" in str(
        fleet.events("--phase", "reverted")
    )
    assert fleet.simian("audit", "verify").returncode == DONE


@pytest.mark.slow
def test_the_next_agent_goes_on_with_the_zone_that_is_left_and_the_failover(shop: Account) -> None:
    world = shop.world
    rds = shop.world.server.addition(Rds)
    rds.is_paused = True
    shop.config.write_text(shop.config.read_text().replace("hold: 1m", "hold: 15m"))
    with shop.agent() as first:
        first.fault_holder.watchdog = FakeWatchdog()  # it dies with the agent
        zone = run_monkey(first, "zones")
        failover = run_monkey(first, "failovers")
        assert (denials(zone), denials(failover)) == ({}, {})
        rds.advance()
        shop.look(first, minutes=1)
    assert len(world.left_zones()) == 1, "nobody has cleaned up"

    rds.is_paused = False
    with shop.agent() as second:
        finish(second)
        assert result(second, failover.run.id).kind == "passed"
        assert len(world.left_zones()) == 1, "it is held until its deadline"
        shop.look(second, minutes=15)
        finish(second)
        assert world.left_zones() == []
        assert result(second, zone.run.id).kind == "passed"
        assert not list(second.context.ledger.open_faults())
        assert len(list(second.context.ledger.query(phase=Phase.INJECTED))) == 2
    assert world.writes() == ["StartZonalShift", "FailoverDBCluster", "CancelZonalShift"]


@pytest.mark.slow
def test_the_suggested_day_has_a_step_for_all_that_has_its_name(shop: Account) -> None:
    folder = shop.config.parent
    assert run_simian("suggest", "shop", "-o", "day.yaml", cwd=folder).returncode == DONE
    text = (folder / "day.yaml").read_text()
    assert steps(text) == ["instance-terminate", "db-failover", "zone-shift"]
    assert f"target: load-balancer {HOME}/{NORTH}/shop" in text
    (folder / "day.yaml").write_text(
        text.replace("# steady_state", "steady_state").replace("YOUR-HEALTH-PAGE", "'http://127.0.0.1:9'")
    )
    tried = run_simian("gameday", "day.yaml", "--dry-run", cwd=folder)
    assert tried.returncode == DONE, tried.stdout + tried.stderr
    assert shop.world.writes() == []


@pytest.mark.slow
def test_rules_on_aws_miss_nothing_of_kubernetes(shop: Account) -> None:
    rules = "monkeys: [{name: rules, use: conformity, on: aws, schedule: {every: 1d}}, "
    shop.config.write_text(shop.config.read_text().replace("monkeys: [", rules))
    checked = run_simian("check", cwd=shop.config.parent)
    assert "authenticated as" in checked.stdout and "cannot check" not in checked.stdout


@pytest.mark.slow
def test_tasks_and_templates_get_steps_too_also_if_other_kinds_cannot_be_read(shop: Account) -> None:
    for samples in (TaskSamples, ExperimentTemplates):
        samples(shop.world.api, shop.world.server).make("till", {**OPTED_IN, "Name": "till"})
    with failing(shop.world.server, "rds:DescribeDBClusters"):
        done = run_simian("suggest", "till", cwd=shop.config.parent)
    assert steps(done.stdout) == ["task-stop", "fis"]
    assert "DescribeDBClusters" in done.stderr

    unknown = run_simian("suggest", "tlil", cwd=shop.config.parent)
    assert (unknown.returncode, "did you mean till" in unknown.stderr) == (2, True)
