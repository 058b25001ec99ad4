"""Suggested commands never harm their workload. If a command might, the finding gives only advice."""

import json
import shlex
from random import Random
from typing import Any

import msgspec
import pytest

from simian_army import Finding, Target
from simian_army.core.model.kubernetes.workload_facts import Autoscaler, BudgetStatus, Limits, Placement, ServedBy
from simian_army.monkeys.conformity import ConformityMonkey

CONTAINERS = "spec.template.spec.containers"


def find(rule: str, kind: str = "deployment", **facts: Any) -> Finding:
    """Return what a rule finds at a workload with these facts."""
    found = msgspec.to_builtins(facts)
    target = Target("kubernetes", kind, "u", "db", "shop", "shop/Deployment/db", None, {}, (), found)
    (finding,) = ConformityMonkey([rule]).propose([target], Random("0"))
    return finding


def change(finding: Finding) -> Any:
    """Return the object that the command names, and what it merges into it."""
    words = shlex.split(finding.remedy)
    return words[2:4], json.loads(words[-1])


@pytest.mark.parametrize("kind", ["deployment", "statefulset"])
def test_nothing_that_may_have_to_be_alone_gets_a_second_pod(kind: str) -> None:
    finding = find("replicas", kind, replicas=1, autoscalers=[])
    assert finding.remedy == ""
    assert "set spec.replicas: 2 or more. If the workload cannot run multiple replicas" in finding.detail
    assert (
        "from this rule with the annotation simian-army/exempt.replicas: 'REASON, until YYYY-MM-DD'" in finding.detail
    )


def test_an_autoscaler_is_told_how_many_pods_it_must_keep() -> None:
    by_hpa = Autoscaler("HorizontalPodAutoscaler", "db", "spec.minReplicas", 1, 5)
    by_keda = Autoscaler("ScaledObject", "queue", "spec.minReplicaCount", 2, 5)
    assert change(find("replicas", replicas=3, autoscalers=[by_hpa])) == (
        ["horizontalpodautoscaler", "db"],
        {"spec": {"minReplicas": 2}},
    )
    loss: dict[str, Any] = {"placement": Placement({"a": ["db-1"], "b": ["db-2"]}, {}, 0, 0), "limits": Limits(2, [])}
    assert change(find("node-loss", replicas=2, autoscalers=[by_keda], **loss)) == (
        ["scaledobject", "queue"],
        {"spec": {"minReplicaCount": 4}},
    )
    never_more = msgspec.structs.replace(by_hpa, most=1)
    assert find("replicas", replicas=1, autoscalers=[never_more]).remedy == ""


def test_what_may_run_only_when_there_is_work_is_not_kept_running() -> None:
    finding = find("replicas", replicas=1, autoscalers=[Autoscaler("ScaledObject", "db", "spec.minReplicaCount", 1, 5)])
    assert finding.remedy == ""
    assert "in ScaledObject db, unless the workload is meant to scale to zero" in finding.detail


def test_the_loss_of_a_node_is_survived_with_more_pods_only_if_they_are_interchangeable() -> None:
    facts: dict[str, Any] = {
        "placement": Placement({"a": ["db-1"], "b": ["db-2"]}, {}, 0, 0),
        "limits": Limits(2, []),
        "replicas": 2,
        "spec.selector": {},
    }
    assert change(find("node-loss", **facts, autoscalers=[])) == (["deployment", "db"], {"spec": {"replicas": 4}})
    assert find("node-loss", "statefulset", **facts, autoscalers=[]).remedy == ""
    scaler = Autoscaler("HorizontalPodAutoscaler", "db", "spec.minReplicas", 2, 5)
    assert change(find("node-loss", **facts, autoscalers=[scaler]))[1] == {"spec": {"minReplicas": 4}}


