"""Manifests for ``KubernetesWorld``: the cluster's base objects, and a sample of each target kind."""

from collections.abc import Callable, Mapping
from typing import Any

type Obj = dict[str, Any]

NAMESPACE = "shop"
_NODES = ("node-a", "node-b", "node-c")
_ZONE = "topology.kubernetes.io/zone"
_HOST = "kubernetes.io/hostname"
OPT_IN_LABELS = {"simian-army/chaos": "enabled"}
_CONTAINERS = [{"name": "app", "image": "example.invalid/app:1"}]


def cluster_objects() -> list[Obj]:
    """Return three nodes in three zones, a namespace, and a DaemonSet that mimics a NetworkPolicy-capable CNI."""
    return [
        *map(_node, _NODES),
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}},
        _workload("DaemonSet", "calico-node", "kube-system"),
    ]


def target_objects(kind: str, name: str) -> list[Obj]:
    """Return the manifests for a new, opted-in target of this kind.

    A pod is created through its Deployment, and a node comes with two pods that are pinned to it.

    Raises:
        ValueError: there is no sample of this kind.
    """
    if kind not in _TARGET_OBJECTS:
        raise ValueError(
            f"there is no sample {kind} (available: {', '.join(_TARGET_OBJECTS)}); "
            "pass a template object in KubernetesWorld(like=...)"
        )
    return _TARGET_OBJECTS[kind](name)


def copy_as(obj: Mapping[str, Any], name: str) -> Obj:
    """Return a renamed copy of the object with the opt-in labels added.

    The copy is in the test namespace, unless it is a node.
    """
    given = obj.get("metadata") or {}
    metadata = {**given, "name": name, "labels": {**OPT_IN_LABELS, **(given.get("labels") or {})}}
    return {**obj, "metadata": metadata if obj["kind"] == "Node" else {**metadata, "namespace": NAMESPACE}}


def _node(name: str) -> Obj:
    labels = {_HOST: name, _ZONE: name.replace("node", "zone")}
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}}


def _node_with_pods(name: str) -> list[Obj]:
    deployment = _workload("Deployment", name, replicas=2)
    deployment["spec"]["template"]["spec"] = {**deployment["spec"]["template"]["spec"], "nodeSelector": {_HOST: name}}
    return [_node(name), deployment]


def _workload(kind: str, name: str, namespace: str = NAMESPACE, **spec: Any) -> Obj:
    labels = {"app": name}
    pod_spec = {"containers": _CONTAINERS, "terminationGracePeriodSeconds": 0}
    template = {"metadata": {"labels": {**labels, **OPT_IN_LABELS}}, "spec": pod_spec}
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {**spec, "selector": {"matchLabels": labels}, "template": template},
    }


def _job(name: str) -> Obj:
    spec = {"parallelism": 1, "template": {"spec": {"restartPolicy": "Never", "containers": _CONTAINERS}}}
    return _object("Job", name, "batch/v1", spec=spec)


def _cron_job(name: str) -> Obj:
    return _object(
        "CronJob", name, "batch/v1", spec={"schedule": "0 3 * * *", "jobTemplate": {"spec": _job(name)["spec"]}}
    )


def _object(kind: str, name: str, api_version: str = "v1", **fields: Any) -> Obj:
    metadata = {"name": name, "namespace": NAMESPACE, "labels": dict(OPT_IN_LABELS)}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


_TARGET_OBJECTS: Mapping[str, Callable[[str], list[Obj]]] = {
    "node": _node_with_pods,
    "pod": lambda name: [_workload("Deployment", name, replicas=1)],
    "deployment": lambda name: [_workload("Deployment", name, replicas=2)],
    "statefulset": lambda name: [_workload("StatefulSet", name, replicas=2, serviceName=name)],
    "daemonset": lambda name: [_workload("DaemonSet", name)],
    "job": lambda name: [_job(name)],
    "cronjob": lambda name: [_cron_job(name)],
    "configmap": lambda name: [_object("ConfigMap", name, data={"a": "true", "b": "2", "url": "http://db.example/"})],
    "secret": lambda name: [_object("Secret", name, type="Opaque", data={"a": "dHJ1ZQ==", "b": "Mg=="})],
    "service": lambda name: [_object("Service", name, spec={"type": "ExternalName", "externalName": "db.example"})],
}
