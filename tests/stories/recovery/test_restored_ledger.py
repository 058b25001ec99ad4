"""After a restore, the leader halts the fleet and readers warn, until one resume records the loss."""

import json
import sqlite3
from contextlib import closing

import pytest

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from tests.stories.shop import DONE, REFUSED, events, running_agent
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian

pytestmark = pytest.mark.slow


def copy_database(source, destination):
    with closing(sqlite3.connect(source)) as old, closing(sqlite3.connect(destination)) as new:
        old.backup(new)


def is_halted(shop):
    with open_context(read_config(shop.config)) as context:
        return context.ledger.halted() is not None


@pytest.fixture
def simian(shop):
    return lambda *words: run_simian(*words, cwd=shop.folder)


@pytest.fixture
def restore(shop, simian):
    """Back up the ledger, and return a function that restores it, and so loses a halt."""
    assert simian("once", "pods").returncode == DONE
    copy_database(shop.folder / "simian.db", shop.folder / "backup")

    def lose_halts():
        for number in range(20):
            simian("halt", "--reason", f"incident {number}")
        copy_database(shop.folder / "backup", shop.folder / "simian.db")

    return lose_halts


def test_reader_warns_and_the_next_run_halts(shop, simian, restore, caplog):
    restore()
    simian("status")
    assert "lost rows" in caplog.text
    assert not is_halted(shop)

    assert simian("once", "pods").returncode == REFUSED
    assert shop.evictions() == 1
    assert is_halted(shop)
    assert simian("audit", "verify").returncode == 1


def test_resume_records_the_loss_without_a_halt(simian, restore):
    restore()
    assert "loss" in json.loads(simian("resume", "--reason", "restored", "--json").stdout)
    verified = simian("audit", "verify", "--json")
    assert verified.returncode == 0
    assert len(json.loads(verified.stdout)["losses"]) == 1
    assert simian("once", "pods").returncode == DONE


def test_resume_from_a_machine_without_the_evidence(shop, simian, restore):
    restore()
    simian("once", "pods")
    head = shop.folder / "simian.db.head"
    leaders_head = head.read_text()
    head.unlink()
    assert simian("resume", "--reason", "restored").returncode == 0
    head.write_text(leaders_head)
    assert simian("audit", "verify").returncode == 0


def test_running_agent_halts_and_serves_requests_after_the_resume(shop, simian, restore):
    with shop.app() as app, running_agent(app):
        restore()
        halt = until("the halt", app.context.ledger.halted, BUSY)
        assert "lost rows" in halt.reason
        simian("resume", "--reason", "restored")
        until("its settings", lambda: not events(app, Phase.CONFIGURED)[-1].data["by_command"], BUSY)
        assert simian("once", "pods").returncode == DONE
        assert len(events(app, Phase.HALTED)) == 1
