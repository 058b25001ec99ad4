"""The console in a real Chromium, with a running agent and 200 workloads."""

from __future__ import annotations

from pathlib import Path

import pytest
from playwright.sync_api import expect

from simian_army.console import coverage
from simian_army.core.model import Json
from tests.chromium import DESKTOP, Tabs
from tests.console.visitor import visiting
from tests.stories.large_fleet import FAILING, open_large_fleet
from tests.stories.shop import OPT_IN, monkey, run_monkey, running_agent, skip_time, workload

pytestmark = pytest.mark.real


def ranker(namespace: str, node: str) -> Json:
    deployment = workload("Deployment", "ranker", {OPT_IN: "enabled"}, replicas=2)
    deployment["metadata"]["namespace"] = namespace
    deployment["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": node}
    return deployment


def test_partly_failed_run_and_a_cluster_outage(tmp_path: Path, tabs: Tabs, monkeypatch: pytest.MonkeyPatch) -> None:
    with open_large_fleet(tmp_path, 198) as fleet:
        shop = fleet.shop
        both = monkey("both", "pod-evict, mode: all", select="{labels: app=ranker}")
        shop.configure(both, safety="min_age: 0s", budget="max_percent: 50, concurrent: 20, per_hour: 100")
        shop.change("Node", "full", {"spec": {"unschedulable": None}})
        shop.create(ranker("shipping", "full"), ranker("media", "roomy"))
        assert shop.server.settle(60)
        shop.change("Node", "full", {"spec": {"unschedulable": True}})
        with shop.app() as app:
            assert len(run_monkey(app, "both", 24).taken) == 2
            assert shop.server.settle(60)
            app.fault_holder.tick()
            skip_time(shop, app, 301)
            app.fault_holder.tick()

            with running_agent(app), visiting(shop) as visitor:
                page = tabs.open(visitor.link())
                squares = page.locator(".teams a")
                expect(squares).to_have_count(200)
                expect(page.locator(".teams a.failed")).to_have_count(len(FAILING) + 1)
                expect(page.locator("#failed summary").first).to_contain_text("shipping/ranker")
                box = page.locator(".teams").bounding_box()
                assert box
                assert box["y"] + box["height"] <= DESKTOP[1]

                monkeypatch.setattr(coverage, "MAX_AGE", 3.0)
                with shop.refusing("GET", "/apis/apps/", code=503):
                    expect(page.locator("#coverage")).to_contain_text("Coverage is unknown")
                expect(squares).to_have_count(200)

                page.get_by_role("link", name="media/ranker: passed").click()
                expect(page.locator("#result-pod-evict")).to_contain_text("passed")
                expect(page.locator("main")).not_to_contain_text("shipping/ranker")
