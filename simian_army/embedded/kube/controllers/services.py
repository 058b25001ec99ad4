"""Embedded Kubernetes controllers that update EndpointSlices and the status of PodDisruptionBudgets."""

from simian_army.core.model.kubernetes.services import routing_services
from simian_army.embedded.kube.cluster import Cluster
from simian_army.embedded.kube.eviction import refresh, selected
from simian_army.embedded.kube.objects import Json, owned_by, put, ready, spec_of, status_of, uid_of
from simian_army.embedded.kube.resources import SERVICE, SLICE
from simian_army.embedded.kube.store import Key


def budget(cluster: Cluster, key: Key, startup: float) -> float:
    """Update the status of a PodDisruptionBudget."""
    del startup
    refresh(cluster, key)
    return 0


def endpoints(cluster: Cluster, key: Key, startup: float) -> float:
    """Update the EndpointSlice of a Service that has a selector."""
    del startup
    service = cluster.get(SERVICE, key.namespace, key.name)
    selector = spec_of(service).get("selector")
    if not selector:
        return 0
    pods = selected(cluster, key.namespace, {"matchLabels": selector})
    running = [pod for pod in pods if status_of(pod).get("phase") == "Running"]
    wanted = [_endpoint(pod) for pod in running if routing_services([service], pod)]
    slice_key = Key(SLICE.id, key.namespace, f"{key.name}-simian")
    if cluster.store.get(slice_key) is None:
        labels = {"kubernetes.io/service-name": key.name, "endpointslice.kubernetes.io/managed-by": "simian-embedded"}
        head = {"name": slice_key.name, "labels": labels, "ownerReferences": [owned_by(service)]}
        ports = [{"name": "", **port} for port in spec_of(service).get("ports") or ()]  # kubectl expects a name
        body = {"addressType": "IPv4", "endpoints": wanted, "ports": ports}
        cluster.create(SLICE, key.namespace, {**body, "metadata": head})
        return 0
    cluster.write(slice_key, lambda old: put(old, ("endpoints",), wanted))
    return 0


def _endpoint(pod: Json) -> Json:
    number = int(uid_of(pod)[:4], 16)
    address = status_of(pod).get("podIP") or f"10.200.{number >> 8}.{number & 255}"
    target = {"kind": "Pod", "name": pod["metadata"]["name"], "uid": uid_of(pod)}
    return {"addresses": [address], "conditions": {"ready": ready(pod)}, "targetRef": target}
