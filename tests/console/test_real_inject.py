"""From a fault by hand to the retest that closes its failure, in a real Chromium."""

import pytest
from playwright.sync_api import Locator, expect

from simian_army.console.tickets import issue_ticket
from simian_army.core.events.approvals import approval_key
from simian_army.core.events.event import Phase
from tests.chromium import PHONE, Tabs, barriers
from tests.console.runs import events, with_and_without_agent
from tests.console.visitor import visiting
from tests.stories.failures import DELETE_WEB, run_that_fails
from tests.stories.operators.fleet import policy, restrict
from tests.stories.shop import ALWAYS_BLACKOUT, KEY, Shop, agent_if
from tools.cluster.waiting import until

pytestmark = pytest.mark.real


def check_guards(form: Locator, *waivers: str) -> None:
    for name in waivers:
        form.get_by_label(f"Waive {name}").check()
    form.get_by_label("Reason").fill("a drill")
    form.get_by_role("button", name="Check the guards").click()


def test_inject_analyse_and_retest(shop: Shop, tabs: Tabs) -> None:
    shop.configure(
        budget="max_percent: 100",
        safety=f"waivable: [cooldown, hours]\n{ALWAYS_BLACKOUT}\nrecovery_limit: 20s",
        more="console: {start: true, faults: [pod-delete, scale-down]}",
    )
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})  # its invented address must get no requests
    shop.change("Node", "node-a", {"spec": {"unschedulable": True}})  # the only node where web may run
    with visiting(shop) as visitor:
        page = tabs.open(visitor.link("/workload?id=shop/web"), "Ada", PHONE)
        answer = page.locator("#answer")
        form = page.locator("#inject-pod-delete")
        form.locator("summary").click()
        check_guards(form)
        expect(answer).to_contain_text("waive hours")
        check_guards(form, "hours")
        expect(answer).to_contain_text("Allowed")
        assert barriers(page) == ""
        assert events(shop, Phase.INTENDED) == []

        answer.get_by_role("button", name="Inject pod-delete").click()
        expect(page.locator("#failures")).to_contain_text("did not recover")
        assert (
            "Ada (console) waived hours: a drill" in visitor.get("/report", run=events(shop, Phase.JUDGED)[0].run).text
        )
        shop.change("Node", "node-a", {"spec": {"unschedulable": None}})
        assert shop.server.settle(60)
        retest = page.locator("[id^=retest-]")
        retest.locator("summary").click()
        page.get_by_label("Cause 1").fill("the only node was cordoned")
        page.get_by_role("button", name="Record the analysis").click()
        expect(answer).to_contain_text("Recorded")

        expect(page.locator("#failures")).to_contain_text("awaits a retest")
        expect(retest).to_have_attribute("open", "")  # the live update has kept the form
        check_guards(retest, "cooldown", "hours")
        expect(answer).to_contain_text("Allowed")
        answer.get_by_role("button", name="Start the retest").click()
        expect(page.locator(".outcome")).to_contain_text("Passed")
        expect(page.locator("#failures")).to_contain_text("fixed")
        expect(retest).to_have_count(0)
        expect(page.locator("main")).not_to_contain_text("open failure")


@with_and_without_agent
def test_fault_waits_for_its_approval(shop, tabs, agent):
    shop.configure(safety="by_hand: {approval: {}}", more="console: {start: true, faults: [scale-down]}")
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})
    with agent_if(shop, agent), visiting(shop) as visitor:
        page = tabs.open(visitor.link("/workload?id=shop/web"), "Ada")
        form = page.locator("#inject-scale-down")
        form.locator("summary").click()
        form.locator("[name=set-to]").fill("2")
        check_guards(form)
        expect(page.locator("#answer")).to_contain_text("to=2")
        form.locator("[name=set-to]").fill("3")
        expect(page.get_by_role("button", name="Inject scale-down")).to_have_count(0)
        check_guards(form)
        page.get_by_role("button", name="Inject scale-down").dblclick()
        expect(page.locator("#conditions")).to_contain_text("Awaiting approval")

        page.wait_for_timeout(5000)  # the leader checks twice whether the sender is still there
        assert events(shop, Phase.DENIED) == []
        assert events(shop, Phase.INTENDED) == []

        (pending,) = events(shop, Phase.PENDING)
        shop.annotate("Namespace", "shop", approval_key(pending.run), "true")
        expect(page.locator(".outcome")).to_contain_text("Fault active")
        until("the fault", lambda: shop.get("Deployment", "web")["spec"]["replicas"] == 3)
        assert "Parameters: to=3" in visitor.get().text
        page.get_by_role("button", name="Stop this").click()
        expect(page.locator("#answer")).to_contain_text("Stopped")


def test_typed_analysis_survives_a_colleagues(shop, tabs):
    shop.configure(DELETE_WEB, more="console: {start: true}")
    with shop.app() as app, visiting(shop) as visitor:
        run = run_that_fails(shop, app)
        page = tabs.open(visitor.link("/workload?id=shop/web"))
        page.get_by_label("Cause 1").fill("my own theory")
        visitor.post(f"/analyse?run={run}", why1="no free node")
        expect(page.locator("#answer")).to_contain_text("my own theory")


def test_only_another_operator_is_offered_the_approval(shop, tabs):
    by_hand = "faults: [pod-delete], approval: {by: another-operator}"
    restrict(shop, by_hand=by_hand, more="console: {start: true, faults: [pod-delete]}")
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})
    ada, bob = (issue_ticket(KEY.encode(), name, shop.clock.now()) for name in ("ada", "bob"))
    with policy(shop), visiting(shop) as visitor:
        visitor.post("/inject", target="shop/Deployment/web", fault="pod-delete", ticket=ada)
        (pending,) = events(shop, Phase.PENDING)
        for ticket in ("", ada):
            page = tabs.open(visitor.link(f"/#ticket={ticket}"))
            expect(page.get_by_role("button", name="Reject")).to_be_visible()
            expect(page.get_by_role("button", name="Approve")).to_have_count(0)
            assert visitor.post("/approve", run=pending.run, ticket=ticket).status == 403

        page = tabs.open(visitor.link(f"/#ticket={bob}"), size=PHONE)
        assert barriers(page) == ""
        page.get_by_role("button", name="Approve").click()
        (intent,) = until("the fault", lambda: events(shop, Phase.INTENDED))
        assert "Already done" in visitor.post("/approve", run=pending.run, ticket=bob).text
    assert "bob (console, verified)" in intent.data["approved"]
