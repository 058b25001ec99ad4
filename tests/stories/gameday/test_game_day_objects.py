"""A GameDay object runs once per generation or on its schedule, and accepts commands through an annotation."""

from datetime import datetime, timedelta

import pytest

from simian_army.actions.revert import revert_faults
from simian_army.app.agent import build_agent
from simian_army.app.build import App
from simian_army.cli.common.feature_tasks import feature_tasks
from simian_army.cli.halt import halt
from simian_army.cli.resume import resume
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Evidence, Fault, Mark
from simian_army.core.util.errors import LedgerError
from simian_army.embedded.kube.request import Request
from simian_army.features.gameday.control import OrderRequest, give_order
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.objects import controller
from simian_army.features.gameday.objects.build import game_day_controller
from simian_army.features.gameday.runner import GameDayRunner
from simian_army.platforms.kubernetes.api.kinds import CRD
from tests.console.visitor import visiting
from tests.stories.game_day_objects import (
    DENIED,
    EVICT,
    HOLD,
    Team,
    conditions,
    states,
    wait_until_held,
    web_replicas,
)
from tests.stories.shop import EVICT_PODS, Json, Shop, events, monkey, running_agent
from tools.cluster.waiting import until
from tools.command import run_simian

ASK = {**DENIED, "pause": "ask"}


def days(app: App) -> int:
    """Return how many days have begun."""
    return len({event.run for event in events(app, Phase.GAMEDAY)})


def test_an_object_runs_once_and_says_how_it_went(shop: Shop, team: Team) -> None:
    with team.agent():
        team.apply(EVICT, DENIED)
        status = team.wait()
        team.apply(EVICT, DENIED)
        team.patch({"metadata": {"labels": {"synced": "again"}}})
        team.wait_for_rounds()
    assert (status["result"], status["step"], status["message"]) == (
        "passed",
        "2/2",
        "Passed (unmeasured). 2 of 2 steps went as expected. No requests were measured.",
    )
    assert conditions(status) == {"Ready": "True", "Running": "False", "Finished": "True", "Passed": "True"}
    assert status["steps"][0]["message"].startswith("pod-evict on pod shop/web-")
    assert status["steps"][1]["message"].startswith("Denied, as expected: quorum: ")
    assert (team.status(), shop.evictions()) == (status, 1)
    report = run_simian(*status["report"].split()[1:], cwd=shop.folder)
    assert report.returncode == 0
    assert "shop/day" in report.stdout


@pytest.mark.slow
def test_an_idle_agent_writes_nothing(shop: Shop, team: Team) -> None:
    with team.agent() as app:
        team.apply(DENIED)
        team.wait()
        team.wait_for_rounds()  # the server stores a status before it records the write
        before = app.context.ledger.last_seq(), sum("/day/status" in line for line in shop.writes())
        team.wait_for_rounds()
        assert (app.context.ledger.last_seq(), sum("/day/status" in line for line in shop.writes())) == before


@pytest.mark.slow
def test_without_the_section_objects_are_not_read(shop: Shop, team: Team) -> None:
    shop.configure(EVICT_PODS)
    with shop.app() as app:
        assert build_agent(app, feature_tasks).feature_tasks == ()


@pytest.mark.slow
def test_check_says_whether_the_definition_is_installed(shop: Shop, team: Team) -> None:
    assert "gamedays.simian-army.io is installed" in run_simian("check", cwd=shop.folder, COLUMNS="300").stdout
    shop.server.answer(Request("DELETE", CRD.path(name="gamedays.simian-army.io"), b"", {}))
    assert "gamedays.simian-army.io is not installed" in run_simian("check", cwd=shop.folder, COLUMNS="300").stdout


def test_a_manual_monkey_never_runs_by_itself(shop: Shop, team: Team) -> None:
    with shop.app() as app:
        assert list(app.monkeys.upcoming("scale", shop.clock.now())) == []


