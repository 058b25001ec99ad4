"""The verdicts on queue workers."""

from datetime import date

import pytest

from simian_army.features.resilience.actions.resolution import resolve
from simian_army.features.resilience.cli.document import as_document
from simian_army.features.resilience.harness.messages import FAIL_OVER
from simian_army.features.resilience.observations.lifecycle import Launcher
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.workers.events import DISRUPTIONS
from simian_army.results.base.run_record import RunRecord
from simian_army.results.resilience import dependency_table
from simian_army.results.resilience.result import report_result
from tests.features.resilience.workers.queue_world import EXITS, NEVER, Queue

ABANDONS = "abandons-jobs-on-shutdown"
STOPS = "stops-consuming"


def results(report):
    return {check.id: check.result for test in report.tests for check in test.checks}


def cells(report, state):
    return next(row.cells for row in report.tests[-1].facts.routes if row.path == state)


def test_sound_worker_passes_within_ten_minutes():
    queue = Queue(resumes={"outage_idle": 12, "outage_busy": 12, "failover_idle": 60, "failover_busy": 60})
    report = queue.run()
    assert results(report) == {ABANDONS: "passed", STOPS: "passed"}
    assert report_result(report).is_complete
    assert queue.time <= 600


@pytest.mark.parametrize("event", DISRUPTIONS)
def test_stuck_worker_is_found_by_that_experiment_alone(event):
    (test,) = Queue(resumes={event: NEVER}).run("dependency").tests
    assert [(each.id, [shown.event for shown in each.experiments]) for each in test.weaknesses] == [(STOPS, [event])]


@pytest.mark.parametrize("event", ["short_outage_idle", "short_outage_busy", "failover_idle", "failover_busy"])
def test_fail_fast_finds_a_stuck_worker_within_ten_minutes(event):
    queue = Queue(resumes={event: NEVER})
    test = queue.run(fail_fast=True).tests[-1]
    assert ([weakness.id for weakness in test.weaknesses], test.is_cut_short) == ([STOPS], True)
    assert all(job.is_closed for job in queue.jobs)
    assert queue.time <= 600


@pytest.mark.slow
def test_worker_with_every_weakness_finishes_within_the_time_limit():
    report = Queue(job_seconds=120, resumes=dict.fromkeys(DISRUPTIONS, NEVER)).run()
    assert report.finished == 2
    assert len(report.tests[1].weaknesses[0].experiments) == len(DISRUPTIONS)


@pytest.mark.parametrize("seconds", [197, 295])
def test_slow_heartbeats_are_allowed_for(seconds):
    report = Queue(resumes={"failover_idle": seconds}).run("dependency", events=["failover_idle"])
    assert results(report) == {STOPS: "passed"}
    assert cells(report, "idle")["failover"].seconds == pytest.approx(seconds, abs=3)


@pytest.mark.parametrize(("seconds", "result"), [(197, "not tested"), (280, "not tested"), (NEVER, "failed")])
def test_backlog_of_an_impatient_command_is_not_a_stuck_worker(seconds, result):
    report = Queue(command_limit=30, resumes={"failover_idle": seconds}).run("dependency", events=["failover_idle"])
    assert (results(report), report.inconclusive) == ({STOPS: result}, "")


def test_dependency_whose_selected_experiments_cannot_run_is_missing():
    report = Queue(unsupported=(FAIL_OVER,)).run(events=["failover_idle"])
    assert report_result(report).missing == ("dependency redis",)


def test_selected_experiment_that_cannot_run_is_listed_as_omitted():
    (test,) = Queue(job_seconds=0.1).run("dependency", events=["outage_idle", "outage_busy"]).tests
    assert DISRUPTIONS.keys() - test.omitted == {"outage_idle"}


def test_one_lost_job_is_not_a_stuck_worker():
    assert results(Queue(loses_first_job=True).run("dependency")) == {STOPS: "passed"}


def test_exit_is_a_fact_for_the_table():
    report = Queue(resumes={"outage_busy": EXITS}).run("dependency")
    facts = dependency_table.measured_dependencies(report)
    busy = dict(zip(dependency_table.heads(facts), list(dependency_table.rows(facts))[1], strict=True))
    assert results(report) == {STOPS: "passed"}
    assert (busy["WORKER"], busy["AFTER A FULL OUTAGE"]) == ("busy", "exits")
    assert "AT STARTUP" not in busy


@pytest.mark.parametrize("test", ["shutdown", "dependency"])
def test_broken_broker_is_not_blamed_on_the_worker(test):
    queue = Queue(on_signal="exits", resumes={"short_outage_idle": NEVER}, breaks_at=200)
    assert report_result(queue.run(test)).kind == "inconclusive"


