"""Agents that share no file are halted through their ConfigMap while the ledger is unavailable."""

import json

import pytest

from simian_army.actions import halt as halt_action
from simian_army.app import halt_sources
from simian_army.core.events.event import Phase
from simian_army.core.util.errors import LedgerError
from tests.console.visitor import visiting
from tests.stories.shop import EVICT_PODS, denials, events, run_monkey
from tools.cluster.waiting import until
from tools.command import run_simian


@pytest.fixture(autouse=True)
def pods_without_a_ledger(shop, monkeypatch):
    """Run commands as in a pod of the namespace ``default``, which cannot open the ledger to halt."""

    def refuse(*_, **__):
        raise LedgerError("password authentication failed")

    monkeypatch.setattr(halt_action, "open_context", refuse)
    monkeypatch.setattr(halt_sources, "IN_CLUSTER", "here")
    monkeypatch.setenv("SIMIAN_NAMESPACE", "default")
    shop.configure(EVICT_PODS, more="halt: {fallback: configmap}")


def test_halt_reaches_another_agent_and_is_recorded_later(shop):
    done = run_simian("halt", "--reason", "incident 7", "--json", cwd=shop.folder)
    assert done.returncode == 0
    assert json.loads(done.stdout)["source"] == "configmap"
    assert not (shop.folder / "simian.halt").exists()

    with shop.app() as leader:
        assert "incident 7" in denials(run_monkey(leader, "pods"))["halt"]
        (recorded,) = until("the record", lambda: leader.fault_holder.tick() or events(leader, Phase.HALTED))
    assert "incident 7" in recorded.data["reason"]


@pytest.mark.slow
def test_halt_from_the_console_reaches_another_agent(shop):
    with visiting(shop) as visitor:
        visitor.post("/halt", reason="incident 7")
    assert not (shop.folder / "simian.halt").exists()
    with shop.app() as leader:
        assert "incident 7" in denials(run_monkey(leader, "pods"))["halt"]


def test_resume_lifts_it(shop):
    run_simian("halt", cwd=shop.folder)
    assert run_simian("resume", "--reason", "it is over", cwd=shop.folder).returncode == 0
    with shop.app() as leader:
        assert run_monkey(leader, "pods").taken


def test_halt_fails_instead_of_writing_a_file_that_the_leader_cannot_see(shop):
    with shop.refusing("configmaps"):
        assert run_simian("halt", cwd=shop.folder).returncode == 1
    assert not (shop.folder / "simian.halt").exists()
