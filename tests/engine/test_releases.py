"""When somebody's release began. Times are seconds since the injection, and the pods `a` and `b` are older."""

import threading
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.pods import PodState
from simian_army.core.util.values import replace
from simian_army.engine.evidence.other_changes import IN_FLIGHT, find_release
from simian_army.engine.evidence.pod_exits import Injection
from simian_army.engine.evidence.pod_history import WorkloadPods

INJECTED = datetime(2026, 11, 23, 12, tzinfo=UTC)


def pod(name, template="old", image="web:1", **state):
    labels = {"pod-template-hash": template}
    created = INJECTED - timedelta(hours=1)
    target = Target("kubernetes", "pod", name, name, "shop", "shop/Deployment/web", created, labels)
    return PodState(target, images=(image,), **state)


def stops(name, start, end, **state):
    leaving = pod(name, is_leaving=True, **state)
    return [(start, leaving), (end, replace(leaving, has_ended=True))]


def starts(created, ready, template="new", image="web:2"):
    new = pod(template, template, image)
    return [(created, replace(new, is_ready=False)), (ready, new)]


def release_start(changes, *, now=100, ours=(), is_changed_by_us=False, template_of_b="old"):
    """Return when the watch saw the release begin."""
    second = 0
    history = WorkloadPods(SimpleNamespace(now=lambda: INJECTED + timedelta(seconds=second)), threading.RLock())
    history.replace([pod("a"), pod("b", template_of_b)])
    for second, state in sorted(changes, key=lambda change: change[0]):
        if second <= now:
            history.update(state)
    second = now
    release = find_release(history, Injection(INJECTED), (), ours, is_changed_by_us=is_changed_by_us)
    return release and release.started_at - INJECTED.timestamp() + IN_FLIGHT.seconds


BOTH_STOP = stops("a", 10, 11) + stops("b", 10, 40)


@pytest.mark.parametrize(
    ("changes", "began"),
    [
        pytest.param(starts(10, 20) + stops("a", 25, 30), 20, id="surge"),
        pytest.param(starts(10, 20) + stops("a", 10, 15), 10, id="maxUnavailable"),
        pytest.param(BOTH_STOP + starts(41, 50), 10, id="Recreate"),
        pytest.param(BOTH_STOP + starts(41, 999), 10, id="Recreate, and no pod starts"),
        pytest.param(stops("a", 10, 11) + stops("b", 10, 999), 10, id="Recreate, still terminating"),
        pytest.param(stops("b", 10, 40) + starts(40, 50), 10, id="StatefulSet"),
        pytest.param(stops("a", 10, 15) + starts(40, 50), 50, id="earlier scale-in"),
        pytest.param(stops("a", 10, 45, is_evicted=True) + starts(40, 50), 50, id="eviction"),
        pytest.param(stops("a", 10, 999), None, id="only a scale-in"),
    ],
)
def test_release_begins_when_it_starts_or_removes_a_pod(changes, began):
    assert release_start(changes) == began


def test_late_watch_does_not_put_a_release_after_its_first_error():
    first_error = 20.1  # the new pod has been serving since second 20
    seen = release_start(starts(12, 22))

    assert seen - IN_FLIGHT.seconds <= first_error < seen == 22


def test_pods_that_we_removed_date_no_release():
    assert release_start(BOTH_STOP + starts(41, 50), ours={"a", "b"}) == 50
    assert release_start(BOTH_STOP, now=20, ours={"a", "b"}) is None


def test_rollout_that_began_before_the_run_is_no_release():
    assert release_start(stops("a", 10, 20) + starts(10, 20), template_of_b="new") is None


@pytest.mark.parametrize(
    ("new_pods", "began"),
    [
        pytest.param([], None, id="still terminating"),
        pytest.param(starts(41, 42, "reloaded", "web:1"), None, id="reloader"),
        pytest.param(starts(41, 42, "reloaded", "web:1") + starts(43, 44, "old", "web:1"), None, id="undone"),
        pytest.param(starts(41, 42, "reloaded", "web:1") + starts(43, 44), 44, id="reloader, then a new image"),
        pytest.param(starts(41, 42), 10, id="new image"),
    ],
)
def test_after_our_change_only_a_new_image_is_a_release(new_pods, began):
    assert release_start(BOTH_STOP + new_pods, now=45, is_changed_by_us=True) == began
