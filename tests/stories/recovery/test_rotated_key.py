"""The first leader with a new key records the rotation, but only if the fleet is halted and has no active fault."""

from datetime import timedelta

import pytest

from simian_army.agent import config_in_force
from simian_army.core.events.event import Phase
from tests.stories.shop import CORDON_NODES, DONE, EVICT_PODS, KEY, REFUSED, events, run_monkey, running_agent
from tools.command import run_simian

pytestmark = pytest.mark.slow


@pytest.fixture
def simian(shop):
    shop.configure(EVICT_PODS, CORDON_NODES)
    return lambda *words: run_simian(*words, cwd=shop.folder)


def change_key(shop):
    shop.config.write_text(shop.config.read_text().replace(KEY, KEY[::-1]) + f"earlier_keys: [{KEY}]\n")


def test_history_survives_a_rotation(shop, simian):
    simian("once", "pods")
    simian("halt")
    previous_config = shop.config.read_text()
    with shop.app() as app:
        app.context.spool.add(app.context.event_factory.create(Phase.FOUND, detail="buffered", key="buffered"))
    change_key(shop)
    assert simian("once", "pods").returncode == REFUSED
    simian("resume", "--reason", "rotated")
    assert simian("once", "pods").returncode == DONE
    assert simian("audit", "verify").returncode == 0
    with shop.app() as app:
        assert len(events(app, Phase.ROTATED)) == 1
        assert len(events(app, Phase.INJECTED)) == 2
        assert app.context.ledger.with_key("buffered")

    shop.config.write_text(previous_config)
    assert "has been rotated" in simian("once", "pods").stderr


@pytest.mark.parametrize("command", [("once", "pods"), ("run",)], ids=["command", "agent"])
def test_running_fleet_is_not_rotated(shop, simian, command):
    simian("once", "pods")
    previous_config = shop.config.read_text()
    change_key(shop)
    refused = simian(*command)
    assert refused.returncode == 2
    assert "not halted" in " ".join(refused.stderr.split())

    shop.config.write_text(previous_config)
    assert simian("audit", "verify").returncode == 0


def test_fleet_with_an_active_fault_is_not_rotated(shop, simian):
    with shop.app() as app:
        run_monkey(app, "nodes")
    simian("halt")
    change_key(shop)
    refused = simian("once", "pods")
    assert refused.returncode == 2
    assert "1 active fault" in " ".join(refused.stderr.split())


def test_fleet_with_a_running_agent_is_not_rotated(shop, simian, monkeypatch):
    monkeypatch.setattr(config_in_force, "TAKEOVER", timedelta(0))  # this agent never reloads
    with shop.app() as app, running_agent(app):
        simian("halt")
        change_key(shop)
        assert simian("once", "pods").returncode == 2
        assert events(app, Phase.ROTATED) == []


def test_earlier_key_verifies_no_mark(shop, simian):
    with shop.app() as app:
        run_monkey(app, "nodes")
    shop.lose_ledger()  # only the mark still shows the fault
    change_key(shop)
    assert simian("revert", "--all").returncode == 1
    assert shop.cordoned() == ["node-a"]
