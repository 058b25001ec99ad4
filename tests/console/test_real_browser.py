"""The console in a real Chromium. The other site in these tests is a server that the test starts."""

import re
import threading
from typing import Literal
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import Page, expect

from simian_army.app.actors import ANONYMOUS
from simian_army.console.pages import Pages
from simian_army.console.secret import LIFETIME
from tests.chromium import DESKTOP, OTHER_SITE, PHONE, Tabs, barriers
from tests.console.faults import TWO_AT_ONCE, cordon, halt_of
from tests.console.visitor import Visitor, visiting
from tests.stories.shop import CORDON_NODES, Shop, monkey, run_monkey, running_agent
from tests.stub_server import Reply, serving

pytestmark = pytest.mark.real
GREEN = "No active faults"
RED = "Fault active"
COUNT_ANNOUNCEMENTS = """() => {
  window.heard = [];
  for (const region of document.querySelectorAll("[role=status], [role=alert], [aria-live]"))
    new MutationObserver(() => heard.push(region.textContent)).observe(region, {childList: true, subtree: true, characterData: true});
}"""
HIDE = """() => {
  Object.defineProperty(document, "hidden", {value: true});
  document.dispatchEvent(new Event("visibilitychange"));
}"""
"""A browser without a screen shows all of its tabs."""


def wait_for_ticks(page: Page, ticks: int) -> None:
    countdown = page.locator(".countdown").first
    for _ in range(ticks):
        expect(countdown).not_to_have_text(countdown.inner_text())


def test_one_person_stops_a_fault_with_the_keyboard_and_another_sees_it(
    shop: Shop, visitor: Visitor, tabs: Tabs
) -> None:
    page = tabs.open(visitor.link())
    other = tabs.open(visitor.link())
    requested = list[str]()
    page.on("request", lambda request: requested.append(request.url))
    page.reload()
    page.evaluate(COUNT_ANNOUNCEMENTS)
    with shop.app() as app, running_agent(app):
        expect(page.locator("#line")).to_contain_text(GREEN)
        run_monkey(app, "nodes")
        for each in (page, other):  # each tab has its own stream, so either can be updated first
            expect(each.locator("#line")).to_contain_text(RED)
        stop = page.get_by_role("button", name="Stop this: node-cordon on node-a")
        page.get_by_label("Your name").focus()
        page.keyboard.type("Ada\n")
        for _ in range(4):  # reason, stop everything, report, stop this
            page.keyboard.press("Tab")
        expect(stop).to_be_focused()

        heard = page.evaluate("heard")
        assert heard[-1].startswith(RED)
        wait_for_ticks(page, 2)
        expect(stop).to_be_focused()
        assert page.evaluate("heard") == heard, "a countdown is not read aloud"
        assert (shop.cordoned(), halt_of(shop)) == (["node-a"], None), "Enter in the name has pressed no button"

        page.keyboard.press("Enter")
        expect(page.locator("#answer")).to_contain_text("Evidence: uncordoned")
        expect(other.locator("#line")).to_contain_text(GREEN)
        expect(other.locator("#ended")).to_contain_text("Reverted by Ada (console)")
        expect(page.locator("#content")).to_be_focused()
    assert {urlsplit(url).netloc for url in requested} == {urlsplit(visitor.url).netloc}


@pytest.mark.parametrize("button", ["Stop everything", "Stop all in namespace shop", "Stop this"])
def test_stop_works_on_the_first_click_without_a_name(shop, visitor, tabs, button):
    with shop.app() as app, running_agent(app):
        run_monkey(app, "nodes")
        page = tabs.open(visitor.link(), size=PHONE)
        page.get_by_role("button", name=button).click()
        expect(page.locator("#ended")).to_contain_text(ANONYMOUS)
        assert shop.cordoned() == []


@pytest.mark.parametrize("same_fleet", [True, False])
def test_stop_on_a_stale_page_reaches_only_its_own_fleet(shop, tabs, same_fleet):
    with visiting(shop) as visitor:
        page = tabs.open(visitor.link("/was-it-us"))
    if not same_fleet:
        shop.config.write_text(re.sub(r"(?m)^fleet: .*", "fleet: production", shop.config.read_text()))
    with visiting(shop, port=urlsplit(visitor.url).port):
        page.get_by_role("button", name="Stop everything").click()
        expect(page.locator("#answer")).to_contain_text("Halted" if same_fleet else "Not done")
    assert bool(halt_of(shop)) == same_fleet


