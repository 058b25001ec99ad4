"""After a crash, every fault is found in the ledger, the watchdog's records or a target's mark, and reverted."""

import json
import sqlite3
from collections.abc import Callable
from contextlib import AbstractContextManager, closing
from datetime import timedelta
from functools import partial

import pytest

from simian_army.actions.lead_fleet import leading
from simian_army.agent.client import AgentClient
from simian_army.app.build import App
from simian_army.cli import revert as revert_command
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.model import marks
from simian_army.core.model.entities import Fault, Target
from simian_army.core.util.errors import UsageError
from simian_army.core.util.values import replace
from simian_army.engine.due_after import OPTED_IN, OPTED_OUT
from tests.marks import signed
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    KEY,
    NOON,
    Json,
    Shop,
    events,
    finish,
    phases,
    result,
    revert_all,
    run_monkey,
    running_agent,
)
from tools.cluster.waiting import until


def crash_with_a_cordoned_node(shop: Shop, *, watchdog: bool = False) -> str:
    """Cordon node-a, and end without reverting it, as a killed agent does; returns the run."""
    with shop.app(watchdog=watchdog) as app:
        run = run_monkey(app, "nodes").run.id
        shop.stop_watchdogs()
    assert shop.cordoned() == ["node-a"]
    return run


def revert(shop: Shop, run: str = "") -> int:
    """Run ``simian revert``, for all faults if no run is given."""
    return revert_command.revert(run, config=shop.config, reason="a test", every=not run, force=False, as_json=False)


def recover(app: App) -> int:
    """Look for faults that nobody holds, and revert what must end. Marks that are no good are reported at once."""
    app.recovery.mark_scan.orphans.warnings.settle = timedelta(0)
    count = app.recovery.recover()
    finish(app)
    return count


def warnings(app: App) -> list[Json]:
    """Return the warnings about marks."""
    return [event.data for event in events(app, Phase.FOUND) if event.data["rule"] not in (OPTED_IN, OPTED_OUT)]


def has_no_mark(shop: Shop, node: str) -> bool:
    return "simian-army/" not in json.dumps(shop.get("Node", node)["metadata"])


# The ledger knows


def test_the_next_agent_holds_the_fault_to_its_end_and_reverts_it_once(shop: Shop) -> None:
    run = crash_with_a_cordoned_node(shop)
    with shop.app() as app:
        assert (app.recovery.recover(), app.recovery.recover()) == (1, 0)
        assert shop.cordoned() == ["node-a"], "an hour is not over"
        revert_all(app)
        assert result(app, run)["detail"] == "the fault ended early: the test is over"
        assert phases(app, run)[3:] == ["adopted", "reverted", "judged"]
    assert shop.cordoned() == []


def test_a_fault_ends_at_once_if_its_monkey_is_not_configured_any_more(shop: Shop) -> None:
    run = crash_with_a_cordoned_node(shop)
    shop.configure(EVICT_PODS)
    with shop.app() as app:
        assert app.recovery.recover() == 1
        assert result(app, run)["detail"] == "the fault ended early: monkey nodes is no longer in the configuration"
    assert shop.cordoned() == []


def test_a_fault_in_the_ledger_that_cannot_be_read_keeps_no_other_from_being_recovered(shop: Shop) -> None:
    crash_with_a_cordoned_node(shop)
    with shop.app() as app:
        intent = app.context.event_factory.create(Phase.INTENDED, reason="no details")
        app.context.ledger.append(replace(intent, run="unreadable", target="unknown", dry_run=False))
        assert app.recovery.recover() == 2
        assert len(app.fault_holder.active.held()) == 1
        assert [event.run for event in events(app, Phase.STUCK)] == ["unreadable"]


@pytest.mark.parametrize("lead", [running_agent, partial(leading, why_reverted="the command was interrupted")])
def test_a_revert_that_nobody_answered_is_done_by_the_next_leader(
    shop: Shop, lead: Callable[[App], AbstractContextManager[object]]
) -> None:
    run = crash_with_a_cordoned_node(shop)
    with shop.app() as app:
        AgentClient(app.context.ledger, app.context.event_factory, app.context.clock).request(
            "revert", details=RequestData(run=run)
        )
        app.context.lease.release()
        shop.clock.passed += 600
        with lead(app):
            until("the fault to be reverted", lambda: not shop.cordoned(), 30)


# The ledger is lost


