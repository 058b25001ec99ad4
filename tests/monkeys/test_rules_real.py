"""On a real scheduler and API server, each command that `simian conform` prints makes its finding disappear."""

import json
from collections.abc import Iterator
from pathlib import Path
from uuid import uuid4

import pytest

from tests.faults.routes import definition
from tests.monkeys.objects import (
    HOST,
    PROBE,
    ZONE,
    Obj,
    app,
    autoscaler,
    budget,
    claim,
    job,
    manifest,
    mounting,
    pod,
    prestop,
    rollout_of,
    selector,
    service,
    volume,
    webhook,
    workload,
)
from tests.monkeys.real_namespace import Namespace, open_namespace
from tools.cluster import world
from tools.cluster.api import ApiSaidError
from tools.cluster.mesh import defined
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until
from tools.command import run_simian

TEMPLATES: dict[str, Obj] = {
    "readiness-probe": {"container": {"readinessProbe": None}},
    "liveness-probe": {"container": {"livenessProbe": PROBE}},
    "resource-requests": {"container": {"resources": {}}},
    "long-prestop": {"container": prestop("sleep", "5")},
    "dead-node": {"tolerations": [{"operator": "Exists", "effect": "NoExecute"}]},
}
"""For each rule, a pod template that breaks it."""


@pytest.fixture
def namespace(real_cluster: Cluster, tmp_path: Path) -> Iterator[Namespace]:
    with open_namespace(real_cluster, f"rules-{uuid4().hex[:6]}", tmp_path) as opened:
        yield opened


def fix(namespace: Namespace, broken: set[tuple[str, str]]) -> None:
    """Run the printed command of each finding, and check that none is left after the rollouts."""
    until("the findings", lambda: broken <= namespace.findings().keys())
    findings = namespace.findings()
    for key in sorted(broken):
        namespace.run(findings[key]["remedy"])
    namespace.settle()
    until("the findings to disappear", lambda: broken.isdisjoint(namespace.findings()))
    namespace.settle()  # a finding also disappears while pods are not ready
    assert broken & namespace.findings().keys() == set()


def test_template_patches(namespace: Namespace) -> None:
    namespace.deploy([obj for rule, spec in TEMPLATES.items() for obj in app(rule, **spec)])
    fix(namespace, {(rule, rule) for rule in TEMPLATES})


@pytest.mark.usefixtures("argo_rollouts")
def test_rollout_patches(namespace: Namespace) -> None:
    objects = [obj for rule, spec in TEMPLATES.items() for obj in app(rule, kind="Rollout", **spec)]
    namespace.deploy([*objects, *app("own", kind="Rollout"), *app("referenced", 0), rollout_of("referenced")], on=[1])
    fix(namespace, {("own", "one-node"), ("referenced", "one-node"), *((rule, rule) for rule in TEMPLATES)})


def test_budget_and_replica_commands(namespace: Namespace) -> None:
    namespace.deploy(
        [
            *map(workload, ("missing", "useless", "strict", "no-number", "overlap", "scaled", "gate")),
            budget("useless", minAvailable=0),
            budget("strict", minAvailable=2),
            budget("no-number", maxUnavailable=None),
            budget("overlap"),
            budget("overlap", "-too"),
            *map(autoscaler, ("scaled", "gate")),
            service("gate"),
            webhook("gate", namespace.name, objectSelector=selector("gated")),
        ]
    )
    name = namespace.cluster.pods(namespace.name, "app=no-number")[0]["metadata"]["name"]
    path = f"/api/v1/namespaces/{namespace.name}/pods/{name}/eviction?dryRun=All"
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
    until("the budget's status", lambda: ("no-number", "blocked-drain") in namespace.findings())
    with pytest.raises(ApiSaidError, match="429"):
        namespace.cluster.admin.create(path, eviction)

    blocked = {(name, "blocked-drain") for name in ("strict", "no-number", "overlap")}
    unprotected = {(name, "disruption-budget") for name in ("missing", "useless")}
    fix(namespace, {*blocked, *unprotected, ("scaled", "replicas"), ("gate", "blocking-webhook")})
    namespace.cluster.admin.create(path, eviction)


