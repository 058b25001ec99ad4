"""The fleet needs none of its features. These stories run real processes that cannot import them."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from simian_army.extensions.resilience.runs import ResilienceExtension
from tests.sources import HOME
from tests.stories.shop import EVICT_PODS, Shop, monkey, run_monkey
from tools.cluster.waiting import PATIENT, until

pytestmark = [pytest.mark.slow, pytest.mark.real_date]

SIMIAN = (sys.executable, "-m", "tests.stories.without_features")
TESTS = "{name: tests, use: resilience, on: kubernetes, schedule: {manual: true}, with: {only: [shutdown]}}"


def extra_pods(shop: Shop) -> list[str]:
    names = (pod["metadata"]["name"] for pod in shop.server.objects("Pod"))
    return [name for name in names if name.startswith("simian-test-")]


def simian(shop: Shop, *words: str) -> subprocess.CompletedProcess[str]:
    command = [*SIMIAN, *words, "-c", str(shop.config)]
    return subprocess.run(command, cwd=HOME, capture_output=True, text=True, timeout=PATIENT, check=False)


@contextmanager
def agent(shop: Shop) -> Iterator[None]:
    shop.start_watchdog(until_idle=False)  # or the agent would start one as a process, which outlives the test
    until("the watchdog to run", lambda: shop.watchdogs)
    with subprocess.Popen([*SIMIAN, "run", "-c", str(shop.config)], cwd=HOME) as process:
        try:
            yield
        finally:
            process.terminate()
    assert process.returncode == 0


def test_agent_injects_on_schedule_and_halts(shop: Shop) -> None:
    often = "{every: 1s}"
    pods = monkey("pods", "pod-evict", schedule=often, select="{labels: app=web}")
    nodes = monkey("nodes", "node-cordon", schedule=often, select="{names: [node-a]}", hold="1h")

    shop.configure(pods)
    with agent(shop):
        until("an eviction", shop.evictions)

    shop.configure(nodes)
    with agent(shop):
        until("a cordon", shop.cordoned)
        assert simian(shop, "halt", "--reason", "incident").returncode == 0
        until("the revert", lambda: not shop.cordoned())


def test_agent_reverts_what_a_crash_left_behind(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ResilienceExtension, "start", lambda *_: None)
    nodes = monkey("nodes", "node-cordon", schedule="{manual: true}", select="{names: [node-a]}", hold="5s")
    shop.opt_in_to_tests("web")
    shop.configure(TESTS, nodes)
    with shop.app() as crashing:  # it registers nothing with the watchdog, so only the next agent can clean up
        run_monkey(crashing, "tests")
        run_monkey(crashing, "nodes")
    assert extra_pods(shop) and shop.cordoned()

    shop.configure(nodes)
    with agent(shop):
        until("the clean-up", lambda: not (extra_pods(shop) or shop.cordoned()))


def test_missing_guard_denies_faults(shop: Shop) -> None:
    shop.configure(EVICT_PODS, safety="guards: [{use: not-installed}]")

    done = simian(shop, "once", "pods")

    assert ("not-installed" in done.stdout + done.stderr, shop.evictions()) == (True, 0), done


def test_no_test_pod_is_created(shop: Shop) -> None:
    shop.opt_in_to_tests("web")
    shop.configure(TESTS)

    done = simian(shop, "once", "tests")

    assert (done.returncode != 0, "Traceback" in done.stderr, shop.writes()) == (True, False, []), done
