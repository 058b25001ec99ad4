"""Which workloads get a test pod, how it is isolated, and which of its dependencies are made to fail."""

import json

import pytest

from simian_army.core.model import marks
from simian_army.core.util.errors import Forbidden, PlatformError, Refused
from simian_army.features.resilience.harness.messages import Forward, decode_spec
from simian_army.features.resilience.replicas.kubernetes.isolation import PLUGIN_POLICIES
from simian_army.features.resilience.replicas.kubernetes.manifest import GATE, LOOPBACK
from simian_army.features.resilience.replicas.kubernetes.scheduling import PRIORITY_CLASSES, REQUIRED
from simian_army.platforms.kubernetes.services.declared_dependencies import DECLARATIONS, DEPENDENCIES
from tests.features.resilience.objects import APP, Cluster, obj, service, web, web_service, workload

CACHE = service("cache", 6379)
SELECTS_WEB = {"matchLabels": {"app": "web"}}
POLICY = obj("NetworkPolicy", "web", spec={"podSelector": SELECTS_WEB})
FLAGGER = {"ownerReferences": [{"kind": "Canary", "apiVersion": "flagger.app/v1beta1"}]}


def with_claim(mode):
    claim = obj("PersistentVolumeClaim", "data", spec={"accessModes": [mode]})
    return web(claim, pod={"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]})


def with_host_path(*, read_only):
    mounts = [{"name": "data", "readOnly": read_only}]
    return web(app={"volumeMounts": mounts}, pod={"volumes": [{"name": "data", "hostPath": {"path": "/data"}}]})


def with_flagger(replicas):
    primary = workload("web-primary", metadata=FLAGGER, app={"image": "promoted"})
    return Cluster(workload(spec={"replicas": replicas})[0], *primary, web_service("web-primary"))


def with_classes(*classes):
    found = [{"metadata": {"name": name}, "value": value, **more} for name, value, more in classes]
    return web(pod={"priorityClassName": "critical", "priority": 1000}, lists={PRIORITY_CLASSES: found})


def on_systems(*names):
    term = {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "In", "values": list(names)}]}
    return web(pod={"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [term]}}}})


def annotated(text, *others, **changes):
    return web(*others, metadata={"annotations": {DEPENDENCIES: text}}, **changes)


def env(value):
    return {"env": [{"name": "URL", "value": value}]}


def sidecar_spec(pod):
    return decode_spec(
        next(each["value"] for each in pod["spec"]["initContainers"][0]["env"] if each["name"] == "SPEC")
    )


def usable(cluster, **params):
    return {each.name: not each.problem for each in cluster.plan(**params).plan.dependencies}


REFUSED = [
    ("StatefulSet", web(kind="StatefulSet")),
    ("DaemonSet", web(kind="DaemonSet")),
    ("Recreate", web(spec={"strategy": {"type": "Recreate"}})),
    ("maxSurge", web(spec={"strategy": {"rollingUpdate": {"maxSurge": 0}}})),
    ("maxSurge", web(kind="Rollout", spec={"strategy": {"canary": {"maxSurge": "0%"}}})),
    ("zero replicas", web(spec={"replicas": 0})),
    ("single writer", with_claim("ReadWriteOnce")),
    ("single writer", with_host_path(read_only=False)),
    ("single writer", web(pod={"volumes": [{"name": "data", "awsElasticBlockStore": {}}]})),
    ("Windows", web(pod={"os": {"name": "windows"}})),
    ("Windows", web(pod={"nodeSelector": {"kubernetes.io/os": "windows"}})),
    ("Windows", on_systems("windows")),
    ("host network", web(pod={"hostNetwork": True})),
    ("host port", web(app={"ports": [{"name": "http", "containerPort": 8080, "hostPort": 80}]})),
    ("no Service", Cluster(*workload(), web_service("another"))),
    ("in progress", web(workload()[1])),
    ("in progress", web(metadata={"generation": 4})),
    ("in progress", web(status={"updatedReplicas": 0})),
    ("Flagger", with_flagger(replicas=1)),
    ("Flagger", web(metadata=FLAGGER)),
    ("only a path", web(metadata={"annotations": {"simian-army/request": "/ HTTP/1.1\r\nHost: other"}})),
    ("publishNotReadyAddresses", Cluster(*workload(), web_service(publishNotReadyAddresses=True), POLICY)),
    ("adopt", web(POLICY, obj("ReplicaSet", "bare", spec={"selector": SELECTS_WEB}))),
    ("preempt", with_classes(("normal", 100, {"globalDefault": True}))),
    ("preempt", web(lists={PRIORITY_CLASSES: PlatformError("timed out")})),
]


@pytest.mark.parametrize(("reason", "cluster"), REFUSED, ids=[reason for reason, _ in REFUSED])
def test_unsafe_workload_is_refused(reason, cluster):
    with pytest.raises(Refused, match=reason):
        cluster.first_pod(attended=True)
    assert cluster.tried is None


@pytest.mark.parametrize("cluster", [with_claim("ReadWriteMany"), with_host_path(read_only=True)])
def test_shared_volume_is_accepted(cluster):
    assert cluster.first_pod()["spec"]["volumes"][0]["name"] == "data"


def test_workload_that_may_run_on_linux_is_accepted():
    assert on_systems("windows", "linux").first_pod()


def test_missing_permissions_come_first():
    cluster = web(spec={"replicas": 0})
    cluster.missing = ["create pods", "get pods/log"]
    with pytest.raises(Refused, match="create pods, get pods/log"):
        cluster.first_pod()


def test_pod_has_an_owner_and_a_deadline():
    pod = web(kind="Rollout").first_pod()
    assert pod["metadata"]["name"].startswith("simian-test-web-")
    assert pod["metadata"]["ownerReferences"] == [
        {
            "apiVersion": "argoproj.io/v1alpha1",
            "kind": "Rollout",
            "name": "web",
            "uid": "Rollout-web",
            "controller": True,
        }
    ]
    assert pod["spec"]["activeDeadlineSeconds"] == 1200


def test_flagger_runs_the_primary_and_patches_the_source():
    found = with_flagger(replicas=0).plan().workload
    assert found.template["spec"]["containers"][0]["image"] == "promoted"
    assert found.source["metadata"]["name"] == "web"


def test_workload_ref_patches_the_deployment():
    deployment = workload("source", spec={"replicas": 0})[0]
    cluster = web(deployment, kind="Rollout", spec={"template": None, "workloadRef": {"name": "source"}})
    assert cluster.plan().workload.source == deployment


# Isolation


def test_selecting_labels_get_other_values():
    pod = web().first_pod()
    assert pod["metadata"]["labels"] == {"app": "web-simian-test", "team": "blue", marks.LABEL: "true"}
    assert "readinessGates" not in pod["spec"]


@pytest.mark.parametrize(
    ("other", "team"),
    [
        (service("team", 80, selector={"team": "blue"}), "blue-simian-test"),
        (obj("PodDisruptionBudget", "team", spec={"selector": {"matchLabels": {"team": "blue"}}}), "blue-simian-test"),
        (
            obj("ReplicaSet", "team", spec={"selector": {"matchExpressions": [{"key": "team", "operator": "Exists"}]}}),
            None,
        ),
    ],
)
def test_label_is_dropped_only_if_another_value_would_still_match(other, team):
    assert web(other).first_pod(port="http")["metadata"]["labels"].get("team") == team


@pytest.mark.parametrize(
    "cluster",
    [
        web(POLICY),
        web(
            obj("NetworkPolicy", "db", spec={"podSelector": {}, "ingress": [{"from": [{"podSelector": SELECTS_WEB}]}]})
        ),
        web(lists={PLUGIN_POLICIES[0]: [obj("Cilium", "web", spec={"endpointSelector": SELECTS_WEB})]}),
        web(lists={PLUGIN_POLICIES[0]: Forbidden("forbidden")}),
    ],
)
def test_network_policy_needs_a_gate_and_a_person(cluster):
    pod = cluster.first_pod(attended=True)
    assert pod["metadata"]["labels"] == {"app": "web", "team": "blue", marks.LABEL: "true"}
    assert pod["spec"]["readinessGates"] == [{"conditionType": GATE}]
    assert any("metrics" in note for note in cluster.plan(attended=True).report.notes)
    with pytest.raises(Refused, match="manually"):
        cluster.first_pod()


def test_policy_for_all_pods_needs_no_label():
    assert web(obj("NetworkPolicy", "all", spec={"podSelector": {}})).first_pod()["metadata"]["labels"]["app"] != "web"


def test_budget_for_all_pods_needs_only_a_gate():
    pod = web(obj("PodDisruptionBudget", "all", spec={"selector": {}})).first_pod()
    assert pod["spec"]["readinessGates"] == [{"conditionType": GATE}]


def test_dropped_label_stays_in_the_environment():
    variable = {"name": "APP", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['app']"}}}
    pod = web(app={"env": [variable]}).first_pod()
    assert pod["spec"]["containers"][0]["env"][1:] == [{"name": "APP", "value": "web"}]


@pytest.mark.parametrize(
    ("classes", "chosen"),
    [
        ([("critical", 1000, {})], None),
        ([("critical", 1000, {}), ("spare", -10, {})], "spare"),
        ([("normal", 100, {"globalDefault": True}), ("polite", 500, {"preemptionPolicy": "Never"})], "polite"),
    ],
)
def test_pod_preempts_no_other(classes, chosen):
    spec = with_classes(*classes).first_pod()["spec"]
    assert (spec.get("priorityClassName"), spec.get("priority")) == (chosen, None)


# Requests


def test_requests_go_to_the_target_port():
    cluster = web(metadata={"annotations": {"simian-army/request": "/products"}})
    spec = sidecar_spec(cluster.first_pod(headers={"host": "shop.example"}))
    assert spec.port == 8080
    assert spec.requests[0].startswith("GET /products HTTP/1.1\r\nHost: shop.example\r\n")


@pytest.mark.parametrize("name", ["prometheus", "http-metrics"])
def test_metrics_port_is_the_last_choice(name):
    ports = [{"name": name, "port": 9464}, {"name": "tcp-service", "port": 8080}]
    assert Cluster(*workload(), web_service(ports=ports)).plan().plan.endpoint.port == 8080


def test_kubernetes_cannot_expand_a_variable_in_the_request():
    pod = web().first_pod(request="/$(POD_IP)")
    assert "$" not in json.dumps(pod["spec"]["initContainers"][0])
    assert sidecar_spec(pod).requests[0].startswith("GET /$(POD_IP) ")


def test_other_protocols_get_connection_tests():
    cluster = Cluster(*workload(), web_service(ports=[{"name": "grpc", "port": 9000}]))
    pod = cluster.first_pod(request="/products")
    step = json.loads(pod["metadata"]["annotations"]["simian-army/test-step"])
    assert (sidecar_spec(pod).port, step["connects"], step["limits"]) == (9000, True, [])


@pytest.mark.parametrize(
    ("params", "paths"),
    [({}, ("/products", "/cart", "/search")), ({"request": "/a", "requests": ["/b"]}, ("/a", "/b"))],
)
def test_options_replace_the_annotated_routes(params, paths):
    annotations = {"simian-army/request": "/products", "simian-army/requests": "/cart,\n /search /products"}
    assert web(metadata={"annotations": annotations}).plan(**params).plan.endpoint.paths == paths


@pytest.mark.parametrize("text", ["/cart //other.example", "cart", "/a?b=c", " ".join(f"/{n}" for n in range(11))])
def test_invalid_list_of_routes_is_refused(text):
    with pytest.raises(Refused, match="simian-army/requests"):
        web(metadata={"annotations": {"simian-army/requests": text}}).plan()


# Dependencies


def test_scheduled_tests_cut_only_annotated_dependencies():
    others = (CACHE, service("db", 5432, namespace="data"), service("queue", 5672))
    cluster = annotated("db.data:5432", *others, app=env("redis://cache:6379 http://web"))
    assert usable(cluster) == {"db.data": True}
    assert usable(cluster, attended=True, dependencies=["queue:5672"]) == dict.fromkeys(
        ("queue", "db.data", "cache"), True
    )


def test_every_spelling_leads_to_the_sidecar():
    pod = annotated("cache", CACHE).first_pod(only=["dependency"])
    names = ["cache", "cache.shop", "cache.shop.svc", "cache.shop.svc.cluster.local"]
    assert pod["spec"]["hostAliases"] == [{"ip": LOOPBACK, "hostnames": names}]
    assert sidecar_spec(pod).forwards == [Forward(LOOPBACK, 6379, "10.96.0.7", 6379)]


@pytest.mark.parametrize("allowed", [(), ("*.example.org",), ("*.example.com",)])
def test_external_hosts_must_be_allowed(allowed):
    alias = service("pay", 443, externalName="pay.example.com", clusterIP=None)
    cluster = annotated("api.example.com:443, pay", alias, settings={"external_hosts": allowed})
    assert usable(cluster) == dict.fromkeys(("api.example.com", "pay"), allowed == ("*.example.com",))


@pytest.mark.parametrize(
    "text", ["10.0.0.1:80", "missing", "cache:70000", "cache..svc", "headless", "$(id)", "\x1b[2J", "a" * 5000]
)
def test_unusable_dependency_is_not_tested(text):
    (found,) = annotated(text, CACHE, service("headless", 80, clusterIP="None")).plan().plan.dependencies
    assert found.problem
    assert found.name.isprintable()
    assert len(found.name) < 300


def test_at_most_ten_dependencies_are_tested():
    names = [f"db{number}" for number in range(12)]
    cluster = annotated(" ".join(names), *(service(name, 5432) for name in names))
    assert list(usable(cluster).values()) == [True] * 10 + [False] * 2


def test_dependency_on_the_applications_port_is_moved():
    pod = annotated("api", service("api", 8080), app=env("http://api:8080/v1")).first_pod(only=["dependency"])
    (route,) = sidecar_spec(pod).forwards
    assert route.port != route.to_port == APP["ports"][0]["containerPort"]
    assert pod["spec"]["containers"][0]["env"][-1]["value"] == f"http://api:{route.port}/v1"


def test_port_that_cannot_be_moved_is_not_tested():
    assert usable(annotated("api", service("api", 8080))) == {"api": False}


def test_low_port_gets_the_sysctl():
    pod = annotated("api", service("api", 80)).first_pod(only=["dependency"])
    assert pod["spec"]["securityContext"]["sysctls"] == [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}]


@pytest.mark.parametrize("address", ["cache", "cache:6379"])
def test_shared_metrics_port_does_not_block_the_test(address):
    app = {"ports": [*APP["ports"], {"containerPort": 9090}]}
    pod = annotated(address, service("cache", 6379, 9090), app=app).first_pod(only=["dependency"])
    assert [each.port for each in sidecar_spec(pod).forwards] == [6379]


@pytest.mark.parametrize(
    ("optional", "required", "params", "need"),
    [
        ("", "", {}, None),
        ("cache.shop.svc", "", {}, "optional"),
        ("", "cache:6379", {}, "required"),
        ("cache", "", {"required": ["cache.shop"]}, "required"),
        ("cache", "cache", {}, None),
    ],
)
def test_declared_dependency_is_tested_under_any_spelling(optional, required, params, need):
    annotations = dict(zip(DECLARATIONS.values(), (optional, required), strict=True))
    plan = web(CACHE, metadata={"annotations": annotations}).plan(**params).plan
    assert [(each.name, each.need) for each in plan.testable] == ([("cache", need)] if need else [])


def test_backends_are_known_if_they_may_be_read():
    def endpoints(name, address):
        labels = {"kubernetes.io/service-name": name}
        return obj("EndpointSlice", name, metadata={"labels": labels}, endpoints=[{"addresses": [address]}])

    cluster = web(service("cache", 6379), endpoints("cache", "10.1.0.4"), endpoints("sessions", "10.1.0.5"))
    assert cluster.plan(dependencies=["cache"]).plan.testable[0].backends == ("10.1.0.4",)
    cluster.errors["endpointslice"] = Forbidden("forbidden")
    assert cluster.plan(dependencies=["cache"]).plan.testable[0].backends == ()
    assert cluster.first_pod(dependencies=["cache"])


def test_server_is_identified_by_its_full_name():
    plan = web(service("db", 5432), service("db", 5432, namespace="data")).plan(dependencies=["db", "db.data"]).plan
    assert [each.server for each in plan.dependencies] == ["db.shop.svc.cluster.local", "db.data.svc.cluster.local"]


def test_shutdown_alone_may_delay_what_a_dependency_test_could_proxy():
    cluster = web(service("cache", 6379), app={"env": [{"name": "CACHE", "value": "cache:6379"}]})
    planned = cluster.plan(only=["shutdown"], attended=True, dependencies=["db.example.com:5432"])
    assert ([each.name for each in planned.plan.delayable], len(planned.plan.tests)) == (["cache"], 1)
    assert "cache" in planned.redirects
    assert not cluster.plan(only=["shutdown"]).plan.delayable


def test_outage_parameter_replaces_the_setting():
    assert web().plan(outage=130).plan.settings.outage.total_seconds() == 130
