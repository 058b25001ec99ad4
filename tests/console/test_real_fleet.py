"""The console in a real Chromium, with a running agent and 200 workloads. One test builds that fleet, for speed."""

from datetime import timedelta
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from simian_army.app.build import App
from simian_army.console import coverage, routes
from simian_army.core.events.approvals import approval_key
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Json
from tests.chromium import Tabs
from tests.console.visitor import visiting
from tests.stories.large_fleet import FAILING, open_large_fleet
from tests.stories.shop import OPT_IN, Shop, events, monkey, run_monkey, running_agent, skip_time, workload
from tools.cluster.waiting import until

pytestmark = pytest.mark.real

EVICT_RANKERS = monkey("rankers", "pod-evict, mode: all", select="{labels: app=ranker}")

APPROVAL_DELAY = timedelta(seconds=5)
"""Long enough for the leader to check twice whether the sender of a pending run is still there."""


def test_partly_failed_run_outage_and_late_approval(tmp_path: Path, tabs: Tabs, monkeypatch) -> None:
    monkeypatch.setattr(routes, "EVERY", 1.0)  # as in production, because this page costs more than the shop's
    monkeypatch.setattr(coverage, "MAX_AGE", 3600.0)  # so that only a retry restores the map after the outage
    with open_large_fleet(tmp_path, 198) as fleet:
        shop = fleet.shop
        shop.configure(
            EVICT_RANKERS,
            safety="min_age: 0s\nby_hand: {approval: {}}",
            budget="cooldown: 0s, max_percent: 50, concurrent: 20, per_hour: 100, per_day: 100",
            more="console: {start: true, faults: [scale-down]}",
        )
        with shop.app() as app:
            fail_one_of_two_rankers(shop, app)
            with running_agent(app), visiting(shop) as visitor:
                page = tabs.open(visitor.link(), "Ada")
                squares = page.locator(".teams a")
                expect(squares).to_have_count(200)
                expect(page.locator(".teams a.failed")).to_have_count(len(FAILING) + 1)
                expect(page.locator("#failed summary").first).to_contain_text("shipping/ranker")

                # The workload that passed does not show the run's failure.
                page.get_by_role("link", name="media/ranker: passed").click()
                expect(page.locator("#result-pod-evict")).to_contain_text("passed")
                expect(page.locator("main")).not_to_contain_text("shipping/ranker")

                request_scale_down(page)
                (pending,) = until("the pending run", lambda: events(app, Phase.PENDING))

                # The cluster goes away and returns while that run waits.
                with monkeypatch.context() as patch, shop.refusing(code=503):
                    patch.setattr(coverage, "MAX_AGE", 3.0)
                    expect(page.locator("main")).to_contain_text("the workload could not be read")
                    page.get_by_role("link", name="Now", exact=True).click()
                    expect(page.locator("#coverage")).to_contain_text("Coverage is unknown")
                expect(squares).to_have_count(200)

                until("the approval to be late", lambda: shop.clock.now() - pending.at > APPROVAL_DELAY)
                expect(page.get_by_role("button", name="Reject")).to_be_visible()
                shop.annotate("Namespace", "media", approval_key(pending.run), "true")
                expect(page.get_by_role("link", name="media/ranker: fault active")).to_be_visible()


def fail_one_of_two_rankers(shop: Shop, app: App) -> None:
    """Evict a pod of media/ranker and one of shipping/ranker in one run. The second has no room for a new pod."""
    shop.change("Node", "full", {"spec": {"unschedulable": None}})
    shop.create(ranker("shipping", "full"), ranker("media", "roomy"))
    shop.change("Node", "full", {"spec": {"unschedulable": True}})
    assert len(run_monkey(app, "rankers", 24).taken) == 2
    assert shop.server.settle(60)
    app.fault_holder.tick()
    skip_time(shop, app, 301)
    app.fault_holder.tick()


def ranker(namespace: str, node: str) -> Json:
    deployment = workload("Deployment", "ranker", {OPT_IN: "enabled"}, replicas=2)
    deployment["metadata"]["namespace"] = namespace
    deployment["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": node}
    return deployment


def request_scale_down(page: Page) -> None:
    form = page.locator("#inject-scale-down")
    form.locator("summary").click()
    form.locator("[name=set-to]").fill("1")
    form.get_by_label("Reason").fill("a drill")
    form.get_by_role("button", name="Check the guards").click()
    page.get_by_role("button", name="Inject scale-down").click()
