"""The embedded scheduler and kubelet: assign pods to nodes, start them and terminate them."""

from simian_army.embedded.kube.cluster import AT_ONCE, Cluster, WriteOptions
from simian_army.embedded.kube.objects import (
    Json,
    condition,
    finished,
    labels_of,
    leaving,
    lets_in,
    meta,
    name_of,
    put,
    spec_of,
    status_of,
)
from simian_army.embedded.kube.resources import NODE, POD
from simian_army.embedded.kube.store import Key

GRACEFUL = WriteOptions(grace=1)
SHUTDOWN = 0.3  # seconds that a pod takes to shut down, whatever its grace period


def reconcile(cluster: Cluster, key: Key, startup: float) -> float:
    """Move a pod to the next stage of its lifecycle: schedule, start or terminate it.

    Return the number of seconds after which to requeue the pod, or 0 if no requeue is needed.
    """
    pod = cluster.store.get(key)
    if pod is None or finished(pod):
        return 0
    if leaving(pod):
        return _leave(cluster, key, pod)
    if not spec_of(pod).get("nodeName"):
        _bind(cluster, key, pod)
        return 0
    if _is_evicted_by_taint(cluster, pod):
        cluster.delete(POD, key)
        return 0
    if status_of(pod).get("phase") == "Pending":
        return _run(cluster, key, pod, startup)
    return 0


def _leave(cluster: Cluster, key: Key, pod: Json) -> float:
    since = status_of(pod).get("leavingSince")
    now = cluster.clock.monotonic()
    if since is None:
        cluster.write(key, lambda old: put(old, ("status", "leavingSince"), now))
        return SHUTDOWN
    wait = min(SHUTDOWN, float(meta(pod).get("deletionGracePeriodSeconds") or 0)) - (now - float(since))
    if wait > 0:
        return wait
    cluster.delete(POD, key, AT_ONCE)
    return 0


def _bind(cluster: Cluster, key: Key, pod: Json) -> None:
    node_selector = spec_of(pod).get("nodeSelector") or {}
    nodes = [
        node
        for node in cluster.store.rows(NODE.id)
        if _is_schedulable(node, node_selector) and lets_in(node, spec_of(pod))
    ]
    if not nodes:
        _report_unschedulable(cluster, key, pod)
        return
    node = min(nodes, key=lambda node: (cluster.store.index.count_on_node(name_of(node)), name_of(node)))
    cluster.write(key, lambda old: _scheduled(old, name_of(node)))


def _scheduled(pod: Json, node: str) -> Json:
    bound = put(pod, ("spec", "nodeName"), node)
    if conditions := status_of(pod).get("conditions"):
        return put(bound, ("status", "conditions"), [other for other in conditions if other["type"] != "PodScheduled"])
    return bound


def _report_unschedulable(cluster: Cluster, key: Key, pod: Json) -> None:
    if status_of(pod).get("conditions"):
        return
    message = "no nodes are available: each is cordoned or tainted, or does not match the pod's node selector"
    details = {"status": "False", "reason": "Unschedulable", "message": message}
    unschedulable = condition("PodScheduled", cluster.now()) | details
    cluster.write(key, lambda old: put(old, ("status", "conditions"), [unschedulable]))


def _is_schedulable(node: Json, node_selector: dict[str, str]) -> bool:
    labels = {"kubernetes.io/hostname": name_of(node), **labels_of(node)}
    return not spec_of(node).get("unschedulable") and all(labels.get(k) == v for k, v in node_selector.items())


def _is_evicted_by_taint(cluster: Cluster, pod: Json) -> bool:
    node = cluster.store.get(Key(NODE.id, "", spec_of(pod)["nodeName"]))
    return node is not None and not lets_in(node, spec_of(pod), ("NoExecute",))


def _run(cluster: Cluster, key: Key, pod: Json, startup: float) -> float:
    started = status_of(pod).get("startingSince")
    now = cluster.clock.monotonic()
    if started is None and startup:
        cluster.write(key, lambda old: put(old, ("status", "startingSince"), now))
        return startup
    wait = startup - (now - float(started or now))
    if wait > 0:
        return wait
    cluster.write(key, lambda old: put(old, ("status",), _running(old, cluster.now())))
    return 0


def _running(pod: Json, now: str) -> Json:
    kept = {name: value for name, value in status_of(pod).items() if name != "startingSince"}
    names = ("PodScheduled", "Initialized", "ContainersReady", "Ready")
    containers = [
        {"name": c["name"], "image": c.get("image", ""), "ready": True, "restartCount": 0, "state": {"running": {}}}
        for c in spec_of(pod).get("containers") or ()
    ]
    conditions = [condition(name, now) for name in names]
    return {**kept, "phase": "Running", "startTime": now, "conditions": conditions, "containerStatuses": containers}
