"""Kubernetes-specific behaviour, tested on both the embedded API server and a real one."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any

import pytest

from simian_army.core.model.entities import Fault, Health, Selector, Target
from simian_army.core.util.errors import Conflict, Forbidden, Gone, Refused
from simian_army.faults.kubernetes.node_cordon import NodeCordon
from simian_army.faults.kubernetes.pod_delete import PodDelete
from simian_army.faults.kubernetes.pod_evict import PodEvict
from simian_army.platforms.kubernetes.platform import Kubernetes
from tests.platforms.kubernetes.grounds import Ground, wait_until
from tests.real.cluster.rights import account, forget, rule
from tools.cluster.plane import Cluster

Obj = dict[str, Any]
POD = Selector("pod")
WEB: Obj = {"matchLabels": {"app": "web"}}
FLOORS = ("pdb", "hpa")


@dataclass(frozen=True)
class Workload:
    """Pods under budgets. ``evicted`` says whether a ready pod may then be evicted, and after it one that is not ready,
    if there is one."""

    pods: int
    budgets: tuple[Obj, ...] = ()
    evicted: tuple[bool, ...] = (True,)

    @property
    def unready(self) -> int:
        return len(self.evicted) - 1


def at_least(pods: int | str, **more: str) -> Obj:
    return {"minAvailable": pods, "selector": WEB, **more}


WORKLOADS = {
    "no budget": Workload(2),
    "a budget over other pods": Workload(2, ({"minAvailable": 2, "selector": {"matchLabels": {"app": "cart"}}},)),
    "a budget without selector": Workload(2, ({"minAvailable": 2},)),
    "one more than must stay": Workload(3, (at_least(2),)),
    "less than 70 percent": Workload(3, (at_least("70%"),), (False,)),
    "one may be missing": Workload(4, ({"maxUnavailable": "25%", "selector": WEB},)),
    "two budgets": Workload(3, (at_least(1), {"maxUnavailable": 2, "selector": {}}), (False,)),
    "the unready pod may be missing": Workload(3, (at_least(2),), (False, True)),
    "the unready pod is needed": Workload(3, (at_least(3),), (False, False)),
    "unready pods may always go": Workload(3, (at_least(3, unhealthyPodEvictionPolicy="AlwaysAllow"),), (False, True)),
}


def deploy(ground: Ground, workload: Workload) -> None:
    """Create the workload, and wait until its budgets have counted it."""
    ground.deploy("web", workload.pods)
    unready = {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}
    for pod in ground.pods()[: workload.unready]:
        ground.api.patch(f"/api/v1/namespaces/{ground.scope}/pods/{pod['metadata']['name']}/status", unready)
    path = f"/apis/policy/v1/namespaces/{ground.scope}/poddisruptionbudgets"
    for number, spec in enumerate(workload.budgets):
        head = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": f"b{number}"}}
        ground.api.create(path, {**head, "spec": spec})

    def is_counted(budget: Obj) -> bool:
        selects_web = budget["spec"].get("selector") in (WEB, {})
        healthy = workload.pods - workload.unready if selects_web else 0
        status = budget.get("status", {})
        return bool(status.get("observedGeneration")) and status.get("currentHealthy") == healthy

    wait_until(lambda: all(is_counted(budget) for budget in ground.api.items(path)))


def find_pod(cluster: Kubernetes, *, ready: bool) -> Target:
    """Return a pod that is ready, or one that is not."""
    pods = [cluster.read(target) for target in cluster.find(POD)]
    return next(pod for pod in pods if pod and pod.facts["ready"] is ready)


def forecast_and_evict(cluster: Kubernetes, *, ready: bool) -> tuple[bool, bool]:
    """Return whether the pod's health says that it may be evicted, and whether the eviction API then agrees."""
    pod = find_pod(cluster, ready=ready)
    floors = cluster.health(pod, floors=True).floors
    forecast = all(floor.room is not None and floor.room > 0 for floor in floors)
    try:
        cluster.evict(pod)
    except Refused:
        return forecast, False
    return forecast, True


def test_running_pods_are_found_with_the_labels_of_all_that_owns_them(ground: Ground) -> None:
    ground.deploy("web", 2)
    pending = {"containers": [{"name": "a", "image": "a"}], "nodeSelector": {"nowhere": "at-all"}}
    ground.api.create(f"/api/v1/namespaces/{ground.scope}/pods", {"metadata": {"name": "pending"}, "spec": pending})
    with ground.connected(namespaces=(f"{ground.scope[:-1]}?", "!kube-*")) as cluster:
        found = cluster.find(POD)
        assert {target.group for target in found} == {f"{ground.scope}/Deployment/web"}
        assert [level.kind for level in found[0].levels] == ["ReplicaSet", "Deployment", "Namespace"]
        _, deployment, namespace = (dict(level.labels or {}) for level in found[0].levels)
        assert (deployment["tier"], namespace["team"]) == ("front", "contract")
        assert found[0].replaced
        assert found[0].created is not None
        assert cluster.identities()[0].id == ground.api.get("/api/v1/namespaces/kube-system")["metadata"]["uid"]
        evidence = list(cluster.check([PodEvict(cluster), PodDelete(cluster), NodeCordon(cluster)]))
        assert [line.detail for line in evidence if not line.holds] == []


