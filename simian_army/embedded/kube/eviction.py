"""Handle evictions in the embedded Kubernetes: delete a pod if its PodDisruptionBudget allows it."""

from simian_army.embedded.kube.cluster import Cluster, WriteOptions
from simian_army.embedded.kube.errors import ApiError
from simian_army.embedded.kube.objects import (
    Json,
    controller_of,
    dig,
    finished,
    labels_of,
    leaving,
    meta,
    name_of,
    put,
    ready,
    space_of,
    spec_of,
    status_of,
)
from simian_army.embedded.kube.resources import BUDGET, POD
from simian_army.embedded.kube.selectors import compile_selector
from simian_army.embedded.kube.store import Key
from simian_army.platforms.kubernetes.workloads.disruption_budgets import has_number, healthy_pods_needed

REFUSED = "Cannot evict pod as it would violate the pod's disruption budget."
SEVERAL_BUDGETS = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."


def evict(cluster: Cluster, key: Key, options: WriteOptions) -> None:
    """Delete the pod if its PodDisruptionBudget allows it.

    Raises:
        ApiError: 404 if the pod does not exist; 409 if a precondition fails; 429 if the budget blocks the eviction; 500
            if more than one budget selects the pod.
    """
    with cluster.lock:
        pod = cluster.get(POD, key.namespace, key.name)
        if not leaving(pod) and status_of(pod).get("phase") == "Running":
            _check_budget(cluster, pod, options)
        cluster.delete(POD, key, options)
        if not options.dry:
            for budget in budgets(cluster, pod):
                refresh(cluster, Key(BUDGET.id, key.namespace, name_of(budget)))


def _check_budget(cluster: Cluster, pod: Json, options: WriteOptions) -> None:
    found = budgets(cluster, pod)
    if len(found) > 1:
        raise ApiError(500, "InternalError", SEVERAL_BUDGETS, {})
    # the real server checks preconditions before the budget
    cluster.delete(
        POD, Key(POD.id, space_of(pod), name_of(pod)), WriteOptions(dry=True, uid=options.uid, version=options.version)
    )
    if not found:
        return
    budget = found[0]
    counted = count(cluster, budget)
    healthy = counted["currentHealthy"]
    desired = counted["desiredHealthy"]
    if not ready(pod) and (
        spec_of(budget).get("unhealthyPodEvictionPolicy") == "AlwaysAllow" or 0 < desired <= healthy
    ):
        return
    if counted["disruptionsAllowed"] < 1:
        message = f"The disruption budget {name_of(budget)} needs {desired} healthy pods and has {healthy} currently"
        raise ApiError(
            429, "TooManyRequests", REFUSED, {"causes": [{"reason": "DisruptionBudget", "message": message}]}
        )


def budgets(cluster: Cluster, pod: Json) -> list[Json]:
    """Return the PodDisruptionBudgets that select a pod."""
    rows = cluster.store.rows(BUDGET.id, space_of(pod))
    return [row for row in rows if compile_selector(spec_of(row).get("selector"))(labels_of(pod))]


def refresh(cluster: Cluster, key: Key) -> None:
    """Recompute and store the status of a PodDisruptionBudget."""
    budget = cluster.store.get(key)
    if budget is not None:
        status = {**status_of(budget), **count(cluster, budget)}
        cluster.write(key, lambda obj: put(obj, ("status",), status))


def count(cluster: Cluster, budget: Json) -> Json:
    """Compute a PodDisruptionBudget's status from the pods that it selects."""
    spec = spec_of(budget)
    pods = [pod for pod in _selected(cluster, budget) if not finished(pod)]
    expected = len(pods) if isinstance(spec.get("minAvailable"), int) else _expected(cluster, pods)
    if not has_number(spec):
        expected = 0
    desired = healthy_pods_needed(spec, expected)
    healthy = sum(map(ready, pods))
    return {
        "disruptionsAllowed": max(0, healthy - desired) if expected > 0 else 0,
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "expectedPods": expected,
        "observedGeneration": meta(budget).get("generation", 1),
    }


def _expected(cluster: Cluster, pods: list[Json]) -> int:
    scales: dict[str, int] = {}
    for pod in pods:
        owner = controller_of(pod)
        if owner is None:
            scales[meta(pod)["uid"]] = 1
            continue
        resource = cluster.kinds.of(owner["apiVersion"], owner["kind"])
        found = cluster.store.get(Key(resource.id, space_of(pod), owner["name"])) if resource else None
        scales[owner["uid"]] = dig(found or {}, ("spec", "replicas"), 0)
    return sum(scales.values())


def _selected(cluster: Cluster, budget: Json) -> list[Json]:
    return selected(cluster, space_of(budget), spec_of(budget).get("selector"))


def selected(cluster: Cluster, namespace: str, selector: Json | None) -> list[Json]:
    """Return the pods in a namespace that match a LabelSelector object.

    If the selector has ``matchLabels``, the store's label index is used to avoid scanning all pods.
    """
    match = compile_selector(selector)
    pair = next(iter(((selector or {}).get("matchLabels") or {}).items()), None)
    if pair is None:
        return [pod for pod in cluster.store.rows(POD.id, namespace) if match(labels_of(pod))]
    found = (cluster.store.get(key) for key in cluster.store.index.labelled(POD.id, namespace, pair))
    return [pod for pod in found if pod is not None and match(labels_of(pod))]
