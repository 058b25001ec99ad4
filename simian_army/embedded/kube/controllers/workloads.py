"""Embedded Kubernetes controllers that create and delete pods for workloads such as Deployments and Jobs."""

import hashlib
import json

from simian_army.embedded.kube.cluster import Cluster
from simian_army.embedded.kube.controllers.pods import GRACEFUL
from simian_army.embedded.kube.objects import (
    Json,
    controller_of,
    copied,
    finished,
    labels_of,
    leaving,
    lets_in,
    meta,
    name_of,
    owned_by,
    put,
    ready,
    spec_of,
    uid_of,
)
from simian_army.embedded.kube.resources import (
    CONTROLLER_REVISION,
    DAEMONSET,
    DEPLOYMENT,
    JOB,
    NODE,
    POD,
    REPLICASET,
    STATEFULSET,
)
from simian_army.embedded.kube.store import Key

HASH = "pod-template-hash"
REVISION = "controller-revision-hash"
STATEFUL = "statefulset.kubernetes.io"
ROLLOUT = "deployment.kubernetes.io/revision"
"""The annotation that numbers a Deployment's rollouts. It is set on the Deployment and on each ReplicaSet."""


def deployment(cluster: Cluster, key: Key, startup: float) -> float:
    """Reconcile a Deployment: scale its current template's ReplicaSet to the desired size, and older ones to 0."""
    del startup
    owner = cluster.get(DEPLOYMENT, key.namespace, key.name)
    template_hash = _digest(spec_of(owner)["template"])
    name = f"{key.name}-{template_hash}"
    wanted = int(spec_of(owner).get("replicas", 1))
    sets = _children(cluster, owner, REPLICASET.id)
    revisions = {name_of(existing): _revision(existing) for existing in sets}
    newest = max(revisions.values(), default=0)
    revision = newest if newest and revisions.get(name) == newest else newest + 1
    if name not in revisions:
        cluster.create(REPLICASET, key.namespace, _replicaset(owner, name, template_hash, wanted, revision))
    elif revisions[name] != revision:  # an earlier template is used again
        set_key = Key(REPLICASET.id, key.namespace, name)
        cluster.update(REPLICASET, set_key, lambda old: _with_revision(old, revision))
    for existing in sets:
        size = wanted if name_of(existing) == name else 0
        if spec_of(existing).get("replicas") != size:
            set_key = Key(REPLICASET.id, key.namespace, name_of(existing))
            cluster.update(REPLICASET, set_key, lambda old, size=size: put(old, ("spec", "replicas"), size))  # type: ignore[misc]
    pods = [pod for replica_set in sets for pod in _children(cluster, replica_set, POD.id) if not leaving(pod)]
    updated = [pod for pod in pods if labels_of(pod).get(HASH) == template_hash]

    def with_status(old: Json) -> Json:
        counted = _status(old, len(pods), sum(map(ready, pods)), updatedReplicas=len(updated))
        return _with_revision(_with_availability(counted), revision)

    cluster.write(key, with_status)
    return 0