def test_the_focus_does_not_move_to_the_button_of_another_fault(shop: Shop, tabs: Tabs) -> None:
    shop.configure(monkey("nodes", "node-cordon", select="{names: [node-a, node-c]}", hold="1h"), budget=TWO_AT_ONCE)
    with shop.app() as app, running_agent(app), visiting(shop) as visitor:
        first, _ = cordon(shop, app, "node-a", "node-c")
        pages = {node: tabs.open(visitor.link()) for node in ("node-a", "node-c")}
        for node, page in pages.items():
            page.get_by_role("button", name=f"Stop this: node-cordon on {node}").focus()
        visitor.post(f"/revert?run={first}")
        expect(pages["node-a"].locator("#content")).to_be_focused()
        expect(pages["node-c"].locator("#open li")).to_have_count(1)
        expect(pages["node-c"].get_by_role("button", name="Stop this: node-cordon on node-c")).to_be_focused()


def test_a_page_that_lost_its_server_is_not_green_and_works_again_when_it_is_back(shop: Shop, tabs: Tabs) -> None:
    with visiting(shop) as visitor:
        page = tabs.open(visitor.link(), "Ada")
        expect(page.locator("#line")).to_contain_text(GREEN)
    expect(page.locator("#line")).to_be_hidden()
    expect(page.locator("#announced")).to_contain_text("The console is not responding")
    page.get_by_role("button", name="Stop everything").click()
    expect(page.locator("#answer")).to_contain_text("The result is unknown")

    with visiting(shop, port=urlsplit(visitor.url).port or 0):  # it has another token
        expect(page.locator("#line")).to_be_visible()
        page.get_by_role("button", name="Stop everything").click()
        expect(page.locator("#answer")).to_contain_text("Halted")


def test_a_page_does_not_show_another_fleet_under_the_name_of_the_first(shop: Shop, tabs: Tabs) -> None:
    with visiting(shop) as visitor:
        page = tabs.open(visitor.link())
    shop.config.write_text(re.sub(r"(?m)^fleet: .*", "fleet: production", shop.config.read_text()))
    with visiting(shop, port=urlsplit(visitor.url).port or 0):
        expect(page.locator(".brand")).to_contain_text("production")


def test_nor_is_one_whose_server_is_silent(visitor: Visitor, tabs: Tabs, monkeypatch: pytest.MonkeyPatch) -> None:
    page = tabs.open(visitor.link())
    over = threading.Event()
    content = Pages.content
    expect(page.locator("#line")).to_contain_text(GREEN)
    monkeypatch.setattr(Pages, "content", lambda *given: over.wait(60) and content(*given))
    expect(page.locator("#lost")).to_be_visible()
    expect(page.locator("#line")).to_be_hidden()
    over.set()
    expect(page.locator("#line")).to_be_visible()


def test_many_tabs_leave_a_connection_for_the_stop(shop: Shop, visitor: Visitor, tabs: Tabs) -> None:
    browser = tabs.browser.new_context()
    for _ in range(6):  # as many as a browser has connections to a server
        hidden = browser.new_page()
        hidden.goto(visitor.link())
        hidden.evaluate(HIDE)
    page = browser.new_page()
    page.goto(visitor.link())
    page.get_by_role("button", name="Stop everything").click()
    expect(page.locator("#answer")).to_contain_text("Halted")
    assert halt_of(shop)


def test_a_name_and_a_reason_with_a_script_stay_text(shop: Shop, visitor: Visitor, tabs: Tabs) -> None:
    name = "<script>window.ran=1</script>"
    reason = '"><img src=x onerror="window.ran=1">`<i>`'
    page = tabs.open(visitor.link(), name)
    other = tabs.open(visitor.link())
    page.get_by_label("Reason").fill(reason)
    page.get_by_role("button", name="Stop everything").click()
    for each in (other, tabs.open(visitor.link())):  # from the stream, and in a new page
        expect(each.locator("#halts")).to_contain_text(f"The fleet is halted: {reason} By {name} (console)")
        assert (each.locator("main :is(script, img, i)").count(), each.evaluate("window.ran")) == (0, None)
    assert str(halt_of(shop)) == f"halted by {name} (console): {reason}"


def test_another_site_can_neither_post_nor_frame_nor_read_by_its_own_name(
    shop: Shop, visitor: Visitor, tabs: Tabs
) -> None:
    fields = f'<input name="name" value="Eve"><input name="token" value="{visitor.token}">'  # even if it knew that
    site = f'<iframe src="{visitor.url}"></iframe><form method="post" action="{visitor.url}/halt">{fields}<button>Go'
    with serving(lambda _: Reply(200, site.encode(), {"Content-Type": "text/html"})) as server:
        page = tabs.browser.new_page()
        page.goto(server.url.replace("127.0.0.1", OTHER_SITE))
        assert "Stop everything" not in page.frames[1].content()
        page.get_by_role("button", name="Go").click()
        expect(page.locator("body")).to_have_text("cross-origin requests cannot make changes")
    assert halt_of(shop) is None

    page.goto(visitor.url.replace("127.0.0.1", OTHER_SITE))
    expect(page.locator("body")).to_have_text("the console can be accessed only at localhost, 127.0.0.1 or [::1]")


