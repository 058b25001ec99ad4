"""The results of resilience tests on the console's pages."""

import json
import re

import pytest

from simian_army.core.model.resilience.experiments import STOP, Conditions, Experiment
from simian_army.core.util.values import replace
from tests.console.visitor import visiting
from tests.stories.plotted_tests import PLOTTED, TEST, interruptions, simian
from tests.stories.resilience_results import DRAINS, DROPS_REQUESTS, WEAKNESS, record_test

__all__ = ["interruptions"]


@pytest.mark.slow
def test_console_shows_the_same_results_and_puts_the_failure_first(shop):
    run = json.loads(simian(shop, *TEST, "--json").stdout)["run"]
    with visiting(shop) as visitor:
        home = visitor.get()
        workload = visitor.get("/workload", id="shop/web")
        report = visitor.get("/report", run=run)
        assert visitor.get("/static/copy.js").status == 200
    assert "1 failing workload" in home.text
    assert "drops requests on shutdown" in home.text.partition("Failures")[2]
    assert "✓ Reverted" not in home.text
    for page in (workload, report):
        assert all(words in page.text for words in ("Why it matters", PLOTTED, "preStop: sleep: seconds: 5"))
        assert not re.search(r"<script>| style=", page.html), "the console's policy would block it"
    assert "Analyse" not in workload.text


@pytest.mark.slow
def test_workload_page_follows_later_exemptions(shop):
    simian(shop, *TEST)
    exemption = {"simian-army/exempt.drops-requests-on-shutdown": "clients retry, until 2099-01-01"}
    shop.change("Deployment", "web", {"metadata": {"annotations": exemption}})
    with visiting(shop) as visitor:
        home = visitor.get()
        workload = visitor.get("/workload", id="shop/web")
    assert "no failing workloads" in home.text
    assert ("1 exempt" in workload.text, "clients retry" in workload.text, "✗" in workload.text) == (True, True, False)


@pytest.mark.slow
def test_pass_of_an_earlier_revision_is_outdated(shop):
    record_test(shop, DRAINS, revision="0")
    with visiting(shop) as visitor:
        text = visitor.get("/workload", id="shop/web").text
    assert ("2 outdated" in text, "✓" in text) == (True, False)


@pytest.mark.slow
def test_result_from_another_ledger_is_shown_as_self_reported(shop):
    simian(shop, *TEST)
    shop.configure(more="ledger: sqlite:///colleague.db")
    with visiting(shop) as visitor:
        text = visitor.get("/workload", id="shop/web").text
    assert "Failed: drops-requests-on-shutdown" in text.partition("Self-reported")[2]
    assert "Why it matters" not in text


def test_open_weakness_shows_its_retest(shop):
    weakness = replace(WEAKNESS, experiments=(Experiment(STOP, ("/cart",), conditions=Conditions(drain=12)),))
    record_test(shop, replace(DROPS_REQUESTS, weaknesses=(weakness,)))
    with visiting(shop) as visitor:
        text = visitor.get("/workload", id="shop/web").text
    assert "test shop/web --request /cart --only shutdown --drain 12" in text
