"""Finding targets by selector: the matches, their facts, and the number of requests."""

from collections.abc import Iterable

import pytest
import structlog

from simian_army.core.model.entities import Level, Selector
from simian_army.core.util.errors import Forbidden, PlatformError
from tests.platforms.kubernetes.stub import FakeApi, Obj, connected, meta, namespace, obj, pod, shop
from tests.stub_server import serving

POD = Selector("pod")
REPLICASETS = "/apis/apps/v1/namespaces/shop/replicasets"


def replicaset(name: str, owner: Obj | None = None, **more: str) -> Obj:
    return obj("apps/v1", "ReplicaSet", meta(name, "shop", owner, **more))


def test_a_target_that_is_read_has_all_facts_and_one_that_is_found_those_that_are_asked_for() -> None:
    web = {**pod("web", "shop"), "spec": {"nodeName": "n1"}, "status": {"phase": "Running", "conditions": []}}
    with serving(FakeApi([namespace("shop"), web])) as server:
        with connected(f"{server.url}/", namespaces=("shop",)) as cluster:
            (target,) = cluster.find(Selector("pod", facts=("node", "spec.nodeName", "spec.absent.deep")))
            assert target.facts == {"node": "n1", "spec.nodeName": "n1", "spec.absent.deep": None}
            found = cluster.read(target)
            assert found is not None
            state = {"phase": "Running", "node": "n1", "ready": False, "terminating": False, "mirror": False}
            subject = {"images": {}, "revision": None}
            assert found.facts == {"resourceVersion": "1", **state, "places": {"node": ["n1"]}, **subject}
            web["metadata"]["labels"] = 7
            with pytest.raises(PlatformError, match="pod shop/web: cannot parse"):
                cluster.read(target)


def test_the_server_filters_where_it_can() -> None:
    with serving(FakeApi(shop(pods=3))) as server, connected(server.url, namespaces=("shop",)) as cluster:
        for names, found, sent in (
            (("web-1-1", "web-1-2", "!*-2"), ["web-1-1"], ",metadata.name=web-1-1"),
            (("web-*", "!*-1"), ["web-1-0", "web-1-2"], ""),
            (("web-1-1", "!web-1-1"), [], ""),
        ):
            selector = Selector("pod", labels="app=web", names=names, fields=(("spec.schedulerName", "a,b=c"),))
            server.requests.clear()
            assert [target.name for target in cluster.find(selector)] == found
            query = server.requests[0].query
            assert query["fieldSelector"] == rf"spec.schedulerName=a\,b\=c,status.phase=Running{sent}"
            assert query["labelSelector"] == "app=web"
        accepted = server.requests[0].headers["accept"]
        assert "as=PartialObjectMetadataList" in accepted, "complete, 10,000 pods take 1 GB"


def test_only_the_configured_namespaces_are_read() -> None:
    with serving(FakeApi([*shop(), *shop(scope="other"), *shop(scope="shop-2")])) as server:
        with connected(server.url, namespaces=("shop", "other")) as cluster:
            assert len(cluster.find(POD)) == 4
            assert len(cluster.find(Selector("pod", scopes=("sh*",)))) == 2
            requests = len(server.requests)
            assert cluster.find(Selector("pod", scopes=("shop-2",))) == []
            assert len(server.requests) == requests
        assert all("/namespaces/" in request.path for request in server.requests), "exact names need no ClusterRole"
        with connected(server.url, namespaces=("shop*", "!shop-2")) as cluster:
            assert {target.scope for target in cluster.find(POD)} == {"shop"}
        assert "GET /api/v1/pods" not in server.lines()


def test_many_namespaces_or_owners_are_read_with_one_list() -> None:
    namespaces = [namespace(f"shop-{number}") for number in range(30)]
    with serving(FakeApi([*shop(), *shop(scope="other"), *namespaces])) as server:
        with connected(server.url, namespaces=("shop*",)) as cluster:
            assert {target.scope for target in cluster.find(POD)} == {"shop"}
            assert server.lines().count("GET /api/v1/pods") == 1
    owners = [replicaset(f"rs-{number}") for number in range(30)]
    pods = [pod(owner["metadata"]["name"], "shop", owner) for owner in owners]
    with serving(FakeApi([namespace("shop"), *owners, *pods])) as server:
        with connected(server.url, namespaces=("shop",)) as cluster:
            assert len(cluster.find(POD)) == 30
            assert len(server.requests) == 3


