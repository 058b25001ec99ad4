"""The real fault holder meets the criteria on generated histories. `make soak` runs a hundred times as many."""

from itertools import chain, repeat
from math import inf
from unittest.mock import Mock

import pytest

from simian_army.core.events.event import Phase
from simian_army.engine.evidence.cloud_workloads import CloudWorkloads
from simian_army.engine.evidence.pod_watch import PodWatch
from simian_army.engine.evidence.real_work import RealWorkWatch
from simian_army.engine.evidence.verdicts import Verdicts
from simian_army.results.explain.outcomes import outcome_kind
from tests.histories.holder.comparison import Comparison
from tests.histories.holder.criteria import find_violations
from tests.histories.holder.driver import simulate
from tests.histories.holder.truth import History, PlannedFault, draw_history, draw_restart
from tests.histories.seeds import FIRST_SEED, HISTORIES

PARTS = 20


def results(simulation):
    return [outcome_kind(event) for event in simulation.world.events if event.phase is Phase.JUDGED]


@pytest.mark.parametrize("part", range(PARTS))
def test_holder_meets_the_criteria(part):
    violations = []
    for seed in range(FIRST_SEED + part, FIRST_SEED + HISTORIES, PARTS):
        violations += [f"seed {seed}: {each}" for each in find_violations(simulate(draw_history(seed)))]
    assert not violations, "\n".join(violations)


@pytest.mark.parametrize("part", range(PARTS))
def test_restart_hides_no_harm_and_blocks_no_sound_workload(part):
    violations = []
    for seed in range(FIRST_SEED + part, FIRST_SEED + HISTORIES, PARTS):
        violations += [f"seed {seed}: {each}" for each in Comparison(draw_restart(seed)).violations()]
    assert not violations, "\n".join(violations)


def test_halt_during_a_slow_read_keeps_a_failed_probe():
    fault = PlannedFault("a", recovers=1, harm_in="probes", harm_at=0)
    history = History((fault,), platform="aws", has_probes=True, interruption="halt", interrupted_in="cloud")
    assert results(simulate(history)) == ["failed"]


def test_fault_that_begins_during_an_earlier_verdict_fails_alone():
    simulation = simulate(draw_history(312533935))
    assert results(simulation) == ["passed", "failed"]
    assert find_violations(simulation) == []


def test_next_process_measures_until_after_the_last_fault_of_a_run():
    assert Comparison(draw_restart(25007464)).disturbed.result("b") == "failed"


def test_crash_while_a_stopping_process_judges_another_fault_is_stored():
    assert Comparison(draw_restart(26012203)).violations() == []


def judged_at(simulation):
    (write,) = simulation.processes[0].ledger.outcomes
    return write.time


def test_probes_and_counters_wait_side_by_side():
    fault = PlannedFault("a", recovers=3, terminates=10)
    simulation = simulate(History((fault,), has_probes=True, probe_lag=30, has_counters=True, scrapes_after=45))
    assert results(simulation) == ["passed"]
    assert 10 + 45 <= judged_at(simulation) <= 10 + 45 + 8
    assert simulation.world.samples[-1] >= judged_at(simulation) - 2


def test_probes_wait_from_the_termination_of_evicted_pods():
    fault = PlannedFault("a", recovers=3, terminates=20)
    simulation = simulate(History((fault,), has_probes=True, probe_lag=30))
    assert 20 + 30 <= judged_at(simulation) <= 20 + 30 + 8


@pytest.mark.parametrize(("harm_in", "result"), [("counters", "failed"), ("", "passed")])
def test_halt_ends_the_wait_for_counters_after_a_last_read(harm_in, result):
    fault = PlannedFault("a", harm_in=harm_in, harm_at=15)
    history = History((fault,), has_counters=True, scrapes_after=45, interruption="halt", interrupted_at=20)
    simulation = simulate(history)
    assert results(simulation) == [result]
    assert judged_at(simulation) <= 20 + 4


CRASH = PlannedFault("a", hold=10, recovers=30, harm_in="pods", harm_at=15)
EARLY_CRASH = PlannedFault("a", recovers=30, harm_in="pods", harm_at=1)


@pytest.mark.parametrize("interruption", ["shutdown", "kill", "former leader"])
@pytest.mark.parametrize("interrupted_at", [12, 20], ids=["before the crash", "after the crash"])
@pytest.mark.parametrize("downtime", [5, 400])
def test_crash_during_the_recovery_fails_after_a_restart(interruption, interrupted_at, downtime):
    history = History((CRASH,), interruption=interruption, interrupted_at=interrupted_at, downtime=downtime)
    assert simulate(history).result("a") == "failed"


