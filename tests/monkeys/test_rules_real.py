"""Rules about running pods and disruption budgets on a real API server. Their suggested commands run in a shell."""

from __future__ import annotations

import shlex
import subprocess
from collections.abc import Iterator, Sequence
from random import Random
from typing import Any

import pytest

from simian_army import Finding
from simian_army.core.model import Selector
from simian_army.monkeys.conformity import ConformityMonkey
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.settings import ClusterSettings
from tools.cluster import build
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until
from tools.cluster.world import budget, deployment

SPACE = "conformity"
HOST = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"
ZONES = {"node-1": "a", "node-2": "a", "node-3": "a", "node-4": "b"}
RULES = ["liveness-probe", "blocked-drain", "one-node", "one-zone", "node-loss", "zone-loss"]
PROBES = {name: {"httpGet": {"path": "/", "port": 80}} for name in ("livenessProbe", "readinessProbe")}


@pytest.fixture(scope="module")
def cluster(real_cluster: Cluster) -> Iterator[Cluster]:
    """Four nodes in two zones, and a namespace of our own."""
    for node, zone in ZONES.items():
        real_cluster.admin.patch(f"/api/v1/nodes/{node}", {"metadata": {"labels": {ZONE: zone}}})
    real_cluster.namespace(SPACE)
    yield real_cluster
    real_cluster.remove_namespace(SPACE)
    for node in ZONES:
        real_cluster.admin.patch(f"/api/v1/nodes/{node}", {"metadata": {"labels": {ZONE: None}}})


def deploy(
    cluster: Cluster, name: str, pods: int, *nodes: int, must_stay: Sequence[int] = (), **container: Any
) -> None:
    """Create a Deployment whose pods are spread evenly over these nodes, though others would take them too, with a
    budget for each of ``must_stay``."""
    wanted = deployment(name, pods, {}, {})
    spec = wanted["spec"]["template"]["spec"]
    spec["containers"][0] |= container
    evenly = {"maxSkew": 1, "topologyKey": HOST, "whenUnsatisfiable": "ScheduleAnyway"}
    spec["topologySpreadConstraints"] = [{**evenly, "labelSelector": {"matchLabels": {"app": name}}}]
    others = [f"/api/v1/nodes/{node}" for node in ZONES if node not in {f"node-{number}" for number in nodes}]
    for node in others:
        cluster.admin.patch(node, {"spec": {"unschedulable": True}})
    cluster.admin.create(f"/apis/apps/v1/namespaces/{SPACE}/deployments", wanted)
    cluster.settle(SPACE)
    for node in others:
        cluster.admin.patch(node, {"spec": {"unschedulable": None}})
    for number, least in enumerate(must_stay):
        budgets = f"/apis/policy/v1/namespaces/{SPACE}/poddisruptionbudgets"
        cluster.admin.create(budgets, budget(f"{name}-{number}", name, least))


def test_each_rule_is_broken_by_real_objects_and_its_command_is_accepted(cluster: Cluster) -> None:
    deploy(cluster, "fine", 2, 1, 4, must_stay=[1])
    deploy(cluster, "probes", 2, 1, 4, **PROBES)
    deploy(cluster, "blocked", 2, 1, 4, must_stay=[2])
    deploy(cluster, "two-budgets", 2, 1, 4, must_stay=[1, 1])
    deploy(cluster, "one-node", 2, 1)
    deploy(cluster, "one-zone", 2, 1, 2)
    deploy(cluster, "node-loss", 3, 1, 4, must_stay=[2])
    deploy(cluster, "zone-loss", 4, 1, 2, 3, 4, must_stay=[2])
    settings = ClusterSettings(context=cluster.context, namespaces=(SPACE,), floors=("pdb", "hpa"))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", str(cluster.kubeconfig))
        platform = Kubernetes.connect(settings)
    monkey = ConformityMonkey(RULES)

    def find() -> list[Finding]:
        targets = platform.find(Selector("deployment", facts=monkey.needs.facts))
        return list(monkey.propose(targets, Random("0")))

    broken = {
        ("blocked", "blocked-drain"),
        ("two-budgets", "blocked-drain"),
        ("probes", "liveness-probe"),
        ("one-node", "one-node"),
        ("one-node", "one-zone"),
        ("one-zone", "one-zone"),
        ("node-loss", "node-loss"),
        ("zone-loss", "zone-loss"),
    }
    until("the budgets to be counted", lambda: {(found.target.name, found.rule) for found in find()} == broken)

    for finding in find():
        program, *words = shlex.split(finding.remedy)
        assert program == "kubectl"
        command = [str(build.kubectl()), f"--kubeconfig={cluster.kubeconfig}", *words]
        subprocess.run(command, check=True, capture_output=True, timeout=60)
    mended = {("blocked", "blocked-drain"), ("two-budgets", "blocked-drain"), ("probes", "liveness-probe")}
    until("the commands to work", lambda: mended.isdisjoint((found.target.name, found.rule) for found in find()))
    platform.close()
