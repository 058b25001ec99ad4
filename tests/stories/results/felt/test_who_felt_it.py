"""Only a workload that felt a fault is tested by it."""

import pytest

from simian_army.embedded.kube.request import Request
from tests.stories.pooled_caller import wait_for
from tests.stories.results.felt.api_and_db import API, CONFIG, cells, configure, end, inject, shop_object, watched
from tests.stories.shop import OPT_IN, workload

slow = pytest.mark.slow


def add_node_with_queue(shop):
    """Add ``node-d``, with one of the four pods of ``queue``."""
    shop.create(shop_object("Node", "node-d") | {"metadata": {"name": "node-d", "labels": {OPT_IN: "enabled"}}})
    shop.create(workload("Deployment", "queue", {}, replicas=1))
    shop.change("Node", "node-d", {"spec": {"unschedulable": True}})
    shop.change("Deployment", "queue", {"spec": {"replicas": 4}})
    assert shop.server.settle(60)
    shop.change("Node", "node-d", {"spec": {"unschedulable": False}})


def replace_pod(shop, app):
    """Delete a pod of ``api``, as results advise, and return its replacement's history."""
    pods = watched(app)[API].pods
    shop.server.answer(Request("DELETE", f"/api/v1/namespaces/shop/pods/{shop.pods('api')[0]}", b"", {}))
    return wait_for(app, "a new container", lambda: [pod for pod in list(pods.values()) if pod.starts])[0]


@pytest.mark.parametrize(
    ("fault", "target", "unfelt"),
    [(CONFIG, "settings", "inconclusive"), pytest.param("dns-fault", "pay", "not tested", marks=slow)],
)
def test_only_a_workload_with_a_new_container_is_tested(shop, fault, target, unfelt):
    configure(shop, fault, target)
    kind = fault.partition(",")[0]
    with shop.app() as app:
        verdict = end(shop, app, inject(app))
        assert verdict.label == unfelt
        assert cells(app, kind) == {}
        assert "delete one of" in verdict.explanation.next[0].text

        run = inject(app, hour=1)
        replace_pod(shop, app)
        assert end(shop, app, run).kind == "passed"
        assert cells(app, kind) == {API: "passed (unmeasured)"}


@slow
@pytest.mark.parametrize(("mount", "seconds", "exit_code"), [({}, 120, 0), ({}, 119, 4), ({"subPath": "page"}, 120, 4)])
def test_mounted_value_may_be_ignored_after_two_minutes(shop, mount, seconds, exit_code):
    reader = workload("Deployment", "reader", {}, replicas=1)
    spec = reader["spec"]["template"]["spec"]
    spec["volumes"] = [{"name": "files", "configMap": {"name": "settings"}}]
    spec["containers"][0]["volumeMounts"] = [{"name": "files", "mountPath": "/etc/shop", **mount}]
    shop.create(reader)
    configure(shop, CONFIG, "settings", hold=f"{seconds}s")
    with shop.app() as app:
        assert end(shop, app, inject(app), seconds).exit_code == exit_code
        assert cells(app, "config-fault") == {}


@slow
@pytest.mark.parametrize("statuses", ["containerStatuses", "initContainerStatuses"])
def test_consumer_that_crashes_on_the_value_never_passes(shop, statuses):
    configure(shop, CONFIG, "settings")
    status = {"name": "api", "restartCount": 1, "state": {"running": {}}, "lastState": {"terminated": {"exitCode": 1}}}
    with shop.app() as app:
        run = inject(app)
        pod = replace_pod(shop, app)
        name = pod.latest.target.name
        shop.change("Pod", name, {"status": {statuses: [status]}}, "/status")
        wait_for(app, "the crash", lambda: pod.restarts)
        verdict = end(shop, app, run)
        assert verdict.kind == "inconclusive"
        assert name in verdict.reason
        assert cells(app, "config-fault") == {}


@slow
@pytest.mark.parametrize(("states", "tested"), [([], []), ([False], []), ([False, True], [API])])
def test_cordon_tests_a_workload_that_turned_unready_and_recovered(shop, states, tested):
    configure(shop, "node-cordon", "node-a")
    with shop.app() as app:
        run = inject(app)
        pod = next(iter(watched(app)[API].pods.values()))
        for is_ready in states:
            status = {"conditions": [{"type": "Ready", "status": str(is_ready)}]}
            shop.change("Pod", pod.latest.target.name, {"status": status}, "/status")
            wait_for(app, "the change", lambda is_ready=is_ready: pod.latest.is_ready is is_ready)
        assert end(shop, app, run).exit_code == 0
        assert list(cells(app, "node-cordon")) == tested


@slow
@pytest.mark.parametrize(("seconds", "word"), [(60, "inconclusive"), (300, "failed")])
def test_drain_names_a_replacement_without_a_node(shop, seconds, word):
    add_node_with_queue(shop)
    for node in ("node-a", "node-b", "node-c"):
        shop.change("Node", node, {"spec": {"taints": [{"key": "full", "effect": "NoSchedule"}]}})
    configure(shop, "node-drain", "node-d", hold=f"{seconds}s")
    with shop.app() as app:
        run = inject(app)
        pods = watched(app)["shop/Deployment/queue"].pods
        wait_for(app, "the replacement", lambda: any(pod.pending for pod in list(pods.values())))
        verdict = end(shop, app, run, seconds)
    assert verdict.kind == word
    assert "no nodes are available" in verdict.reason


@slow
@pytest.mark.parametrize(
    ("fault", "advice", "advised"),
    [
        ("node-cordon", "node-drain", "node-drain"),
        ("node-taint", "effect: NoExecute", "node-taint, params: {effect: NoExecute}"),
    ],
)
def test_advice_makes_a_node_fault_felt(shop, fault, advice, advised):
    add_node_with_queue(shop)
    configure(shop, fault, "node-d")
    with shop.app() as app:
        assert f"`{advice}`" in end(shop, app, inject(app)).explanation.next[0].text
        assert cells(app, fault) == {}

    configure(shop, advised, "node-d")
    with shop.app() as app:
        run = inject(app, hour=1)
        (held,) = app.fault_holder.evidence.pods.watched_faults
        wait_for(app, "the eviction", lambda: any(held.removed_pods()))
        assert end(shop, app, run).kind == "passed"
        assert "shop/Deployment/queue" in cells(app, advised.partition(",")[0])


@slow
def test_drain_that_another_agent_takes_over_is_inconclusive(shop):
    add_node_with_queue(shop)
    configure(shop, "node-drain", "node-d")
    with shop.app() as app:
        run = inject(app)
    with shop.app() as app:
        app.recovery.recover()
        assert end(shop, app, run).kind == "inconclusive"
