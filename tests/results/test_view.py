"""Every output shows the same stage and label for a run, at every moment of its life."""

import json
import re
from datetime import timedelta

import pytest

from simian_army.cli.audit import print_events
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.features.gameday.report import read_report
from simian_army.report import web_page
from simian_army.report.formats import Format, render
from simian_army.results.runs import view as view_module
from simian_army.results.runs.view import RunStage, label_of_outcome
from tests.results.replay import (
    NAMES,
    RECORDINGS,
    history_row,
    labels,
    period_label,
    replaying,
    report_text,
    status_text,
    summary_label,
    view_of,
)

UNFINISHED = ("running", "awaiting approval")
HOURS = timedelta(hours=3)

RETESTED = "two_printed_commands_close_a_failure_false"
APPROVED = "the_namespace_of_a_pod_approves_by_the_printed_command"
HALTED = "halt_of_an_unattended_day_is_a_stopped_step"
LATE_OUTAGE = "outage_after_the_fault_fails_and_blocks_the_workload_eviction_day_alon"
HELD = "a_fault_ends_at_its_deadline"


def one_label(context, run):
    found = labels(context, run)
    assert len(set(found.values())) == 1, found
    return found["status"]


def is_about_the_step(context, run):
    """Return True if a label says that a step was stopped or not denied, which is no result for the workload."""
    view = view_of(context, run)
    return view.label == "stopped" or (view.related.step and view.related.step.expect == "refused")


def history_of(replay, **situation):
    """Return the labels that a recording's first run shows, one after the other."""
    seen = [view_of(replay.at(**situation), runs[0]).label for runs in replay.states() if runs]
    return list(dict.fromkeys(seen))


def test_recordings_cover_a_hundred_runs():
    assert sum(file.read_text().count('"phase":"fired"') for file in RECORDINGS.iterdir()) >= 100


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
def test_outputs_agree_at_every_state(name, tmp_path):
    settled = set()  # the runs that have shown a result other than a problem
    with replaying(name, tmp_path) as replay:
        for runs in replay.states():
            live = replay.at(is_led=True)
            dead = replay.at(is_led=False, later=HOURS)
            for run in runs:
                label = one_label(live, run)
                is_good = label.startswith(("passed", "not tested", "finished"))
                assert is_good or run not in settled, f"{run} became {label}"
                settled |= {run} if is_good else set()
                if (in_period := period_label(live, run)) and not is_about_the_step(live, run):
                    assert in_period == label
                if (told := summary_label(live, run)) and label != "failed":
                    assert told.startswith("running") is (label == "running")
                    assert not told.startswith("running (")

                after_crash = one_label(dead, run) if label in UNFINISHED else view_of(dead, run).label
                assert after_crash != "running"
                assert after_crash == label or label in UNFINISHED
                if label in UNFINISHED:
                    assert view_of(replay.at(is_led=None, later=HOURS), run).label == after_crash


def test_run_has_no_result_before_it_has_finished(tmp_path):
    with replaying(HELD, tmp_path) as replay:
        assert history_of(replay, is_led=True) == ["running", "not tested"]  # a cordon that no workload felt


def test_run_without_a_process_is_inconclusive_from_its_first_event(tmp_path):
    with replaying(HELD, tmp_path) as replay:
        assert history_of(replay, is_led=False) == ["inconclusive", "not tested"]


def test_deadlines_decide_if_the_leader_is_unknown(tmp_path):
    with replaying(HELD, tmp_path) as replay:
        (run,) = next(replay.states())
        assert view_of(replay.at(is_led=None), run).label == "running"
        assert view_of(replay.at(is_led=None, later=HOURS), run).label == "inconclusive"


def test_approval_is_a_stage_and_names_the_approver(tmp_path):
    with replaying(APPROVED, tmp_path) as replay:
        assert history_of(replay, is_led=True)[:2] == ["running", "awaiting approval"]
        (run,) = {event.run for event in replay.recorded if event.run}
        (approver,) = view_of(replay.at(is_led=True), run).approved_by
        assert f"approved by {approver}" in report_text(replay.at(is_led=True), run)


