"""Test whether an application tolerates a slow dependency, as monitored by a real Prometheus and Alertmanager."""

from pathlib import Path

import pytest

from simian_army.judge import comparison
from simian_army.judge.metrics.prometheus import PrometheusMetrics
from simian_army.measuring import sampling
from tests.real.latency.frontends import BUCKET, SPACE, Frontends
from tests.real.latency.world import Shop
from tests.safety.probes.monitoring import binary
from tests.stories.shop import DONE, FAILED, INCONCLUSIVE
from tools.cluster.waiting import CLOCK, until

pytestmark = [pytest.mark.slow, pytest.mark.alone]
HISTORY = 30


@pytest.fixture(scope="module")
def programs() -> list[str]:
    """Prometheus and Alertmanager, installed before the node starts."""
    return [binary("prometheus"), binary("prometheus-alertmanager")]


@pytest.fixture(scope="module")
def frontends(programs: list[str], shop: Shop):
    frontends = Frontends(shop, programs)
    frontends.open()
    yield frontends
    frontends.close()


@pytest.fixture(autouse=True)
def short_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sampling, "AFTER", 4.0)


@pytest.fixture
def judged(frontends: Frontends, monkeypatch: pytest.MonkeyPatch) -> Frontends:
    """The applications, once they have enough metric history for a comparison."""
    monkeypatch.setattr(comparison, "BEFORE", HISTORY)
    monkeypatch.setattr(PrometheusMetrics, "delay", 0.5)  # Prometheus scrapes them twice per second
    monkeypatch.setattr(sampling, "EVERY", 0.25)
    enough = frontends.since + BUCKET * (HISTORY + 2)
    until(f"{HISTORY} samples", lambda: CLOCK.now().timestamp() > enough, 60 + BUCKET * HISTORY)
    return frontends


def test_a_fragile_application_breaks_the_steady_state_and_that_ends_the_fault(
    frontends: Frontends, tmp_path: Path
) -> None:
    run = frontends.slow_down(tmp_path, "5m", frontends.steady_state("fragile"))
    assert (run.code, run.conclusion.result) == (FAILED, "broken"), run.said
    assert run.restored < run.first_bad_sample() + 2 * sampling.EVERY


def test_a_fault_without_effect_proves_nothing(frontends: Frontends, tmp_path: Path) -> None:
    cut_off = "use: chaos, select: {labels: app=search}, hold: 5s, with: {fault: network-partition}"
    run = frontends.run(tmp_path, cut_off, frontends.steady_state("fragile"))
    assert (run.code, run.conclusion.result) == (INCONCLUSIVE, "inconclusive"), run.said
    assert "the fault had no effect" in run.conclusion.reason
    assert "could not detect a network plugin that enforces NetworkPolicies" in run.conclusion.reason


def test_the_judge_fails_a_fragile_application_and_ends_the_fault(judged: Frontends, tmp_path: Path) -> None:
    start = CLOCK.now().timestamp()
    run = judged.slow_down(tmp_path, "5m", judged.judge("fragile"))
    assert run.conclusion.judge
    assert (run.code, run.conclusion.judge["verdict"]) == (FAILED, "fail"), run.said
    assert run.restored < judged.first_bad_bucket("fragile", start) + 2 * BUCKET


def test_without_traffic_nothing_is_known(judged: Frontends, tmp_path: Path) -> None:
    def stop_client() -> None:
        judged.shop.node.kubectl("delete", "pod", "quiet-client", "-n", SPACE, "--now", "--wait=false")

    checks = judged.steady_state("quiet", tolerated=True), judged.judge("quiet")
    run = judged.slow_down(tmp_path, "5m", *checks, react=stop_client)
    assert run.conclusion.judge
    assert (run.code, run.conclusion.judge["verdict"]) == (INCONCLUSIVE, "inconclusive"), run.said
    assert "no data" in run.conclusion.judge["reason"]


def test_a_resilient_application_keeps_its_steady_state_and_passes(judged: Frontends, tmp_path: Path) -> None:
    run = judged.slow_down(tmp_path, "45s", judged.steady_state("resilient"), judged.judge("resilient"))
    assert run.conclusion.judge
    assert (run.code, run.conclusion.result, run.conclusion.judge["verdict"]) == (DONE, "held", "pass"), run.said
