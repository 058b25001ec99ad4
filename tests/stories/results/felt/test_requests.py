"""Test requests qualify a pass, outrank weaker evidence, and reveal causes."""

import re
import socket
import threading
from operator import length_hint

import pytest

from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode
from simian_army.measuring import sampling
from simian_army.monitoring.metrics import Metrics
from simian_army.results.base.run_record import read_record
from simian_army.results.explain.request_causes import request_cause
from tests.stories.pooled_caller import verdict_of, wait_for
from tests.stories.results.felt.api_and_db import (
    API,
    CONFIG,
    DB,
    configure,
    inject,
    shop_object,
    watched,
)
from tests.stories.shop import NOON, events, skip_time
from tools.command import run_simian

pytestmark = pytest.mark.slow


def test_requests_lost_at_shutdown_qualify_the_pass(shop, api, monkeypatch):
    monkeypatch.setattr(sampling, "AFTER", 5)
    cut = iter([500])
    api.respond = lambda: next(cut, 200) if shop.evictions() else 200
    configure(shop, "pod-evict", "api-*", traffic="true")
    with shop.app() as app:
        verdict = verdict_of(app, inject(app))
    assert verdict.label == "passed (lost requests)"
    assert verdict.as_json()["result"] == "passed"
    assert any("simian test shop/api --only shutdown" in step.command for step in verdict.explanation.next)


def record_use(app, route, used):
    """Record an earlier fault that disturbed a route."""
    outcome = OutcomeData(outcome="clean", route_uses={route: [used]})
    app.context.ledger.append(
        app.context.event_factory.create(Phase.JUDGED, Run("earlier", "", NOON, ""), payload=outcome)
    )


@pytest.mark.parametrize(
    ("used", "label", "state"), [(DB, "passed", "held"), ("shop/Deployment/web", "failed", "broken")]
)
def test_refused_connections_to_the_primary_yield_to_a_route_that_uses_it(shop, used, label, state):
    configure(shop, "pod-evict", "db-0", traffic="true", callers="true")
    shop.label("Pod", "db-0", "role", "primary")
    with shop.app() as app:
        record_use(app, f"caller {API} /work", used)
        with socket.create_server(("127.0.0.1", 0)) as primary:
            spec = {
                "selector": {"role": "primary"},
                "clusterIP": "127.0.0.1",
                "ports": [{"port": primary.getsockname()[1]}],
            }
            shop.create(shop_object("Service", "primary", spec=spec))
            run = inject(app)
        verdict = verdict_of(app, run)
        steady_state = read_record(events(app, run=run)).steady_state
    assert verdict.label == label
    assert steady_state.result == state
    assert ("may not use shop/db" in verdict.reason) is (label == "failed")
    assert [probe.probe for probe in steady_state.probes if probe.result == "broken"] == ["Service shop/primary"]


@pytest.mark.parametrize(
    ("fault", "target", "delay", "exit_code", "outcome"),
    [("dns-fault", "pay", 0, 4, "inconclusive"), (CONFIG, "settings", 1.0, 0, "clean")],
)
def test_game_day_probe_revises_the_outcome(shop, api, fault, target, delay, exit_code, outcome):  # noqa: PLR0917
    def respond():
        is_changed = delay > 0 and shop.get("ConfigMap", "settings")["data"]["page"] != "20"
        threading.Event().wait(0.5 + delay * is_changed)  # so slow that the machine's load cannot double it
        return 200

    api.respond = respond
    configure(shop, fault, target, hold="5s")
    (shop.folder / "day.yaml").write_text(f"name: a\nsteady_state: [{{http: '{api.url}'}}]\nsteps: [{{monkey: held}}]")
    day = run_simian("gameday", "day.yaml", cwd=shop.folder)
    assert day.returncode == exit_code, day.stdout
    metrics = Metrics("shop", "1.0")
    with shop.app() as app:
        first, revised = events(app, Phase.JUDGED)
    assert first.data["outcome"] != revised.data["outcome"] == outcome
    metrics.handle(first)
    metrics.handle(revised)
    assert re.findall(r'{outcome="(.*)"} 1', metrics.reply().body.decode()) == [outcome]


def test_callers_errors_are_traced_to_the_failover(shop, api, monkeypatch):
    monkeypatch.setattr(sampling, "AFTER", 600)  # the run ends only when the test skips time
    configure(shop, CONFIG, "settings")
    for pod, role in {"db-0": "primary", "db-1": "replica", "db-2": "replica"}.items():
        shop.label("Pod", pod, "spilo-role", role)
    errors = iter([500] * 5)

    with shop.app() as app:
        skip_time(shop, app, 60)  # a pod that was created in the second of the injection would count as a replacement
        run = inject(app, "evict", only=shop.get("Pod", "db-0")["metadata"]["uid"])
        pods = watched(app)[DB].pods
        api.respond = lambda: next(errors, 200)
        wait_for(app, "the errors", lambda: not length_hint(errors))
        shop.label("Pod", "db-1", "spilo-role", "primary")
        wait_for(app, "the promotion", lambda: any(pod.role_changes for pod in list(pods.values())))
        wait_for(app, "the recovery", lambda: events(app, Phase.CLOSED, run=run))
        wait_for(app, "the outcome", lambda: events(app, Phase.JUDGED, run=run) or skip_time(shop, app, 5))
        evidence = OutcomeData.of(events(app, Phase.JUDGED, run=run)[0]).evidence

    workloads = {workload.name: workload for workload in evidence.workloads}
    cause = request_cause(evidence, workloads[API])
    assert cause.code == CauseCode.FAILOVER
    assert cause.pod == "shop/db-1"
    assert cause.dependency == DB
    assert [replacement.pod for replacement in workloads[DB].replacements] == ["shop/db-0"]
    assert [(probe.failed, probe.failures[0].status) for probe in evidence.probes] == [(5, 500)]
