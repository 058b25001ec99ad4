"""A game day has one leader. A user who starts it again joins as a watcher, and can send commands."""

import json
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from pathlib import Path
from tempfile import mkdtemp

import pytest

from simian_army.agent.leader.file import FileLeaseStore
from simian_army.app.context import Context, open_context, read_config
from simian_army.app.day_locks import DayLocks
from simian_army.config.gameday import load_gameday
from simian_army.core.util.errors import LedgerError, Refused, UsageError
from simian_army.features.gameday.build import known_names
from simian_army.features.gameday.cli.gameday import gameday
from simian_army.features.gameday.control import OrderRequest, give_order
from simian_army.features.gameday.leader import DayOptions
from simian_army.features.gameday.log import AlreadyLed, GameDayLog
from simian_army.features.gameday.report import read_report
from simian_army.features.gameday.start import lead_day
from simian_army.results.runs.game_day_progress import FOR_PERSON, GO_ON
from tests.stories.game_days import ASKING, EVICT, REFUSED, write_steps
from tests.stories.shop import EVICT_PODS, Shop, agent_if, meanwhile
from tests.stories.team import leading_day, terminal
from tools.cluster.postgres import Postgres
from tools.cluster.waiting import BUSY, until

pytestmark = [pytest.mark.slow, pytest.mark.real_date]


def start_together(configs: list[Path], file: Path) -> list[str]:
    """Start a day with each configuration at the same moment. Return for each the result, or that it would watch."""
    together = threading.Barrier(len(configs))

    def start(config: Path) -> str:
        loaded = read_config(config)
        with open_context(loaded) as context:
            plan = load_gameday(file, known_names(loaded))
            together.wait(BUSY)
            try:
                return lead_day(context, plan, DayOptions(), threading.Event()).kind
            except AlreadyLed:
                return "watches"

    with ThreadPoolExecutor() as people:
        return sorted(people.map(start, configs))


@pytest.mark.parametrize("agent", [False, True])
def test_of_starts_that_race_one_leads(shop: Shop, agent: bool) -> None:
    config = shop.configure(EVICT_PODS)
    with open_context(read_config(config)), agent_if(shop, agent):
        assert start_together([config] * 3, write_steps(shop, EVICT)) == ["passed", "watches", "watches"]
    assert shop.evictions() == 1
    assert list(shop.folder.glob("simian.db.day-*")) == []


