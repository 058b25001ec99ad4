"""``simian once --hold`` shortens a monkey's faults, and never extends them."""

from datetime import timedelta

import pytest

from simian_army.agent.once_options import with_shorter_hold
from simian_army.app.context import open_context, read_config
from simian_army.cli.once import once
from simian_army.core.events.approvals import APPROVE
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.util.errors import UsageError
from simian_army.faults.kubernetes.node_cordon import NodeCordon
from tests.stories.shop import CORDON_NODES, DONE, EVICT_PODS, Shop, agent_if, meanwhile, monkey, pending_run
from tools.cluster.waiting import until
from tools.command import run_simian

with_and_without_agent = pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
TESTS = "{name: tests, use: resilience, on: kubernetes, schedule: {every: 2h}}"
RULES = "{name: rules, use: conformity, on: kubernetes, schedule: {every: 2h}}"


def intended_holds(shop: Shop) -> list[float]:
    with open_context(read_config(shop.config)) as context:
        return [IntentData.of(event).hold for event in context.ledger.query(phase=Phase.INTENDED)]


@pytest.mark.slow
@with_and_without_agent
def test_fault_lasts_for_the_shorter_hold(shop: Shop, agent: bool) -> None:
    with agent_if(shop, agent):
        assert once("nodes", config=shop.config, hold="2s") == DONE
    assert intended_holds(shop) == [2]
    assert shop.cordoned() == []


@pytest.mark.slow
def test_approved_fault_keeps_the_shorter_hold(shop: Shop) -> None:
    def approve() -> None:
        shop.annotate("Node", "node-a", APPROVE, until("a run to wait for approval", lambda: pending_run(shop)))

    shop.configure(monkey("nodes", "node-cordon", select="{names: [node-a]}", hold="5s", approval="{}"))
    with agent_if(shop, runs=True), meanwhile(approve):
        once("nodes", config=shop.config, hold="2s")
    assert intended_holds(shop) == [2]


@pytest.mark.slow
@with_and_without_agent
def test_longer_hold_is_refused(shop: Shop, agent: bool) -> None:
    with agent_if(shop, agent):
        refused = run_simian("once", "nodes", "--hold", "61m", cwd=shop.folder)
    assert refused.returncode == UsageError.exit_code
    assert "1 h 1 min" in refused.stdout + refused.stderr
    assert shop.writes() == []


def test_hold_may_equal_the_monkeys_own(shop: Shop) -> None:
    assert once("nodes", config=shop.config, hold="1h", dry_run=True) == DONE


@pytest.mark.parametrize(
    ("name", "hold"),
    [("nodes", "0s"), ("nodes", ""), ("nodes", "30"), ("pods", "1s"), ("tests", "1s"), ("rules", "1s")],
)
def test_unusable_hold_is_refused(shop: Shop, name: str, hold: str) -> None:
    shop.configure(EVICT_PODS, CORDON_NODES, TESTS, RULES)
    with pytest.raises(UsageError, match="hold"):
        once(name, config=shop.config, hold=hold)
    assert shop.writes() == []


def test_hold_below_the_faults_minimum_is_refused(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(NodeCordon, "shortest_hold", timedelta(minutes=1), raising=False)
    with shop.app() as app, pytest.raises(UsageError, match="at least 1 min"):
        with_shorter_hold(app.monkeys_by_name["nodes"], timedelta(seconds=59), app.kinds)
