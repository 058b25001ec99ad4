"""Starting and controlling a game day from the console. Only pause and stop work without `console.start`."""

import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager, nullcontext
from pathlib import Path
from threading import Event

import pytest

from simian_army.agent.game_day_steps import GameDayPlan, Step
from simian_army.app.context import open_context, read_config
from simian_army.config.gameday import load_gameday
from simian_army.core.events.payloads.game_days import DayStartData
from simian_army.core.model.waivers import Waiver
from simian_army.core.util.threads import in_background
from simian_army.features.gameday.build import known_names
from simian_army.features.gameday.leader import DayOptions
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.start import lead_day
from tests.console.game_days import (
    CORDON,
    EVICT,
    EVICT_AND_ASK,
    MAY_START,
    PAGE,
    days,
    offering,
    page_with,
    press,
    write_day,
)
from tests.console.visitor import Visitor, visiting
from tests.stories.shop import ALWAYS_BLACKOUT, CORDON_NODES, EVICT_PODS, Shop, agent_if, monkey, revert_all, run_monkey
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian

ADA = "Ada (console)"


@contextmanager
def led_elsewhere(shop: Shop, file: Path) -> Iterator[None]:
    """Lead a game day as `simian gameday` does in a terminal."""
    loaded = read_config(shop.config)
    stop = Event()
    with open_context(loaded, clock=shop.clock, acting="bo@laptop") as context:
        plan = load_gameday(file, known_names(loaded))
        leader = in_background(lambda: lead_day(context, plan, DayOptions(), stop))
        try:
            yield
        finally:
            stop.set()
            leader.result(BUSY)


@pytest.mark.parametrize("has_agent", [False, True], ids=["by itself", "through the agent"])
def test_a_day_that_was_started_on_the_page_ends_with_the_console(shop: Shop, has_agent: bool) -> None:
    shop.configure(EVICT_PODS, more=MAY_START)
    with agent_if(shop, has_agent):
        with visiting(shop, write_day(shop, CORDON)) as visitor:
            assert "Started: day-" in press(visitor, "Start").text
            page = page_with(visitor, "until the revert")
            assert f"Led by {ADA}. If this console exits, the game day stops and its faults are reverted." in page.text
            assert "Start" not in page.buttons
            until("the cordon", shop.cordoned)
        assert shop.cordoned() == []
    assert [(day.by, day.result) for day in days(shop)] == [(ADA, "interrupted")]


@pytest.mark.slow
def test_game_day_starts_with_a_waiver(shop: Shop) -> None:
    shop.configure(EVICT_PODS, more=MAY_START, safety=f"{ALWAYS_BLACKOUT}\nwaivable: [hours]")
    with visiting(shop, write_day(shop, CORDON)) as visitor:
        page = visitor.get(PAGE)
        assert 'name="waive-hours" form="act"' in page.html
        visitor.post(page.buttons["Start"], **{"waive-hours": "on", "waiver-reason": "drill"})
        until("the cordon", shop.cordoned)
    assert [day.waiver for day in days(shop)] == [Waiver(("hours",), ADA, "drill")]


@pytest.mark.slow
def test_a_step_is_repeated_and_another_skipped_and_the_page_says_by_whom(shop: Shop) -> None:
    with offering(shop, EVICT_AND_ASK, CORDON, EVICT) as ada:
        bo = Visitor(ada.printed, "Bo", ada.renew)
        press(ada, "Start")
        press(bo, "Repeat step 1")
        until("the second eviction", lambda: shop.evictions() == 2)
        page_with(ada, "Waiting for confirmation")
        ada.post(ada.get(PAGE).buttons["Skip step 2"], reason="no time")
        press(bo, "Continue with step 3")
        page = page_with(ada, "Passed (unmeasured) 2 of 3 steps went as expected")
        assert "Bo (console) repeated step 1" in page.text
        assert f"{ADA} skipped step 2: no time" in page.text
        (day,) = days(shop)
        assert f'href="/report?run={day.id}"' in page.html
        assert "Game day: The shop survives" in ada.get("/report", run=day.id).html
    assert (shop.evictions(), [write for write in shop.writes() if "nodes" in write]) == (3, [])


@pytest.mark.slow
def test_in_a_fleet_that_only_simulates_a_day_is_a_dry_run_and_the_page_says_so(shop: Shop) -> None:
    shop.configure(EVICT_PODS, more=MAY_START, dry_run=True)
    with visiting(shop, write_day(shop, EVICT_AND_ASK, CORDON)) as visitor:
        assert "The configuration has dry_run: true" in visitor.get(PAGE).text
        press(visitor, "Start")
        assert "dry run: nothing is changed" in page_with(visitor, "Not tested Both steps would go as expected").text
    assert shop.writes() == []


