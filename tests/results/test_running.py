"""The progress line says what a run is waiting for."""

from datetime import timedelta

from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.results.base.run_record import FaultRecord, RunRecord
from simian_army.results.runs.current_waits import current_wait
from simian_army.testing import FakeClock
from tests.results.evidence import WEB
from tests.results.outcomes import NOW, POD


def progress(end=None, **facts):
    return wait_after(end, **facts).what


def wait_after(end=None, *, hold=0, **facts):
    event = end and EventFactory(FakeClock(NOW), "ann").create(end[0], Run("r1", "pods", NOW, ""), POD, end[1])
    limit = timedelta(minutes=5)
    fault = FaultRecord("uid", str(POD), "x", NOW, NOW, hold, WEB, end=event, recovery_limit=limit, **facts)
    return current_wait(RunRecord(faults={"uid": fault}, measured=[{}]), NOW)


def test_eviction_waits_for_the_recovery_and_then_measures():
    assert progress() == "waiting for shop/web to recover"
    assert progress((Phase.CLOSED, EndData(recovered=0.3))) == "shop/web recovered; measuring the steady state"


def test_wait_ends_when_the_recovery_would_be_late_although_counters_may_take_longer():
    assert wait_after(reads_counters=True).until == NOW + timedelta(minutes=5)


def test_wait_for_evidence_has_no_end_time():
    assert wait_after((Phase.CLOSED, EndData(recovered=0.3)), reads_counters=True).until is None


def test_reverted_fault_waits_for_a_recovery_only_if_something_blocks_it():
    reverted = Phase.REVERTED, EndData()
    assert "waiting for Prometheus" in progress(reverted, hold=60, reads_counters=True)
    assert progress(reverted, hold=60, obstacle="No node fits.") == "waiting for shop/web to recover"


def test_progress_says_why_a_run_on_aws_takes_longer():
    recovered = Phase.CLOSED, EndData(recovered=0.3)
    assert "minutes for CloudWatch" in progress(recovered, reads_counters=True, platform="aws")


def test_run_outlasts_its_recovery_limit_while_it_stores_samples():
    run = RunRecord(faults={"uid": FaultRecord("uid", str(POD), "x", NOW, NOW, 0, recovery_limit=timedelta(minutes=5))})
    later = NOW + timedelta(minutes=8)
    run.add(EventFactory(FakeClock(later), "ann").create(Phase.MEASURED, Run("r1", "pods", NOW, "")))

    assert current_wait(run, later + timedelta(seconds=10))
    assert not current_wait(run, later + timedelta(minutes=2))


def test_step_is_running_until_its_game_day_has_added_the_probes():
    outcome = OutcomeData(outcome="inconclusive", awaits_probes=True)
    judged = EventFactory(FakeClock(NOW), "ann").create(Phase.JUDGED, Run("r1", "pods", NOW, ""), POD, outcome)
    fault = FaultRecord("uid", str(POD), "x", NOW, NOW, 0, judged=judged, recovery_limit=timedelta(minutes=5))

    assert current_wait(RunRecord(faults={"uid": fault}), NOW)
