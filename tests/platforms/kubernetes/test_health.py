"""A workload's health shows whether it has enough ready pods, and whether it is rolling out or scaling."""

from typing import Any

import pytest

from simian_army.core.model.entities import Target
from simian_army.platforms.kubernetes.workloads.health import motion
from tests.platforms.kubernetes.stub import FakeApi, Obj, connected, meta, namespace, obj, pod, ready, shop, status
from tests.stub_server import serving

PODS = "/api/v1/namespaces/shop/pods"


def pod_of(group: str) -> Target:
    """A pod of the group; it need not exist any more."""
    return Target("kubernetes", "pod", "uid", "pod", "shop", group, None, {})


WEB = pod_of("shop/Deployment/web")


def test_only_the_workloads_own_ready_pods_count() -> None:
    for ready_pods in (2, 3):
        objects = shop(ready_pods, replicas=3)
        replicaset = objects[2]
        other = obj("apps/v1", "ReplicaSet", meta("other-1", "shop"))
        leaving = pod("leaving", "shop", replicaset, deletionTimestamp="2026-01-02T03:04:05Z")
        uncounted = [ready(pod("unready", "shop", replicaset), "False"), ready(leaving), ready(pod("a", "shop", other))]
        with serving(FakeApi([*objects, other, *uncounted])) as server, connected(server.url) as cluster:
            health = cluster.health(WEB)
            assert (health.whole, health.ready, health.wanted) == (ready_pods == 3, ready_pods, 3)
            lists = [request.query["labelSelector"] for request in server.requests if request.path == PODS]
            assert lists == ["app=web"]


def test_a_daemonset_wants_as_many_pods_as_it_has_nodes() -> None:
    spec = {"selector": {"matchLabels": {"app": "logs"}}}
    logs = obj("apps/v1", "DaemonSet", meta("logs", "shop"), spec=spec, status={"desiredNumberScheduled": 1})
    with serving(FakeApi([logs, ready(pod("logs-a", "shop", logs))])) as server, connected(server.url) as cluster:
        assert cluster.health(pod_of("shop/DaemonSet/logs")).whole is True


def test_health_is_unknown_where_no_number_of_pods_is_known() -> None:
    bad_selector = {"matchExpressions": [{"key": "app", "operator": "Like"}]}
    for objects, group, words in (
        ([], "", ""),
        ([], "shop/Rollout/web", ""),
        ([], "shop/Job/once", ""),
        ([], "shop/Deployment/gone", ""),
        (shop(3, replicas=None), str(WEB.group), ""),
        (shop(3, selector=bad_selector), str(WEB.group), '"Like" is not a valid label selector'),
    ):
        with serving(FakeApi(objects)) as server, connected(server.url) as cluster:
            health = cluster.health(pod_of(group))
            assert health.whole is None
            assert health.detail.startswith("health unknown") and words in health.detail


def condition(kind: str, status: str = "True") -> Obj:
    return {"type": kind, "status": status, "message": "it took too long"}


@pytest.mark.parametrize(
    ("status", "whole", "words"),
    [
        ({"startTime": "2026-01-01T00:00:00Z", "active": 1, "ready": 1}, True, "is running: 1 pods are ready"),
        ({"startTime": "2026-01-01T00:00:00Z", "active": 1}, False, "is not running"),
        ({"conditions": [condition("Suspended")]}, False, "is not running"),
        ({"conditions": [condition("Suspended", "False"), condition("Complete")]}, True, "is done"),
        ({"conditions": [condition("Failed")]}, False, "failed: it took too long"),
        ({}, None, "has not started"),
        (None, None, "is gone"),
    ],
)
def test_a_job_is_healthy_while_it_goes_on(status: Obj | None, whole: bool | None, words: str) -> None:
    jobs = [] if status is None else [obj("batch/v1", "Job", meta("work", "shop"), spec={}, status=status)]
    target = Target("kubernetes", "job", "uid-shop-work", "work", "shop", "shop/Job/work", None, {})
    with serving(FakeApi(jobs)) as server, connected(server.url) as cluster:
        health = cluster.health(target)
        assert (health.whole, words in health.detail) == (whole, True), health


