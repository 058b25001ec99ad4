"""The Kubernetes objects for ``simian demo``: a small online shop that runs on three nodes.

Some of its workloads have opted in to faults.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from simian_army.core.model.resilience.names import TEST_ENV
from simian_army.embedded.kube.server import KubeServer
from simian_army.embedded.resilience.demo_kubelet import DemoKubelet

type Json = dict[str, Any]
OPT_IN = {"simian-army/chaos": "enabled"}

START_TIMEOUT = 30.0
"""How long to wait for the pods of an embedded cluster to start, in seconds."""


@contextmanager
def demo_cluster() -> Iterator[KubeServer]:
    """Start an embedded cluster with the demo shop, and yield it once all pods are running."""
    with KubeServer(demo_objects({"simian-army/resilience": "enabled"}, {TEST_ENV: "{}"})) as server:
        server.manager.kubelet = DemoKubelet(server.cluster)
        server.settle(START_TIMEOUT)
        yield server


def demo_objects(web_labels: dict[str, str] | None = None, web_annotations: dict[str, str] | None = None) -> list[Json]:
    """Return the demo cluster's Kubernetes objects, in the order in which to create them.

    The arguments are extra labels and annotations for the ``web`` Deployment. That Deployment has opted in to faults,
    and is the only workload on ``node-a`` apart from a DaemonSet.
    """
    web = deployment("shop", "web", 4, OPT_IN, node="node-a", labels=web_labels)
    if web_annotations:
        web["metadata"]["annotations"] = web_annotations
    return [
        *(_node(name) for name in ("node-a", "node-b", "node-c")),
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}},
        web,
        deployment("shop", "cart", 3, OPT_IN, node="node-b", labels={"simian-army/opt-out": "true"}),
        deployment("shop", "search", 2, {}, node="node-b"),
        deployment("shop", "checkout", 2, OPT_IN, node="node-c"),
        deployment("kube-system", "dns", 2, OPT_IN, node="node-b"),
        _budget("shop", "checkout", 2),
        service("shop", "web"),
        _log_agent("shop"),
    ]


def add_workload_with_deleted_image(server: KubeServer, name: str) -> None:
    """Start a Deployment in the demo cluster, and then delete its image, so that no replacement pod can start."""
    server.apply(deployment("shop", name, 3, OPT_IN, node="node-b"))
    server.settle(START_TIMEOUT)
    kubelet = server.manager.kubelet
    assert isinstance(kubelet, DemoKubelet)  # noqa: S101 - `demo_cluster` has set it
    kubelet.missing_images.add(_spec(name)["containers"][0]["image"])


def _node(name: str) -> Json:
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}}}


def deployment(
    namespace: str, name: str, replicas: int, template: dict[str, str], node: str, labels: dict[str, str] | None = None
) -> Json:
    """Return a Deployment whose pods run on ``node``, and have the ``template`` labels."""
    app_label = {"app": name}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": namespace, "labels": {**app_label, **(labels or {})}},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": app_label},
            "template": {"metadata": {"labels": {**app_label, **template}}, "spec": _spec(name, node)},
        },
    }


def _spec(name: str, node: str = "") -> Json:
    spec: Json = {"containers": [{"name": name, "image": f"example.invalid/{name}:1"}]}
    return {**spec, "nodeSelector": {"kubernetes.io/hostname": node}} if node else spec


def _budget(namespace: str, app: str, least: int) -> Json:
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": app, "namespace": namespace},
        "spec": {"minAvailable": least, "selector": {"matchLabels": {"app": app}}},
    }


def service(namespace: str, app: str) -> Json:
    """Return the Service in front of a Deployment."""
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": app, "namespace": namespace},
        "spec": {"selector": {"app": app}, "ports": [{"port": 80}]},
    }


def _log_agent(namespace: str) -> Json:
    app_label = {"app": "log-agent"}
    return {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": "log-agent", "namespace": namespace, "labels": app_label},
        "spec": {
            "selector": {"matchLabels": app_label},
            "template": {"metadata": {"labels": app_label}, "spec": _spec("log-agent")},
        },
    }
