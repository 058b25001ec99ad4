"""The console's *Now* page and its buttons."""

import re
import threading
from contextlib import nullcontext
from datetime import timedelta

import pytest

from simian_army.actions import revert as revert_action
from simian_army.agent.client import AgentClient
from simian_army.app.context import open_context, read_config
from simian_army.config.gameday import load_gameday
from simian_army.console import fleet_state
from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.core.model.marks import ANNOTATION, LABEL
from simian_army.core.model.targets import HALT
from simian_army.core.util.errors import LedgerError
from simian_army.engine import revert
from simian_army.features.gameday.build import known_names
from simian_army.features.gameday.leader import DayOptions
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.start import lead_day
from simian_army.ledger.ledger import SqlLedger
from tests.console.faults import INJECTED, REVERTED, TWO_AT_ONCE, WEB, cordon, record
from tests.console.visitor import Visitor, visiting
from tests.stories.large_fleet import FAILING, HEALTHY, open_large_fleet
from tests.stories.shop import CORDON_NODES, OPT_IN, Shop, events, meanwhile, monkey, run_monkey, running_agent
from tools.cluster.postgres import Postgres
from tools.cluster.waiting import until
from tools.command import run_simian

CALM = "No active faults,"
ACTIVE = "● Fault active."
UNKNOWN = "? Unknown"
STOP_CORDON = "Stop this"
PROOF = "Evidence: uncordoned, mark removed; verified"


def headline(page):
    """Return the status and the text of the first headline that is not hidden."""
    return re.search(r'(?s)id="(?:line|halt)".*?class="verdict (\w+)">(.*?)</p>', page.html).groups()


def test_without_an_agent_it_is_not_running(visitor: Visitor) -> None:
    page = visitor.get()
    assert f"No agent. {CALM}" in page.text
    assert list(page.buttons) == ["Stop everything"]


