"""The verdict of resilience tests and their dependency table, in every output."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from simian_army.core.model.resilience.dependency_facts import (
    ORIGINAL_COLUMNS,
    Cell,
    Column,
    DependencyFacts,
    Pool,
    RouteFacts,
)
from simian_army.core.model.resilience.discovery import RequestPath, Source
from simian_army.core.model.resilience.experiments import Conditions, Experiment, ExperimentResult
from simian_army.core.model.resilience.model import CheckResult, ResilienceReport, ResilienceTest, Weakness
from simian_army.core.util.values import replace
from simian_army.features.resilience.cli.document import as_document
from simian_army.features.resilience.cli.printer import ProgressPrinter
from simian_army.features.resilience.report.content import results_of
from simian_army.features.resilience.report.formats import write
from simian_army.report import dependency_impact
from simian_army.report.formats import Format
from simian_army.results.base.run_record import FaultRecord, RunRecord
from simian_army.results.fleet.dependency_impact import Dependent
from simian_army.results.resilience import dependency_table
from simian_army.results.resilience.dependency_effects import effects_of
from simian_army.results.resilience.published import parse_summary, write_summary
from simian_army.results.resilience.result import report_result
from simian_army.results.resilience.untested import misses_command_line
from simian_army.results.runs.run_results import run_result
from simian_army.terminal.fail_on import FailTestOn, Strictness
from simian_army.terminal.result import print_result
from tests.report.tested import report_of

NOW = datetime(2026, 11, 2, tzinfo=UTC)
CELLS = {"refused": Cell("works", 0.1), "hang": Cell("works", 0.2), "throttled": Cell("fails", 5)}
FACTS = DependencyFacts(
    "db",
    (RouteFacts.of("/products", CELLS, uses=True),),
    "serves",
    columns=(*ORIGINAL_COLUMNS, Column("throttled", "IF THROTTLED")),
    pool=Pool(19, 20, may_be_larger=True),
    outage_seconds=45.2,
)
DB = ResilienceTest("dependency", "db", is_complete=True, facts=FACTS)
NAMED = ResilienceTest("dependency", "cache", source=Source("option", "--dependency"))
ANNOTATION = Source("annotation")
ANNOTATED_CART = (RequestPath("/cart", ANNOTATION),)
WEAK = ResilienceTest("shutdown", weaknesses=(Weakness("ignores-sigterm", "was killed", ""),))
NO_PROBE = CheckResult("killed-while-starting", "not tested", "no liveness probe", applies=False)
STARTS = ResilienceTest("startup", is_complete=True, checks=(NO_PROBE,), ruled_out=(NO_PROBE.id,))
WITH_TABLE = ["terminal", Format.HTML, Format.MARKDOWN]


def ran(*tests, **fields):
    return ResilienceReport("shop/Deployment/web", tests=tests, finished=len(tests), **fields)


def document(report):
    record = RunRecord("ab12", planned_tests=[report])
    return json.loads(json.dumps(as_document("", record, report_result(report), NOW.date())))


@pytest.fixture(params=[*WITH_TABLE, Format.JUNIT], ids=str)
def show(request, capsys):
    def text_of(report):
        if request.param != "terminal":
            return write(report_of(report), request.param)
        ProgressPrinter(NOW.date()).finish_report(report, is_dry_run=False)
        print_result(report_result(report))
        return " ".join(capsys.readouterr().out.split())

    return text_of


@pytest.mark.parametrize(
    ("report", "label", "codes", "complete"),
    [
        (ran(STARTS), "passed", (0, 0), True),
        (ran(STARTS, replace(NAMED, source=Source("environment"))), "passed", (0, 0), True),
        (ran(replace(STARTS, is_complete=False), DB, selected=("startup", "dependency")), "passed", (0, 0), True),
        (ran(STARTS, NAMED), "incomplete", (0, 1), False),
        (ran(STARTS, unused_paths=("/cart",)), "incomplete", (0, 1), False),
        (ran(STARTS, selected=("startup", "dependency")), "incomplete", (0, 1), False),
        (ran(STARTS, NAMED, is_attended=True), "inconclusive", (4, 1), False),
        (ran(STARTS, unused_paths=("/cart",), is_attended=True), "inconclusive", (4, 1), False),
        (ran(STARTS, selected=("startup", "dependency"), is_attended=True), "inconclusive", (4, 1), False),
        (ran(STARTS, replace(NAMED, source=ANNOTATION), is_attended=True), "incomplete", (0, 1), False),
        (ran(STARTS, unused_paths=("/cart",), paths=ANNOTATED_CART, is_attended=True), "incomplete", (0, 1), False),
        (ran(WEAK, NAMED, is_attended=True), "failed", (1, 1), False),
        (ran(STARTS, no_request_succeeded=True), "not tested", (3, 1), False),
        (ran(STARTS, inconclusive="/ stopped working"), "inconclusive", (4, 4), False),
        (ran(WEAK, inconclusive="/ stopped working"), "failed", (1, 1), True),
        (ran(WEAK, NAMED), "failed", (1, 1), False),
    ],
)
def test_verdict(report, label, codes, complete):
    found = report_result(report)
    strict = Strictness(FailTestOn.NOT_TESTED).exit_code(found, [report])
    assert (found.label, (found.exit_code, strict), document(report)["complete"]) == (label, codes, complete)
    assert all(name in found.reason for name in found.missing)


def test_incomplete_run_names_what_is_missing(show):
    text = show(ran(STARTS, NAMED))
    assert "incomplete" in text.lower()
    assert "Not tested: dependency cache." in text
    assert "Passed" not in text


def test_command_leads_with_what_it_could_not_test():
    found = report_result(ran(STARTS, NAMED, is_attended=True))
    assert found.reason.startswith("Not tested: dependency cache. 1 test passed")


def test_command_that_could_test_nothing_is_not_tested():
    assert report_result(ran(NAMED, is_attended=True)).exit_code == 3


def test_interrupted_command_is_not_blamed_on_its_options():
    report = replace(ran(STARTS, NAMED, is_attended=True), finished=1)
    assert not misses_command_line(report)


def test_pass_states_its_limits(show):
    assert "no dependency was tested. Not covered: shutdown, liveness probes." in show(ran(STARTS))
    assert "lasted 45 s. Not covered: startup, shutdown, db after a silent failover, more than 19" in show(ran(DB))


def test_inapplicable_check_says_so(show):
    assert "does not apply" in show(ran(STARTS))


def test_inapplicable_check_is_not_counted_as_passed():
    report = ran(replace(STARTS, evidence=NO_PROBE.evidence))
    assert results_of(report, NOW.date(), str).counts == {"does not apply": 1}
    (check,) = document(report)["tests"][0]["checks"]
    assert (check["result"], check["applies"]) == ("not tested", False)


@pytest.mark.parametrize("show", WITH_TABLE, indirect=True, ids=str)
def test_table_has_any_column_and_the_pool(show):
    text = show(ran(DB)).lower()
    for words in ("if throttled", "fails in 5.0 s", "19 connections to db open", "resilience.burst"):
        assert words in text


def test_dependency_without_a_column_is_marked():
    rows = dependency_table.rows([DependencyFacts("cache"), FACTS])
    assert [row[4:6] for row in rows] == [("not measured", "n/a"), ("not measured", "fails in 5.0 s")]


@pytest.mark.parametrize("width", [80, 100])
def test_table_fits_the_terminal(width, monkeypatch, capsys):
    monkeypatch.setenv("COLUMNS", str(width))
    routes = tuple(RouteFacts.of(f"/api/v1/products/{number}", CELLS, uses=True) for number in range(5))
    ProgressPrinter(NOW.date()).finish_report(ran(replace(DB, facts=replace(FACTS, routes=routes))), is_dry_run=False)
    text = capsys.readouterr().out
    assert max(map(len, text.splitlines())) <= width
    assert [text.count(route.path) for route in routes] == [1] * 5


def test_json_has_cells_pool_and_experiments():
    refusal = ExperimentResult(Experiment("refusal", ("/products",), "db", Conditions(outage=45)))
    printed = document(ran(replace(DB, experiments=(refusal,))))
    (facts,) = printed["dependencies"]
    assert facts["routes"][0].keys() == {"method", "path", "uses", "refused", "hang", "failover", "throttled"}
    assert (facts["pool"]["connections"], facts["outage_seconds"]) == (19, 45.2)
    assert printed["tests"][0]["experiments"][0]["conditions"]["outage"] == 45


def test_new_column_counts_towards_the_impact():
    (published,) = parse_summary(write_summary(ran(DB), "uid", NOW, "", timedelta(1)), NOW).tests
    reported = Dependent("", "shop/web", "shop", (), published.effects)
    measured = replace(reported, effects=effects_of(FACTS), table=FACTS)
    for row, heading in ((reported, "Throttled"), (measured, "If throttled")):
        (cells,) = dependency_impact.rows([row], NOW)
        assert (row.harm, cells[dependency_impact.heads([row]).index(heading)]) == (["fails"], "fails")


@pytest.mark.parametrize("keys", [["Visit example.com"], list("abcdefghi")], ids=["free text", "too many"])
def test_published_columns_are_limited(keys):
    summary = json.loads(write_summary(ran(DB), "uid", NOW, "", timedelta(1)))
    summary["tests"][0]["effects"]["others"] = dict.fromkeys(keys, "fails")
    assert parse_summary(json.dumps(summary), NOW) is None


@pytest.mark.parametrize(
    ("other", "label", "words"),
    [
        (ran(STARTS, NAMED), "incomplete", "dependency cache of api"),
        (replace(ran(STARTS, inconclusive="/ stopped working"), finished=0), "inconclusive", "/ stopped working"),
    ],
)
def test_passing_workload_does_not_hide_another(other, label, words):
    faults = {
        name: FaultRecord(name, name, "test-pod", NOW, NOW, 1, report=report, is_test=True)
        for name, report in (("web", ran(STARTS)), ("api", other))
    }
    found = run_result(RunRecord("ab12", faults=faults))
    assert (found.label, words in found.reason) == (label, True)
