"""A run that reached several workloads has a row for each, in every output."""

import json
from datetime import timedelta

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.fault_events import fault_json
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.model.entities import Fault
from simian_army.core.model.kubernetes.pods import PodChange, PodEvent, PodReport
from simian_army.core.util.values import replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.formats import Format, render
from simian_army.report.web_page import time_line_of
from simian_army.results.explain.outcomes import outcome_data
from simian_army.terminal.run_report import print_report
from tests.report.recording import NOON, Recorder
from tests.results.evidence import evidence, route, workload
from tests.results.replay import printed_by


@pytest.fixture
def recorder(tmp_path):
    with SqlLedger.open(f"sqlite:///{tmp_path}/simian.db", b"a key of 16 bytes") as ledger:
        yield Recorder(ledger)


def evict(recorder, name, cause=None, *, number=1, **probe):
    """Record an eviction whose pod terminates after half a second. The next one is injected four seconds later."""
    group = f"shop/Deployment/{name}"
    pod = replace(recorder.pod, id=f"{name}-{number}", name=f"{name}-{number}", group=group)
    recovery = "late" if cause else "in time"
    found = evidence(workload(group, recovery=recovery, pod_signs=("pod evicted",)), probes=(route(group, **probe),))
    terminated = PodEvent(
        recorder.clock.now() + timedelta(seconds=0.5), PodChange.TERMINATED, f"shop/{pod.name}", group
    )
    outcome = OutcomeData(fault="pod-evict", group=group, recovered=None if cause else 2.3) | outcome_data(found)
    outcome |= OutcomeData(pods=PodReport((terminated,)))
    if cause:
        outcome |= OutcomeData(causes=(FailureCause(group, cause, f"The cause in {name}."),))

    recorder.record("run", Phase.INTENDED, pod, **fault_json(Fault("pod-evict", pod), NOON))
    recorder.record("run", Phase.OBSERVED, pod)
    recorder.record("run", Phase.CLOSED, pod)
    recorder.record("run", Phase.JUDGED, pod, payload=outcome)
    recorder.clock.advance(4)


@pytest.fixture
def report(recorder):
    evict(recorder, "ads")
    evict(recorder, "cart", CauseCode.NO_ROOM)
    evict(recorder, "web")
    evict(recorder, "web", CauseCode.MISSING_IMAGE, number=2)
    return recorder.report("run")


def test_each_workload_has_one_row_with_its_worst_result(report):
    rows = [(row.name, row.label, row.cause, row.recovery) for row in report.table]
    assert rows == [
        ("shop/cart", "failed", "no room", ""),
        ("shop/web", "failed", "missing image", ""),
        ("shop/ads", "passed", "", "2.3 s"),
    ]


def test_row_explains_only_its_own_workload(report):
    cart = json.dumps(report.table[0].as_json())
    assert "--target shop/cart" in cart
    assert "web" not in cart


@pytest.mark.parametrize("form", [Format.HTML, Format.MARKDOWN, Format.JSON, Format.JUNIT, None])
def test_every_output_has_each_cause(report, form):
    text = render(report, form) if form else printed_by(print_report, report)
    assert "The cause in cart." in text
    assert "The cause in web." in text


def test_timeline_has_a_row_for_each_workload(report):
    rows = time_line_of(report.runs[0]).rows
    assert [row.lines[0].name for row in rows] == ["shop/ads", "shop/cart", "shop/web"]


def test_pods_times_count_from_their_own_fault(recorder):
    evict(recorder, "web")
    evict(recorder, "web", number=2)
    _, *pods = time_line_of(recorder.report("run").runs[0]).rows
    assert [row.lines[0].text for row in pods] == ["terminated after 0.5 s"] * 2


@pytest.mark.parametrize("other", ["web", "cart"])
def test_second_fault_erases_no_note(recorder, other):
    evict(recorder, "web", caveat="the probe has a caveat")
    notes = recorder.report("run").explanation.notes
    evict(recorder, other, number=2)

    assert notes == ("The probe has a caveat.",)
    assert recorder.report("run").explanation.notes == notes
