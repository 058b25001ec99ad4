"""A Service without a selector has callers, and a worker that shares a Service's labels is not a server."""

import json

import pytest

from simian_army.core.model.entities import Selector
from simian_army.core.model.reasons import Code
from simian_army.platforms.kubernetes.callers.callers import CallerSearch
from simian_army.platforms.kubernetes.service_address import find_address
from simian_army.platforms.kubernetes.services.service_backends import read_endpoints
from simian_army.platforms.kubernetes.services.service_names import ServiceName
from tests.stories.shop import OPT_OUT, denials, monkey, run_monkey, workload
from tools.command import run_simian

pytestmark = pytest.mark.slow

NOTES = "shop/Deployment/notes"
PRIMARY = {"ports": [{"port": 5432}]}


def service(name, spec):
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"}, "spec": spec}


def endpoint_slice(pod, namespace="shop", ports=({"port": 5432},)):
    metadata = {"name": "primary-1", "namespace": "shop", "labels": {"kubernetes.io/service-name": "primary"}}
    endpoint = {"addresses": ["10.244.0.9"], "targetRef": {"kind": "Pod", "namespace": namespace, "name": pod}}
    body = {"addressType": "IPv4", "endpoints": [endpoint], "ports": list(ports)}
    return {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, **body}


@pytest.fixture
def leader(shop):
    """A pod of ``web``. ``notes`` has opted out, and calls the Service ``primary``, which has no selector."""
    notes = workload("Deployment", "notes", {OPT_OUT: "true"}, replicas=1)
    notes["spec"]["template"]["spec"]["containers"][0]["args"] = ["postgres://primary:5432"]
    shop.create(notes, service("primary", PRIMARY))
    cut = monkey("cut", "network-partition", select="{labels: app=web}", hold="10m")
    slow = monkey("slow", "service-latency", use="latency", select="{names: [web]}", hold="10m")
    shop.configure(cut, slow, cluster="proxy_pods: {sidecar: 'simian-army:1'}")
    return shop.pods("web")[0]


def search(shop):
    with shop.app() as app:
        cluster = app.platforms["kubernetes"]
        return CallerSearch(cluster.finder, cluster.settings).find(cluster.find(Selector("pod", labels="app=web")))


def test_caller_of_a_service_without_a_selector_denies_a_partition(shop, leader):
    shop.create(endpoint_slice(leader))
    with shop.app() as app:
        assert NOTES in denials(run_monkey(app, "cut"))["callers"]


@pytest.mark.parametrize("change", [{"namespace": "bank"}, {"ports": ()}, {"pod": "*"}])
def test_other_endpoints_are_ignored(shop, leader, change):
    shop.create(endpoint_slice(**{"pod": leader, **change}))
    assert not search(shop).groups


@pytest.mark.parametrize(("code", "is_gap"), [(403, False), (400, True)])
def test_missing_permission_is_not_an_error(shop, leader, code, is_gap):
    shop.create(endpoint_slice(leader))
    with shop.refusing("/endpointslices", code=code):
        callers = search(shop)
    assert not callers.groups
    assert bool(callers.gaps) is is_gap


def test_service_without_a_selector_gets_no_requests(shop, leader):
    del leader
    shop.create(endpoint_slice(shop.pods("notes")[0]))
    with shop.app() as app:
        cluster = app.platforms["kubernetes"]
        (pod,) = cluster.find(Selector("pod", labels="app=notes"))
        reason = find_address(cluster, pod)
    assert reason.code is Code.NO_SERVICE
    assert "only its callers" in reason.text


@pytest.mark.usefixtures("leader")
def test_proxy_pods_serve_nothing(shop):
    for kind in ("Service", "Deployment"):
        shop.label(kind, "web", "simian-army/latency", "enabled")
    with shop.app() as app:
        cluster = app.platforms["kubernetes"]
        web = {ServiceName("shop", "web"): cluster.find_by_name("service", "shop", "web")}
        assert "shop/Deployment/web" in read_endpoints(cluster, web)[ServiceName("shop", "web")]
        assert run_monkey(app, "slow").taken
        shop.server.settle(30)
        assert read_endpoints(cluster, web) == {}


@pytest.mark.parametrize(
    ("server_ports", "severity"),
    [
        pytest.param([{"name": "http", "containerPort": 80}], "info", id="the server has the port"),
        pytest.param([], "error", id="the port may be injected"),
    ],
)
def test_ports_are_compared_in_manifests(tmp_path, server_ports, severity):
    server = workload("StatefulSet", "server", {"part-of": "shop"})
    server["spec"]["template"]["spec"]["containers"][0]["ports"] = server_ports
    worker = workload("Deployment", "worker", {"part-of": "shop"})
    web = service("web", {"selector": {"part-of": "shop"}, "ports": [{"port": 80, "targetPort": "http"}]})
    odd = {"apiVersion": "example.com/v1", "kind": "Report", "metadata": {"name": "daily"}}
    odd["spec"] = {"template": {"metadata": {"labels": ["not", "a", "mapping"]}}}
    (tmp_path / "all.yaml").write_text("\n---\n".join(map(json.dumps, (server, worker, web, odd))))

    findings = json.loads(run_simian("conform", "-f", "all.yaml", "--json", cwd=tmp_path).stdout)["findings"]

    probes = {each["target"].rpartition("/")[2]: each for each in findings if each["rule"] == "readiness-probe"}
    assert (probes["server"]["severity"], probes["worker"]["severity"]) == ("error", severity)
