"""The summary in a workload's annotation: its contents, how runs are merged, and which summaries are rejected."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from simian_army.core.model.resilience.dependency_facts import Cell, DependencyFacts, RouteFacts
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness
from simian_army.results.resilience.dependency_effects import Effects, effects_of
from simian_army.results.resilience.published import MAX_SIZE, parse_summary, write_summary

NOW = datetime(2026, 11, 2, 12, tzinfo=UTC)
MAX_AGE = timedelta(days=30)
DROPS = Weakness("drops-requests-on-shutdown", "38 of 40 requests failed", "Add a preStop hook.")
WEAK = ResilienceTest("shutdown", weaknesses=(DROPS,), is_complete=True)
FIXED = ResilienceTest("shutdown", ruled_out=(DROPS.id,), is_complete=True)
STARTS = ResilienceTest("startup", is_complete=True)


def written(*tests, earlier="", uid="uid-1", days=0):
    report = ResilienceReport("shop/Deployment/web", "3", tests)
    return write_summary(report, uid, NOW + timedelta(days=days), earlier, MAX_AGE)


def weaknesses(text):
    return [each for test in parse_summary(text, NOW + 2 * MAX_AGE).tests for each in test.weaknesses]


def test_summary_names_the_workload_revision_and_time():
    summary = parse_summary(written(STARTS, WEAK), NOW)
    assert (summary.uid, summary.revision, summary.at) == ("uid-1", "3", NOW)
    assert {test.title: test.result for test in summary.tests} == {"startup": "passed", "shutdown": "failed"}


def test_paths_and_evidence_are_not_published():
    facts = DependencyFacts("redis", (RouteFacts("/cart?token=secret", uses=True, refused=Cell("fails", 0.1)),))
    text = written(WEAK, ResilienceTest("dependency", "redis", "GET /cart?token=secret fails", facts=facts))
    assert "secret" not in text
    assert DROPS.evidence not in text


@pytest.mark.parametrize(
    "later", [STARTS, ResilienceTest("shutdown"), ResilienceTest("shutdown", is_complete=True)], ids=str
)
def test_weakness_stays_until_a_test_rules_it_out(later):
    text = written(later, earlier=written(WEAK))
    assert weaknesses(text) == [DROPS.id]
    assert weaknesses(written(FIXED, earlier=text)) == []


@pytest.mark.parametrize("change", [{"uid": "uid-2"}, {"days": 31}])
def test_copied_or_expired_results_are_dropped(change):
    assert weaknesses(written(STARTS, earlier=written(WEAK), **change)) == []


def test_large_report_fits_and_keeps_its_weaknesses():
    hosts = [ResilienceTest("dependency", f"{number}.{'x' * 240}", is_complete=True) for number in range(50)]
    text = written(*hosts, ResilienceTest("dependency", "'Not a host'"), WEAK)
    assert len(text) <= MAX_SIZE
    assert weaknesses(text) == [DROPS.id]


def edited(test=None, **fields):
    summary = json.loads(written(WEAK))
    return json.dumps(summary | {"tests": [summary["tests"][0] | (test or {})]} | fields)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "passed",
        "[" * 7000,
        '{"other": ' + "[" * 7000,
        '"\ud800"',
        edited() + " " * MAX_SIZE,
        edited(version=2),
        edited(tests=[]),
        edited(revision="3\n"),
        edited(at="2026-11-02T12:00:00"),
        edited({"at": "9999-12-31T23:59:59-23:00"}),
        edited({"result": "excellent"}),
        edited({"weaknesses": ["x\n::error::forged"]}),
        edited({"dependency": "<script>"}),
        edited({"effects": {"refused": "see https://example.com"}}),
    ],
    ids=lambda text: str(len(text)),
)
def test_invalid_summary_is_rejected(text):
    assert parse_summary(edited(), NOW)
    assert parse_summary(text, NOW) is None


WORKS = Cell("works", 0.1)
FAILS = Cell("fails", 0.1)


@pytest.mark.parametrize(
    ("routes", "expected"),
    [
        ([RouteFacts("/", True, FAILS, Cell("hangs", 65))], Effects("fails", "hangs")),
        ([RouteFacts("/", True, WORKS, Cell("works", 2.1))], Effects("works", "slows down")),
        ([RouteFacts("/slow", True, Cell("works", 2.0), Cell("works", 2.1))], Effects("works", "works")),
        ([RouteFacts("/", False, WORKS)], Effects("not used", "not used", "not used")),
        ([RouteFacts("/", False, WORKS, Cell("stalls", 9))], Effects("not used", "slows down", "not used")),
        ([RouteFacts("/a", True, WORKS, WORKS), RouteFacts("/b", True, FAILS)], Effects("fails", None)),
        ([RouteFacts("/")], None),
    ],
)
def test_effects_are_the_worst_that_was_measured(routes, expected):
    assert effects_of(DependencyFacts("redis", tuple(routes))) == expected