def test_links_and_searches_keep_the_secret_until_it_expires(shop, visitor, tabs):
    page = tabs.open(visitor.link())
    page.get_by_role("link", name="Was it us?").click()
    page.locator("main [name=workload]").fill("shop/web")
    page.keyboard.press("Enter")
    expect(page).to_have_url(re.compile("workload=shop"))
    page.get_by_role("link", name="Now", exact=True).click()
    expect(page.locator("#line")).to_be_visible()

    shop.clock.off += LIFETIME
    expect(page.locator("#answer")).to_contain_text("simian console")
    assert barriers(page) == ""
    page.get_by_role("button", name="Stop everything").click()
    expect(page.locator("#answer")).to_contain_text("Halted")


def test_it_stops_without_a_script_too(shop: Shop, visitor: Visitor, tabs: Tabs) -> None:
    page = tabs.browser.new_page(java_script_enabled=False)
    page.goto(visitor.link())
    assert "reload this page to update it" in page.locator("main").inner_text()
    page.get_by_role("button", name="Stop everything").click()
    expect(page.locator("#answer")).to_contain_text("Halted")
    assert halt_of(shop)


@pytest.mark.parametrize(("size", "scheme"), [(PHONE, "dark"), (DESKTOP, "light")], ids=["phone, dark", "wide, light"])
def test_all_can_read_it(shop: Shop, tabs: Tabs, size: tuple[int, int], scheme: Literal["light", "dark"]) -> None:
    shop.configure(CORDON_NODES, monkey("pods", "pod-evict", approval="{}"), more="console: {start: true}")
    with shop.app() as app, running_agent(app), visiting(shop) as visitor:
        run_monkey(app, "pods")
        run_monkey(app, "nodes")
        page = tabs.open(visitor.link(), "A" * 40, size, scheme)
        assert barriers(page) == ""
        page.get_by_role("button", name="Stop everything").click()
        expect(page.locator("#answer")).to_contain_text("Halted")
        expect(page.get_by_role("button", name="Lift the halt")).to_be_visible()
        assert barriers(page) == ""

        page.get_by_role("link", name="History").click()
        page.get_by_label("Monkey").fill("nodes")
        page.keyboard.press("Enter")
        expect(page.locator("#runs li")).to_have_count(1)
        assert barriers(page) == ""

        page.get_by_role("link", name="Was it us?").click()
        expect(page.get_by_label("Your name")).to_have_value("A" * 40)
        page.get_by_label("Workload").fill("shop/web")
        page.keyboard.press("Enter")
        expect(page.locator("#verdict")).to_be_focused()
        assert barriers(page) == ""
        page.get_by_role("link", name="Report for").first.click()
        assert page.locator(".explanation").first.evaluate("box => getComputedStyle(box).borderLeftStyle") == "solid"


def test_a_monkey_is_run_with_a_shorter_hold(shop: Shop, tabs: Tabs) -> None:
    shop.configure(monkey("pods", "pod-evict"), CORDON_NODES, more="console: {start: true}")
    with shop.app() as app, running_agent(app), visiting(shop) as visitor:
        page = tabs.open(visitor.link(), "Ada", PHONE)
        page.get_by_role("link", name="Monkeys").click()
        page.wait_for_url("**/monkeys*")  # this also waits for the script that ignores double clicks
        page.get_by_role("button", name="Run now: pods").dispatch_event("click", {"detail": 2})  # half a double click
        page.get_by_label("Hold").fill("1s")
        page.get_by_role("button", name="Run now: nodes").click()
        expect(page.locator("#latest-nodes")).to_contain_text("Not tested")
        assert barriers(page) == ""
    assert shop.evictions() == 0


def test_halt_has_the_name_from_the_plugins_link(shop, tabs):
    shop.configure(CORDON_NODES)
    with shop.app() as app, running_agent(app), visiting(shop) as visitor:
        page = tabs.open(visitor.link("/#name=ada%40example.com"), "")
        page.get_by_role("link", name="Was it us?").click()
        page.get_by_role("button", name="Stop everything").click()
        expect(page.locator("#answer")).to_contain_text("Halted")
        assert app.context.ledger.halted().author == "ada@example.com (console)"
