"""The sandbox's cluster invents its Services' addresses, which may belong to real hosts on the user's network."""

import json
import socket
import tempfile
from contextlib import closing

from simian_army.actions.sandbox import open_sandbox
from simian_army.app.cluster import kubernetes_of
from simian_army.app.context import open_context, read_config
from simian_army.app.fleet import build_fleet
from simian_army.core.model.entities import Selector
from simian_army.core.model.reasons import Reason
from simian_army.core.util.http_client import HttpClient

SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "mine"},
    "spec": {"selector": {"app": "checkout"}, "ports": [{"port": 80}]},
}


def add_service(server):
    headers = {"Content-Type": "application/json"}
    path = "/api/v1/namespaces/shop/services"
    with closing(HttpClient(server)) as client:
        assert (
            client.request("POST", path, json.dumps(SERVICE).encode(), headers, timeout=60, limit=10**6).status == 201
        )


def test_a_service_that_the_user_adds_gets_no_requests(monkeypatch, tmp_path):
    attempts = []
    connect = socket.socket.connect

    def connect_only_to_loopback(client, address):
        if address[0] != "127.0.0.1":
            attempts.append(address)
            raise ConnectionRefusedError
        connect(client, address)

    monkeypatch.setattr(socket.socket, "connect", connect_only_to_loopback)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with open_sandbox() as sandbox, open_context(read_config(sandbox.config)) as context, build_fleet(context) as fleet:
        add_service(context.loaded.settings.platforms.kubernetes.server)
        pods = kubernetes_of(fleet.platforms).find(Selector("pod", ("shop",), "app=checkout"))
        (route,) = fleet.engine_context.find_traffic(pods[:1])
        if not isinstance(route, Reason):
            route.send()

    assert attempts == []
    assert "simulated" in route.text
