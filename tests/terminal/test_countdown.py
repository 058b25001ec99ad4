"""A wait shows a countdown on a terminal, and a single plain line in a log."""

import re
import sys
from datetime import timedelta
from zoneinfo import ZoneInfo

import pytest

from simian_army.core.util.log import warn
from simian_army.results.runs.current_waits import Wait
from simian_army.terminal import output
from simian_army.terminal.countdown import Countdown
from simian_army.testing.fakes import FakeClock

STEP = "step 3: A node takes no new pods"


def use_terminal(monkeypatch: pytest.MonkeyPatch, columns: int = 80) -> None:
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", str(columns))


def wait_for(seconds: int) -> list[str]:
    """Wait until 13:01:30 in Berlin, and return the plain lines."""
    clock = FakeClock()
    lines = list[str]()
    countdown = Countdown(clock, ZoneInfo("Europe/Berlin"), lines.append)
    wait = Wait("held", clock.now() + timedelta(seconds=90))
    for _ in range(seconds * 5):
        countdown.show(wait, STEP, STEP.partition(":")[0])
        clock.advance(0.2)
    return lines


@pytest.mark.parametrize(
    ("columns", "shown"),
    [
        (100, "held until 13:01:30 CET (1 min {} s left), then step 3: A node takes no new pods"),
        (80, "held until 13:01:30 CET (1 min {} s left), then step 3"),
        (40, "held (1 min {} s left), then step 3"),
        (20, "held (1 min {} s le"),
    ],
)
def test_a_terminal_shows_one_line_that_counts_down(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], columns: int, shown: str
) -> None:
    use_terminal(monkeypatch, columns)
    assert wait_for(3) == []
    output.clear()
    assert capsys.readouterr().err.split("\r\033[K") == [shown.format(29), shown.format(28), ""]


def test_a_log_gets_one_line_and_none_for_a_short_wait() -> None:
    assert wait_for(1) == []
    assert wait_for(60) == ["held until 13:01:30 CET (1 min 29 s left), then step 3: A node takes no new pods"]


def test_a_log_gets_no_second_line_if_only_the_time_limit_moves() -> None:
    clock = FakeClock()
    lines = list[str]()
    countdown = Countdown(clock, ZoneInfo("UTC"), lines.append)
    for seconds in (90, 95):
        wait = Wait("recovering", clock.now() + timedelta(seconds=seconds), at_most=True)
        for _ in range(10):
            countdown.show(wait)
            clock.advance(1)
    assert len(lines) == 1


def test_a_log_gets_a_line_every_five_minutes_because_ci_systems_end_silent_jobs() -> None:
    assert len(wait_for(700)) == 3


def test_a_message_of_the_log_takes_the_place_of_the_countdown(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    use_terminal(monkeypatch)
    output.show("held (5 s left)")
    warn("the ledger cannot be read")
    assert re.match(r"held \(5 s left\)\r\x1b\[K.*the ledger cannot be read", capsys.readouterr().err)