def workload(status: Obj, spec: Obj | None = None, **metadata: Any) -> Obj:
    """A workload of three pods whose controller has seen its last change."""
    return {
        "metadata": {"generation": 3, **metadata},
        "spec": {"replicas": 3, **(spec or {})},
        "status": {"observedGeneration": 3, **status},
    }


def progressing(reason: str) -> Obj:
    return {"conditions": [{"type": "Available", "reason": "Any"}, {"type": "Progressing", "reason": reason}]}


ALL_NEW = {"replicas": 3, "updatedReplicas": 3}
REVISIONS = {"currentRevision": "db-1", "updateRevision": "db-2"}
PARTITION = {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 2}}}
ON_DELETE = {"updateStrategy": {"type": "OnDelete"}}
AT_REST = [
    ("Deployment", workload({**ALL_NEW, **progressing("DeploymentPaused")}, {"paused": True})),
    # a pod was killed a moment ago: it is missing, but nothing rolls out
    ("Deployment", workload({"replicas": 2, "updatedReplicas": 2, **progressing("NewReplicaSetAvailable")})),
    ("StatefulSet", workload({"currentRevision": "db-2", "updateRevision": "db-2"})),
    ("StatefulSet", workload({**REVISIONS, "updatedReplicas": 1}, PARTITION)),
    ("StatefulSet", workload({**REVISIONS, "updatedReplicas": 3}, ON_DELETE)),
    ("DaemonSet", workload({"currentNumberScheduled": 3, "updatedNumberScheduled": 3})),
    ("Rollout", {}),
]
CHANGING = [
    (
        "Deployment",
        workload({"observedGeneration": 2}),
        "has not observed the latest change (generation 3, observed 2)",
    ),
    ("Deployment", workload(ALL_NEW, deletionTimestamp="2026-01-01T00:00:00Z"), "the workload is being deleted"),
    (
        "Deployment",
        workload({"replicas": 4, "updatedReplicas": 1}),
        "a rollout is in progress: 1 of 4 pods are updated",
    ),
    ("Deployment", workload({**ALL_NEW, **progressing("ProgressDeadlineExceeded")}), "ProgressDeadlineExceeded"),
    ("StatefulSet", workload({**REVISIONS, "updatedReplicas": 0}, PARTITION), "0 of 3 pods are updated"),
    ("StatefulSet", workload({**REVISIONS, "updatedReplicas": 1}), "revision db-2 is rolling out: 1 of 3 pods"),
    (
        "StatefulSet",
        workload(REVISIONS, ON_DELETE),
        "recreated with the new revision db-2 (the update strategy is OnDelete, and 0 of 3 pods are updated",
    ),
    ("DaemonSet", workload({"currentNumberScheduled": 4}), "a rollout is in progress: 0 of 4 pods are updated"),
]


def test_a_workload_that_its_controller_is_changing_says_how() -> None:
    assert [motion(kind, found) for kind, found in AT_REST] == [""] * len(AT_REST)
    for kind, found, change in CHANGING:
        assert change in motion(kind, found)


def test_a_custom_resource_such_as_an_argo_rollout_is_counted_by_its_scale() -> None:
    rollout = obj("argoproj.io/v1", "Rollout", meta("canary", "shop"))
    pods = [ready(pod(f"canary-{number}", "shop", rollout)) for number in range(4)]
    kinds = [{"kind": "Rollout", "name": "rollouts", "namespaced": True}]
    api = FakeApi([namespace("shop"), rollout, *pods], answers={"/apis/argoproj.io/v1": {"resources": kinds}})
    canary = pod_of("shop/Rollout/canary")
    with serving(api) as server, connected(server.url) as cluster:
        assert cluster.health(canary).is_uncounted
        scale = {"spec": {"replicas": 4}, "status": {"replicas": 4}}
        api.answers["/apis/argoproj.io/v1/namespaces/shop/rollouts/canary/scale"] = scale
        health = cluster.health(canary)
    assert (health.whole, health.detail) == (True, "4 of 4 pods of shop/Rollout/canary are ready")