@pytest.mark.parametrize("bypass", [{"uses_proxy": False}, {"peers": [("192.0.2.1", 6379)]}])
def test_bypassed_proxy_is_not_a_pass(bypass):
    report = Queue(**bypass).run()
    assert report_result(report).missing == ("dependency redis",)
    assert not report.tests[1].experiments


def test_failover_that_cannot_be_imitated_is_not_measured():
    report = Queue(unsupported=(FAIL_OVER,)).run("dependency")
    assert results(report) == {STOPS: "passed"}
    assert cells(report, "idle")["failover"] is None


@pytest.mark.parametrize("job_seconds", [1, 90])
def test_other_consumer_stops_the_run(job_seconds):
    queue = Queue(job_seconds, has_other_consumer=True)
    report = queue.run()
    assert results(report) == {ABANDONS: "not tested", STOPS: "not tested"}
    assert "another consumer" in report.tests[0].evidence
    assert len(queue.jobs) == 3


@pytest.mark.parametrize("mistake", [{"command_limit": 1}, {"breaks_at": 0}])
def test_command_that_never_succeeds_shows_its_output_and_stops_the_run(mistake):
    queue = Queue(**mistake)
    assert report_result(queue.run()).exit_code == 3
    assert queue.jobs == queue.shown[:1]


@pytest.mark.parametrize(
    ("behaviour", "result"),
    [
        ({"on_signal": "exits"}, "failed"),
        ({"on_signal": "fails the job"}, "failed"),
        ({"on_signal": "exits", "command_start": 3}, "failed"),
        ({"on_signal": "exits", "command_start": 40}, "failed"),
        ({"on_signal": "exits", "redelivery": 0}, "passed"),
        ({"on_signal": "exits", "redelivery": 295}, "passed"),
        ({"on_signal": "exits", "redelivery": 400}, "failed"),
        ({"on_signal": "exits", "redelivery": 400, "timeout": 500}, "passed"),
        ({"on_signal": "exits", "redelivery": 90, "command_limit": 60}, "not tested"),
    ],
    ids=str,
)
def test_interrupted_job(behaviour, result):
    assert results(Queue(**behaviour).run("shutdown")) == {ABANDONS: result}


def test_launcher_is_blamed_instead_of_the_worker():
    launcher = Launcher("npm", "node", "run node worker.js")
    (test,) = Queue(on_signal="exits", launcher=launcher).run("shutdown").tests
    assert launcher.direct_test in test.weaknesses[0].advice


def test_kill_is_reported_with_both_durations():
    (test,) = Queue(job_seconds=44).run("shutdown").tests
    assert "killed when the 30 s grace period expired (a job takes about 45 s)" in test.weaknesses[0].evidence


@pytest.mark.parametrize("command", [{}, {"command_start": 12}, {"command_lag": 12}], ids=str)
def test_short_job_is_not_caught_however_slow_its_command(command):
    report = Queue(job_seconds=0.1, on_signal="exits", **command).run("shutdown")
    assert results(report) == {ABANDONS: "not tested"}
    assert "about 12 s" in report.tests[0].evidence


def test_short_job_still_tests_the_idle_worker():
    report = Queue(job_seconds=0.1).run("dependency")
    assert cells(report, "idle")["refused"].outcome == "resumes"
    assert not any(cells(report, "busy").values())
    assert "busy" in report_result(report).reason.partition("Not covered")[2]
    assert any("about 12 s" in note for note in report.notes)


@pytest.mark.parametrize("seconds", [5, 200])
def test_interruption_ends_the_job_commands(seconds):
    queue = Queue(on_signal="exits", interrupted_at=seconds)
    assert queue.run().finished == 0
    assert {job.is_closed for job in queue.jobs} == {True}


def test_json_marks_an_untested_dependency_as_a_workers():
    report = Queue(uses_proxy=False).run("dependency")
    document = as_document("", RunRecord("run", planned_tests=[report]), report_result(report), date(2027, 1, 4))
    assert document["dependencies"][0]["is_worker"]


@pytest.mark.parametrize("name", ["shutdown", "stop"])
def test_shutdown_experiment_has_its_usual_names(name):
    assert resolve(TestOptions(job="submit", experiment=[name])).experiment == ["stop_busy"]


def test_a_job_that_blocks_its_queue_is_named_first():
    report = Queue(on_signal="exits", interrupted_job_blocks=True).run("shutdown")
    assert report.inconclusive.startswith("no job was completed after a job was interrupted")
    assert report.tests[0].evidence == report.inconclusive