def test_only_pods_of_a_workload_have_a_group_and_are_replaced() -> None:
    node = obj("v1", "Node", meta("n1"))
    not_controlled = pod("not-controlled", "shop", replicaset("rs"))
    not_controlled["metadata"]["ownerReferences"][0]["controller"] = False
    leaving = pod("leaving", "shop", deletionTimestamp="2026-01-02T03:04:05Z")
    objects = [namespace("shop"), node, pod("bare", "shop"), pod("static", "shop", node), not_controlled, leaving]
    with serving(FakeApi(objects)) as server, connected(server.url, namespaces=("shop",)) as cluster:
        found = {target.name: target for target in cluster.find(POD)}
    assert found.keys() == {"bare", "static", "not-controlled"}
    assert {(target.group, target.replaced) for target in found.values()} == {("", False)}
    assert found["static"].levels[0] == Level("Node", "n1", {})
    assert [level.kind for level in found["not-controlled"].levels] == ["Namespace"]


def test_an_owner_of_a_custom_kind_is_found_through_discovery() -> None:
    kinds = [{"kind": "Rollout", "name": name, "namespaced": True} for name in ("rollouts/scale", "rollouts")]
    preferred: Obj = {"/apis/argoproj.io": {"preferredVersion": {"version": "v1"}}}
    rollout = obj("argoproj.io/v1", "Rollout", meta("web", "shop", labels={"a": "b"}))
    # the version of a reference may not be served any more
    for version, discovery in (("v1", {}), ("v1alpha1", preferred)):
        owned = pod("web-1", "shop", {**rollout, "apiVersion": f"argoproj.io/{version}"})
        answers = {"/apis/argoproj.io/v1": {"resources": kinds}, **discovery}
        with serving(FakeApi([namespace("shop"), rollout, owned], answers=answers)) as server:
            with connected(server.url, namespaces=("shop",)) as cluster:
                for _ in range(2):
                    (target,) = cluster.find(POD)
                    assert (target.group, target.levels[0]) == ("shop/Rollout/web", Level("Rollout", "web", {"a": "b"}))
                assert server.lines().count("GET /apis/argoproj.io/v1") == 1


@pytest.mark.parametrize("why", ["forbidden", "gone", "another uid", "unknown kind", "unreadable"])
def test_the_labels_of_an_owner_that_cannot_be_read_are_unknown(why: str) -> None:
    for number_of_pods in (1, 12):  # owners are read one by one, or with a list
        names = [f"rs-{number}" for number in range(number_of_pods)]
        owners = [replicaset(name) for name in names]
        pods = [pod(f"of-{owner['metadata']['name']}", "shop", owner) for owner in owners]
        for found, owner in zip(pods, owners, strict=True):
            if why == "another uid":
                owner["metadata"]["uid"] = "new"
            if why == "unreadable":
                owner["metadata"]["creationTimestamp"] = None
            if why == "unknown kind":
                found["metadata"]["ownerReferences"][0]["apiVersion"] = "gone.example/v1"
        forbidden = {REPLICASETS, *(f"{REPLICASETS}/{name}" for name in names)} if why == "forbidden" else set()
        api = FakeApi([namespace("shop"), *pods, *([] if why == "gone" else owners)], forbidden)
        with serving(api) as server, connected(server.url, namespaces=("shop",)) as cluster:
            with structlog.testing.capture_logs():
                levels = [target.levels[0] for target in cluster.find(POD)]
        assert levels == [Level("ReplicaSet", name, None) for name in names]


