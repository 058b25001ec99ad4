"""Services and their pods, for tests of service-latency."""

from typing import Any

from simian_army.core.model.entities import Json
from tests.faults.fake_port import FakePort


def service(metadata: Json | None = None, **spec: Any) -> FakePort:
    """A Service with one ready pod."""
    ports = [{"port": 80, "targetPort": "http", "protocol": "TCP"}]
    spec = {"type": "ClusterIP", "clusterIP": "10.0.0.1", "selector": {"app": "web"}, "ports": ports, **spec}
    return FakePort("service", metadata, {"pod": [pod()]}, spec=spec)


def annotated(name: str, value: str) -> FakePort:
    return service({"annotations": {name: value}})


def pod(
    container: str = "web", port: int = 8080, ready: str = "True", metadata: Json | None = None, **spec: Any
) -> Json:
    containers = [{"name": container, "ports": [{"name": "http", "containerPort": port}]}]
    return {
        "metadata": {"name": "web-1", "labels": {"app": "web"}, **(metadata or {})},
        "spec": {"containers": containers, **spec},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]},
    }


def policy(name: str, selects: Json, namespace: str = "shop", **rules: Any) -> Json:
    """A NetworkPolicy with the rules ``ingress`` or ``egress``."""
    types = [direction.capitalize() for direction in rules]
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"podSelector": selects, "policyTypes": types, **rules},
    }
