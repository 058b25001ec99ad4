"""Reports in a real Chromium: on desktop and phone screens, in dark mode, and with a keyboard or screen reader."""

from collections.abc import Callable, Sequence
from pathlib import Path

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, Page

from simian_army.features.gameday.report import read_game_day
from simian_army.features.resilience.report.formats import write
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.comparison_page import write_page
from simian_army.report.formats import Format
from simian_army.report.periods import read_period
from tests.chromium import DESKTOP, PHONE, barriers, browser
from tests.judge.releases import Pipeline
from tests.report.recording import (
    NOON,
    Recorder,
    game_days,
    record_eviction,
    record_failed_run,
    record_findings,
    record_game_day,
    record_weeks,
)

pytestmark = pytest.mark.real
__all__ = ["browser"]

FOCUSED = """() => {
  const focused = document.activeElement, box = focused.getBoundingClientRect(), style = getComputedStyle(focused);
  if (focused === document.body) return null;
  return {
    text: focused.textContent.trim().slice(0, 30),
    top: box.top + scrollY,
    outlined: style.outlineStyle !== "none" && parseFloat(style.outlineWidth) >= 2,
  };
}"""
TO_FOCUS = 'document.querySelectorAll("a, button, input, summary, [tabindex]").length'

COLORS = """([lines, area]) => {
  const color = (selector, property) => {
    const shape = document.querySelector(selector);
    return getComputedStyle(shape)[property].match(/[0-9.]+/g).slice(0, 3).map(Number);
  };
  return {
    lines: lines.map(name => color("svg ." + name, "stroke")),
    grounds: [color(area, "fill"), color("svg", "backgroundColor")],
  };
}"""


