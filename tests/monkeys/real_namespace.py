"""A namespace on a real control plane, in which tests place pods on chosen nodes and run `simian conform`."""

import json
import shlex
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from tests.monkeys.objects import ZONE, Obj
from tools.cluster import build
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until
from tools.command import run_simian

ZONES = {"node-1": "a", "node-2": "a", "node-3": "a", "node-4": "b"}
CLUSTER_SCOPED = ("PersistentVolume", "ValidatingWebhookConfiguration")
WORKLOADS = ("Deployment", "StatefulSet", "Rollout")


@dataclass
class Namespace:
    cluster: Cluster
    name: str
    folder: Path
    created: list[Obj] = field(default_factory=list)

    def path(self, obj: Obj) -> str:
        root = "/api/v1" if obj["apiVersion"] == "v1" else f"/apis/{obj['apiVersion']}"
        scope = "" if obj["kind"] in CLUSTER_SCOPED else f"/namespaces/{self.name}"
        return f"{root}{scope}/{obj['kind'].lower()}s"

    def deploy(self, objects: Sequence[Obj], on: Sequence[int] = (1, 4)) -> None:
        """Create the objects while only these nodes accept pods, and wait until the pods are ready."""
        with self.cordoned([node for node in ZONES if int(node[-1]) not in on]):
            self.created += [self.cluster.admin.create(self.path(obj), obj) for obj in objects]
            self.settle()

    def settle(self) -> None:
        """Wait until every workload has rolled out."""
        paths = {self.path(obj) for obj in self.created if obj["kind"] in WORKLOADS}
        for path in paths:
            until(f"{path} to roll out", lambda path=path: all(map(_is_settled, self.cluster.admin.items(path))), 120)  # type: ignore[misc]

    @contextmanager
    def cordoned(self, nodes: Sequence[str]) -> Iterator[None]:
        self._cordon(nodes, is_closed=True)
        try:
            yield
        finally:
            self._cordon(nodes, is_closed=False)

    def conform(self, *arguments: str) -> str:
        done = run_simian("conform", *arguments, cwd=self.folder)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def findings(self) -> dict[tuple[str, str], Obj]:
        """Return the findings by the target's name and the rule."""
        found = json.loads(self.conform(self.name, "--json"))["findings"]
        return {(finding["target"].partition("/")[2], finding["rule"]): finding for finding in found}

    def run(self, command: str) -> None:
        program, *words = shlex.split(command.replace("CPU", "10m").replace("MEMORY", "10Mi"))
        assert program == "kubectl"
        done = subprocess.run([build.kubectl(), *words], check=False, capture_output=True, text=True, timeout=60)
        assert done.returncode == 0, done.stderr

    def _cordon(self, nodes: Sequence[str], *, is_closed: bool) -> None:
        paths = [f"/api/v1/nodes/{node}" for node in nodes]
        admin = self.cluster.admin
        for path in paths:
            admin.patch(path, {"spec": {"unschedulable": is_closed}})
        until("the taints", lambda: all(bool(admin.get(path)["spec"].get("taints")) == is_closed for path in paths))


@contextmanager
def open_namespace(cluster: Cluster, name: str, folder: Path) -> Iterator[Namespace]:
    """Create the namespace, and put the cluster's four nodes in two zones."""
    platform = {"context": cluster.context, "cluster_uid": cluster.uid, "namespaces": [name]}
    config = {"fleet": name, "key": "0123456789abcdef" * 2, "platforms": {"kubernetes": platform}}
    (folder / "simian.yaml").write_text(json.dumps(config))
    (folder / "simian.yaml").chmod(0o600)
    for node, zone in ZONES.items():
        cluster.admin.patch(f"/api/v1/nodes/{node}", {"metadata": {"labels": {ZONE: zone}}})
    cluster.namespace(name)
    namespace = Namespace(cluster, name, folder)
    nodes = cluster.admin.items("/api/v1/nodes")
    strangers = [node["metadata"]["name"] for node in nodes if not node["spec"].get("taints")]
    try:
        with pytest.MonkeyPatch.context() as patch, namespace.cordoned(sorted(set(strangers) - set(ZONES))):
            patch.setenv("KUBECONFIG", str(cluster.kubeconfig))
            yield namespace
    finally:
        for obj in namespace.created:
            if obj["kind"] in CLUSTER_SCOPED:
                cluster.admin.delete(f"{namespace.path(obj)}/{obj['metadata']['name']}")
        cluster.remove_namespace(name)
        for node in ZONES:
            cluster.admin.patch(f"/api/v1/nodes/{node}", {"metadata": {"labels": {ZONE: None}}})


def _is_settled(workload: Obj) -> bool:
    status = workload.get("status", {})
    is_observed = str(status.get("observedGeneration")) == str(workload["metadata"]["generation"])
    counts = {status.get(count, 0) for count in ("replicas", "readyReplicas", "updatedReplicas")}
    return is_observed and counts == {workload["spec"]["replicas"]}
