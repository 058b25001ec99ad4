"""The workloads of these stories, and a real server behind ``api``."""

from types import SimpleNamespace

import pytest

from simian_army.measuring import sampling
from simian_army.safety.probes import traffic
from tests.stories.results.felt.api_and_db import shop_object
from tests.stories.shop import OPT_IN, OPT_OUT, workload
from tests.stub_server import Reply, serving


@pytest.fixture(autouse=True)
def api(shop, monkeypatch):
    """The server behind ``api``, which returns ``respond()``. Every Service is headless or on loopback."""
    monkeypatch.setattr(sampling, "EVERY", 0.3)
    monkeypatch.setattr(sampling, "AFTER", 1.5)
    monkeypatch.setattr(traffic, "DEFAULT_TIMEOUT", 1000)  # requests are in flight when a test skips time
    shop.label("Namespace", "shop", OPT_IN, "enabled")
    shop.label("Deployment", "cart", OPT_OUT, None)
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})
    deployment = workload("Deployment", "api", {}, replicas=4)
    deployment["metadata"]["annotations"] = {"simian-army/request": "/work"}
    container = deployment["spec"]["template"]["spec"]["containers"][0]
    container |= {"args": ["http://db:80", "http://pay:80"], "envFrom": [{"configMapRef": {"name": "settings"}}]}
    database = workload("StatefulSet", "db", {}, replicas=3)
    for created in (deployment, database):
        created["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": "node-a"}

    api = SimpleNamespace(respond=lambda: 200)
    with serving(lambda _request: Reply(api.respond())) as server:
        api.url = server.url
        api.address = {"clusterIP": "127.0.0.1", "ports": [{"port": int(server.url.rpartition(":")[2])}]}
        shop.create(
            shop_object("ConfigMap", "settings", data={"page": "20"}),
            shop_object("Service", "api", spec={"selector": {"app": "api"}, **api.address}),
            shop_object(
                "Service", "db", spec={"selector": {"app": "db"}, "clusterIP": "None", "ports": [{"port": 80}]}
            ),
            shop_object("Service", "pay", spec={"type": "ExternalName", "externalName": "pay.example.invalid"}),
            deployment,
            database,
        )
        yield api
