"""Whether a lost pod can come back, and which findings are noise, judged from manifests."""

import json
from pathlib import Path

import pytest

from tests.monkeys.objects import (
    CONTAINER,
    UNREACHABLE,
    Obj,
    app,
    budget,
    claim,
    manifest,
    mounting,
    pod,
    prestop,
    rollout_of,
    selector,
    service,
    webhook,
    workload,
)
from tools.command import run_simian

TCP = {"tcpSocket": {"port": 80}}
NO_REQUESTS: Obj = {"resources": {}}
ELSEWHERE = {"matchExpressions": [{"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["default"]}]}
LIMITED = {**UNREACHABLE, "tolerationSeconds": 0}
FOREVER = {"operator": "Exists"}


def write(folder: Path, objects: list[Obj]) -> str:
    (folder / "all.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    return str(folder / "all.yaml")


def conform(folder: Path, objects: list[Obj]) -> Obj:
    return dict(json.loads(run_simian("conform", "-f", write(folder, objects), "--json", cwd=folder).stdout))


def gate(replicas: int = 2, resource: str = "pods", **settings: object) -> list[Obj]:
    return [*app("web", replicas), webhook("web", "default", resource, **settings)]


def stopping(*command: str) -> list[Obj]:
    return app("web", container=prestop(*command), terminationGracePeriodSeconds=30)


def hook(obj: Obj) -> Obj:
    return {**obj, "metadata": {**obj["metadata"], "annotations": {"helm.sh/hook": "test"}}}


def limited(kind: str) -> list[Obj]:
    limits = [{"type": kind, "max": {"cpu": "1", "memory": "1Gi"}}]
    return [*app("web", container=NO_REQUESTS), manifest("v1", "LimitRange", "sizes", limits=limits)]


KEDA = manifest("keda.sh/v1alpha1", "ScaledObject", "web", scaleTargetRef={"name": "web"})
EXAMPLES: dict[str, tuple[list[Obj], str]] = {
    "webhook admits itself": (gate(), "error blocking-webhook"),
    "webhook schedules itself": (gate(resource="pods/binding"), "error blocking-webhook"),
    "webhook with one pod": (gate(1, namespaceSelector=ELSEWHERE), "warning replicas, error blocking-webhook"),
    "webhook for other namespaces": (gate(namespaceSelector=ELSEWHERE), ""),
    "webhook for other pods": (gate(objectSelector=selector("other")), ""),
    "webhook for other kinds": (gate(resource="services"), ""),
    "webhook fails open": (gate(failurePolicy="Ignore"), ""),
    "webhook with conditions": (gate(matchConditions=[{"name": "never", "expression": "false"}]), ""),
    "exclusive claim": ([*app("web", volumes=mounting("data")), claim("data")], "warning no-other-node"),
    "shared claim": ([*app("web", volumes=mounting("data")), claim("data", "ReadWriteMany")], ""),
    "bare pod": ([pod("web")], "warning bare-pod"),
    "one-off pod": ([pod("web", restartPolicy="Never")], ""),
    "Helm hooks": ([hook(pod("web")), hook(workload("web", 1))], ""),
    "long sleep": (stopping("/bin/sleep", "30"), "warning long-prestop"),
    "long script": (stopping("sh", "-ec", "sleep 1m && nginx -s quit"), "warning long-prestop"),
    "sleep action": (
        app("web", container={"lifecycle": {"preStop": {"sleep": {"seconds": 1}}}}),
        "warning long-prestop",
    ),
    "sleep before a loop": (stopping("sh", "-c", "sleep 30; while busy; do sleep 1; done"), "warning long-prestop"),
    "sleep after a message": (stopping("sh", "-c", "echo wait for clients; sleep 30; exit 0"), "warning long-prestop"),
    "sleep after a comment": (stopping("sh", "-c", "set -e\n# let clients leave\nsleep 30"), "warning long-prestop"),
    "sleep after a signal": (stopping("sh", "-c", "killall -INT pgbouncer && sleep 120"), ""),
    "sleep after a shutdown request": (stopping("sh", "-c", "sleep 5; echo quit | nc localhost 99; sleep 60"), ""),
    "sleep after an exit": (stopping("sh", "-c", "busy || { exit 0; }; sleep 60"), ""),
    "sleep in a sidecar": (
        app("web", initContainers=[{**CONTAINER, "name": "proxy", "restartPolicy": "Always", **prestop("sleep", "9")}]),
        "warning long-prestop",
    ),
    "short sleep": (stopping("sleep", "29"), ""),
    "conditional sleep": (stopping("sh", "-c", "if busy; then\nsleep 60\nfi"), ""),
    "tolerates forever": (app("web", tolerations=[FOREVER, LIMITED]), "warning dead-node"),
    "tolerates briefly": (app("web", tolerations=[LIMITED, FOREVER]), ""),
    "tolerates other effects": (app("web", tolerations=[{**FOREVER, "effect": "NoSchedule"}]), ""),
    "budget without a number": ([workload("web"), budget("web", maxUnavailable=None)], "warning blocked-drain"),
    "LimitRange for containers": (limited("Container"), ""),
    "LimitRange for pods": (limited("Pod"), "warning resource-requests"),
    "no replicas": (app("web", 0, container=NO_REQUESTS), ""),
    "idle under KEDA": ([*app("web", 0, container=NO_REQUESTS), KEDA], "warning resource-requests"),
    "TCP liveness": (app("web", container={"livenessProbe": TCP, "readinessProbe": TCP}), ""),
    "one pod without clients": ([workload("web", 1), service("other")], "info replicas"),
    "Rollout": (app("web", 1, "Rollout"), "warning replicas"),
    "workloadRef": ([workload("web", 0), rollout_of("web"), budget("web", minAvailable=2)], "warning blocked-drain"),
    "dangling workloadRef": ([rollout_of("web")], ""),
}


@pytest.mark.parametrize("name", EXAMPLES)
def test_findings(tmp_path: Path, name: str) -> None:
    objects, expected = EXAMPLES[name]
    findings = conform(tmp_path, objects)["findings"]
    assert ", ".join(f"{finding['severity']} {finding['rule']}" for finding in findings) == expected


@pytest.mark.parametrize(
    ("header", "is_same_check"), [("Cookie", True), ("user-agent", True), ("Host", False), ("X-Check", False)]
)
def test_only_some_headers_select_another_check(tmp_path: Path, header: str, *, is_same_check: bool) -> None:
    plain = {"httpGet": {"port": 80}}
    with_header = {"httpGet": {"port": 80, "httpHeaders": [{"name": header, "value": "liveness"}]}}
    findings = conform(tmp_path, app("web", container={"livenessProbe": with_header, "readinessProbe": plain}))
    assert [finding["rule"] for finding in findings["findings"]] == (["liveness-probe"] if is_same_check else [])


@pytest.mark.parametrize(
    ("source", "mode", "is_exclusive"),
    [
        ({"nfs": {"server": "files", "path": "/"}}, "ReadWriteOnce", False),
        ({"csi": {"driver": "efs.csi.aws.com", "volumeHandle": "a"}}, "ReadWriteOnce", False),
        ({"csi": {"driver": "efs.csi.aws.com", "volumeHandle": "a"}}, "ReadWriteOncePod", True),
        ({"csi": {"driver": "ebs.csi.aws.com", "volumeHandle": "a"}}, "ReadWriteOnce", True),
    ],
)
def test_several_nodes_can_mount_nfs(tmp_path: Path, source: Obj, mode: str, *, is_exclusive: bool) -> None:
    storage = manifest("v1", "PersistentVolume", "data", accessModes=[mode], **source)
    findings = conform(tmp_path, [*app("web", volumes=mounting("data")), claim("data", mode), storage])["findings"]
    assert [finding["rule"] for finding in findings] == (["no-other-node"] if is_exclusive else [])


def test_replicas_names_the_apis_that_would_stop(tmp_path: Path) -> None:
    spec = {"service": {"namespace": "default", "name": "web"}, "groupPriorityMinimum": 1, "versionPriority": 1}
    api = manifest("apiregistration.k8s.io/v1", "APIService", "v1.metrics", **spec)
    (finding,) = conform(tmp_path, [*gate(1, "services"), api])["findings"]
    assert "ValidatingWebhookConfiguration web or APIService v1.metrics" in finding["detail"]


def test_other_owners_are_named(tmp_path: Path) -> None:
    objects = [manifest("postgresql.cnpg.io/v1", "Cluster", "db", instances=1), service("db")]
    assert conform(tmp_path, objects)["unchecked"] == ["default/Cluster/db"]
    assert "Cluster default/db" in " ".join(run_simian("conform", "db", "-f", "all.yaml", cwd=tmp_path).stderr.split())


def test_malformed_rollout_is_an_error(tmp_path: Path) -> None:
    done = run_simian("conform", "-f", write(tmp_path, app("web", kind="Rollout", volumes="data")), cwd=tmp_path)
    assert done.returncode == 2
    assert "spec.template.spec.volumes" in done.stderr