def test_a_second_start_ends_with_the_result_of_the_day(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.configure(EVICT_PODS)
    file = shop.folder / "day.yaml"
    printed = list[str]()
    with leading_day(shop, ASKING, "{monkey: pods, target: shop/checkout}") as team:
        team.waits(2)
        with pytest.raises(
            UsageError, match=f"ann is still running game day {team.id}, .* same file: stop the game day with"
        ):
            gameday(file, config=shop.config, restart=True)
        assert gameday(file, config=shop.config, dry_run=True) == 3, "a dry run is a day of its own"
        capsys.readouterr()

        def go_on() -> None:
            until("the watcher", lambda: printed.extend(capsys.readouterr()) or "day continue" in "".join(printed))
            team.give("go-on")

        with meanwhile(go_on):
            code = gameday(file, config=shop.config, as_json=True)
        report = json.loads(capsys.readouterr().out)
        assert (code, report["gameday"], report["resumed"]) == (team.result()[0], team.id, 0) == (3, team.id, 0)
    assert [(order["order"], order["by"]) for order in report["orders"]] == [("go-on", "bob")]
    with open_context(read_config(shop.config)) as context:
        events = list(context.ledger.query(run=team.id))
        waited, *_, continued = read_report(context, events).explanation.details
    assert "`pause: ask`" in waited
    assert "bob continued" in continued


def test_a_leader_whose_day_was_taken_over_starts_no_step(shop: Shop) -> None:
    """As when its machine slept, and the server freed its lock."""
    loaded = read_config(shop.configure(EVICT_PODS))
    with leading_day(shop, ASKING, EVICT) as team:
        plan = load_gameday(shop.folder / "day.yaml", known_names(loaded))
        log = GameDayLog(team.context.ledger, team.context.event_factory)
        seen = team.waits(2)
        log.resume(seen, plan)
        with pytest.raises(AlreadyLed):
            log.resume(seen, plan)
        team.give("go-on")
        with pytest.raises(AlreadyLed):
            team.result()
    assert shop.evictions() == 0


@pytest.mark.parametrize(("reason", "is_accepted"), [("step 1 has `pause: ask`", True), ("a halt was lifted", False)])
def test_prompt_after_a_resume_is_valid_until_the_wait_changes(shop: Shop, reason: str, is_accepted: bool) -> None:
    loaded = read_config(shop.configure(EVICT_PODS))
    plan = load_gameday(write_steps(shop, ASKING, EVICT), known_names(loaded))
    with open_context(loaded) as context, context.day_locks.keep("day-resumed") as lock:
        log = GameDayLog(context.ledger, context.event_factory)
        now = context.clock.now()
        day = log.start(plan, first=2)
        log.record_wait(day, FOR_PERSON, "step 1 has `pause: ask`", now)
        on_screen = log.resume(day, plan, lock)
        log.record_wait(on_screen, FOR_PERSON, reason, now + timedelta(hours=1))
        with suppress(Refused):
            give_order(log, context.day_locks, day.id, OrderRequest(GO_ON, seen=on_screen.turn))
        assert log.read(day.id).is_released is is_accepted


def test_a_day_is_not_taken_over_from_a_leader_that_cannot_be_seen(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    """As through a pooler, where the server keeps no lock."""

    class NoLock(FileLeaseStore):
        def acquire(self) -> bool:
            raise LedgerError("a pooler is in between")

    def locks_of_one_machine(context: Context) -> DayLocks:
        file = Path(mkdtemp(dir=shop.folder)) / "fleet"
        return DayLocks(file, "ann", context.clock, lambda _: NoLock(file, "ann", context.clock))

    monkeypatch.setattr(Context, "day_locks", property(locks_of_one_machine))
    shop.configure(EVICT_PODS)
    with leading_day(shop, ASKING, EVICT) as team:
        team.waits(2)
        with pytest.raises(UsageError, match="started from the same file, may still be running"):
            gameday(shop.folder / "day.yaml", config=shop.config)


def test_two_people_at_terminals(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    write_steps(shop, ASKING, ASKING, EVICT, REFUSED)
    with terminal(shop.folder, "gameday", "day.yaml") as ann:
        ann.shows("Enter Continue with step 2 s Skip step 2 r Repeat step 1")
        with terminal(shop.folder, "gameday", "day.yaml") as bob:
            bob.shows("Ctrl-C does not stop it")
            bob.shows("step 1: PASSED")
            bob.shows("Continue with step 2")
            bob.type("\n")
            ann.shows("Continue with step 3")
            bob.type("\x03")
            assert bob.process.wait(BUSY) == 130
            bob.shows("stopped watching")
        ann.type("s\n")
        ann.shows("Continue with step 4")
        with terminal(shop.folder, "day", "watch") as eve:
            eve.shows("Continue with step 4")
            ann.process.kill()
            eve.shows("is no longer running")
            assert eve.process.wait(BUSY) == 4
    with terminal(shop.folder, "gameday", "day.yaml") as joe:
        joe.shows("resumed (interruption 1)")
        joe.shows("Continue with step 4")
        joe.type("\n")
        joe.shows("PASSED 3 of 4 steps went as expected.")
        assert joe.process.wait(BUSY) == 0
    assert shop.evictions() == 0


def test_machines_that_share_a_server_share_the_leader(shop: Shop, postgres: Postgres) -> None:
    here = shop.configure(EVICT_PODS, more=f"ledger: {postgres.database()}")
    folder = shop.folder / "elsewhere"
    folder.mkdir()
    there = Path(shutil.copy(here, folder))
    with open_context(read_config(there)) as context:
        until("the new server to give a lease", context.lease.try_acquire)
        context.lease.release()
        assert start_together([here, there], write_steps(shop, EVICT)) == ["passed", "watches"]
        shutil.copy(write_steps(shop, ASKING, EVICT), folder)
        log = GameDayLog(context.ledger, context.event_factory)
        plan = load_gameday(folder / "day.yaml", known_names(context.loaded))
        with terminal(shop.folder, "gameday", "day.yaml") as ann:
            ann.shows("Continue with step 2")
            with terminal(folder, "gameday", "day.yaml") as bob:
                bob.shows("only watching")
                ann.process.kill()
                bob.shows("is no longer running")
        day = log.unfinished(plan)
        assert day and context.day_locks.is_kept(day) is False
        with terminal(folder, "gameday", "day.yaml") as bob:
            bob.shows("Continue with step 2")
            bob.type("\n")
            assert bob.process.wait(BUSY) == 0
        assert (log.read(day.id).resumed, shop.evictions()) == (1, 2)
