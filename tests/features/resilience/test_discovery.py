"""Discovering dependencies in an attended test, from a workload's manifest and its pod's connections."""

import pytest

from simian_army.core.model.resilience.dependency_facts import DependencyFacts
from simian_army.core.model.resilience.discovery import Source
from simian_army.core.util.errors import Forbidden, PlatformError, Refused
from simian_army.core.util.printed_commands import Destination, thread_destination
from simian_army.core.util.values import replace
from simian_army.features.resilience.harness.messages import Step, decode_spec
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.replica import Setup
from simian_army.features.resilience.replicas.kubernetes.discovery import PodDiscovery
from tests.features.resilience.objects import Cluster, obj, replica, service, web, web_service, workload

CACHE = service("cache", 6379, clusterIP="10.96.0.20", selector={"app": "cache"})
DB = service("db", 5432, namespace="data", clusterIP="10.96.0.30")
TO_CACHE = Peer("10.96.0.20", 6379)
TO_DB = Peer("10.96.0.30", 5432)
SETTINGS = obj("ConfigMap", "settings", data={"CACHE": "redis://cache:6379", "DB": "db.data:5432"})
FROM_SETTINGS = {"envFrom": [{"configMapRef": {"name": "settings"}}]}


def probe(path, port="http", **headers):
    return {
        "httpGet": {"path": path, "port": port, "httpHeaders": [{"name": k, "value": v} for k, v in headers.items()]}
    }


def heads(cluster, **params):
    variables = cluster.first_pod(**params)["spec"]["initContainers"][0]["env"]
    return decode_spec(next(each["value"] for each in variables if each["name"] == "SPEC")).requests


def paths(cluster, **params):
    return [head.split()[1] for head in heads(cluster, **params)]


def sources(cluster, **params):
    return {each.name: each.source for each in cluster.plan(attended=True, **params).plan.dependencies}


def discovery_in(cluster, **params):
    return PodDiscovery(cluster, cluster.plan(attended=True, **params))


# Paths

PROBED = {
    "livenessProbe": probe("healthz"),
    "readinessProbe": probe("/ready", host="shop.example", token="t"),
    "startupProbe": probe("/admin", 9090),
}


def test_only_the_root_and_the_probes_on_the_port_are_tried():
    assert paths(web(app=PROBED), attended=True) == ["/", "/ready", "/healthz"]
    assert paths(web(app=PROBED)) == []


def test_probe_headers_go_only_to_their_path_except_for_the_host():
    root, ready, _ = heads(web(app=PROBED), attended=True)
    (given,) = heads(web(app=PROBED), attended=True, request="/products")
    assert [("Host: shop.example" in each, "Token: t" in each) for each in (root, ready, given)] == [
        (True, False),
        (True, True),
        (True, False),
    ]


def test_scheduled_test_and_header_option_keep_their_host():
    assert "Host: web.shop.svc" in heads(web(app=PROBED), request="/products")[0]
    assert all("Host: mine\r\n" in each for each in heads(web(app=PROBED), attended=True, headers={"host": "mine"}))


@pytest.mark.parametrize("bad", [probe("/a b"), probe("/a", token="t\r\n\r\nGET /delete HTTP/1.1")])
def test_probe_cannot_inject_a_request(bad):
    assert paths(web(app={"readinessProbe": bad}), attended=True) == ["/"]


def test_root_path_counts_as_a_probe_if_one_uses_it():
    (root,) = web(app={"readinessProbe": probe("/")}).plan(attended=True).plan.endpoint.candidates
    assert root.source.kind == "probe"


def test_no_path_is_tried_on_a_port_with_another_protocol():
    assert paths(Cluster(*workload(), web_service(ports=[{"appProtocol": "grpc", "port": 9000}])), attended=True) == []


def test_port_that_is_only_named_after_another_protocol_is_examined():
    cluster = Cluster(*workload(), web_service(ports=[{"name": "grpc", "port": 9000}]))
    assert cluster.plan(attended=True).plan.endpoint.protocol == "unknown"


