"""On a real API server, releases succeed during and after a fault that changes one of an object's fields."""

import itertools
import json
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from simian_army.core.model import marks
from simian_army.core.model.entities import Fault, Json, Mark, Selector, Target
from simian_army.core.util.errors import Conflict
from simian_army.faults.kubernetes.common.field_owners import owners_of, restore_all_owners
from simian_army.faults.kubernetes.config_fault import ConfigFault
from simian_army.faults.kubernetes.pod_failure import MISSING_IMAGE, PodFailure
from simian_army.faults.kubernetes.route_fault.route_fault import RouteFault
from simian_army.faults.kubernetes.scale_down import ScaleDown
from simian_army.platforms.kubernetes.api.kinds import find_kind
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from tests.faults.fake_port import sign
from tests.faults.routes import ROUTED, http_route, traffic_policy, virtual_service
from tools.cluster.mesh import create_in, mesh_resources
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until

SPACE = "field-faults"
POD = {"containers": [{"name": "app", "image": "example.invalid/app:1"}]}
TEMPLATE = {"metadata": {"labels": {"app": "one"}}, "spec": POD}
WORKLOAD = {"selector": {"matchLabels": {"app": "one"}}, "template": TEMPLATE, "replicas": 2}
DEPLOYMENT = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "one"}, "spec": WORKLOAD}
CONFIGMAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "one"}, "data": {"a": "1"}}
VIRTUAL_SERVICE = {**virtual_service(http_route("menu"), http_route("reviews")), "metadata": {"name": "one"}}
POLICY = {**traffic_policy(), "metadata": {"name": "one"}}


def release(cluster: Cluster, url: str, obj: Json) -> None:
    """Apply an object as Helm does, and wait until controllers write to it no more."""
    headers = {"Content-Type": "application/apply-patch+yaml"}
    cluster.admin.raw("PATCH", f"{url}?fieldManager=helm", obj, headers)
    versions: list[str] = []

    def is_settled() -> bool:
        versions.append(cluster.admin.get(url)["metadata"]["resourceVersion"])
        return len(versions) > 6 and len(set(versions[-6:])) == 1

    until("controllers to write no more", is_settled)
    if "status" in obj:
        cluster.admin.patch(f"{url}/status", {"status": obj["status"]})


def url_of(obj: Json) -> str:
    return find_kind(obj["kind"].lower()).path(SPACE, obj["metadata"]["name"])


@pytest.fixture(scope="module")
def port(real_cluster: Cluster) -> Iterator[Kubernetes]:
    """A connection to the cluster, which has a namespace of our own."""
    real_cluster.namespace(SPACE)
    place = ClusterSettings(context=real_cluster.context, namespaces=(SPACE,), fleet="fleet", key=b"key")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", str(real_cluster.kubeconfig))
        port = Kubernetes.connect(place)
    yield port
    port.close()
    real_cluster.remove_namespace(SPACE)


@pytest.fixture(scope="module")
def mesh(real_cluster: Cluster, port: Kubernetes) -> Iterator[None]:
    """The resources of meshes and gateways, and what the examples lead to."""
    del port  # it creates the namespace
    with mesh_resources(real_cluster):
        for obj in ROUTED:
            create_in(real_cluster, SPACE, obj)
        yield


def prepare(port: Kubernetes, fault_kind: Any, name: str, params: Json, kind: str = "") -> tuple[Any, Fault, Mark]:
    target = port.read(port.find(Selector(kind or fault_kind.target_kind, names=(name,)))[0])
    assert isinstance(target, Target)
    kind = fault_kind(port)
    fault = Fault(kind.name, target, params, kind.prepare(Fault(kind.name, target, params)))
    return kind, fault, sign(fault)


def inject(kind: Any, fault: Fault, mark: Mark) -> None:
    """Inject once controllers have stopped writing to the object: a change in between refuses the fault."""

    def injected() -> bool:
        try:
            kind.inject(fault, mark)
        except Conflict:
            return False
        return True

    until("the injection", injected)