def test_ended_run_shows_the_time_of_its_result(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        shop.clock.off = -timedelta(minutes=10)
        record(app, WEB, INJECTED, REVERTED)
        (intent,) = app.context.ledger.query(phase=Phase.INTENDED)
        started = f"{intent.at:%H:%M:%S}"
        assert re.search(rf"started (\w+ )?{started}", visitor.get().text)

        shop.clock.off = timedelta(0)
        run = Run(intent.run, intent.entry, intent.at, "")
        judged = app.context.event_factory.create(Phase.JUDGED, run, WEB, outcome="clean")
        app.context.ledger.append(judged)
    page = visitor.get().text
    assert f"{judged.at:%H:%M:%S}" in page.partition("Recently ended")[2]
    assert started not in page


@pytest.mark.slow
def test_a_fault_is_shown_with_who_and_until_when_and_its_button_has_the_agent_undo_it(
    shop: Shop, visitor: Visitor
) -> None:
    with shop.app() as app, running_agent(app):
        run = run_monkey(app, "nodes").run.id
        ((intent, _),) = app.context.ledger.open_faults()
        page = visitor.get()
        end = intent.data["deadline"][11:19]
        assert f"{ACTIVE} node-cordon on node-a, until {end} UTC." in page.text
        assert f"Started by {intent.actor} with monkey nodes" in page.text
        assert "Also affects: shop/Deployment/web." in page.text

        answer = visitor.post(page.buttons[STOP_CORDON], reason="enough")
        assert f"Stopped 1 fault in run {run}. node-cordon on node node-a: reverted. {PROOF}" in answer.text
        assert (shop.cordoned(), app.context.ledger.halted()) == ([], None)
        after = visitor.get().text
        assert CALM in after
        assert f"{PROOF}. Reverted by Ada (console): enough" in after
        assert "Stopped" not in visitor.post(page.buttons[STOP_CORDON]).text


@pytest.mark.slow
@pytest.mark.parametrize("path", ["/", "/game-day"])
def test_a_halt_is_the_headline(visitor, path):
    assert "Halted" not in visitor.get(path).text
    visitor.post("/halt", reason="incident 7")
    page = visitor.get(path)
    status, text = headline(page)
    assert status == "skipped"
    assert "Halted" in text
    assert "incident 7" in page.text


@pytest.mark.slow
def test_an_open_fault_stays_the_headline_during_a_halt(shop, visitor):
    with shop.app() as app:
        run_monkey(app, "nodes")
        (shop.folder / "simian.halt").write_text("incident 7")
        status, text = headline(visitor.get())
    assert (status, "halted" in text.lower()) == ("active", True)


@pytest.mark.slow
def test_a_halted_namespace_does_not_halt_the_fleet(shop, visitor):
    shop.change("Namespace", "shop", {"metadata": {"annotations": {HALT: "stop"}}})
    with shop.app() as app, running_agent(app):
        page = visitor.get()
    assert "✓ Running." in page.text
    assert "Namespace shop is halted" in page.text


@pytest.mark.slow
def test_an_answer_has_its_time_since_it_stays_on_the_page(visitor: Visitor) -> None:
    assert re.search(r"As of \d\d:\d\d:\d\d UTC", visitor.post("/halt").text)


@pytest.mark.slow
def test_a_run_that_somebody_asked_the_agent_for_names_them(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app, running_agent(app):
        asking = EventFactory(shop.clock, "ann@laptop")
        settings = dict(app.context.fleet_access.settings.digests)
        AgentClient(app.context.ledger, asking, shop.clock, settings).request("once", "nodes")
        until("the node to be cordoned", shop.cordoned, 60, 0.05)
        assert "Started by ann@laptop with monkey nodes" in visitor.get().text


@pytest.mark.slow
def test_stopping_a_namespace_leaves_faults_that_do_not_affect_it(shop: Shop) -> None:
    shop.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node-z", "labels": {OPT_IN: "enabled"}}})
    shop.configure(monkey("nodes", "node-cordon", select="{names: [node-a, node-z]}", hold="1h"), budget=TWO_AT_ONCE)
    with shop.app() as app, running_agent(app), visiting(shop) as visitor:
        cordon(shop, app, "node-a", "node-z")
        answer = visitor.post(visitor.get().buttons["Stop all in namespace shop"])
        assert shop.cordoned() == ["node-z"]
        assert "To block them: kubectl --context here annotate namespace shop simian-army/halt=stop" in answer.text
        assert visitor.post("/revert-namespace?namespace=").status == visitor.post("/revert?run=").status == 400
        assert shop.cordoned() == ["node-z"]


@pytest.mark.slow
@pytest.mark.parametrize("has_agent", [True, False], ids=["by the agent", "without one"])
def test_stop_everything_halts_and_shows_what_was_read_back(shop: Shop, visitor: Visitor, has_agent: bool) -> None:
    with shop.app() as app, running_agent(app) if has_agent else nullcontext():
        run_monkey(app, "nodes")
        if not has_agent:
            app.context.lease.release()
            assert "No watchdog is running either" in visitor.get().text
        answer = visitor.post("/halt", reason="incident 7").text
        assert "Halted: new faults are blocked. Stopped 1 fault in the fleet." in answer
        assert (PROOF in answer, "No agent is using this ledger" in answer, shop.cordoned()) == (
            True,
            not has_agent,
            [],
        )
        assert "The fleet is halted: incident 7 By Ada (console)" in visitor.get().text


@pytest.mark.slow
def test_a_stop_that_the_leader_does_not_hear_is_not_green(
    shop: Shop, visitor: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(revert_action, "LAST_REVERTS", 0.2)
    with shop.app():  # it leads, and neither writes into this ledger nor answers
        answer = visitor.post("/halt").text
    assert answer.startswith("? The halt applies only to agents that use this ledger")
    assert (
        "Unknown: cannot confirm that all faults in the fleet were reverted. Unconfirmed: the agent did not respond"
        in answer
    )


@pytest.mark.slow
def test_a_revert_that_fails_is_not_called_undone_and_waits_for_people(
    shop: Shop, visitor: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(revert_action, "LAST_REVERTS", 0.5)
    monkeypatch.setattr(revert, "STUCK_AFTER", 1)
    with shop.app() as app, running_agent(app):
        run = run_monkey(app, "nodes").run.id
        with shop.refusing("PATCH", "/nodes/"):
            assert f"✗ Not reverted yet: 1 fault in run {run}." in visitor.post(f"/revert?run={run}").text
            until("it to be stuck", lambda: events(app, Phase.STUCK), 60, 0.05)
            page = visitor.get().text
            assert "✗ Fault active. node-cordon on node-a, still active after repeated revert attempts." in page
            attention = page.partition("Needs attention")[2]
            assert all(words in attention for words in ("✗ Failed", "Forbidden", "simian status"))

            assert run_simian("revert", run, "--force", "--reason", "by hand", cwd=shop.folder).returncode == 0
            assert headline(visitor.get())[0] == "inconclusive"
            assert (
                f"node-cordon on node node-a (run {run}) may have caused lasting damage, and recovery has not been confirmed"
                in visitor.get().text
            )


@pytest.mark.slow
def test_nor_is_one_that_somebody_gives_up_while_the_stop_waits(
    shop: Shop, visitor: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(revert, "STUCK_AFTER", 1)
    with shop.app() as app, running_agent(app):
        run = run_monkey(app, "nodes").run.id

        def give_up() -> None:
            until("it to be stuck", lambda: events(app, Phase.STUCK), 60, 0.05)
            app.force_close.force(run, "bob", "by hand")

        with shop.refusing("PATCH", "/nodes/"), meanwhile(give_up):
            answer = visitor.post(f"/revert?run={run}").text
    assert answer.startswith(f"✗ Not reverted yet: 1 fault in run {run}. node-cordon on node node-a: not reverted. bob")


@pytest.mark.slow
def test_a_recovery_that_nobody_saw_is_not_called_one(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        gone = {"detail": "it was deleted", "recovered": None, "inconclusive": "recovery was not observed"}
        record(app, WEB, INJECTED, (Phase.CLOSED, dict(gone)))
    assert "Recovered" not in visitor.get().text
    assert "recovery was not observed" in visitor.get().text


@pytest.mark.slow
def test_an_approval_and_a_halted_namespace_come_with_their_commands(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-evict", approval="{}"), more="console: {start: true}")
    with shop.app() as app, visiting(shop) as visitor:
        run = run_monkey(app, "pods").run.id
        shop.annotate("Namespace", "shop", "simian-army/halt", "<b>sale</b>")
        page = visitor.get()
    assert (
        f"To approve it: kubectl --context here annotate --overwrite namespace shop simian-army/approve-{run}=true"
        in (page.text)
    )
    assert "Namespace shop is halted: <b>sale</b>" in page.text
    assert "<b>" not in page.html
    assert list(page.buttons) == ["Stop everything", "Reject"], "its own team lifts that halt"


@pytest.mark.slow
def test_every_halt_is_listed(shop: Shop, visitor: Visitor) -> None:
    for number in range(22):
        metadata = {"name": f"team-{number}", "annotations": {"simian-army/halt": "sale"}}
        shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
    assert visitor.get().text.count("is halted: sale") == 22


@pytest.mark.slow
def test_a_fault_that_only_the_watchdog_knows_is_shown(shop: Shop) -> None:
    with shop.app(watchdog=True) as app:
        run = run_monkey(app, "nodes").run.id
    shop.lose_ledger()
    with visiting(shop) as visitor:
        page = visitor.get().text
    assert ACTIVE in page
    assert f"Run {run} is only in the watchdog's records" in page


@pytest.mark.slow
def test_it_is_unknown_if_the_records_cannot_be_read_or_the_agent_has_another_ledger(shop: Shop) -> None:
    with shop.app(), visiting(shop) as visitor:  # it leads, and has written nothing into this ledger
        assert UNKNOWN in visitor.get().text
        assert "uses a different ledger" in visitor.get().text
    shop.configure(CORDON_NODES, more="watchdog: {namespace: shop}")
    with visiting(shop) as visitor:
        assert CALM in visitor.get().text
        with shop.refusing("/secrets"):
            assert "Unknown: the watchdog's records cannot be read" in visitor.get().text


@pytest.mark.slow
@pytest.mark.parametrize("reading", ["find_leader", "find_forgotten"])
def test_so_it_is_if_another_ledger_cannot_be_ruled_out(
    visitor: Visitor, monkeypatch: pytest.MonkeyPatch, reading: str
) -> None:
    def fail(_: object) -> None:
        raise LedgerError("it cannot be read")

    monkeypatch.setattr(fleet_state, reading, fail)
    text = visitor.get().text
    assert UNKNOWN in text
    assert "it cannot be read" in text


@pytest.mark.slow
def test_a_place_that_hangs_is_unknown_and_is_asked_only_once(
    visitor: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls = list[object]()
    over = threading.Event()
    monkeypatch.setattr(fleet_state, "PATIENCE", 0.2)
    monkeypatch.setattr(fleet_state, "read_records", lambda *given: calls.append(given) or over.wait(60))
    pages = [visitor.get().text, visitor.get().text]
    over.set()
    assert all(UNKNOWN in page and "cannot be read: no response yet" in page for page in pages)
    assert len(calls) == 1


@pytest.mark.slow
def test_without_the_ledger_it_is_unknown_and_still_stops_everything(
    shop: Shop, visitor: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object, **__: object) -> None:
        raise LedgerError("the database is down")

    with shop.app() as app:
        run_monkey(app, "nodes")
    monkeypatch.setattr(SqlLedger, "open", fail)
    monkeypatch.setattr(SqlLedger, "open_faults", fail)
    assert f"{UNKNOWN}. the database is down" in visitor.get().text

    answer = visitor.post("/halt", reason="incident 7").text
    assert (PROOF in answer, "The halt is stored in" in answer, shop.cordoned()) == (True, True, [])
    assert "incident 7, by Ada (console)" in (shop.folder / "simian.halt").read_text()


@pytest.mark.slow
def test_faults_are_undone_although_no_halt_can_be_written(
    shop: Shop, visitor: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object, **__: object) -> None:
        raise LedgerError("the disk is full")

    with shop.app() as app:
        run_monkey(app, "nodes")
    monkeypatch.setattr(SqlLedger, "open", fail)
    (shop.folder / "simian.halt").mkdir()
    answer = visitor.post("/halt").text
    assert shop.cordoned() == []
    assert answer.startswith("✗ Not halted: new faults can still start. Stopped 1 fault in the fleet.")


@pytest.mark.slow
def test_a_game_day_between_its_steps_is_named_and_waits_for_people(shop: Shop, visitor: Visitor) -> None:
    file = shop.folder / "day.yaml"
    file.write_text("name: drill\nsteps:\n  - {monkey: pods, pause: ask}\n  - {monkey: pods}\n")
    stop = threading.Event()

    def lead() -> None:
        with open_context(read_config(shop.config)) as context:
            lead_day(context, load_gameday(file, known_names(context.loaded)), DayOptions(), stop)

    with meanwhile(lead):
        try:
            page = until("the day to wait", lambda: "To continue" in (text := visitor.get().text) and text, 60, 0.2)
            visitor.post("/halt")
            halted = visitor.get().text
        finally:
            stop.set()
    assert "is running the game day drill, so more faults may follow: the game day is waiting before step 2" in page
    assert "game day drill" in halted
    assert "more faults may follow" not in halted
    assert "To continue: simian day continue day-" in page


@pytest.mark.slow
def test_game_day_on_another_machine_is_not_claimed_to_be_running(shop: Shop, visitor: Visitor) -> None:
    file = shop.folder / "day.yaml"
    file.write_text("name: drill\nsteps: [{monkey: pods}]\n")
    with open_context(read_config(shop.config)) as context:
        GameDayLog(context.ledger, context.event_factory).start(load_gameday(file, known_names(context.loaded)))
    assert "may still be running" in visitor.get().text


def test_it_looks_asks_and_stops_with_the_ledger_in_postgresql(shop: Shop, postgres: Postgres) -> None:
    shop.configure(CORDON_NODES, more=f"ledger: {postgres.database()}")
    with shop.app() as app, running_agent(app), visiting(shop) as visitor:
        run_monkey(app, "nodes")
        assert ACTIVE in visitor.get().text
        assert "✗ Yes." in visitor.get("/was-it-us", workload="shop/web").text
        assert PROOF in visitor.post("/halt", reason="a\x00b").text
        assert CALM in visitor.get().text  # the headline shows the halt


@pytest.mark.slow
def test_overdue_revert_shows_the_watchdogs_error(shop, visitor):
    with shop.app(watchdog=True) as app:
        run_monkey(app, "nodes")
    assert "is overdue" not in visitor.get().text
    shop.change("Node", "node-a", {"metadata": {"labels": {LABEL: None}, "annotations": {ANNOTATION: None}}})
    shop.start_watchdog()
    shop.clock.passed += 3700
    until("the repair", lambda: f"label node node-a {LABEL}=true" in visitor.get().text, 60)
    text = visitor.get().text
    assert "overdue" in text and "in time" not in text


@pytest.mark.slow
def test_a_paused_fleet_has_no_active_faults_and_one_row_per_failure(tmp_path):
    with open_large_fleet(tmp_path, 20) as fleet:
        fleet.configure(is_paused=True)
        with fleet.shop.app() as app, running_agent(app), visiting(fleet.shop) as visitor:
            page = visitor.get()
            workload = visitor.get("/workload", id=HEALTHY).text
            was_it_us = visitor.get("/was-it-us", workload=FAILING[0]).text
    assert f"Paused. {CALM} 8 failing workloads." in page.text
    assert "8 workloads failing" in page.text
    assert re.findall(r"<summary><strong>(.*?)<", page.html) == list(reversed(FAILING))
    assert "fault injection is paused" in workload
    assert "still active" not in was_it_us