@pytest.mark.parametrize(
    ("interruption", "result"), [("shutdown", "failed"), ("former leader", "failed"), ("kill", "inconclusive")]
)
def test_only_a_kill_loses_a_crash_that_no_other_process_can_date(interruption, result):
    history = History((EARLY_CRASH,), interruption=interruption, interrupted_at=10)
    assert simulate(history).result("a") == result


@pytest.mark.parametrize(("interruption", "result"), [("shutdown", "failed"), ("interrupted command", "inconclusive")])
def test_unread_counters_earn_no_pass(interruption, result):
    fault = PlannedFault("a", harm_in="counters", harm_at=30)
    history = History((fault,), has_counters=True, scrapes_after=45, interruption=interruption, interrupted_at=20)
    assert simulate(history).result("a") == result


def test_killed_process_may_have_counted_the_errors_that_its_successor_cannot_read():
    assert Comparison(draw_restart(27002845)).disturbed.result("b") == "inconclusive"


@pytest.mark.parametrize(("interruption", "result"), [("", "passed"), ("kill", "inconclusive")])
def test_only_a_restart_makes_a_prometheus_outage_inconclusive(interruption, result):
    fault = PlannedFault("a", recovers=10)
    history = History((fault,), has_counters=True, failing={"counters": 1}, interruption=interruption, interrupted_at=5)
    assert simulate(history).result("a") == result


@pytest.mark.parametrize(("recovers", "result"), [(20, "inconclusive"), (inf, "failed")])
def test_new_leader_follows_an_eviction_whose_measurements_were_lost(recovers, result):
    fault = PlannedFault("a", recovers=recovers)
    simulation = simulate(History((fault,), has_probes=True, can_resume=False, interruption="kill", interrupted_at=5))
    assert simulation.result("a") == result
    assert Phase.UNKNOWN not in {event.phase for event in simulation.world.events}


@pytest.mark.parametrize(
    ("harm_in", "result"), [("", "inconclusive"), ("pods", "failed"), ("probes", "failed"), ("counters", "failed")]
)
def test_last_step_that_keeps_raising_stores_an_outcome(monkeypatch, harm_in, result):
    monkeypatch.setattr(Verdicts, "judge", Mock(side_effect=TypeError))
    fault = PlannedFault("a", harm_in=harm_in, harm_at=1)
    assert results(simulate(History((fault,), has_probes=True, has_counters=True))) == [result]


@pytest.mark.parametrize(
    ("source", "harm_in", "result"),
    [
        (PodWatch, "", "inconclusive"),
        (RealWorkWatch, "", "inconclusive"),
        (PodWatch, "pods", "failed"),
        (PodWatch, "probes", "failed"),
        (CloudWorkloads, "counters", "failed"),
    ],
)
def test_poll_that_keeps_raising_stores_an_outcome(monkeypatch, source, harm_in, result):
    monkeypatch.setattr(source, "poll", Mock(side_effect=TypeError))
    fault = PlannedFault("a", harm_in=harm_in, harm_at=1)
    assert results(simulate(History((fault,), has_probes=True, has_counters=True))) == [result]


def test_poll_that_raises_once_is_retried(monkeypatch):
    monkeypatch.setattr(CloudWorkloads, "poll", Mock(side_effect=chain([TypeError], repeat(False))))
    assert results(simulate(History((PlannedFault("a"),)))) == ["passed"]


def test_next_process_finds_a_crash_that_its_watch_did_not_report():
    history = History((CRASH,), has_silent_watch=True, interruption="shutdown", interrupted_at=5)
    assert simulate(history).result("a") == "failed"


@pytest.mark.parametrize(("recovers", "result"), [(5, "inconclusive"), (70, "failed")])
def test_recovery_from_an_interrupted_injection_is_timed_from_its_start(recovers, result):
    fault = PlannedFault("a", injecting=2, recovers=recovers)
    assert simulate(History((fault,), interruption="kill", interrupted_at=1, downtime=50)).result("a") == result


def test_last_step_that_raises_once_is_retried(monkeypatch):
    def fail_once(*_):
        monkeypatch.undo()
        raise TypeError

    monkeypatch.setattr(Verdicts, "judge", fail_once)
    assert results(simulate(History((PlannedFault("a"),)))) == ["passed"]


def test_former_leader_stores_the_errors_that_it_counted_beyond_the_recovery_limit():
    assert Comparison(draw_restart(31011777)).disturbed.result("a") == "failed"


def test_wait_that_errors_cut_short_earns_no_pass_if_they_later_look_usual(monkeypatch):
    monkeypatch.setattr(RealWorkWatch, "_shows_harm", Mock(side_effect=chain([True], repeat(False))))
    assert results(simulate(History((PlannedFault("a"),), has_counters=True, scrapes_after=45))) == ["inconclusive"]
