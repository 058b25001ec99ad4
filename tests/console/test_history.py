"""The history of runs, and a run's result on each page."""

import html
import re

import pytest

from simian_army.app.context import open_context, read_config
from simian_army.console import history
from simian_army.console.history import Filters, find_runs
from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.values import replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.explain.outcomes import outcome_data
from simian_army.results.runs.run_results import result_of
from simian_army.results.runs.view_reader import RunViews
from tests.ledger.conftest import new_place, place
from tests.ledger.places import KEY, NOW, opened
from tests.results.evidence import evidence
from tests.results.runs import WEB, Recording, recovered_at_once, was_denied
from tests.stories.shop import run_monkey

__all__ = ["new_place", "place"]


def failed_but_recovered(run):
    run.inject(hold=0)
    run.add(Phase.CLOSED, 0, run.pod, detail="4 of 4 are ready", recovered=3.5, kind="pod-evict")
    run.judge("bad", "the steady state was violated: <b>500</b>", second=0)


def record(ledger, name, happened, monkey="pods", group=WEB):
    run = Recording(ledger, EventFactory(SystemClock(), "agent"), Run(name, monkey, NOW, ""))
    run.pod = replace(run.pod, group=group)
    happened(run)


def record_all(ledger):
    record(ledger, "a", failed_but_recovered)
    record(ledger, "b", recovered_at_once, "nodes", "shop/Deployment/web-admin")
    record(ledger, "c", was_denied)
    record(ledger, "d", recovered_at_once)
    record(ledger, "e", lambda run: run.inject())


@pytest.fixture
def ledger(shop):
    with open_context(read_config(shop.config)) as context:
        yield context.ledger


def listed(page):
    return "".join(re.findall(r'id="result-(\w+)"', page.html))


def older(visitor, page):
    return visitor.get(html.unescape(re.search(r'rel="next" href="([^"]*)"', page.html)[1]))


def test_filters_on_a_read_only_ledger(place):
    def found(before=1000, **filters):
        return "".join(
            run.id for run in find_runs(ledger, RunViews(ledger, SystemClock().now()), Filters(**filters), before).runs
        )

    with opened(place) as ledger:
        record_all(ledger)
    with SqlLedger.open_earlier(place.url, KEY, place.head) as ledger:
        assert found() == "edcba"
        assert found(before=2) == "a"
        assert found(workload="shop/web") == "eda"
        assert found(workload="shop") == "edba"
        assert found(monkey="nodes") == "b"
        assert found(result="failed") == "a"
        assert found(workload="shop/web", monkey="pods", result="passed") == "d"
        assert found(monkey="other") == found(workload="shop/we") == found(result="inconclusive") == ""


@pytest.mark.parametrize(
    ("query", "runs"),
    [
        ({"workload": "shop/web"}, "eda"),
        ({"workload": "SHOP/DEPLOYMENT/WEB"}, "eda"),
        ({"workload": "namespace shop"}, "edba"),
        ({"workload": "pod shop/web-1"}, "edba"),
        ({"workload": "ADMIN"}, "b"),
        ({"workload": "Shop/We"}, "edba"),
        ({"workload": "run c"}, "c"),
        ({"workload": "Shop/We", "result": "passed"}, "db"),
        ({"workload": "admin", "monkey": "NOD"}, "b"),
        ({"workload": "shop/web", "monkey": "nodes"}, ""),
        ({"monkey": "monkey pods"}, "eda"),
        ({"monkey": "Od"}, "edba"),
    ],
)
def test_search_accepts_printed_names_and_their_parts(ledger, visitor, query, runs):
    record_all(ledger)
    assert listed(visitor.get("/history", **query)) == runs


def test_whole_name_of_a_monkey_finds_no_other(ledger, visitor):
    record(ledger, "a", recovered_at_once)
    record(ledger, "b", recovered_at_once, "pods-at-night")
    assert listed(visitor.get("/history", monkey="pods")) == "a"


def test_paging_keeps_the_filters(ledger, visitor, monkeypatch):
    monkeypatch.setattr(history, "PAGE_SIZE", 2)
    record_all(ledger)
    first = visitor.get("/history", monkey="pods", all="yes")
    second = older(visitor, first)
    assert (listed(first), listed(second)) == ("ed", "ca")
    assert 'rel="next"' not in second.html


def test_denied_runs_are_hidden_and_counted(ledger, visitor):
    record_all(ledger)
    page = visitor.get("/history")
    assert (listed(page), "1 run that was dry" in page.text) == ("edba", True)
    assert listed(visitor.get(html.unescape(re.search(r'href="([^"]*)">Show all', page.html)[1]))) == "edcba"
    assert listed(visitor.get("/history", result="not tested")) == "c"


def test_denied_runs_are_shown_if_there_are_no_others(ledger, visitor, monkeypatch):
    monkeypatch.setattr(history, "PAGE_SIZE", 2)
    for name in "abc":
        record(ledger, name, was_denied)
    page = visitor.get("/history")
    assert (listed(page), "hidden" in page.text, listed(older(visitor, page))) == ("cb", False, "a")


@pytest.mark.parametrize("entry", ["simian inject", "gameday", "gameday-latency"])
def test_commands_and_game_days_are_not_called_monkeys(ledger, visitor, entry):
    record(ledger, "a", lambda run: run.inject(), monkey=entry)
    for path in ("/", "/history", "/report?run=a", "/was-it-us?workload=shop/web"):
        assert f"monkey {entry}" not in visitor.get(path).text.lower(), path


@pytest.mark.parametrize(("limit", "value"), [("MAX_RUNS", 4), ("MAX_EVENTS", 15)])
def test_limited_search_offers_older_runs(ledger, visitor, monkeypatch, limit, value):
    monkeypatch.setattr(history, "PAGE_SIZE", 2)
    monkeypatch.setattr(history, limit, value)
    record_all(ledger)
    page = visitor.get("/history", result="failed")
    assert (listed(page), "Search older runs" in page.text) == ("", True)
    assert listed(older(visitor, page)) == "a"


def test_bad_input(visitor):
    assert "use one of: failed" in visitor.get("/history", result="green").text
    assert "not a valid page" in visitor.get("/history", before="9" * 30).text
    assert "control character" in visitor.get("/history", monkey="a\0").text
    assert "<b>" not in visitor.get("/history", workload='"><b>').html


@pytest.mark.slow
def test_failed_run_whose_pods_recovered_has_one_result(shop, visitor):
    with open_context(read_config(shop.config)) as context:
        run = Recording(context.ledger, context.event_factory, Run("a", "pods", NOW, ""))
        run.inject(hold=0)
        run.add(Phase.CLOSED, 0, run.pod, detail="4 of 4 are ready", recovered=3.5, kind="pod-evict")
        outcome = outcome_data(evidence(later_harm="<b>errors rose</b>"))
        run.add(Phase.JUDGED, 0, run.pod, kind="pod-evict", group=WEB, **outcome.data)
        headline = result_of(context.ledger.query(run="a")).explanation.headline
    for path in ("/", "/history", "/monkeys", "/workload?id=shop/web", "/was-it-us?workload=shop/web"):
        page = visitor.get(path)
        assert (path, page.text.count(headline)) == (path, 1)
        assert "✗ Failed" in page.text
        assert not re.search("Recovered|Passed|<b>", page.html)
    assert "workload has failed" not in visitor.get().text


@pytest.mark.slow
def test_workload_filter_finds_a_denied_run(shop, visitor):
    with shop.app() as app:
        run = run_monkey(app, "pods", only="shop/Deployment/checkout").run.id
    assert f"result-{run}" in visitor.get("/history", workload="shop/checkout").html