def test_workload_without_a_service_is_told_so():
    with pytest.raises(Refused, match="no Service"):
        Cluster(*workload()).plan(attended=True)


# The manifest


def test_each_dependency_has_its_source():
    others = [service(name, 80) for name in ("a", "b", "c", "d")]
    app = {**FROM_SETTINGS, "env": [{"name": "URL", "value": "http://c http://a"}], "args": ["--to=d:80"]}
    cluster = web(*others, CACHE, SETTINGS, app=app, metadata={"annotations": {"simian-army/dependencies": "b"}})
    assert sources(cluster, dependencies=["a"]) == {
        "a": Source("option", "--dependency"),
        "b": Source("annotation", "simian-army/dependencies"),
        "c": Source("environment", "URL"),
        "d": Source("argument", "app"),
        "cache": Source("configmap", "settings"),
    }


@pytest.mark.parametrize(
    ("changes", "names"),
    [
        ({}, set()),
        ({"app": FROM_SETTINGS}, {"cache", "db.data"}),
        (
            {"app": {"env": [{"name": "A", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "DB"}}}]}},
            {"db.data"},
        ),
        ({"pod": {"volumes": [{"configMap": {"name": "settings", "items": [{"key": "CACHE"}]}}]}}, {"cache"}),
        (
            {"pod": {"volumes": [{"projected": {"sources": [{"configMap": {"name": "settings"}}]}}]}},
            {"cache", "db.data"},
        ),
    ],
)
def test_only_the_config_map_keys_in_use_are_searched(changes, names):
    assert sources(web(CACHE, DB, SETTINGS, **changes)).keys() == names


def test_forbidden_config_map_is_named_and_the_test_continues():
    cluster = web(CACHE, SETTINGS, app=FROM_SETTINGS)
    cluster.errors["configmap"] = Forbidden("no")
    planned = cluster.plan(attended=True)
    assert (planned.plan.dependencies, any("settings" in note for note in planned.report.notes)) == ([], True)


def test_scheduled_test_finds_nothing():
    planned = web(CACHE, SETTINGS, app=FROM_SETTINGS).plan()
    assert (planned.plan.dependencies, planned.plan.watches_connections) == ([], False)
    assert planned.report.longest_time_limit == planned.report.time_limit


# Connections


def test_connection_to_a_cluster_ip_is_proxied_in_the_next_pod():
    discovery = discovery_in(web(CACHE, DB))
    found = discovery.identify([TO_CACHE, TO_DB, Peer("203.0.113.5", 443)])
    assert [(each.name, each.problem, str(each.source.name)) for each in found.dependencies] == [
        ("cache", "", "10.96.0.20:6379"),
        ("db.data", "", "10.96.0.30:5432"),
    ]
    assert found.outside == [Peer("203.0.113.5", 443)]
    pod = discovery.planned.manifest(Setup(Step(), "cache"), {"annotations": {}}, 60)
    assert "cache" in pod["spec"]["hostAliases"][0]["hostnames"]


def test_known_and_own_services_add_nothing():
    found = discovery_in(web(CACHE), dependencies=["cache"]).identify([TO_CACHE, Peer("10.96.0.7", 80)])
    assert (found.dependencies, found.outside) == ([], [])


def test_address_in_an_unreadable_namespace_is_only_listed():
    cluster = web(DB)
    cluster.errors["all services"] = Forbidden("no")
    found = discovery_in(cluster).identify([TO_DB])
    assert (found.dependencies, found.outside) == ([], [TO_DB])


def test_services_are_listed_if_the_server_cannot_select_by_address():
    cluster = web(DB)
    discovery = discovery_in(cluster)
    listed = cluster.listed

    def without_the_field(kind, labels="", fields=(), scope=""):
        if kind == "service" and fields:
            raise PlatformError("field label not supported")
        return listed(kind, labels, fields, scope)

    cluster.listed = without_the_field
    assert [each.name for each in discovery.identify([TO_DB]).dependencies] == ["db.data"]


