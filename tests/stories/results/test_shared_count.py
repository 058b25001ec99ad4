"""Every overview leads with the same count of tested and measured workloads."""

import json
from datetime import timedelta

import pytest

from simian_army.core.events.event import Phase, Run
from simian_army.core.events.fault_events import intent_data
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.entities import Fault, Selector
from simian_army.results.explain.outcomes import outcome_data
from tests.console.visitor import visiting
from tests.results.evidence import evidence, route, workload
from tests.stories.failures import simian
from tests.stories.shop import CORDON_NODES, EVICT_PODS, NOON, run_monkey

pytestmark = pytest.mark.slow


def record_eviction(shop, name, *, is_measured, recovery="in time"):
    group = f"shop/Deployment/{name}"
    found = evidence(
        workload(group, recovery=recovery, pod_signs=("pod evicted",)), probes=(route(group),) * is_measured
    )
    with shop.app() as app:
        pod = next(pod for pod in app.platforms["kubernetes"].find(Selector("pod")) if pod.group == group)
        run = Run(f"run-{name}", "pods", NOON, "")
        create = app.context.event_factory.create
        app.context.ledger.append(
            create(Phase.INTENDED, run, pod, intent_data(Fault("pod-evict", pod), NOON)),
            create(Phase.CLOSED, run, pod, kind="pod-evict"),
            create(Phase.JUDGED, run, pod, OutcomeData(fault="pod-evict", group=group) | outcome_data(found)),
        )


@pytest.fixture
def half_measured(shop):
    """Two of the three opted-in workloads are tested, and requests were sent to one of them."""
    shop.configure(EVICT_PODS)
    record_eviction(shop, "web", is_measured=True)
    record_eviction(shop, "checkout", is_measured=False)
    return shop


def test_overviews_share_one_count(half_measured, monkeypatch):
    monkeypatch.setattr("simian_army.console.coverage.PATIENCE", 60)
    count = "2 of 2 opted-in workloads tested, 1 of them measured"

    assert count in simian(half_measured, "coverage").stdout
    assert count in simian(half_measured, "status").stdout.splitlines()[1]
    assert count in simian(half_measured, "report", "--since", "1d").stdout
    with visiting(half_measured) as visitor:
        assert count in visitor.get("/").text


def test_fail_under_can_require_measurements(half_measured):
    assert simian(half_measured, "coverage", "--fail-under", "100").returncode == 0
    assert simian(half_measured, "coverage", "--fail-under", "50", "--measured").returncode == 0
    assert simian(half_measured, "coverage", "--fail-under", "51", "--measured").returncode == 1
    assert simian(half_measured, "coverage", "--measured").returncode == 2


@pytest.mark.parametrize("is_measured", [True, False])
def test_failure_is_measured_only_by_requests(shop, is_measured):
    shop.configure(EVICT_PODS)
    record_eviction(shop, "web", is_measured=is_measured, recovery="late")

    totals = json.loads(simian(shop, "coverage", "--json").stdout)

    assert totals["tested"] == 1
    assert totals["measured"] == is_measured


def test_outdated_result_is_not_measured(shop):
    shop.configure(EVICT_PODS)
    shop.clock.off = -timedelta(days=31)
    record_eviction(shop, "web", is_measured=True)
    shop.clock.off = timedelta(0)

    assert json.loads(simian(shop, "coverage", "--json").stdout)["measured"] == 0


def test_status_does_not_count_during_a_halt(shop):
    shop.configure(EVICT_PODS)
    simian(shop, "halt", "--reason", "incident 8")

    shown = simian(shop, "status").stdout

    assert "incident 8" in shown
    assert "tested" not in shown


def test_status_does_not_count_during_a_fault(shop):
    shop.configure(CORDON_NODES)
    with shop.app() as app:
        run_monkey(app, "nodes")
        shown = simian(shop, "status").stdout

    assert "node-cordon" in shown
    assert "tested" not in shown


def test_status_does_not_count_in_a_failing_cluster(shop):
    shop.configure(EVICT_PODS)
    with shop.refusing("GET", code=503, message="etcd is down"):
        shown = simian(shop, "status").stdout

    assert "etcd is down" in shown
    assert "tested" not in shown
