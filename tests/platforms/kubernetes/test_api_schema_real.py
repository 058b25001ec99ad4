"""Our manifest validation rejects only what a real API server rejects, and applies the same defaults."""

import copy
from random import Random
from typing import Any

import pytest

from simian_army.platforms.kubernetes.manifests.api_schema import find_mistakes
from simian_army.platforms.kubernetes.manifests.server_defaults import fill_defaults
from tools.cluster.api import ApiSaidError
from tools.cluster.plane import Cluster

POD = {
    "nodeSelector": {"pool": "web"},
    "volumes": [{"name": "cache", "emptyDir": {"sizeLimit": 1024}}],
    "containers": [
        {
            "name": "web",
            "image": "web:1",
            "ports": [{"containerPort": 80, "name": "http"}],
            "env": [{"name": "PORT", "value": "80"}],
            "readinessProbe": {"httpGet": {"port": "http"}},
            "livenessProbe": {"tcpSocket": {"port": 80}, "periodSeconds": 5},
            "resources": {"requests": {"cpu": 1, "memory": "1Gi"}, "limits": {"cpu": 1.5}},
            "volumeMounts": [{"name": "cache", "mountPath": "/cache"}],
        }
    ],
}
WORKLOAD = {"selector": {"matchLabels": {"app": "a"}}, "template": {"metadata": {"labels": {"app": "a"}}, "spec": POD}}
TARGET = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"}
OBJECTS: dict[str, tuple[str, str, dict[str, Any]]] = {
    "deployments": ("apps/v1", "Deployment", {**WORKLOAD, "strategy": {"rollingUpdate": {"maxSurge": 1}}}),
    "statefulsets": ("apps/v1", "StatefulSet", {**WORKLOAD, "serviceName": "a"}),
    "daemonsets": ("apps/v1", "DaemonSet", WORKLOAD),
    "replicasets": ("apps/v1", "ReplicaSet", WORKLOAD),
    "services": ("v1", "Service", {"selector": {"app": "a"}, "ports": [{"port": 80}]}),
    "poddisruptionbudgets": ("policy/v1", "PodDisruptionBudget", {"minAvailable": "50%", "selector": {}}),
    "horizontalpodautoscalers": (
        "autoscaling/v2",
        "HorizontalPodAutoscaler",
        {"maxReplicas": 3, "scaleTargetRef": TARGET},
    ),
}
"""API version, kind and spec by resource."""


def example(resource: str) -> dict[str, Any]:
    version, kind, spec = OBJECTS[resource]
    return {"apiVersion": version, "kind": kind, "metadata": {"name": "a", "labels": {"a": "b"}}, "spec": spec}


def dry_run(cluster: Cluster, resource: str, obj: dict[str, Any]) -> dict[str, Any]:
    """Return what the server would store."""
    version = OBJECTS[resource][0]
    path = f"{'/apis' if '/' in version else '/api'}/{version}/namespaces/default/{resource}"
    return cluster.admin.create(f"{path}?dryRun=All&fieldValidation=Strict", obj)


def changed(obj: dict[str, Any], random: Random) -> dict[str, Any]:
    """Return a copy with one random change somewhere in metadata or spec."""
    obj = copy.deepcopy(obj)
    places: list[tuple[Any, Any]] = []
    left: list[Any] = [obj["metadata"], obj["spec"]]
    while left:
        part = left.pop()
        if isinstance(part, dict | list):
            keys = part if isinstance(part, dict) else range(len(part))
            places += [(part, key) for key in keys]
            left += [part[key] for key in keys]
    part, key = random.choice(places)
    if isinstance(part, dict) and random.random() < 0.3:
        part[f"{key}x"] = part.pop(key)
    else:
        part[key] = random.choice(["text", "7", 7, 1.5, True, None, [], {}])
    return obj


@pytest.mark.parametrize("resource", OBJECTS)
def test_a_real_server_refuses_what_we_refuse(real_cluster: Cluster, resource: str) -> None:
    assert list(find_mistakes(example(resource))) == []
    dry_run(real_cluster, resource, example(resource))
    random = Random(resource)
    refused = 0
    for _ in range(150):
        obj = changed(example(resource), random)
        if mistakes := list(find_mistakes(obj)):
            refused += 1
            with pytest.raises(ApiSaidError):
                pytest.fail(f"{mistakes}: {dry_run(real_cluster, resource, obj)}")
    assert refused > 20


@pytest.mark.parametrize("resource", OBJECTS)
def test_our_defaults_are_those_of_a_real_server(real_cluster: Cluster, resource: str) -> None:
    ours = fill_defaults(example(resource))["spec"]
    theirs = dry_run(real_cluster, resource, example(resource))["spec"]
    assert _parts(ours) <= _parts(theirs)


@pytest.mark.parametrize(
    "image", ["web", "web:latest", "registry.example:5000/web", "registry.example:5000/web:1", f"web@sha256:{'0' * 64}"]
)
def test_pull_policy_depends_on_the_tag(real_cluster: Cluster, image: str) -> None:
    deployment = copy.deepcopy(example("deployments"))
    deployment["spec"]["template"]["spec"]["containers"][0]["image"] = image
    assert _parts(fill_defaults(deployment)["spec"]) <= _parts(dry_run(real_cluster, "deployments", deployment)["spec"])


def _parts(value: Any, path: str = "") -> set[str]:
    """Return each simple value with its path, but for amounts, which the server writes in its own way."""
    if isinstance(value, dict):
        found = [_parts(part, f"{path}.{key}") for key, part in value.items()]
    elif isinstance(value, list):
        found = [_parts(part, f"{path}[{number}]") for number, part in enumerate(value)]
    else:
        return set() if "resources" in path or "sizeLimit" in path else {f"{path}={value}"}
    return set().union(*found)
