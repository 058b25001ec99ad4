"""A game day rides out a restart of the database, but no revert waits for it. After a longer outage, it exits with 4."""

import json
import threading
from itertools import count

import pytest

from simian_army.core.events import ledger_outage
from simian_army.core.util.errors import LedgerError
from simian_army.features.gameday.follower import Follower
from simian_army.features.gameday.running_steps import RunningSteps
from simian_army.ledger.database import Database
from simian_army.measuring import sampling
from tests.stories.holds import end_holds
from tests.stories.shop import CORDON_NODES, DONE, FAILED, INCONCLUSIVE, agent_if, meanwhile
from tests.stub_server import Reply, serving
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian

pytestmark = pytest.mark.slow

with_and_without_agent = pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])


@pytest.fixture
def is_down(shop, monkeypatch):
    """Return an event that makes the ledger unreachable. It is set when the game day begins to wait for its step."""
    shop.configure(CORDON_NODES)
    (shop.folder / "day.yaml").write_text("name: a day\nsteps: [{monkey: nodes}]\n")
    is_down = threading.Event()
    transaction = Database._transaction
    wait_for_end = RunningSteps.wait_for_end

    def fail_while_down(database, *, write=False):
        if is_down.is_set():
            raise LedgerError("the database is restarting")
        return transaction(database, write=write)

    def go_down_and_wait(*arguments):
        is_down.set()
        return wait_for_end(*arguments)

    monkeypatch.setattr(Database, "_transaction", fail_while_down)
    monkeypatch.setattr(RunningSteps, "wait_for_end", go_down_and_wait)
    return is_down


@with_and_without_agent
def test_game_day_rides_out_a_restart(shop, is_down, monkeypatch, agent):
    retries = count()
    wait_for_ledger = RunningSteps.wait_for_ledger

    def come_back_soon(steps):
        if next(retries) == 3:
            is_down.clear()
            end_holds(monkeypatch)
        return wait_for_ledger(steps)

    monkeypatch.setattr(RunningSteps, "wait_for_ledger", come_back_soon)
    with agent_if(shop, agent):
        done = run_simian("gameday", "day.yaml", cwd=shop.folder)
    assert done.returncode == DONE


@with_and_without_agent
def test_harmful_step_is_reverted_during_the_outage_and_fails_after_it(shop, is_down, monkeypatch, agent):
    def come_back_after_the_revert():
        until("the outage", is_down.is_set)
        until("the revert", lambda: not shop.cordoned())
        is_down.clear()

    monkeypatch.setattr(ledger_outage, "MAX_OUTAGE", BUSY)
    monkeypatch.setattr(sampling, "EVERY", 0.2)
    monkeypatch.setattr(sampling, "AFTER", 1.0)
    with serving(lambda _: Reply(502 if is_down.is_set() else 200)) as server:
        day = {"name": "a day", "steps": [{"monkey": "nodes"}], "steady_state": [{"http": server.url, "within": "10s"}]}
        (shop.folder / "day.yaml").write_text(json.dumps(day))
        with agent_if(shop, agent), meanwhile(come_back_after_the_revert):
            done = run_simian("gameday", "day.yaml", cwd=shop.folder)
    assert done.returncode == FAILED


@pytest.mark.parametrize(("agent", "faults"), [(True, "may still be active"), (False, "None of its faults")])
def test_longer_outage_names_the_game_day_and_reverts_its_step(shop, is_down, monkeypatch, agent, faults):
    monkeypatch.setattr(ledger_outage, "MAX_OUTAGE", 0)
    with agent_if(shop, agent):
        done = run_simian("gameday", "day.yaml", cwd=shop.folder)
        until("the revert", lambda: not shop.cordoned())
        is_down.clear()
    message = " ".join(done.stderr.split())
    assert done.returncode == INCONCLUSIVE
    assert "the result of game day day-" in message
    assert faults in message


@pytest.mark.parametrize(("max_outage", "code"), [(BUSY, DONE), (0, INCONCLUSIVE)])
def test_watcher_waits_for_the_ledger_until_the_limit(shop, monkeypatch, max_outage, code):
    shop.configure(CORDON_NODES)
    (shop.folder / "day.yaml").write_text("name: a day\nsteps: [{monkey: nodes}]\n")
    day = json.loads(run_simian("gameday", "day.yaml", "--dry-run", "--json", cwd=shop.folder).stdout)
    attempts = count()
    news = Follower.news

    def fail_twice(follower):
        if next(attempts) < 2:
            raise LedgerError("the database is restarting")
        return news(follower)

    monkeypatch.setattr(Follower, "news", fail_twice)
    monkeypatch.setattr(ledger_outage, "MAX_OUTAGE", max_outage)
    assert run_simian("day", "watch", day["gameday"], cwd=shop.folder).returncode == code
