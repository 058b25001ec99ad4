"""An outage that no request shows still fails a run, and a fault whose harm nothing could show is denied."""

from datetime import timedelta

import pytest

from simian_army.app.cluster import kubernetes_of
from simian_army.app.empty_services import find_empty_service
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.service_outages import EmptyService
from simian_army.engine.evidence import service_outages
from simian_army.measuring import sampling
from simian_army.results.runs.run_results import result_of
from tests.stories.shop import OPT_IN, denials, events, monkey, result, run_monkey, skip_time, workload
from tests.stub_server import Reply, serving
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow

API = "shop/Deployment/api"
NO_LIMITS = "quorum: {keep: 0, spare_lone: false}"


def add_workload(shop, name, replicas, annotations=None, **container):
    deployment = workload("Deployment", name, {"tier": "back"}, replicas=replicas)
    deployment["metadata"] |= {"labels": {OPT_IN: "enabled"}, "annotations": annotations or {}}
    deployment["spec"]["template"]["spec"]["containers"][0] |= container
    shop.create(deployment)


def add_service(shop, name, **spec):
    spec = {"selector": {"app": name}, "ports": [{"port": 80}], **spec}
    shop.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"}, "spec": spec})


def turn_unready(shop, name):
    for pod in shop.pods(name):
        shop.change("Pod", pod, {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}, "/status")


def turn_ready(shop, name):
    for pod in shop.pods(name):
        shop.change("Pod", pod, {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}, "/status")


def scale_api(to, **settings):
    return monkey("scale", f"scale-down, params: {{to: {to}}}", select="{names: [api]}", hold="1h", **settings)


def test_service_without_a_ready_pod_ends_and_fails_the_fault(shop, monkeypatch):
    monkeypatch.setattr(service_outages, "LONGEST_BLIP", 0.0)
    add_workload(shop, "api", 4)
    add_service(shop, "api")
    shop.configure(scale_api(3, traffic="false", callers="false"))
    with shop.app() as app:
        run = run_monkey(app, "scale").run.id
        until("the scale-down", lambda: len(shop.pods("api")) == 3)
        turn_unready(shop, "api")
        until("the revert", lambda: app.fault_holder.tick() or shop.get("Deployment", "api")["spec"]["replicas"] == 4)
        turn_ready(shop, "api")
        result(app, run)
        verdict = result_of(events(app, run=run))

    assert verdict.kind == "failed"
    assert verdict.explanation.headline == "shop/api had no ready pod after it was scaled down."


@pytest.mark.parametrize(
    ("spec", "found"),
    [
        pytest.param({}, EmptyService("shop/api", tolerance=15), id="plain"),
        pytest.param({"selector": {"app": "api", "role": "primary"}}, None, id="selects only some pods"),
        pytest.param({"selector": {"tier": "back"}}, None, id="has other ready backends"),
        pytest.param({"publishNotReadyAddresses": True}, None, id="publishes unready addresses"),
        pytest.param({"ports": [{"name": "metrics", "port": 9090}]}, None, id="serves only metrics"),
    ],
)
def test_which_services_are_empty(shop, spec, found):
    add_workload(shop, "api", 2, {"simian-army/tolerance": "15s"})
    add_workload(shop, "canary", 1)
    add_service(shop, "api", **spec)
    shop.label("Pod", shop.pods("api")[0], "role", "primary")
    turn_unready(shop, "api")
    with shop.app() as app:
        assert find_empty_service(kubernetes_of(app.platforms), timedelta(minutes=1), API) == found


@pytest.fixture
def called_api(shop, monkeypatch):
    """``front`` calls ``api``, and has a route that responds with the status in this list."""
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.2)
    statuses = [200]
    add_workload(shop, "api", 2)
    add_service(shop, "api")
    add_workload(shop, "front", 2, {"simian-army/request": "/products"}, args=["--backend=http://api:80"])
    with serving(lambda _: Reply(statuses[0])) as server:
        add_service(shop, "front", clusterIP="127.0.0.1", ports=[{"port": int(server.url.rpartition(":")[2])}])
        yield statuses


def test_outage_is_allowed_if_a_caller_has_a_route(shop, called_api):
    shop.configure(scale_api(0), safety=NO_LIMITS)
    with shop.app(dry_run=True) as app:
        assert denials(run_monkey(app, "scale")) == {}


def test_outage_is_denied_if_no_caller_has_a_route(shop, called_api):
    shop.annotate("Deployment", "front", "simian-army/request", None)
    shop.configure(scale_api(0), safety=NO_LIMITS)
    with shop.app(dry_run=True) as app:
        assert "shop/front" in denials(run_monkey(app, "scale"))["measurement"]


def test_outage_is_denied_if_the_only_route_fails_its_baseline(shop, called_api):
    called_api[0] = 401
    shop.configure(scale_api(0), safety=NO_LIMITS)
    with shop.app() as app:
        assert list(denials(run_monkey(app, "scale"))) == ["measurement"]
    assert len(shop.pods("api")) == 2


def test_outage_is_allowed_with_a_probe(shop, called_api):
    shop.annotate("Deployment", "front", "simian-army/request", None)
    shop.configure(scale_api(0, steady_state="[{workload: shop/front, ready: 1}]"), safety=NO_LIMITS)
    with shop.app(dry_run=True) as app:
        assert denials(run_monkey(app, "scale")) == {}


def test_outage_without_measuring_is_not_tested(shop, called_api):
    shop.configure(scale_api(0, callers="false"), safety=NO_LIMITS)
    with shop.app() as app:
        run = run_monkey(app, "scale").run.id
        skip_time(shop, app, 3600)
        outcome = OutcomeData.from_json(result(app, run))
        verdict = result_of(events(app, run=run))

    assert outcome.results[API].result == "not tested"
    assert verdict.kind == "not tested"
