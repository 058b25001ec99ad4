"""When the test pod yields to real replicas."""

import pytest

from simian_army.core.util.errors import Forbidden, Yielded
from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.replica import NotTested, Setup
from simian_army.features.resilience.replicas.kubernetes.pods import Pods
from simian_army.features.resilience.replicas.kubernetes.yielding import CHECK_EVERY, Lookout, YieldingPod
from tests.features.resilience.objects import obj, replica, web

POD = obj("Pod", "simian-test-web", spec={"nodeName": "node-1", "containers": []})
CORDONED = obj("Node", "node-1", "", spec={"unschedulable": True})
NO_QUOTA = obj("Event", "1", reason="FailedCreate", involvedObject={"kind": "ReplicaSet", "name": "cart", "uid": "2"})


def pending(name="web-abc-2", reason="Unschedulable", **fields):
    conditions = [{"type": "PodScheduled", "status": "False", "reason": reason}]
    return replica(name, status={"phase": "Pending", "conditions": conditions}, **fields)


def watching(cluster, *, shares_quota=True):
    return Lookout.start(cluster, cluster.plan().workload, shares_quota=shares_quota)


def set_creation(cluster, *, is_failing):
    conditions = [{"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": "exceeded quota"}]
    cluster.objects[0]["status"]["conditions"] = conditions if is_failing else []


class NoWaiting:
    def wait(self, _seconds):
        return False


@pytest.mark.parametrize(
    ("new", "cause"), [(CORDONED, "node-1"), (pending(), "web-abc-2"), (NO_QUOTA, "ReplicaSet cart")]
)
def test_new_trouble_ends_the_test(new, cause):
    cluster = web()
    lookout = watching(cluster)
    lookout.check(POD)
    cluster.objects += (new,)
    with pytest.raises(Yielded, match=cause):
        lookout.check(POD)


@pytest.mark.parametrize(
    "new",
    [
        obj("Node", "node-2", "", spec={"unschedulable": True}),
        pending(reason="SchedulingGated"),
        pending(metadata={"labels": {"app": "cart"}}),
        pending(metadata={"ownerReferences": [{"kind": "Deployment"}]}),
        NO_QUOTA,
    ],
    ids=["other node", "gated", "other workload", "the test pod", "no quota"],
)
def test_unrelated_trouble_is_ignored(new):
    cluster = web()
    lookout = watching(cluster, shares_quota=False)
    cluster.objects += (new,)
    lookout.check(POD)


def test_older_trouble_is_ignored_until_it_returns():
    cluster = web(pending(), NO_QUOTA)
    set_creation(cluster, is_failing=True)
    lookout = watching(cluster)
    lookout.check(POD)
    set_creation(cluster, is_failing=False)
    lookout.check(POD)
    set_creation(cluster, is_failing=True)
    with pytest.raises(Yielded, match="exceeded quota"):
        lookout.check(POD)


def test_missing_permission_does_not_hide_other_causes():
    cluster = web()
    cluster.errors = dict.fromkeys(("node", "pod"), Forbidden("forbidden"))
    lookout = watching(cluster)
    lookout.check(POD)
    cluster.objects += (NO_QUOTA,)
    with pytest.raises(Yielded):
        lookout.check(POD)


def test_preempted_pod_is_not_replaced():
    conditions = [{"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}]
    with pytest.raises(Yielded, match="preempted"):
        watching(web()).check({**POD, "status": {"conditions": conditions}})


def test_cluster_is_read_only_every_few_seconds():
    cluster = web(CORDONED)
    lookout = watching(cluster)
    lookout.check_if_due(POD)
    cluster.seconds += CHECK_EVERY
    with pytest.raises(Yielded):
        lookout.check_if_due(POD)


@pytest.mark.parametrize(("others", "error"), [((CORDONED,), Yielded), ((), NotTested)])
def test_pod_that_a_drain_has_removed_yields_immediately(others, error):
    pod = YieldingPod(watching(web(*others)), NoWaiting(), POD)
    with pytest.raises(error):
        pod.wait_until(lambda: False, 60)


def test_next_pod_is_not_created_if_the_test_must_yield():
    cluster = web(CORDONED)
    created = []
    lookout = watching(cluster)
    gone = YieldingPod(lookout, NoWaiting(), POD)
    gone.is_gone = True
    with pytest.raises(Yielded):
        Pods(NoWaiting(), cluster.plan(), created.append, lookout, gone, None).start(Setup(Step()))
    assert not created
