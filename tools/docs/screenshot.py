"""Generate the pictures in the README and the manual. Chromium prints a page, and poppler converts it to SVG.

- ``make screenshot`` writes docs/failure.svg, the report of a failed eviction, and docs/game-day.svg, the console
  during a game day. It also runs the README's configuration, for that page's log and for docs/period.svg. All run on
  embedded clusters, and take about five minutes.
- ``python -m tools.docs.screenshot REPORT.html`` writes docs/report.svg from the HTML report of a real `simian test`.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from playwright.sync_api import Page, expect, sync_playwright

from simian_army.app.context import open_context, read_config
from simian_army.console.server import open_console
from simian_army.embedded.demo_cluster import add_workload_with_deleted_image, demo_cluster, demo_objects
from simian_army.embedded.demo_proxies import OPTED_IN, demo_proxies
from simian_army.embedded.kube.server import KubeServer
from tools.cluster.waiting import BUSY
from tools.command import run_simian
from tools.docs.sample_fleet import README, sample_fleet, use_cluster

FILE = Path(__file__).parents[2] / "docs/game-day.svg"
REPORT_FILE = FILE.with_name("report.svg")
FAILURE_FILE = FILE.with_name("failure.svg")
PERIOD_FILE = FILE.with_name("period.svg")
WIDTH = 1088
PACKAGES = "chromium poppler-utils fonts-inter"
OFFLINE = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"
"""Stops Chromium from contacting update servers and the like."""

CONFIG = """\
fleet: shop
dry_run: false
key: 0123456789abcdef0123456789abcdef
seed: fixed
platforms:
  kubernetes: {{context: my-context, cluster_uid: {uid}}}
  toxiproxy: {{endpoints: ['{toxiproxy}'], opt_in: ['{opt_in}']}}
safety:
  budget: {{cooldown: 0s, max_percent: 100}}
console: {{start: true}}
monkeys:
  - {{name: pods, use: chaos, on: kubernetes, schedule: {{every: 2h}}, with: {{fault: pod-evict}}}}
"""
FAILURE_CONFIG = """\
fleet: shop
dry_run: false
key: 0123456789abcdef0123456789abcdef
platforms:
  kubernetes: {{context: my-context, cluster_uid: {uid}}}
safety: {{recovery_limit: 30s}}
"""
DAY = """\
name: The shop survives slow connections and lost pods
steady_state:
  - {http: "FRONT", within: 400ms}
steps:
  - {name: A pod of the web shop is evicted, monkey: pods, target: shop/web, pause: 10s}
  - {name: The shop tolerates 250 ms of latency, fault: proxy-latency, use: latency, target: proxy shop-web,
     params: {latency: 250}, hold: 20s, traffic: false, pause: 10s}
  - {name: A node is cordoned, fault: node-cordon, target: node node-c, hold: 40s, pause: ask}
  - {name: The checkout is protected, monkey: pods, target: shop/checkout, expect: denied}
"""


def main() -> None:
    """Picture the report that the command line names, or else a fleet, a failure and the console."""
    reports = [Path(name) for name in sys.argv[1:]]
    if len(reports) > 1 or not all(map(Path.is_file, reports)):
        sys.exit("usage: python -m tools.docs.screenshot [REPORT.html]")
    if not (_chromium() and shutil.which("pdftocairo")):
        sys.exit(f"programs are missing: apt-get install {PACKAGES}")
    if reports:
        with _new_page() as page:
            _write(REPORT_FILE, report_picture(page, reports[0]))
        return

    show_sample_fleet()
    with _new_page() as page:
        _write(FAILURE_FILE, failure_picture(page))
    # The browser closes first, because the proxies cannot stop their event loop while Playwright's is running.
    with tempfile.TemporaryDirectory() as name, _console(Path(name)) as url, _new_page() as page:
        _write(FILE, game_day_picture(page, url))


def show_sample_fleet() -> None:
    """Put the first day with a failure into the README, and picture the report of the whole month."""
    with tempfile.TemporaryDirectory() as name, sample_fleet(Path(name)) as fleet, _new_page() as page:
        day = next(day for day in fleet.days if "FAILED" in day)
        _write(README, re.sub(r"(?s)(?<=```text\n).*?(?=```)", lambda _: day, README.read_text(), count=1))
        done = run_simian("report", "--since", "30d", "-o", "report.html", cwd=fleet.folder)
        assert done.returncode == 0, done.stdout + done.stderr
        page.goto(_without_config(fleet.folder / "report.html").as_uri())
        _write(PERIOD_FILE, as_svg(page, ".teams"))


def failure_picture(page: Page) -> str:
    """Evict a pod whose image has been deleted, and return the run's report down to its timeline."""
    with tempfile.TemporaryDirectory() as name, demo_cluster() as server:
        folder = Path(name)
        add_workload_with_deleted_image(server, "orders")
        config = folder / "simian.yaml"
        config.write_text(FAILURE_CONFIG.format(uid=use_cluster(server, folder)))
        report = folder / "report.html"
        done = run_simian("inject", "pod-evict", "shop/orders", "--report", str(report), cwd=folder)
        assert done.returncode == 1, done.stdout + done.stderr
        page.goto(_without_config(report).as_uri())
        return as_svg(page, "figure >> nth=0")


