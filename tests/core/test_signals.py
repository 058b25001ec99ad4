"""Ctrl-C sets an event, regardless of what the main thread is doing."""

import subprocess
import sys

INTERRUPTED_IN_A_WAIT = """
import signal
from simian_army.core.util.threads import stop_on_signals

with stop_on_signals() as stop:
    with stop._cond:  # as at the beginning and the end of each `stop.wait`
        signal.raise_signal(signal.SIGINT)
    print(stop.wait(30))
"""


def test_a_signal_that_comes_while_the_event_is_locked_does_not_hang_the_process() -> None:
    command = [sys.executable, "-c", INTERRUPTED_IN_A_WAIT]
    assert subprocess.run(command, capture_output=True, text=True, timeout=30, check=True).stdout == "True\n"
