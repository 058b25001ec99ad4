"""Requests go only to the cluster IP of a Service that selects the workload. Tenants choose only the path."""

from unittest.mock import Mock

import pytest

from simian_army.core.model.entities import Target
from simian_army.core.model.reasons import Code
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.service_address import REQUEST, ServiceAddress, address_of
from simian_army.safety.probes.traffic import find_traffic
from tests.engine.fakes import FakeClock


def metadata(name, path=None):
    return {"name": name, "namespace": "shop", "annotations": {} if path is None else {REQUEST: path}}


def workload(path=None, on_template=None):
    template = {"metadata": {**metadata("", on_template), "labels": {"app": "web"}}}
    return {"metadata": metadata("web", path), "spec": {"template": template}}


def service(name="web", path=None, **spec):
    spec = {"clusterIP": "10.96.0.7", "selector": {"app": "web"}, "ports": [{"port": 80}], **spec}
    return {"metadata": metadata(name, path), "spec": spec}


def test_the_path_is_on_the_workload_its_template_or_its_service():
    services = [service(path="/service")]
    assert address_of(workload("/own", "/template"), services) == ServiceAddress("shop/web", "10.96.0.7", 80, "/own")
    assert address_of(workload(on_template="/template"), services).path == "/template"
    assert address_of(workload(), services).path == "/service"
    assert address_of(workload(), [service()]).path == ""


@pytest.mark.parametrize(
    "path",
    [
        *("http://other.example/", "//other.example/", "@other.example/", ":81/", "products", "/\\other.example"),
        *("/a\r\nX-Admin: 1", "/a\n", "/a HTTP/1.1", "/a?b=c", "/a#b", "/é", pytest.param("/" + "a" * 2000, id="long")),
    ],
)
def test_anything_but_a_path_is_refused(path):
    assert address_of(workload(path), [service()]).code is Code.INVALID_PATH


@pytest.mark.parametrize(
    "spec",
    [
        {"clusterIP": "None"},
        {"clusterIP": "other.example"},
        {"type": "ExternalName", "externalName": "other.example"},
        {"selector": {}},
        {"selector": {"app": "cart"}},
        {"selector": {"app": "web", "statefulset.kubernetes.io/pod-name": "web-0"}},
        {"ports": [{"port": 53, "protocol": "UDP"}, {"port": 9090, "name": "metrics"}]},
    ],
)
def test_other_services_get_no_requests(spec):
    assert address_of(workload("/"), [service(**spec)]).code is Code.NO_SERVICE


def test_the_annotated_service_and_its_http_port_are_preferred():
    assert address_of(workload(), [service("api"), service("web")]).name == "shop/web"
    ports = [{"port": 9000, "name": "grpc"}, {"port": 8080, "name": "http"}]
    chosen = address_of(workload(), [service("web"), service("www", "/", ports=ports, clusterIP="fd00::7")])
    assert (chosen.name, chosen.url) == ("shop/www", "http://[fd00::7]:8080")


@pytest.mark.parametrize(
    ("port", "container", "protocol"),
    [
        ({"name": "grpc-api"}, {}, "gRPC"),
        ({"name": "http", "appProtocol": "kubernetes.io/h2c"}, {}, "HTTP/2"),
        ({"name": "tcp-redis"}, {}, "Redis"),
        ({"port": 6379}, {}, "Redis"),
        ({}, {"readinessProbe": {"grpc": {"port": 80}}}, "gRPC"),
        ({}, {"livenessProbe": {"exec": {"command": ["/bin/grpc_health_probe", "-addr=:80"]}}}, "gRPC"),
        ({}, {"ports": [{"name": "grpc", "containerPort": 80}]}, "gRPC"),
        ({}, {"readinessProbe": {"grpc": {"port": 9000}}}, ""),
        ({"port": 6379}, {"readinessProbe": {"httpGet": {"port": 6379}}}, ""),
    ],
)
def test_a_ports_protocol(port, container, protocol):
    deployment = workload()
    deployment["spec"]["template"]["spec"] = {"containers": [container]}
    assert address_of(deployment, [service(ports=[{"port": 80, **port}])]).other_protocol == protocol


@pytest.mark.parametrize("first", ["grpc", "https", "tls", "tcp", "mysql"])
@pytest.mark.parametrize("second", ["web", "api"])
def test_a_port_that_may_speak_http_is_preferred(first, second):
    ports = [{"port": 9000, "name": first}, {"port": 8080, "name": second}]
    assert address_of(workload(), [service(ports=ports)]).port == 8080


@pytest.mark.parametrize("name", ["mysql", "tcp-mariadb", "ssh"])
def test_a_blocking_server_is_known_by_its_name(name):
    assert address_of(workload(), [service(ports=[{"port": 6446, "name": name}])]).blocking_server


def test_the_invented_addresses_of_the_embedded_cluster_get_no_requests():
    cluster = Mock(find_by_name=lambda *_: workload("/"), list_namespace=lambda *_: [service()])
    cluster.settings = ClusterSettings(embedded=True)
    web = Target("kubernetes", "deployment", "uid", "web", "shop", "shop/Deployment/web", None, {})
    (why,) = find_traffic(cluster, FakeClock(), [web])
    assert why.code is Code.NO_SERVICE
