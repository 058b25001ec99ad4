"""The fleet's map, the coverage matrix and a workload's page in a real Chromium."""

from pathlib import Path

import pytest
from playwright.sync_api import expect

from simian_army.console import coverage
from simian_army.core.util.values import replace
from simian_army.report.web_page import write_coverage
from simian_army.results.fleet.coverage import Cell
from tests.chromium import DESKTOP, PHONE, Tabs, barriers
from tests.console.faults import INJECTED, WEB, halt_of, record
from tests.console.visitor import visiting
from tests.report.coverage_rows import coverage_of, row
from tests.stories.failing import breaking_steady_state
from tests.stories.resilience_results import DROPS_REQUESTS, record_test
from tests.stories.shop import Shop, finish, monkey, run_monkey

pytestmark = pytest.mark.real


@pytest.mark.parametrize(("size", "scheme"), [(PHONE, "dark"), (DESKTOP, "light")], ids=["phone", "desktop"])
def test_from_the_table_to_the_analysis(shop: Shop, tabs: Tabs, size, scheme) -> None:
    with breaking_steady_state(shop) as steady_state:
        shop.configure(monkey("pods", "pod-evict", steady_state=steady_state), more="console: {start: true}")
        with shop.app() as app:
            run_monkey(app, "pods", only="shop/Deployment/web")
            finish(app)
    record_test(shop, DROPS_REQUESTS)
    with visiting(shop) as visitor:
        page = tabs.open(visitor.link(), "Ada", size, scheme)
        squares = page.locator(".teams a")
        expect(squares).to_have_count(6)
        assert barriers(page) == ""
        page.get_by_role("link", name="Search", exact=True).click()
        rows = page.locator("#coverage th[scope=row]")
        expect(rows).to_have_count(6)
        assert barriers(page) == ""
        page.get_by_label("State").select_option("failed")
        page.get_by_role("button", name="Filter").click()
        expect(rows).to_have_count(1)

        rows.get_by_role("link", name="shop/web").click()
        expect(page.locator("#weaknesses")).to_contain_text("preStop")
        page.locator("#result-pod-evict > summary").click()
        expect(page.locator("#result-pod-evict .scaled p").first).to_be_visible()
        assert barriers(page) == ""

        page.get_by_role("button", name="Run simian test").click()
        expect(page.locator("#test")).to_contain_text("Not tested")  # it has not opted in to tests

        page.get_by_label("Cause 1").fill("the page has one replica")
        page.get_by_role("button", name="Stop everything").click()  # the unfinished form does not block it
        expect(page.locator("#conditions")).to_contain_text("Halted")
        assert halt_of(shop)
        page.get_by_label("Remedy 1").fill("add a replica")
        page.get_by_label("Owner 1").fill("storefront")
        page.get_by_role("button", name="Record the analysis").click()
        expect(page.locator("#answer")).to_contain_text("Recorded")

        page.locator("#result-pod-evict").get_by_role("link").click()
        expect(page.locator("main")).to_contain_text("the page has one replica")
        assert barriers(page) == ""
        page.get_by_role("link", name="Now", exact=True).click()
        expect(squares).to_have_count(6)


@pytest.mark.parametrize(("size", "owners"), [(200, 12), (200, 60), (2000, 9), (2000, 200)])
def test_map_fits_on_one_screen_despite_faults_and_halts(shop: Shop, tabs: Tabs, monkeypatch, size, owners) -> None:
    cells = [Cell("failed" if number % 25 == 0 else "passed", run="run") for number in range(size)]
    workloads = [row(f"api-{number}", f"team-{number % owners}", evict=cell) for number, cell in enumerate(cells)]
    monkeypatch.setattr(coverage, "read_coverage", lambda _fleet: coverage_of(*workloads))
    with shop.app() as app:
        for workload in workloads[:4]:
            record(app, replace(WEB, id=workload.id, name=workload.name, group=workload.id), INJECTED)
    shop.annotate("Namespace", "shop", "simian-army/halt", "winter sale")

    with visiting(shop) as visitor:
        page = tabs.open(visitor.link())
        expect(page.locator(".teams a")).to_have_count(size)
        expect(page.locator(".teams a.fault-active")).to_have_count(4)
        expect(page.locator("#halts")).to_be_visible()
        expect(page.get_by_role("button", name="Stop this").first).to_be_in_viewport()
        box = page.locator(".teams").bounding_box()
        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")

    assert box
    summary_height = box["y"] if size == 200 else 0
    assert summary_height + box["height"] <= DESKTOP[1]


@pytest.mark.parametrize("faults", [10, 40])
def test_large_matrix_shows_thirty_workloads_and_scrolls_only_itself(tmp_path: Path, tabs: Tabs, faults: int) -> None:
    cells = {f"network-fault{number}": Cell("passed", run="run") for number in range(faults)}
    workloads = [row(f"recommendations-{number}", f"team-{number % 10}", **cells) for number in range(200)]
    file = tmp_path / "coverage.html"
    file.write_text(write_coverage([coverage_of(*workloads)]))

    desktop = tabs.open(file.as_uri(), size=DESKTOP)
    phone = tabs.open(file.as_uri(), size=PHONE)

    top = desktop.locator(".matrix").bounding_box()
    thirtieth = desktop.locator(".matrix th[scope=row]").nth(29).bounding_box()
    assert top and thirtieth and thirtieth["y"] + thirtieth["height"] - top["y"] <= DESKTOP[1]
    for page in (desktop, phone):
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