def game_day_picture(page: Page, url: str) -> str:
    """Start the game day in the console at ``url``, and return the page during the third step."""
    page.goto(url.replace("/?", "/game-day?"))
    page.get_by_label("Your name").fill("on-call")
    page.get_by_role("button", name="Start", exact=True).click()
    expect(page.locator("#headline")).to_contain_text(
        re.compile(r"Step 3 of 4.*0:2[0-7]", re.DOTALL), timeout=3 * BUSY * 1000
    )
    page.reload()  # hide the response to the button click
    return as_svg(page, "#legend")


def report_picture(page: Page, report: Path) -> str:
    """Return a report down to its dependency table. To keep it short, a weakness has only its title and its plots."""
    page.goto(report.resolve().as_uri())
    others = ".tests > dl, .tests > .about, .weakness > :not(.titled, .requests), .terms"
    page.add_style_tag(content=f"{others} {{ display: none; }}")
    page.add_style_tag(content=".weakness { border-radius: 0; }")  # poppler thickens rounded borders of two colours
    return as_svg(page, ".weakness, .effects >> nth=-1")


def as_svg(page: Page, last: str) -> str:
    """Return a page as it is on the screen, down to the element that the selector ``last`` finds."""
    page.emulate_media(media="screen")
    box = page.locator(last).bounding_box()
    size = page.viewport_size
    assert box
    assert size
    height = round(box["y"] + box["height"]) + 14
    pdf = page.pdf(width=f"{size['width']}px", height=f"{height}px", print_background=True, page_ranges="1")
    drawn = subprocess.run(["pdftocairo", "-svg", "-", "-"], input=pdf, capture_output=True, timeout=BUSY, check=True)
    return _shortened(drawn.stdout.decode())


def _without_config(report: Path) -> Path:
    """Remove the temporary path of the configuration from a report's commands, and return the report."""
    report.write_text(report.read_text().replace(f" -c {report.with_name('simian.yaml')}", ""))
    return report


def _chromium() -> str | None:
    return shutil.which("chromium") or shutil.which("chromium-headless-shell")


@contextmanager
def _new_page() -> Iterator[Page]:
    """Start a browser with fixed fonts and no network access, and yield an empty page."""
    with tempfile.TemporaryDirectory() as name, sync_playwright() as playwright:
        fonts = _fonts(Path(name))
        with playwright.chromium.launch(
            executable_path=_chromium(), args=[OFFLINE], env={"FONTCONFIG_FILE": str(fonts)}
        ) as browser:
            yield browser.new_page(viewport={"width": WIDTH, "height": 800}, color_scheme="light")


@contextmanager
def _console(folder: Path) -> Iterator[str]:
    """Start the demo's cluster and proxies, and yield the URL of a console that offers the game day."""
    with KubeServer(demo_objects(), startup=0.05) as server, demo_proxies() as proxies:
        server.settle(BUSY)
        uid = use_cluster(server, folder)
        config = folder / "simian.yaml"
        day = folder / "day.yaml"
        config.write_text(CONFIG.format(uid=uid, toxiproxy=proxies.url, opt_in=OPTED_IN))
        day.write_text(DAY.replace("FRONT", proxies.front))
        with open_context(read_config(config)) as context, open_console(context, game_days=[day], port=0) as url:
            yield url


def _write(file: Path, picture: str) -> None:
    file.write_text(picture)
    print(f"wrote {file}")


def _shortened(svg: str) -> str:
    """Round coordinates to what a screen can show, and join the letters of one colour, which each have a group."""

    def rounded(attribute: re.Match[str]) -> str:
        return re.sub(r"\d+\.\d+", lambda number: f"{round(float(number[0]), 1):g}", attribute[0])

    svg = re.sub(r"(?m)^ +", "", svg)
    letters = r'(<g style="[^"]*">\n)(?:<use [^>]*>\n)+</g>\n(?:\1(?:<use [^>]*>\n)+</g>\n)+'
    svg = re.sub(letters, lambda groups: groups[0].replace(f"</g>\n{groups[1]}", ""), svg)
    svg = re.sub(r' (?:d|x|y)="[^"]*"|rgb\([^)]*\)', rounded, svg)
    svg = svg.replace(' style="stroke:none;"', "").replace("xlink:href", "href")
    return re.sub(r" ?([MLCZ]) (?=[-\dM\"])", r"\1", svg).replace("glyph", "g")


def _fonts(folder: Path) -> Path:
    """Return a configuration of fonts under which the picture looks the same on each machine."""
    file = folder / "fonts.conf"
    inter = '<edit name="family" mode="prepend" binding="strong"><string>Inter</string></edit>'
    file.write_text(
        f"<fontconfig><dir>/usr/share/fonts</dir><cachedir>{folder}</cachedir><match>{inter}</match></fontconfig>"
    )
    return file


if __name__ == "__main__":
    main()
