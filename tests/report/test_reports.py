"""A report shows a run's result in every format, and escapes text from tenants."""

import re
import tracemalloc
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from xml.etree import ElementTree

import msgspec
import pytest
from markdown_it import MarkdownIt

from simian_army.agent.game_day_steps import GameDayPlan, Step
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import EventFactory, Phase
from simian_army.core.events.fault_events import fault_json, subjects_data
from simian_army.core.events.payloads.results import OutcomeData, ResilienceData
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.fault_evidence import FaultEvidence, WorkloadEvidence, WorkloadResult
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.kubernetes.pods import PodChange, PodEvent, PodReport
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.tested_workloads import Subject
from simian_army.core.util.values import replace
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.report import read_game_day, read_report
from simian_army.features.resilience.report.formats import write
from simian_army.judge.model import Judgement, MetricResult
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.formats import Format
from simian_army.report.markdown import FAULT, PAUSE, PLANNED, advice_list
from simian_army.report.model import Status
from simian_army.report.periods import read_period
from simian_army.report.runs import report_run
from simian_army.report.words import end_text
from simian_army.results.base.explanation import Advice
from simian_army.results.base.measurements import (
    Conclusion,
    Measurement,
    ProbeConclusion,
    Sample,
    SteadyStateResult,
    to_data,
)
from simian_army.results.base.sent_requests import Percentiles, RequestSecond, RequestTotals
from simian_army.results.runs.run_results import result_of
from simian_army.results.runs.view import view_run
from tests.released.crashed_agent import SAVED, put_ledger
from tests.report.junit_schema import problems
from tests.report.markup import HOSTILE, Tags
from tests.report.recording import (
    CLUSTER,
    IMAGE,
    NOON,
    Recorder,
    record_eviction,
    record_failed_run,
    record_findings,
    record_weeks,
)
from tests.stories.resilience_results import DRAINS, DROPS_REQUESTS
from tools.simulations.ledger_history import fill


@pytest.fixture
def ledger(tmp_path: Path) -> Iterator[SqlLedger]:
    with SqlLedger.open(f"sqlite:///{tmp_path}/simian.db", b"a key of 16 bytes") as ledger:
        yield ledger


@pytest.mark.parametrize(
    ("outcome", "effect", "result", "expected"),
    [
        ("clean", Phase.OBSERVED, "held", ("passed", [])),
        ("bad", Phase.OBSERVED, "held", ("failed", ["failure"])),
        ("inconclusive", Phase.NO_EFFECT, "held", ("inconclusive", ["error"])),
        ("inconclusive", Phase.OBSERVED, "held", ("inconclusive", ["error"])),
        ("clean", Phase.OBSERVED, "broken", ("failed", ["failure"])),
        ("clean", Phase.OBSERVED, "inconclusive", ("inconclusive", ["error"])),
    ],
)
def test_a_run_passes_only_if_the_fault_had_an_effect_and_nothing_suffered(
    ledger: SqlLedger, outcome: str, effect: Phase, result: SteadyStateResult, expected: tuple[Status, list[str]]
) -> None:
    recorder = Recorder(ledger)
    recorder.fault("run", outcome=outcome, effect=effect)
    recorder.steady_state("run", result, Sample(NOON.timestamp(), 812.0, fine=result == "held"))
    report = recorder.report("run")
    xml = write(report, Format.JUNIT)
    assert problems(xml) == []
    assert (
        report.status,
        [child.tag for case in ElementTree.fromstring(xml).iter("testcase") for child in case],
    ) == expected


