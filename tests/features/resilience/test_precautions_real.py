"""On a real control plane, the test pod is admitted by strict policies and holds up no autoscaler, rollout or drain."""

from datetime import timedelta
from itertools import count

import pytest

from simian_army.core.model.entities import Fault, Selector
from simian_army.core.model.resilience.names import TEST_POD
from simian_army.core.util.values import replace
from simian_army.features.resilience.fault import ResilienceTests
from simian_army.features.resilience.procedures.context import first_setup
from simian_army.features.resilience.replicas.kubernetes import pod as running_pod
from simian_army.features.resilience.replicas.kubernetes import yielding
from simian_army.features.resilience.replicas.kubernetes.scheduling import REQUIRED
from simian_army.features.resilience.runner import Runner
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.pods.pod_reads import PodReads
from simian_army.platforms.kubernetes.rights.permissions import with_subresource
from tests.features.resilience.real_workload import POOL, SELECTS_WEB, Web
from tests.real.cluster import rights
from tools.cluster import world
from tools.cluster.api import ApiSaidError
from tools.cluster.fleet import FleetOptions, fleet
from tools.cluster.waiting import BUSY, until

PASSED = 0
REFUSED = 3
INCONCLUSIVE = 4
NODES = [f"{POOL}-{number}" for number in range(3)]
ADMISSION = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
NAMESPACES = (f"{POOL}-{number}" for number in count())
ONE_PER_NODE = {
    "podAntiAffinity": {REQUIRED: [{"labelSelector": SELECTS_WEB, "topologyKey": "kubernetes.io/hostname"}]}
}


@pytest.fixture(scope="module")
def cluster(real_cluster):
    """The cluster, with three more nodes that no other test's pods can use."""
    for name in NODES:
        node = world.node(name, {POOL: "true"}) | {"spec": {"taints": [{"key": POOL, "effect": "NoSchedule"}]}}
        real_cluster.admin.create("/api/v1/nodes", node)
    yield real_cluster
    for name in NODES:
        real_cluster.admin.delete(f"/api/v1/nodes/{name}")


@pytest.fixture
def web(cluster):
    web = Web(cluster, next(NAMESPACES))
    cluster.namespace(web.namespace)
    yield web
    cluster.admin.delete(f"{web.path('deployments')}/web")
    until("the pods to be gone", lambda: not list(cluster.admin.items(web.path("pods"))))
    cluster.remove_namespace(web.namespace)
    for name in NODES:
        cluster.admin.patch(f"/api/v1/nodes/{name}", {"spec": {"unschedulable": False}})


@pytest.fixture
def simian_test(web, tmp_path, monkeypatch):
    """Run `simian test`. Simulated nodes run no sidecar, so the test passes once ``during(pod)`` has returned."""
    monkeypatch.setattr(PodReads, "log_lines", lambda *_: [])
    monkeypatch.setattr(running_pod, "SILENCE", 600)
    monkeypatch.setattr(yielding, "CHECK_EVERY", 1)
    commands = fleet(web.cluster, tmp_path, FleetOptions(namespaces=web.namespace))
    commands.config.write_text(commands.config.read_text().replace("namespaces:", "timeout: 30s, namespaces:"))

    def run(during=lambda _pod: None, options=("--only", "shutdown")):
        def run_test(runner, planned):
            pod = runner.replicas.start(first_setup(runner.plan))
            assert pod.wait_until(lambda: at(pod.obj, "status.phase") == "Running", 120)
            during(pod)
            runner._publish(replace(planned, is_complete=True))

        monkeypatch.setattr(Runner, "run_test", run_test)
        done = commands.simian("test", f"{web.namespace}/web", *options)
        assert not web.extra_pods()
        return done

    return run


def keep_testing(pod):
    pod.wait_until(lambda: False, 120)


def keep_labels(web):
    web.create("networkpolicies", {"podSelector": SELECTS_WEB}, "allow-web")


