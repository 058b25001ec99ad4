"""The latest results that coverage reads, from both databases."""

import tracemalloc
from collections.abc import Iterator
from itertools import count
from random import Random

import pytest

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData, ResilienceData
from simian_army.core.events.severity import BAD, CLEAN, INCONCLUSIVE
from simian_army.core.evidence.fault_evidence import WorkloadResult
from simian_army.core.evidence.retests import Retest
from simian_army.core.model.entities import Target
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness
from simian_army.core.model.tested_workloads import Location, Subject
from simian_army.core.util.values import replace
from simian_army.ledger import latest_outcomes
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.explain.outcomes import fault_id, outcome_data
from simian_army.results.fleet.coverage import cell_of
from simian_army.results.fleet.latest_results import read_fault_results, read_test_results
from simian_army.results.resilience.history import read_tests
from tests.ledger.places import NOW, Place, note, opened
from tests.results.evidence import counted, evidence, route, workload
from tests.results.experiments import fails, passes

WEB = "shop/Deployment/web"
CART = "shop/Deployment/cart"
NUMBERS = count()


@pytest.fixture
def ledger(place: Place, monkeypatch: pytest.MonkeyPatch) -> Iterator[SqlLedger]:
    monkeypatch.setattr(latest_outcomes, "SEARCHED_AT_ONCE", 7)
    with opened(place) as ledger:
        yield ledger


def fault(ledger, outcome, run="", *, intent=None, embedded=False, **fields) -> str:
    target = f"uid-{next(NUMBERS)}"
    run = run or f"run-{target}"
    data = OutcomeData(**{"outcome": outcome, "fault": "pod-evict", "group": WEB, **fields}).data
    ledger.append(
        note(Phase.INTENDED, run, target, data=(intent or IntentData()).data),
        note(Phase.CLOSED, run, target),
        note(Phase.JUDGED, run, target, data=data, embedded=embedded),
    )
    return run


def cells(ledger, **facts) -> dict:
    workload = Target("kubernetes", "deployment", "uid", "web", "shop", WEB, None, {}, facts=facts)
    return {
        (group, kind): cell_of(kind, results, workload, NOW)
        for group, kinds in read_fault_results(ledger, "here", embedded=False).items()
        for kind, results in kinds.items()
    }


def states(ledger, **facts) -> dict:
    return {group: cell.state for (group, _), cell in cells(ledger, **facts).items()}


def test_latest_conclusive_result_counts(ledger: SqlLedger) -> None:
    runs = [fault(ledger, outcome) for outcome in (CLEAN, BAD, CLEAN, CLEAN, INCONCLUSIVE)]
    failed = fault(ledger, BAD, fault="pod-delete", detail="tenant text: \0 \ud800 \\u0000")

    found = {kind: (cell.state, cell.run) for (_, kind), cell in cells(ledger).items()}

    assert found == {"pod-evict": ("passed", runs[3]), "pod-delete": ("failed", failed)}


def test_qualified_pass_says_what_it_lacks(ledger: SqlLedger) -> None:
    callers = workload(CART, "caller"), workload("shop/Deployment/mailer", "caller")
    facts = {
        "pod-evict": evidence(workload(), *callers, probes=(route(CART),)),
        "pod-delete": evidence(user_requests=(counted(errors=5),)),
    }
    for kind, found in facts.items():
        data = outcome_data(found)
        fault(ledger, CLEAN, fault=kind, results=data.results, evidence=found)

    partly, lossy = (cells(ledger)[WEB, kind] for kind in facts)

    assert (partly.qualifier, lossy.qualifier) == ("partly measured", "lost requests")
    assert "shop/mailer" in partly.detail
    assert "5 of 1,200 real requests" in lossy.detail
    assert "terminat" not in lossy.detail


def test_what_an_earlier_release_closed_stays_closed(ledger: SqlLedger) -> None:
    passed = WorkloadResult("passed", "target", "unmeasured", "effect")
    fault(ledger, BAD, results={WEB: WorkloadResult("failed", "target")})
    fault(ledger, CLEAN, results={WEB: passed})
    fault(ledger, CLEAN, results={WEB: replace(passed, retests=())})
    assert states(ledger) == {WEB: "passed"}


def test_each_failure_needs_its_own_retest(ledger: SqlLedger) -> None:
    def judge(result, run=""):
        return fault(ledger, BAD if result.result == "failed" else CLEAN, run, results={WEB: result})

    harsh, mild = (judge(WorkloadResult("failed", "target", failure=run, retests=()), run) for run in ("a", "b"))
    (target,) = {event.target for event in ledger.query(run=mild)}
    judge(WorkloadResult("passed", "target", retests=(Retest(fault_id(mild, target), mild, "closed"),)))
    judge(WorkloadResult("passed", "target", retests=()))

    assert [(cell.state, cell.run) for cell in cells(ledger).values()] == [("failed", harsh)]


