"""Faults that create an object next to the target pod: a NetworkPolicy, or a pod that consumes node resources."""

import copy
from typing import Any
from unittest.mock import Mock

import pytest

from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Json, Selector
from simian_army.core.model.marks import created_object_name
from simian_army.core.util.errors import Conflict, Forbidden, Refused, Unknown
from simian_army.faults.kubernetes.hogs import CpuHog
from simian_army.faults.kubernetes.network_partition.isolation import observe_enforcement
from simian_army.faults.kubernetes.network_partition.network_partition import LABEL, NetworkPartition
from simian_army.testing import FaultHarness, KubernetesWorld
from tests.faults.fake_port import FakePort


def daemonset(name: str, nodes: int = 2, ready: int = 2) -> dict[str, Any]:
    status = {"desiredNumberScheduled": nodes, "numberReady": ready}
    return {"metadata": {"name": name, "namespace": "kube-system"}, "status": status}


@pytest.fixture
def pod() -> FakePort:
    """A pod on the node n1, and a network plugin that enforces policies."""
    return FakePort(
        "pod", {"labels": {"app": "web"}}, {"daemonset": [daemonset("calico-node")]}, spec={"nodeName": "n1"}
    )


# Network partitions


def test_the_policy_selects_the_pod_by_a_label_and_is_created_first(pod: FakePort) -> None:
    pod.inject("network-partition")
    (policy,) = pod.nearby["networkpolicy"]
    name = policy["metadata"]["name"]
    types = {"policyTypes": ["Ingress", "Egress"], "ingress": [], "egress": []}
    assert policy["spec"] == {"podSelector": {"matchLabels": {LABEL: name}}, **types}
    assert pod.obj["metadata"]["labels"][LABEL] == name
    assert pod.acts == [("create", name), ("patch", "u1")]


def other_pods(key: str, value: str) -> Json:
    expression = {"key": key, "operator": "NotIn", "values": [value]}
    return {"namespaceSelector": {}, "podSelector": {"matchExpressions": [expression]}}


PEERS = {"direction": "ingress", "peers": {"app": "cart", "tier": "db"}}
NETWORKS = {"direction": "egress", "cidrs": ["10.1.0.0/16"]}
OTHER_NETWORKS = [{"ipBlock": {"cidr": "0.0.0.0/0", "except": ["10.1.0.0/16"]}}, {"ipBlock": {"cidr": "::/0"}}]


@pytest.mark.parametrize(
    ("params", "allowed"),
    [
        (PEERS, {"ingress": [{"from": [other_pods("app", "cart"), other_pods("tier", "db")]}]}),
        (NETWORKS, {"egress": [{"to": OTHER_NETWORKS}]}),
    ],
)
def test_peers_and_networks_are_cut_off_by_allowing_all_others(pod: FakePort, params: Json, allowed: Json) -> None:
    pod.inject("network-partition", params)
    spec = pod.nearby["networkpolicy"][0]["spec"]
    assert {key: spec[key] for key in ("ingress", "egress") if key in spec} == allowed


def test_policies_for_other_pods_or_the_other_direction_do_not_matter(pod: FakePort) -> None:
    for app, directions in (("cart", ["Ingress", "Egress"]), ("web", ["Ingress"])):
        spec = {"podSelector": {"matchLabels": {"app": app}}, "policyTypes": directions}
        pod.nearby["networkpolicy"].append({"metadata": {"name": app}, "spec": spec})
    assert pod.prepare("network-partition", {"direction": "egress"})


@pytest.mark.parametrize("half", ["label", "policy"])
def test_a_label_or_a_policy_alone_has_no_effect(pod: FakePort, half: str) -> None:
    kind, fault, mark = pod.inject("network-partition")
    assert kind.observe(fault).holds
    if half == "label":
        pod.nearby["networkpolicy"].clear()
    else:
        del pod.obj["metadata"]["labels"][LABEL]
    assert not kind.observe(fault).holds
    assert kind.revert(fault, mark).holds
    assert pod.nearby["networkpolicy"] == []


def test_the_policy_is_deleted_again_if_the_pod_cannot_be_labelled(pod: FakePort) -> None:
    kind, fault, mark = pod.prepare("network-partition")
    pod.before_patch = [pod.touch]
    with pytest.raises(Conflict):
        kind.inject(fault, mark)
    assert pod.nearby["networkpolicy"] == []
    pod.before_patch = [pod.touch]
    pod.errors["delete"] = Forbidden("may not delete")
    with pytest.raises(Unknown, match="could not be deleted: may not delete"):
        kind.inject(fault, mark)
    pod.nearby["networkpolicy"][0]["metadata"].update(labels={}, annotations={})
    assert "networkpolicy deleted" in kind.revert(fault, mark).detail, "its owner is the pod, so it is ours"


