"""An expected alert must fire during its fault and clear after it. The fault below lasts from 100 s to 200 s."""

from datetime import timedelta

import pytest

from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.alerts import AlertChange, AlertResult, AlertRouting
from simian_army.core.model.reasons import Code, Reason
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.measurements import Answer, Sample
from simian_army.results.base.result import as_untested, result
from simian_army.results.base.run_record import FaultRecord
from simian_army.results.runs.alerts import ExpectedAlert, judge_alert, with_alerts
from simian_army.testing.fakes import NOW, FakeClock

EXPECTED = ExpectedAlert(fires_within=60, recovers_within=30)
NEVER = range(0)


def judge(*, firing=NEVER, unreadable=NEVER, unread=NEVER, reverted=200, code=Code.OTHER, muted=NEVER):
    """Judge reads that were taken every 2 s. The ranges hold seconds."""
    reads = []
    for second in (second for second in range(0, 300, 2) if second not in unread):
        is_healthy = None if second in unreadable else second not in firing
        sample = Sample(NOW.timestamp() + second, None, is_healthy)
        routing = AlertRouting("missed") if second in muted else None
        reads.append(Answer("alertmanager", sample, detail="a message", routing=routing))

    create = EventFactory(FakeClock(NOW + timedelta(seconds=reverted)), "ann").create
    run = Run("r1", "gameday", NOW, "")
    outcome = create(Phase.JUDGED, run, payload=OutcomeData(coded_detail=Reason(code, "a reason")))
    injected = NOW + timedelta(seconds=100)
    fault = FaultRecord("uid", "web", "scale-down", injected, NOW, 100, end=create(Phase.REVERTED, run), judged=outcome)
    return judge_alert(EXPECTED, reads, [fault])


def test_route_that_turns_out_to_be_muted_fails_the_step():
    alert = judge(firing=range(140, 210), muted=range(170, 210))
    assert alert.fired.state == "seen"
    assert with_alerts(result("passed", Explanation("It recovered.")), [alert]).kind == "failed"


def test_working_alert_has_both_times():
    alert = judge(firing=range(140, 210))
    assert alert.fired == AlertChange("seen", 60, 40)
    assert alert.cleared == AlertChange("seen", 30, 10)


@pytest.mark.parametrize(
    ("history", "fired"),
    [
        pytest.param({}, "missed", id="never fires"),
        pytest.param({"firing": range(170, 210)}, "missed", id="fires too late"),
        pytest.param({"firing": range(20, 40)}, "missed", id="fired long before"),
        pytest.param({"firing": range(90, 210)}, "unknown", id="fires before the fault"),
        pytest.param({"unreadable": range(120, 130)}, "unknown", id="may have fired unseen"),
        pytest.param({"unreadable": range(120, 130), "firing": range(140, 210)}, "seen", id="fires after a gap"),
        pytest.param({"unreadable": range(170, 300)}, "missed", id="unreadable after its time"),
        pytest.param({"unread": range(150, 180), "firing": range(170, 210)}, "unknown", id="process stalls"),
        pytest.param({"reverted": 130}, "unknown", id="fault ends early"),
        pytest.param({"reverted": 130, "firing": range(140, 150)}, "unknown", id="fires after an early end"),
        pytest.param({"reverted": 170}, "missed", id="fault ends early, but after the alert's time"),
        pytest.param({"code": Code.NO_EFFECT}, "unknown", id="fault has no effect"),
    ],
)
def test_alert_must_fire_in_time(history, fired):
    assert judge(**history).fired.state == fired


@pytest.mark.parametrize(
    ("history", "cleared"),
    [
        ({"firing": range(140, 300)}, "missed"),
        ({"firing": range(140, 250)}, "missed"),
        ({"firing": range(140, 300), "unreadable": range(210, 300)}, "unknown"),
        ({"firing": range(140, 300), "unread": range(210, 300)}, "pending"),
    ],
)
def test_alert_must_clear_in_time(history, cleared):
    assert judge(**history).cleared.state == cleared


@pytest.mark.parametrize(
    ("run", "alert", "step"),
    [
        ("passed", "seen", "passed"),
        ("passed", "missed", "failed"),
        ("passed", "unknown", "inconclusive"),
        ("passed", "pending", "inconclusive"),
        ("inconclusive", "seen", "inconclusive"),
        ("inconclusive", "missed", "failed"),
        ("failed", "seen", "failed"),
    ],
)
def test_step_has_the_worse_result(run, alert, step):
    alerts = [AlertResult("alertmanager", AlertChange("seen", 60, 40), AlertChange(alert, 30))]
    assert with_alerts(result(run, "a headline"), alerts).kind == step


def test_alert_passes_a_step_whose_fault_no_workload_felt():
    unfelt = as_untested(result("passed", "a headline"))
    assert with_alerts(unfelt, [judge(firing=range(140, 210))]).kind == "passed"


def test_miss_leads_among_several_alerts():
    alerts = [judge(firing=range(140, 210)), judge(firing=range(170, 210))]
    explanation = with_alerts(result("passed", "a headline"), alerts).explanation
    assert "fired only 1 min 10 s after the injection" in explanation.headline
    assert "fired 40 s after the injection, and cleared 10 s after the revert" in explanation.notes[0]
