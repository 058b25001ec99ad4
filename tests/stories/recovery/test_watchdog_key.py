"""A watchdog with another fleet key cannot verify the agent's records, so no fault is entrusted to it."""

import pytest

from simian_army.recovery.watchdog import client, heartbeat
from tests.stories.shop import CORDON_NODES, KEY, denials, run_monkey
from tools.cluster.waiting import BUSY, until

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def old_watchdog(shop, monkeypatch):
    """Start a watchdog that never exits when idle, as in a cluster, and then change the key."""
    monkeypatch.setattr(heartbeat, "INTERVAL", 0.05)
    monkeypatch.setattr(client, "RESTART_INTERVAL", 0.1)
    config = shop.configure(CORDON_NODES)
    shop.start_watchdog(until_idle=False)
    until("its heartbeat", lambda: shop.watchdogs and shop.watchdogs[0].records.read_heartbeat("undertaker"), BUSY)
    config.write_text(config.read_text().replace(KEY, KEY[::-1]))
    yield
    shop.stop_watchdogs()


def test_watchdog_restarts_with_the_agents_key(shop):
    with shop.app(watchdog=True) as app:
        assert run_monkey(app, "nodes").taken
    assert [watchdog.key.decode() for watchdog in shop.watchdogs] == [KEY, KEY[::-1]]


def test_fault_is_denied_while_the_keys_differ(shop, monkeypatch):
    monkeypatch.setattr(client, "START_TIMEOUT", 0.5)
    with shop.app(watchdog=True) as app:
        app.fault_holder.watchdog.start_watchdog = lambda: None
        app.fault_holder.watchdog.start()
        until("the mismatch", app.fault_holder.watchdog.problem, BUSY)
        fired = run_monkey(app, "nodes")
    assert "different fleet key" in denials(fired)["node-cordon"]
    assert shop.cordoned() == []
