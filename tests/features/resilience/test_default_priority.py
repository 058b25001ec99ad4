"""The priority of a test pod whose user may not list PriorityClasses."""

import pytest

from simian_army.core.util.errors import Forbidden, Refused
from simian_army.features.resilience.replicas.kubernetes.scheduling import (
    PRIORITY_CLASSES,
    UNCHECKED_PRIORITY,
    expect_harmless_default,
)
from tests.features.resilience.objects import web


def pod(priority=None, **more):
    return {"spec": {"priority": priority, **more}}


@pytest.mark.parametrize(
    ("admitted", "replica"),
    [(pod(0), pod(0)), (pod(0), pod(1000)), (pod(0), pod()), (pod(100, preemptionPolicy="Never"), pod(100))],
)
def test_harmless_default_is_accepted(admitted, replica):
    expect_harmless_default(admitted, replica)


@pytest.mark.parametrize(
    ("admitted", "replica"),
    [
        (pod(100), pod(100)),
        (pod(0), pod(-5)),
        (pod(100, preemptionPolicy="Never"), pod(10)),
        (pod(0), pod(priorityClassName="unknown")),
        (None, pod(0)),
    ],
)
def test_risky_default_is_refused(admitted, replica):
    with pytest.raises(Refused, match="create clusterrole"):
        expect_harmless_default(admitted, replica)


def test_only_attended_tests_continue_without_the_classes():
    cluster = web(lists={PRIORITY_CLASSES: Forbidden("forbidden")})
    assert UNCHECKED_PRIORITY in cluster.plan(attended=True).report.notes
    with pytest.raises(Refused):
        cluster.plan()
