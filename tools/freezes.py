"""Run the measuring stories while their process is frozen at random, as a CPU limit or a busy CI machine would do.

Each round is one pytest process, and its number seeds the times of its freezes. No test is retried.
"""

import argparse
import signal
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from random import Random

from tools.cluster.waiting import pause

STORIES = (
    "tests/stories/results/test_steady_states.py",
    "tests/stories/results/test_traffic.py",
    "tests/stories/results/test_retest_limits.py",
    "tests/stories/aws/test_steady_states_on_aws.py",
    "tests/stories/latency/test_callers.py",
    "tests/stories/gameday/test_same_probe.py",
)
"""The stories whose subject is probes, test requests or the steady state."""

FREEZE = 3.0
"""The seconds that a freeze lasts, which is longer than a test request's timeout."""

BETWEEN_FREEZES = (2.0, 8.0)
"""The fewest and the most seconds between two freezes. A typical story is then frozen in every second round."""

LOGS = Path("build/freezes")


def main(arguments: Sequence[str]) -> int:
    """Run the rounds, and return 1 if any of them failed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tests", nargs="*", default=STORIES)
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--parallel", type=int, default=4)
    options = parser.parse_args(arguments)

    LOGS.mkdir(parents=True, exist_ok=True)
    with ThreadPoolExecutor(options.parallel) as pool:
        passed = sum(pool.map(partial(run_round, options.tests), range(1, options.rounds + 1)))
    print(f"{passed} of {options.rounds} rounds passed; their logs are in {LOGS}")
    return 0 if passed == options.rounds else 1


def run_round(tests: Sequence[str], number: int) -> bool:
    """Run the tests once, print pytest's summary, and return True if they passed."""
    log = LOGS / f"{number}.log"
    command = [str(Path(sys.executable).with_name("pytest")), "--quiet", "-p", "no:hypothesispytest", *tests]
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        freezes = _freeze_until_exit(process, Random(number))

    lines = log.read_text().strip().split("\n")
    failures = [line for line in lines if line.startswith(("FAILED tests/", "ERROR tests/"))]
    summary = f"round {number}: {freezes} freezes, exit code {process.returncode}, {lines[-1]}"
    print(summary, *failures, sep="\n  ", flush=True)
    return process.returncode == 0


def _freeze_until_exit(process: subprocess.Popen[bytes], random: Random) -> int:
    freezes = 0
    while True:
        pause(random.uniform(*BETWEEN_FREEZES))
        if process.poll() is not None:
            return freezes
        process.send_signal(signal.SIGSTOP)
        pause(FREEZE)
        process.send_signal(signal.SIGCONT)
        freezes += 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
