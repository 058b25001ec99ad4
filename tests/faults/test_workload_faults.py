"""scale-down, rollout-restart and job-suspend: which pods they stop, and when they take effect."""

from typing import Any

import pytest

from simian_army.core.fault_options import FaultOptions
from simian_army.core.model import marks
from simian_army.core.model.entities import Fault, Json, Selector, Target
from simian_army.core.model.targets import SWEPT
from simian_army.core.util.errors import Conflict, PlatformError, Refused, Unknown
from simian_army.faults.kubernetes.rollout_restart import RESTARTED, RolloutRestart
from simian_army.faults.kubernetes.scale_down import ScaleDown
from simian_army.safety.quorum import SparedMembers
from simian_army.testing import KubernetesWorld
from tests.faults.fake_port import NOW, FakePort, sign

LABELS = {"app": "web"}


def workload(kind: str = "deployment", nearby: Json | None = None, **spec: Any) -> FakePort:
    """A workload with five pods."""
    spec = {"replicas": 5, "selector": {"matchLabels": LABELS}, "template": {"metadata": {"labels": LABELS}}, **spec}
    return FakePort(kind, {"generation": 1}, nearby, spec=spec, status={"replicas": 5, "observedGeneration": 1})


@pytest.mark.parametrize(("to", "stay"), [(0, 0), (2, 2), ("50%", 3), ("10%", 1)])
def test_scale_down_stops_the_pods_above_the_number_that_stays(to: object, stay: int) -> None:
    kind, fault, _ = workload().prepare("scale-down", {"to": to})
    assert fault.undo == {"replicas": 5, "to": stay, "owners": []}
    assert FaultOptions.of(kind).most_stopped(fault) == 5 - stay


def test_a_deployment_is_scaled_down_once_only_the_wanted_pods_are_left() -> None:
    port = workload()
    kind, fault, _ = port.inject("scale-down", {"to": 2})
    result = kind.observe(fault)
    assert (result.holds, result.under_way, result.detail) == (False, True, "5 of 5 pods remaining (desired: 2)")
    port.obj["status"]["replicas"] = 2
    assert kind.observe(fault).holds


def test_a_statefulset_is_scaled_down_once_its_first_pod_is_terminating() -> None:
    """It removes one pod after the other, and its status includes each until it is gone."""
    pods: list[Any] = [{"metadata": {"name": f"web-{n}", "uid": f"p{n}", "labels": LABELS}} for n in range(5)]
    kind, fault, _ = workload("statefulset", {"pod": pods}).inject("scale-down", {"to": 2})
    assert kind.observe(fault).under_way
    pods[-1]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    result = kind.observe(fault)
    assert (result.holds, result.detail) == (True, "4 of 5 pods remaining (desired: 2)")


@pytest.mark.parametrize(("minimum", "name", "to"), [(2, "web", 2), (None, "web", 2), (3, "web", 0), (3, "other", 2)])
def test_an_autoscaler_that_would_not_scale_up_is_no_obstacle(minimum: int | None, name: str, to: int) -> None:
    """Its default minimum is 1, and it rests while there are no pods."""
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": name}, "minReplicas": minimum}
    autoscaler = {"metadata": {"name": "hpa"}, "spec": spec}
    assert workload("deployment", {"horizontalpodautoscaler": [autoscaler]}).prepare("scale-down", {"to": to})


def replicaset(mark: str, owner: str = "u1") -> dict[str, Any]:
    """A ReplicaSet to which its Deployment has copied a mark, as it does with all annotations."""
    owners = [{"kind": "Deployment", "name": "web", "uid": owner, "controller": True}]
    metadata = {"name": "web-1", "uid": f"{owner}{mark}", "labels": LABELS, "ownerReferences": owners}
    return {"metadata": {**metadata, "annotations": {marks.ANNOTATION: mark, marks.ABOUT: "a test", "kept": "yes"}}}


def test_a_revert_removes_the_copies_of_its_own_mark_until_the_controller_can_copy_it_no_more() -> None:
    port = workload()
    kind, fault, mark = port.inject("scale-down", {"to": 2})
    ours = replicaset(marks.to_text(mark))
    other_owner = replicaset(marks.to_text(mark), owner="u2")
    other_run = replicaset(marks.to_text(sign(fault, "run-0")))
    port.nearby["replicaset"] = [ours, other_owner, other_run]
    port.obj["metadata"]["generation"] = 3
    assert kind.revert(fault, mark).under_way
    assert port.obj["spec"]["replicas"] == 5
    port.obj["status"]["observedGeneration"] = 3
    finished = kind.revert(fault, mark)
    assert finished.holds
    assert "nothing to undo" not in finished.detail, "the first attempt restored the replicas"
    assert [marks.ANNOTATION in one["metadata"]["annotations"] for one in port.nearby["replicaset"]] == [
        False,
        True,
        True,
    ]
    assert ours["metadata"]["annotations"] == {"kept": "yes"}


def test_a_mark_that_a_refused_fault_left_for_a_moment_may_have_been_copied() -> None:
    class Webhook(FakePort):
        """An admission webhook sets three replicas instead of ours."""

        def patch(self, target: Any, operations: Any) -> Any:
            patched = super().patch(target, operations)
            if marks.is_marked(patched) and target.id == "u1":
                patched["spec"]["replicas"] = self.obj["spec"]["replicas"] = 3
            return patched

    port = Webhook("deployment", {"generation": 1}, spec=workload().obj["spec"], status={"observedGeneration": 1})
    kind, fault, mark = port.prepare("scale-down", {"to": 2})
    port.nearby["replicaset"] = [replicaset(marks.to_text(mark))]
    with pytest.raises(Refused, match="reverted"):
        kind.inject(fault, mark)
    assert port.nearby["replicaset"][0]["metadata"]["annotations"] == {"kept": "yes"}
    port.obj["metadata"]["generation"] = 2
    with pytest.raises(Unknown, match="so that the annotation is not copied"):
        kind.inject(fault, mark)


@pytest.mark.parametrize(
    ("kind", "spec", "count"),
    [
        ("deployment", {}, 1),
        ("deployment", {"strategy": {"type": "Recreate"}}, 5),
        ("deployment", {"strategy": {"rollingUpdate": {"maxUnavailable": 0, "maxSurge": 1}}}, 0),
        ("deployment", {"strategy": {"rollingUpdate": {"maxUnavailable": 99, "maxSurge": 0}}}, 5),
        ("statefulset", {}, 1),
        ("statefulset", {"updateStrategy": {"rollingUpdate": {"maxUnavailable": "40%"}}}, 2),
    ],
)
def test_a_restart_stops_as_many_pods_as_the_rollout_replaces_at_once(kind: str, spec: Json, count: int) -> None:
    port = workload(kind, **spec)
    assert RolloutRestart(port).most_unavailable(Fault("rollout-restart", port.target())) == count


def test_a_restart_replaces_pods_of_daemonsets_too() -> None:
    port = workload("daemonset", replicas=None, updateStrategy={"rollingUpdate": {"maxUnavailable": "10%"}})
    port.obj["status"]["desiredNumberScheduled"] = 25
    fault = Fault("rollout-restart", port.target())
    assert RolloutRestart(port).most_unavailable(fault) == 3
    assert FaultOptions.of(RolloutRestart(port)).mark_swept(fault, [fault.target])[0].facts[SWEPT]


def test_a_workload_that_does_not_say_how_many_pods_are_stopped_is_an_error() -> None:
    unread = Target("kubernetes", "deployment", "u1", "web", "shop", "", NOW, {})
    for fault_kind, problem in ((ScaleDown, "does not specify"), (RolloutRestart, "cannot determine how many pods")):
        with pytest.raises(PlatformError, match=problem):
            fault_kind(workload()).most_unavailable(Fault(fault_kind.name, unread))


def test_a_restart_changes_the_pod_template_that_was_checked_once() -> None:
    port = workload()
    kind, fault, mark = port.prepare("rollout-restart")
    port.obj["metadata"]["generation"] = 2
    with pytest.raises(Conflict, match="generation 1 -> 2"):
        kind.inject(fault, mark)
    port.obj["metadata"]["generation"] = 1
    kind.inject(fault, mark)
    kind.inject(fault, mark)
    template = port.obj["spec"]["template"]["metadata"]
    assert template["annotations"] == {RESTARTED: "run-1@1"}, "a second injection is the same restart"

    port.obj["metadata"]["generation"] = 2
    assert kind.observe(fault).under_way
    port.obj["status"]["observedGeneration"] = 2
    assert kind.observe(fault).holds
    template["annotations"] = {RESTARTED: "run-0@0"}
    assert not kind.observe(fault).holds, "that was an earlier restart"


def test_a_job_is_suspended_once_no_pod_is_active() -> None:
    port = FakePort("job", spec={"selector": {"matchLabels": LABELS}}, status={"active": 2})
    kind, fault, _ = port.inject("job-suspend")
    assert FaultOptions.of(kind).stopped_by(fault) == "nobody"
    assert kind.blast_radius(fault) == Selector(
        "pod", ("shop",), "app=web", (("ownedBy", fault.target.group),), facts=("preempts", "node")
    )
    result = kind.observe(fault)
    assert (result.holds, result.under_way, result.detail) == (False, True, "the Job is suspended (active pods: 2)")
    port.obj["status"] = {"active": 0, "conditions": [{"type": "Suspended", "status": "True"}]}
    assert kind.observe(fault).holds


def test_the_first_pod_of_a_statefulset_is_that_with_the_lowest_number() -> None:
    template = {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "db", "image": "db"}]}}
    spec = {"replicas": 2, "ordinals": {"start": 1}, "selector": {"matchLabels": {"app": "db"}}, "template": template}
    world = KubernetesWorld(like={"statefulset": {"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": spec}})
    try:
        port = world.port()
        database = world.target("statefulset")
        pods = [port.read(pod) for pod in port.find(Selector("pod", ("shop",), labels="app=db"))]
        spared = [pod.name for pod in pods if SparedMembers(ordinal_zero=True).why(pod, port.health(database))]
        assert (len(pods), spared) == (2, [f"{database.name}-1"])
    finally:
        world.close()
