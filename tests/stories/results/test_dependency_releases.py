"""``api`` calls ``db``, whose team ships a release during a fault on ``api``."""

import threading
from datetime import datetime, timedelta
from unittest.mock import Mock

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.reasons import Code
from simian_army.core.util.errors import PlatformError
from simian_army.measuring import sampling
from simian_army.platforms.kubernetes.pods import pod_feeds
from tests.stories.pooled_caller import wait_for
from tests.stories.shop import OPT_IN, events, monkey, result, run_monkey, workload
from tests.stub_server import Reply, serving

pytestmark = pytest.mark.slow

API = "shop/Deployment/api"


def create_workloads(shop, db_kind="Deployment", address="http://db:80"):
    api = workload("Deployment", "api", {}, replicas=4)
    api["metadata"]["labels"] = {OPT_IN: "enabled"}
    api["spec"]["template"]["spec"]["containers"][0]["args"] = [address]
    spec = {"selector": {"app": "db"}, "clusterIP": "None", "ports": [{"port": 80}]}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db", "namespace": "shop"}, "spec": spec}
    shop.create(api, workload(db_kind, "db", {}, replicas=1), service)
    shop.clock.passed += 3  # timestamps have whole seconds, and the pods must be older than the fault


def release_db(shop, kind="Deployment"):
    shop.change(kind, "db", {"spec": {"template": {"metadata": {"annotations": {"version": "2"}}}}})
    assert shop.server.settle(60)


def pod_source(app):
    return app.fault_holder.evidence.pods.sources["kubernetes"]()


@pytest.mark.parametrize(("is_readable", "code"), [(True, Code.RELEASED), (False, Code.STEADY_STATE_BROKEN)])
def test_errors_after_a_dependencys_release_are_inconclusive(shop, monkeypatch, is_readable, code):
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.2)
    create_workloads(shop)
    if not is_readable:
        for read in ("read_release_start", "read_releases"):
            monkeypatch.setattr(pod_feeds, read, Mock(side_effect=PlatformError("timed out")))
    is_broken = threading.Event()
    with serving(lambda _: Reply(500 if is_broken.is_set() else 200)) as page:
        probes = f"[{{http: '{page.url}'}}]"
        fault = "scale-down, params: {to: 3}"
        shop.configure(monkey("held", fault, select="{names: [api]}", hold="1h", steady_state=probes))
        with shop.app() as app:
            run = run_monkey(app, "held").run.id
            release_db(shop)
            shop.clock.off += timedelta(seconds=2)
            is_broken.set()
            wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))
            is_broken.clear()

            judged = OutcomeData.from_json(result(app, run))

            assert judged.coded_detail.code is code
            assert bool(app.context.ledger.stopped_groups()) is not is_readable


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
def test_only_a_new_template_since_the_injection_is_a_release(shop, kind):
    create_workloads(shop, kind)
    shop.configure()
    db = f"shop/{kind}/db"
    since = shop.clock.now() - timedelta(seconds=2)
    with shop.app() as app:
        shop.change(kind, "db", {"spec": {"replicas": 2}})
        assert shop.server.settle(60)
        assert pod_source(app).release_start(db, since) is None

        release_db(shop, kind)
        assert pod_source(app).release_start(db, since) >= since.timestamp()
        assert pod_source(app).release_start(db, shop.clock.now() + timedelta(seconds=2)) is None


@pytest.mark.parametrize(("kind", "revision"), [("Deployment", "ReplicaSet"), ("StatefulSet", "ControllerRevision")])
def test_creation_in_the_second_of_the_injection_is_no_release(shop, kind, revision):
    create_workloads(shop, kind)
    shop.configure()
    objects = [each["metadata"] for each in (*shop.server.objects(revision), *shop.server.objects("Pod"))]
    created = min(each["creationTimestamp"] for each in objects if each["name"].startswith("db-"))
    with shop.app() as app:
        assert pod_source(app).release_start(f"shop/{kind}/db", datetime.fromisoformat(created)) is None


def test_release_whose_pods_never_start_explains_nothing(shop):
    create_workloads(shop)
    shop.configure()
    since = shop.clock.now() - timedelta(seconds=2)
    for node in shop.server.objects("Node"):
        shop.change("Node", node["metadata"]["name"], {"spec": {"unschedulable": True}})
    release_db(shop)
    with shop.app() as app:
        assert pod_source(app).release_start("shop/Deployment/db", since) is None


@pytest.mark.parametrize(
    ("address", "only_in", "dependencies"),
    [
        ("http://db:80", "", ["shop/Deployment/db"]),
        ("http://db:80", "shop", ["shop/Deployment/db"]),
        ("http://db.shop:80", "bank", []),
        ("db", "", []),
    ],
)
def test_dependency_is_an_address_that_the_run_may_see(shop, address, only_in, dependencies):
    create_workloads(shop, address=address)
    shop.configure()
    with shop.app() as app:
        assert pod_source(app).dependencies(API, only_in) == dependencies