def test_marks_alone_are_enough_to_revert_everything(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    run = crash_with_a_cordoned_node(shop, watchdog=True)
    shop.lose_ledger()
    for file in (shop.folder / "simian.records").glob("simian-*"):
        file.unlink()
    shop.configure(CORDON_NODES, cluster="namespaces: [default]")  # marks are found outside of these, too
    with shop.refusing("GET", "/nodes", code=500, message="etcd is down"):
        assert revert(shop) == 1
    assert "etcd is down" in capsys.readouterr().err
    assert revert(shop, run) == 0
    assert shop.cordoned() == []
    assert has_no_mark(shop, "node-a")
    with pytest.raises(UsageError, match="unknown"):
        revert(shop, "unknown")  # only now: whoever finds a fault without its watchdog may revert it at once
    assert revert(shop) == 0, "once more changes nothing"


def test_a_ledger_that_can_only_be_read_keeps_nothing_from_being_reverted(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    crash_with_a_cordoned_node(shop)
    monkeypatch.setattr("simian_army.ledger.sqlite.LOCK_TIMEOUT_MS", 10)
    with closing(sqlite3.connect(shop.folder / "simian.db", isolation_level=None)) as other_process:
        other_process.execute("BEGIN IMMEDIATE")
        assert revert(shop) == 0
    assert shop.cordoned() == []
    assert "the ledger is unavailable" in capsys.readouterr().err


def test_a_revert_of_another_run_names_what_else_it_reverted(shop: Shop) -> None:
    run = crash_with_a_cordoned_node(shop)
    shop.lose_ledger()
    with pytest.raises(UsageError, match="run unknown has no active fault") as error:
        revert(shop, "unknown")
    assert shop.cordoned() == []
    assert f"also reverted: node node-a (run {run})" in str(error.value)


def test_what_is_reverted_without_the_ledger_is_recorded_when_it_is_back(shop: Shop) -> None:
    run = crash_with_a_cordoned_node(shop, watchdog=True)
    ledger = (shop.folder / "simian.db").read_bytes()
    shop.lose_ledger()
    (shop.folder / "simian.db").write_bytes(b"this was a ledger once" * 500)
    assert revert(shop) == 0
    assert shop.cordoned() == []
    (shop.folder / "simian.db").write_bytes(ledger)
    with shop.app() as app:
        app.fault_holder.start()
        app.fault_holder.close()
        (reverted,) = events(app, Phase.REVERTED, run=run)
        assert reverted.data["late"] is True
        assert app.context.ledger.open_faults() == []


# Marks are written by whoever may edit the target: only those that this fleet signed for it are acted on


def mark_node(shop: Shop, node: str, text: str) -> None:
    """Cordon a node and write a mark on it."""
    metadata = {"labels": {marks.LABEL: "true"}, "annotations": {marks.ANNOTATION: text}}
    shop.change("Node", node, {"metadata": metadata, "spec": {"unschedulable": True}})


def test_a_mark_that_was_copied_from_another_node_is_reported_once_and_never_acted_on(shop: Shop) -> None:
    with shop.app() as app:
        run_monkey(app, "nodes")
        mark_node(shop, "node-b", shop.get("Node", "node-a")["metadata"]["annotations"][marks.ANNOTATION])
        before = shop.get("Node", "node-b")
        for _ in range(2):
            recover(app)
        (warning,) = warnings(app)
        assert (warning["rule"], warning["target"]["name"]) == ("copied-mark", "node node-b")
        revert_all(app)
        assert shop.get("Node", "node-b") == before
        assert has_no_mark(shop, "node-a")


def test_the_marks_of_another_fleet_are_left_to_it(shop: Shop) -> None:
    other_key = "f" * 32
    target = Target("kubernetes", "node", shop.get("Node", "node-b")["metadata"]["uid"], "node-b", "", "", None, {})
    fault = Fault("node-cordon", target, undo={"unschedulable": False})
    mark_node(shop, "node-b", marks.to_text(signed(other_key.encode(), "other", "lost", fault, NOON)))
    with shop.app() as app:
        assert recover(app) == 0
        assert warnings(app) == []
        assert shop.cordoned() == ["node-b"]
    shop.config.write_text(shop.config.read_text().replace("fleet: test", "fleet: other").replace(KEY, other_key))
    shop.lose_ledger()
    with shop.app() as app:
        assert recover(app) == 1
    assert shop.cordoned() == []
