"""Which nodes can run a workload's pods, according to the scheduler's rules."""

from collections import Counter
from typing import Any

import pytest

from simian_army.platforms.kubernetes.objects.nodes import Node, NodeNeeds, Nodes

ZONE = "topology.kubernetes.io/zone"
GPU = Node("gpu-1", {"pool": "gpu", "cores": "16", ZONE: "b"}, [], unschedulable=False)
TAINT = {"key": "gpu", "value": "yes", "effect": "NoSchedule"}


def required(*terms: dict[str, Any]) -> dict[str, Any]:
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": list(terms)}}
    return {"affinity": {"nodeAffinity": required}}


def expression(key: str, operator: str, *values: str) -> dict[str, Any]:
    return {"matchExpressions": [{"key": key, "operator": operator, "values": list(values)}]}


@pytest.mark.parametrize(
    ("spec", "allowed"),
    [
        ({}, True),
        ({"nodeSelector": {"pool": "gpu"}}, True),
        ({"nodeSelector": {"pool": "web"}}, False),
        (required(expression("pool", "In", "web", "gpu")), True),
        (required(expression("pool", "NotIn", "gpu")), False),
        (required(expression("pool", "NotIn", "gpu"), expression("cores", "Gt", "8")), True),
        (required(expression("cores", "Lt", "8")), False),
        (required(expression("cores", "Gt")), False),
        (required({"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["gpu-1"]}]}), True),
        (required({}), False),
        (required(), False),
        ({"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}, False),
        ({"volumes": [{"name": "data", "emptyDir": {}}]}, True),
    ],
)
def test_labels_and_volumes_decide(spec: dict[str, Any], allowed: bool) -> None:
    assert NodeNeeds.of({"spec": {"template": {"spec": spec}}}).allow(GPU, ["a"]) is allowed


def test_volumes_of_each_pod_keep_it_in_its_zone() -> None:
    needs = NodeNeeds.of({"spec": {"volumeClaimTemplates": [{}], "template": {"spec": {}}}})
    assert (needs.allow(GPU, ["a"]), needs.allow(GPU, ["a", "b"])) == (False, True)


def test_taints_must_be_tolerated() -> None:
    tainted = Node("gpu-1", {}, [TAINT], unschedulable=False)
    tolerating = NodeNeeds.of({"spec": {"template": {"spec": {"tolerations": [{"key": "gpu", "operator": "Exists"}]}}}})
    assert (NodeNeeds().allow(tainted, ()), tolerating.allow(tainted, ())) == (False, True)
    assert not NodeNeeds().allow(Node("a", {}, [], unschedulable=True), ())


def test_thousands_of_workloads_with_the_same_needs_check_each_node_once() -> None:
    checked = Counter[str]()

    class Labels(dict[str, str]):
        def items(self) -> Any:
            checked[self["name"]] += 1
            return super().items()

    nodes = Nodes.of([Node(name, Labels(name=name, pool="web"), [], unschedulable=False) for name in "ab"])
    workload = {"spec": {"template": {"spec": {"nodeSelector": {"pool": "web"}}}}}
    for _ in range(1000):
        assert nodes.open_to(NodeNeeds.of(workload), ())[0] == {"a", "b"}
    assert checked == {"a": 1, "b": 1}
