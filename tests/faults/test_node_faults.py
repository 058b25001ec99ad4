"""node-cordon, node-drain and node-taint: which node fields they change, and which pods they evict."""

from dataclasses import replace
from typing import Any

import pytest

from simian_army.core.fault_options import FaultOptions
from simian_army.core.model import marks
from simian_army.core.model.entities import Fault, Json, Level, Selector, Target
from simian_army.core.model.reasons import Code
from simian_army.core.util.errors import Conflict, Refused
from simian_army.faults.kubernetes.common.evictions import evictable_pods
from simian_army.faults.kubernetes.node_taint import TAINT_KEY, NodeTaint
from tests.faults.fake_port import FakePort, pod

WEB = pod("web")
CART = pod("cart", "shop/Deployment/cart")


def node(*pods: Target, **spec: Any) -> FakePort:
    port = FakePort("node", spec=spec)
    port.pods = list(pods)
    return port


@pytest.mark.parametrize("removed", ["annotations", "labels"])
def test_half_a_mark_is_enough_to_uncordon_a_node(removed: str) -> None:
    port = node(podCIDR="10.0.0.0/24")
    kind, fault, mark = port.inject("node-cordon")
    with pytest.raises(Refused, match="already cordoned"):
        kind.inject(fault, mark)
    del port.obj["metadata"][removed]
    result = kind.revert(fault, mark)
    assert (result.holds, result.detail) == (True, "uncordoned, mark removed; verified")
    assert "unschedulable" not in port.obj["spec"]
    assert not marks.is_marked(port.obj)


def test_a_node_without_any_mark_is_left_cordoned_which_is_no_good_revert() -> None:
    port = node(podCIDR="10.0.0.0/24")
    kind, fault, mark = port.inject("node-cordon")
    port.obj["metadata"].update(labels={}, annotations={})
    result = kind.revert(fault, mark)
    assert (result.holds, port.obj["spec"]["unschedulable"]) == (False, True)
    assert result.code is Code.LOST_MARK
    port.obj["metadata"]["labels"][marks.LABEL] = "true"  # as the command does that `simian status` prints
    assert kind.revert(fault, mark).holds
    assert "unschedulable" not in port.obj["spec"]


@pytest.mark.parametrize("name", ["node-cordon", "node-taint"])
def test_what_only_a_fault_leaves_is_removed_even_without_a_mark(name: str) -> None:
    """Somebody gave the node back by hand, and did not see what autoscalers go by."""
    port = node()
    kind, fault, mark = port.inject(name)
    port.obj["metadata"]["labels"].clear()
    del port.obj["metadata"]["annotations"][marks.ANNOTATION]
    port.obj["spec"].clear()
    assert kind.revert(fault, mark).holds
    assert "annotations" not in port.obj["metadata"]


def test_the_plain_words_go_with_the_fault_even_if_somebody_gave_the_node_back_but_forgot_them() -> None:
    port = node()
    kind, fault, mark = port.inject("node-cordon")
    assert port.obj["metadata"]["annotations"][marks.ABOUT] == mark.about
    port.obj["metadata"].update(labels={}, annotations={marks.ABOUT: mark.about})
    port.obj["spec"].clear()
    assert kind.revert(fault, mark).holds
    assert "annotations" not in port.obj["metadata"]


def test_a_revert_that_is_repeated_leaves_the_next_fault_alone() -> None:
    port = node()
    kind, fault, mark = port.inject("node-taint")
    assert kind.revert(fault, mark).holds
    later = replace(mark, run="later")
    kind.inject(fault, later)
    assert kind.revert(fault, mark).holds
    assert kind.observe(fault).holds
    assert kind.revert(fault, later).holds
    assert not port.obj["spec"].get("taints")


