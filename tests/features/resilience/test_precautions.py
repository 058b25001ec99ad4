"""The test pod stays out of the way of real replicas, resembles them, and is admitted where they are."""

import json

import pytest

from simian_army.app.context import read_config
from simian_army.core.util.errors import ConfigError, Forbidden, PlatformError, Refused
from simian_army.core.util.values import replace
from simian_army.features.resilience.fault import ResilienceTests
from simian_army.features.resilience.replicas.kubernetes.admission import WEBHOOKS
from simian_army.features.resilience.replicas.kubernetes.likeness import REQUIRED_SCC, SCC
from simian_army.features.resilience.replicas.kubernetes.manifest import GATE
from simian_army.features.resilience.replicas.kubernetes.planning import ACCEPT_ERRORS
from simian_army.features.resilience.replicas.kubernetes.scheduling import PREFERRED, PRIORITY_CLASSES, REQUIRED
from simian_army.features.resilience.replicas.kubernetes.surroundings import SECURITY_GROUPS
from simian_army.features.resilience.replicas.kubernetes.telemetry import DATADOG_TAGS
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.rights.permissions import PermissionNeeds, permissions_for
from tests.features.resilience.objects import obj, replica, service, web, workload

SELECTS_WEB = {"matchLabels": {"app": "web"}}
POLICY = obj("NetworkPolicy", "allow-web", spec={"podSelector": SELECTS_WEB})
BUDGET = obj("PodDisruptionBudget", "web", spec={"selector": SELECTS_WEB})
ACCEPTS = {"annotations": {ACCEPT_ERRORS: "true"}}
DIGEST = f"sha256:{'ab' * 32}"
OPTIONAL_KINDS = ("pod", "node", "horizontalpodautoscaler", "resourcequota", "limitrange")


def notes(cluster, **params):
    return " ".join(cluster.plan(**params).report.notes)


def app_of(pod):
    return pod["spec"]["containers"][0]


def sidecar_of(pod):
    return pod["spec"]["initContainers"][0]


def with_metadata(cluster, **metadata):
    """Add labels or annotations to the template of the cluster's ReplicaSet."""
    present = cluster.objects[1]["spec"]["template"]["metadata"]
    present |= {part: {**present.get(part, {}), **values} for part, values in metadata.items()}
    return cluster


# Autoscaling


def autoscaler(name="web", kind="Deployment"):
    return obj("HorizontalPodAutoscaler", f"keda-hpa-{name}", spec={"scaleTargetRef": {"kind": kind, "name": name}})


@pytest.mark.parametrize("kind", ["Deployment", "Rollout"])
def test_pod_that_an_autoscaler_would_count_is_refused(kind):
    with pytest.raises(Refused, match=r"keda-hpa-web .* NetworkPolicy allow-web"):
        web(POLICY, autoscaler(kind=kind), kind=kind).first_pod(attended=True)


@pytest.mark.parametrize("cluster", [web(autoscaler()), web(POLICY, autoscaler("search"), *workload("search"))])
def test_autoscaler_that_does_not_count_the_pod_is_accepted(cluster):
    assert cluster.first_pod(attended=True)


# Scheduling


def term(labels, **more):
    return {"labelSelector": {"matchLabels": labels}, "topologyKey": "kubernetes.io/hostname", **more}


def avoiding(*terms):
    return {"affinity": {"podAntiAffinity": {REQUIRED: list(terms)}}}


def test_pod_repels_no_other():
    spec = web(pod=avoiding(term({"app": "web"}), term({"app": "db"}))).first_pod()["spec"]
    assert spec["affinity"]["podAntiAffinity"] == {PREFERRED: [{"weight": 100, "podAffinityTerm": term({"app": "db"})}]}


@pytest.mark.parametrize(
    "pod",
    [avoiding(term({"team": "blue"})), {"topologySpreadConstraints": [term({"team": "blue"})]}],
)
def test_placement_rules_of_real_replicas_miss_the_pod(pod):
    assert web(pod=pod).first_pod()["metadata"]["labels"]["team"] != "blue"


def test_pod_that_real_replicas_would_avoid_is_refused():
    with pytest.raises(Refused, match=r"anti-affinity .* NetworkPolicy allow-web"):
        web(POLICY, pod=avoiding(term({"app": "web"}))).first_pod(attended=True)


