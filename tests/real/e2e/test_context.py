"""Use the chart as a new user does, on any cluster: `make test-context CONTEXT=kind-try`.

Without a context, the test runs on our own real node. It never uses kubectl's current context.
"""

import json
import os
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

import pytest

from tests.helm.chart import CHART
from tests.real.harness.release import TOXIPROXY, load_proxy_images
from tools.cluster import build
from tools.cluster.api import Obj
from tools.cluster.waiting import until

pytestmark = [
    pytest.mark.real,
    pytest.mark.node,
    pytest.mark.xdist_group("real_node"),
    pytest.mark.timeout(900, func_only=True),
]

USERS_ENVIRONMENT = dict(os.environ)
"""The contributor's own kubeconfig and credentials, which the fixtures hide from every other test."""

DELAY = 1.0
BY_HAND = {"on": "kubernetes", "schedule": {"manual": True}}
MONKEYS = [
    {"name": "rules", "use": "conformity", **BY_HAND},
    {"name": "pods", "use": "chaos", "with": {"fault": "pod-evict"}, **BY_HAND},
    {"name": "slow", "use": "latency", "with": {"latency": f"{DELAY}s"}, "hold": "10m", "callers": False, **BY_HAND},
]
TIME_A_REQUEST = """import sys, time, urllib.request
start = time.monotonic()
urllib.request.urlopen(sys.argv[1], timeout=30).read()
print(time.monotonic() - start)"""


@dataclass(frozen=True)
class Cluster:
    """A context, an image that its nodes can run, and the chart values that it needs besides."""

    context: str
    image: str
    environment: Mapping[str, str]
    values: Obj

    def command(self, *words: str) -> list[str]:
        return [str(build.kubectl()), "--context", self.context, *words]

    def kubectl(self, *words: str, stdin: str = "") -> str:
        return self._run(self.command(*words), stdin)

    def helm(self, *words: str) -> str:
        return self._run([str(build.helm()), "--kube-context", self.context, *words, "--wait", "--timeout=240s"])

    def _run(self, command: list[str], stdin: str = "") -> str:
        done = subprocess.run(
            command, input=stdin, env=self.environment, capture_output=True, text=True, timeout=300, check=False
        )
        assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done.stdout


@pytest.fixture
def cluster(request: pytest.FixtureRequest) -> Cluster:
    if context := os.environ.get("SIMIAN_TEST_CONTEXT"):
        values = json.loads(os.environ.get("SIMIAN_TEST_VALUES") or "{}")
        return Cluster(context, os.environ["SIMIAN_TEST_IMAGE"], USERS_ENVIRONMENT, values)

    node = request.getfixturevalue("real_node")
    image = request.getfixturevalue("built_image")
    load_proxy_images(node, image)
    node.volume("context-ledger")
    values = {
        "ledger": {"volumeName": "context-ledger", "storageClass": "-"},
        "config": {"platforms": {"kubernetes": {"proxy_pods": {"toxiproxy": TOXIPROXY}}}},
    }
    return Cluster(node.context, image.name, {**os.environ, "KUBECONFIG": str(node.kubeconfig)}, values)


@pytest.fixture
def namespaces(cluster: Cluster) -> Iterator[tuple[str, str]]:
    """Two new namespaces, for the release and for its target."""
    suffix = uuid4().hex[:6]
    names = (f"simian-test-{suffix}", f"simian-test-shop-{suffix}")
    for name in names:
        cluster.kubectl("create", "namespace", name)
    yield names
    try:  # after a failure, this reverts any fault, and removes the cluster-wide objects
        cluster.helm("uninstall", names[0], "-n", names[0], "--ignore-not-found")
    finally:
        cluster.kubectl("delete", "namespace", *names, "--wait=false")