def may_evict(namespace: Namespace, name: str) -> bool:
    """Ask the API server, with a dry run."""
    path = f"/api/v1/namespaces/{namespace.name}/pods/{name}/eviction?dryRun=All"
    try:
        namespace.cluster.admin.create(
            path, {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        )
    except ApiSaidError as error:
        assert "429" in str(error)  # noqa: PT017 - any other error is a mistake in the test
        return False
    return True


def pod_names(namespace: Namespace, labels: str) -> list[str]:
    return [each["metadata"]["name"] for each in namespace.cluster.pods(namespace.name, labels)]


def test_budget_that_selects_a_job(namespace: Namespace) -> None:
    namespace.deploy(app("web"))
    name, _ = pod_names(namespace, "app=web")
    until("the budget's status", lambda: may_evict(namespace, name))
    namespace.deploy([job("archive", "web")])
    until("the budget to fail", lambda: not may_evict(namespace, name))

    finding = namespace.findings()["web", "blocked-drain"]
    assert "jobs.batch" in finding["detail"]
    denial = run_simian("inject", "pod-evict", f"pod/{name}", "--dry-run", cwd=namespace.folder).stdout
    assert finding["remedy"] in denial
    fix(namespace, {("web", "blocked-drain")})
    until("the eviction to be allowed", lambda: may_evict(namespace, name))


def test_budget_that_selects_a_daemonset(namespace: Namespace) -> None:
    namespace.deploy(app("web"))
    name, _ = pod_names(namespace, "app=web")
    until("the budget's status", lambda: may_evict(namespace, name))
    logs = job("logs", "web") | {"apiVersion": "apps/v1", "kind": "DaemonSet"}
    logs["spec"]["template"]["spec"]["restartPolicy"] = "Always"
    logs["spec"]["selector"] = {"matchLabels": {"app": "web"}}
    namespace.deploy([logs])
    until("the budget to fail", lambda: not may_evict(namespace, name))

    assert "daemonsets.apps" in namespace.findings()["web", "blocked-drain"]["detail"]


def test_unready_pods_that_block_a_drain(namespace: Namespace) -> None:
    namespace.deploy(app("web", 3))
    names = pod_names(namespace, "app=web")[:2]

    def make_unready(since: str) -> None:
        unready = {"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": since}]}
        for name in names:
            namespace.cluster.admin.patch(
                f"/api/v1/namespaces/{namespace.name}/pods/{name}/status", {"status": unready}
            )

    make_unready("2999-01-01T00:00:00Z")
    until("the budget to notice", lambda: not may_evict(namespace, names[0]))
    assert ("web", "blocked-drain") not in namespace.findings()

    make_unready("2020-01-01T00:00:00Z")
    finding = until("the finding", lambda: namespace.findings().get(("web", "blocked-drain")))
    namespace.run(finding["remedy"])
    assert may_evict(namespace, names[0])
    assert ("web", "blocked-drain") not in namespace.findings()


@pytest.mark.parametrize("replicas", [1, None])
def test_replicas_below_the_autoscalers_minimum(namespace: Namespace, replicas: int | None) -> None:
    file = namespace.folder / "web.json"
    items = [*app("web", replicas), autoscaler("web", minReplicas=3)]
    if replicas is None:
        del items[0]["spec"]["replicas"]
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    apply = f"kubectl apply -n {namespace.name} -f {file}"
    path = f"{namespace.path(items[0])}/web"

    namespace.run(apply)
    until("the autoscaler", lambda: namespace.cluster.admin.get(path)["spec"]["replicas"] == 3)
    generation = namespace.cluster.admin.get(path)["metadata"]["generation"]
    namespace.run(apply)
    was_scaled_down = namespace.cluster.admin.get(path)["metadata"]["generation"] > generation
    assert was_scaled_down is (replicas == 1)
    assert ("fixed-replicas" in namespace.conform("-f", str(file))) is was_scaled_down


