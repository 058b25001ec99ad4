"""A fault goes through its steps: select, check, record, inject, observe, hold, revert."""

from typing import Any

import pytest

from simian_army.app.build import App
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Decision, Evidence, Mark
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.errors import LedgerError, Refused, Unknown
from simian_army.core.util.values import replace
from simian_army.engine import observe
from simian_army.engine.model import FiredRun
from tests.stories.shop import NOON, Shop, denials, events, monkey, phases, result, revert_all, run_monkey


def test_an_evicted_pod_is_recorded_first_then_evicted_and_its_group_recovers(shop: Shop) -> None:
    with shop.app() as app:
        outcome = run_monkey(app, "pods")
        assert outcome.taken[0].fault.target.group == "shop/Deployment/web"
        assert phases(app) == ["intended", "injected", "observed"]
        assert shop.evictions() == len(shop.writes()) == 1
        assert result(app, outcome.run.id)["outcome"] == "clean"
        assert app.context.ledger.verify() == []
        again = run_monkey(app, "pods")
        assert not again.taken, "a fire time runs once"
        assert again.error
    assert shop.evictions() == 1


def test_a_cordoned_node_is_marked_until_it_is_reverted(shop: Shop) -> None:
    with shop.app() as app:
        run_monkey(app, "nodes")
        assert shop.cordoned() == ["node-a"]
        assert shop.get("Node", "node-a")["metadata"]["labels"]["simian-army/held"] == "true"
        revert_all(app)
        assert "reverted" in phases(app)
        assert app.context.ledger.open_faults() == []
    assert shop.cordoned() == []
    assert "simian-army/held" not in shop.get("Node", "node-a")["metadata"]["labels"]


def test_a_dry_run_selects_and_checks_but_writes_nothing_to_the_cluster(shop: Shop) -> None:
    with shop.app(dry_run=True) as app:
        for name in app.monkeys_by_name:
            assert run_monkey(app, name).taken
        assert events(app, Phase.INTENDED) == []
        assert all(event.dry_run for event in events(app, Phase.SKIPPED))
    assert shop.writes() == []


@pytest.mark.slow
def test_the_same_seed_and_candidates_select_the_same_targets(shop: Shop) -> None:
    def select() -> list[str]:
        shop.lose_ledger()
        with shop.app(dry_run=True) as app:
            return [run_monkey(app, "pods", hour).taken[0].fault.target.id for hour in range(9)]

    first = select()
    assert select() == first
    assert len(set(first)) > 1


def test_a_run_that_injects_nothing_is_one_event_with_the_reasons(shop: Shop) -> None:
    for hour, (monkeys, summary) in enumerate(
        [
            (monkey("pods", "pod-evict", select="{labels: app=unknown}"), {"candidates": 0, "spared": []}),
            (monkey("pods", "pod-evict", select="{labels: app=cart}"), {"candidates": 3, "eligible": 0}),
            (monkey("pods", "pod-evict, mode: {fixed-percent: 1}"), {"eligible": 6, "want": 0, "drawn": []}),
            (monkey("pods", "pod-evict", select="{labels: app=checkout}"), {"eligible": 2, "refused": {"quorum": 1}}),
        ]
    ):
        shop.configure(monkeys)
        with shop.app() as app:
            run = run_monkey(app, "pods", hour).run.id
            (event,) = events(app, Phase.DENIED, run=run)
        assert {key: event.data[key] for key in summary} == summary
        assert event.data["taken"] == 0
    assert shop.writes() == []


# What goes wrong on the way


def run_with(app: App, name: str, **changes: Any) -> FiredRun:
    """Let a monkey run with parts of the engine's context replaced."""
    engine = replace(app.engine, context=replace(app.engine.context, **changes))
    return engine.fire(app.monkeys_by_name[name], NOON)


def test_a_run_that_cannot_list_its_targets_is_a_failed_run(shop: Shop) -> None:
    with shop.app() as app, shop.refusing("GET", "/pods", code=500, message="etcd is down"):
        assert "etcd is down" in run_monkey(app, "pods").error
        (event,) = events(app, Phase.FAILED)
        assert "etcd is down" in event.data["error"]


def test_nothing_is_injected_when_the_intent_cannot_be_recorded(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def reserve(*_: object) -> None:
        raise LedgerError("the disk is full")

    with shop.app() as app:
        monkeypatch.setattr(type(app.context.ledger), "reserve", reserve)
        with pytest.raises(LedgerError, match="the disk is full"):
            run_monkey(app, "pods")
    assert shop.writes() == []


class AllowsOnce:
    """Denies when it is asked again, as the budget does if another fault began meanwhile."""

    name = "once"
    when_recorded = True
    calls = 0

    def __call__(self, scene: Scene) -> Decision:
        self.calls += 1
        return Decision(self.name, allowed=self.calls == 1, reason="another fault was quicker", final=True)


def test_the_limits_are_checked_again_when_the_intent_is_recorded(shop: Shop) -> None:
    with shop.app() as app:
        guards = app.engine.context.guards
        assert [guard.name for guard in guards.when_recorded] == [
            "budget",
            "outage",
            "skew",
            "stuck",
            "halt",
            "quorum",
            "nodes",
            "recovery",
        ]
        outcome = run_with(app, "pods", guards=[*guards, AllowsOnce()])
        assert denials(outcome)["once"] == "another fault was quicker"
    assert shop.writes() == []


def test_a_fault_that_is_refused_after_its_checks_is_denied_and_leaves_nothing_open(shop: Shop) -> None:
    def sign(*_: object) -> Mark:
        raise Refused("its mark would have 9000 bytes")

    with shop.app() as app:
        assert "9000 bytes" in denials(run_with(app, "nodes", sign=sign))["node-cordon"]
        app.context.lease.stop_injections()
        assert "lease" in denials(run_monkey(app, "pods", 2))["pod-evict"]
        assert app.context.lease.is_held(), "no other agent takes over while this one still reverts"
    assert shop.writes() == []
    shop.configure(monkey("pods", "pod-evict", select="{labels: app=checkout}"), safety="quorum: {pdb: false}")
    with shop.app() as app:
        assert "PodDisruptionBudget" in denials(run_monkey(app, "pods", 4))["pod-evict"]
        assert app.context.ledger.open_faults() == []


def test_an_injection_without_an_answer_counts_as_done_and_is_never_repeated(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    def inject(*_: object) -> None:
        raise Unknown("no answer came")

    with shop.app() as app:
        monkeypatch.setattr(type(app.kinds["pod-evict"]), "inject", inject)
        outcome = run_monkey(app, "pods")
        result(app, outcome.run.id)
        assert phases(app) == ["intended", "unknown", "judged"]
        assert len(app.context.ledger.attempts(NOON.replace(year=2020))) == 1
    assert shop.evictions() == 0


@pytest.mark.parametrize("works", [True, False])
def test_a_fault_has_time_to_take_effect(shop: Shop, monkeypatch: pytest.MonkeyPatch, works: bool) -> None:
    looks = iter([False, False])

    def see(*_: object) -> Evidence:
        holds = next(looks, works)
        return Evidence(holds, "a look", under_way=not holds)

    monkeypatch.setattr(observe, "EFFECT_TIMEOUT", 0.5)
    monkeypatch.setattr(observe, "LOOK_EVERY", 0.02)
    with shop.app() as app:
        monkeypatch.setattr(type(app.kinds["pod-evict"]), "observe", see)
        run_monkey(app, "pods")
        assert phases(app)[-1] == ("observed" if works else "no_effect")