@pytest.mark.slow
def test_a_changed_spec_stops_its_day_and_runs_the_new_one(shop: Shop, team: Team) -> None:
    with team.agent() as app:
        team.apply(HOLD)
        wait_until_held(shop)
        first = team.wait("Running")["day"]
        team.apply(DENIED)
        status = team.wait()
        stopped = GameDayLog(app.context.ledger, app.context.event_factory).read(first)
    assert (status["result"], web_replicas(shop)) == ("passed", 4)
    assert {each["observedGeneration"] for each in status["conditions"]} == {2}
    assert "the GameDay spec was changed" in stopped.why


@pytest.mark.slow
def test_to_delete_the_object_reverts_its_faults(shop: Shop, team: Team) -> None:
    with team.agent():
        team.apply(HOLD, EVICT)
        wait_until_held(shop)
        team.delete()
        until("the revert", lambda: web_replicas(shop) == 4, 30, 0.02)
        team.wait_for_rounds()
    assert shop.evictions() == 0


@pytest.mark.slow
def test_a_day_that_cannot_read_its_ledger_leaves_no_fault(
    shop: Shop, team: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    def away(*_: object) -> None:
        raise LedgerError("the ledger is away")

    with team.agent() as app:
        team.apply(HOLD)
        until("the effect", lambda: events(app, Phase.OBSERVED), 60, 0.02)
        monkeypatch.setattr(GameDayLog, "replay", away)
        team.delete()
        until("the revert", lambda: web_replicas(shop) == 4, 20, 0.02)


@pytest.mark.slow
def test_a_day_whose_object_cannot_be_read_is_stopped(shop: Shop, team: Team, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(controller, "UNREAD", 0.2)
    with team.agent():
        team.apply(HOLD)
        wait_until_held(shop)
        with shop.refusing("gamedays"):
            until("the revert", lambda: web_replicas(shop) == 4, 30, 0.02)
        assert team.wait()["message"] == "The game day was stopped: the GameDay object cannot be read."


@pytest.mark.slow
def test_no_day_starts_whose_status_cannot_be_written(shop: Shop, team: Team) -> None:
    with team.agent() as app, shop.refusing("/day/status"):
        team.apply(EVICT)
        team.wait_for_rounds()
        assert days(app) == 0


# Never twice


@pytest.mark.slow
@pytest.mark.parametrize("forged", [None, {"phase": "Pending", "result": None, "day": None}, {"result": "failed"}])
def test_a_lost_or_forged_status_is_written_again_from_the_ledger(team: Team, forged: dict[str, str] | None) -> None:
    with team.agent():
        team.apply(DENIED)
        status = team.wait()
    team.patch({"status": forged}, part="status")
    with team.agent() as app:
        team.wait_for_rounds()
        assert (team.status()["day"], team.status()["result"], days(app)) == (status["day"], "passed", 1)


@pytest.mark.slow
def test_with_a_new_ledger_neither_the_object_nor_its_old_order_runs_again(shop: Shop, team: Team) -> None:
    with team.agent():
        team.apply(DENIED, suspend=True)
        team.order("start")
        team.apply(DENIED, name="by-itself")
        team.wait()
        team.wait(name="by-itself")
    shop.lose_ledger()
    with team.agent() as app:
        for name in ("day", "by-itself"):
            assert team.wait(name=name, saying="not in this fleet's ledger")["result"] == "inconclusive"
        team.wait_for_rounds()
        assert days(app) == 0
        team.order("start")
        assert team.wait()["result"] == "passed"


@pytest.mark.slow
def test_an_agent_that_stops_ends_the_day_and_a_person_goes_on_from_that_step(shop: Shop, team: Team) -> None:
    with team.agent():
        team.apply(EVICT, HOLD)
        wait_until_held(shop)
    status = team.status()
    assert (status["result"], status["message"]) == ("inconclusive", "The game day was stopped: the agent shut down.")
    assert web_replicas(shop) == 4
    with team.agent() as app:
        team.wait_for_rounds()
        assert days(app) == 1
        team.order("from-2")
        wait_until_held(shop)
        assert states(team.wait("Running", saying="Step 2 is running")) == ["skipped", "running"]
    assert shop.evictions() == 1


@pytest.mark.slow
@pytest.mark.parametrize(("step", "fault"), [(HOLD, "scale-down"), (EVICT, "pod-evict")])
def test_an_agent_that_stops_while_it_looks_for_the_effect_writes_the_status(
    shop: Shop, team: Team, monkeypatch: pytest.MonkeyPatch, step: Json, fault: str
) -> None:
    with shop.app() as app, running_agent(app):
        not_yet = Evidence(holds=False, detail="not yet", under_way=True)
        monkeypatch.setattr(type(app.kinds[fault]), "observe", lambda *_: not_yet)
        team.apply(step)
        until("the injection", lambda: events(app, Phase.INJECTED), 60, 0.02)
    status = team.status()
    assert (status.get("result"), status["message"]) == (
        "inconclusive",
        "The game day was stopped: the agent shut down.",
    )
    assert web_replicas(shop) == 4
    with shop.app() as app:
        assert events(app, Phase.NO_EFFECT) == [], "nobody has waited long enough to say that"


@pytest.mark.slow
def test_an_agent_that_stops_during_an_injection_reverts_it_and_writes_the_status(
    shop: Shop, team: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    with shop.app() as app, running_agent(app):
        inject = app.kinds["scale-down"].inject

        def answer_late(_: object, fault: Fault, mark: Mark) -> None:
            inject(fault, mark)
            until("the last reverts", lambda: app.fault_holder.active.stop_reason, 60, 0.02)

        monkeypatch.setattr(type(app.kinds["scale-down"]), "inject", answer_late)
        team.apply(HOLD)
        wait_until_held(shop)
    assert web_replicas(shop) == 4
    assert team.status()["message"] == "The game day was stopped: the agent shut down."


@pytest.mark.slow
def test_an_agent_that_loses_the_lead_ends_the_day_and_does_not_start_it_again(shop: Shop, team: Team) -> None:
    with team.agent() as app:
        team.apply({**DENIED, "pause": "1h"}, EVICT)
        team.wait("Running", saying="after a pause")
        app.context.lease.release()
        assert team.wait()["message"] == "The game day was stopped: the agent shut down."
        team.wait_for_rounds()
        assert (days(app), shop.evictions()) == (1, 0)


@pytest.mark.slow
def test_the_next_leader_reverts_and_ends_a_day_that_was_left_open(shop: Shop, team: Team) -> None:
    def crash(runner: GameDayRunner) -> None:
        runner.steps.start(1)
        raise LedgerError("the leader is gone")

    team.apply(HOLD, EVICT)
    with pytest.MonkeyPatch.context() as patch, shop.app() as app:
        patch.setattr(GameDayRunner, "run", crash)
        first = game_day_controller(app)
        assert first
        first.run_once()
        first.days.running["shop"].ended.result(60)
    assert web_replicas(shop) == 3
    with team.agent() as app:
        status = team.wait()
        team.wait_for_rounds()
        assert status["result"] == "inconclusive"
        assert status["message"] == "The agent that was running the game day has stopped."
        assert (web_replicas(shop), shop.evictions(), days(app)) == (4, 0, 1)


@pytest.mark.slow
def test_the_object_of_another_fleet_is_left_alone(team: Team) -> None:
    team.apply(EVICT, name="named", fleet="other")
    team.apply(EVICT, name="taken")
    team.patch({"status": {"fleet": "other"}}, "taken", "status")
    with team.agent() as app:
        team.wait_for_rounds()
        assert (team.status("named"), team.status("taken"), days(app)) == ({}, {}, 0)


# Orders


@pytest.mark.slow
def test_a_team_repeats_skips_and_goes_on(team: Team) -> None:
    with team.agent():
        team.apply(ASK, EVICT, DENIED)
        assert set(team.wait("Waiting")["commands"]) == {"go-on", "skip", "repeat", "stop"}
        team.order("repeat")
        team.wait("Waiting", saying="To start step 2, send the `go-on` command")
        team.order("skip")
        team.wait("Waiting", saying="To start step 3, send the `go-on` command")
        team.order("go-on")
        status = team.wait()
    assert states(status) == ["done", "skipped", "done"]
    assert status["message"] == "2 of 3 steps went as expected; the others were skipped. No requests were measured."


@pytest.mark.slow
def test_an_order_counts_once_however_often_it_is_written(team: Team) -> None:
    with team.agent() as app:
        team.apply({**DENIED, "pause": "1h"}, {**DENIED, "pause": "1h"}, ASK, EVICT)
        assert team.wait("Running", saying="Step 2 starts at ")["message"].endswith(", after a pause.")
        pause = team.order("pause")
        team.wait("Waiting")
        go_on = team.order("go-on")
        assert team.wait("Running", saying="Step 3 starts at ")["message"].endswith(", after a pause.")
        for order in (pause, go_on, "go-on", "skip/day-other.1", "<script>"):
            assert team.answer_to(order).startswith("Ignored")
        orders = [event for event in events(app, Phase.GAMEDAY) if event.data["what"] == "order"]
    assert [(order.data["order"], order.actor) for order in orders] == [
        ("pause", "kubectl, on GameDay shop/day"),
        ("go-on", "kubectl, on GameDay shop/day"),
    ]


@pytest.mark.slow
def test_an_order_that_was_followed_is_answered_so_although_the_status_failed_at_first(shop: Shop, team: Team) -> None:
    with team.agent() as app:
        team.apply(ASK, DENIED)
        order = team.wait("Waiting")["commands"]["go-on"].rpartition("=")[2]
        with shop.refusing("/day/status"):
            team.annotate(order)
            until("the end", lambda: [e for e in events(app, Phase.GAMEDAY) if "result" in e.data], 30, 0.02)
        assert team.wait()["order"] == {"given": order, "answer": "Done: go-on, for step 2."}


@pytest.mark.slow
def test_the_order_to_start_counts_once_and_from_names_the_first_step(shop: Shop, team: Team) -> None:
    with team.agent() as app:
        team.apply(EVICT, DENIED, suspend=True, **{"from": 2})
        assert conditions(team.wait("Suspended"))["Finished"] == "False"
        start = team.order("start")
        assert states(team.wait()) == ["skipped", "done"]
        team.annotate(None)
        until("the answer to go", lambda: "order" not in team.status(), 30, 0.02)
        assert team.answer_to(start).startswith("Ignored")
        assert (days(app), shop.evictions()) == (1, 0)


@pytest.mark.slow
def test_a_plain_stop_reverts_and_holds_back_the_next_generation(shop: Shop, team: Team) -> None:
    with team.agent() as app:
        team.apply(HOLD)
        wait_until_held(shop)
        assert conditions(team.wait("Running"))["Reconciling"] == "True"
        team.annotate("stop")
        assert team.wait("Suspended")["result"] == "inconclusive"
        team.apply(DENIED)
        team.wait("Suspended", saying="annotate gameday day simian-army/order-")
        assert (web_replicas(shop), days(app)) == (4, 1)
        team.annotate(None)
        assert team.wait()["result"] == "passed"


@pytest.mark.slow
def test_orders_from_the_terminal_count_too_and_their_reasons_stay_there(shop: Shop, team: Team) -> None:
    with team.agent() as app:
        team.apply(ASK, HOLD)
        day = team.wait("Waiting")["day"]
        assert run_simian("day", "go-on", cwd=shop.folder).returncode == 0
        wait_until_held(shop)
        log = GameDayLog(app.context.ledger, app.context.event_factory)
        give_order(log, app.context.day_locks, day, OrderRequest("stop", reason="bank/vault is down"))
        status = team.wait()
    assert (status["message"], web_replicas(shop)) == (
        "The game day was stopped manually; the report shows who requested this.",
        4,
    )
    assert "vault" not in str(status)


@pytest.mark.slow
def test_the_console_shows_the_day_of_an_object_and_stops_it(shop: Shop, team: Team) -> None:
    with team.agent(), visiting(shop) as visitor:
        team.apply(HOLD)
        wait_until_held(shop)
        page = visitor.get("/game-day")
        assert "shop/day" in page.text
        visitor.post(page.buttons["Stop this game day"])
        assert (team.wait()["message"], web_replicas(shop)) == (
            "The game day was stopped manually; the report shows who requested this.",
            4,
        )


@pytest.mark.slow
def test_a_reverted_fault_is_a_stopped_step(shop, team):
    with team.agent() as app:
        team.apply(HOLD)
        wait_until_held(shop)
        revert_faults(app.context, "", "bank/vault is down", by_agent=True)
        status = team.wait()
    assert (states(status), status["result"]) == (["cut short"], "inconclusive")
    assert status["message"].startswith("Step 1 was stopped.")
    assert "vault" not in str(status)


@pytest.mark.slow
def test_after_a_halt_the_day_goes_on_where_it_stood(shop: Shop, team: Team) -> None:
    with team.agent():
        team.apply(EVICT, HOLD)
        wait_until_held(shop)
        halt(config=shop.config, reason="bank/vault is down")
        status = team.wait("Waiting", saying="halted")
        assert ("go-on" in status["commands"], "vault" in str(status), web_replicas(shop)) == (False, False, 4)
        resume(config=shop.config, reason="it is up")
        team.order("go-on")
        wait_until_held(shop)
        team.order("stop")
        assert states(team.wait()) == ["done", "interrupted"]
    assert shop.evictions() == 1


@pytest.mark.slow
def test_a_day_that_would_start_during_a_halt_is_refused_at_once(shop: Shop, team: Team) -> None:
    shop.annotate("Namespace", "shop", "simian-army/halt", "stocktaking")
    with team.agent() as app:
        team.apply(EVICT)
        status = team.wait()
        assert "stocktaking" in events(app, Phase.SKIPPED)[0].data["reason"]
    assert (status["result"], status["message"]) == (
        "not tested",
        "Fault injection is halted in this namespace or fleet.",
    )


# Schedules and dry runs


def move_to(team: Team, time: str, later: timedelta = timedelta(seconds=1)) -> None:
    team.clock.off += datetime.fromisoformat(time) + later - team.clock.now()


@pytest.mark.slow
def test_a_schedule_repeats_it_and_never_catches_up(team: Team) -> None:
    with team.agent() as app:
        team.apply(DENIED, schedule={"cron": "0 10 1 * *"})
        first = team.wait("Scheduled")["nextTime"]
        assert (first[8:], days(app)) == ("01T10:00:00Z", 0)
        for _ in range(2):
            before = team.status()
            move_to(team, before["nextTime"])
            until("the next time", lambda old=before: team.status().get("nextTime", "") > old["nextTime"], 30, 0.02)
        assert (team.status()["result"], days(app)) == ("passed", 2)
        move_to(team, team.status()["nextTime"], timedelta(hours=1))
        missed = team.wait("Scheduled", saying="could not start in time")
    move_to(team, missed["nextTime"])
    with team.agent() as app:
        team.wait_for_rounds()
        assert (team.status()["nextTime"] > missed["nextTime"], days(app)) == (True, 2)


@pytest.mark.slow
def test_a_time_that_comes_while_its_day_runs_is_left_out(team: Team) -> None:
    with team.agent() as app:
        team.apply(ASK, DENIED, schedule={"every": "10m"})
        move_to(team, team.wait("Scheduled")["nextTime"])
        team.wait("Waiting")
        team.clock.off += timedelta(minutes=10)
        team.order("go-on")
        assert team.wait("Scheduled")["result"] == "passed"
        team.wait_for_rounds()
        assert days(app) == 1


@pytest.mark.slow
def test_a_dry_run_changes_nothing_says_so_and_is_not_repeated_live(shop: Shop, team: Team) -> None:
    team.release(dry_run=True)
    with team.agent():
        team.apply({**EVICT, "pause": "ask"}, HOLD)
        status = team.wait()
    assert (status["dryRun"], status["result"], conditions(status)["Passed"]) == (True, "not tested", "False")
    assert status["message"] == "Dry run: no changes are made. 2 of 2 steps would go as expected."
    team.release()
    with team.agent():
        team.wait_for_rounds()
    assert team.status() == status
    assert shop.evictions() == 0
    assert web_replicas(shop) == 4


@pytest.mark.slow
def test_a_monkey_in_a_dry_run_passes_no_step(team: Team) -> None:
    team.release(EVICT_PODS, monkey("scale", "scale-down, params: {to: 3}", dry_run="true"))
    with team.agent():
        team.apply(HOLD)
        assert team.wait(saying="monkeys are in dry-run mode")["result"] == "not tested"
        team.apply(HOLD, EVICT)
        team.wait(saying="1 of 2 steps went as expected; the others were skipped or run in dry-run mode")
