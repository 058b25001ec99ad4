"""The Events that on-call engineers see with kubectl during a fault, and the stop command in them."""

import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tools.cluster import build
from tools.cluster.fleet import Fleet, FleetOptions, fleet, stop_command_in
from tools.cluster.plane import CORE, Cluster
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow
SPACE = "on-call"


@pytest.fixture
def shop(real_cluster: Cluster) -> Iterator[Cluster]:
    """A namespace with a Deployment of three pods."""
    real_cluster.namespace(SPACE)
    real_cluster.deployment(SPACE, "web", 3, template_labels={"simian-army/chaos": "enabled"})
    real_cluster.settle(SPACE)
    yield real_cluster
    real_cluster.remove_namespace(SPACE)


def typed(shop: Cluster, command: str) -> str:
    """Type a command into a shell, and return what it prints."""
    path = f"{build.kubectl().parent}:{os.environ['PATH']}"
    env = {"PATH": path, "KUBECONFIG": str(shop.kubeconfig), "HOME": str(shop.folder)}
    done = subprocess.run(["sh", "-c", command], env=env, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, f"{command}\n{done.stderr}"
    return done.stdout


def on_call(shop: Cluster, folder: Path) -> Fleet:
    """Return a fleet with a monkey for the pods of the shop, and one for nodes."""
    made = fleet(shop, folder, FleetOptions(schedule="every: 1d"))
    nodes = "{name: nodes, use: chaos, on: kubernetes, schedule: {every: 1d}, hold: 10m, with: {fault: node-cordon}}"
    text = made.config.read_text().replace("name: pods,", f"name: pods, select: {{namespaces: [{SPACE}]}},")
    made.config.write_text(f"{text}  - {nodes}\n")
    return made


def test_an_evicted_pod_is_explained_by_its_deployment(shop: Cluster, tmp_path: Path) -> None:
    made = on_call(shop, tmp_path)
    done = made.simian("once", "pods")
    assert done.returncode == 0, done.stdout + done.stderr
    described = typed(shop, f"kubectl describe deployment web -n {SPACE}")
    listed = typed(shop, f"kubectl get events -n {SPACE} --field-selector source=simian-army")
    assert re.search(r"Warning +FaultInjected +pod/web-", listed), "the pod itself is gone"
    assert re.search(
        r"Warning +FaultInjected .* simian-army +Simian Army is running a test: pod-evict on pod", described
    )
    typed(shop, stop_command_in(described))
    denied = made.simian("once", "pods")
    assert "spare-on" in denied.stdout, denied.stdout


@pytest.fixture
def new_node(shop: Cluster) -> Iterator[str]:
    """A node without pods: those of other tests may not have opted in."""
    name = shop.nodes(5)[-1]
    yield name
    shop.admin.delete(f"{CORE}/nodes/{name}")


def test_a_cordoned_node_says_how_to_get_it_back(shop: Cluster, new_node: str, tmp_path: Path) -> None:
    made = on_call(shop, tmp_path)
    command = made.start("once", "nodes", "--target", new_node)

    def described() -> str:
        text = typed(shop, f"kubectl describe node {new_node}")
        return text if "FaultInjected" in text else ""

    text = until("the node to be cordoned", described, 60)
    typed(shop, stop_command_in(text[: text.index("CreationTimestamp")]))
    until("the command to end", lambda: command.code is not None, 30)
    text = typed(shop, f"kubectl describe node {new_node}")
    assert "FaultStopped" in text
    assert "simian-army/about" not in text
    assert re.search(r"Unschedulable: +false", text)
