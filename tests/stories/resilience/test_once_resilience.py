"""``simian once`` describes a resilience monkey's run as tests, not as a fault that is held and reverted."""

import threading

import pytest

from simian_army.features.resilience.cli import monkey_tests
from simian_army.features.resilience.replica import Stopped
from tests.stories.resilience_results import DROPS, DROPS_REQUESTS, replace_measurement
from tests.stories.shop import agent_if
from tools.command import run_simian

TESTS = "{name: tests, use: resilience, on: kubernetes, schedule: {every: 1h}, with: {only: [shutdown]}}"
FAULT_WORDS = ("injected", "observed", "reverted", "held", "fault", "test-pod")


@pytest.fixture(autouse=True)
def opted_in(shop):
    shop.opt_in_to_tests("web")
    shop.configure(TESTS)


def fault_words(done):
    return [word for word in FAULT_WORDS if word in (done.stdout + done.stderr).split()]


@pytest.mark.parametrize("has_agent", [False, True])
def test_activities_and_results_are_printed(shop, monkeypatch, has_agent):
    is_printed = threading.Event()
    print_row = monkey_tests.print_row

    def measure(progress):
        for _ in range(1500):  # the test lasts until its activity has been printed
            if is_printed.is_set():
                break
            if progress.wait(0.02):
                raise Stopped
        return DROPS_REQUESTS

    replace_measurement(monkeypatch, measure)
    monkeypatch.setattr(monkey_tests, "print_row", lambda *row: (print_row(*row), is_printed.set()))
    with agent_if(shop, has_agent):
        done = run_simian("once", "tests", cwd=shop.folder)
    assert (done.returncode, fault_words(done)) == (1, []), done.stdout
    assert done.stdout.count("testing  deployment shop/web  testing shutdown") == 1
    assert all(part in done.stdout for part in ("FAILED", DROPS, "patch deployment web")), done.stdout


@pytest.mark.slow
def test_dry_run_lists_the_tests(shop):
    done = run_simian("once", "tests", "--dry-run", cwd=shop.folder)
    assert (fault_words(done), "Would test shop/web" in done.stdout) == ([], True), done.stdout