@pytest.mark.parametrize("count", [1, 12], ids=["read one by one", "read with a list"])
def test_an_owner_that_cannot_be_read_is_logged_once_and_again_if_something_changes(count: int) -> None:
    owners = [obj("db.example/v1", "Database", meta(f"db-{number}", "shop")) for number in range(count)]
    pods = [pod(f"of-{owner['metadata']['name']}", "shop", owner) for owner in owners]
    served = {"resources": [{"name": "databases", "kind": "Database", "namespaced": True}]}
    api = FakeApi([namespace("shop"), *pods, *owners])
    databases = {"/apis/db.example/v1/namespaces/shop/databases", "/apis/db.example/v1/namespaces/shop/databases/db-0"}
    with serving(api) as server, connected(server.url, namespaces=("shop",)) as cluster:

        def logged(forbidden: Iterable[str] = ()) -> list[str]:
            api.forbidden = set(forbidden)
            with structlog.testing.capture_logs() as logs:
                for _ in range(3):
                    cluster.find(POD)
            return [line["resource"] for line in logs if line["event"] == "unreadable"]

        assert logged() == ["db.example/v1 Database"], "it is not served"
        assert logged(["/apis/db.example/v1"]) == ["db.example/v1 Database"], "another reason"
        api.answers["/apis/db.example/v1"] = served
        assert logged(databases) == ["databases"]
        assert logged() == []
        assert logged(databases) == ["databases"], "it has come back"


def test_annotations_that_a_replicaset_copied_from_its_deployment_do_not_count() -> None:
    """Kubernetes copies them, and does not remove the copy when the owner takes the annotation back."""
    for of_deployment in (True, False):
        objects = shop()
        found = objects[2]["metadata"]
        found["annotations"] = {"simian-army/spare-on": "2026-12-22"}
        if not of_deployment:
            del found["ownerReferences"]
        with serving(FakeApi(objects)) as server, connected(server.url) as cluster:
            labels = cluster.find(POD)[0].levels[0].labels
        assert labels == ({} if of_deployment else {"annotation:simian-army/spare-on": "2026-12-22"})


def test_pods_of_a_workload_share_one_copy_of_their_labels_and_levels() -> None:
    with serving(FakeApi(shop(pods=3), page_size=1)) as server, connected(server.url) as cluster:
        first, *others = cluster.find(POD)
        assert len(others) == 2
        assert all(other.labels is first.labels and other.levels is first.levels for other in others)


def test_owners_that_own_each_other_end_unread() -> None:
    one = replicaset("one")
    two = replicaset("two")
    one["metadata"] = meta("one", "shop", two)
    two["metadata"] = meta("two", "shop", one)
    with serving(FakeApi([namespace("shop"), one, two, pod("a", "shop", one)])) as server:
        with connected(server.url, namespaces=("shop",)) as cluster:
            assert cluster.find(POD)[0].levels[-2].labels is None


def test_pods_are_found_without_permission_to_read_namespaces() -> None:
    with serving(FakeApi(shop(), {"/api/v1/namespaces", "/api/v1/namespaces/shop"})) as server:
        for namespaces in (("*",), ("shop",)):
            with connected(server.url, namespaces=namespaces) as cluster, structlog.testing.capture_logs():
                assert [target.levels[-1] for target in cluster.find(POD)] == [Level("Namespace", "shop", None)] * 2
    with serving(FakeApi([], {"/api/v1/namespaces/shop/pods"})) as server:
        with connected(server.url, namespaces=("shop",)) as cluster:
            with pytest.raises(Forbidden, match=r'Role in namespace shop: .*resources: \["pods"\], verbs: \["list"\]'):
                cluster.find(POD)


def test_pods_are_found_without_permission_to_list_all_namespaces_at_once() -> None:
    lists = {"/api/v1/pods", "/apis/apps/v1/replicasets", "/apis/apps/v1/deployments"}
    with serving(FakeApi([*shop(pods=1), *shop(pods=1, scope="other")], lists)) as server:
        with connected(server.url) as cluster:
            found = cluster.find(POD)
    assert {target.scope for target in found} == {"shop", "other"}
    assert all(level.labels is not None for target in found for level in target.levels)