@pytest.mark.parametrize(("address", "is_testable"), [("10.96.0.20", True), ("None", False)])
def test_pod_address_leads_to_its_service(address, is_testable):
    pod = replica("cache-1", metadata={"labels": {"app": "cache"}}, status={"podIP": "10.200.0.9"})
    cluster = web(service("cache", 6379, clusterIP=address, selector={"app": "cache"}), pod)
    (found,) = discovery_in(cluster).identify([Peer("10.200.0.9", 6379)]).dependencies
    assert (found.name, not found.problem) == ("cache", is_testable)


def test_second_address_of_a_dual_stack_pod_leads_to_its_service():
    status = {"podIP": "10.200.0.9", "podIPs": [{"ip": "10.200.0.9"}, {"ip": "fd00::9"}]}
    pod = replica("cache-1", metadata={"labels": {"app": "cache"}}, status=status)
    cluster = web(service("cache", 6379, clusterIP="10.96.0.20", selector={"app": "cache"}), pod)
    (found,) = discovery_in(cluster).identify([Peer("fd00::9", 6379)]).dependencies
    assert found.name == "cache"


def test_found_dependency_on_the_applications_port_is_not_tested():
    cluster = web(service("api", 8080, 9000, clusterIP="10.96.0.40"))
    (found,) = discovery_in(cluster).identify([Peer("10.96.0.40", 8080)]).dependencies
    assert found.problem


def test_found_dependencies_count_towards_the_limit():
    names = [f"db{number}" for number in range(9)]
    discovery = discovery_in(web(CACHE, DB, *(service(name, 5432) for name in names)), dependencies=names)
    assert [not each.problem for each in discovery.identify([TO_CACHE, TO_DB]).dependencies] == [True, False]


def test_pod_deadline_follows_what_was_found():
    discovery = discovery_in(web(CACHE, DB))

    def deadline():
        return discovery.planned.manifest(Setup(Step()), {"annotations": {}}, 10**6)["spec"]["activeDeadlineSeconds"]

    before = deadline()
    discovery.identify([TO_CACHE, TO_DB])
    assert discovery.planned.report.time_limit == before < deadline() < discovery.planned.report.longest_time_limit


@pytest.mark.parametrize(("is_personal", "remedy"), [(True, "--external-host"), (False, "resilience.external_hosts")])
def test_advice_suits_a_user_without_a_configuration(is_personal, remedy):
    with thread_destination(Destination(is_personal=is_personal)):
        (found,) = web().plan(attended=True, dependencies=["db.example.com:5432"]).plan.dependencies
    assert remedy in found.problem


def test_drain_option_replaces_the_setting():
    assert web().plan(drain=30).plan.settings.drain.total_seconds() == 30


# Annotations


def test_suggested_annotations_make_a_scheduled_test_match():
    others = (CACHE, DB, SETTINGS, service("queue", 5672))
    named = {"simian-army/dependencies": "queue"}
    attended = web(*others, app=FROM_SETTINGS, metadata={"annotations": named}).plan(attended=True, request="/products")
    scheduled = web(*others, metadata={"annotations": attended.report.annotations}).plan()
    assert (scheduled.plan.endpoint.paths, {*scheduled.redirects}) == (("/products",), {"queue", "cache", "db.data"})


def test_nothing_is_suggested_if_everything_was_named():
    assert web(CACHE).plan(attended=True, request="/products", dependencies=["cache"]).report.annotations == {}


def test_probe_path_and_unreached_dependency_are_not_suggested():
    discovery = discovery_in(web(CACHE, DB, SETTINGS, app={**FROM_SETTINGS, **PROBED}), only=["dependency"])
    report = discovery.planned.report
    candidates = discovery.planned.plan.endpoint.candidates
    tests = (replace(report.tests[0], facts=DependencyFacts("cache")), report.tests[1])
    suggested = discovery.annotations(replace(report, tests=tests, finished=2, paths=candidates[1:2]))
    assert suggested == {"simian-army/dependencies": "cache"}
