"""A caller or a pod that can get no test requests has a reason instead of a route. A retest needs its routes."""

import pytest

from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.entities import Level
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import MOST_WORKLOADS
from simian_army.core.util.errors import PlatformError
from simian_army.platforms.kubernetes.api.settings import IN_CLUSTER, ClusterSettings
from simian_army.safety.probes.callers import CallerTraffic
from simian_army.safety.probes.pod_traffic import find_pod_traffic
from simian_army.safety.probes.traffic import find_traffic
from simian_army.testing import FakeClock
from tests.safety.scenes import WEB, pod

TEMPLATE = {
    "metadata": {"labels": {"app": "web"}},
    "spec": {"containers": [{"ports": [{"name": "mysql", "containerPort": 3306}]}]},
}
SERVICE = {
    "metadata": {"namespace": "shop", "name": "web", "annotations": {"simian-army/request": "/products"}},
    "spec": {"selector": {"app": "web"}, "clusterIP": "127.0.0.1", "ports": [{"port": 80, "targetPort": 8080}]},
}


class FakeCluster:
    """Has the Service web, which selects every Deployment, and one pod for each of the ``addresses``."""

    def __init__(self, *addresses):
        self.clock = FakeClock()
        self.settings = ClusterSettings(embedded=True)
        self.service = SERVICE
        self.pods = [running_pod(f"web-{number}", address) for number, address in enumerate(addresses)]

    def get(self, _target):
        return self.pods[0]

    def find_by_name(self, _kind, namespace, name):
        metadata = {"namespace": namespace, "name": name}
        return {"kind": "Deployment", "metadata": metadata, "spec": {"template": TEMPLATE}}

    def list_namespace(self, kind, _namespace):
        return {"service": [self.service], "pod": self.pods}[kind]


def running_pod(name, address):
    owner = {"uid": "uid-web", "controller": True}
    return {
        "metadata": {"namespace": "shop", "name": name, "uid": f"uid-{name}", "ownerReferences": [owner]},
        "status": {"phase": "Running", "podIP": address, "conditions": [{"type": "Ready", "status": "True"}]},
    }


def pod_of(deployment):
    levels = (Level("Deployment", deployment, {}),)
    return pod(f"{deployment}-0", {"app": "web"}, levels, f"shop/Deployment/{deployment}")


def unreachable(*_arguments):
    raise PlatformError("connection refused")


def caller_gaps(find, callers):
    cluster = FakeCluster()
    cluster.find = find
    gaps = CallerTraffic(cluster, has_opted_in=lambda _: True).gaps(CallPaths(frozenset(callers)))
    return {caller: gap.code for caller, gap in gaps.items()}


def pod_routes(cluster):
    return list(find_pod_traffic(cluster, cluster.clock, pod_of("web"), None))


def test_unreadable_caller_has_no_route():
    assert caller_gaps(unreachable, [WEB]) == {WEB: Code.UNREADABLE}


def test_caller_without_pods_has_no_route():
    assert caller_gaps(lambda _: [], [WEB]) == {WEB: Code.NO_PODS}


def test_callers_over_the_limit_have_no_route():
    pods = [pod_of(f"cart-{number:03}") for number in range(MOST_WORKLOADS + 1)]
    callers = [caller.group for caller in pods]
    assert caller_gaps(lambda _: pods, callers) == {callers[-1]: Code.TOO_MANY_WORKLOADS}


def test_unreadable_pod_has_no_route():
    cluster = FakeCluster("127.0.0.1")
    cluster.get = unreachable
    (gap,) = pod_routes(cluster)
    assert gap.code is Code.UNREADABLE


def test_pod_without_an_address_has_no_route():
    (gap,) = pod_routes(FakeCluster(None, "127.0.0.1"))
    assert gap.code is Code.NO_SERVICE


def test_sibling_without_an_address_has_no_route():
    route, gap = pod_routes(FakeCluster("127.0.0.1", None))
    assert route.is_cut_off
    assert gap.code is Code.NO_SERVICE


def test_unreadable_pod_has_not_left():
    cluster = FakeCluster("127.0.0.1")
    (route,) = pod_routes(cluster)
    cluster.find_by_name = lambda *_: None
    assert route.has_left()
    cluster.find_by_name = unreachable
    assert not route.has_left(), "its failed requests must still end the fault"


def routes_to(address, settings):
    """Return the routes to a Service, to a caller and to a pod at this address. Nothing is sent to them."""
    cluster = FakeCluster(address)
    cluster.settings = settings
    cluster.service = {**SERVICE, "spec": {**SERVICE["spec"], "clusterIP": address}}
    cluster.find = lambda _: [pod_of("web")]
    return [
        *find_traffic(cluster, cluster.clock, [pod_of("web")]),
        *CallerTraffic(cluster, has_opted_in=lambda _: True).find(CallPaths(frozenset([WEB]))),
        *pod_routes(cluster),
    ]


@pytest.mark.parametrize(
    ("address", "settings"),
    [
        ("10.96.0.20", ClusterSettings(context=IN_CLUSTER)),
        ("10.96.0.20", ClusterSettings(context="staging", cluster_network=True)),
        ("127.0.0.1", ClusterSettings(context="staging")),
        ("::1", ClusterSettings(context="staging")),
    ],
)
def test_address_on_this_network_gets_requests(address, settings):
    assert [route.group for route in routes_to(address, settings)] == [WEB] * 3


@pytest.mark.parametrize(
    ("settings", "code"),
    [
        (ClusterSettings(context="staging"), Code.OUTSIDE_CLUSTER),
        (ClusterSettings(embedded=True, cluster_network=True), Code.NO_SERVICE),
    ],
)
def test_address_that_may_belong_to_another_host_gets_none(settings, code):
    assert [gap.code for gap in routes_to("10.96.0.20", settings)] == [code] * 3


def route_to_ports(*ports, path=None):
    cluster = FakeCluster()
    metadata = {"namespace": "shop", "name": "web", "annotations": {"simian-army/request": path}}
    cluster.service = {"metadata": metadata, "spec": {**SERVICE["spec"], "ports": list(ports)}}
    (route,) = find_traffic(cluster, cluster.clock, [pod_of("web")])
    return route


@pytest.mark.parametrize(
    "port", [{"port": 22}, {"port": 3306}, {"port": 2222, "targetPort": 22}, {"port": 80, "targetPort": "mysql"}]
)
def test_server_that_locks_clients_out_gets_no_bare_connections(port):
    assert "may block clients" in route_to_ports(port).text


def test_another_port_is_used_instead():
    assert route_to_ports({"port": 22}, {"port": 3000}).unit == "connections"


def test_annotated_route_gets_requests_on_any_port():
    assert route_to_ports({"port": 3306}, path="/products").unit == "requests"
