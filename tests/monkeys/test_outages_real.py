"""Causes from 21 public outage reports (model-labelled), rebuilt on a real control plane alongside sound twins.

The rules were written with these causes in mind, so the result is a regression test and not a detection rate.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.monkeys.objects import (
    HOST,
    UNREACHABLE,
    ZONE,
    Obj,
    apart,
    app,
    budget,
    mounting,
    pod,
    prestop,
    selector,
    service,
    volume,
    webhook,
    workload,
)
from tests.monkeys.real_namespace import Namespace, open_namespace
from tools.cluster.api import ApiSaidError
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until

ANY_EVICTION = {"operator": "Exists", "effect": "NoExecute"}

CAUSES = {
    "same-node": "one-node",
    "wrong-key": "one-node",
    "same-zone": "one-zone",
    "single": "replicas",
    "single-member": "replicas",
    "no-budget": "disruption-budget",
    "held-pod": "blocked-drain",
    "two-budgets": "blocked-drain",
    "single-webhook": "blocking-webhook",
    "webhook": "blocking-webhook",
    "zonal-volume": "no-other-node",
    "local-volume": "no-other-node",
    "anti-affinity": "no-other-node",
    "selector": "no-other-node",
    "tolerant": "dead-node",
    "operator": "blocked-drain",
    "bare": "bare-pod",
    "prestop": "long-prestop",
}
"""The rule that names each cause. No rule covers the other three: spare capacity, spot nodes and a lost majority."""


@pytest.fixture
def namespace(real_cluster: Cluster, tmp_path: Path) -> Iterator[Namespace]:
    with open_namespace(real_cluster, "outages", tmp_path) as opened:
        yield opened


def twin(cause: str, kind: str = "Deployment", **pod_spec: Any) -> list[Obj]:
    """Return a sound workload with one pod in each zone."""
    name = f"sound-{cause}"
    spread = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": selector(name)}
    spread["nodeTaintsPolicy"] = "Honor"  # otherwise a lost zone still counts, and the replacement stays pending
    return app(name, 2, kind, topologySpreadConstraints=[spread], **pod_spec)


def operated(namespace: Namespace, *names: str) -> list[Obj]:
    """Return the pods of a ConfigMap, which plays a database cluster, and a budget that protects the first."""
    owner = {"apiVersion": "v1", "kind": "ConfigMap"}
    stored = namespace.cluster.admin.create(namespace.path(owner), {**owner, "metadata": {"name": names[0]}})
    reference = {**owner, "name": names[0], "uid": stored["metadata"]["uid"], "controller": True}
    pods = [pod(name) for name in names]
    for each in pods:
        each["metadata"]["ownerReferences"] = [reference]
    return [*pods, budget(names[0], minAvailable=1)]


def deploy_causes(namespace: Namespace) -> None:
    namespace.deploy([*app("same-node"), *app("wrong-key", affinity=apart("wrong-key", "hostname"))], on=[1])
    namespace.deploy(app("same-zone"), on=[1, 2])
    namespace.deploy(app("anti-affinity", 4, affinity=apart("anti-affinity")), on=[1, 2, 3, 4])
    namespace.deploy(
        [
            *volume("zonal", ZONE, "b"),
            *volume("local", HOST, "node-4"),
            *operated(namespace, "operator"),
            pod("bare"),
            *app("single", 1),
            *app("single-member", 1, "StatefulSet"),
            workload("no-budget"),
            *(workload("held-pod", 1), service("held-pod"), budget("held-pod", minAvailable=1)),
            *(*app("two-budgets"), budget("two-budgets", "-too")),
            *app("single-webhook", 1),
            *app("webhook"),
            *app("zonal-volume", 1, volumes=mounting("zonal")),
            *app("local-volume", 1, volumes=mounting("local")),
            *app("selector", nodeSelector={HOST: "node-4"}),
            *app("tolerant", tolerations=[{"operator": "Exists"}]),
            *app("prestop", container=prestop("sh", "-c", "sleep 60"), terminationGracePeriodSeconds=30),
        ]
    )
    names = ("webhook", "single-webhook")
    namespace.deploy([webhook(name, namespace.name, objectSelector=selector(name)) for name in names])


def deploy_twins(namespace: Namespace) -> None:
    namespace.deploy(
        [
            *volume("regional", ZONE, "a", "b", mode="ReadWriteMany"),
            *operated(namespace, "sound-operator", "sound-standby"),
            pod("sound-bare", restartPolicy="Never"),
            *twin("plain"),  # for the causes that concern only replicas, budgets or placement
            *twin("members", "StatefulSet"),
            *twin("webhook"),
            webhook("sound-webhook", namespace.name, objectSelector=selector("gated")),
            *twin("volume", volumes=mounting("regional")),
            *twin("anti-affinity", affinity=apart("sound-anti-affinity")),
            *twin("selector", nodeSelector={"kubernetes.io/os": "linux"}),
            *twin("tolerant", tolerations=[{**UNREACHABLE, "tolerationSeconds": 60}, ANY_EVICTION]),
            *twin("prestop", container=prestop("sh", "-c", "sleep 5"), terminationGracePeriodSeconds=30),
        ]
    )


def test_causes_are_named_and_twins_are_not(namespace: Namespace) -> None:
    deploy_twins(namespace)
    deploy_causes(namespace)
    until("every cause to be named", lambda: CAUSES.items() <= namespace.findings().keys())
    findings = namespace.findings()
    assert [key for key in findings if key[0].startswith("sound-")] == []
    assert [name for name, rule in CAUSES.items() if findings[name, rule]["severity"] == "info"] == ["anti-affinity"]
    assert "remedy" not in findings["anti-affinity", "zone-loss"], "no constraint could move these pods"
    unchecked = json.loads(namespace.conform("--json"))["unchecked"]
    assert unchecked == ["outages/ConfigMap/operator", "outages/ConfigMap/sound-operator"]

    # The API server and the scheduler agree with the findings.
    cluster = namespace.cluster
    pods = f"/api/v1/namespaces/{namespace.name}/pods"
    with pytest.raises(ApiSaidError, match="failed calling webhook"):
        cluster.admin.create(pods, pod("webhook"))

    def unschedulable() -> set[str]:
        pending = [each for each in cluster.pods(namespace.name) if "Unschedulable" in str(each["status"])]
        return {each["metadata"]["labels"]["app"] for each in pending}

    stranded = {name for name, rule in findings if rule == "no-other-node"}
    with namespace.cordoned(["node-4"]):
        for each in cluster.pods(namespace.name):
            name = each["metadata"]["name"]
            if each["spec"]["nodeName"] == "node-4":
                cluster.admin.delete(f"{pods}/{name}?gracePeriodSeconds=0")
        until("only the stranded pods to stay pending", lambda: unschedulable() == stranded)
