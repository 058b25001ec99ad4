"""Two users run a game day, each in a separate Chromium browser."""

import pytest
from playwright.sync_api import Locator, Page, expect

from simian_army.app.actors import ANONYMOUS
from simian_army.measuring import sampling
from tests.chromium import DESKTOP, PHONE, Tabs, barriers
from tests.console.game_days import CORDON, EVICT, EVICT_AND_ASK, MAY_START, PAGE, days, write_day
from tests.console.visitor import visiting
from tests.stories.shop import EVICT_PODS, Shop
from tools.cluster.waiting import until

pytestmark = pytest.mark.real
WEB_IS_READY = "[{workload: shop/web, ready: 2}]"


@pytest.fixture(autouse=True)
def probes_are_plotted_soon(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, seconds in {"EVERY": 0.2, "AFTER": 0.2, "SAVE_EVERY": 0.5}.items():
        monkeypatch.setattr(sampling, name, seconds)
    shop.configure(EVICT_PODS, more=MAY_START)


def button(page: Page, name: str) -> Locator:
    return page.get_by_role("button", name=name, exact=True)


def test_one_starts_pauses_and_goes_on_and_the_other_stops(shop: Shop, tabs: Tabs) -> None:
    file = write_day(shop, EVICT.replace("}", ", pause: 1h}"), CORDON, EVICT, steady_state=WEB_IS_READY)
    with visiting(shop, file) as console:
        ada = tabs.open(console.link(PAGE), "Ada")
        bo = tabs.open(console.link(PAGE), "Bo", PHONE, "dark")
        button(ada, "Start").click()
        expect(bo.get_by_role("timer")).to_contain_text("until step 2")
        for changing in (bo.get_by_role("timer"), bo.locator(".plot .state")):
            expect(changing).not_to_have_text(changing.text_content() or "")
        button(ada, "Pause before step 2").click()
        expect(bo.locator("#announced")).to_contain_text("Waiting for confirmation. Paused by Ada (console).")
        expect(ada.locator("#headline")).to_contain_text("Waiting for confirmation")
        assert shop.cordoned() == []
        button(ada, "Continue with step 2").click()
        until("the cordon", shop.cordoned)
        button(bo, "Stop this game day").click()
        expect(ada.locator("#headline")).to_contain_text("Stopped Bo (console) stopped the game day during step 2")
        expect(ada.locator("#deeds")).to_contain_text("Bo (console) stopped the game day")
        assert (shop.cordoned(), shop.evictions()) == ([], 1)
        ada.get_by_role("link", name="Read the report").click()
        expect(ada.get_by_role("heading", level=1)).to_contain_text("stopped the game day during step 2")
    (day,) = days(shop)
    assert [(order.order, order.by.removesuffix(" (console)")) for order in day.orders] == [
        ("pause", "Ada"),
        ("go-on", "Ada"),
        ("stop", "Bo"),
    ]
    assert day.by == "Ada (console)"


def test_start_and_stop_work_without_a_name(shop, tabs):
    with visiting(shop, write_day(shop, CORDON)) as console:
        page = tabs.open(console.link(PAGE), size=PHONE)
        button(page, "Start").click()
        until("the cordon", shop.cordoned)
        button(page, "Stop this game day").click()
        expect(page.get_by_role("link", name="Read the report")).to_be_visible()
        assert shop.cordoned() == []
        (day,) = days(shop)
        assert (day.by, day.stopped.by) == (ANONYMOUS, ANONYMOUS)

        def respond_after_the_live_update(route):
            response = route.fetch()
            expect(button(page, "Start")).to_be_hidden()
            route.fulfill(response=response)

        page.goto(console.link(f"{PAGE}?day={day.id}"))
        page.route("**/game-day/start?*", respond_after_the_live_update)
        button(page, "Start").click()
        expect(button(page, "Stop this game day")).to_be_visible()


def test_it_can_be_read_on_each_screen_and_by_ear_and_used_by_keyboard(shop: Shop, tabs: Tabs) -> None:
    name = "<script>alert(1)</script>" + "x" * 100
    file = write_day(
        shop, EVICT_AND_ASK, CORDON.replace("A node is cordoned", name), name=name, steady_state=WEB_IS_READY
    )
    with visiting(shop, file) as console:
        page = tabs.open(console.link(PAGE), "Ada", PHONE)
        page.locator("summary").click()
        assert barriers(page) == ""
        tab_to(page, "Start").press("Enter")
        expect(page.locator("#headline")).to_contain_text("Waiting for confirmation")
        expect(page.get_by_role("heading", level=1)).to_have_text(name)
        for (width, height), scheme in ((PHONE, "light"), (PHONE, "dark"), (DESKTOP, "dark"), (DESKTOP, "light")):
            page.set_viewport_size({"width": width, "height": height})
            page.emulate_media(color_scheme=scheme)
            assert barriers(page) == ""
            boxes = [chart.bounding_box() for chart in page.get_by_role("img").all()]
            assert (len(boxes), len({(box["x"], box["width"]) for box in boxes if box})) == (3, 1), "one axis"
        for words in ("pod-evict on pod shop/web-", "(duration unknown)", "workload shop/web (the whole game day)"):
            expect(page.get_by_role("img", name=words)).to_be_visible()
        page.get_by_label("Your name").focus()
        go_on = tab_to(page, "Continue with step 2")
        timer = page.get_by_role("timer")
        expect(timer).not_to_have_text(timer.text_content() or "")
        expect(go_on).to_be_focused()  # although the page has changed
        page.keyboard.press("Enter")
        until("the cordon", shop.cordoned)


def tab_to(page: Page, name: str) -> Locator:
    """Press Tab until a button has the focus."""
    for _ in range(20):
        page.keyboard.press("Tab")
        if page.evaluate("document.activeElement.textContent") == name:
            break
    expect(button(page, name)).to_be_focused()
    return button(page, name)