def test_one_failed_pod_fails_the_run(ledger: SqlLedger) -> None:
    fault(ledger, CLEAN, fault(ledger, BAD))
    assert states(ledger) == {WEB: "failed"}


def test_blast_radius(ledger: SqlLedger) -> None:
    node = {"fault": "node-drain", "group": ""}
    fault(ledger, CLEAN, **node, group_seconds={"shop/Deployment/search": 2.0})
    fault(ledger, CLEAN, **node, group_seconds={WEB: 1.0, CART: 3.0})
    fault(ledger, BAD, **node, group_seconds={WEB: 2.0}, unrecovered=[CART])
    assert states(ledger).items() >= {WEB: "passed", CART: "failed", "shop/Deployment/search": "passed"}.items()


def test_other_clusters_do_not_count(ledger: SqlLedger) -> None:
    fault(ledger, BAD, cluster_uid="here", intent=IntentData(location=Location("kubernetes", "here")))
    fault(ledger, CLEAN, cluster_uid="there", intent=IntentData(location=Location("kubernetes", "there")))
    fault(ledger, CLEAN, embedded=True)
    assert states(ledger) == {WEB: "failed"}


@pytest.mark.parametrize(
    ("kind", "revision", "image", "state"),
    [
        ("pod-evict", "14", "web:2", "passed"),
        ("pod-evict", "13", "web:2", "outdated"),
        ("pod-evict", None, None, "passed"),  # an early release recorded neither
        ("cpu-hog", "5456789876", "web:2@sha256:ab", "passed"),  # the hash of the pod's template
        ("cpu-hog", "5456789876", "web:1@sha256:ab", "outdated"),
        ("rollout-restart", "13", "web:2", "passed"),
    ],
)
def test_revisions(ledger: SqlLedger, kind: str, revision: str | None, image: str | None, state: str) -> None:
    tested = [Subject(WEB, {"web": image}, revision)] if revision else []
    fault(ledger, CLEAN, fault=kind, intent=IntentData(tested=tested))
    assert states(ledger, revision="14", images={"web": "web:2"}) == {WEB: state}


def test_grouped_tests_give_the_same_result_as_all_of_them(ledger: SqlLedger, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(latest_outcomes, "SEARCHED_AT_ONCE", 150)
    rng = Random(1)
    ids = ("no-timeout", "no-reconnect")

    def random_test(dependency: str) -> ResilienceTest:
        findings = {each: rng.choice(("found", "ruled out", "", "")) for each in ids}
        found = tuple(Weakness(each, "text: \0", "") for each in ids if findings[each] == "found")
        ruled_out = tuple(each for each in ids if findings[each] == "ruled out")
        return ResilienceTest("dependency", dependency, "", found, ruled_out, is_complete=rng.random() < 0.3)

    def random_run(number: int) -> AuditEvent:
        report = ResilienceReport(rng.choice((WEB, CART)), "1", (random_test(rng.choice(("db", "cache"))),))
        data = ResilienceData(report=report, location=Location("kubernetes", rng.choice(("here", "there"))))
        return note(Phase.TESTED, f"run-{number}", data=data.data)

    for first in range(0, 300, 60):
        ledger.append(*map(random_run, range(first, first + 60)))
        assert read_test_results(ledger, "here", embedded=False) == read_tests(ledger, "here")
    assert len(list(latest_outcomes.find_latest_tests(ledger.database, embedded=False))) < 300


@pytest.mark.parametrize(
    "runs",
    [
        [(fails("/a"), {}), (fails("/b"), {}), (passes("/b"), {})],
        [(fails("/a"), {}), (passes("/a"), {}), (passes("/b"), {})],
        [(fails("/a"), {}), (fails("/b", hang=9), {"/a": "/b"}), (fails("/b", hang=9), {}), (fails("/a"), {})],
    ],
)
def test_grouping_loses_no_experiment(ledger: SqlLedger, runs) -> None:
    for number, (test, successors) in enumerate(runs):
        data = ResilienceData(report=ResilienceReport(WEB, "1", (test,), successors=successors))
        ledger.append(note(Phase.TESTED, f"run-{number}", data=data.data))
    assert read_test_results(ledger, "", embedded=False) == read_tests(ledger)


def test_longer_history_needs_no_more_memory(ledger: SqlLedger, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("simian_army.ledger.ledger._PAGE", 5)
    data = ResilienceData(report=ResilienceReport(WEB, notes=("long" * 5000,))).data

    def peak_after(reports: int) -> int:
        ledger.append(*(note(Phase.TESTED, f"run-{next(NUMBERS)}", data=data) for _ in range(reports)))
        tracemalloc.start()
        try:
            read_tests(ledger)
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    short = peak_after(10)
    assert peak_after(90) < 2 * short
