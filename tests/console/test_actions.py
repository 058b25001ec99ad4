"""Repeated actions change nothing, and each action reports what has really happened."""

from dataclasses import replace
from functools import partial

import pytest

from simian_army.actions.halt import halt_fleet
from simian_army.core.events.event import Phase
from simian_army.core.util.threads import in_background
from tests.console.faults import cordon, halt_of
from tests.console.runs import events
from tests.console.visitor import visiting
from tests.stories.failures import DELETE_WEB, run_that_fails
from tests.stories.shop import CORDON_NODES, revert_all, run_monkey

pytestmark = pytest.mark.slow
MAY_START = "console: {start: true}"


def test_longest_analysis_is_recorded_once(shop):
    shop.configure(DELETE_WEB, more=MAY_START)
    fields = {f"{name}{number}": "因" * 300 for name in ("why", "remedy", "owner") for number in range(1, 6)}
    with shop.app() as app, visiting(shop) as visitor:
        press = partial(visitor.post, f"/analyse?run={run_that_fails(shop, app)}", **fields)
        replies = [reply.result().text for reply in [in_background(press), in_background(press)]]
    assert sorted("Already done" in text for text in replies) == [False, True]
    assert len(events(shop, Phase.ANALYSED)) == 1


def test_every_halt_is_shown_until_it_is_lifted(shop):
    shop.configure(more=MAY_START)
    with visiting(shop) as visitor:
        visitor.post("/halt", reason="last week")
        visitor.post("/resume", reason="over")
        for reason in ("incident 7", "incident 8", "incident 8"):
            visitor.post("/halt", reason=reason)
        page = visitor.get().text
    assert page.count("is halted: incident 7") == 1
    assert page.count("is halted: incident 8") == 1
    assert "last week" not in page


def test_repeated_halt_changes_nothing(shop, visitor):
    press = partial(visitor.post, "/halt", reason="incident 7")
    double_click = [reply.result().text for reply in [in_background(press), in_background(press)]]
    assert sorted("Already done" in text for text in double_click) == [False, True]
    assert "Already done" in replace(visitor, name="Bob").post("/halt").text
    assert len(events(shop, Phase.HALTED)) == 1


def test_resume_happens_once_and_the_next_halt_counts(shop):
    shop.configure(CORDON_NODES, more=MAY_START)
    with visiting(shop) as visitor:
        visitor.post("/halt")
        assert "/monkeys/run" not in visitor.get("/monkeys").html
        visitor.post("/resume", reason="over")
        assert "Already done" in visitor.post("/resume", reason="over").text
        assert "Halted:" in visitor.post("/halt").text
    assert halt_of(shop)


def test_repeated_halt_reverts_what_is_still_active(shop):
    shop.configure(CORDON_NODES)
    with shop.app() as app:
        cordon(shop, app, "node-a")
        halt_fleet(app.context.loaded, "incident 7")
    with visiting(shop) as visitor:
        assert "Stopped 1 fault" in visitor.post("/halt").text
    assert shop.cordoned() == []


def test_denied_test_is_not_reported_as_started(shop):
    shop.configure(more=MAY_START)
    with visiting(shop) as visitor:
        assert "opt-in" in visitor.post("/test?id=shop/Deployment/web").text


def test_monkey_card_names_an_earlier_run_that_holds_a_fault(shop):
    shop.configure(CORDON_NODES)
    with shop.app() as app, visiting(shop) as visitor:
        (run,) = cordon(shop, app, "node-a")
        run_monkey(app, "nodes", 1, only="no-such-node")
        assert f"Run {run} still has an active fault" in visitor.get("/monkeys").text
        revert_all(app)
