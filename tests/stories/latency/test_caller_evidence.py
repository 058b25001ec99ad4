"""Any mention of the Service ``web`` gives a workload a veto, but only an address gets it restarted."""

import json

import pytest

from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.model.entities import Fault, Selector
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest
from simian_army.engine.check import scene_of
from simian_army.extensions.restarts.plan import plan_restarts
from tests.console.visitor import visiting
from tests.console.was_it_us import ask
from tests.stories.namespace_summaries import SUMMARIES, entry, publish
from tests.stories.pooled_caller import FRONT, PROXY_PODS, hold_to_the_end, inject, pooled_caller
from tests.stories.shop import OPT_OUT, denials, monkey, run_monkey, workload
from tools.command import run_simian

pytestmark = pytest.mark.slow

SLOW = monkey("slow", "service-latency", use="latency", select="{names: [web]}", hold="1m", restart_callers="true")
USES_CONFIG_MAP = {"envFrom": [{"configMapRef": {"name": "hosts"}}]}


@pytest.fixture(autouse=True)
def front(shop, monkeypatch):
    """A caller that meets every other condition for a restart. The Service has an Ingress, and is in a ConfigMap."""
    metadata = {"name": "hosts", "namespace": "shop"}
    routing = {"rules": [{"host": "web.shop.example"}], "defaultBackend": {"service": {"name": "web"}}}
    shop.create(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"API": "http://web"}},
        {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": dict(metadata), "spec": routing},
    )
    with pooled_caller(shop, monkeypatch) as caller:
        shop.configure(SLOW, cluster=f"{PROXY_PODS}, search_configmaps: true")
        yield caller


def configure_front(shop, **settings):
    (container,) = shop.get("Deployment", "front")["spec"]["template"]["spec"]["containers"]
    containers = [{**container, "args": [], **settings}]
    shop.change("Deployment", "front", {"spec": {"template": {"spec": {"containers": containers}}}})
    assert shop.server.settle(60)


def is_restarted(shop):
    with shop.app() as app:
        slow = app.monkeys.by_name["slow"]
        web = next(target for target in slow.platform.find(Selector("service")) if target.name == "web")
        scene = scene_of(app.engine_context, slow, Fault("service-latency", web))
        return FRONT in plan_restarts(app.engine_context, slow, scene).pod_counts


def has_veto(shop):
    shop.label("Deployment", "front", OPT_OUT, "true")
    with shop.app(dry_run=True) as app:
        return FRONT in denials(run_monkey(app, "slow")).get("callers", "")


@pytest.mark.parametrize(
    ("name", "value", "restart", "veto"),
    [
        ("API_HOST", "web", True, True),
        ("API", "web", False, True),
        ("API_URL", "https://web.shop.example", False, True),
        ("NO_PROXY", "localhost,web", False, False),
    ],
)
def test_variable(shop, name, value, restart, veto):
    configure_front(shop, env=[{"name": name, "value": value}])
    assert (is_restarted(shop), has_veto(shop)) == (restart, veto)


@pytest.mark.parametrize(("value", "restart"), [("web", True), ("https://web.shop.example", False)])
def test_declared_dependency_is_restarted_unless_it_uses_the_ingress(shop, value, restart):
    configure_front(shop, env=[{"name": "API", "value": value}])
    shop.annotate("Deployment", "front", "simian-army/dependencies", "web")
    assert is_restarted(shop) == restart


@pytest.mark.parametrize("is_complete", [True, False])
def test_dependency_that_a_test_never_exercised_causes_no_restart(shop, is_complete):
    configure_front(shop, env=[{"name": "API", "value": "web"}])
    report = ResilienceReport(FRONT, "1", (ResilienceTest("dependency", "web", is_complete=is_complete),))
    with shop.app() as app:
        run = Run("test", "resilience", shop.clock.now(), "")
        tested = app.context.event_factory.create(Phase.TESTED, run, payload=ResilienceData(report=report))
        app.context.ledger.append(tested)
    assert is_restarted(shop) == is_complete


@pytest.mark.parametrize(("users", "restart"), [(3, True), (4, False)])
def test_widely_shared_configmap_causes_no_restart(shop, users, restart):
    configure_front(shop, **USES_CONFIG_MAP)
    for number in range(1, users):
        other = workload("Deployment", f"other-{number}", {}, replicas=0)
        other["spec"]["template"]["spec"]["containers"][0].update(USES_CONFIG_MAP)
        shop.create(other)
    assert (is_restarted(shop), has_veto(shop)) == (restart, True)


@pytest.mark.parametrize("searches", [True, False])
def test_why_names_the_variable_and_what_was_not_searched(shop, searches):
    configure_front(shop, env=[{"name": "API_URL", "value": "http://app:hunter2@web"}])
    shop.configure(SLOW, cluster=f"{PROXY_PODS}, search_configmaps: {json.dumps(searches)}")
    printed = run_simian("why", "service/web", "-n", "shop", "--json", cwd=shop.folder).stdout
    assert "API_URL" in printed
    assert "hunter2" not in printed
    assert ("search_configmaps" in printed) != searches


def test_history_shows_the_restarts(shop, front):
    shop.configure(SLOW, cluster=PROXY_PODS, more=SUMMARIES)
    with shop.app() as app, visiting(shop) as visitor:
        hold_to_the_end(app, inject(app), front)
        assert "6 of its pods" in ask(visitor, "shop/front")
    publish(shop)
    assert [fault.restarted_pods for fault in entry(shop, "front").faults] == [6]
    audit = run_simian("audit", "--target", "shop/front", "--phase", "restarted", "--json", cwd=shop.folder)
    assert [json.loads(line)["data"]["evicted"] for line in audit.stdout.splitlines()] == [3, 3]
