"""``simian status`` shows the fleet's actual state with any configuration file, and names its sources."""

import json
import re
from datetime import UTC, datetime

import pytest

from simian_army.app.context import open_context, read_config
from simian_army.app.monkeys import next_runs
from simian_army.cli.halt import halt
from simian_army.cli.once import once
from simian_army.cli.revert import revert
from simian_army.cli.status import _print_faults, status
from simian_army.core.events.event import Phase
from simian_army.features.gameday.cli.gameday import gameday
from simian_army.recovery.watchdog.state import KnownFault, WatchdogState
from simian_army.testing.fakes import FakeClock
from tests.monitoring.notifications.receiver import receiver
from tests.stories.announcing import announcing
from tests.stories.game_days import CORDON_FOR_LONG, in_second_terminal, kill_in_step_two, write_steps
from tests.stories.rehearsal import rehearsal
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    Shop,
    meanwhile,
    monkey,
    revert_all,
    run_monkey,
    running_agent,
    when_cordoned,
)
from tools.cluster.waiting import until


def printed(shop: Shop, capsys: pytest.CaptureFixture[str]) -> str:
    capsys.readouterr()
    status(config=shop.config)
    return " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize("agent_is_dry", [False, True])
def test_the_agent_says_whether_faults_are_real(
    shop: Shop, capsys: pytest.CaptureFixture[str], agent_is_dry: bool
) -> None:
    assert "test: NO AGENT." in printed(shop, capsys)
    with shop.app(dry_run=agent_is_dry) as app, running_agent(app):
        for config in (shop.config, rehearsal(shop, "dry_run: false", "dry_run: true")):
            status(config=config, as_json=True)
            assert json.loads(capsys.readouterr().out)["config"]["dry_run"] is agent_is_dry
            status(config=config)
            assert ("DRY RUN" in capsys.readouterr().out) is agent_is_dry


