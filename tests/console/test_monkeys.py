"""An operator runs a monkey from the console."""

from http import HTTPStatus

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.model.waivers import Waiver
from tests.console.game_days import MAY_START
from tests.console.runs import events, with_and_without_agent
from tests.console.visitor import Reply, Visitor, visiting
from tests.stories.shop import ALWAYS_BLACKOUT, CORDON_NODES, EVICT_PODS, Shop, agent_if, monkey, run_monkey
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow
RULES = "{name: rules, use: conformity, on: kubernetes, schedule: {manual: true}}"


@pytest.fixture(autouse=True)
def may_start(shop: Shop) -> None:
    shop.configure(EVICT_PODS, CORDON_NODES, RULES, more=MAY_START)


def run(visitor: Visitor, name: str, **fields: str) -> Reply:
    return visitor.post(f"/monkeys/run?monkey={name}", **fields)


def test_page_lists_monkeys_and_offers_hold_only_where_it_applies(visitor: Visitor) -> None:
    page = visitor.get("/monkeys")
    assert "node-cordon for 1 h" in page.text
    assert page.html.count('action="/monkeys/run?') == 3
    assert page.html.count('name="hold"') == 1


def test_running_needs_console_start(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    with visiting(shop) as visitor:
        assert "/monkeys/run" not in visitor.get("/monkeys").html
        assert run(visitor, "pods").status == HTTPStatus.FORBIDDEN
    assert shop.writes() == []


@with_and_without_agent
def test_run_with_target_and_shorter_hold(shop: Shop, agent: bool) -> None:
    with agent_if(shop, agent), visiting(shop) as visitor:
        assert "Started: node-cordon on node node-a" in run(visitor, "nodes", target="node-a", hold="2s").text
        until("the result", lambda: "Not tested" in visitor.get("/monkeys").text)
    (intent,) = events(shop, Phase.INTENDED)
    assert IntentData.of(intent).hold == 2
    assert shop.cordoned() == []


def test_ledger_has_the_users_name_and_reason(shop: Shop) -> None:
    with agent_if(shop, runs=True), visiting(shop) as visitor:
        run(visitor, "pods", reason="before the sale")
    request, _acknowledgement = events(shop, Phase.REQUESTED)
    assert request.actor == "Ada (console)"
    assert RequestData.of(request).reason == "before the sale"


@with_and_without_agent
def test_run_with_a_waiver(shop: Shop, agent: bool) -> None:
    shop.configure(EVICT_PODS, more=MAY_START, safety=f"{ALWAYS_BLACKOUT}\nwaivable: [hours]")
    with agent_if(shop, agent), visiting(shop) as visitor:
        page = visitor.get("/monkeys").html
        assert ('name="waive-hours"' in page, 'name="waive-cooldown"' in page) == (True, False)
        assert "waive hours" in run(visitor, "pods", target="shop/web").text
        assert "needs a reason" in run(visitor, "pods", **{"waive-hours": "on"}).text
        assert "safety.waivable" in run(visitor, "pods", reason="drill", **{"waive-cooldown": "on"}).text
        assert (
            "Started" in run(visitor, "pods", target="shop/web", **{"waive-hours": "on", "waiver-reason": "drill"}).text
        )
    (intent,) = events(shop, Phase.INTENDED)
    assert IntentData.of(intent).waiver == Waiver(("hours",), "Ada (console)", "drill")


@with_and_without_agent
def test_guards_apply(shop: Shop, agent: bool) -> None:
    with agent_if(shop, agent), visiting(shop) as visitor:
        assert "PDB shop/checkout" in run(visitor, "pods", target="shop/checkout").text
        visitor.post("/halt")
        assert "Started" not in run(visitor, "pods").text
    assert shop.evictions() == 0


@with_and_without_agent
def test_bad_input_starts_nothing(shop: Shop, agent: bool) -> None:
    with agent_if(shop, agent), visiting(shop) as visitor:
        replies = [
            run(visitor, "podz"),
            run(visitor, "pods", target="<b>web</b>"),
            run(visitor, "pods", target="shop/\0"),
            run(visitor, "nodes", hold="2h"),
            run(visitor, "nodes", hold="soon"),
        ]
        assert "<b>" not in visitor.get("/monkeys").html
    assert {reply.status for reply in replies} == {HTTPStatus.BAD_REQUEST}
    assert shop.writes() == []


def test_second_press_starts_no_second_run(shop: Shop, visitor: Visitor) -> None:
    run(visitor, "nodes")
    assert "Already running" in run(visitor, "nodes").text
    assert len(events(shop, Phase.FIRED)) == 1


@with_and_without_agent
def test_exit_reverts_only_the_consoles_own_faults(shop: Shop, agent: bool) -> None:
    with agent_if(shop, agent):
        with visiting(shop) as visitor:
            run(visitor, "nodes")
            assert shop.cordoned() == ["node-a"]
        assert shop.cordoned() == (["node-a"] if agent else [])


@with_and_without_agent
def test_dry_run_changes_nothing(shop: Shop, agent: bool) -> None:
    shop.configure(monkey("pods", "pod-evict", dry_run="true"), more=MAY_START)
    with agent_if(shop, agent), visiting(shop) as visitor:
        assert "would be injected" in run(visitor, "pods").text
    assert shop.writes() == []


def test_conformity_run_lists_errors_first(visitor: Visitor) -> None:
    first_finding = run(visitor, "rules").html.split("<li>")[1]
    assert "no readiness probe on container web" in first_finding


def test_result_links_to_its_report(shop: Shop, visitor: Visitor) -> None:
    run(visitor, "pods")
    (fired,) = events(shop, Phase.FIRED)
    assert f"/report?run={fired.run}" in visitor.get("/monkeys").html


def test_approval_is_still_required(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-evict", approval="{}"), more=MAY_START)
    with agent_if(shop, runs=True), visiting(shop) as visitor:
        assert "simian-army/approve" in run(visitor, "pods").text
    assert shop.evictions() == 0


def test_page_shows_runs_that_were_started_elsewhere(shop):
    with shop.app() as app, visiting(shop) as visitor:
        run_monkey(app, "rules")
        run_monkey(app, "nodes")
        page = visitor.get("/monkeys").text
    assert "no readiness probe" in page
    assert "Running: node-cordon" in page