@pytest.fixture(scope="module", params=["run", "game day"])
def file(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The page about a failed run, or about a game day."""
    folder = tmp_path_factory.mktemp("report")
    with SqlLedger.open(f"sqlite:///{folder}/simian.db", b"a key of 16 bytes") as ledger:
        recorder = Recorder(ledger)
        if request.param == "run":
            record_failed_run(recorder, "run")
            report = recorder.report("run")
        else:
            report = read_game_day(game_days(ledger), list(ledger.query(run=record_game_day(recorder))), "shop")
    (folder / "report.html").write_text(write(report, Format.HTML))
    return folder / "report.html"


def opened(browser: Browser, file: Path, size: tuple[int, int] = DESKTOP, scheme: str = "light") -> Page:
    """Open a page and everything on it that can be unfolded."""
    page = browser.new_page(viewport={"width": size[0], "height": size[1]}, color_scheme=scheme, offline=True)
    page.goto(file.as_uri())
    page.evaluate("document.querySelectorAll('details').forEach(part => part.open = true)")
    return page


def test_the_page_loads_nothing_and_has_no_errors(browser: Browser, file: Path) -> None:
    page = browser.new_page(offline=True)
    loaded = list[str]()
    said = list[str]()
    page.on("request", lambda request: loaded.append(request.url))
    page.on("console", lambda message: said.append(message.text))
    page.on("pageerror", lambda error: said.append(str(error)))
    page.goto(file.as_uri(), wait_until="networkidle")
    assert (loaded, said) == ([file.as_uri()], [])


@pytest.mark.parametrize("size", [DESKTOP, PHONE], ids=["desktop", "phone"])
def test_first_screen_has_the_explanation_and_its_chart(browser: Browser, file: Path, size: tuple[int, int]) -> None:
    page = opened(browser, file, size)
    for part in (".explanation", "svg"):
        box = page.locator(part).first.bounding_box()
        assert box and box["y"] + box["height"] <= size[1], part


def test_the_keyboard_reaches_everything_from_top_to_bottom(browser: Browser, file: Path) -> None:
    page = opened(browser, file)
    stops = []
    page.keyboard.press("Tab")
    while stop := page.evaluate(FOCUSED):
        stops.append(stop)
        page.keyboard.press("Tab")
    assert len(stops) == page.evaluate(TO_FOCUS) > 3
    assert [stop["top"] for stop in stops] == sorted(stop["top"] for stop in stops)
    assert [stop["text"] for stop in stops if not stop["outlined"]] == []


def test_a_screen_reader_says_what_the_charts_show(browser: Browser, file: Path) -> None:
    page = opened(browser, file)
    names = page.get_by_role("img").evaluate_all("charts => charts.map(chart => chart.ariaLabel)")
    assert len(set(names)) == page.locator("svg").count()
    total = 31 if page.get_by_text("Game day").count() == 0 else 91  # a game day has those of the whole day, too
    bad = f"14 of {total} samples failed, from 12:00:32 to 12:00:58; 1 of {total} samples missing, at 12:00:59"
    for words in (
        "pod-failure on pod shop/web-1, 12:00:00 to 12:01:00",
        f"health page shop over time: {bad}",
        "latency over time: affected vs. unaffected pods or instances",
    ):
        assert any(words in name for name in names), words


@pytest.mark.parametrize(("size", "scheme"), [(DESKTOP, "light"), (PHONE, "dark")], ids=["desktop", "phone"])
def test_everything_fits_and_can_be_told_apart(
    browser: Browser, file: Path, size: tuple[int, int], scheme: str
) -> None:
    page = opened(browser, file, size, scheme)
    assert page.evaluate("document.documentElement.scrollWidth") <= size[0]
    assert Axe().run(page).generate_snapshot() == ""
    lines = ["values", "limit", "bad", "missing", "affected", "others", "evidence", "fault"]
    colors = page.evaluate(COLORS, [lines, "rect.fault"])
    assert min(contrast(line, ground) for line in colors["lines"] for ground in colors["grounds"]) >= 3


@pytest.mark.parametrize(
    ("record", "first_screen"),
    [(record_eviction, "figure"), (record_findings, ".check > summary"), (None, ".checklist h3")],
    ids=["pods", "conformity", "period"],
)
def test_other_reports_start_with_their_subject_and_are_accessible(
    browser: Browser, tmp_path: Path, record: Callable[[Recorder, str], None] | None, first_screen: str
) -> None:
    with SqlLedger.open(f"sqlite:///{tmp_path}/simian.db", b"a key of 16 bytes") as ledger:
        recorder = Recorder(ledger)
        if record:
            record(recorder, "run")
            text = write(recorder.report("run"), Format.HTML)
        else:
            record_weeks(recorder)
            text = write(read_period(ledger, NOON, recorder.clock.now(), "shop"), Format.HTML)
    (tmp_path / "report.html").write_text(text)
    for size, scheme in ((DESKTOP, "light"), (PHONE, "dark")):
        page = opened(browser, tmp_path / "report.html", size, scheme)
        box = page.locator(first_screen).first.bounding_box()
        assert box and box["y"] + box["height"] <= size[1]
        assert barriers(page) == ""


@pytest.fixture(scope="module")
def comparison(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The page about the last of three releases, named by their commits, that each got slower."""
    pipeline = Pipeline()
    file = tmp_path_factory.mktemp("comparison") / "judge.html"
    factors = {f'latency{{path="/api/customers/orders/{number}"}}': 1.06 if number < 20 else 1 for number in range(55)}
    for number in range(3):
        compared = pipeline.judge(f"{number + 1}" * 40, f"{number}" * 40, None, **factors, queue=None)
    file.write_text(write_page(compared, "html"))
    return file


@pytest.mark.parametrize("scheme", ["light", "dark"])
@pytest.mark.parametrize("size", [DESKTOP, PHONE], ids=["desktop", "phone"])
def test_a_comparison_fits_and_can_be_told_apart(
    browser: Browser, comparison: Path, size: tuple[int, int], scheme: str
) -> None:
    page = opened(browser, comparison, size, scheme)
    verdict = page.locator(".verdict").bounding_box()
    assert verdict and verdict["y"] + verdict["height"] <= size[1]
    assert page.evaluate("document.documentElement.scrollWidth") <= size[0]
    assert Axe().run(page).generate_snapshot() == ""
    colors = page.evaluate(COLORS, [["values", "limit", "bad", "affected", "others"], "path.interval"])
    assert min(contrast(line, ground) for line in colors["lines"] for ground in colors["grounds"]) >= 3


def test_a_comparison_loads_nothing_and_has_no_errors(browser: Browser, comparison: Path) -> None:
    test_the_page_loads_nothing_and_has_no_errors(browser, comparison)


def contrast(first: Sequence[float], second: Sequence[float]) -> float:
    """Return the contrast ratio of two colors, as WCAG 2.2 defines it. Charts need 3."""
    lighter, darker = sorted(map(luminance, (first, second)), reverse=True)
    return (lighter + 0.05) / (darker + 0.05)


def luminance(color: Sequence[float]) -> float:
    parts = [value / 255 for value in color]
    red, green, blue = (part / 12.92 if part <= 0.04045 else ((part + 0.055) / 1.055) ** 2.4 for part in parts)
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue
