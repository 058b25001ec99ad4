"""The pods that use a database are watched during its failover."""

from datetime import timedelta
from typing import Any

import pytest

from simian_army.engine import hold
from simian_army.engine.evidence import pod_watch
from simian_army.measuring import sampling
from simian_army.safety.probes import traffic
from tests.platforms.aws.databases import CACHE, CLUSTER, make
from tests.stories.aws.estate import Estate
from tests.stories.shop import DONE, FAILED, OPT_IN, Shop, monkey, workload
from tests.stub_server import Reply, serving
from tools.cluster.waiting import BUSY

pytestmark = pytest.mark.slow

FAIL_OVER = ("inject", "db-failover", "orders")


@pytest.fixture
def host(estate: Estate, shop: Shop, monkeypatch: pytest.MonkeyPatch) -> str:
    """The writer endpoint of the database ``orders``, in a fleet with both platforms."""
    monkeypatch.setattr(hold, "SLOWER", 0.1)
    monkeypatch.setattr(pod_watch, "AFTER_FAILOVER", timedelta(0))
    make(estate.world, CLUSTER)
    estate.join(shop)
    return estate.world.api("rds").describe_db_clusters()["DBClusters"][0]["Endpoint"]


def add_caller(shop: Shop, url: str = "", labels: dict[str, str] | None = None, **annotations: str) -> None:
    caller = workload("Deployment", "api", {OPT_IN: "enabled"} if labels is None else labels, replicas=2)
    caller["metadata"]["annotations"] = annotations
    caller["spec"]["template"]["spec"]["containers"][0]["env"] = [{"name": "DATABASE_URL", "value": url}]
    shop.clock.passed -= 3600  # so that its pods are stable
    shop.create(caller)
    shop.clock.passed += 3600


def crash_once_watched(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    """Crash the caller's pods after the failover is complete."""
    monkeypatch.setattr(pod_watch, "AFTER_FAILOVER", timedelta(seconds=2))
    must_wait = pod_watch.PodWatch.must_wait

    def crash(*args: Any) -> bool:
        if is_waiting := must_wait(*args):
            ended = {"exitCode": 1, "finishedAt": shop.clock.now().strftime("%Y-%m-%dT%H:%M:%SZ")}
            status = {"name": "api", "restartCount": 1, "state": {"running": {}}, "lastState": {"terminated": ended}}
            for pod in shop.pods("api"):
                shop.change("Pod", pod, {"status": {"containerStatuses": [status]}}, "/status")
        return is_waiting

    monkeypatch.setattr(pod_watch.PodWatch, "must_wait", crash)


@pytest.mark.parametrize("labels", [{OPT_IN: "enabled"}, {}])
def test_crashes_of_an_opted_in_caller_fail_the_run(
    estate: Estate, shop: Shop, host: str, monkeypatch: pytest.MonkeyPatch, labels: dict[str, str]
) -> None:
    add_caller(shop, f"postgres://shop@{host}:5432/orders", labels)
    crash_once_watched(shop, monkeypatch)
    done = estate.simian(*FAIL_OVER)
    assert (done.returncode, "shop/api" in done.stdout) == (FAILED if labels else DONE, True), done.stdout


def test_result_without_callers_prints_the_annotation_that_finds_them(estate: Estate, shop: Shop, host: str) -> None:
    done = estate.simian(*FAIL_OVER)
    assert (done.returncode, "No callers were found" in done.stdout) == (DONE, True)
    key, _, value = next(word for word in done.stdout.split() if word.endswith(f"={host}")).partition("=")

    add_caller(shop, **{key: value})
    again = estate.simian(*FAIL_OVER).stdout
    assert ("No callers were found" in again, "shop/api" in again) == (False, True), again


@pytest.mark.parametrize("way", ["reader", "alias", "cache"])
def test_caller_is_found_by_any_endpoint(estate: Estate, shop: Shop, host: str, way: str) -> None:
    target = "orders"
    if way == "reader":
        host = estate.world.api("rds").describe_db_clusters()["DBClusters"][0]["ReaderEndpoint"]
    elif way == "alias":
        spec = {"type": "ExternalName", "externalName": host}
        shop.create(
            {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db", "namespace": "shop"}, "spec": spec}
        )
        host = "db"
    else:
        target = "cache/sessions"
        make(estate.world, CACHE, "sessions")
        (group,) = estate.world.api("elasticache").describe_replication_groups()["ReplicationGroups"]
        host = group["NodeGroups"][0]["PrimaryEndpoint"]["Address"]
    add_caller(shop, f"tcp://{host}:5432")
    done = estate.simian("inject", "db-failover", target)
    assert ("No callers were found" in done.stdout, "shop/api" in done.stdout) == (False, True), done


@pytest.mark.parametrize(("callers", "is_measured"), [(None, True), ("true", True), ("false", False)])
def test_caller_gets_requests_by_hand_or_if_the_monkey_asks(
    estate: Estate, shop: Shop, host: str, callers: str | None, is_measured: bool
) -> None:
    add_caller(shop, f"postgres://shop@{host}:5432/orders", **{"simian-army/request": "/orders"})
    with pytest.MonkeyPatch.context() as patch, serving(lambda _: Reply(200)) as server:
        patch.setattr(traffic, "DEFAULT_TIMEOUT", BUSY)
        patch.setattr(sampling, "EVERY", 0.2)
        patch.setattr(sampling, "AFTER", 0.5)
        port = int(server.url.rpartition(":")[2])
        spec = {"selector": {"app": "api"}, "clusterIP": "127.0.0.1", "ports": [{"port": port}]}
        metadata = {"name": "api", "namespace": "shop"}
        shop.create({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})
        if callers:
            estate.join(shop, monkey("failovers", "db-failover", on="aws", callers=callers))
        done = estate.simian("once", "failovers") if callers else estate.simian(*FAIL_OVER)
    assert (done.returncode, bool(server.requests)) == (DONE, is_measured), done.stdout + done.stderr