def test_single_faults_effect_is_visible_without_unfolding(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.fault("run", outcome="clean")
    report = recorder.report("run")
    (fault,) = report.runs[0].faults
    unfolded = re.sub(r"<(details|svg).*?</\1>", "", write(report, Format.HTML), flags=re.DOTALL)
    assert fault.effect
    assert fault.effect in unfolded


def test_a_pod_that_two_guards_deny_is_one_test_case_with_both_reasons(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    verdicts = [{"guard": guard, "allowed": False, "reason": "no"} for guard in ("quorum", "halt")]
    denied = [{"name": "pod shop/web-1", "id": "web-1", "verdicts": verdicts}]
    recorder.record("run", Phase.DENIED, taken=0, drawn=denied, spared=[], reports=False)
    (case,) = ElementTree.fromstring(write(recorder.report("run"), Format.JUNIT)).iter("testcase")
    assert case.get("name") == "pod shop/web-1"
    assert case[0].get("message") == "denied by quorum: no; halt: no"


@pytest.mark.parametrize("form", Format)
def test_every_format_renders_the_explanation(ledger: SqlLedger, form: Format) -> None:
    recorder = Recorder(ledger)
    recorder.fault("run", outcome="bad", detail="3 of 4 are ready")
    explanation = result_of(ledger.query(run="run")).explanation
    facts = [explanation.headline, explanation.cause, explanation.users, *(step.command for step in explanation.next)]
    assert len(facts) > 3
    assert all(facts)
    text = write(recorder.report("run"), form)
    assert [fact for fact in facts if fact not in text] == []
    if form in (Format.MARKDOWN, Format.HTML):
        assert [fact for fact in facts if text.count(fact) > 1] == []


@pytest.mark.parametrize("form", [Format.MARKDOWN, Format.HTML])
def test_a_report_answers_what_people_ask(ledger: SqlLedger, form: Format) -> None:
    recorder = Recorder(ledger)
    recorder.fault("first", outcome="clean")
    record_failed_run(recorder, "run")
    text = write(recorder.report("run"), form)
    questions = {
        "what was asked": "pod-failure for 1 min on 1 of 2 eligible targets (3 found in total)",
        "what happened": "pod-failure injected into pod shop/web-1 (its image is gone)",
        "what proves the revert": "reverted (verified): its image is back",
        "who was spared": "pod shop/cart-1",
        "why": "2 of 2 must stay",
        "the cause": "no room",
        "its remedy": "add a node",
        "who takes care of it": "ann",
        "the evidence": next(event.hash for event in reversed(list(ledger.query(run="run")))),
    }
    assert [question for question, answer in questions.items() if answer not in text] == []
    assert "3.5 s" in write(recorder.report("first"), form), "how long it took to recover"


def test_a_tolerated_probe_is_shown_as_such_and_decides_nothing(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.fault("run", outcome="clean")
    probe = Measurement("alerts", "during", (Sample(NOON.timestamp(), 2.0, fine=False),), tolerated=True)
    conclusion = Conclusion("held", "good", (ProbeConclusion("alerts", "broken", "2 alerts"),))
    recorder.record("run", Phase.MEASURED, **to_data(probe))
    recorder.record("run", Phase.CONCLUDED, **to_data(conclusion))
    report = recorder.report("run")
    assert report.status == "passed"
    assert "| alerts | broken, tolerated: 2 alerts |" in write(report, Format.MARKDOWN)
    assert "✗" not in write(report, Format.HTML)
    assert '<skipped message="tolerated: 2 alerts"' in write(report, Format.JUNIT)


def test_a_denied_target_is_a_skipped_test_with_the_reason(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    verdict = {"guard": "quorum", "allowed": False, "reason": "2 of 2 must stay"}
    changes = {"quorum": "add a replica"}
    denied = [{"name": f"pod {name}", "id": name, "verdicts": [verdict], "changes": changes} for name in ("a", "b")]
    recorder.record("run", Phase.DENIED, taken=0, drawn=denied, spared=[], reports=False)
    report = recorder.report("run")
    skipped = ElementTree.fromstring(write(report, Format.JUNIT)).iter("skipped")
    assert [found.get("message") for found in skipped] == ["denied by quorum: 2 of 2 must stay"] * 2
    assert [step.text for step in report.advice] == ["To allow a fault on pod a and 1 more: add a replica"]


def test_what_tenants_write_stays_text_in_every_format(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger, pod=HOSTILE)
    recorder.about = subjects_data([Subject(HOSTILE, {HOSTILE: HOSTILE, "b": HOSTILE}, HOSTILE)], CLUSTER).data
    recorder.fault("run", outcome="bad", detail=HOSTILE)
    recorder.record("run", Phase.ANALYSED, whys=[{"why": HOSTILE, "remedy": HOSTILE, "owner": HOSTILE}])
    report = recorder.report("run")
    page = write(report, Format.HTML)
    period = read_period(ledger, NOON, NOON, HOSTILE)
    for text in (page, write(period, Format.HTML)):
        tags = Tags(text)
        assert tags.active == set()
        assert tags.tags.isdisjoint({"img", "a", "script"})
    for text in (write(report, Format.MARKDOWN), write(period, Format.MARKDOWN)):
        tags = Tags(MarkdownIt("commonmark").enable("table").render(text))
        assert tags.tags <= {
            "h1",
            "h2",
            "p",
            "strong",
            "ul",
            "ol",
            "li",
            "table",
            "thead",
            "tbody",
            "tr",
            "th",
            "td",
            "code",
        }
        assert not re.search(r"(?<!\w)@ann|https://e", text)
        assert "\x1b" not in text
    (failure,) = ElementTree.fromstring(write(report, Format.JUNIT)).iter("failure")
    assert "<img src=x onerror=a()>" in str(failure.text)


def test_the_page_names_every_chart_in_words_and_marks_the_bad_answer(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.fault("run", outcome="clean")
    at = NOON.timestamp()
    recorder.steady_state("run", "broken", Sample(at, 20.0, fine=True), Sample(at + 2, 812.0, fine=False))
    page = write(recorder.report("run"), Format.HTML)
    labels = re.findall(r'<svg [^>]*aria-label="([^"]*)"', page)
    assert labels == [
        "pod-failure on pod shop/web-1, 12:00:00 to 12:01:00",
        "health page shop over time: 1 of 2 samples failed, at 12:00:02",
    ]
    assert page.count('<path class="bad"') == 1
    assert page.count('<rect class="fault"') == len(labels), "each chart marks the time of the fault"


def test_requests_are_plotted_over_the_pod_events(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    at = int(NOON.timestamp())
    changes = {0: PodChange.EVICTED, 2: PodChange.TERMINATED, 3: PodChange.REPLACEMENT_READY}
    events = [PodEvent(NOON + timedelta(seconds=after), each, "shop/web-1", "") for after, each in changes.items()]
    recorder.fault("run", outcome="clean", pods=msgspec.to_builtins(PodReport(tuple(events))))
    seconds = tuple(RequestSecond(at + after, 10, 4 if after == 3 else 0, 2.0, 80.0) for after in range(5))
    measured = Measurement("Service shop/web", "during", (Sample(at + 5, 2.0, fine=False),), requests=seconds)
    totals = RequestTotals(measured.probe, 50, 4, times=Percentiles(2, 80), baseline=Percentiles(1, 3))
    recorder.record("run", Phase.MEASURED, **to_data(measured))
    recorder.record("run", Phase.CONCLUDED, **to_data(Conclusion("broken", "503", requests=(totals,))))

    page = write(recorder.report("run"), Format.HTML)
    assert (page.count('<rect class="sent"'), page.count('<rect class="lost"')) == (5, 1)
    for change in changes.values():
        lines = re.findall(f'<path class="{change}" d="([^"]*)"', page)
        assert (len(lines), len(set(lines))) == (3, 1), "at the same place in the fault's chart and in both others"
    assert ("10 requests/s" in page, "80 ms" in page, page.count('<p class="axis"')) == (True, True, 1)
    assert "4 of 50 requests failed" in write(recorder.report("run"), Format.MARKDOWN)


def test_run_without_requests_charts_each_pod(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    record_eviction(recorder, "run")
    page = write(recorder.report("run"), Format.HTML)
    assert re.findall(r'<svg [^>]*aria-label="(pod shop[^"]*)"', page) == [
        "pod shop/web-1: started terminating at 12:00:00, terminated at 12:00:12",
        "pod shop/web-2: replacement ready at 12:00:40",
    ]
    assert (page.count('<rect class="stopping"'), page.count('<rect class="ready"')) == (1, 1)


@pytest.mark.parametrize("form", [Format.MARKDOWN, Format.HTML])
def test_findings_open_with_their_totals_by_rule(ledger: SqlLedger, form: Format) -> None:
    recorder = Recorder(ledger)
    record_findings(recorder, "run")
    text = write(recorder.report("run"), form).split("</style>")[-1]
    order = ("Finished", "no-probe", "no-budget", "one-zone", "no-limits", "one-replica", "shop/ads")
    assert sorted(order, key=text.index) == list(order)
    assert "Not tested" not in text
    if form is Format.HTML:
        assert "kubectl" not in re.sub(r"<details.*?</details>", "", text, flags=re.DOTALL)


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        ("bob", "an unknown user (field manager bob)"),  # as earlier releases stored it
        ("an unknown user at 12:00", "an unknown user at 12:00"),
        ("an unknown user (field manager bob) at 12:00", "an unknown user (field manager bob) at 12:00"),
    ],
)
def test_field_manager_is_not_shown_as_the_approver(ledger: SqlLedger, stored: str, shown: str) -> None:
    recorder = Recorder(ledger)
    recorder.about = {**recorder.about, "approved": stored}
    recorder.fault("run", outcome="clean")
    (run,) = recorder.report("run").runs
    assert run.approved_by == (shown,)


def test_period_counts_workloads_and_weekly_results(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    record_weeks(recorder)
    report = read_period(ledger, NOON, recorder.clock.now(), "shop")
    assert (report.failing, report.fixed) == (("shop/Deployment/cart",), ("shop/Deployment/web",))
    assert [(str(week.start), week.passed, week.failed, week.inconclusive) for week in report.weeks] == [
        ("2026-03-02", 1, 2, 0),
        ("2026-03-09", 2, 1, 0),
        ("2026-03-16", 1, 1, 1),
        ("2026-03-23", 0, 0, 0),
    ]
    assert "Week of Mar 9: 2 passed, 1 failed, 0 inconclusive" in write(report, Format.HTML)


def test_fault_that_tested_nothing_is_not_counted_as_a_test(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.fault("felt", outcome="clean")
    recorder.fault("unfelt", outcome="clean", results={recorder.pod.group: {"result": "not tested", "role": "target"}})
    report = read_period(ledger, NOON, recorder.clock.now(), "shop")
    (workload,) = report.workloads
    assert workload.status == "skipped"
    assert sum(week.tests for week in report.weeks) == 1
    assert "**1 test**" in write(report, Format.MARKDOWN)


def test_a_game_day_shows_the_steady_state_of_the_step_that_broke_it(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    log = GameDayLog(ledger, EventFactory(recorder.clock, "ann"))
    day = log.start(
        GameDayPlan("a day", "day.yaml", "digest", (Step(monkey="pods"), Step(name="A node is lost", monkey="nodes")))
    )
    log.start_step(day, 1, "run")
    recorder.fault("run", outcome="clean")
    slow = [Sample(NOON.timestamp() + seconds, 812.0, fine=False) for seconds in (1, 61)]  # the fault takes 60 s
    recorder.steady_state(day.id, "broken", *slow, number=1)
    log.end_step(day, 1, "broken", "step 1: slow")
    log.record_bad_outcome("run", recorder.pod.id, "the steady state was violated: slow")
    log.end(day, "broken", "step 1 did not go as expected. Slow.")
    report = read_game_day(log, list(ledger.query(run=day.id)), "shop")
    first, second = report.runs
    assert report.status == "failed"
    assert report.summary.startswith("Steps: 1 failed, 1 not started. Step 1 did not go as expected.")
    assert ([probe.result for probe in first.probes], first.status) == (["broken"], "failed")
    assert [item.stage for item in first.probes[0].measured] == ["during", "after"]
    assert report.explanation.next == first.explanation.next != ()
    assert (second.name, second.status) == ("Step 2: A node is lost", "skipped")
    xml = write(report, Format.JUNIT)
    assert problems(xml) == []
    (workload,) = read_period(ledger, NOON, recorder.clock.now(), "shop").workloads
    assert workload.bad == 1
    assert workload.result.startswith(f"pod-failure: failed. {first.explanation.headline}")
    suites = pytest.importorskip("junitparser").JUnitXml.fromstring(xml)
    failure = workload.problems[0].reason
    assert [[(case.name, [result.message for result in case.result]) for case in suite] for suite in suites] == [
        [("pod-failure on pod shop/web-1", [failure]), ("health page shop", ["slow"])],
        [("Step 2: A node is lost", ["The game day ended before this step started."])],
    ]


def test_a_fault_that_ended_early_says_why(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.fault("run", outcome="clean", seconds=20)
    assert "planned 1 min, stopped after 20 s: it is slow" in write(recorder.report("run"), Format.MARKDOWN)


def test_delayed_revert_shows_how_long_the_fault_was_active(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.fault("run", outcome="clean", seconds=2)
    (fault,) = recorder.report("run").runs[0].faults
    delayed = replace(fault, ended=fault.injected + timedelta(minutes=2))
    assert "revert began after 2 s and ended after 2 min" in end_text(delayed)


@pytest.mark.slow
def test_a_period_with_many_faults_takes_little_memory(ledger: SqlLedger) -> None:
    fill(ledger, events=12_000)
    tracemalloc.start()
    try:
        report = read_period(ledger, NOON - timedelta(days=2000), NOON, "shop")
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert sum(workload.tests for workload in report.workloads) == 2000
    assert peak < 10_000_000


def test_a_period_says_the_same_of_a_fault_as_the_report_about_its_run(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.fault("run", outcome="clean", detail="reverted; a node has no health", recovered=None)
    (workload,) = read_period(ledger, NOON, NOON, "shop").workloads
    assert (workload.clean, workload.inconclusive, workload.status) == (1, 0, recorder.report("run").status)
    assert workload.result.startswith(f"pod-failure: passed. {recorder.report('run').explanation.headline}")


def test_a_comparison_that_fails_names_the_metrics_that_got_worse(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.fault("run", outcome="clean")
    metrics = (
        MetricResult("latency", "guard", "harmed", "102 % higher in the affected group"),
        MetricResult("memory", "scored", "ok", "as before"),
    )
    judge = msgspec.to_builtins(Judgement("fail", "latency got worse", 50.0, 1.0, metrics, 12))
    recorder.record("run", Phase.CONCLUDED, **to_data(Conclusion("broken", "latency got worse", judge=judge)))
    report = recorder.report("run")
    assert (report.status, report.explanation.cause) == ("failed", "Latency got worse.")
    for form in (Format.MARKDOWN, Format.HTML):
        text = write(report, form)
        assert "102 % higher in the affected group" in text
        assert "memory" not in text


def test_a_period_shows_for_each_failure_the_remedy_and_the_retest(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.fault("first", outcome="bad", detail="3 of 4 are ready")
    recorder.record("first", Phase.ANALYSED, whys=[{"why": "no room", "remedy": "add a node", "owner": "ann"}])
    recorder.clock.advance(86400)
    recorder.fault("second", outcome="clean")
    report = read_period(ledger, NOON, recorder.clock.now(), "shop")
    (workload,) = report.workloads
    assert (workload.name, workload.tests, workload.bad, workload.status) == ("shop/Deployment/web", 2, 1, "passed")
    (problem,) = workload.problems
    assert problem.causes[0].remedy == "add a node"
    assert problem.retest.startswith(f"2026-03-05: passed. {recorder.report('second').explanation.headline}")
    assert report.summary.startswith("No target failed its most recent test. Earlier, 1 of 2 tests failed")
    assert report.evidence.last == ledger.last_seq()
    assert report.evidence.verified.endswith("have not been altered")


def test_a_period_follows_a_failure_past_a_failed_retest(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.fault("first", outcome="bad")
    recorder.fault("again", outcome="bad")
    recorder.fault("unclear", outcome="inconclusive")
    still_open = read_period(ledger, NOON, recorder.clock.now(), "shop")
    recorder.fault("retest", outcome="clean")
    closed = read_period(ledger, NOON, recorder.clock.now(), "shop")

    assert still_open.failing == ("shop/Deployment/web",)
    assert still_open.fixed == ()
    assert closed.fixed == ("shop/Deployment/web",)
    assert ["passed" in problem.retest for problem in closed.workloads[0].problems] == [True, True]


def test_weakness_counts_as_fixed_only_in_the_period_that_closed_it(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    fixed = []
    for day, test in enumerate((DROPS_REQUESTS, DRAINS, DRAINS)):
        recorder.clock.advance(86400)
        tested = ResilienceData(report=ResilienceReport("shop/Deployment/web", "1", (test,)))
        recorder.record(f"day-{day}", Phase.TESTED, payload=tested)
        now = recorder.clock.now()
        fixed.append(read_period(ledger, now - timedelta(hours=1), now, "shop").fixed)
    assert fixed == [(), ("shop/Deployment/web",), ()]


def test_report_of_many_failures_repeats_no_note_or_advice_for_each(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.record("run", Phase.FIRED)
    for name in (f"web{number}" for number in range(18)):
        pod = Target("kubernetes", "pod", name, name, "shop", f"shop/Deployment/{name}", None, {})
        failed = OutcomeData(
            outcome="bad",
            group=pod.group,
            evidence=FaultEvidence((WorkloadEvidence(pod.group, "target", "late"),)),
            causes=(FailureCause(pod.group, CauseCode.MISSING_IMAGE, "No image.", pod=f"shop/{name}"),),
            results={pod.group: WorkloadResult("failed", "target", failure=name)},
        )
        recorder.record("run", Phase.INTENDED, pod, **fault_json(Fault("pod-evict", pod, {}, {}, timedelta(0)), NOON))
        recorder.record("run", Phase.JUDGED, pod, payload=failed)
        recorder.record("run", Phase.CLOSED, pod, recovered=400.0)
    report = recorder.report("run")
    explanation = report.explanation
    assert explanation.headline.startswith("18 workloads failed")
    assert explanation.notes == ()
    assert all("recovered at" in row.explanation.notes[-1] for row in report.table)
    assert len(explanation.next) <= 8


def test_a_period_names_the_workloads_that_were_refused_every_time(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    recorder.fault("run", outcome="clean")
    groups = ("shop/Deployment/cart", "shop/Deployment/web", "shop/Deployment/cart")
    denied = [{"name": f"pod shop/{n}", "id": str(n), "group": group, "verdicts": []} for n, group in enumerate(groups)]
    earlier = [{"name": "pod shop/web-7", "id": "web-7", "verdicts": []}]
    recorder.record("second", Phase.DENIED, taken=0, drawn=[*denied, *earlier], spared=[], reports=False)
    assert read_period(ledger, NOON, recorder.clock.now(), "shop").summary == (
        "0 of 1 tests failed. Untested workloads (guards denied every fault): shop/Deployment/cart."
    )


def test_an_empty_ledger_does_not_show_that_no_fault_was_injected(ledger: SqlLedger) -> None:
    assert read_period(ledger, NOON, NOON, "shop").summary.startswith(
        "This ledger is empty. If an in-cluster agent uses a different ledger"
    )
    Recorder(ledger).record("run", Phase.FIRED)
    assert read_period(ledger, NOON, NOON, "shop").summary == "No fault was injected."


def test_a_period_says_which_failures_wait_for_somebody(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    for run in ("first", "second"):
        recorder.fault(run, outcome="bad", detail="3 of 4 are ready")
    recorder.record("first", Phase.ANALYSED, whys=[{"why": "no room", "remedy": "add a node", "owner": "ann"}])
    report = read_period(ledger, NOON, recorder.clock.now(), "shop")
    assert report.summary == (
        "2 of 2 tests failed: shop/Deployment/web; 1 without a recorded cause; 1 not retested yet. Open remedies: 1."
    )
    assert "| shop/web | pod-failure: failed. " in write(report, Format.MARKDOWN)
    first, _ = report.workloads[0].problems
    assert first.retest.startswith("2026-03-04: failed. ")
    assert "3 of 4 were ready" in first.retest


@pytest.mark.parametrize(
    ("result", "harm", "expected"),
    [
        ("held", "", ("passed", "All checks passed.")),
        ("broken", "the rollout broke it; rolled back", ("failed", "The rollout broke it; rolled back.")),
        ("inconclusive", "", ("inconclusive", "All checks passed.")),
    ],
)
def test_a_report_about_a_rollout_says_so(
    ledger: SqlLedger, result: SteadyStateResult, harm: str, expected: tuple[Status, str]
) -> None:
    recorder = Recorder(ledger)
    web = Target("kubernetes", "deployment", "uid", "web", "shop", "shop/Deployment/web", None, {})
    recorder.record("run", Phase.FOUND, web, rule="rollout", detail="the steady state is watched after the rollout")
    recorder.steady_state("run", result, Sample(NOON.timestamp(), 20.0, fine=True))
    if harm:
        recorder.record("run", Phase.JUDGED, web, outcome="bad", detail=harm, group=web.group, recovered=None)
    recorder.record("run", Phase.CONCLUDED, **to_data(Conclusion(result, "all checks passed")))
    report = recorder.report("run")
    status, reason = expected
    assert (report.title, report.status) == ("Rollout of deployment shop/web", status)
    assert reason in report.summary


@pytest.mark.parametrize("form", Format)
def test_a_report_says_what_was_tested_where_and_when(ledger: SqlLedger, form: Format) -> None:
    recorder = Recorder(ledger)
    recorder.fault("run", outcome="clean", seconds=20)
    text = write(recorder.report("run"), form)
    facts = ("shop/Deployment/web", IMAGE, CLUSTER.id, CLUSTER.name, "2026-03-04", "12:00:20")
    assert [fact for fact in facts if fact not in text.replace("\\", "")] == []
    assert re.search(r"12:00:20(\.\d+)?( UTC|Z|\+00:00)", text), "the time zone"


@pytest.mark.slow
@pytest.mark.parametrize("dump", ["ledger.sql", "older-ledger.sql"])
def test_a_ledger_of_an_earlier_version_calls_unknown_what_it_does_not_tell(tmp_path: Path, dump: str) -> None:
    put_ledger(tmp_path, dump)
    (tmp_path / "simian.yaml").write_text((SAVED / "simian.yaml").read_text())
    with open_context(read_config(tmp_path / "simian.yaml")) as context:
        runs = {event.run: None for event in context.ledger.query() if event.run}
        reports = [read_report(context, list(context.ledger.query(run=run))) for run in runs]
    tested = [each for report in reports for each in report.tested]
    assert {(each.images, each.revision) for each in tested} == {(None, None)}
    for report in reports:
        assert "cluster: unknown" in write(report, Format.HTML)
        assert "cluster: unknown" in write(report, Format.JUNIT)
        assert ("| unknown | unknown |" in write(report, Format.MARKDOWN)) == bool(report.tested)


def test_a_fault_that_is_still_held_has_no_end_yet(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    fault = Fault("node-cordon", recorder.pod, {}, {}, timedelta(minutes=1))
    recorder.record("run", Phase.INTENDED, recorder.pod, **fault_json(fault, NOON + fault.hold))
    recorder.record("run", Phase.OBSERVED, recorder.pod, detail="cordoned")
    report = report_run(view_run(list(ledger.query(run="run")), NOON, is_led=True), "shop")
    assert (report.ended, report.runs[0].planned_end) == (None, NOON + fault.hold)
    page = write(report, Format.HTML)
    assert "12:00:00 UTC, still running" in page
    assert "12:00:00, still active, planned until 12:01:00" in page


def test_a_fault_that_is_still_held_is_drawn_until_the_latest_answer(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    fault = Fault("node-cordon", recorder.pod, {}, {}, timedelta(minutes=1))
    recorder.record("run", Phase.INTENDED, recorder.pod, **fault_json(fault, NOON + fault.hold))
    recorder.steady_state("run", "held", Sample(NOON.timestamp() + 30, 20.0, fine=True))
    page = write(recorder.report("run"), Format.HTML)
    widths = {name: float(width) for name, width in re.findall(r'<rect class="(\w+)".*? width="([\d.]+)"', page)}
    assert widths["fault"] == pytest.approx(widths["planned"] / 2, abs=1)


def test_a_game_day_is_on_one_line_of_time_with_pauses_and_planned_ends(ledger: SqlLedger) -> None:
    recorder = Recorder(ledger)
    log = GameDayLog(ledger, EventFactory(recorder.clock, "ann"))
    day = log.start(
        GameDayPlan(
            "a day", "day.yaml", "digest", (Step(name="One", monkey="a"), Step(name="Two", monkey="b"), Step(name="3"))
        )
    )
    for number, seconds in ((1, 60), (2, 15)):
        log.start_step(day, number, f"run-{number}")
        recorder.fault(f"run-{number}", outcome="clean", seconds=seconds)
        log.end_step(day, number, "done", "")
        recorder.clock.advance(60)
    log.end(day, "interrupted", "stopped")
    report = read_game_day(log, list(ledger.query(run=day.id)), "shop")
    charts = re.findall(r'<svg [^>]*aria-label="([^"]*)"', write(report, Format.HTML))
    assert charts == [
        "from 12:00:00; to 12:01:00; pod-failure on pod shop/web-1, 12:00:00 to 12:01:00; then a pause until 12:02:00",
        "from 12:02:00; to 12:02:15; pod-failure on pod shop/web-1, 12:02:00 to 12:02:15, planned until 12:03:00",
        "not started",
    ]
    lines = [row for row in write(report, Format.MARKDOWN).splitlines() if FAULT in row or PAUSE * 9 in row]
    assert [re.sub(r"(.)\1+", r"\1", line.split("|")[-2].strip()) for line in lines[1:]] == [
        f"{PAUSE}{FAULT}{PAUSE}",
        f"{PAUSE}{FAULT}{PLANNED}{PAUSE}",
        PAUSE,
    ]
    assert 'name="planned end" value="2026-03-04T12:03:00+00:00"' in write(report, Format.JUNIT)


@pytest.mark.parametrize(
    ("message", "spans"),
    [("add an `http` probe", ["http"]), ("`<b>` and `a|b`", []), ("``a` <b>`", []), (HOSTILE, ["d"])],
)
def test_only_plain_code_in_a_message_becomes_code(message: str, spans: list[str]) -> None:
    page = MarkdownIt().render(advice_list([Advice(message)]))
    assert re.findall("<code>(.*?)</code>", page) == spans
    assert Tags(page).tags <= {"ol", "li", "code"}
