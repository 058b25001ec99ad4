"""Workload facts that come from other objects: disruption budgets, limits and pod placement."""

from typing import Any

import pytest
import structlog

from simian_army.core.model.entities import Selector
from simian_army.core.model.kubernetes.workload_facts import (
    AUTOSCALERS,
    BUDGET_STATUS,
    LIMITS,
    PLACEMENT,
    BudgetStatus,
    Placement,
    autoscalers_of,
    budget_status_of,
    limits_of,
    placement_of,
)
from simian_army.core.util.amounts import Amount
from tests.platforms.kubernetes.budgets import autoscaler, budget
from tests.platforms.kubernetes.stub import FakeApi, Obj, connected, meta, obj, shop
from tests.stub_server import serving

WEB = Selector("deployment", facts=(BUDGET_STATUS, LIMITS, PLACEMENT))


def node(name: str, zone: str = "", **spec: Any) -> Obj:
    return obj("v1", "Node", meta(name, labels={"topology.kubernetes.io/zone": zone}), spec=spec)


def shop_on(*nodes: str) -> list[Obj]:
    """The Deployment ``web`` with a ready pod on each of these nodes."""
    *others, replicaset = shop(pods=0, replicas=len(nodes))
    pods = shop(pods=len(nodes))[3:]
    return [*others, replicaset, *({**pod, "spec": {"nodeName": node}} for pod, node in zip(pods, nodes, strict=True))]


def test_the_placement_of_pods_and_the_nodes_and_zones_that_take_more() -> None:
    taint = {"key": "dedicated", "effect": "NoSchedule"}
    nodes = [node("a1", "a"), node("b1", "b"), node("b2", "b"), node("c1", "c", unschedulable=True), node("no-zone")]
    objects = [*nodes, node("d1", "d", taints=[taint]), *shop_on("a1", "a1", "no-zone")]
    with serving(FakeApi(objects)) as server, connected(server.url) as cluster:
        (web,) = cluster.find(WEB)
    by_node = {"a1": ["web-1-0", "web-1-1"], "no-zone": ["web-1-2"]}
    assert placement_of(web.facts) == Placement(by_node, {"a": by_node["a1"]}, other_nodes=2, other_zones=1)


def test_the_limits_are_those_of_the_quorum_guard() -> None:
    objects = [*shop_on("a1", "a1", "a1"), budget(spec={"minAvailable": 2}, expectedPods=3), autoscaler()]
    with (
        serving(FakeApi(objects)) as server,
        connected(server.url, floors=("pdb", "hpa"), keep=Amount.parse("50%")) as cluster,
    ):
        (web,) = cluster.find(WEB)
        limits = limits_of(web.facts)
        assert limits is not None
        assert limits.must_stay == 2
        assert tuple(limits.floors) == cluster.health(web, floors=True).floors
        assert budget_status_of(web.facts) == [BudgetStatus("web", 2, None, 1, 3, 3)]


def test_thousands_of_workloads_take_one_list_of_each_kind() -> None:
    objects = [found for number in range(30) for found in shop(scope=f"shop-{number}")]
    with serving(FakeApi(objects)) as server, connected(server.url, floors=("pdb", "hpa")) as cluster:
        assert len(cluster.find(WEB)) == 30
    kinds = ("nodes", "pods", "replicasets", "poddisruptionbudgets", "horizontalpodautoscalers")
    lists = [line.rpartition("/")[2] for line in server.lines() if line.endswith(kinds)]
    assert sorted(lists) == sorted(kinds)


@pytest.mark.parametrize(
    ("path", "missing"),
    [
        ("/api/v1/nodes", {PLACEMENT}),
        ("/api/v1/namespaces/shop/pods", {PLACEMENT, LIMITS}),
        ("/apis/policy/v1/namespaces/shop/poddisruptionbudgets", {BUDGET_STATUS, LIMITS}),
        ("/apis/autoscaling/v2/namespaces/shop/horizontalpodautoscalers", {LIMITS}),
    ],
)
def test_what_may_not_be_listed_is_unknown(path: str, missing: set[str]) -> None:
    api = FakeApi(shop(), {path})
    with serving(api) as server, connected(server.url, floors=("pdb", "hpa"), namespaces=("shop",)) as cluster:
        with structlog.testing.capture_logs() as logs:
            (web,) = cluster.find(WEB)
    assert {name for name, fact in web.facts.items() if fact is None} == missing
    assert ["list" in line["reason"] for line in logs if line["event"] == "unreadable"] == [True]


def test_autoscalers_that_limit_no_fault_may_be_unreadable() -> None:
    api = FakeApi(shop(), {"/apis/autoscaling/v2/namespaces/shop/horizontalpodautoscalers"})
    search = Selector("deployment", facts=(LIMITS, AUTOSCALERS))
    with serving(api) as server, connected(server.url, floors=("pdb",), namespaces=("shop",)) as cluster:
        (web,) = cluster.find(search)
    assert autoscalers_of(web.facts) is None
    assert limits_of(web.facts) is not None