def _with_availability(obj: Json) -> Json:
    """Return a Deployment with its Available condition set.

    The condition is true if at most a quarter of its pods are unavailable.
    """
    wanted = int(spec_of(obj).get("replicas", 1))
    status = obj["status"]
    available = {"type": "Available", "status": str(status["availableReplicas"] >= wanted - wanted // 4)}
    others = [condition for condition in status.get("conditions") or () if condition["type"] != "Available"]
    return put(obj, ("status", "conditions"), [*others, available])


def replicaset(cluster: Cluster, key: Key, startup: float) -> float:
    """Reconcile a ReplicaSet by creating or deleting pods to match its replica count.

    New pods get random names. On scale-down, the newest pods are deleted first.
    """
    del startup
    owner = cluster.get(REPLICASET, key.namespace, key.name)
    pods = _alive(cluster, owner)
    wanted = 0 if leaving(owner) else int(spec_of(owner).get("replicas", 1))
    for pod in pods[wanted:]:
        cluster.delete(POD, Key(POD.id, key.namespace, name_of(pod)), GRACEFUL)
    for _ in range(wanted - len(pods)):
        _create_pod(cluster, owner, {"generateName": f"{key.name}-"})
    pods = _alive(cluster, owner)
    cluster.write(key, lambda old: _status(old, len(pods), sum(map(ready, pods)), fullyLabeledReplicas=len(pods)))
    return 0


def statefulset(cluster: Cluster, key: Key, startup: float) -> float:
    """Reconcile a StatefulSet: create its pods in order, waiting for each to be ready before creating the next.

    Numbering starts at ``spec.ordinals.start``. A changed template applies only to new pods.
    """
    del startup
    owner = cluster.get(STATEFULSET, key.namespace, key.name)
    existing = {name_of(pod): pod for pod in _children(cluster, owner, POD.id)}
    start = int((spec_of(owner).get("ordinals") or {}).get("start", 0))
    wanted = [f"{key.name}-{start + index}" for index in range(int(spec_of(owner).get("replicas", 1)))]
    for name in [name for name in existing if name not in wanted and not leaving(existing[name])]:
        cluster.delete(POD, Key(POD.id, key.namespace, name), GRACEFUL)
    revision = f"{key.name}-{_digest(spec_of(owner)['template'])}"
    _keep_revision(cluster, owner)
    for number, name in enumerate(wanted, start):
        if name not in existing:
            labels = {REVISION: revision, "apps.kubernetes.io/pod-index": str(number), f"{STATEFUL}/pod-name": name}
            _create_pod(cluster, owner, {"name": name}, labels=labels)
            break
        if not ready(existing[name]):
            break
    cluster.write(key, lambda old: _revised(old, list(existing.values()), revision))
    return 0


def daemonset(cluster: Cluster, key: Key, startup: float) -> float:
    """Reconcile a DaemonSet: run one pod on each node whose taints the pod tolerates."""
    del startup
    owner = cluster.get(DAEMONSET, key.namespace, key.name)
    pods = _alive(cluster, owner)
    revision = _digest(spec_of(owner)["template"])
    _keep_revision(cluster, owner)
    served = {spec_of(pod).get("nodeName") for pod in pods}
    spec = spec_of(owner)["template"]["spec"]
    nodes = [name_of(node) for node in cluster.store.rows(NODE.id) if lets_in(node, spec)]
    for node in nodes:
        if node not in served:
            _create_pod(cluster, owner, {"generateName": f"{key.name}-"}, node, {REVISION: revision})
    counts = {
        "desiredNumberScheduled": len(nodes),
        "currentNumberScheduled": len(pods),
        "updatedNumberScheduled": sum(labels_of(pod).get(REVISION) == revision for pod in pods),
        "numberReady": sum(map(ready, pods)),
        "observedGeneration": meta(owner).get("generation", 1),
    }
    cluster.write(key, lambda old: put(old, ("status",), {**old.get("status", {}), **counts}))
    return 0


def job(cluster: Cluster, key: Key, startup: float) -> float:
    """Reconcile a Job: run as many pods as ``parallelism`` specifies. The simulated pods never complete."""
    del startup
    owner = cluster.get(JOB, key.namespace, key.name)
    pods = [pod for pod in _alive(cluster, owner) if not finished(pod)]
    wanted = 0 if spec_of(owner).get("suspend") else int(spec_of(owner).get("parallelism", 1))
    for pod in pods[wanted:]:
        cluster.delete(POD, Key(POD.id, key.namespace, name_of(pod)), GRACEFUL)
    for _ in range(wanted - len(pods)):
        _create_pod(cluster, owner, {"generateName": f"{key.name}-"})
    cluster.write(key, lambda old: _with_suspension(put(old, ("status", "active"), min(wanted, len(pods)))))
    return 0


def _with_suspension(obj: Json) -> Json:
    """Return the Job with its Suspended condition set, if it is or was suspended."""
    suspended = spec_of(obj).get("suspend") is True
    conditions = obj["status"].get("conditions", ())
    others = [condition for condition in conditions if condition["type"] != "Suspended"]
    if not suspended and len(others) == len(conditions):
        return obj
    new = {"type": "Suspended", "status": str(suspended), "reason": "JobSuspended" if suspended else "JobResumed"}
    return put(obj, ("status", "conditions"), [*others, new])


RECONCILE = {
    DEPLOYMENT.id: deployment,
    REPLICASET.id: replicaset,
    STATEFULSET.id: statefulset,
    DAEMONSET.id: daemonset,
    JOB.id: job,
}


def _children(cluster: Cluster, owner: Json, resource: str) -> list[Json]:
    keys = [key for key in cluster.store.index.owned(uid_of(owner)) if key.resource == resource]
    found = [obj for key in keys if (obj := cluster.store.get(key))]
    return [obj for obj in found if (controller_of(obj) or {}).get("uid") == uid_of(owner)]


def _keep_revision(cluster: Cluster, owner: Json) -> None:
    """Record a workload's current pod template as its newest ControllerRevision.

    If the same template was used before, its existing ControllerRevision is renumbered.
    """
    template = spec_of(owner)["template"]
    namespace = str(meta(owner)["namespace"])
    name = f"{name_of(owner)}-{_digest(template)}"
    numbers = {name_of(kept): kept["revision"] for kept in _children(cluster, owner, CONTROLLER_REVISION.id)}
    newest = max(numbers.values(), default=0)
    if name not in numbers:
        head = {"name": name, "labels": labels_of(template), "ownerReferences": [owned_by(owner)]}
        data = {"spec": {"template": {**copied(template), "$patch": "replace"}}}
        kept = {"apiVersion": "apps/v1", "kind": "ControllerRevision", "metadata": head, "data": data}
        cluster.create(CONTROLLER_REVISION, namespace, {**kept, "revision": newest + 1})
    elif numbers[name] != newest:  # an earlier template is used again
        key = Key(CONTROLLER_REVISION.id, namespace, name)
        cluster.update(CONTROLLER_REVISION, key, lambda old: put(old, ("revision",), newest + 1))


def _alive(cluster: Cluster, owner: Json) -> list[Json]:
    return [pod for pod in _children(cluster, owner, POD.id) if not leaving(pod)]


def _digest(template: Json) -> str:
    return hashlib.sha256(json.dumps(template, sort_keys=True).encode()).hexdigest()[:10]


def _create_pod(cluster: Cluster, owner: Json, name: Json, node: str = "", labels: Json | None = None) -> None:
    template = copied(spec_of(owner)["template"])
    head = {**meta(template), **name, "ownerReferences": [owned_by(owner)]}
    if labels:
        head["labels"] = {**labels_of(template), **labels}
    spec = {**spec_of(template), **({"nodeName": node} if node else {})}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": head, "spec": spec}
    cluster.create(POD, str(meta(owner)["namespace"]), pod)


def _revision(obj: Json) -> int:
    return int((meta(obj).get("annotations") or {}).get(ROLLOUT, 0))


def _with_revision(obj: Json, revision: int) -> Json:
    return put(obj, ("metadata", "annotations"), {**(meta(obj).get("annotations") or {}), ROLLOUT: str(revision)})


def _replicaset(owner: Json, name: str, template_hash: str, size: int, revision: int) -> Json:
    template = copied(spec_of(owner)["template"])
    labels = {**labels_of(template), HASH: template_hash}
    selector = spec_of(owner).get("selector") or {}
    matched = {**selector, "matchLabels": {**(selector.get("matchLabels") or {}), HASH: template_hash}}
    annotations = {**(meta(owner).get("annotations") or {}), ROLLOUT: str(revision)}
    head = {"name": name, "labels": labels, "ownerReferences": [owned_by(owner)], "annotations": annotations}
    spec = {"replicas": size, "selector": matched, "template": put(template, ("metadata", "labels"), labels)}
    return {"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": head, "spec": spec}


def _revised(obj: Json, pods: list[Json], revision: str) -> Json:
    """Return a copy of a StatefulSet with its status recomputed from ``pods``.

    ``currentRevision`` is set to ``revision`` only when all pods have been updated to that revision.
    """
    new = sum(labels_of(pod).get(REVISION) == revision for pod in pods)
    updated = _status(obj, len(pods), sum(map(ready, pods)), currentReplicas=len(pods), updatedReplicas=new)
    before = (obj.get("status") or {}).get("currentRevision", revision)
    reached = revision if new == len(pods) else before
    return put(updated, ("status",), {**updated["status"], "currentRevision": reached, "updateRevision": revision})


def _status(obj: Json, total: int, good: int, **more: int) -> Json:
    counts = {"replicas": total, "readyReplicas": good, "availableReplicas": good, **more}
    counts["observedGeneration"] = meta(obj).get("generation", 1)
    return put(obj, ("status",), {**obj.get("status", {}), **counts})