@pytest.mark.parametrize(
    ("ports", "services", "port"),
    [
        ([{"containerPort": 8125, "protocol": "UDP"}], [(8125, "UDP")], None),
        ([{"containerPort": 8125, "protocol": "UDP"}, {"containerPort": 80}], [(8125, "UDP"), (80, "TCP")], 80),
        ([{"containerPort": 9000}, {"containerPort": 80, "name": "http"}], [("http", "TCP")], "http"),
        ([], [(80, "TCP")], None),
        ([{"containerPort": 80}], None, None),
    ],
)
def test_a_probe_asks_a_port_with_tcp_to_which_requests_go(ports: Any, services: Any, port: int | str | None) -> None:
    served_by = services and [ServedBy("db", services)]
    finding = find("readiness-probe", replicas=2, services=served_by, **{CONTAINERS: [{"name": "db", "ports": ports}]})
    if port is None:
        assert finding.remedy == "kubectl edit deployment db -n shop"
    else:
        probe = {"name": "db", "readinessProbe": {"tcpSocket": {"port": port}}}
        assert change(finding)[1] == {"spec": {"template": {"spec": {"containers": [probe]}}}}


@pytest.mark.parametrize(("publish_unready", "severity"), [([True], "info"), ([True, False], "error")])
def test_missing_probe_is_info_if_every_service_publishes_unready_pods(publish_unready, severity) -> None:
    services = [ServedBy("db", [(80, "TCP")], publishes) for publishes in publish_unready]
    containers = [{"name": "db", "ports": [{"containerPort": 80}]}]
    assert find("readiness-probe", replicas=2, services=services, **{CONTAINERS: containers}).severity == severity


def test_a_sidecar_that_serves_nobody_needs_no_probe() -> None:
    probe = {"tcpSocket": {"port": 80}}
    containers = [{"name": "db", "ports": [{"containerPort": 80}], "readinessProbe": probe}, {"name": "log"}]
    with pytest.raises(ValueError, match="not enough values"):
        find("readiness-probe", services=[ServedBy("db", [(80, "TCP")])], **{CONTAINERS: containers})


@pytest.mark.parametrize(
    ("facts", "words"),
    [
        ({"replicas": 1, "at_once": 0}, "; this change replaces the workload's only pod, so plan for downtime"),
        (
            {"replicas": 3, "at_once": 3},
            "; this change replaces all of the workload's pods at the same time, so plan for downtime",
        ),
        ({"replicas": 3, "at_once": 1}, ""),
    ],
)
def test_pods_are_replaced_only_if_others_stay(facts: dict[str, int], words: str) -> None:
    probe = {"httpGet": {"port": 80}}
    same = [{"name": "db", "readinessProbe": probe, "livenessProbe": probe}]
    finding = find("liveness-probe", **facts, **{CONTAINERS: same})
    assert finding.detail.endswith(words)
    assert bool(finding.remedy) is not bool(words)


def test_requests_are_left_to_the_owner_and_written_once_pods_have_probes() -> None:
    def find_with(container: dict[str, Any], replicas: int = 3) -> Finding:
        return find("resource-requests", replicas=replicas, at_once=1, **{CONTAINERS: [{"name": "db", **container}]})

    assert find_with({}, replicas=1).detail.endswith("replaces the workload's only pod, so plan for downtime")

    without_probe = find_with({})
    assert without_probe.remedy == ""
    assert without_probe.detail.endswith(
        "; this change replaces the workload's pods, so add readiness probes first to avoid downtime"
    )

    added = {"name": "db", "resources": {"requests": {"cpu": "CPU", "memory": "MEMORY"}}}
    spec = change(find_with({"readinessProbe": {"tcpSocket": {"port": 80}}}))[1]["spec"]["template"]["spec"]
    assert spec == {"containers": [added]}


def test_probes_at_a_named_port_and_at_its_number_are_the_same() -> None:
    container = {
        "name": "db",
        "ports": [{"name": "http", "containerPort": 80}],
        "readinessProbe": {"httpGet": {"path": "/", "port": "http"}},
        "livenessProbe": {"httpGet": {"path": "/", "port": 80}},
    }
    assert "in container db" in find("liveness-probe", **{CONTAINERS: [container]}).detail


def test_a_budget_may_keep_the_only_pod_of_a_workload() -> None:
    def remedy(pods: int) -> str:
        budget = BudgetStatus("db", pods, None, 0, pods, pods)
        return find("blocked-drain", replicas=pods, budget_status=[budget]).remedy

    assert remedy(1) == ""
    assert "maxUnavailable" in remedy(2)
