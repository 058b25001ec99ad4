"""Facts about targets: their node, zone, region and disruption budgets, and the ConfigMaps and Secrets of a pod."""

from typing import Any

import structlog

from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.kubernetes.workload_facts import OBJECT
from simian_army.core.model.targets import places_of
from simian_army.platforms.kubernetes.api.metadata import parse_metadata
from simian_army.platforms.kubernetes.objects.facts import uses
from simian_army.platforms.kubernetes.objects.nodes import KEPT, SOON
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.workloads.finder import matches_place, split_by_node
from simian_army.testing import FakeClock
from tests.platforms.kubernetes.stub import FakeApi, Obj, connected, meta, obj, pod, shop
from tests.stub_server import serving

NODES = "/api/v1/nodes"
LABELS = {"topology.kubernetes.io/zone": "eu-1a", "topology.kubernetes.io/region": "eu-1"}
NODE = Target("kubernetes", "node", "uid--n1", "n1", "", "", None, {})


def node(name: str, labels: dict[str, str] = LABELS) -> Obj:
    return obj("v1", "Node", meta(name, labels=labels))


def pods_on(**nodes: str) -> list[Obj]:
    """Pods by the name of their node."""
    return [{**pod(name, "shop"), "spec": {"nodeName": node} if node else {}} for name, node in nodes.items()]


def place_of(cluster: Kubernetes, name: str = "web") -> dict[str, tuple[str, ...]]:
    target = NODE if name == "n1" else Target("kubernetes", "pod", f"uid-shop-{name}", name, "shop", "", None, {})
    found = cluster.read(target)
    assert found is not None
    return dict(places_of(found.facts))


def test_a_pod_stands_in_the_zone_and_region_of_its_node() -> None:
    objects = [node("n1"), node("n2", {"topology.kubernetes.io/zone": ""}), *pods_on(web="n1", other="n2", pending="")]
    api = FakeApi(objects)
    everything = {"node": ("n1",), "zone": ("eu-1a",), "region": ("eu-1",)}
    with serving(api) as server:
        with connected(server.url) as cluster:
            assert (place_of(cluster, "n1"), place_of(cluster)) == (everything, {"node": ("n1",)})
            assert f"GET {NODES}" not in server.lines(), "nodes are listed only where a limit asks for zones"
        with connected(server.url, zones=True) as cluster:
            assert place_of(cluster) == everything
            assert place_of(cluster, "other") == {"node": ("n2",)}, "without the labels, the zone is unknown"
            assert place_of(cluster, "pending") == {"node": (), "zone": (), "region": ()}
        assert "PartialObjectMetadata" in next(
            request.headers["accept"] for request in server.requests if request.path == NODES
        )
        api.forbidden.add(NODES)
        with connected(server.url, zones=True) as cluster:
            assert place_of(cluster) == {"node": ("n1",)}


def test_nodes_are_listed_once_a_minute_and_sooner_for_an_unknown_node() -> None:
    clock = FakeClock()
    with serving(FakeApi([node("n1"), *pods_on(web="n1", late="n9")])) as server:
        with connected(server.url, zones=True, clock=clock) as cluster:

            def lists(name: str) -> int:
                before = server.lines().count(f"GET {NODES}")
                place_of(cluster, name)
                return server.lines().count(f"GET {NODES}") - before

            assert [lists("web"), lists("web"), lists("late")] == [1, 0, 0]
            clock.advance(SOON)
            assert [lists("web"), lists("late")] == [0, 1]
            clock.advance(KEPT - 1)
            assert lists("web") == 0
            clock.advance(1)
            assert lists("web") == 1


def test_a_node_of_an_unknown_zone_matches_no_zone() -> None:
    nodes = [node(f"{zone}1", {"topology.kubernetes.io/zone": zone}) for zone in "abc"] + [node("lost", {})]
    found = [metadata for found in nodes if (metadata := parse_metadata(found))]
    for places, expected in (
        ((("zone", ("!b",)),), ["a1", "c1"]),
        ((("zone", ("*",)),), ["a1", "b1", "c1"]),
        ((("node", ("!a1",)), ("zone", ("a", "b"))), ["b1"]),
    ):
        assert [metadata.name for metadata in found if matches_place(places, metadata)] == expected


def test_running_pods_are_listed_on_each_selected_node() -> None:
    first, second = split_by_node(Selector("pod", labels="app=web"), ["n1", "n2"])
    assert first.fields == (("status.phase", "Running"), ("spec.nodeName", "n1"))
    assert (second.fields[-1], second.labels) == (("spec.nodeName", "n2"), "app=web")


CONFIGMAP = "configmap/a"
SECRET = "secret/a"


def with_container(part: str = "containers", **fields: Any) -> dict[str, Any]:
    return {"spec": {part: [{"name": "app", **fields}]}}


def with_volume(**volume: Any) -> dict[str, Any]:
    return {"spec": {"volumes": [{"name": "other"}, {"name": "v", **volume}]}}