@pytest.mark.slow
def test_a_command_that_holds_a_fault_is_no_agent(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    seen = list[str]()

    def look() -> None:
        seen.append(printed(shop, capsys))
        revert("", every=True, config=shop.config)

    with when_cordoned(shop, look):
        once("nodes", config=shop.config)
    assert "NO AGENT. 1 active fault" in seen[0]
    assert "a one-off command such as `simian once`" in seen[0]


@pytest.mark.slow
@pytest.mark.parametrize("as_json", [False, True])
def test_a_run_has_no_result_while_it_runs(shop: Shop, capsys: pytest.CaptureFixture[str], as_json: bool) -> None:
    seen = list[str]()

    def look() -> None:
        with open_context(read_config(shop.config)) as context:  # the node is cordoned before the ledger says so
            until("the fault to be recorded", lambda: list(context.ledger.query(phase=Phase.OBSERVED)), 60)
        capsys.readouterr()
        status(config=shop.config, as_json=as_json)
        seen.append(" ".join(capsys.readouterr().out.split()))
        revert("", every=True, config=shop.config)

    with when_cordoned(shop, look):
        once("nodes", config=shop.config)
    if as_json:
        answer = seen[0][seen[0].index('{"') :]  # the other thread prints, too
        last = json.JSONDecoder().raw_decode(answer)[0]["last"]
        assert last["verdict"] is None
        assert last["running"].startswith("held until ")
    else:
        assert re.search(r"last run \w+ of nodes, [\d:]+ UTC: running \(held until [\d:]+ UTC\)", seen[0])


@pytest.mark.slow
def test_the_watchdog_is_named_that_reverted_while_no_agent_ran(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    with shop.app(watchdog=True) as app:
        run_monkey(app, "nodes")
    assert "The watchdog will revert each fault at its deadline" in printed(shop, capsys)
    shop.start_watchdog()
    shop.clock.passed += 3700
    until("the node to be uncordoned", lambda: not shop.cordoned(), 60)
    until("the revert to be noted", lambda: "The watchdog has reverted these faults" in printed(shop, capsys), 60)
    assert "reverted by the watchdog: uncordoned" in printed(shop, capsys)
    assert revert("", every=True, config=shop.config) == 0
    assert "No active faults" in printed(shop, capsys)


def test_the_watchdog_is_not_said_to_have_reverted_a_momentary_fault(capsys: pytest.CaptureFixture[str]) -> None:
    now = datetime(2026, 11, 23, tzinfo=UTC)
    cordon = KnownFault("a", "1", "node-cordon", "node-a", "", "", "observed", now, is_held=True, proof="uncordoned")
    failover = KnownFault("b", "2", "failover", "db", "", "", "observed", now, is_held=False, proof="")
    _print_faults([cordon, failover], WatchdogState({}), now, UTC, agent_runs=False)
    assert "The watchdog has reverted 1 of these faults; the others do not need to be reverted." in " ".join(
        capsys.readouterr().out.split()
    )


@pytest.mark.slow
def test_a_fault_that_a_lost_ledger_does_not_know_is_shown(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    with shop.app(watchdog=True) as app:
        run_monkey(app, "nodes")
    shop.lose_ledger()
    found = printed(shop, capsys)
    assert "node-cordon node-a recorded" in found
    assert re.search("1 fault found in the watchdog's records .* but not in the ledger", found)


@pytest.mark.slow
def test_the_total_is_unknown_if_the_records_cannot_be_read(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    (shop.folder / "simian.records").touch()
    text = printed(shop, capsys)
    assert "UNKNOWN" in text
    assert "the watchdog's records cannot be read" in text


# What comes next


@pytest.mark.slow
def test_the_next_run_is_shown_while_an_agent_runs_that_is_not_halted(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    assert "next run" not in printed(shop, capsys)
    with shop.app() as app, running_agent(app):
        assert re.search(r"next run pods, nodes at .*[\d:]+ UTC \(in \d+", printed(shop, capsys))
        other = rehearsal(shop, "every: 2h", "every: 3h")
        status(config=other)
        text = capsys.readouterr().out
        assert "test: UNKNOWN." in text
        assert "next run" not in text
        halt(config=shop.config)
        assert "next run" not in printed(shop, capsys)


@pytest.mark.slow
def test_the_next_run_is_that_of_the_agent_and_outside_the_blackouts(shop: Shop) -> None:
    saturday = datetime(2026, 12, 19, 12, tzinfo=UTC)
    pods = monkey("pods", "pod-evict", schedule="{every: 2h, jitter: 30m}")
    shop.configure(pods, more="timezone: Europe/Berlin")
    with shop.app() as app:
        (at,) = next_runs(app.context).values()
        assert at == next(app.monkeys.upcoming("pods", app.context.clock.now()))
    shop.configure(EVICT_PODS, safety="blackouts: [{weekdays: [sat, sun]}]", more="timezone: Europe/Berlin")
    with open_context(read_config(shop.config), clock=FakeClock(saturday)) as context:
        assert next_runs(context) == {"pods": datetime(2026, 12, 20, 23, tzinfo=UTC)}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
def test_a_fault_that_was_announced_is_shown_with_the_command_that_spares_its_workload(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    with receiver() as chat, announcing(shop, chat) as agent:
        agent.announce()
        assert re.search(
            r"announced: pod-evict on deployment shop/web at .*[\d:]+ CET \(in .*\) "
            r"To exclude deployment shop/web from faults on that day: "
            r"kubectl .* annotate deployment web -n shop simian-army/spare-on=",
            printed(shop, capsys),
        )


@pytest.mark.slow
def test_an_open_fault_says_when_it_ends_in_the_time_of_the_fleet(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(CORDON_NODES, more="timezone: Asia/Kolkata")
    with shop.app() as app:
        run_monkey(app, "nodes")
        assert re.search(r"node-a held .*[\d:]+ IST \(in 59 min \d+ s\)", printed(shop, capsys))
        status(config=shop.config, as_json=True)
        (fault,) = json.loads(capsys.readouterr().out)["open"]
        (held,) = app.fault_holder.active.held()
        assert datetime.fromisoformat(fault["ends"]) == held.end
        assert 3500 < fault["seconds_left"] <= 3600
        revert_all(app)


@pytest.mark.slow
@pytest.mark.real_date
def test_a_running_game_day_says_which_step_comes_next(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    evict = "{monkey: pods, target: shop/web"
    seen = list[str]()

    def look() -> None:
        until("the eviction", shop.evictions, 60)
        until("the pause", lambda: seen.append(in_second_terminal(shop, "status")) or "pause" in seen[-1], 60)

    with meanwhile(look):
        assert gameday(write_steps(shop, f"{evict}, pause: 15s}}", f"{evict}}}"), config=shop.config) == 0
    assert re.search(r"game day day-\w+, paused until [\d:]+ UTC \(in \d+ s\), then step 2 of 2, started by", seen[-1])
    assert "game day" not in printed(shop, capsys), "it is over"


@pytest.mark.slow
def test_a_game_day_whose_process_died_does_not_run(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    day = kill_in_step_two(shop, "{monkey: pods, target: shop/web}", CORDON_FOR_LONG)
    assert f"game day {day} was interrupted during step 2 of 2: last activity at" in printed(shop, capsys)
    next(shop.folder.glob("simian.db.day-*")).unlink()  # as seen from another machine
    assert "the game day might no longer be running" in printed(shop, capsys)
    status(config=shop.config, as_json=True)
    (found,) = json.loads(capsys.readouterr().out)["game_days"]
    assert (found["id"], found["running"], found["step"], found["of"]) == (day, None, 2, 2)
