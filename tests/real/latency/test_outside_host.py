"""Inject latency into a host outside the cluster. Its clients resolve it through CoreDNS, and no request fails."""

from collections.abc import Iterator
from pathlib import Path
from statistics import median

import pytest

from tests.real.harness import traffic
from tests.real.harness.dns import HOST, HOST_ADDRESS, TTL
from tests.real.harness.release import TOXIPROXY
from tests.real.harness.traffic import errors
from tests.real.latency.world import OPTED_IN, SPACE, Shop
from tools.cluster.fleet import KEY, Fleet
from tools.cluster.node import Node, pod_spec
from tools.cluster.plane import CORE
from tools.cluster.waiting import until

pytestmark = [pytest.mark.slow, pytest.mark.alone]
CLIENT = "outside"

SIMIAN = """\
fleet: outside
dry_run: false
key: {key}
platforms:
  kubernetes:
    context: {node.context}
    cluster_uid: {node.uid}
    namespaces: [{space}]
    proxy_pods: {{sidecar: "{image}", toxiproxy: "{toxiproxy}", hosts: ["*.example.com"]}}
monkeys:
  - name: slow-database
    use: chaos
    on: kubernetes
    select: {{names: [database]}}
    schedule: {{every: 1d}}
    hold: 45s  # includes proxy pod startup, up to 10 s of cached DNS responses, and 5 s for the revert
    with: {{fault: dependency-latency, params: {{latency: 200}}}}
"""


@pytest.fixture
def client(shop: Shop, dns: None) -> Iterator[str]:
    """A pod that opens 20 connections per second to the host, using the name of the ``database`` Service."""
    serve_outside(shop.node)
    spec = {"type": "ExternalName", "externalName": HOST, "ports": [{"port": 80}]}
    services = f"{CORE}/namespaces/{SPACE}/services"
    shop.node.admin.create(services, {"metadata": {"name": "database", "labels": OPTED_IN}, "spec": spec})
    program = shop.python(traffic.CLIENT, "new", f"database.{SPACE}.svc.cluster.local", "20")
    shop.node.pod(SPACE, CLIENT, pod_spec(program), OPTED_IN)
    until("the client to receive responses", lambda: any(result.pod for result in shop.results(CLIENT)))
    yield CLIENT
    shop.stop(CLIENT)
    shop.node.admin.delete(f"{services}/database")


def serve_outside(node: Node) -> None:
    """Serve HTTP at an address that is not a node address."""
    (node.folder / "outside").mkdir()
    (node.folder / "outside/index.html").write_text("outside")
    node._run("outside", ["busybox", "httpd", "-f", "-p", f"{HOST_ADDRESS}:80", "-h", f"{node.folder}/outside"])


def test_it_is_slow_for_its_clients_and_then_as_fast_as_before(shop: Shop, client: str, tmp_path: Path) -> None:
    text = SIMIAN.format(key=KEY, node=shop.node, space=SPACE, image=shop.agent_image, toxiproxy=TOXIPROXY)
    (tmp_path / "simian.yaml").write_text(text)
    start = shop.results(client)[-1].at

    done = Fleet(tmp_path, shop.node.kubeconfig).simian("once", "slow-database", "--target", f"{SPACE}/database")
    assert done.returncode == 0, done.stdout
    assert "requested 200 ms; measured p50" in " ".join(done.stdout.split())
    reverted = shop.results(client)[-1].at
    until("cached DNS responses to expire", lambda: shop.results(client, reverted + TTL + 1))

    results = shop.results(client, start)
    assert errors(results) == []
    assert len([result for result in results if result.ms >= 200]) > 100
    later = [result.ms for result in results if result.at > reverted + 1]
    assert median(later) < 100, "after the revert, the proxy pods only forward connections"