@pytest.mark.parametrize(
    ("daemonsets", "enforcer", "holds", "detail"),
    [
        ([daemonset("calico-node")], "", True, "kube-system/calico-node is ready on 2 of 2 nodes"),
        ([daemonset("calico-node", ready=1)], "", False, "yet: kube-system/calico-node is ready on 1 of 2 nodes"),
        ([daemonset("calico-node", nodes=0, ready=0)], "", False, "could not detect a network plugin"),
        ([daemonset("ours")], "kube-system/ours", True, "kube-system/ours is ready"),
        ([daemonset("calico-node")], "kube-system/ours", False, "could not detect a network plugin"),
    ],
)
def test_a_policy_has_an_effect_if_a_network_plugin_is_ready_on_all_its_nodes(
    daemonsets: list[Any], enforcer: str, holds: bool, detail: str
) -> None:
    result = observe_enforcement(FakePort("pod", {}, {"daemonset": daemonsets}), enforcer)
    assert result.holds is holds and detail in result.detail


def test_a_network_plugin_that_may_not_be_read_is_unknown(pod: FakePort, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pod, "list_namespace", Mock(side_effect=Forbidden("is not allowed to list daemonsets")))
    assert "could not detect a network plugin" in observe_enforcement(pod, "").detail


# Hogs


def test_a_hog_is_limited_ends_by_itself_and_fits_a_restricted_namespace(pod: FakePort) -> None:
    kind, fault, _ = pod.inject("memory-hog", {"megabytes": 100, "image": "ours:1"})
    spec = pod.nearby["pod"][0]["spec"]
    assert (spec["nodeName"], spec["activeDeadlineSeconds"], spec["restartPolicy"]) == ("n1", 305, "Never")
    assert spec["securityContext"]["runAsNonRoot"] and not spec["automountServiceAccountToken"]
    (container,) = spec["containers"]
    assert container["image"] == "ours:1"
    limits = {"cpu": "100m", "memory": "132Mi"}
    assert container["resources"] == {"limits": limits, "requests": limits}
    write, then, _ = container["command"][-1].split(" && ")
    assert (write, then) == ("dd if=/dev/zero of=/hog/held bs=1048576 count=100", ": > /hog/full")
    assert container["readinessProbe"]["exec"]["command"][-1] == "[ -f /hog/full ]"
    assert spec["volumes"][0]["emptyDir"] == {"medium": "Memory", "sizeLimit": "101Mi"}
    assert kind.blast_radius(fault) == Selector("pod", fields=(("spec.nodeName", "n1"),))
    with pytest.raises(Refused, match="already exists"):
        pod.prepare("memory-hog")


def test_cpu_hog_runs_a_loop_for_each_core_and_stops_nobody(pod: FakePort) -> None:
    kind, _, _ = pod.inject("cpu-hog", {"millicores": 1500})
    (container,) = pod.nearby["pod"][0]["spec"]["containers"]
    assert container["resources"]["limits"]["cpu"] == "1500m"
    assert container["command"][-1].count("while") == 2
    assert FaultOptions.of(kind).unavailable == "nobody"


@pytest.mark.parametrize(("megabytes", "cpu"), [(4096, "409m"), (100_000, "1000m")])
def test_memory_hog_has_the_cpu_to_write_its_memory_in_time(pod: FakePort, megabytes: int, cpu: str) -> None:
    pod.inject("memory-hog", {"megabytes": megabytes})
    assert pod.nearby["pod"][0]["spec"]["containers"][0]["resources"]["requests"]["cpu"] == cpu


@pytest.mark.parametrize(
    ("phase", "ready", "holds", "under_way"),
    [("Pending", "False", False, True), ("Running", "True", True, False), ("Failed", "True", False, False)],
)
def test_a_hog_takes_effect_once_its_pod_is_ready(
    pod: FakePort, phase: str, ready: str, holds: bool, under_way: bool
) -> None:
    kind, fault, _ = pod.inject("memory-hog")
    conditions = [{"type": "Ready", "status": ready}]
    pod.nearby["pod"][0]["status"] = {"phase": phase, "conditions": conditions, "reason": "OutOfcpu"}
    result = kind.observe(fault)
    assert (result.holds, result.under_way, "OutOfcpu" in result.detail) == (holds, under_way, True)


# Any tenant may copy such an object with its mark


@pytest.mark.parametrize(("fault_kind", "created_kind"), [(CpuHog, "Pod"), (NetworkPartition, "NetworkPolicy")])
def test_the_fault_is_found_by_the_object_that_it_created_and_not_by_a_copy(fault_kind: Any, created_kind: str) -> None:
    world = KubernetesWorld()
    try:
        harness = FaultHarness(fault_kind, world)
        fault, mark = harness.struck()
        name = created_object_name(fault)
        (created,) = [obj for obj in world._server.objects(created_kind, "shop") if obj["metadata"]["name"] == name]
        metadata = {key: created["metadata"][key] for key in ("namespace", "labels", "annotations")}
        world._server.apply({**copy.deepcopy(created), "metadata": {**metadata, "name": "copy"}})
        world.strip(fault.target)
        found = {target.name: genuine and genuine.mac for target, genuine in world.found(["networkpolicy"])}
        assert found == {fault.target.name: mark.mac, "copy": None}
        pods = world.port().find(Selector("pod", ("shop",)))
        assert [pod.name for pod in pods if pod.facts.get("made")] == [name] * (created_kind == "Pod")
        assert harness.revert(fault, mark).holds
    finally:
        world.close()
