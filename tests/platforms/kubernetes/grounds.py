"""An embedded or real API server with a namespace for each test, which is populated without using our adapter."""

import uuid
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from typing import Any, Self

from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from tools.cluster.api import Api
from tools.cluster.waiting import until
from tools.cluster.world import deployment, namespace, node

Obj = dict[str, Any]
QUIET = 10
"""How many reads of a new node must show no change before a test uses it."""


class OpenApi(Api):
    """A client of an API server without authentication."""

    def __init__(self, server: str) -> None:
        super().__init__(server, None, "none")


@dataclass
class Ground:
    """One API server, and inside ``with`` a namespace for one test. ``place`` makes the settings to connect to it."""

    api: Api
    place: Callable[..., ClusterSettings]
    scope: str = field(default_factory=lambda: f"c-{uuid.uuid4().hex[:8]}")

    def connected(self, **options: Any) -> closing[Kubernetes]:
        """Connect the adapter; without other options it sees only the namespace of the test."""
        chosen = {"namespaces": (self.scope,), "fleet": "contract", "key": b"contract", "timeout": 30.0, **options}
        return closing(Kubernetes.connect(self.place(**chosen)))

    def __enter__(self) -> Self:
        self.api.create("/api/v1/namespaces", namespace(self.scope, {"team": "contract"}))
        return self

    def __exit__(self, *_: object) -> None:
        self.api.delete(f"/api/v1/namespaces/{self.scope}")
        self.api.delete(f"/api/v1/nodes/{self.scope}-node")

    def node(self) -> str:
        """Create a node, wait until the cluster has prepared it, and return its name."""
        name = f"{self.scope}-node"
        self.api.create("/api/v1/nodes", node(name, {"topology.kubernetes.io/zone": name}))
        seen: list[str] = []

        def quiet() -> bool:
            found = self.api.get(f"/api/v1/nodes/{name}")
            seen.append(found["metadata"]["resourceVersion"])
            return not found.get("spec", {}).get("taints") and len(seen) > QUIET and len(set(seen[-QUIET:])) == 1

        wait_until(quiet)
        return name

    def pods(self, app: str = "") -> list[Obj]:
        """The pods of the namespace, or of one app there."""
        selector = f"?labelSelector=app%3D{app}" if app else ""
        return list(self.api.items(f"/api/v1/namespaces/{self.scope}/pods{selector}"))

    def deploy(self, name: str, replicas: int) -> None:
        """Create a Deployment, and wait until its pods are ready."""
        web = deployment(name, replicas, {"tier": "front"}, {"simian-army/chaos": "enabled"})
        self.api.create(f"/apis/apps/v1/namespaces/{self.scope}/deployments", web)
        wait_until(lambda: sum(map(is_ready, self.pods(name))) >= replicas)

    def bound(self, name: str, node_name: str) -> Obj:
        """Create a pod without an owner on a node."""
        spec = {"nodeName": node_name, "containers": [{"name": "app", "image": "example.invalid/app:1"}]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
        return self.api.create(f"/api/v1/namespaces/{self.scope}/pods", pod)


def wait_until(done: Callable[[], bool]) -> None:
    """Wait until ``done`` is true, a minute at most."""
    until("the cluster", done, every=0.05)


def is_ready(pod: Obj) -> bool:
    """Return whether a pod is ready and stays."""
    conditions = pod.get("status", {}).get("conditions") or []
    ready = any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
    return ready and "deletionTimestamp" not in pod["metadata"]