@pytest.mark.parametrize("name", ["node-cordon", "node-taint"])
def test_autoscalers_keep_a_node_while_it_is_empty(name: str) -> None:
    theirs = "karpenter.sh/do-not-disrupt"
    ours = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
    port = FakePort("node", {"annotations": {theirs: "true"}}, spec={})
    kind, fault, mark = port.inject(name)
    assert port.obj["metadata"]["annotations"][ours] == "true"
    assert kind.revert(fault, mark).holds
    assert port.obj["metadata"]["annotations"] == {theirs: "true"}


# Draining


def test_the_node_is_cordoned_first_and_then_the_checked_pods_are_evicted() -> None:
    new = pod("new")
    port = node(WEB, CART, new)
    port.before_patch = [port.touch]
    with pytest.raises(Conflict):
        port.inject("node-drain", {"grace": 3}, [WEB, CART])
    assert port.acts == []
    kind, fault, mark = port.inject("node-drain", {"grace": 3}, [WEB, CART])
    assert port.acts == [("patch", "u1"), ("evict", ["web", "cart"], 3, mark.deadline)]
    assert port.pods == [new]
    assert kind.observe(fault).detail == "cordoned, marked; 2 of 2 pods evicted"
    del port.obj["spec"]["unschedulable"]
    assert not kind.observe(fault).holds


def test_a_drain_takes_effect_once_one_pod_has_left_or_if_there_is_none() -> None:
    port = node(WEB, CART)
    port.errors = {WEB.id: Refused("PodDisruptionBudget"), CART.id: Refused("PodDisruptionBudget")}
    kind, fault, _ = port.inject("node-drain", others=[WEB, CART])
    assert not kind.observe(fault).holds
    port.pods = [CART]
    result = kind.observe(fault)
    assert result.holds
    assert result.detail == "cordoned, marked; 1 of 2 pods evicted, 1 remaining: 1 of shop/Deployment/cart"
    kind, fault, _ = node().inject("node-drain")
    assert kind.observe(fault).holds


def test_pods_stay_that_would_come_back_at_once_or_never() -> None:
    operated = replace(pod("operated", "shop/Installation/calico"), levels=(Level("DaemonSet", "calico-node", None),))
    staying = [
        pod("daemon", "shop/DaemonSet/log-agent"),
        operated,
        pod("static", mirror=True),
        pod("done", phase="Succeeded"),
        pod("failed", phase="Failed"),
        pod("leaving", terminating=True),
        pod("without a controller", ""),
        pod("ours", labels={"app.kubernetes.io/name": "simian-army"}),
    ]
    assert evictable_pods([WEB, *staying]) == [WEB]


# Taints

TAINT = {"key": TAINT_KEY, "effect": "NoSchedule"}
NO_EXECUTE = {"effect": "NoExecute"}
OTHER = {"key": "gpu", "operator": "Exists"}
ANY = {"operator": "Exists"}
OURS = {"key": TAINT_KEY, "operator": "Exists", "effect": "NoExecute"}


def tolerant_pod(name: str, *tolerations: Json, group: str = "shop/Deployment/web", **facts: Any) -> Target:
    return pod(name, group, **{"spec.tolerations": list(tolerations) or None}, **facts)


def test_an_autoscaler_does_not_expect_our_taint_on_new_nodes() -> None:
    assert TAINT_KEY.startswith("status-taint.cluster-autoscaler.kubernetes.io/")
    for prefix in ("startup-taint", "ignore-taint"):
        key = f"{prefix}.cluster-autoscaler.kubernetes.io/game-day"
        NodeTaint.check_params(Fault("node-taint", WEB, {"key": key}))


def test_only_no_execute_stops_pods() -> None:
    port = node()
    kind = NodeTaint(port)
    faults = [Fault("node-taint", port.target(), {"effect": effect}) for effect in ("NoSchedule", "NoExecute", "?")]
    assert [FaultOptions.of(kind).stopped_by(fault) for fault in faults] == ["nobody", "blast_radius", "blast_radius"]
    on_node = Selector("pod", fields=(("spec.nodeName", "web"),), facts=("spec.tolerations",))
    assert kind.blast_radius(faults[0]) == on_node


