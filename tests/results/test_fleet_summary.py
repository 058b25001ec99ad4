"""The summary names whatever holds a fleet back, and calls it running only if nothing does."""

from datetime import UTC, datetime

import pytest

from simian_army.core.events.attempts import Pause, SpentRate
from simian_army.core.model.entities import Halt
from simian_army.core.util.values import replace
from simian_army.results.base.explanation import Explanation
from simian_army.results.fleet.fleet_summary import FailureRow, FleetFacts, summarise
from simian_army.results.runs.failures import WorkloadFailure

NOW = datetime(2026, 11, 23, 12, tzinfo=UTC)
RUNNING = FleetFacts("running", {"pods": False, "nodes": False})
HALT = Halt("ann", "incident 7", NOW)


def pause(monkey):
    return Pause(monkey, 1, ("shop/Deployment/web",))


def row(name="web", run="a", *, is_open=True, is_analysed=False, **state):
    explanation = Explanation(f"shop/{name} did not recover within 5 min of losing a pod.")
    about = f"shop/Deployment/{name}", run, NOW, "pod-evict", explanation, "simian analyse"
    return FailureRow(WorkloadFailure(*about, is_analysed=is_analysed, is_open=is_open), f"shop/{name}", **state)


@pytest.mark.parametrize(
    ("facts", "state"),
    [
        ({}, "running"),
        ({"agent": "absent"}, "no agent"),
        ({"monkeys": {}}, "idle"),
        ({"is_dry_run": True}, "dry run"),
        ({"halts": [HALT]}, "halted"),
        ({"blackout": "[sat] until Sunday"}, "blackout"),
        ({"spent_rates": [SpentRate("", "per_day", 20, NOW)]}, "budget spent"),
        ({"spent_rates": [SpentRate("", "per_day", 0, None)]}, "budget spent"),
        ({"stuck": 1}, "stuck"),
        ({"full_ledger": "the disk is full"}, "ledger full"),
        ({"pauses": [pause("")]}, "paused"),
        ({"unreadable": ["cannot check for halts"]}, "unknown"),
        ({"agent": "absent", "pauses": [pause("")], "halts": [HALT]}, "halted, paused, no agent"),
        ({"monkeys": {"pods": True, "nodes": False}, "pauses": [pause("nodes")]}, "paused, dry run"),
    ],
)
def test_state(facts, state):
    assert summarise(replace(RUNNING, **facts)).state == state


@pytest.mark.parametrize(
    "facts",
    [
        {"halts": [replace(HALT, scope="shop")]},
        {"pauses": [pause("pods")]},
        {"monkeys": {"pods": True, "nodes": False}},
        {"blackout": "[sat] until Sunday", "blackout_monkeys": ["pods"]},
    ],
)
def test_a_partial_hold_is_listed_while_the_rest_runs(facts):
    summary = summarise(replace(RUNNING, **facts))
    assert summary.state == "running"
    assert len(summary.conditions) == 1
    assert summary.may_run("nodes")


@pytest.mark.parametrize("monkey", ["", "pods"])
def test_no_run_is_promised_during_a_pause(monkey):
    assert not summarise(replace(RUNNING, pauses=[pause(monkey)])).may_run("pods")


def test_a_workload_is_failing_once_and_until_its_failure_is_closed():
    rows = [row(), row(run="b"), row("cart", is_analysed=True), row("old", is_deleted=True), row("new", is_open=False)]
    assert summarise(replace(RUNNING, failures=rows)).failing == ["shop/web", "shop/cart"]


@pytest.mark.parametrize(
    ("state", "step"),
    [
        ({"is_unrecovered": True, "is_analysed": True}, "repair"),
        ({}, "analyse"),
        ({"is_analysed": True}, "retest"),
        ({"is_unrecovered": True, "is_deleted": True}, "deleted"),
    ],
)
def test_next_step(state, step):
    assert row(**state).step == step


def test_without_a_cause_a_row_shows_what_was_observed():
    assert row().cause.startswith("observed: shop/web did not recover within 5 min")