@pytest.mark.parametrize("limit", [{"matchLabelKeys": ["pod-template-hash"]}, {"namespaces": ["other"]}])
def test_anti_affinity_that_cannot_select_the_pod_is_accepted(limit):
    assert web(POLICY, pod=avoiding(term({"app": "web"}, **limit))).first_pod(attended=True)


def priority_class(name, value, **more):
    return {"metadata": {"name": name}, "value": value, **more}


def test_pod_never_outranks_the_workload():
    classes = [
        priority_class("normal", 100, globalDefault=True),
        priority_class("top", 10**6, preemptionPolicy="Never"),
    ]
    with pytest.raises(Refused, match="at most 100"):
        web(lists={PRIORITY_CLASSES: classes}).first_pod()


def test_default_class_is_avoided_if_it_outranks_the_workload():
    classes = [priority_class("polite", 100, globalDefault=True, preemptionPolicy="Never"), priority_class("low", -5)]
    cluster = web(pod={"priorityClassName": "low"}, lists={PRIORITY_CLASSES: classes})
    assert cluster.first_pod()["spec"]["priorityClassName"] == "low"


# Quota

ONE_CPU = {"resources": {"limits": {"cpu": "1"}}}


def quota(name, used, hard, **spec):
    return obj("ResourceQuota", "team", spec={"hard": {name: hard}, **spec}, status={"used": {name: used}})


@pytest.mark.parametrize(
    ("name", "changes", "enough", "too_little"),
    [
        ("pods", {}, "4", "3"),
        ("limits.cpu", {}, "4500m", "4499m"),
        ("requests.cpu", {}, "4050m", "4049m"),
        ("pods", {"spec": {"replicas": 9}}, "6", "5"),
        ("pods", {"spec": {"strategy": {"rollingUpdate": {"maxSurge": 2}}}}, "5", "4"),
        ("pods", {"kind": "Rollout", "spec": {"strategy": {"blueGreen": {"activeService": "web"}}}}, "5", "4"),
    ],
)
def test_quota_must_leave_room_for_the_next_surge(name, changes, enough, too_little):
    assert web(quota(name, "2", enough), app=ONE_CPU, **changes).first_pod()
    with pytest.raises(Refused, match="ResourceQuota team"):
        web(quota(name, "2", too_little), app=ONE_CPU, **changes).first_pod()


def test_quota_counts_what_admission_added_to_a_real_replica():
    with pytest.raises(Refused, match="need 2500m"):
        web(quota("limits.cpu", "2", "4"), replica(app=ONE_CPU)).first_pod()


@pytest.mark.parametrize(
    "scopes",
    [
        {"scopes": ["NotTerminating"]},
        {"scopeSelector": {"matchExpressions": [{"scopeName": "PriorityClass", "operator": "In", "values": ["top"]}]}},
    ],
)
def test_quota_that_is_not_shared_is_ignored(scopes):
    assert web(quota("pods", "2", "2", **scopes), pod={"priorityClassName": "normal"}).first_pod()


# Drains


@pytest.mark.parametrize(("others", "is_controlled"), [((BUDGET,), True), ((POLICY,), True), ((POLICY, BUDGET), False)])
def test_owner_is_a_controller_unless_a_budget_selects_the_pod(others, is_controlled):
    (owner,) = web(*others).first_pod(attended=True)["metadata"]["ownerReferences"]
    assert owner.get("controller", False) is is_controlled
    assert ("second drain" in notes(web(*others), attended=True)) is not is_controlled