@pytest.mark.slow
def test_a_day_starts_with_a_later_step(shop: Shop) -> None:
    with offering(shop, CORDON, EVICT) as visitor:
        press(visitor, "Start at step 2")
        assert (
            f"Not run: {ADA} started the game day at step 2"
            in page_with(visitor, "Passed (unmeasured) 1 of 2 steps").text
        )
    assert [write for write in shop.writes() if "nodes" in write] == []


@pytest.mark.slow
def test_of_two_people_who_saw_the_same_page_only_one_skips_or_starts(shop: Shop) -> None:
    with offering(shop, EVICT_AND_ASK, CORDON, CORDON) as visitor:
        start = visitor.get(PAGE).buttons["Start"]
        visitor.post(start)
        skip = page_with(visitor, "Waiting for confirmation").buttons["Skip step 2"]
        assert visitor.post(skip).status == 200
        assert "Already done" in visitor.post(skip).text
        assert "Already running" in visitor.post(start).text
        (day,) = days(shop)
        assert day.next_step == 3


@pytest.mark.slow
def test_after_a_halt_the_day_goes_on_where_it_stood(shop: Shop) -> None:
    with offering(shop, EVICT, CORDON) as visitor:
        press(visitor, "Start")
        until("the cordon", shop.cordoned)
        run_simian("halt", "--reason", "an incident", cwd=shop.folder)
        page = page_with(visitor, "to lift the halt")
        assert "an incident" in page.text
        assert "Retry step 2" not in page.buttons
        assert shop.cordoned() == []
        run_simian("resume", "--reason", "over", cwd=shop.folder)
        press(visitor, "Retry step 2")
        until("the second cordon", shop.cordoned)
    assert shop.evictions() == 1


@pytest.mark.slow
def test_a_console_that_may_not_start_pauses_and_stops_the_day_of_a_terminal(shop: Shop) -> None:
    file = write_day(shop, EVICT.replace("}", ", pause: 1h}"), CORDON)
    with visiting(shop, file) as visitor, led_elsewhere(shop, file):
        assert "Led by bo@laptop." in page_with(visitor, "until step 2").text
        press(visitor, "Pause before step 2")
        page = page_with(visitor, "Waiting for confirmation")
        assert [button for button in page.buttons if "step" in button or "Start" in button] == []
        for missing in ("“Continue with step 2”, “Skip step 2”, “Repeat step 1” are", "“Start” is"):
            assert f"{missing} unavailable: this console only lets you view and stop faults" in page.text
        (day,) = days(shop)
        assert f"simian day continue {day.id} --step 2" in page.text
        for path in (*(f"order?day={day.id}&order={order}" for order in ("go-on", "skip", "repeat")), "start"):
            refusal = visitor.post(f"{PAGE}/{path}", file=str(file), digest=day.digest)
            assert (refusal.status, "only lets you view and stop faults" in refusal.text) == (403, True)
        press(visitor, "Stop this game day")
        page_with(visitor, "Read the report")
    assert [order.order for order in days(shop)[0].orders] == ["pause", "stop"]
    audit = " ".join(run_simian("audit", "--phase", "gameday", cwd=shop.folder).stdout.split())
    assert "command stop, by Ada (console, self-declared name)" in audit


@pytest.mark.slow
def test_only_a_file_that_the_console_was_given_starts_and_only_as_the_page_showed_it(shop: Shop) -> None:
    with offering(shop, EVICT) as visitor:
        start = visitor.get(PAGE).buttons["Start"]
        (shop.folder / "other.yaml").write_bytes((shop.folder / "day.yaml").read_bytes())
        assert "can run only the game day files listed in console.game_days" in visitor.post(
            start.replace("day.yaml", "other.yaml")
        ).text.replace("`", "")
        assert "has no step 7" in visitor.post(f"{start}&from=7").text
        assert "from must be a non-negative integer" in visitor.post(f"{start}&from=two").text
        write_day(shop, CORDON, CORDON)
        assert "has changed since it was displayed" in visitor.post(start).text
        assert "Start at step 2" in visitor.get(PAGE).buttons
    assert days(shop) == []