def test_budget_with_both_numbers_is_invalid(namespace: Namespace) -> None:
    both = budget("web", minAvailable=1, maxUnavailable=1)
    with pytest.raises(ApiSaidError, match="422"):
        namespace.cluster.admin.create(namespace.path(both), both)


def test_deployment_installed_as_a_hook(namespace: Namespace) -> None:
    hooked = workload("web")
    hooked["metadata"]["annotations"] = {"helm.sh/hook": "post-install"}
    namespace.deploy([hooked])
    fix(namespace, {("web", "disruption-budget")})


def test_denial_says_how_to_resume_a_paused_deployment(namespace: Namespace) -> None:
    web = workload("web", 4)
    web["metadata"]["labels"] = {"simian-army/chaos": "enabled"}
    namespace.deploy([web])
    change = {"paused": True, "template": {"metadata": {"annotations": {"changed": "yes"}}}}
    namespace.cluster.admin.patch(f"{namespace.path(web)}/web", {"spec": change})

    def denial() -> str:
        return run_simian("inject", "pod-evict", f"{namespace.name}/web", "--dry-run", cwd=namespace.folder).stdout

    (command,) = [line.strip() for line in denial().splitlines() if "rollout resume" in line]
    namespace.run(command)
    namespace.settle()
    assert "paused" not in denial()


def test_old_pods_do_not_push_the_new_ones_together(namespace: Namespace) -> None:
    names = [f"web-{number}" for number in range(6)]
    namespace.deploy([workload(name) for name in names], on=[1])
    with namespace.cordoned(["node-3", "node-4"]):
        fix(namespace, {(name, "one-node") for name in names})


def test_other_placement_patches(namespace: Namespace) -> None:
    namespace.deploy([workload("members", kind="StatefulSet")], on=[1])
    namespace.deploy([workload("one-zone")], on=[1, 2])
    namespace.deploy(app("node-loss", 3), on=[1, 4])
    by_node = {"maxSkew": 1, "topologyKey": HOST, "whenUnsatisfiable": "ScheduleAnyway"}
    spread = [{**by_node, "labelSelector": selector("competing")}]
    namespace.deploy(app("competing", 4, topologySpreadConstraints=spread), on=[1, 2, 3, 4])
    namespace.deploy(app("zone-loss", 3), on=[1, 2, 3])
    with namespace.cordoned(["node-1", "node-2", "node-3"]):
        namespace.run(
            f"kubectl --context {namespace.cluster.context} -n {namespace.name} scale deploy zone-loss --replicas 4"
        )
        namespace.settle()
    assert "remedy" not in namespace.findings()["competing", "zone-loss"], "the scheduler would favour the nodes"
    fix(namespace, {("members", "one-node"), *((rule, rule) for rule in ("one-zone", "node-loss", "zone-loss"))})


def test_scaling_patch_satisfies_the_quorum(namespace: Namespace) -> None:
    config = namespace.folder / "simian.yaml"
    config.write_text(config.read_text().replace("{", '{"safety": {"quorum": {"keep": 2}}, ', 1))
    namespace.deploy([workload("web")])
    fix(namespace, {("web", "node-loss")})


