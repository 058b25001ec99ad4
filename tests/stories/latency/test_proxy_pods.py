"""Proxy pods are part of a fault: they cut no caller off, are not workloads, and their failures are our own."""

import json

import pytest

from simian_army.app.queries.coverage import read_coverage
from simian_army.cli.why import why
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.model.reasons import Code
from tests.faults.services import policy
from tests.stories.pooled_caller import configure, inject, pooled_caller, verdict_of, wait_for_delay
from tests.stories.shop import denials, events, revert_all, run_monkey, workload

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def front(shop, monkeypatch):
    with pooled_caller(shop, monkeypatch) as caller:
        configure(shop, callers="true")
        yield caller


def test_egress_policy_in_a_callers_namespace_denies_the_fault(shop, capsys):
    teller = workload("Deployment", "teller", {}, replicas=1)
    teller["metadata"]["namespace"] = "bank"
    teller["spec"]["template"]["spec"]["containers"][0]["args"] = ["--backend=http://web.shop.svc:80"]
    only_web = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "web"}}}
    bank = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bank"}}
    shop.create(bank, teller, policy("only-web", {}, "bank", egress=[{"to": [only_web]}]))

    why(["service", "shop/web"], config=shop.config, as_json=True)
    assert not json.loads(capsys.readouterr().out)["allowed"]
    with shop.app() as app:
        assert "only-web" in denials(run_monkey(app, "slow"))["service-latency"]


def test_coverage_omits_proxy_pods(shop, front):
    with shop.app() as app:
        before = {row.id for row in read_coverage(app).workloads}
        inject(app)
        assert front.proxy_pods()
        during = {row.id for row in read_coverage(app).workloads}
        revert_all(app)
    assert during == before


def test_unready_proxy_pods_are_not_blamed_on_another_controller(shop, front):
    unready = {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}
    with shop.app() as app:
        run = inject(app)
        wait_for_delay(app, run, front)
        for pod in front.proxy_pods():
            shop.change("Pod", pod["metadata"]["name"], unready, "/status")
        verdict = verdict_of(app, run)
        (reverted,) = events(app, Phase.REVERTED, run=run)
    assert (verdict.kind, EndData.of(reverted).why.code) == ("inconclusive", Code.NOT_AS_PLANNED)
