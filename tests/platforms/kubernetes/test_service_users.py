"""Listing custom resources: types that the cluster does not serve cost one request, and failed lists are named."""

import pytest

from simian_army.core.util.errors import Forbidden
from simian_army.platforms.kubernetes.api.discovery import KEPT
from simian_army.testing import FakeClock
from tests.faults.routes import SERVICE_USERS, resource
from tests.platforms.kubernetes.grounds import Ground
from tests.platforms.kubernetes.stub import connected, meta, obj, page, status
from tests.real.cluster.rights import account, forget, rule
from tests.stub_server import Reply, Request, serving
from tools.cluster.mesh import defined
from tools.cluster.plane import Cluster

BINDINGS = "targetgroupbindings.elbv2.k8s.aws"
ROUTES = "httproutes.gateway.networking.k8s.io"
INGRESSES = "ingresses.networking.k8s.io"
BINDING = obj("elbv2.k8s.aws/v1", "TargetGroupBinding", meta("web", "shop"))


def answer(request: Request) -> Reply:
    """Answer like a cluster with the load balancer of AWS, in a newer version than the one that we know."""
    if request.path == "/apis":
        version = {"groupVersion": "elbv2.k8s.aws/v1", "version": "v1"}
        group = {"name": "elbv2.k8s.aws", "versions": [version], "preferredVersion": version}
        return Reply(200, {"kind": "APIGroupList", "groups": [group, {"name": "apps", "versions": []}]})
    if request.path == "/apis/elbv2.k8s.aws/v1/namespaces/shop/targetgroupbindings":
        managed = {**BINDING["metadata"], "managedFields": [{"manager": "helm"}]}
        return page([{**BINDING, "metadata": managed}], kind="TargetGroupBindingList")
    return status(403, 'ingresses is forbidden: User "x" cannot list resource "ingresses"')


def test_only_what_is_served_is_listed_in_the_version_that_is_served() -> None:
    clock = FakeClock()
    with serving(answer) as server, connected(server.url, clock=clock) as cluster:
        found = cluster.list_each([BINDINGS, ROUTES, INGRESSES], "shop")
        assert found[BINDINGS] == [BINDING], "kept for a while, so without managedFields, two thirds of most objects"
        assert found[ROUTES] == (), "the server would deny a list of what it does not serve"
        assert isinstance(found[INGRESSES], Forbidden)
        requests = len(server.requests)
        assert requests == 3, "one to know what is served, and two lists"
        assert cluster.list_each([BINDINGS, ROUTES, INGRESSES], "shop") == found
        assert len(server.requests) == requests, "many checks in a row read the same"
        clock.advance(KEPT)
        assert cluster.list_each([BINDINGS], "shop")[BINDINGS] == [BINDING]
        assert len(server.requests) == requests + 2


def test_if_the_cluster_does_not_tell_what_it_serves_nothing_is_known() -> None:
    with serving(lambda _: status(403, "no")) as server, connected(server.url) as cluster:
        assert isinstance(cluster.list_each([BINDINGS], "shop")[BINDINGS], Forbidden)


def test_a_list_that_fails_delays_only_one_check() -> None:
    def fail(request: Request) -> Reply:
        return answer(request) if request.path == "/apis" else status(500, "no leader")

    with serving(fail) as server, connected(server.url) as cluster:
        (error,) = cluster.list_each([BINDINGS], "shop").values()
        assert "no leader" in str(error)
        requests = len(server.requests)
        assert cluster.list_each([BINDINGS], "shop") == {BINDINGS: error}
        assert len(server.requests) == requests


def test_objects_of_other_products_are_found_on_clusters(ground: Ground) -> None:
    (target_groups,) = [one for one in SERVICE_USERS if one["metadata"]["name"] == BINDINGS]
    binding = resource("elbv2.k8s.aws/v1beta1", "TargetGroupBinding", spec={"serviceRef": {"name": "web"}})
    binding["metadata"]["namespace"] = ground.scope
    with ground.connected() as cluster:
        assert cluster.list_each([BINDINGS, INGRESSES], ground.scope) == {BINDINGS: (), INGRESSES: []}
    with defined(ground.api, [target_groups]), ground.connected() as cluster:
        path = f"/apis/elbv2.k8s.aws/v1beta1/namespaces/{ground.scope}/targetgroupbindings"
        ground.api.create(path, binding)
        (found,) = cluster.list_each([BINDINGS], ground.scope)[BINDINGS]
    assert found["spec"] == binding["spec"]


def test_without_permissions_only_what_is_served_is_unknown(
    real_ground: Ground, real_cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    kubeconfig = account(real_cluster, real_ground.scope, "reader", [rule("", "pods", "get list")], [])
    forget(real_cluster, real_ground.scope, "reader")  # its empty ClusterRole
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig))
    with real_ground.connected() as cluster:
        found = cluster.list_each([BINDINGS, INGRESSES], real_ground.scope)
    assert found[BINDINGS] == ()
    assert isinstance(found[INGRESSES], Forbidden)