@pytest.mark.parametrize(
    ("progress", "is_moving"),
    [
        pytest.param({}, False, id="promoted"),
        pytest.param({"replicas": 3, "updatedReplicas": 3}, False, id="a pod was killed"),
        pytest.param({"updatedReplicas": 1, "stableRS": "old"}, True, id="one canary"),
        pytest.param({"stableRS": "old"}, True, id="paused at full weight"),
        pytest.param({"updatedReplicas": 3}, True, id="an old pod remains"),
        pytest.param({"updatedReplicas": 0, "stableRS": "old", "abort": True}, True, id="aborted"),
        pytest.param(None, True, id="unreadable"),
    ],
)
def test_argo_rollout_in_mid_canary_is_in_progress(progress: Obj | None, is_moving: bool) -> None:
    promoted = {"replicas": 4, "updatedReplicas": 4, "stableRS": "new", "currentPodHash": "new"}
    rollout = obj("argoproj.io/v1", "Rollout", meta("web", "shop"), status=promoted | (progress or {}))
    pods = [ready(pod(f"web-{number}", "shop", rollout)) for number in range(4)]
    path = "/apis/argoproj.io/v1/namespaces/shop/rollouts/web"
    answers: Obj = {
        "/apis/argoproj.io/v1": {"resources": [{"kind": "Rollout", "name": "rollouts", "namespaced": True}]},
        f"{path}/scale": {"spec": {"replicas": 4}, "status": {"replicas": 4}},
    }
    if progress is None:
        answers[path] = status(403, "forbidden")
    api = FakeApi([namespace("shop"), rollout, *pods], answers=answers)
    with serving(api) as server, connected(server.url) as cluster:
        assert bool(cluster.health(pod_of("shop/Rollout/web")).moving) is is_moving


CANARY = obj("flagger.app/v1beta1", "Canary", meta("web", "shop"))
FLAGGER = {"/apis/flagger.app/v1beta1": {"resources": [{"kind": "Canary", "name": "canaries", "namespaced": True}]}}


def owned_deployment(name: str, ready_pods: int, replicas: int) -> list[Obj]:
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}}
    deployment = obj("apps/v1", "Deployment", meta(name, "shop", CANARY), spec=spec)
    replicaset = obj("apps/v1", "ReplicaSet", meta(f"{name}-1", "shop", deployment))
    return [deployment, replicaset, *(ready(pod(f"{name}-1-{n}", "shop", replicaset)) for n in range(ready_pods))]


@pytest.mark.parametrize("code", [403, 404])
@pytest.mark.parametrize("ready_pods", [3, 4])
def test_an_owner_without_a_scale_is_counted_by_its_deployment(ready_pods: int, code: int) -> None:
    finished = {**pod("migration", "shop", CANARY), "status": {"phase": "Succeeded"}}
    answers = {**FLAGGER, "/apis/flagger.app/v1beta1/namespaces/shop/canaries/web/scale": status(code, "no scale")}
    api = FakeApi(
        [namespace("shop"), CANARY, finished, *owned_deployment("web-primary", ready_pods, 4)], answers=answers
    )
    many = [pod_of(f"shop/Canary/{name}") for name in ("web", "a", "b", "c")]
    with serving(api) as server, connected(server.url) as cluster:
        for health in (cluster.health(many[0]), cluster.survey(many, floors=False)["shop/Canary/web"]):
            assert (health.whole, health.ready, health.wanted) == (ready_pods == 4, ready_pods, 4)


def test_an_owner_of_several_workloads_is_not_counted() -> None:
    objects = [namespace("shop"), CANARY, *owned_deployment("db", 1, 1), *owned_deployment("pooler", 3, 3)]
    with serving(FakeApi(objects, answers=FLAGGER)) as server, connected(server.url) as cluster:
        health = cluster.health(pod_of("shop/Canary/web"))
    assert (health.whole, health.is_uncounted) == (None, True)
