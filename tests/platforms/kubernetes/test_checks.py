"""`simian check` tests each required Kubernetes permission in the right scope, and names any missing rule."""

from collections.abc import Callable

import pytest

from simian_army.core.model.entities import NOTE, Selector
from simian_army.faults.kubernetes.container_kill import ContainerKill
from simian_army.faults.kubernetes.latency.service_latency import ServiceLatency
from simian_army.faults.kubernetes.node_cordon import NodeCordon
from simian_army.faults.kubernetes.pod_evict import PodEvict
from simian_army.platforms.kubernetes.platform import Kubernetes
from tests.platforms.kubernetes.stub import connected, namespace
from tests.refusing import refusing_port
from tests.stub_server import Reply, Request, serving

DENIED = ("poddisruptionbudgets", "apiservices", "events")
RULE = '{apiGroups: ["policy"], resources: ["poddisruptionbudgets"], verbs: ["list"]}'


def answer(request: Request) -> Reply:
    """Answer like a server that denies only to list what stands in DENIED."""
    if request.method == "GET":
        return Reply(200, {"gitVersion": "v1.36.3"} if request.path == "/version" else namespace("kube-system"))
    if request.body["kind"] == "SelfSubjectRulesReview":
        return Reply(201, {"status": {"incomplete": True}})
    attributes = request.body["spec"]["resourceAttributes"]
    return Reply(201, {"status": {"allowed": attributes["resource"] not in DENIED}})


def lines_of(cluster: Kubernetes, *selectors: Selector, kinds: tuple[type, ...] = ()) -> set[str]:
    """Return what the check says about these selectors and faults."""
    lines = [evidence.detail for evidence in cluster.check([kind(cluster) for kind in kinds], selectors)]
    assert len(lines) == len(set(lines))
    return set(lines)


def test_version_cluster_and_permissions_are_reported() -> None:
    kinds = (PodEvict, NodeCordon, ContainerKill)
    with serving(answer) as server:
        with connected(server.url, namespaces=("shop", "!till", "till", "other")) as cluster:
            lines = lines_of(cluster, kinds=kinds)
        reviews = [request.content for request in server.requests if request.method == "POST"]
        assert len(reviews) == len(set(reviews)), "each is asked once"
        with connected(server.url, exec=True) as cluster:
            with_commands = lines_of(cluster, kinds=kinds)
    assert lines >= {
        "may list nodes in the whole cluster",
        "may create pods/eviction in shop",
        "may create pods/eviction in other",
        "may patch nodes in the whole cluster",
    }
    text = "\n".join(lines)
    commands_are_off = "fault container-kill: running commands"
    assert "v1.36.3" in text and "uid--kube-system" in text and "till" not in text
    assert commands_are_off in text and commands_are_off not in "\n".join(with_commands)


@pytest.mark.slow
def test_a_namespace_is_asked_once_for_all_that_is_granted_there() -> None:
    """With hundreds of namespaces, a question for each permission takes minutes."""
    evicting = {"verbs": ["create"], "apiGroups": [""], "resources": ["pods/eviction"]}
    one_pod = {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "resourceNames": ["web-1"]}

    def grant_evictions(request: Request) -> Reply:
        if request.method == "POST" and request.body["kind"] == "SelfSubjectRulesReview":
            return Reply(201, {"status": {"resourceRules": [one_pod, evicting], "incomplete": False}})
        return answer(request)

    namespaces = tuple(f"team-{number}" for number in range(50))
    with serving(grant_evictions) as server:
        with connected(server.url, namespaces=namespaces) as cluster:
            lines = lines_of(cluster, kinds=(PodEvict,))
        asked = [r.body["spec"].get("resourceAttributes", {}) for r in server.requests if r.method == "POST"]
    assert {f"may create pods/eviction in {namespace}" for namespace in namespaces} < lines
    assert "eviction" not in {attributes.get("subresource") for attributes in asked}
    assert "may list poddisruptionbudgets in team-49" not in lines, "what the rules do not grant is asked by itself"


@pytest.mark.slow
def test_what_selectors_read_must_be_listed_where_config_looks() -> None:
    budgets = [Selector(kind, facts=("replicas", "budgets")) for kind in ("deployment", "statefulset")]
    configmaps = Selector("configmap", scopes=("shop",))
    with serving(answer) as server:
        for namespaces, place, role in (
            (("*",), "the whole cluster", "a ClusterRole"),
            (("shop",), "shop", "a Role in namespace shop"),
        ):
            with connected(server.url, namespaces=namespaces) as cluster:
                assert lines_of(cluster, *budgets, configmaps) - lines_of(cluster) == {
                    f"may not list poddisruptionbudgets in {place}: add to {role}: {RULE}",
                    f"may list configmaps in {place}",
                }
                (unknown,) = [line for line in cluster.check([], [Selector("pods")]) if "'pods'" in line.detail]
                assert not unknown.holds


@pytest.mark.slow
def test_faults_go_on_without_events_so_a_missing_permission_is_only_noted() -> None:
    with serving(answer) as server, connected(server.url, namespaces=("shop",)) as cluster:
        (told,) = [evidence for evidence in cluster.check([PodEvict(cluster)]) if "create events" in evidence.detail]
    assert (told.holds, NOTE in told.facts) == (True, True)
    missing, _, advice = told.detail.partition(", so no Kubernetes Events are created for faults: ")
    assert missing == "may not create events in shop"
    assert advice.startswith("add to a Role in namespace shop: ")