@pytest.mark.slow
def test_a_change_needs_the_uid_and_the_version_that_were_read(ground: Ground) -> None:
    ground.bound("web", ground.node())
    wait_until(lambda: ground.pods()[0].get("status", {}).get("phase") == "Running")
    add_label = [{"op": "add", "path": "/metadata/labels", "value": {"hit": "yes"}}]
    with ground.connected() as cluster:
        (found,) = cluster.find(POD)
        namesake = replace(found, id="00000000-0000-4000-8000-000000000000", facts={})
        for target in (namesake, replace(found, name="nothing", facts={})):
            assert cluster.read(target) is None
            for change in (cluster.evict, cluster.delete, lambda target: cluster.patch(target, add_label)):
                with pytest.raises(Gone):
                    change(target)
        assert cluster.find(POD) == [found]
        target = cluster.read(found)
        assert target is not None
        version = target.facts["resourceVersion"]
        cluster.patch(target, add_label)
        test_version = {"op": "test", "path": "/metadata/resourceVersion", "value": version}
        for change in (
            cluster.evict,
            lambda target: cluster.delete(target, version=version),
            lambda target: cluster.patch(target, [test_version]),
        ):
            with pytest.raises(Conflict):
                change(target)
        assert cluster.read(target) is not None


@pytest.mark.slow
def test_a_cordon_affects_every_pod_on_the_node_in_whatever_namespace(ground: Ground) -> None:
    name = ground.node()
    pod = ground.bound("web", name)
    wait_until(lambda: ground.pods()[0].get("status", {}).get("phase") == "Running")
    with ground.connected(namespaces=("somewhere-else",)) as cluster:
        (node,) = cluster.find(Selector("node", names=(name,)))
        affected = NodeCordon(cluster).blast_radius(Fault("node-cordon", node))
        assert affected is not None
        (found,) = [target for target in cluster.find(affected) if target.scope == ground.scope]
        assert (found.id, found.facts["phase"], found.facts["mirror"]) == (pod["metadata"]["uid"], "Running", False)
        assert found.levels[-1].kind == "Namespace"
        assert cluster.find(POD) == []


@pytest.mark.slow
def test_the_forecast_for_a_pod_is_what_its_eviction_then_answers(ground: Ground) -> None:
    def answers(workload: Workload) -> list[tuple[bool, bool]]:
        with Ground(ground.api, ground.place) as own, own.connected(floors=FLOORS) as cluster:
            deploy(own, workload)
            return [forecast_and_evict(cluster, ready=ready) for ready in (True, False)[: len(workload.evicted)]]

    with ThreadPoolExecutor(4) as pool:
        found = dict(zip(WORKLOADS, pool.map(answers, WORKLOADS.values()), strict=True))
    assert found == {name: [(goes, goes) for goes in workload.evicted] for name, workload in WORKLOADS.items()}


@pytest.mark.slow
def test_health_counts_ready_pods_and_sees_a_roll_out_that_is_stuck(ground: Ground) -> None:
    deploy(ground, Workload(3, evicted=(True, True)))
    with ground.connected() as cluster:
        unready = find_pod(cluster, ready=False)
        health = cluster.health(unready)
        assert (health.ready, health.wanted, len(health.up)) == (2, 3, 2)
        assert health.up == {target.id for target in cluster.find(POD)} - {unready.id}
        cluster.delete(unready)
        wait_until(lambda: is_at_rest(cluster.health(unready)))
        deployment = f"/apis/apps/v1/namespaces/{ground.scope}/deployments/web"
        for node_selector in ({"nowhere": "at-all"}, None):
            ground.api.patch(deployment, {"spec": {"template": {"spec": {"nodeSelector": node_selector}}}})
            wait_until(lambda expected=node_selector is None: is_at_rest(cluster.health(unready)) is expected)


def is_at_rest(health: Health) -> bool:
    return health.whole is True and not health.moving


def test_a_missing_permission_is_named_with_the_rule_to_add(
    real_ground: Ground, real_cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    real_ground.deploy("web", 1)
    kubeconfig = account(real_cluster, real_ground.scope, "reader", [rule("", "pods", "get list")], [])
    forget(real_cluster, real_ground.scope, "reader")  # its empty ClusterRole
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig))
    with real_ground.connected() as cluster:
        # a Role for one namespace is enough to find pods there; the labels of their owners stay unknown
        (target,) = cluster.find(POD)
        assert [level.labels for level in target.levels] == [None, None]
        with pytest.raises(Forbidden, match=r'resources: \["pods/eviction"\], verbs: \["create"\]'):
            cluster.evict(target)
        denied = [line.detail for line in cluster.check([PodEvict(cluster)]) if not line.holds]
        assert any(f"may not create pods/eviction in {real_ground.scope}: add to a Role" in line for line in denied)
        assert not any("may not list pods in" in line for line in denied)
    with real_ground.connected(namespaces=("*",)) as cluster, pytest.raises(Forbidden, match="add to a ClusterRole"):
        cluster.find(POD)
