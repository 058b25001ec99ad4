"""On a real control plane, publishing a summary starts no rollout, and is skipped if admission would start one."""

import json
from contextlib import closing, contextmanager

import pytest

from simian_army.agent.revisions import RevisionReader
from simian_army.features.immune.rollouts import find_rollouts
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.pods.pod_reads import PodReads
from simian_army.results.resilience.published import ANNOTATION
from tests.features.resilience.real_workload import Web
from tests.stories.resilience_results import DRAINS, DROPS, DROPS_REQUESTS, replace_measurement
from tools.cluster import world
from tools.cluster.fleet import FleetOptions, fleet
from tools.cluster.waiting import BUSY, until

NAMESPACE = "published-summaries"
POLICIES = "/apis/admissionregistration.k8s.io/v1beta1/mutatingadmissionpolicies"
BINDINGS = "/apis/admissionregistration.k8s.io/v1beta1/mutatingadmissionpolicybindings"
MANIFEST = {"apiVersion": "apps/v1", "kind": "Deployment"} | world.deployment(
    "web", 2, {"simian-army/resilience": "enabled"}, {}
)
MANIFEST["metadata"]["annotations"] = {"simian-army/test-env": "{}"}


@pytest.fixture
def web(real_cluster):
    web = Web(real_cluster, NAMESPACE)
    real_cluster.namespace(NAMESPACE)
    sync(web)
    web.create("services", {"selector": {"app": "web"}, "ports": [{"port": 8080}]})
    web.wait_for(2)
    yield web
    real_cluster.remove_namespace(NAMESPACE)


def sync(web):
    """Apply the manifest on the server, as Flux does, and return the Deployment."""
    path = f"{web.path('deployments')}/web?fieldManager=gitops&force=true"
    return json.loads(web.cluster.admin.raw("PATCH", path, MANIFEST, {"Content-Type": "application/apply-patch+yaml"}))


def replicas(web):
    objects = [*web.cluster.admin.items(web.path("replicasets")), *web.cluster.pods(NAMESPACE, "app=web")]
    return {each["metadata"]["uid"] for each in objects if not each["metadata"]["name"].startswith("simian-test-")}


def revisions(web):
    with closing(
        Kubernetes.connect(ClusterSettings(web.cluster.context, namespaces=(NAMESPACE,), timeout=BUSY))
    ) as port:
        return {each.workload.id: each for each in RevisionReader(port).read()}


@contextmanager
def policy_that_edits_templates(web):
    admin = web.cluster.admin
    name = {"metadata": {"name": NAMESPACE}}
    rules = [{"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["deployments"]}]
    edit = "[JSONPatch{op: 'add', path: '/spec/template/metadata/labels/injected', value: 'yes'}]"
    spec = {"matchConstraints": {"resourceRules": rules}, "reinvocationPolicy": "Never"}
    spec["mutations"] = [{"patchType": "JSONPatch", "jsonPatch": {"expression": edit}}]
    here = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": NAMESPACE}}}
    admin.create(POLICIES, {**name, "spec": spec})
    admin.create(BINDINGS, {**name, "spec": {"policyName": NAMESPACE, "matchResources": here}})
    try:
        path = f"{web.path('deployments')}/web?dryRun=All"
        until("the policy", lambda: "injected" in admin.patch(path, {})["spec"]["template"]["metadata"]["labels"])
        yield
    finally:
        admin.delete(f"{BINDINGS}/{NAMESPACE}")
        admin.delete(f"{POLICIES}/{NAMESPACE}")


def test_publishing_never_starts_a_rollout(web, tmp_path, monkeypatch):
    results = [DROPS_REQUESTS]
    replace_measurement(monkeypatch, lambda _progress: results[-1])  # simulated nodes run no sidecar
    monkeypatch.setattr(PodReads, "log_lines", lambda *_: [])
    monkeypatch.setenv("KUBECONFIG", str(web.cluster.kubeconfig))
    commands = fleet(web.cluster, tmp_path, FleetOptions(namespaces=NAMESPACE))
    commands.config.write_text(commands.config.read_text().replace("namespaces:", "timeout: 30s, namespaces:"))
    test = ("test", f"{NAMESPACE}/web", "--only", "shutdown")
    before = web.get("deployments")
    running = replicas(web)
    known = revisions(web)

    done = commands.simian(*test)

    after = web.get("deployments")
    summary = after["metadata"]["annotations"].get(ANNOTATION, "")
    assert (done.returncode, DROPS in summary) == (1, True), done
    assert (after["spec"], replicas(web)) == (before["spec"], running)
    assert after["metadata"]["generation"] == before["metadata"]["generation"] + 1
    assert (find_rollouts(known, revisions(web)), [each.rests for each in revisions(web).values()]) == ([], [True])
    (ours,) = (each["fieldsV1"] for each in after["metadata"]["managedFields"] if each["manager"] == "simian-army")
    assert ours == {"f:metadata": {"f:annotations": {f"f:{ANNOTATION}": {}}}}
    synced = sync(web)["metadata"]
    assert (synced["annotations"][ANNOTATION], synced["generation"]) == (summary, after["metadata"]["generation"])

    results.append(DRAINS)
    with policy_that_edits_templates(web):
        done = commands.simian(*test)

    last = web.get("deployments")
    assert (done.returncode, "would also change the spec" in " ".join(done.stderr.split())) == (0, True), done
    assert (last["metadata"]["annotations"][ANNOTATION], last["spec"], replicas(web)) == (
        summary,
        after["spec"],
        running,
    )