def test_operator_is_named_as_the_approver(tmp_path):
    alice = "alice (kubectl, verified)"
    with replaying(APPROVED, tmp_path) as replay:
        (run,) = replay.to_end()
        replay.fleet.ledger.append(AuditEvent(replay.recorded[-1].at, run, Phase.APPROVED, alice, dry_run=False))
        assert f"approved by {alice}" in report_text(replay.at(is_led=True), run)


def test_step_does_not_pass_while_the_game_days_probes_can_still_fail_it(tmp_path):
    with replaying(LATE_OUTAGE, tmp_path) as replay:
        assert history_of(replay, is_led=True) == ["running", "failed"]
        outcomes = [label_of_outcome(event) for event in replay.recorded if event.phase is Phase.JUDGED]
    assert (outcomes[0], outcomes[-1]) == ("running", "failed")


def test_report_names_who_halted_a_run(tmp_path):
    with replaying(HALTED, tmp_path) as replay:
        (run,) = replay.to_end()
        (halt,) = (event for event in replay.recorded if event.phase is Phase.HALTED)
        assert view_of(replay.at(is_led=False), run).halted_by == f"{halt.actor}: {halt.data['reason']}"
        assert "Halted by" in report_text(replay.at(is_led=False), run, web_page.write_report)


def test_closed_failure_names_its_retest_and_asks_for_nothing(tmp_path):
    with replaying(RETESTED, tmp_path) as replay:
        failed, *_, retest = replay.to_end()
        context = replay.at(is_led=False)
        view = view_of(context, failed)
        text = report_text(context, failed)
    assert (view.label, view.closed_by, view.analysed_by) == ("failed", [retest], ["ann@laptop"])
    assert retest in text
    assert "What to do next" not in text


def test_json_of_an_unfinished_run_keeps_its_status_and_adds_the_stage(tmp_path):
    with replaying(HELD, tmp_path) as replay:
        (run,) = next(replay.states())
        context = replay.at(is_led=True)
        report = json.loads(render(read_report(context, context.ledger.query(run=run)), Format.JSON))
    assert (report["stage"], report["status"], report["verdict"]["exit_code"]) == ("running", "skipped", 3)


def test_word_of_a_stage_reaches_every_output(tmp_path, monkeypatch):
    monkeypatch.setattr(RunStage.RUNNING, "_value_", "under way")
    with replaying(HALTED, tmp_path) as replay:
        (run,) = next(runs for runs in replay.states() if runs)
        found = labels(replay.at(is_led=True), run)
    assert (set(found.values()), len(found)) == ({"under way"}, 5)


def test_rule_of_the_view_reaches_every_output(tmp_path, monkeypatch):
    with replaying(LATE_OUTAGE, tmp_path) as replay:
        (run,) = next(runs for runs in replay.states() if runs and replay.fleet.ledger.open_faults())
        live = replay.at(is_led=True)
        assert one_label(live, run) == summary_label(live, run) == "running"
        monkeypatch.setattr(view_module, "next_wait", lambda *_: None)
        assert one_label(live, run) == summary_label(live, run) == period_label(live, run) == "inconclusive"


@pytest.mark.slow
@pytest.mark.parametrize("name", [RETESTED, LATE_OUTAGE, HELD])
def test_no_output_mixes_time_zones(name, tmp_path, capsys):
    with replaying(name, tmp_path, "Asia/Tokyo") as replay:
        run = replay.to_end()[0]
        context = replay.at(is_led=True)
        started = f"{view_of(context, run).events[0].at.astimezone(context.zone):%H:%M:%S}"
        print_events(tmp_path / "simian.yaml", {"run": run, "entry": "", "phase": ""}, as_json=False)
        texts = [status_text(view_of(context, run)), history_row(context, run), capsys.readouterr().out]
        texts += [report_text(context, run), report_text(context, run, web_page.write_report)]
    for text in texts:
        assert started in text
        assert re.search("JST|Asia/Tokyo", text)
        assert "UTC" not in text