def autoscale(web):
    metric = {
        "type": "Resource",
        "resource": {"name": "memory", "target": {"type": "AverageValue", "averageValue": 50}},
    }
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    web.create(
        "horizontalpodautoscalers", {"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 9, "metrics": [metric]}
    )


def limit_pods(web, most):
    web.create("resourcequotas", {"hard": {"pods": most}})
    until("the quota", lambda: at(web.get("resourcequotas"), "status.used") == {"pods": "2"})


def test_autoscaler_scales_up_during_a_test(web, simian_test):
    def overload(_pod):
        autoscale(web)
        web.wait_for(4)  # with an idle third pod, the average would be within the autoscaler's tolerance

    web.deploy()
    with web.load(total=160):
        done = simian_test(overload)
    assert done.returncode == PASSED, done


@pytest.mark.parametrize(
    ("pod", "change", "cause"),
    [
        ({}, lambda web: (keep_labels(web), autoscale(web)), "NetworkPolicy allow-web"),
        ({"affinity": ONE_PER_NODE}, keep_labels, "anti-affinity"),
        ({}, lambda web: limit_pods(web, 3), "ResourceQuota web"),
    ],
    ids=["autoscaler", "anti-affinity", "quota"],
)
def test_pod_that_would_hold_up_a_scale_up_is_refused(web, simian_test, pod, change, cause):
    web.deploy(**pod)
    change(web)
    done = simian_test()
    assert (done.returncode, cause in done.stdout + done.stderr) == (REFUSED, True), done


def test_scale_up_under_anti_affinity_completes_and_nothing_adopts_the_pod(web, simian_test):
    def scale_up(pod):
        web.scale(3)
        web.wait_for(3)
        (extra,) = web.extra_pods()
        assert extra["metadata"]["ownerReferences"] == pod.obj["metadata"]["ownerReferences"]
        assert [(each["kind"], each["controller"]) for each in extra["metadata"]["ownerReferences"]] == [
            ("Deployment", True)
        ]
        assert len(web.cluster.pods(web.namespace)) == 4
        web.scale(4)  # one more than there are nodes
        keep_testing(pod)

    web.deploy(affinity=ONE_PER_NODE)
    done = simian_test(scale_up)
    assert (done.returncode, "cannot be scheduled" in done.stdout) == (INCONCLUSIVE, True), done
    assert web.get("deployments")["spec"]["replicas"] == 4


def test_surge_fits_the_quota_and_a_larger_scale_up_ends_the_test(web, simian_test):
    def scale_up(pod):
        web.scale(3)
        web.wait_for(3)
        web.scale(4)
        keep_testing(pod)

    web.deploy()
    limit_pods(web, 4)
    done = simian_test(scale_up)
    assert (done.returncode, "exceeded quota" in done.stdout) == (INCONCLUSIVE, True), done
    web.wait_for(4)


@pytest.mark.parametrize("has_budget", [False, True])
def test_drain_completes_and_ends_the_test(web, simian_test, has_budget):
    drains = []

    def drain(pod):
        node = pod.obj["spec"]["nodeName"]
        if has_budget:  # after a change, its status has certainly counted the test pod
            web.cluster.admin.patch(f"{web.path('poddisruptionbudgets')}/web", {"spec": {"maxUnavailable": 1}})
            until("the budget's status", lambda: at(web.get("poddisruptionbudgets"), "status.observedGeneration") == 2)
            assert at(web.get("poddisruptionbudgets"), "status.expectedPods") == 2
        drains.append((node, web.drain(node)))
        keep_testing(pod)

    web.deploy()
    if has_budget:
        keep_labels(web)
        web.create("poddisruptionbudgets", {"selector": SELECTS_WEB, "maxUnavailable": 2})
    done = simian_test(drain)
    assert (done.returncode, "cordoned" in done.stdout) == (INCONCLUSIVE, True), done
    ((node, has_succeeded),) = drains
    assert has_succeeded is not has_budget
    assert has_succeeded or web.drain(node)


@pytest.fixture
def required_label(web):
    """An admission policy that requires the label app.kubernetes.io/name of every pod in the namespace."""
    admin = web.cluster.admin
    name = {"metadata": {"name": web.namespace}}
    rules = [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]
    check = {"expression": "'app.kubernetes.io/name' in object.metadata.labels", "message": "name it"}
    here = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": web.namespace}}}
    binding = {"policyName": web.namespace, "validationActions": ["Deny"], "matchResources": here}
    admin.create(
        f"{ADMISSION}ies", {**name, "spec": {"matchConstraints": {"resourceRules": rules}, "validations": [check]}}
    )
    admin.create(f"{ADMISSION}ybindings", {**name, "spec": binding})

    def is_enforced():
        pod = {"metadata": {"name": "a", "labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
        try:
            admin.create(f"{web.path('pods')}?dryRun=All", pod)
        except ApiSaidError as error:
            return "name it" in str(error)
        return False

    until("the policy", is_enforced)
    yield "app.kubernetes.io/name"
    admin.delete(f"{ADMISSION}ybindings/{web.namespace}")
    admin.delete(f"{ADMISSION}ies/{web.namespace}")


def test_pod_is_admitted_under_strict_policies(web, simian_test, required_label):
    restricted = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}
    web.cluster.admin.patch(f"/api/v1/namespaces/{web.namespace}", restricted)
    bounds = {"min": {"cpu": "100m", "memory": "128Mi"}, "max": {"cpu": "330m", "memory": "256Mi"}}
    limits = [
        {"type": "Container", **bounds, "maxLimitRequestRatio": {"cpu": "1.1"}},
        {"type": "Pod", "max": {"cpu": "660m"}},
    ]
    web.create("limitranges", {"limits": limits})
    web.create("services", {"ports": [{"port": 80}]}, "api")  # a low port needs a sysctl
    security = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    web.deploy(
        {required_label: "web"},
        securityContext={"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
        containers=[{"name": "app", "image": "example.invalid/app:1", "securityContext": security}],
    )
    for options in (("--only", "shutdown"), ("--only", "dependency", "--dependency", "api:80")):
        done = simian_test(options=options)
        assert done.returncode == PASSED, done


def test_role_without_the_optional_reads_is_enough(web, monkeypatch):
    web.deploy()
    here = []
    everywhere = [rights.rule("", "namespaces", "get")]
    required = [each for each in ResilienceTests.permissions if each not in ResilienceTests.optional_permissions]
    for verb, group, *resource in required:
        rules = everywhere if (verb, group, *resource) in ResilienceTests.cluster_permissions else here
        rules.append(rights.rule(group, with_subresource(*resource), verb))
    here.append(rights.rule("apps", "deployments", "list"))
    monkeypatch.setenv("KUBECONFIG", str(rights.account(web.cluster, web.namespace, "tester", here, everywhere)))
    settings = ClusterSettings(web.cluster.context, namespaces=(web.namespace,), fleet="a", key=b"key", timeout=BUSY)
    port = Kubernetes.connect(settings)
    try:
        until(
            "the roles",
            lambda: not port.missing_permissions(web.namespace, required, ResilienceTests.cluster_permissions),
        )
        (target,) = port.find(Selector("deployment", (web.namespace,)))
        kind = ResilienceTests(port)
        fault = Fault(TEST_POD, target, {}, hold=timedelta(minutes=20))
        assert kind.prepare(fault)
        assert sum(note.startswith("Not checked") for note in kind.plan_tests(fault).notes) == 5
    finally:
        port.close()
        rights.forget(web.cluster, web.namespace, "tester")