def test_pod_does_not_block_a_node_autoscaler():
    blocking = {"karpenter.sh/do-not-disrupt": "true", "cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}
    annotations = with_metadata(web(), annotations={**blocking, "a": "b"}).first_pod()["metadata"]["annotations"]
    assert (annotations["a"], annotations.items() & blocking.items()) == ("b", set())


# Same code, same rights


def running(image, image_id, name="web-abc-1", **fields):
    return replica(
        name, app={"image": image}, status={"containerStatuses": [{"name": "app", "imageID": image_id}]}, **fields
    )


@pytest.mark.parametrize(
    ("image", "image_id"),
    [
        ("nginx", f"docker.io/library/nginx@{DIGEST}"),
        ("team/web:main", f"docker-pullable://team/web@{DIGEST}"),
        ("registry.invalid:5000/web:main", f"registry.invalid:5000/web@{DIGEST}"),
    ],
)
def test_image_is_pinned_to_a_running_replica(image, image_id):
    cluster = web(running(image, image_id), app={"image": image})
    assert app_of(cluster.first_pod())["image"] == f"{image}@{DIGEST}"
    assert "pinned" not in notes(cluster)


@pytest.mark.parametrize(
    ("pod", "policy"),
    [
        (running("web:1", DIGEST), "IfNotPresent"),
        (running("web:1", f"mirror.invalid/library/web@{DIGEST}"), "IfNotPresent"),
        (running("web:1", f"web@{DIGEST}"), "Never"),
        (running("web:debug", f"web@{DIGEST}"), "Always"),
        (running("web:1", f"web@{DIGEST}", metadata={"ownerReferences": [{"uid": "older"}]}), "Always"),
    ],
    ids=["loaded", "mirror", "never pulled", "edited pod", "other revision"],
)
def test_tag_is_kept_with_a_note_if_the_digest_may_not_fit(pod, policy):
    cluster = web(pod, app={"image": "web:1", "imagePullPolicy": policy})
    assert app_of(cluster.first_pod())["image"] == "web:1"
    assert "image of app could not be pinned" in notes(cluster)


def test_oldest_replica_supplies_the_digest():
    new = running("web:1", f"web@sha256:{'0' * 64}", "new", metadata={"creationTimestamp": "2026-11-22T00:00:00Z"})
    old = running("web:1", f"web@{DIGEST}", "old", metadata={"creationTimestamp": "2026-11-01T00:00:00Z"})
    assert app_of(web(new, old, app={"image": "web:1"}).first_pod())["image"].endswith(DIGEST)


def test_pod_gets_the_pull_secrets_of_a_replica():
    running = replica()
    running["spec"]["imagePullSecrets"] = [{"name": "from-account"}]
    assert web(running).first_pod()["spec"]["imagePullSecrets"] == [{"name": "from-account"}]


def test_pod_requires_the_scc_of_a_replica():
    cluster = web(replica(metadata={"annotations": {SCC: "restricted-v2"}}))
    assert cluster.first_pod()["metadata"]["annotations"][REQUIRED_SCC] == "restricted-v2"
    cluster.webhook = lambda pod: pod["metadata"]["annotations"].update({SCC: "anyuid"})
    with pytest.raises(Refused, match="anyuid"):
        cluster.first_pod()


@pytest.mark.parametrize(("annotations", "expected"), [({"vpaUpdates": "cpu"}, ONE_CPU["resources"]), ({}, None)])
def test_resources_are_copied_if_a_vpa_set_them(annotations, expected):
    pod = web(replica(app=ONE_CPU, metadata={"annotations": annotations})).first_pod()
    assert app_of(pod).get("resources") == expected


@pytest.mark.parametrize("is_projected", [False, True])
@pytest.mark.parametrize(
    ("path", "content"),
    [("metadata.labels['app']", "web"), ("metadata.labels", 'app="web"\npod-template-hash="abc"\nteam="blue"')],
)
def test_downward_api_files_show_the_labels_of_a_replica(path, content, is_projected):
    source = {"downwardAPI": {"items": [{"path": "labels", "fieldRef": {"fieldPath": path}}]}}
    pod = web(pod={"volumes": [{"projected": {"sources": [source]}} if is_projected else source]}).first_pod()
    (key,) = (key for key, value in pod["metadata"]["annotations"].items() if value == content)
    assert f"metadata.annotations['{key}']" in json.dumps(pod["spec"]["volumes"][0])


def test_mesh_proxy_is_named_as_untested():
    assert "bypass istio-proxy" in notes(web(replica(spec={"initContainers": [{"name": "istio-proxy"}]})))


# Telemetry

ATTRIBUTES = "OTEL_RESOURCE_ATTRIBUTES"


def env(**values):
    return [{"name": name, "value": value} for name, value in values.items()]


@pytest.mark.parametrize(
    ("before", "added"),
    [
        ({"PORT": "80"}, {}),
        ({"OTEL_SERVICE_NAME": "web"}, {ATTRIBUTES: "simian_army.test=true"}),
        ({ATTRIBUTES: "team=$(TEAM)"}, {ATTRIBUTES: "team=$(TEAM),simian_army.test=true"}),
        ({ATTRIBUTES: "simian_army.test=mine"}, {}),
        ({"DD_ENV": "prod"}, {"DD_TAGS": "simian_army.test:true"}),
        ({"DD_TAGS": "a:b, c:d"}, {"DD_TAGS": "a:b, c:d,simian_army.test:true"}),
        ({"DD_TAGS": "a:b c:d"}, {"DD_TAGS": "a:b c:d simian_army.test:true"}),
    ],
)
def test_telemetry_is_tagged(before, added):
    assert app_of(web(app={"env": env(**before)}).first_pod())["env"] == env(SIMIAN_TEST="1", **before | added)


@pytest.mark.parametrize(
    "app",
    [
        {"env": env(OTEL_SERVICE_NAME="web"), "envFrom": [{"configMapRef": {"name": "web"}}]},
        {"env": [{"name": ATTRIBUTES, "valueFrom": {"secretKeyRef": {"name": "web", "key": "attributes"}}}]},
    ],
)
def test_variable_with_an_unknown_value_gets_only_a_warning(app):
    assert app_of(web(app=app).first_pod())["env"] == env(SIMIAN_TEST="1") + app["env"]
    assert ATTRIBUTES in notes(web(app=app))


def test_injected_instrumentation_is_tagged():
    annotations = {"instrumentation.opentelemetry.io/inject-java": "true", DATADOG_TAGS: '{"team": "blue"}'}
    pod = with_metadata(web(), annotations=annotations).first_pod()
    assert [each["name"] for each in app_of(pod)["env"]] == ["SIMIAN_TEST", ATTRIBUTES, "DD_TAGS"]
    assert json.loads(pod["metadata"]["annotations"][DATADOG_TAGS]) == {"team": "blue", "simian_army.test": "true"}


@pytest.mark.parametrize("text", ["team:blue", "[1]", "[" * 100_000], ids=["text", "list", "nested"])
def test_invalid_datadog_tags_are_left_alone(text):
    cluster = with_metadata(web(), annotations={DATADOG_TAGS: text})
    assert cluster.first_pod()["metadata"]["annotations"][DATADOG_TAGS] == text
    assert DATADOG_TAGS in notes(cluster)


# Labels and annotations


def test_changed_label_is_still_valid():
    cluster = with_metadata(web(service("all", 80, selector={"a": "x" * 63, "b": ""})), labels={"a": "x" * 63, "b": ""})
    labels = cluster.first_pod()["metadata"]["labels"]
    assert (len(labels["a"]), labels["a"][-12:], labels["b"]) == (63, "-simian-test", "simian-test")


def test_settings_add_and_keep_metadata():
    settings = {"labels": {"cost": "tests"}, "annotations": {"a": "b"}, "keep_annotations": ("prometheus.io/scrape",)}
    metadata = with_metadata(web(settings=settings), annotations={"prometheus.io/scrape": "true"}).first_pod()[
        "metadata"
    ]
    assert metadata["labels"]["cost"] == "tests"
    assert metadata["annotations"].items() >= {("a", "b"), ("prometheus.io/scrape", "true")}


@pytest.mark.parametrize(
    "changes",
    [
        {"settings": {"keep_labels": ("app",)}},
        {"settings": {"labels": {"app": "web"}}},
        {"lists": {SECURITY_GROUPS: [obj("SecurityGroupPolicy", "db", spec={"podSelector": SELECTS_WEB})]}},
    ],
    ids=["kept", "added", "security group"],
)
def test_isolation_checks_apply_to_a_label_that_must_stay(changes):
    pod = web(**changes).first_pod(attended=True)
    assert (pod["metadata"]["labels"]["app"], pod["spec"]["readinessGates"]) == ("web", [{"conditionType": GATE}])
    with pytest.raises(Refused, match="HorizontalPodAutoscaler"):
        web(autoscaler(), **changes).first_pod(attended=True)


@pytest.mark.parametrize(
    "settings",
    [
        {"labels": {"a b": "c"}},
        {"labels": {"a": "b c"}},
        {"annotations": {"simian-army/test-step": "{}"}},
        {"keep_labels": ["a b"]},
        {"sidecar_limits": {"gpu": 1}},
        {"sidecar_limits": {"cpu": "much"}},
        {"sidecar_requests": {"cpu": 0}},
        {"sidecar_requests": {"memory": "1Gi"}},
    ],
    ids=json.dumps,
)
def test_invalid_setting_is_a_configuration_error(tmp_path, settings):
    with pytest.raises(ConfigError, match="resilience"):
        configured(tmp_path, settings)


def test_number_is_a_valid_quantity(tmp_path):
    assert configured(tmp_path, {"sidecar_limits": {"cpu": 1}}).sidecar_limits == {"cpu": "1"}


def configured(folder, settings):
    config = {"fleet": "a", "platforms": {"kubernetes": {"embedded": True}}, "resilience": settings}
    (folder / "simian.yaml").write_text(json.dumps({"key": "0123456789abcdef" * 2, **config}))
    return read_config(folder / "simian.yaml").settings.resilience


# LimitRanges


def limit_range(kind="Container", **rule):
    return obj("LimitRange", "tight", spec={"limits": [{"type": kind, **rule}]})


@pytest.mark.parametrize(
    ("limits", "cpu", "memory"),
    [
        (limit_range(max={"cpu": "2"}), ("50m", "500m"), ("32Mi", "64Mi")),
        (limit_range(min={"cpu": "100m", "memory": "128Mi"}), ("100m", "500m"), ("128Mi", "128Mi")),
        (limit_range(max={"cpu": "40m", "memory": "48Mi"}), ("40m", "40m"), ("32Mi", "48Mi")),
        (limit_range(maxLimitRequestRatio={"cpu": "2", "memory": "1"}), ("251m", "500m"), ("64Mi", "64Mi")),
        (limit_range("Pod", max={"cpu": "1200m"}), ("50m", "200m"), ("32Mi", "64Mi")),
    ],
)
def test_sidecar_fits_the_limit_range(limits, cpu, memory):
    resources = sidecar_of(web(limits, app=ONE_CPU).first_pod())["resources"]
    assert [(resources["requests"][name], resources["limits"][name]) for name in ("cpu", "memory")] == [cpu, memory]


@pytest.mark.parametrize("limits", [limit_range(max={"memory": "16Mi"}), limit_range("Pod", max={"cpu": "1"})])
def test_limit_range_without_room_for_the_sidecar_is_named(limits):
    with pytest.raises(Refused, match="LimitRange tight"):
        web(limits, app=ONE_CPU).first_pod()


def test_sidecar_enlarges_a_pod_level_budget():
    cluster = web()
    cluster.objects[1]["spec"]["template"]["spec"]["resources"] = {"limits": {"cpu": "1"}}
    assert cluster.first_pod()["spec"]["resources"] == {"limits": {"cpu": "1500m"}}


def test_pod_does_not_join_its_workloads_gang():
    cluster = web()
    cluster.objects[1]["spec"]["template"]["spec"]["schedulingGroup"] = {"podGroupName": "web"}
    assert "schedulingGroup" not in cluster.first_pod()["spec"]


def test_sidecar_resources_are_configurable():
    pod = web(settings={"sidecar_requests": {"cpu": "10m"}, "sidecar_limits": {"memory": "1Gi"}}).first_pod()
    assert sidecar_of(pod)["resources"] == {
        "requests": {"cpu": "10m", "memory": "32Mi"},
        "limits": {"cpu": "500m", "memory": "1Gi"},
    }


# Admission


def webhook(name, resource="pods", **more):
    return {"name": name, "rules": [{"operations": ["CREATE"], "apiGroups": [""], "resources": [resource]}], **more}


@pytest.mark.parametrize(
    ("change", "damage"),
    [
        (lambda pod: sidecar_of(pod).pop("restartPolicy"), "restartPolicy"),
        (lambda pod: pod["spec"].pop("initContainers"), "sidecar"),
        (lambda pod: sidecar_of(pod).pop("volumeMounts"), "volume"),
        (lambda pod: pod["spec"].pop("readinessGates"), "readiness gate"),
        (lambda pod: pod["metadata"]["labels"].update(app="web"), "Service web"),
    ],
)
def test_webhook_that_breaks_the_pod_is_named(change, damage):
    webhooks = [
        webhook("old.example"),
        webhook("secrets", "secrets"),
        webhook("db", objectSelector={"matchLabels": {"a": "b"}}),
    ]
    cluster = web(obj("PodDisruptionBudget", "all", spec={"selector": {}}), lists={WEBHOOKS: [{"webhooks": webhooks}]})
    cluster.webhook = change
    with pytest.raises(Refused, match=f"webhook old.example .*{damage}"):
        cluster.first_pod()


def test_sidecar_requests_its_limits_where_pods_cannot_burst():
    def autopilot(pod):
        resources = pod["spec"]["initContainers"][0]["resources"]
        resources["limits"] = resources["requests"]

    cluster = web()
    usual = cluster.first_pod()["spec"]["initContainers"][0]["resources"]
    cluster.webhook = autopilot
    reserved = cluster.first_pod()["spec"]["initContainers"][0]["resources"]
    assert reserved["requests"] == usual["limits"] != usual["requests"]


def test_sidecar_that_is_admitted_with_less_memory_is_refused():
    cluster = web()
    cluster.webhook = lambda pod: pod["spec"]["initContainers"][0]["resources"]["limits"].update(memory="32Mi")
    with pytest.raises(Refused, match="to 32Mi"):
        cluster.first_pod()


def test_windows_runtime_class_is_refused():
    cluster = web()
    cluster.webhook = lambda pod: pod["spec"].update(nodeSelector={"kubernetes.io/os": "windows"})
    with pytest.raises(Refused, match="Windows"):
        cluster.first_pod()


# Optional permissions


def test_precautions_without_permission_are_named():
    cluster = web(lists={SECURITY_GROUPS: Forbidden("forbidden")})
    cluster.errors = dict.fromkeys(OPTIONAL_KINDS, Forbidden("forbidden"))
    assert "readinessGates" not in cluster.first_pod()["spec"]
    assert all(f"list {kind}" in notes(cluster) for kind in (*OPTIONAL_KINDS, SECURITY_GROUPS))
    assert "Not checked" not in notes(web())


def test_rbac_offers_the_optional_reads_without_requiring_them():
    needs = PermissionNeeds(ClusterSettings(namespaces=("shop",)), (ResilienceTests,))
    extra = {*permissions_for("agent", needs)} - {*permissions_for("agent", replace(needs, optional=False))}
    assert {(grant.scope, grant.verb, grant.resource) for grant in extra} == {
        *(
            ("shop", "list", each)
            for each in (
                "horizontalpodautoscalers",
                "resourcequotas",
                "limitranges",
                "securitygrouppolicies",
                "endpointslices",
                "peerauthentications",
                "servers",
            )
        ),
        ("", "list", "mutatingwebhookconfigurations"),
        ("", "list", "authorizationpolicies"),
    }


def test_failed_read_is_not_taken_for_a_missing_permission():
    cluster = web()
    cluster.errors["resourcequota"] = PlatformError("timed out")
    with pytest.raises(PlatformError):
        cluster.first_pod()


def test_owner_can_accept_errors_from_scheduled_tests():
    assert web(POLICY, metadata=ACCEPTS).first_pod()["spec"]["readinessGates"] == [{"conditionType": GATE}]
    with pytest.raises(Refused, match=ACCEPT_ERRORS):
        web(POLICY, metadata={"annotations": {ACCEPT_ERRORS: "false"}}).first_pod()


@pytest.mark.parametrize("kind", OPTIONAL_KINDS)
def test_accepted_scheduled_test_needs_every_read(kind):
    cluster = web(POLICY, metadata=ACCEPTS)
    cluster.errors[kind] = Forbidden("forbidden")
    assert cluster.first_pod(attended=True)
    with pytest.raises(Refused, match=f"list {kind}"):
        cluster.first_pod()
