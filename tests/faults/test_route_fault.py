"""``route-fault`` needs every backend's opt-in, reports only verified effects, and reverts even in an edited list."""

from typing import Any

import pytest

from simian_army.core.model.entities import Fault, Json
from simian_army.faults.kubernetes.route_fault.route_fault import RouteFault
from tests.faults.fake_port import FakePort
from tests.faults.routes import ROUTED, http_route, mesh, traffic_policy, virtual_service

BOTH = mesh(virtual_service(http_route("menu", "reviews.shop.svc.cluster.local")))
POLICY = mesh(traffic_policy(), *ROUTED[-2:])


@pytest.mark.parametrize("port", [BOTH, POLICY], ids=["virtual-service", "traffic-policy"])
def test_all_pods_behind_the_routes_must_opt_in(port: FakePort) -> None:
    blast_radius: Any = RouteFault(port).blast_radius(Fault("route-fault", port.target()))
    assert [(pods.kind, pods.scopes, pods.labels) for pods in blast_radius] == [
        ("pod", ("shop",), "app=menu"),
        ("pod", ("shop",), "app=reviews"),
    ]


def test_faults_are_removed_wherever_somebody_moved_them_to() -> None:
    """The routes are one list, which others replace as a whole: what they changed beside the fault stays."""
    port = mesh(virtual_service(http_route("menu"), http_route("reviews")))
    kind, fault, mark = port.inject("route-fault", {"status": 503})
    menu, reviews = port.obj["spec"]["http"]
    port.obj["spec"]["http"] = [{**reviews, "timeout": "1s"}, http_route("new"), {**menu, "fault": {"delay": {}}}]
    reverted = kind.revert(fault, mark)
    assert port.obj["spec"]["http"] == [
        http_route("reviews", timeout="1s"),
        http_route("new"),
        http_route("menu", fault={"delay": {}}),
    ]
    assert reverted.holds
    assert (
        "removed from /spec/http/0/fault; did not remove 1 fault set by another user or controller" in reverted.detail
    )


@pytest.mark.parametrize(
    ("condition", "holds", "detail"),
    [
        (
            {"status": "True", "observedGeneration": 2},
            True,
            "Accepted is True; the effect on requests was not measured",
        ),
        ({"status": "False", "observedGeneration": "2"}, False, "Accepted is False"),
        ({"status": "True", "observedGeneration": 1}, False, "does not reflect the change yet"),
    ],
)
def test_the_effect_is_what_the_status_says_of_the_changed_policy(condition: Json, holds: bool, detail: str) -> None:
    port = mesh(traffic_policy(), *ROUTED[-2:], generation=2)
    kind, fault, _ = port.inject("route-fault")
    port.obj["status"] = {"ancestors": [{"conditions": [{"type": "Accepted", **condition}]}]}
    seen = kind.observe(fault)
    assert (seen.holds, seen.under_way) == (holds, "yet" in detail)
    assert detail in seen.detail
