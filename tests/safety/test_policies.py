"""The `policies` guard matches the objects in policy reports to a target's workload."""

from collections.abc import Sequence
from typing import Any

import pytest

from simian_army.core.model.entities import Target
from simian_army.core.plugins.ports.kubernetes import PolicyViolation
from simian_army.core.util.errors import PlatformError
from simian_army.safety.policies import PoliciesGuard
from tests.safety.scenes import allowed, denied, instance, pod, scene

POD = pod("web-5d9f7c-x2k4z")


class Reports:
    """Has one violation, or cannot be read."""

    def __init__(self, *violation: str) -> None:
        self.violation = violation

    def violations(self, namespace: str) -> Sequence[PolicyViolation]:
        if not self.violation:
            raise PlatformError("the server is on fire")
        return [PolicyViolation(namespace, *self.violation, "kyverno/require-probes", "fail", "no probe")]


def guard(*violation: str) -> PoliciesGuard:
    port: Any = Reports(*violation)
    return PoliciesGuard(port)


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        ("Pod", "web-5d9f7c-x2k4z"),
        ("Pod", "web-5d9f7c-b6bzq"),
        ("ReplicaSet", "web-5d9f7c"),
        ("Deployment", "web"),
        ("", ""),
    ],
)
def test_a_report_about_the_workload_or_any_of_its_pods_denies(kind: str, name: str) -> None:
    reason = denied(guard(kind, name)(scene(POD)))
    assert reason.startswith("kyverno/require-probes: fail for ")
    assert "'no probe'" in reason


@pytest.mark.parametrize(
    ("kind", "name"),
    [("Deployment", "web-cart"), ("Pod", "web-cart-5d9f7c-x2k4z"), ("Service", "web"), ("Pod", "web")],
)
def test_a_report_about_something_else_does_not(kind: str, name: str) -> None:
    allowed(guard(kind, name)(scene(POD)))


def test_reports_that_cannot_be_read_deny_and_other_platforms_have_none() -> None:
    assert "the server is on fire" in denied(guard()(scene(POD)))
    other: Target = instance()
    allowed(guard()(scene(other)))


def test_whatever_else_the_fault_harms_counts_too() -> None:
    other = pod("till-0", group="shop/StatefulSet/till")
    assert "statefulset shop/till" in denied(guard("StatefulSet", "till")(scene(POD, blast_radius=(other,))))


def test_report_denies_a_pod_without_an_owner():
    bare = scene(pod("debug", group=""))
    assert denied(guard("Pod", "debug")(bare))
    assert allowed(guard("Deployment", "web")(bare))