@pytest.mark.parametrize("others", [[], [{"key": "gpu", "effect": "NoSchedule"}, {"key": "b", "effect": "NoExecute"}]])
def test_taints_of_others_stay(others: list[Json]) -> None:
    port = node(taints=[dict(taint) for taint in others])
    kind, fault, mark = port.inject("node-taint")
    taints = port.obj["spec"]["taints"]
    assert taints == [*others, TAINT]
    taints[-1]["timeAdded"] = "2026-01-01T00:00:00Z"  # as the API server adds
    assert kind.observe(fault).holds
    new = {"key": "new", "effect": "NoSchedule"}
    taints.insert(0, new)
    assert kind.revert(fault, mark).holds
    assert port.obj["spec"]["taints"] == [new, *others]


def test_a_taint_that_somebody_changed_is_kept() -> None:
    port = node()
    kind, fault, mark = port.inject("node-taint")
    port.obj["spec"]["taints"][0]["value"] = "changed"
    assert "another user or controller had already changed or removed" in kind.revert(fault, mark).detail
    assert port.obj["spec"]["taints"] == [{**TAINT, "value": "changed"}]


def test_no_execute_is_refused_if_a_pod_would_not_come_back() -> None:
    static = tolerant_pod("static", group="", mirror=True)
    tolerant = tolerant_pod("tolerant", ANY, group="")
    assert node().prepare("node-taint", NO_EXECUTE, [static, tolerant])
    with pytest.raises(Refused, match="pod shop/bare, which has no controller"):
        node().prepare("node-taint", NO_EXECUTE, [static, tolerant_pod("bare", group="")])


def test_no_execute_takes_effect_once_all_pods_that_do_not_tolerate_it_have_left() -> None:
    web = tolerant_pod("web")
    cart = tolerant_pod("cart", OTHER)
    logs = tolerant_pod("logs", ANY)
    port = node(web, cart, logs)
    kind, fault, _ = port.inject("node-taint", NO_EXECUTE, [web, cart, logs])
    result = kind.observe(fault)
    assert (result.holds, result.under_way) == (False, True)
    assert result.detail == "tainted, marked; 0 of 2 pods evicted, 2 remaining: 2 of shop/Deployment/web"
    port.pods = [replace(cart, facts={**cart.facts, "terminating": True}), logs]
    result = kind.observe(fault)
    assert (result.holds, result.detail) == (
        True,
        "tainted, marked; 2 of 3 pods evicted, 1 exempt because of a matching toleration",
    )

    finished = tolerant_pod("finished", phase="Succeeded")
    kind, fault, _ = node(finished, tolerant_pod("new")).inject("node-taint", NO_EXECUTE, [finished])
    assert kind.observe(fault).detail == "tainted, marked; no pods to evict"


@pytest.mark.parametrize(
    ("tolerations", "leaves_at_once", "leaves_some_time"),
    [
        ((OTHER,), True, True),
        ((ANY,), False, False),
        ((OURS,), False, False),
        (({**OURS, "tolerationSeconds": 300},), False, True),
        (({**OURS, "tolerationSeconds": 300}, ANY), False, True),
        (({**OURS, "effect": "NoSchedule"},), True, True),
        (({"key": TAINT_KEY, "value": "x"},), True, True),
    ],
    ids=str,
)
def test_which_pods_leave_is_decided_by_their_tolerations(
    tolerations: tuple[Json, ...], leaves_at_once: bool, leaves_some_time: bool
) -> None:
    logs = tolerant_pod("logs", *tolerations, group="shop/DaemonSet/logs")
    kind, fault, _ = node(logs).inject("node-taint", NO_EXECUTE, [logs])
    assert kind.observe(fault).holds is not leaves_at_once
    assert kind.affects_daemonset_pod(fault, logs) is leaves_some_time
