"""A shop whose users are two calls away from Redis and from most of its gRPC services. See ``../shop/main.go``."""

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from tests.real.harness.release import Release
from tests.real.harness.report import Criterion
from tests.real.harness.traffic import errors, place_orders
from tests.real.monkeys.model import FRONTEND, TIMED_OUT, Case, Scenario, chaos
from tools.cluster import build
from tools.cluster.api import Obj
from tools.weaknesses.images import Contents, Image, go_version
from tools.weaknesses.services import REDIS, Service
from tools.weaknesses.testbed import Testbed

PORT = 8080
JOURNEY_NAMESPACE = "monkeys-shop-journey"


def _contents() -> Contents:
    return {"/shop": build.go_module(Path(__file__).parents[1] / "shop")}, {"Cmd": ["/shop"]}


SHOP = Image("shop", _contents, go_version)


def _role(name: str, *dependencies: str) -> Service:
    addresses = {f"{dependency.upper()}_ADDR": f"{dependency}:{PORT}" for dependency in dependencies}
    return Service(SHOP.name, replicas=1, env={"ROLE": name, **addresses})


def _grpc(name: str, *dependencies: str) -> Service:
    probe = {"readinessProbe": {"grpc": {"port": PORT}, "periodSeconds": 2, "timeoutSeconds": 3}}
    return replace(_role(name, *dependencies), container=probe)


_LEAVES = ("payment", "shipping", "email", "analytics")
WORKLOADS = {
    **{name: _grpc(name) for name in _LEAVES},
    "cart": replace(_grpc("cart"), env={"ROLE": "cart", "REDIS_ADDR": REDIS.address}, dependencies=(REDIS,)),
    "checkout": _grpc("checkout", "cart", *_LEAVES),
    FRONTEND: _role(FRONTEND, "cart", "checkout"),
}
"""One pod of each service, because more would leave the other scenarios no room."""
_EVICTED = {name: replace(WORKLOADS[name], replicas=2) for name in ("cart", "checkout", "payment")}
"""The services that lose a pod, to an eviction or to the restart of a slow dependency's callers."""

ORDER = {
    "workload": f"{JOURNEY_NAMESPACE}/{FRONTEND}",
    "steps": [
        {"request": "GET /product/42", "capture": {"token": {"regex": 'name="csrf" value="(.+?)"'}}},
        {"request": "POST /cart", "form": {"csrf": "{{token}}"}},
        {"request": "POST /checkout", "form": {"csrf": "{{token}}"}, "contains": "Thank you"},
    ],
    "outages": True,
}


def _slow(target: str, milliseconds: int) -> Obj:
    latency = {"use": "latency", "select": {"names": [target]}, "with": {"latency": milliseconds}}
    return {**latency, "hold": "30s", "callers": True, "restart_callers": True}


def _take_services_away(release: Release, testbed: Testbed) -> Iterator[Criterion]:
    """Stop a required and an optional service, and compare the journey's table with a shopper's orders."""
    namespace = testbed.namespace
    with place_orders(release, namespace, FRONTEND) as shopper:
        for service, expected in (("analytics", "works"), ("payment", "fails")):
            name = f"shop-journey-{service}"
            labels = {"simian-army/chaos.service-outage": "enabled"}
            testbed.node.admin.patch(f"{testbed.deployments}/{service}", {"metadata": {"labels": labels}})
            earlier = len(shopper.results())
            done = release.run_as_operator(*release.plugin, "inject", "service-outage", f"{namespace}/{service}")
            (release.results / f"{name}.log").write_text(done.stdout)
            lost = len(errors(shopper.results()[earlier:]))
            table = json.loads(release.simian("coverage", "--journey", "order", "--json"))
            cell = _outage_cell(table, f"{namespace}/Deployment/{service}")

            yield Criterion(f"{name}: the run passes", done.returncode == 0, f"exit code {done.returncode}")
            yield Criterion(
                f"{name}: ordering {expected}", bool(lost) == (expected == "fails"), f"{lost} orders failed"
            )
            yield Criterion(f"{name}: the table says {expected}", cell == expected, cell)


def _outage_cell(table: Obj, workload: str) -> str:
    (row,) = (row for row in table["workloads"] if row["workload"] == workload)
    return row["outage"]["state"] if row["outage"] else "not tested"


SCENARIOS = (
    Scenario(
        "shop",
        WORKLOADS | _EVICTED,
        [
            Case(
                "slow-redis",
                "weak",
                _slow("redis", 3000),
                ["failed"],
                "errors",
                failed=["cart"],
                causes=TIMED_OUT,
                mentions=["web → cart → redis"],
                is_testable=False,
            ),
            # /products uses checkout, but never reaches payment. It stands in for checkout, and does not test web.
            Case(
                "unused",
                "sound",
                chaos("pod-evict", "payment-*", callers=True),
                ["passed (partly measured)"],
                "nothing",
                passed=["payment"],
                only_measured=["checkout"],
                still_failed=["cart"],
            ),
            Case(
                "slow-shipping",
                "sound",
                _slow("shipping", 300),
                ["passed"],
                "slower",
                passed=["shipping", "checkout", FRONTEND],
                still_failed=["cart"],
                still_passed=["payment"],
            ),
        ],
        images=[SHOP],
    ),
    Scenario(
        "shop-journey",
        WORKLOADS,
        session=_take_services_away,
        annotations={},
        chart_values={"config": {"journeys": {"order": ORDER}}},
        images=[SHOP],
    ),
)
