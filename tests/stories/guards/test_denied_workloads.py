"""A run checks one pod of a workload that is denied as a whole, and stores only the guards that denied it."""

import json

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.runs import SummaryData
from tests.stories.shop import agent_if, events, monkey, run_monkey
from tools.command import run_simian

EVICT_WEB = monkey("pods", "pod-evict", select="{labels: app=web}")


def stored_denials(app):
    (summary,) = events(app, Phase.DENIED)
    return SummaryData.of(summary).denied


def test_workload_in_its_cooldown_takes_half_a_kilobyte(shop):
    shop.configure(
        EVICT_WEB, budget="cooldown: 7d, max_percent: 100, concurrent: 5, per_group: 5", safety="quorum: {whole: false}"
    )
    with shop.app() as app:
        assert run_monkey(app, "pods").taken
        run_monkey(app, "pods", hour=1)
        (denied,) = stored_denials(app)
    assert [decision.guard for decision in denied.decisions] == ["budget"]
    assert len(json.dumps(denied.data, separators=(",", ":"))) < 500


@pytest.mark.parametrize(
    ("budget", "safety"),
    [("max_percent: 10", ""), ("max_percent: 100", "quorum: {keep: 4}")],
    ids=["too small for its budget", "too small for its quorum"],
)
def test_small_workload_is_checked_once(shop, budget, safety):
    shop.configure(EVICT_WEB, budget=budget, safety=safety)
    with shop.app() as app:
        run_monkey(app, "pods")
        assert len(stored_denials(app)) == 1


def test_denial_of_one_pod_does_not_skip_the_others(shop):
    shop.configure(EVICT_WEB, budget="max_percent: 100, per_node: 0")
    with shop.app() as app:
        run_monkey(app, "pods")
        assert len(stored_denials(app)) == 4


@pytest.mark.slow
def test_requested_run_stores_its_denials_once(shop):
    shop.configure(EVICT_WEB, budget="max_percent: 10")
    with agent_if(shop, True):
        output = run_simian("once", "pods", "--json", cwd=shop.folder).stdout
    printed = {event.get("event"): event.get("data") for event in map(json.loads, output.splitlines())}
    assert len(printed["denied"]["denied"]) == 1
    assert printed["closed"]["denied"] == printed["denied"]["denied"]
    with shop.app() as app:
        stored = [event.phase for event in app.context.ledger.query() if SummaryData.of(event).denied]
    assert stored == [Phase.DENIED]