def web(image: str) -> Obj:
    """Return a Deployment and a Service that opted in. The agent's image has a web server, so no other is needed."""
    labels = {"app": "web", "simian-army/chaos": "enabled", "simian-army/latency": "enabled"}
    container = {
        "name": "web",
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["python3", "-m", "http.server", "8080", "--directory", "/usr/bin"],
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1},
    }
    # As the first process, the server ignores SIGTERM, and keeps serving until the Service has dropped it.
    template = {
        "metadata": {"labels": labels},
        "spec": {"containers": [container], "terminationGracePeriodSeconds": 10},
    }
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "labels": labels, "annotations": {"simian-army/request": "/"}},
        "spec": {"replicas": 2, "selector": {"matchLabels": {"app": "web"}}, "template": template},
    }
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "labels": labels},
        "spec": {"selector": {"app": "web"}, "ports": [{"port": 8080}]},
    }
    return {"apiVersion": "v1", "kind": "List", "items": [deployment, service]}


def install(cluster: Cluster, home: str, shop: str, folder: Path) -> None:
    repository, _, tag = cluster.image.rpartition(":")
    uid = cluster.kubectl("get", "namespace", "kube-system", "-o", "jsonpath={.metadata.uid}")
    values = {
        "fullnameOverride": "army",
        "image": {"repository": repository, "tag": tag},
        "config": {
            "fleet": home,
            "dry_run": False,
            "platforms": {"kubernetes": {"cluster_uid": uid, "namespaces": [shop]}},
            "safety": {"min_age": "0s", "budget": {"at_least_one": True, "cooldown": "0s"}},
            "monkeys": MONKEYS,
        },
    }
    options = []
    for number, each in enumerate((values, cluster.values)):
        file = folder / f"values-{number}.json"
        file.write_text(json.dumps(each))
        options += ["--values", str(file)]
    cluster.helm("install", home, str(CHART), "-n", home, *options)


def test_install_run_three_monkeys_and_uninstall(cluster: Cluster, namespaces: tuple[str, str], tmp_path: Path) -> None:
    home, shop = namespaces
    in_agent = ("exec", "-n", home, "deployment/army-agent", "--")
    cluster.kubectl("apply", "-n", shop, "-f", "-", stdin=json.dumps(web(cluster.image)))
    install(cluster, home, shop, tmp_path)
    cluster.kubectl("rollout", "status", "deployment/web", "-n", shop, "--timeout=240s")

    def service() -> Obj:
        return json.loads(cluster.kubectl("get", "service", "web", "-n", shop, "-o", "json"))["spec"]

    def is_delayed() -> bool:
        return float(cluster.kubectl(*in_agent, "python3", "-c", TIME_A_REQUEST, url)) >= DELAY

    before = service()
    address = before["clusterIP"]
    url = f"http://[{address}]:8080/" if ":" in address else f"http://{address}:8080/"

    cluster.kubectl(*in_agent, "simian", "once", "rules")
    assert "disruption-budget" in cluster.kubectl(*in_agent, "simian", "audit", "--monkey", "rules", "--json")

    output = cluster.kubectl(*in_agent, "simian", "once", "pods", "--json")
    verdict = json.loads(output.splitlines()[-1])["verdict"]
    assert verdict["result"] == "passed", verdict
    assert verdict.get("qualifier") != "unmeasured", verdict

    with subprocess.Popen(cluster.command(*in_agent, "simian", "once", "slow"), env=cluster.environment) as command:
        try:
            until("the Service to be redirected", lambda: command.poll() is not None or service() != before, 240, 2)
            assert command.poll() is None, "the delay was not injected"
            until("requests to be delayed", is_delayed, 120, 2)
        finally:
            cluster.kubectl(*in_agent, "simian", "halt")
    assert service() == before
    until("requests to be fast again", lambda: not is_delayed(), 60, 2)

    cluster.helm("uninstall", home, "-n", home)
    assert home not in cluster.kubectl("get", "clusterroles,clusterrolebindings", "-o", "name")
    until("the proxy pods to be gone", lambda: not cluster.kubectl("get", "pods", "-n", shop, "-l", "app!=web"), 120, 2)
