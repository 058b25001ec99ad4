"""Run the embedded Kubernetes controllers in one thread, reconciling objects when they change or are requeued."""

import heapq
import threading
from collections import OrderedDict
from collections.abc import Mapping
from typing import Any, Protocol

from simian_army.embedded.kube.cluster import AT_ONCE, Cluster
from simian_army.embedded.kube.controllers import pods, services, workloads
from simian_army.embedded.kube.errors import ApiError
from simian_army.embedded.kube.objects import controller_of, leaving, meta, space_of, uid_of
from simian_army.embedded.kube.resources import BUDGET, NAMESPACE, NODE, POD, SERVICE
from simian_army.embedded.kube.store import Key, StoreEvent

RETRY_AFTER = 0.1  # seconds before checking again whether a terminating namespace is empty


def delete_namespace(cluster: Cluster, key: Key, startup: float) -> float:
    """Delete the objects in a terminating namespace, then delete the namespace once it is empty."""
    del startup
    space = cluster.store.get(key)
    if space is None or not leaving(space):
        return 0
    kinds = {resource.id: resource for resource in cluster.kinds.all() if resource.namespaced}
    left = [(kinds[name], obj) for name in kinds for obj in cluster.store.rows(name, key.name)]
    for resource, obj in left:
        cluster.delete(resource, Key(resource.id, key.name, meta(obj)["name"]), AT_ONCE)
    if left:
        return RETRY_AFTER
    cluster.store.remove(key)
    return 0


RECONCILE = {
    **workloads.RECONCILE,
    NAMESPACE.id: delete_namespace,
    POD.id: pods.reconcile,
    SERVICE.id: services.endpoints,
    BUDGET.id: services.budget,
}
IDLE = 0.02  # seconds between two checks for work that is due


class Kubelet(Protocol):
    """A kubelet that actually runs some pods. For all other pods, ``pods.py`` only simulates the status."""

    def take(self, key: Key, pod: dict[str, Any]) -> bool:
        """Return whether this kubelet runs the pod. The manager calls this method whenever the pod changes."""
        ...

    def log(self, pod: dict[str, Any], query: Mapping[str, str]) -> str | None:
        """Return the pod's log, or None if this kubelet has none. ``query`` holds the log request's parameters."""
        ...

    def stop(self) -> None:
        """Stop all pods."""
        ...


class Manager:
    """Runs the controllers. ``startup`` is how many seconds a pod takes to become ready."""

    def __init__(self, cluster: Cluster, startup: float) -> None:
        self.cluster = cluster
        self.startup = startup
        self.kubelet: Kubelet | None = None
        self._queue: OrderedDict[Key, None] = OrderedDict()
        self._due: list[tuple[float, Key]] = []
        self._wake = threading.Condition(cluster.lock)
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._work, name="kube-controllers", daemon=True)
        cluster.store.listen(self._changed)

    def start(self) -> None:
        """Start the controller thread."""
        self._thread.start()

    def stop(self) -> None:
        """Stop the kubelet and the controller thread."""
        self._stopping.set()
        if self.kubelet:
            self.kubelet.stop()
        with self._wake:
            self._wake.notify_all()
        if self._thread.ident:
            self._thread.join()

    def settle(self, timeout: float) -> bool:
        """Wait until the controllers are idle. Return False if that takes longer than ``timeout`` seconds."""
        ends = self.cluster.clock.monotonic() + timeout
        while self.cluster.clock.monotonic() < ends:
            with self.cluster.lock:
                if not self._queue and not self._due:
                    return True
            self.cluster.clock.wait(self._stopping, IDLE)
        return False

    def later(self, key: Key, seconds: float) -> None:
        """Requeue an object, so that it is reconciled again after ``seconds``."""
        heapq.heappush(self._due, (self.cluster.clock.monotonic() + seconds, key))

    def _changed(self, change: StoreEvent) -> None:
        self._queue[change.key] = None
        for owner in (change.obj, change.old or {}):
            self._queue_owner(owner)
        if change.key.resource == POD.id:
            self._queue_all((SERVICE.id, BUDGET.id), change.key.namespace)
        if change.key.resource == NODE.id:
            self._queue_all((POD.id, "daemonsets.apps"), "")
            self._queue.update(dict.fromkeys(self.cluster.store.index.on_node(change.key.name)))
        if change.type == "DELETED":
            self._collect(uid_of(change.obj))
        self._wake.notify_all()

    def _queue_owner(self, obj: dict[str, object]) -> None:
        owner = controller_of(obj) if obj else None
        kind = self.cluster.kinds.of(owner["apiVersion"], owner["kind"]) if owner else None
        if owner and kind:
            self._queue[Key(kind.id, space_of(obj), owner["name"])] = None

    def _queue_all(self, resources: tuple[str, ...], namespace: str) -> None:
        for resource in resources:
            for obj in self.cluster.store.rows(resource, namespace):
                if resource != POD.id or not obj["spec"].get("nodeName"):
                    self._queue[Key(resource, space_of(obj), obj["metadata"]["name"])] = None

    def _collect(self, uid: str) -> None:
        """Garbage-collect the objects that were owned by the deleted object with this UID."""
        for key in self.cluster.store.index.owned(uid):
            resource = next(r for r in self.cluster.kinds.all() if r.id == key.resource)
            try:
                self.cluster.delete(resource, key, AT_ONCE if resource != POD else pods.GRACEFUL)
            except ApiError:
                continue

    def _work(self) -> None:
        while not self._stopping.is_set():
            with self._wake:
                self._take_due()
                if not self._queue:
                    self._wake.wait(IDLE if self._due else 1.0)
                    continue
                key, _ = self._queue.popitem(last=False)
                self._reconcile(key)

    def _take_due(self) -> None:
        now = self.cluster.clock.monotonic()
        while self._due and self._due[0][0] <= now:
            self._queue[heapq.heappop(self._due)[1]] = None

    def _reconcile(self, key: Key) -> None:
        work = RECONCILE.get(key.resource)
        obj = self.cluster.store.get(key)
        if work is None or obj is None or (key.resource == POD.id and self.kubelet and self.kubelet.take(key, obj)):
            return
        try:
            seconds = work(self.cluster, key, self.startup)
        except ApiError:
            return  # the namespace is being deleted and accepts no new objects
        if seconds:
            self.later(key, seconds)
