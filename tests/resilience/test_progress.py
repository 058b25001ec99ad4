"""The number of the running experiment and the time that is left, on a terminal and in a log."""

from datetime import date, timedelta
from types import SimpleNamespace

import pytest

from simian_army.cli.common import output
from simian_army.cli.common.resilience_output import ProgressPrinter
from simian_army.cli.common.resilience_progress import ProgressLine
from simian_army.core.experiments import Position, RunningExperiment
from simian_army.core.nouns import CONTAINER
from simian_army.core.resilience import ResilienceReport, WriteCount
from tests.resilience.scripted_app import App
from tests.resilience.simulation import Pod, World

HANG = Position(2, 8, (RunningExperiment(2, "hang", "Redis at cache:6379"),), remaining=100, at_least=80)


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


@pytest.mark.parametrize("risk", [{"writes": WriteCount(10)}, {"is_worker": True}, {"nouns": CONTAINER}])
def test_json_run_still_warns_first(capsys, risk):
    printer = ProgressPrinter(date(2027, 1, 4), is_silent=True)
    for _ in range(2):
        printer.show_report(ResilienceReport("", notes=("Data is at risk.",), **risk), "")
    assert capsys.readouterr() == ("", "Data is at risk.\n")
