"""Who serves a Service: the pods that it selects and can reach, and those that its EndpointSlices list."""

import pytest

from simian_army.core.model.entities import Selector
from simian_army.core.model.kubernetes.services import routing_services
from simian_army.core.model.kubernetes.workload_facts import SERVICES, services_of
from simian_army.core.model.reasons import Code
from simian_army.core.util.errors import Forbidden
from simian_army.platforms.kubernetes.callers.callers import CallerSearch
from simian_army.platforms.kubernetes.service_address import find_address
from simian_army.platforms.kubernetes.services.service_backends import Backend, match_services
from simian_army.platforms.kubernetes.services.service_names import ServiceName
from tests.platforms.kubernetes.grounds import is_ready, wait_until
from tools.cluster.world import deployment

HTTP = {"name": "http", "containerPort": 8080}
NAMED = {"port": 80, "targetPort": "http"}
WORKER = "shop/Deployment/worker"


def service(name="web", **spec):
    spec = {"selector": {"app": "web"}, "ports": [NAMED], **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"}, "spec": spec}


def pod(**spec):
    return {"metadata": {"labels": {"app": "web"}}, "spec": spec}


def forbidden(_services):
    raise Forbidden("may not list endpointslices")


@pytest.mark.parametrize(
    ("spec", "pod_spec", "is_served"),
    [
        ({}, {"containers": [{"ports": [HTTP]}]}, True),
        ({}, {"containers": [{}]}, False),
        ({}, {"containers": [{"ports": [{**HTTP, "protocol": "UDP"}]}]}, False),
        ({}, {"initContainers": [{"ports": [HTTP], "restartPolicy": "Always"}]}, True),
        ({}, {"initContainers": [{"ports": [HTTP]}]}, False),
        ({"ports": [NAMED, {"port": 81}]}, {}, True),
        ({"clusterIP": "None"}, {}, True),
        ({"clusterIP": "None", "ports": []}, {}, True),
        ({"type": "ExternalName", "ports": []}, {}, False),
    ],
)
def test_selected_pod_needs_a_target_port(spec, pod_spec, is_served):
    assert bool(routing_services([service(**spec)], pod(**pod_spec))) is is_served


@pytest.mark.parametrize(
    "in_doubt", [service(), service(selector=None), service(selector={"app": "web", "role": "primary"})]
)
def test_endpoints_settle_what_the_template_leaves_in_doubt(in_doubt):
    worker = Backend.of("shop", WORKER, pod())
    assert match_services([in_doubt], [worker], lambda _: {}) == [[]]
    assert match_services([in_doubt], [worker], lambda _: {ServiceName("shop", "web"): {WORKER}}) == [[in_doubt]]


def test_selectors_decide_without_the_permission():
    services = [service(), service("manual", selector=None)]
    assert match_services(services, [Backend.of("shop", WORKER, pod())], forbidden) == [[service()]]


def test_endpoints_are_not_read_if_the_manifests_are_clear():
    server = Backend.of("shop", "shop/Deployment/web", pod(containers=[{"ports": [HTTP]}]))
    assert match_services([service(), service("cart", selector={"app": "cart"})], [server], pytest.fail) == [
        [service()]
    ]


def deploy(ground, name, **container):
    """Create a Deployment with two pods, and return them."""
    manifest = deployment(name, 2, {}, {"part-of": "shop"})
    manifest["spec"]["template"]["spec"]["containers"][0] |= container
    ground.api.create(f"/apis/apps/v1/namespaces/{ground.scope}/deployments", manifest)
    wait_until(lambda: sum(map(is_ready, ground.pods(name))) == 2)
    return ground.pods(name)


def create_service(ground, name, **spec):
    manifest = {**service(name, **spec), "metadata": {"name": name}}
    ground.api.create(f"/api/v1/namespaces/{ground.scope}/services", manifest)


def listed_pods(ground, name):
    path = f"/apis/discovery.k8s.io/v1/namespaces/{ground.scope}/endpointslices"
    slices = ground.api.items(f"{path}?labelSelector=kubernetes.io/service-name%3D{name}")
    return {endpoint["targetRef"]["name"] for each in slices for endpoint in each.get("endpoints") or ()}


def services_by_workload(cluster):
    found = cluster.find(Selector("deployment", facts=(SERVICES,)))
    return {target.name: [each.name for each in services_of(target.facts)] for target in found}


@pytest.mark.slow
def test_worker_without_the_named_port_serves_nothing(ground):
    ground.node()
    deploy(ground, "worker")
    servers = deploy(ground, "server", ports=[HTTP])
    deploy(ground, "front", args=["http://web:80"])
    create_service(ground, "web", selector={"part-of": "shop"})
    wait_until(lambda: listed_pods(ground, "web") >= {each["metadata"]["name"] for each in servers})

    with ground.connected() as cluster:
        assert services_by_workload(cluster) == {"server": ["web"], "worker": [], "front": []}
        search = CallerSearch(cluster.finder, cluster.settings)
        pods = {target.labels["app"]: target for target in cluster.find(Selector("pod"))}
        assert search.find([pods["server"]]).groups == {f"{ground.scope}/Deployment/front"}
        assert not search.find([pods["worker"]]).groups
        assert find_address(cluster, pods["server"]).name == f"{ground.scope}/web"
        assert find_address(cluster, pods["worker"]).code is Code.NO_SERVICE


def test_callers_of_a_primary_are_known_throughout_a_failover(real_ground):
    """Like Patroni, this test writes an Endpoints object, which Kubernetes copies to an EndpointSlice."""
    ground = real_ground
    ground.node()
    first, second = deploy(ground, "db")
    deploy(ground, "notes", args=["postgres://db:5432"])
    create_service(ground, "db", selector=None, ports=[{"name": "postgresql", "port": 5432}])
    path = f"/api/v1/namespaces/{ground.scope}/endpoints"

    def promote(leader):
        reference = {"kind": "Pod", "namespace": ground.scope, "name": leader["metadata"]["name"]}
        address = {"ip": leader["status"]["podIP"], "targetRef": reference}
        subset = {"addresses": [address], "ports": [{"name": "postgresql", "port": 5432}]}
        ground.api.create(path, {"metadata": {"name": "db"}, "subsets": [subset]})
        wait_until(lambda: listed_pods(ground, "db") == {reference["name"]})

    with ground.connected() as cluster:
        search = CallerSearch(cluster.finder, cluster.settings, max_age=0)
        old_leader = cluster.find(Selector("pod", names=(first["metadata"]["name"],)))
        notes = {f"{ground.scope}/Deployment/notes"}
        promote(first)
        assert search.find(old_leader).groups == notes

        ground.api.delete(f"{path}/db")
        wait_until(lambda: not listed_pods(ground, "db"))
        assert search.find(old_leader).groups == notes

        promote(second)
        assert CallerSearch(cluster.finder, cluster.settings).find(old_leader).groups == notes
        assert services_by_workload(cluster) == {"db": ["db"], "notes": []}
