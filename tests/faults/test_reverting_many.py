"""Faults of one kind that end together are reverted in few requests, with the same result as individual reverts."""

from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest

from simian_army.core.model.entities import Fault, Json, Mark, Target
from simian_army.core.util.errors import Forbidden, SimianError
from simian_army.faults.aws.instance_stop import InstanceStop
from simian_army.faults.kubernetes.node_cordon import NodeCordon
from simian_army.faults.toxiproxy.proxy_latency import ProxyLatency
from simian_army.platforms.kubernetes.api import batch
from simian_army.testing import CloudWorld, FakeClock, FaultHarness, KubernetesWorld, LinkWorld, World
from simian_army.testing.diff import fields_of
from tests.faults.fake_port import FakePort

STATES = ("injected", "not injected", "held by another run", "changed by others", "mark removed", "deleted")
"""What may have become of a target until its fault is reverted."""


@pytest.fixture(scope="module")
def cluster() -> Iterator[KubernetesWorld]:
    cluster = KubernetesWorld()
    yield cluster
    cluster.close()


def inject(harness: FaultHarness, state: str) -> tuple[Fault, Mark]:
    """Inject a fault on a new target, and bring the target into this state."""
    fault = harness.prepared()
    before = harness.world.look()
    mark = harness.mark(fault, "aaaaaaaaaa")
    if state != "not injected":
        harness.kind().inject(fault, harness.mark(fault, "bbbbbbbbbb") if state == "held by another run" else mark)
    if state == "changed by others":
        harness.world.change(fault.target, before)
    if state == "mark removed":
        harness.world.strip(fault.target)
    if state == "deleted":
        harness.world.remove(fault.target)
    return fault, mark


def revert(harness: FaultHarness, *, together: bool) -> list[tuple[bool, str, int]]:
    """Inject a fault for each state and revert them; return each result, and how many fields its target has then."""
    kind: Any = harness.kind()
    held = [inject(harness, state) for state in STATES * 2]
    results = kind.revert_all(held) if together else [kind.revert(*fault) for fault in held]
    after = harness.world.look()
    left = [len(fields_of(after.get(str(fault.target), {}))) for fault, _ in held]
    harness.clear()
    details = [  # the names of targets and toxics differ
        result.detail.partition("simian-")[0].replace(str(fault.target), "it")
        for (fault, _), result in zip(held, results, strict=True)
    ]
    return list(zip((result.holds for result in results), details, left, strict=True))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault_kind", "make_world"),
    [(NodeCordon, KubernetesWorld), (ProxyLatency, LinkWorld), (InstanceStop, CloudWorld)],
)
def test_many_faults_are_reverted_at_once_like_one_by_one(fault_kind: Any, make_world: Any) -> None:
    world: World = make_world()
    try:
        harness = FaultHarness(fault_kind, world)
        assert revert(harness, together=True) == revert(harness, together=False)
    finally:
        world.close()


@pytest.mark.slow
def test_ten_nodes_take_three_lists_and_a_patch_each(cluster: KubernetesWorld) -> None:
    harness = FaultHarness(NodeCordon, cluster)
    held = [inject(harness, "injected") for _ in range(10)]
    kind = harness.kind()
    since = len(cluster.asked())
    assert all(result.holds for result in kind.revert_all(held))  # type: ignore[attr-defined]
    requests = Counter((request[0], request[2]) for request in cluster.asked()[since:])
    assert requests == {("list", "nodes"): 3, ("patch", "nodes"): 10}
    harness.clear()


@pytest.mark.slow
def test_ten_stopped_instances_are_started_together_and_never_read_in_full() -> None:
    cloud = CloudWorld()
    try:
        harness = FaultHarness(InstanceStop, cloud)
        held = [inject(harness, "injected") for _ in range(10)]
        kind = harness.kind()
        since = len(cloud.asked())
        assert all(result.holds for result in kind.revert_all(held))  # type: ignore[attr-defined]
        requests = Counter(request[0] for request in cloud.asked()[since:])
        reads = {"ec2:DescribeInstances": 3, "ec2:DescribeTags": 3}
        assert requests == {**reads, "ec2:StartInstances": 1, "ec2:DeleteTags": 10}
    finally:
        cloud.close()


@pytest.mark.parametrize(
    ("answer", "detail", "under_way"),
    [
        (Forbidden("may not patch"), "may not patch", False),
        (None, "not reverted yet", True),
        ({"metadata": {}}, "still has the fault's label or annotation", False),  # the server said yes and did nothing
    ],
)
def test_a_patch_that_changed_nothing_is_no_revert(
    cluster: KubernetesWorld, answer: SimianError | Json | None, detail: str, under_way: bool
) -> None:
    harness = FaultHarness(NodeCordon, cluster)
    port = cluster.port()
    held = [inject(harness, "injected")]
    port.patch_all = lambda patches: [answer for _ in patches]
    (result,) = NodeCordon(port).revert_all(held)
    assert (result.holds, result.under_way, detail in result.detail) == (False, under_way, True)
    harness.clear()


def test_no_patch_is_sent_after_the_time_limit_of_the_batch() -> None:
    clock = FakeClock()
    node = FakePort("node").target()

    def patch_slowly(target: Target, operations: Any) -> Json:
        clock.advance(batch.SENDING + 1)
        return {"name": target.name}

    results = batch.patch_objects(patch_slowly, [(node, [])] * 100, clock)
    assert results[0] == {"name": "web"}
    assert results.count(None) >= 100 - batch.PATCHES_AT_ONCE
