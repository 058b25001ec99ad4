"""Workloads that do not speak HTTP are measured through their callers: ``front`` calls ``orders``, and that ``pay``."""

import socketserver
import threading

import pytest

from simian_army.measuring import sampling
from tests.stories.pooled_caller import verdict_of
from tests.stories.shop import OPT_IN, monkey, run_monkey, workload
from tests.stub_server import Reply, serving
from tools.command import run_simian

pytestmark = pytest.mark.slow

REQUEST = "simian-army/request"


class GrpcGreeting(socketserver.BaseRequestHandler):
    """Like grpc-go, it sends an HTTP/2 frame, and hangs up on anything but HTTP/2."""

    def handle(self):
        if self.request.recv(4096):
            self.request.sendall(bytes.fromhex("000000040000000000"))


def add_service(shop, name, port, protocol, dependency=""):
    deployment = workload("Deployment", name, {OPT_IN: "enabled"}, replicas=3)
    variables = [{"name": "NEXT_ADDR", "value": f"{dependency}:8080"}] if dependency else []
    deployment["spec"]["template"]["spec"]["containers"][0]["env"] = variables
    spec = {"selector": {"app": name}, "clusterIP": "127.0.0.1", "ports": [{"name": protocol, "port": port}]}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"}, "spec": spec}
    shop.create(deployment, service)


@pytest.fixture
def grpc_port():
    with socketserver.TCPServer(("127.0.0.1", 0), GrpcGreeting) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server.server_address[1]
        server.shutdown()


@pytest.fixture(autouse=True)
def services(shop, grpc_port, monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", 0.3)
    monkeypatch.setattr(sampling, "AFTER", 0.6)
    with serving(lambda _: Reply(200)) as http:
        add_service(shop, "front", int(http.url.rpartition(":")[2]), "http", "orders")
        add_service(shop, "orders", grpc_port, "grpc", "pay")
        add_service(shop, "pay", grpc_port, "grpc")
        shop.configure(monkey("pods", "pod-evict", select="{labels: app=pay}", traffic="true", callers="true"))
        yield


def evict(shop):
    with shop.app() as app:
        return verdict_of(app, run_monkey(app, "pods").run.id)


def test_advice_points_to_the_nearest_http_caller(shop):
    (step,) = evict(shop).explanation.next
    assert "gRPC" in step.text
    assert f"deployment front -n shop {REQUEST}=/PATH" in step.command


def test_path_that_gets_no_http_response_falls_back_to_connections(shop):
    shop.annotate("Deployment", "pay", REQUEST, "/health")
    verdict = evict(shop)
    assert verdict.label == "passed (unmeasured)"
    assert "connections to shop/pay" in verdict.explanation.users


def test_path_on_a_grpc_caller_does_not_hide_the_http_caller(shop):
    shop.annotate("Deployment", "orders", REQUEST, "/health")
    shop.annotate("Deployment", "front", REQUEST, "/products")
    assert "requests to shop/front" in evict(shop).explanation.users


def test_check_neither_advises_nor_trusts_a_path_for_grpc(shop):
    shop.annotate("Deployment", "pay", REQUEST, "/health")
    lines = run_simian("check", "--json", cwd=shop.folder).stdout.splitlines()
    (orders,) = (line for line in lines if "shop/orders:" in line)
    assert "gRPC" in orders
    assert REQUEST not in orders
    assert not any("shop/pay:" in line and "to /health" in line for line in lines)
