"""A test pod whose shutdown is not observed does not wait for traffic to drain."""

from datetime import timedelta
from unittest.mock import Mock

import pytest

from simian_army.core.model import marks
from simian_army.core.util.errors import Refused
from simian_army.features.resilience.fault import ResilienceTests
from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.replica import Setup
from simian_army.features.resilience.replicas.kubernetes.lifecycle import sleep_of
from tests.features.resilience.objects import APP, web


@pytest.fixture(autouse=True)
def unsigned(monkeypatch):
    monkeypatch.setattr(marks, "annotations_of", lambda _mark: {})


def with_hooks(*commands):
    hooks = [{"preStop": {"exec": {"command": ["sh", "-c", command]}}} for command in commands]
    return web(pod={"containers": [{**APP, "name": f"app-{n}", "lifecycle": hook} for n, hook in enumerate(hooks)]})


def created_sleeps(cluster, *, is_disposable=True):
    cluster.create = lambda _kind, pod: pod
    mark = Mock(deadline=cluster.now() + timedelta(hours=1))
    setup = Setup(Step(), is_disposable=is_disposable)
    pod = ResilienceTests(cluster)._create(cluster.fault(), mark, cluster.plan(), setup)
    return [sleep_of(each) for each in pod["spec"]["containers"]]


@pytest.mark.parametrize(
    ("commands", "sleeps"),
    [(["sleep 6", "sleep 6"], [1, 1]), (["sleep 6", "sleep 9"], [6, 9]), (["sleep 6; deregister"], [6])],
)
def test_only_plain_and_equal_sleeps_are_shortened(commands, sleeps):
    assert created_sleeps(with_hooks(*commands)) == sleeps


def test_pod_for_a_shutdown_keeps_its_sleep():
    assert created_sleeps(with_hooks("sleep 6"), is_disposable=False) == [6]


def test_sleep_that_a_policy_requires_is_kept():
    cluster = with_hooks("sleep 6")
    cluster.webhook = Mock(side_effect=Refused("the sleep is too short"))
    assert created_sleeps(cluster) == [6]