def test_scaled_object_patch_satisfies_the_quorum(namespace: Namespace) -> None:
    """KEDA does not run here, so the test copies the minimum to the autoscaler, as KEDA would."""
    config = namespace.folder / "simian.yaml"
    config.write_text(config.read_text().replace("{", '{"safety": {"quorum": {"keep": 2, "hpa": false}}, ', 1))
    api = namespace.cluster.admin
    path = f"/apis/keda.sh/v1alpha1/namespaces/{namespace.name}/scaledobjects"
    with defined(api, [definition("keda.sh/v1alpha1", "ScaledObject", "scaledobjects")]):
        api.create(path, manifest("keda.sh/v1alpha1", "ScaledObject", "web", minReplicaCount=2))
        uid = api.get(f"{path}/web")["metadata"]["uid"]
        owned = autoscaler("web")
        owned["spec"]["minReplicas"] = 2
        owned["metadata"]["ownerReferences"] = [
            {"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "name": "web", "uid": uid}
        ]
        namespace.deploy([workload("web"), owned])
        namespace.run(until("the finding", lambda: namespace.findings().get(("web", "node-loss")))["remedy"])

        minimum = api.get(f"{path}/web")["spec"]["minReplicaCount"]
        autoscalers = f"/apis/autoscaling/v2/namespaces/{namespace.name}/horizontalpodautoscalers"
        api.patch(f"{autoscalers}/web", {"spec": {"minReplicas": minimum}})
        until("the new pods", lambda: len(namespace.cluster.pods(namespace.name)) == minimum)
        namespace.settle()
        assert ("web", "node-loss") not in namespace.findings()


def test_pods_that_cannot_move_get_advice_but_no_patch(namespace: Namespace) -> None:
    database = workload("db", kind="StatefulSet")
    database["spec"]["volumeClaimTemplates"] = [claim("data")]
    volumes = [*volume("data-db-0", ZONE, "a"), *volume("data-db-1", HOST, "node-2")]
    pinned = workload("pinned", nodeSelector={HOST: "node-1"})
    namespace.deploy([*volumes, database, pinned, workload("zonal", nodeSelector={ZONE: "a"})], on=[1, 2])
    findings = namespace.findings()
    assert "remedy" not in findings["db", "one-zone"] | findings["pinned", "one-node"]
    assert "data-db-1" in findings["db", "no-other-node"]["detail"]
    assert ("zonal", "one-zone") not in findings


def test_a_claim_that_two_nodes_use_is_not_exclusive(namespace: Namespace) -> None:
    volumes = [obj for name in ("apart", "together") for obj in volume(name, ZONE, "a")]
    namespace.deploy([*volumes, workload("together", volumes=mounting("together"))], on=[1])
    namespace.deploy([workload("apart", volumes=mounting("apart"))], on=[1, 2])
    findings = namespace.findings()
    assert ("together", "no-other-node") in findings
    assert ("apart", "no-other-node") not in findings


def test_limit_range_supplies_requests(namespace: Namespace) -> None:
    limits = [{"type": "Container", "max": {"cpu": "1"}, "min": {"memory": "1Mi"}}]
    namespace.deploy([manifest("v1", "LimitRange", "sizes", limits=limits), *app("web", container={"resources": {}})])
    container = namespace.cluster.pods(namespace.name)[0]["spec"]["containers"][0]
    assert container["resources"]["requests"].keys() == {"cpu", "memory"}
    assert ("web", "resource-requests") not in namespace.findings()


def test_first_matching_toleration_decides(namespace: Namespace) -> None:
    """The patch for ``dead-node`` relies on this. Kubernetes removes the real taint from a node that still reports."""
    taint = {"key": "example.invalid/dead", "effect": "NoExecute"}
    forever = {"operator": "Exists"}
    limited = {**taint, **forever, "tolerationSeconds": 1}
    cluster = namespace.cluster
    dead = world.node("dead", {}) | {"spec": {"taints": [taint]}}
    cluster.admin.create("/api/v1/nodes", dead)
    try:
        stays = pod("stays", nodeName="dead", tolerations=[forever, limited])
        leaves = pod("leaves", nodeName="dead", tolerations=[{**limited, "tolerationSeconds": 3}, forever])
        namespace.deploy([stays, leaves])
        until("the eviction", lambda: not cluster.pods(namespace.name, "app=leaves"))
        assert cluster.pods(namespace.name, "app=stays")
    finally:
        cluster.admin.delete(f"/api/v1/namespaces/{namespace.name}/pods/stays?gracePeriodSeconds=0")
        cluster.admin.delete("/api/v1/nodes/dead")
