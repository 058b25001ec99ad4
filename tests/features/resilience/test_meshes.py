"""A test pod in a service mesh stays under the mesh's policies, and is not created for a dependency test."""

from unittest.mock import Mock

import pytest

from simian_army.core.util.errors import Forbidden, Refused
from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.replica import NotTested, Setup
from simian_army.features.resilience.replicas.kubernetes.discovery import PodDiscovery
from simian_army.features.resilience.replicas.kubernetes.mesh import (
    AUTHORIZATION,
    LINKERD_SERVERS,
    MESH_POLICIES,
    PEER_AUTHENTICATION,
)
from simian_army.features.resilience.replicas.kubernetes.pods import Pods
from tests.features.resilience.objects import obj, replica, service, web

ISTIO = replica(spec={"initContainers": [{"name": "istio-proxy"}]})
LINKERD = replica(spec={"initContainers": [{"name": "linkerd-proxy"}]})
AMBIENT = replica(metadata={"annotations": {"ambient.istio.io/redirection": "enabled"}})
AMBIENT_NAMESPACE = obj("Namespace", "shop", "", metadata={"labels": {"istio.io/dataplane-mode": "ambient"}})
CACHE = service("cache", 6379, clusterIP="10.96.0.9")
FORBIDDEN = dict.fromkeys(MESH_POLICIES, Forbidden("forbidden"))


def selecting(app, field="selector", namespace="shop"):
    return [obj("Policy", "callers", namespace, spec={field: {"matchLabels": {"app": app}}})]


@pytest.mark.parametrize(
    "cluster",
    [
        web(ISTIO, lists={AUTHORIZATION: selecting("web")}),
        web(ISTIO, lists={AUTHORIZATION: selecting("web", namespace="istio-system")}),
        web(AMBIENT, lists={PEER_AUTHENTICATION: selecting("web")}),
        web(LINKERD, lists={LINKERD_SERVERS: selecting("web", "podSelector")}),
        web(ISTIO, lists=FORBIDDEN),
        web(lists=FORBIDDEN),
    ],
    ids=["istio", "root namespace", "ambient", "linkerd", "unreadable", "unreadable and no replica"],
)
def test_label_that_a_policy_may_need_is_kept_behind_a_gate(cluster):
    pod = cluster.first_pod(attended=True)
    assert pod["metadata"]["labels"]["app"] == "web"
    assert pod["spec"]["readinessGates"]


@pytest.mark.parametrize(
    "cluster",
    [
        web(ISTIO, lists={AUTHORIZATION: selecting("cart")}),
        web(ISTIO, lists={AUTHORIZATION: [obj("Policy", "deny-all", spec={})]}),
        web(LINKERD, lists={AUTHORIZATION: Forbidden("forbidden")}),
        web(replica(), lists=FORBIDDEN),
    ],
    ids=["other workload", "whole namespace", "other mesh", "outside the mesh"],
)
def test_other_policies_need_no_label(cluster):
    assert cluster.first_pod()["metadata"]["labels"]["app"] != "web"


def test_label_that_enables_injection_is_kept():
    injected = {"sidecar.istio.io/inject": "true"}
    cluster = web(service("meshed", 80, selector={"app": "web", **injected}))
    for each in cluster.objects[:2]:
        each["spec"]["template"]["metadata"]["labels"].update(injected)
    assert cluster.first_pod(port="http")["metadata"]["labels"].items() >= injected.items()


@pytest.mark.parametrize("meshed", [ISTIO, LINKERD, AMBIENT, AMBIENT_NAMESPACE])
def test_plan_proxies_no_dependency(meshed):
    cluster = web(meshed, CACHE)
    (cache,) = cluster.plan(dependencies=["cache"]).plan.dependencies
    assert "mesh" in cache.problem
    assert not cluster.plan(dependencies=["cache"], only=["shutdown"]).plan.delayable
    with pytest.raises(Refused, match="mesh"):
        cluster.plan(only=["dependency"], attended=True)


def test_discovery_ignores_the_tunnel_and_tests_nothing():
    cluster = web(AMBIENT, CACHE)
    found = PodDiscovery(cluster, cluster.plan(attended=True)).identify(
        [Peer("10.96.0.9", 6379), Peer("10.1.0.4", 15008)]
    )
    assert ["mesh" in each.problem for each in found.dependencies] == [True]
    assert not found.outside


def test_dry_run_reveals_newly_enabled_injection():
    cluster = web(replica(), CACHE)
    cluster.webhook = lambda pod: pod["spec"]["containers"].append({"name": "istio-proxy"})
    assert cluster.first_pod(dependencies=["cache"])
    with pytest.raises(Refused, match="mesh"):
        cluster.first_pod(dependencies=["cache"], only=["dependency"])


def test_previous_pod_reveals_newly_enabled_injection():
    cluster = web(replica(), CACHE)
    created = []
    pods = Pods(Mock(), cluster.plan(), created.append, Mock(), Mock(obj=ISTIO), None)
    with pytest.raises(NotTested, match="mesh"):
        pods.start(Setup(Step(), "cache"))
    assert not created
