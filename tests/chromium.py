"""Provide Debian's Chromium for browser tests, which are marked `real`."""

import os
import shutil
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Literal

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, Page, expect, sync_playwright

from tests.real.cluster import debian, policy
from tools.cluster.waiting import BUSY

SHELL = "chromium-headless-shell"
"""The full browser also works, but renders its own user interface for every page."""

DESKTOP = (1280, 800)
PHONE = (390, 844)
OTHER_SITE = "other.example"
"""A name that leads to this machine, as that of a site which has changed its DNS record."""

OFFLINE = f"--host-resolver-rules=MAP {OTHER_SITE} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"
"""Chromium itself looks for updates and the like: it finds no host."""


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    if shutil.which(SHELL) is None and policy.installs() and os.geteuid() == 0:
        debian.install((SHELL,), lambda: shutil.which(SHELL) is not None)
    program = shutil.which(SHELL) or shutil.which("chromium") or policy.needs(f"Chromium: apt-get install {SHELL}")
    expect.set_options(timeout=BUSY * 1000)
    with sync_playwright() as playwright, playwright.chromium.launch(executable_path=program, args=[OFFLINE]) as found:
        yield found


@dataclass
class Tabs:
    """Opens pages, each as in a browser of its own. ``errors`` are those of scripts, and what a policy has blocked."""

    browser: Browser
    errors: list[str] = field(default_factory=list)

    def open(
        self, url: str, name: str = "", size: tuple[int, int] = DESKTOP, scheme: Literal["light", "dark"] = "light"
    ) -> Page:
        """Open a page, and type the name that the console asks for."""
        page = self.browser.new_page(viewport={"width": size[0], "height": size[1]}, color_scheme=scheme)
        page.set_default_timeout(BUSY * 1000)
        page.on("pageerror", lambda error: self.errors.append(str(error)))
        page.on("console", lambda line: self.errors.append(line.text) if "Security Policy" in line.text else None)
        page.goto(url)
        if name:
            page.get_by_label("Your name").fill(name)
        return page


@pytest.fixture
def tabs(browser: Browser) -> Iterator[Tabs]:
    """Fails the test if a page had an error."""
    tabs = Tabs(browser)
    yield tabs
    for context in browser.contexts:
        context.close()
    assert tabs.errors == []


def barriers(page: Page) -> str:
    """Return what axe finds, and whether the page is wider than its window; empty if all can read it."""
    is_too_wide = page.evaluate("document.documentElement.scrollWidth > innerWidth")
    return str(Axe().run(page).generate_snapshot()) + ("it is wider than the window" if is_too_wide else "")
