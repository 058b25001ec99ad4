"""A fault is refused in advance if a ResourceQuota has no room for both proxy pods."""

import pytest

from simian_army.core.model.entities import Json
from simian_army.core.util.errors import Refused
from simian_army.faults.kubernetes.latency.proxy_pods import expect_room
from tests.faults.fake_port import FakePort

RESOURCES = {"requests": {"cpu": "50m", "memory": "32Mi"}, "limits": {"cpu": "1", "memory": "256Mi"}}
PODS: Json = {"initContainers": [{"resources": RESOURCES}], "containers": [{"resources": RESOURCES}]}
"""Each requests 100m and 64Mi, and its limits are 2 CPUs and 512Mi."""


def quota(name: str, limit: str, used: str, **spec: object) -> FakePort:
    found = {"metadata": {"name": "small"}, "spec": spec, "status": {"hard": {name: limit}, "used": {name: used}}}
    return FakePort("service", {}, {"resourcequota": [found]})


@pytest.mark.parametrize(
    ("name", "limit", "enough", "too_much"),
    [
        ("pods", "10", "8", "9"),
        ("count/pods", "10", "8", "9"),
        ("cpu", "1", "800m", "801m"),
        ("requests.memory", "1Gi", "896Mi", "1G"),
        ("limits.cpu", "4500m", "500m", "1"),
        ("limits.memory", "2e9", "0", "1Gi"),
    ],
)
def test_both_pods_must_fit(name: str, limit: str, enough: str, too_much: str) -> None:
    expect_room(quota(name, limit, enough), "shop", PODS, 2)
    with pytest.raises(Refused, match=f"small: {too_much} of {limit} {name} are used"):
        expect_room(quota(name, limit, too_much), "shop", PODS, 2)


def test_quotas_that_count_other_pods_or_things_do_not_matter() -> None:
    expect_room(quota("services", "1", "1"), "shop", PODS, 2)
    expect_room(quota("pods", "1", "1", scopes=["Terminating"]), "shop", PODS, 2)
    expect_room(quota("pods", "1", "1", scopeSelector={"matchExpressions": []}), "shop", PODS, 2)
    with pytest.raises(Refused):
        expect_room(quota("pods", "1", "1", scopes=["NotTerminating"]), "shop", PODS, 2)
