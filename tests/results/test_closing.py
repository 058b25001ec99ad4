"""Only the same or a stricter experiment closes a weakness, both in the ledger and in a published summary."""

from datetime import UTC, datetime, timedelta

import pytest

from simian_army.app.resilience.self_reports import is_in_ledger
from simian_army.core.model.resilience.dependency_facts import Cell, DependencyFacts, RouteFacts
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness
from simian_army.core.util.values import replace
from simian_army.results.resilience.closing import MAX_REMEMBERED, apply_report
from simian_army.results.resilience.history import WorkloadTests
from simian_army.results.resilience.published import parse_summary, write_summary
from tests.results.experiments import ID, fails, passes

NOW = datetime(2026, 11, 2, tzinfo=UTC)
HARSH = {"declared": "optional", "drain": 12, "outage": 180, "burst": 20, "hang": 10, "reconnect": 30}


def run(*tests, **fields):
    return ResilienceReport("shop/Deployment/web", "1", tests, **fields)


def published(*reports):
    text = ""
    for report in reports:
        text = write_summary(report, "uid", NOW, text, timedelta(days=30))
    return text


def is_open(*runs):
    reports = [run(each) if isinstance(each, ResilienceTest) else each for each in runs]
    history = WorkloadTests()
    for report in reports:
        history.add(report, "run", NOW)
    summary = parse_summary(published(*reports), NOW)
    assert {(test.title, each) for test in summary.tests for each in test.weaknesses} == set(history.weaknesses)
    return bool(history.weaknesses)


@pytest.mark.parametrize("change", [{}, {"drain": 13}, {"outage": 200}, {"burst": 30}, {"hang": 5}, {"reconnect": 9}])
def test_same_or_stricter_pass_closes(change):
    assert not is_open(fails("/a", **HARSH), passes("/a", "/b", **HARSH | change))


@pytest.mark.parametrize(
    "change",
    [{"drain": 2}, {"outage": 45}, {"burst": 0}, {"hang": 65}, {"reconnect": 150}, {"declared": ""}, {"event": "stop"}],
)
def test_easier_or_different_pass_does_not_close(change):
    assert is_open(fails("/a", **HARSH), passes("/a", **HARSH | change))


def test_run_that_fail_fast_ended_adds_its_weakness_and_keeps_the_stored_table():
    table = DependencyFacts("cart", (RouteFacts("/a", uses=True, refused=Cell("fails", 0.1)),), at_start="serves")
    whole = run(replace(passes("/a"), facts=table))
    partial = run(replace(fails("/a"), facts=DependencyFacts("cart"), is_complete=False, is_cut_short=True))
    history = WorkloadTests()
    history.add(whole, "whole", NOW)
    history.add(partial, "partial", NOW + timedelta(days=1))
    assert (history.latest["dependency cart"].test.facts, history.last_run) == (table, NOW)
    assert is_open(whole, partial)

    [before] = parse_summary(published(whole), NOW).tests
    [after] = parse_summary(published(whole, partial), NOW).tests
    assert before.effects
    assert (after.result, after.effects) == ("failed", before.effects)
    assert is_in_ledger(replace(after, at=NOW + timedelta(days=1)), history)


def test_routes_are_settled_one_by_one():
    assert is_open(fails("/a", "/b"), passes("/a"))
    assert not is_open(fails("/a", "/b"), passes("/a"), passes("/b"))


def test_any_route_settles_a_weakness_without_routes():
    assert not is_open(fails(), passes("/a"))
    assert is_open(fails("/a"), passes())


def test_new_finding_keeps_the_earlier_ones():
    assert is_open(fails("/a"), fails("/b"), passes("/b"))
    assert is_open(fails("/a", outage=180), fails("/a", outage=45), passes("/a", outage=45))


def test_weakness_without_experiments_closes_on_any_pass():
    stored = ResilienceTest("dependency", "cart", weaknesses=(Weakness(ID, "", ""),))
    assert not is_open(stored, passes("/b"))
    assert is_open(fails("/a"), stored, passes("/b"))


def test_successor_inherits_the_conditions():
    renamed = fails("/old", outage=180), run(passes("/new", outage=45), successors={"/old": "/new"})
    assert is_open(*renamed)
    assert not is_open(*renamed, passes("/new", outage=180))


def test_untested_successor_inherits_nothing():
    assert not is_open(fails("/old"), run(passes("/b"), successors={"/old": "/typo"}), passes("/old"))


def test_history_is_bounded():
    [remembered] = apply_report({}, run(fails(*(f"/{number}" for number in range(500))))).values()
    assert len(remembered) == MAX_REMEMBERED


def test_summary_has_no_paths_or_free_text():
    text = published(run(fails("/orders?token=secret", declared="optional")))
    assert "orders" not in text
    assert "secret" not in text
    assert parse_summary(text.replace("optional", "call me"), NOW) is None


def test_full_summary_keeps_every_weakness():
    def finding(outage):
        return run(*(replace(fails("/a", outage=outage), dependency=f"db-{number}") for number in range(20)))

    summary = parse_summary(published(*map(finding, range(1, 10))), NOW)
    assert [test.weaknesses for test in summary.tests] == [(ID,)] * 20


@pytest.mark.parametrize("doubt", [{"no_request_succeeded": True}, {"inconclusive": "/a stopped working"}])
def test_run_that_cannot_pass_closes_nothing(doubt):
    doubtful = run(passes("/a"), **doubt)
    assert is_open(fails("/a"), doubtful)
    history = WorkloadTests()
    history.add(doubtful, "run", NOW)
    assert history.latest["dependency cart"].test.result == "not tested"
    assert parse_summary(published(doubtful), NOW).tests[0].result == "not tested"