@pytest.mark.slow
def test_the_page_says_why_a_day_cannot_start(shop: Shop) -> None:
    with offering(shop, EVICT.replace("monkey: pods", "monkey: pod")) as visitor:
        page = visitor.get(PAGE)
        assert "day.yaml:4 steps[0].monkey: monkey pod " in page.text
        assert "Start" not in page.buttons
        write_day(shop, CORDON.replace("node node-c", "node node-z"))
        assert "node-z" in press(visitor, "Start").text
        (shop.folder / "day.yaml").unlink()
        assert "cannot be started" in visitor.get(PAGE).text
    assert days(shop) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("query", "mistake"),
    [
        ("day=day-1&order=stop", "day-1' not found"),
        ("order=stop", "not found in the ledger"),
        ("order=x", "unknown command"),
    ],
)
def test_an_order_that_makes_no_sense_is_refused(visitor: Visitor, query: str, mistake: str) -> None:
    refusal = visitor.post(f"{PAGE}/order?{query}")
    assert (refusal.status, mistake in refusal.text) == (400, True)


@pytest.mark.slow
@pytest.mark.parametrize(("button", "evictions"), [("Continue", 1), ("Start over", 2)])
def test_a_day_whose_leader_has_crashed_goes_on_or_starts_anew(shop: Shop, button: str, evictions: int) -> None:
    with offering(shop, EVICT, EVICT) as visitor:
        with open_context(read_config(shop.config)) as context:
            log = GameDayLog(context.ledger, context.event_factory)
            day = log.start(
                load_gameday(shop.folder / "day.yaml", known_names(context.loaded)), lock=DayStartData(lock="gone")
            )
            log.start_step(day, 1)
            log.end_step(day, 1, "done", "It recovered.")
        (shop.folder / "simian.db.gone").touch()  # a lock that nobody keeps
        page = page_with(visitor, "Interrupted The process that ran this game day has exited")
        assert "Stop this game day" not in page.buttons
        press(visitor, button)
        page_with(visitor, "Passed (unmeasured) Both steps went as expected")
        assert "has already ended" in visitor.post(page.buttons["Continue"]).text
    assert shop.evictions() == evictions


@pytest.mark.slow
def test_halt_rejects_a_pending_step_which_counts_as_halted(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-evict", approval="{}"), more=MAY_START)
    with visiting(shop, write_day(shop, EVICT)) as visitor:
        press(visitor, "Start")
        page_with(visitor, "is waiting for approval")
        visitor.post("/halt")
        page_with(visitor, "lift the halt, then continue with step 1")
        (day,) = days(shop)
    assert [attempt.state for attempt in day.step(1).tries if attempt.run] == ["halted"]
    assert shop.evictions() == 0


@pytest.mark.slow
@pytest.mark.parametrize("is_led_here", [True, False])
def test_stop_reverts_although_the_ledger_is_locked(shop, monkeypatch, is_led_here):
    monkeypatch.setattr("simian_army.ledger.sqlite.LOCK_TIMEOUT_MS", 2000)
    shop.configure(EVICT_PODS, more=MAY_START)
    file = write_day(shop, CORDON)
    with visiting(shop, file) as visitor, nullcontext() if is_led_here else led_elsewhere(shop, file):
        if is_led_here:
            press(visitor, "Start")
        until("the cordon", shop.cordoned, BUSY)

        stop = page_with(visitor, "until the revert").buttons["Stop this game day"]

        with closing(sqlite3.connect(shop.folder / "simian.db", timeout=BUSY, isolation_level=None)) as other_process:
            other_process.execute("BEGIN IMMEDIATE")
            answer = visitor.post(stop).text
            until("the revert", lambda: not shop.cordoned(), BUSY)

        assert ("may continue" in answer) is not is_led_here


@pytest.mark.slow
def test_page_of_an_ended_day_names_a_fault_only_while_it_is_active(shop):
    shop.configure(CORDON_NODES)
    with shop.app() as app, visiting(shop) as visitor:
        log = GameDayLog(app.context.ledger, app.context.event_factory)
        day = log.start(GameDayPlan("drill", "day.yaml", "digest", (Step("A node", monkey="nodes"),)))
        run = run_monkey(app, "nodes").run.id
        log.start_step(day, 1, run)
        log.end(day, "stuck", f"faults were left active (runs: {run}); revert them with `simian revert --all`")

        assert (
            f"node node-a is still active; to revert it, run simian revert {run}" in visitor.get(PAGE, day=day.id).text
        )
        revert_all(app)
        assert "simian revert" not in visitor.get(PAGE, day=day.id).text


@pytest.mark.slow
def test_cancelled_pause_is_not_recorded_as_continuing(shop):
    with offering(shop, CORDON, EVICT) as visitor:
        press(visitor, "Start")
        until("the cordon", shop.cordoned, BUSY)
        press(visitor, "Pause before step 2")

        assert "cancelled the pause before step 2" in press(visitor, "Do not pause before step 2").text