USERS = {
    CONFIGMAP: [
        with_volume(configMap={"name": "a"}),
        with_volume(projected={"sources": [{"downwardAPI": {}}, {"configMap": {"name": "a"}}]}),
        with_container(envFrom=[{"configMapRef": {"name": "a"}}]),
        with_container("initContainers", env=[{"valueFrom": {"configMapKeyRef": {"name": "a", "key": "k"}}}]),
        with_container("ephemeralContainers", envFrom=[{"configMapRef": {"name": "a"}}]),
    ],
    SECRET: [
        with_volume(secret={"secretName": "a"}),
        with_volume(projected={"sources": [{"secret": {"name": "a"}}]}),
        with_volume(csi={"nodePublishSecretRef": {"name": "a"}}),
        with_volume(flexVolume={"secretRef": {"name": "a"}}),
        with_container(envFrom=[{"secretRef": {"name": "a"}}]),
        with_container(env=[{"valueFrom": {"secretKeyRef": {"name": "a", "key": "k"}}}]),
        {"spec": {"imagePullSecrets": [{"name": "a"}]}},
    ],
}
OTHERS = [{}, {"spec": {"volumes": None, "containers": "x"}}, with_volume(), with_container(env=[{}])]


def test_a_pod_uses_what_any_part_of_its_spec_names() -> None:
    for used, other in ((CONFIGMAP, SECRET), (SECRET, CONFIGMAP)):
        assert all(uses(pod, used) for pod in USERS[used])
        assert not any(uses(pod, used) for pod in USERS[other] + OTHERS)
        assert not any(uses(pod, f"{used[:-1]}b") for pod in USERS[used])


DEPLOYMENTS = Selector("deployment", facts=("budgets",))
POLICY = "/apis/policy/v1"


def budget(name: str, scope: str = "shop", selector: Any = None) -> Obj:
    spec = {"minAvailable": 1, "selector": {"matchLabels": {"app": "web"}} if selector is None else selector}
    return obj("policy/v1", "PodDisruptionBudget", meta(name, scope), spec=spec)


def test_budgets_are_read_with_few_lists_and_only_if_asked_for() -> None:
    objects = [found for number in range(30) for found in shop(scope=f"shop-{number}")]
    with serving(FakeApi([*objects, budget("a", "shop-7")])) as server:

        def lists() -> list[str]:
            return [line for line in server.lines() if "poddisruptionbudgets" in line]

        with connected(server.url, namespaces=("shop-*",)) as cluster:
            assert cluster.find(Selector("deployment", facts=("replicas",)))
            assert cluster.find(Selector("deployment", names=("nothing-*",), facts=("budgets",))) == []
            assert lists() == []
            budgets = {target.scope: target.facts["budgets"] for target in cluster.find(DEPLOYMENTS)}
            assert budgets == {f"shop-{number}": ["a"] if number == 7 else [] for number in range(30)}
            assert lists() == [f"GET {POLICY}/poddisruptionbudgets"]
        with connected(server.url, namespaces=("shop-1", "shop-2")) as cluster:
            cluster.find(DEPLOYMENTS)
            assert sorted(lists()[1:]) == [f"GET {POLICY}/namespaces/shop-{n}/poddisruptionbudgets" for n in (1, 2)]


def test_budgets_that_cannot_be_read_are_unknown_and_not_none() -> None:
    strange = budget("strange", selector={"matchExpressions": [{"key": "app", "operator": "Like"}]})
    for budgets, forbidden, expected, reason in (
        ([strange, budget("a")], set(), ["a"], '"Like" is not'),
        ([strange], set(), None, '"Like" is not'),
        ([budget("a")], {f"{POLICY}/namespaces/shop/poddisruptionbudgets"}, None, 'verbs: ["list"]'),
    ):
        with serving(FakeApi([*shop(), *budgets], forbidden)) as server:
            with connected(server.url, namespaces=("shop",)) as cluster, structlog.testing.capture_logs() as logs:
                (deployment,) = cluster.find(DEPLOYMENTS)
        assert deployment.facts["budgets"] == expected
        assert [reason in line["reason"] for line in logs if line["event"] == "unreadable"] == [True]


def test_budgets_of_cronjobs_and_bare_pods_and_of_what_has_no_pods() -> None:
    jobs = {"metadata": {"labels": {"app": "db"}}, "spec": {"template": {"metadata": {"labels": {"app": "web"}}}}}
    cronjob = obj("batch/v1", "CronJob", meta("c", "shop"), spec={"jobTemplate": jobs})
    objects = [cronjob, node("n1"), pod("bare", "shop"), budget("a"), budget("all", selector={})]
    with serving(FakeApi(objects)) as server, connected(server.url, namespaces=("shop",)) as cluster:
        for kind, budgets in (("cronjob", ["a", "all"]), ("node", None), ("pod", ["all"])):
            (target,) = cluster.find(Selector(kind, facts=("budgets",)))
            assert target.facts["budgets"] == budgets


def test_managed_fields_of_a_workload_are_there_for_those_who_ask() -> None:
    managers = [{"manager": "helm"}]
    web = obj("apps/v1", "Deployment", meta("web", "shop", managedFields=managers, finalizers=["a"]), spec={})

    with serving(FakeApi([web])) as server, connected(server.url, namespaces=("shop",)) as cluster:

        def fact(name: str) -> Any:
            return cluster.find(Selector("deployment", facts=(name,)))[0].facts[name]

        assert fact("metadata.finalizers") == ["a"]
        assert fact("metadata.managedFields") == managers
        assert fact("metadata") == web["metadata"]
        assert fact(OBJECT)["metadata"] == web["metadata"]