@pytest.mark.slow
def test_permissions_to_watch_pods_and_callers_are_optional() -> None:
    def older_role(request: Request) -> Reply:
        wanted = request.body["spec"].get("resourceAttributes", {}) if request.method == "POST" else {}
        is_new = (wanted.get("verb"), wanted.get("resource")) in optional
        return Reply(201, {"status": {"allowed": False}}) if is_new else answer(request)

    optional = {("watch", "pods"), ("list", "services"), ("list", "configmaps")}
    with serving(older_role) as server, connected(server.url, namespaces=("shop",), search_configmaps=True) as cluster:
        found = list(cluster.check([PodEvict(cluster)]))
        required = list(cluster.check([ServiceLatency(cluster)]))

    for verb, resource in optional:
        (note,) = [evidence for evidence in found if f"{verb} {resource} in shop" in evidence.detail]
        assert (note.holds, NOTE in note.facts) == (True, True)
    assert [evidence.holds for evidence in required if "list services in shop" in evidence.detail] == [False]


@pytest.mark.slow
def test_a_cluster_that_is_away_or_answers_something_else_fails_the_check() -> None:
    with refusing_port() as port, connected(f"http://127.0.0.1:{port}") as cluster:
        (only,) = cluster.check([PodEvict(cluster)])
        assert not only.holds
        assert "cannot be reached" in only.detail

    def answer_yes(request: Request) -> Reply:
        return Reply(201, {"status": {"allowed": "yes"}}) if request.method == "POST" else Reply(200, {})

    with serving(answer_yes) as server, connected(server.url) as cluster:
        assert not any(evidence.holds for evidence in list(cluster.check([PodEvict(cluster)]))[1:])


@pytest.mark.slow
def test_custom_resources_that_are_not_installed_are_named() -> None:
    """One of two is enough: each is a target of the same faults."""
    mesh = Selector("virtualservice")
    gateway = Selector("backendtrafficpolicy")

    def answer_as(*installed: str) -> Callable[[Request], Reply]:
        def reply(request: Request) -> Reply:
            if request.path.startswith("/apis/") and request.method == "GET":
                kinds = [{"kind": kind} for kind in installed if request.path == "/apis/networking.istio.io/v1"]
                return Reply(200, {"resources": kinds}) if kinds else Reply(404, {})
            return answer(request)

        return reply

    for installed, fine in ((("VirtualService",), {True}), ((), {False})):
        with serving(answer_as(*installed)) as server, connected(server.url, namespaces=("shop",)) as cluster:
            lines = [line for line in cluster.check([], [mesh, gateway]) if "installed" in line.detail]
            assert ({line.holds for line in lines}, len(lines)) == (fine, 2)
            assert "backendtrafficpolicies.gateway.envoyproxy.io/v1alpha1 is not installed" in lines[1].detail
            assert cluster.find(gateway) == [], "there are none"


@pytest.mark.slow
def test_no_permission_is_missing_for_what_is_not_installed() -> None:
    def with_groups(request: Request) -> Reply:
        served = [{"name": "traefik.io", "versions": [{"version": "v1alpha1"}]}]
        return Reply(200, {"groups": served}) if request.path == "/apis" else answer(request)

    with serving(with_groups) as server, connected(server.url, namespaces=("shop",)) as cluster:
        lines = lines_of(cluster, kinds=(ServiceLatency,))
    assert {"may list ingressroutes in shop", "may list ingresses in shop"} <= lines
    assert not any("targetgroupbindings" in line for line in lines)


@pytest.mark.slow
def test_advice_for_one_object_grants_only_that_object() -> None:
    def deny_all(request: Request) -> Reply:
        return answer(request) if request.method == "GET" else Reply(201, {"status": {"allowed": False}})

    with serving(deny_all) as server, connected(server.url, namespaces=("shop",)) as cluster:
        lines = lines_of(cluster, Selector("deployment", facts=("rescheduling",)))
    (line,) = (line for line in lines if line.startswith("may not get configmaps cluster-autoscaler-status"))
    assert 'resourceNames: ["cluster-autoscaler-status"]' in line


@pytest.mark.slow
@pytest.mark.parametrize("reads_all", [False, True])
def test_confined_agent_is_warned_that_evictions_may_preempt(reads_all: bool) -> None:
    def deny_other_namespaces(request: Request) -> Reply:
        attributes = request.body["spec"].get("resourceAttributes", {}) if request.method == "POST" else {}
        is_denied = attributes.get("resource") == "pods" and "namespace" not in attributes
        return Reply(201, {"status": {"allowed": False}}) if is_denied else answer(request)

    with (
        serving(deny_other_namespaces) as server,
        connected(server.url, namespaces=("shop",), read_all_namespaces=reads_all) as cluster,
    ):
        lines = list(cluster.check([PodEvict(cluster)]))
    (line,) = [line for line in lines if "may not list pods in the whole cluster" in line.detail]
    assert line.holds is not reads_all, "only the setting makes the permission necessary"
    assert ("read_all_namespaces" in line.detail) is not reads_all
