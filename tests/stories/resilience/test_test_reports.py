"""The report of `simian test`: what a run stores for it, and what it shows if the tests did not finish."""

import json
import re

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.util.errors import Yielded
from tests.stories.plotted_tests import PLOTTED, TEST, interruptions, simian
from tests.stories.resilience_results import DROPS_REQUESTS
from tests.stories.shop import events

__all__ = ["interruptions"]


def verdict(page):
    return re.search(r'class="verdict (\w+)"', page)[1]


@pytest.mark.slow
def test_plot_is_stored_once_and_not_in_the_event_that_coverage_reads(shop):
    simian(shop, *TEST)
    with shop.app() as app:
        (tested,) = events(app, Phase.TESTED)
        stored = events(app, run=tested.run)
    assert [event.phase for event in stored if "plots" in str(event.data)] == [Phase.OBSERVED]
    assert ResilienceData.of(tested).report.tests == (DROPS_REQUESTS,)
    page = simian(shop, "report", tested.run, "--format", "html").stdout
    assert page == (shop.folder / "r.html").read_text()
    assert PLOTTED in page


@pytest.mark.slow
def test_json_report_contains_what_json_prints(shop):
    printed = json.loads(simian(shop, *TEST, "--json", "--report", "r.json").stdout)
    saved = json.loads((shop.folder / "r.json").read_text())
    assert printed["weaknesses"]
    assert saved == saved | printed
    assert (saved["status"], saved["runs"][0]["checks"][0]["name"]) == ("failed", "shutdown of shop/web")


@pytest.mark.slow
def test_interrupted_run_keeps_what_it_found(shop, interruptions):
    interruptions.append(Yielded("a real replica needs the room"))
    simian(shop, *TEST)
    page = (shop.folder / "r.html").read_text()
    assert verdict(page) == "inconclusive"
    assert all(words in page for words in ("a real replica needs the room", DROPS_REQUESTS.evidence, PLOTTED))
    assert 'errors="1"' in (shop.folder / "r.xml").read_text()


def test_dry_run_lists_the_tests_as_not_tested(shop):
    simian(shop, *TEST, "--dry-run")
    page = (shop.folder / "r.html").read_text()
    assert (verdict(page), "<h1>shop/web" in page, "(shutdown)<" in page) == ("skipped", True, True)
    assert 'tests="1" failures="0" errors="0" skipped="1"' in (shop.folder / "r.xml").read_text()


def test_denied_run_gives_the_reason(shop):
    shop.label("Deployment", "web", "simian-army/resilience", None)
    simian(shop, *TEST)
    page = (shop.folder / "r.html").read_text()
    assert (verdict(page), "opt-in" in page) == ("skipped", True)
    assert not re.search(r"(?i)<h\d>[^<]*(fault|monkey)", page)
