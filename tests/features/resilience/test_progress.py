"""The number of the running experiment and the time that is left, on a terminal and in a log."""

from datetime import date, timedelta
from types import SimpleNamespace

import pytest

from simian_army.core.model.resilience.experiments import (
    Experiment,
    ExperimentResult,
    Position,
    RunningExperiment,
    Wait,
)
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness, WriteCount
from simian_army.core.model.resilience.nouns import CONTAINER
from simian_army.core.util.values import replace
from simian_army.features.resilience.cli.printer import ProgressPrinter
from simian_army.features.resilience.cli.progress import ProgressLine
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.terminal import output
from tests.features.resilience.scripted_app import NEVER, App
from tests.features.resilience.simulation import WINDOW, Pod, World

HANG = Position(2, 8, (RunningExperiment(2, "hang", "Redis at cache:6379"),), remaining=100, at_least=80)
WAITING = replace(HANG, waits=(Wait(1, "hang", "the process to recover", 150),))


@pytest.mark.slow
def test_log_has_one_line_for_each_experiment_that_applies(capsys):
    world = World(App(listens_after=0), Pod(readiness=""), paths=("/products", "/about"), outage=timedelta(seconds=5))
    world.fail("refusal", "hang")
    line = ProgressLine()
    for report in world.reports:
        line.update(report.position, "waiting")
    assert [each.split()[:2] for each in capsys.readouterr().err.splitlines()] == [
        ["[1/2]", "refusal:"],
        ["[2/2]", "hang:"],
    ]
    assert world.reports[-1].position is None


@pytest.mark.parametrize(("seconds", "times"), [(5, "0:05 elapsed, ~1:35 left"), (70, "1:10 elapsed, ~1:20 left")])
def test_terminal_counts_down_only_the_running_experiment(monkeypatch, capsys, seconds, times):
    monkeypatch.setattr(output, "can_show", lambda: True)
    clock = SimpleNamespace(monotonic=lambda: 0)
    line = ProgressLine(clock)
    line.update(HANG, "")
    clock.monotonic = lambda: seconds
    line.run_once()
    shown = capsys.readouterr().err
    output.clear()
    assert shown.endswith(f"[2/8] hang: Redis at cache:6379 ({times})")


@pytest.mark.slow
def test_wait_has_its_subject_and_its_limit():
    world = World(App(listens_after=0), Pod(readiness=""), outage=timedelta(seconds=5))
    world.plan = replace(world.plan, options=TestOptions(attended=True))
    world.fail("refusal")
    positions = [report.position for report in world.reports if report.position]
    waits = [wait for position in positions for wait in position.waits if wait.event == "refusal"]
    assert [wait.subject for wait in waits] == ["the outage to end", "the pod to recover"]
    assert [wait.seconds for wait in waits] == pytest.approx([5, 150], abs=2)
    assert not positions[-1].waits


def waits_of(reports):
    """Return the limit of each wait that a run has shown, by its subject."""
    positions = [report.position for report in reports if report.position]
    return {wait.subject: wait.seconds for position in positions for wait in position.waits}


@pytest.mark.slow
def test_probe_controls_show_their_limits():
    world = World(
        App(liveness_uses_store=True, workers=1, timeout=NEVER), Pod(liveness="http"), hang=timedelta(seconds=20)
    )
    world.plan = replace(world.plan, options=TestOptions(attended=True, fail_fast=True))
    world.fail("hang")
    waits = waits_of(world.reports)
    assert waits["a probe to fail under load alone"] == waits["a probe to fail without requests"] >= WINDOW


@pytest.mark.slow
def test_wait_for_a_migration_shows_what_is_left_of_the_time_limit():
    world = World(App(connects_at_start="gives up", readiness_uses_store=True), reconnect=timedelta(seconds=15))
    world.plan = replace(world.plan, options=TestOptions(attended=True))
    world.busy_until = 400
    world.fail("cold_start")
    assert world.plan.time_limit - 400 < waits_of(world.reports)["a possible migration"] < world.plan.time_limit - 15


@pytest.mark.slow
def test_wait_for_another_burst_shows_what_is_left_of_the_time_limit():
    world = World(App())
    world.plan = replace(world.plan, options=TestOptions(attended=True))
    world.lock.acquire()
    world.wait = lambda seconds: world.loop.sleep(seconds) or world.loop.time() > 60
    world.fail("failover")
    assert world.plan.time_limit - 60 < max(waits_of(world.reports).values()) < world.plan.time_limit


def test_narrow_terminal_still_shows_the_wait(monkeypatch, capsys):
    monkeypatch.setattr(output, "can_show", lambda: True)
    monkeypatch.setattr(output, "width_of_stderr", lambda: 80)
    ProgressLine().update(WAITING, "")
    shown = capsys.readouterr().err
    output.clear()
    assert "waiting up to 2:30 for the process to recover" in shown


@pytest.mark.parametrize(("seconds", "lines"), [(5, 0), (20, 1)])
def test_log_has_one_line_for_a_long_wait(capsys, seconds, lines):
    clock = SimpleNamespace(monotonic=lambda: 0)
    line = ProgressLine(clock)
    line.update(WAITING, "")
    clock.monotonic = lambda: seconds
    for _ in range(2):
        line.update(WAITING, "")
        line.run_once()
    assert capsys.readouterr().err.count("waiting up to 2:30") == lines


@pytest.mark.parametrize("is_silent", [False, True])
def test_weakness_is_shown_once_its_experiment_has_ended(capsys, is_silent):
    printer = ProgressPrinter(date(2027, 1, 4), TestOptions(as_json=is_silent))
    running = ResilienceTest("shutdown", weaknesses=(Weakness("ignores-sigterm", "was killed", ""),))
    ended = replace(running, experiments=(ExperimentResult(Experiment("stop")),))
    mentions = []
    for test in (running, ended, ended):
        printer.show_report(ResilienceReport("shop/Deployment/web", tests=(test,)), "")
        captured = capsys.readouterr()
        mentions.append((captured.err if is_silent else captured.out).count("ignores-sigterm"))
    assert mentions == [0, 1, 0]


@pytest.mark.parametrize("risk", [{"writes": WriteCount(10)}, {"is_worker": True}, {"nouns": CONTAINER}])
def test_json_run_still_warns_first(capsys, risk):
    printer = ProgressPrinter(date(2027, 1, 4), TestOptions(as_json=True))
    for _ in range(2):
        printer.show_report(ResilienceReport("", notes=("Data is at risk.",), **risk), "")
    assert capsys.readouterr() == ("", "Data is at risk.\n")