@pytest.mark.parametrize(
    ("fault", "obj", "change"),
    [
        ((ScaleDown, {"to": 1}), DEPLOYMENT, ("spec", "replicas", 3)),
        ((ConfigFault, {"key": "a", "change": "remove"}), CONFIGMAP, ("data", "a", "new")),
        ((RouteFault, {"latency": 300}), VIRTUAL_SERVICE, ("spec", "http", [http_route("menu")])),
        (
            (RouteFault, {"status": 503}),
            POLICY,
            ("spec", "faultInjection", {"abort": {"httpStatus": 500, "percentage": 1}}),
        ),
    ],
    ids=["scale-down", "config-fault", "virtual-service", "traffic-policy"],
)
@pytest.mark.usefixtures("mesh")
def test_the_field_belongs_to_its_release_again(
    real_cluster: Cluster, port: Kubernetes, fault: tuple[Any, Json], obj: Any, change: tuple[str, str, object]
) -> None:
    """``change`` is what the next release changes: the field that the fault had changed, and its new value."""
    fault_kind, params = fault
    part, field, next_value = change
    url = url_of(obj)
    path = (part, field)
    release(real_cluster, url, obj)
    kind, prepared, mark = prepare(port, fault_kind, "one", params, obj["kind"].lower())
    before = real_cluster.admin.get(url)
    inject(kind, prepared, mark)
    until("the revert", lambda: kind.revert(prepared, mark).holds)
    after = real_cluster.admin.get(url)
    assert (after[part], owners_of(after, path)) == (before[part], owners_of(before, path))
    assert "simian-army" not in json.dumps(after["metadata"])

    inject(kind, prepared, mark)
    release(real_cluster, url, obj)
    until("the revert", lambda: kind.revert(prepared, mark).holds)
    release(real_cluster, url, {**obj, part: {**obj[part], field: next_value}})
    assert real_cluster.admin.get(url)[part][field] == next_value


def test_replicasets_lose_the_copies_of_the_mark_and_a_pod_gets_its_image_back(
    real_cluster: Cluster, port: Kubernetes
) -> None:
    real_cluster.deployment(SPACE, "web", 2)
    real_cluster.settle(SPACE)
    replicasets = f"/apis/apps/v1/namespaces/{SPACE}/replicasets"

    def is_copied() -> bool:
        return any(marks.is_marked(replicaset) for replicaset in real_cluster.admin.items(replicasets))

    kind, fault, mark = prepare(port, ScaleDown, "web", {"to": 1})
    inject(kind, fault, mark)
    until("a copy of the mark", is_copied)
    until("the revert", lambda: kind.revert(fault, mark).holds)
    assert not is_copied()

    before = real_cluster.pods(SPACE)[0]
    kind, fault, mark = prepare(port, PodFailure, before["metadata"]["name"], {})
    inject(kind, fault, mark)
    pod = f"/api/v1/namespaces/{SPACE}/pods/{fault.target.name}"
    assert real_cluster.admin.get(pod)["spec"]["containers"][0]["image"] == MISSING_IMAGE
    until("the revert", lambda: kind.revert(fault, mark).holds)
    assert real_cluster.admin.get(pod)["spec"]["containers"] == before["spec"]["containers"]


@pytest.mark.usefixtures("mesh")
@pytest.mark.parametrize("obj", [VIRTUAL_SERVICE, POLICY], ids=["virtual-service", "traffic-policy"])
def test_the_definitions_of_meshes_and_gateways_accept_every_fault(
    real_cluster: Cluster, port: Kubernetes, obj: Json
) -> None:
    release(real_cluster, url_of(obj), obj)
    before = real_cluster.admin.get(url_of(obj))["spec"]
    every_fault: tuple[Json, ...] = (
        {"latency": 1, "percent": 0.01},
        {"latency": 60_000, "status": 599},
        {"latency": 1500, "grpc_status": "UNAUTHENTICATED", "percent": 12.5},
    )
    for params in every_fault:
        kind, fault, mark = prepare(port, RouteFault, "one", params, obj["kind"].lower())
        kind.inject(fault, mark)
        seen = kind.observe(fault)
        assert seen.holds, seen.detail
        assert kind.revert(fault, mark).holds
        assert real_cluster.admin.get(url_of(obj))["spec"] == before


def test_owners_are_restored_while_a_controller_keeps_writing(real_cluster: Cluster, port: Kubernetes) -> None:
    """As during a rollout. The controller's first write adds a field manager, which must not be lost."""
    obj = {**CONFIGMAP, "metadata": {"name": "busy"}}
    url = url_of(obj)
    writes = itertools.count()
    release(real_cluster, url, obj)
    before = real_cluster.admin.get(url)
    (target,) = port.find(Selector("configmap", names=("busy",)))
    port.patch(target, [{"op": "replace", "path": "/data/a", "value": "2"}])

    def patch_after_the_controller(target: Target, changes: list[Json]) -> None:
        real_cluster.admin.patch(f"{url}?fieldManager=controller", {"data": {"progress": str(next(writes))}})
        port.patch(target, changes)

    contended = SimpleNamespace(get=port.get, patch=patch_after_the_controller)
    assert restore_all_owners(contended, target, ("data",), before) == ""
    after = real_cluster.admin.get(url)
    assert [owner[0] for key in ("a", "progress") for owner in owners_of(after, ("data", key))] == [
        "helm",
        "controller",
    ]
