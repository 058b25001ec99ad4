"""The report of resilience tests in a real Chromium."""

from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.features.resilience.report.formats import write
from simian_army.report.formats import Format
from tests.chromium import DESKTOP, PHONE, Tabs, barriers, browser, tabs
from tests.features.resilience.workers.queue_world import EXITS, NEVER, Queue
from tests.report.every_column import TESTS as EVERY_COLUMN
from tests.report.tested import HOSTILE_TESTS, TESTS, report_of

pytestmark = pytest.mark.real
__all__ = ["browser", "tabs"]

CONTENTS = {
    "hostile": lambda: HOSTILE_TESTS,
    "every column": lambda: EVERY_COLUMN,
    "worker": lambda: Queue(resumes={"failover_idle": NEVER, "outage_busy": EXITS}).run(),
}
CUT_OFF = """() => [...document.querySelectorAll("main *")].filter(part => {
  const box = part.getBoundingClientRect(), frame = (part.closest("figure") ?? document.body).getBoundingClientRect();
  const scrolls = part instanceof HTMLElement && getComputedStyle(part).overflowX !== "visible";
  const isOutside = box.left < frame.left || box.right > frame.right;
  return box.width && !part.closest("thead") && (isOutside || (scrolls && part.scrollWidth > part.clientWidth));
}).map(part => part.textContent)"""


def saved(tests: ResilienceReport, folder: Path) -> str:
    (folder / "report.html").write_text(write(report_of(tests), Format.HTML))
    return (folder / "report.html").as_uri()


@pytest.mark.parametrize(("size", "scheme"), [(PHONE, "dark"), (DESKTOP, "light")], ids=["phone", "desktop"])
@pytest.mark.parametrize("content", CONTENTS)
def test_no_evidence_is_cut_off(tabs: Tabs, tmp_path: Path, content, size, scheme) -> None:
    page = tabs.open(saved(CONTENTS[content](), tmp_path), "", size, scheme)
    page.evaluate("document.querySelectorAll('details').forEach(part => part.open = true)")
    assert page.evaluate(CUT_OFF) == []
    assert barriers(page) == ""


def test_fix_can_be_copied(tabs: Tabs, tmp_path: Path) -> None:
    page = tabs.open(saved(TESTS, tmp_path))
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    button = page.locator("button.copy").first
    button.click()
    expect(button).to_have_text("Copied")
    copied = page.evaluate("navigator.clipboard.readText()")
    assert copied == "spec:\n  template:\n    spec:\n      containers:\n      - name: web"


def test_page_needs_no_script_and_loads_nothing(browser: Browser, tmp_path: Path) -> None:
    page = browser.new_page(java_script_enabled=False, offline=True)
    loaded = list[str]()
    page.on("request", lambda request: loaded.append(request.url))
    page.goto(url := saved(TESTS, tmp_path))
    expect(page.get_by_text("kubectl -n shop patch")).to_be_visible()
    expect(page.locator(".weakness .plot").first).to_be_visible()
    expect(page.locator("button.copy").first).to_be_hidden()
    assert loaded == [url]
    page.close()
