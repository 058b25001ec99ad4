"""Which nodes a required topology spread rules out. `test_real_spreads.py` compares the rule with the scheduler."""

import pytest

from simian_army.core.model.kubernetes.capacity import DEMAND, NodeLoad, PodDemand
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.objects.nodes import Node
from simian_army.platforms.kubernetes.workloads.spreads import find_excess_pods
from tests.safety.scenes import pod

SPREAD = {"topologyKey": "zone", "maxSkew": 1, "labelSelector": {"matchLabels": {"app": "web"}}}
BUSY_NODE = Node("a", {"zone": "a", "pool": "web"}, (), unschedulable=False)
EMPTY = Node("b", {"zone": "b", "pool": "web"}, (), unschedulable=False)
TAINTED = replace(EMPTY, taints=[{"key": "gpu", "effect": "NoSchedule"}])
UNSELECTED = replace(EMPTY, labels={"zone": "b"})
UNLABELLED = replace(EMPTY, labels={"pool": "web"})


def web(name, spread, priority=1000):
    demand = PodDemand(priority, {}, {"nodeSelector": {"pool": "web"}}, has_claims=False, spreads=[spread])
    return replace(pod(name), id=name, labels={"app": "web"}, facts={DEMAND: demand})


def excess(other_node, settings, priorities=(1000,)):
    """Place a pod, given one node with pods of these priorities, and another without any."""
    spread = SPREAD | settings
    running = [web(f"priority-{priority}", spread, priority) for priority in priorities]
    loads = {"a": NodeLoad({}, running), "b": NodeLoad({}, [])}
    return find_excess_pods(web("new", spread), spread, [BUSY_NODE, other_node], loads, gone=set())


@pytest.mark.parametrize(
    ("other_node", "settings", "ruled_out"),
    [
        (EMPTY, {}, {"a"}),
        (EMPTY, {"maxSkew": 2}, set()),
        (EMPTY, {"labelSelector": {}}, set()),
        (TAINTED, {}, {"a"}),
        (TAINTED, {"nodeTaintsPolicy": "Honor"}, set()),
        (UNSELECTED, {}, set()),
        (UNSELECTED, {"nodeAffinityPolicy": "Ignore"}, {"a"}),
        (UNLABELLED, {}, set()),
        (UNLABELLED, {"minDomains": 2}, {"a"}),
    ],
)
def test_domain_is_compared_with_the_emptiest_that_counts(other_node, settings, ruled_out):
    assert excess(other_node, settings).keys() == ruled_out


def test_preempting_a_matching_pod_can_restore_the_spread():
    assert excess(EMPTY, {"maxSkew": 2}, priorities=(1000, 0)) == {"a": {"priority-0"}}
