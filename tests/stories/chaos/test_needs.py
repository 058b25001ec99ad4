"""A refused `simian inject` lists all that is missing, so following the list makes the second attempt work."""

import json
import re
import shlex
from contextlib import contextmanager
from threading import Event

import pytest
import yaml

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.core.model import marks
from simian_army.core.plugins.discovery import installed
from simian_army.embedded.kube.request import Request
from simian_army.engine import observe
from simian_army.measuring import sampling
from simian_army.testing.injector_kubelet import INJECTOR_NAMESPACE, INJECTORS, InjectorKubelet
from tests.faults.routes import DEFINITIONS, http_route, virtual_service
from tests.stories.restricted_user import EDIT, READ, restricted_to, rule
from tests.stories.shop import ALWAYS_BLACKOUT, OPT_OUT, REFUSED, agent_if, meanwhile, open_shop, workload
from tests.stub_server import Reply, serving
from tools.cluster.waiting import until
from tools.command import run_simian

pytestmark = pytest.mark.slow

FAULTS = [
    name
    for name, plugin in installed("fault").items()
    if plugin.origin.startswith("simian-army ")
    and plugin.options.platform == "kubernetes"
    and not (plugin.options.is_test or plugin.options.needs_journey)
]
TARGETS = {
    "node": "node/node-a",
    "configmap": "shop/settings",
    "secret": "shop/settings",
    "job": "batch/report",
    "dependency-latency": "shop/payments",
    "dns-fault": "shop/payments",
}
SETTINGS = {
    "platforms.kubernetes.exec": True,
    "platforms.kubernetes.injector.namespace": INJECTORS,
    "platforms.kubernetes.proxy_pods.sidecar": "simian-army:1",
    "platforms.kubernetes.proxy_pods.hosts": ["pay.invalid"],
    "safety.allow_irreversible": ["exec"],
}
PLACEHOLDERS = {
    "TEXT": "a trial",
    "key=VALUE": "key=mode",
    "argv=VALUE": "argv=sync",
    "ports=VALUE": "ports=443",
    "to=VALUE": "to=redis",
}
RUN_COMMANDS = ("container-kill", "exec")
"""The embedded cluster runs no containers, so it rejects these faults' request, which follows the intent."""
KINDS = ["setting", "permission", "parameter", "label", "annotation", "waiver"]
CLUSTER_READER = [
    rule("admissionregistration.k8s.io", "mutatingwebhookconfigurations validatingwebhookconfigurations", READ),
    rule("apiregistration.k8s.io", "apiservices", READ),
    rule("apiextensions.k8s.io", "customresourcedefinitions", READ),
]


def resource(kind, name, namespace="shop", **fields):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def objects(port):
    """Return a cluster without any opt-in, in which ``front`` calls ``web`` and an external host."""
    web = workload("Deployment", "web", {}, replicas=3)
    settings = [{"configMapRef": {"name": "settings"}}, {"secretRef": {"name": "settings"}}]
    web["spec"]["template"]["spec"]["containers"][0]["envFrom"] = settings
    front = workload("Deployment", "front", {}, replicas=3)
    front["spec"]["template"]["spec"]["containers"][0]["args"] = [f"http://web:{port}", "https://payments"]
    job = workload("Job", "report", {})
    job["metadata"]["namespace"] = "batch"
    for name in ("node-a", "node-b", "node-c"):
        labels = {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": name}
        yield {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}}
    for name in ("shop", "batch"):
        yield {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
    yield resource("ConfigMap", "settings", data={"mode": "a"})
    yield resource("Secret", "settings", data={"mode": "YQ=="})
    yield from (web, front, job, *DEFINITIONS, virtual_service(http_route("web")))
    for name in ("web", "front"):
        spec = {"clusterIP": "127.0.0.1", "selector": {"app": name}, "ports": [{"port": port}]}
        yield resource("Service", name, spec=spec)
    yield resource("Service", "payments", spec={"type": "ExternalName", "externalName": "pay.invalid"})


@pytest.fixture
def shop(tmp_path, monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.2)
    monkeypatch.setattr(observe, "EFFECT_TIMEOUT", 0)  # only the injection matters here
    monkeypatch.setattr(observe, "LONGEST_SHUTDOWN", 0)
    with serving(lambda _: Reply(200)) as server, open_shop(tmp_path, [INJECTOR_NAMESPACE]) as shop:
        shop.server.manager.kubelet = InjectorKubelet(shop.server.cluster, shop.clock)
        shop.create(*objects(int(server.url.rpartition(":")[2])))
        yield shop


def simian(shop, *words):
    return run_simian(*words, cwd=shop.folder, COLUMNS="1000")


def listed_kinds(printed):
    return re.findall(rf"^  ({'|'.join(KINDS)}|denied) ", printed, re.MULTILINE)


def follow(shop, printed):
    """Change the settings and run the kubectl commands that a refusal lists. Return its last line's arguments."""
    config = yaml.safe_load(shop.config.read_text().replace("    on:", '    "on":').replace(" on: ", ' "on": '))
    for key, value in SETTINGS.items():
        if re.search(rf"^  setting .*{re.escape(key)}", printed, re.MULTILINE):
            *path, name = key.split(".")
            section = config
            for step in path:
                section = section.setdefault(step, {})
            section[name] = value
    shop.config.write_text(yaml.safe_dump(config))

    for line in re.findall(r"^ +kubectl --context here (.*)", printed, re.MULTILINE):
        verb, kind, name, _, namespace, *pairs = (word for word in shlex.split(line) if word != "--overwrite")
        group = {"deployment": "apis/apps/v1", "job": "apis/batch/v1", "virtualservice": "apis/networking.istio.io/v1"}
        path = f"/{group.get(kind, 'api/v1')}/namespaces/{namespace}/{kind}s/{name}"
        field = {"label": "labels", "annotate": "annotations"}[verb]
        patch = json.dumps({"metadata": {field: dict(pair.split("=") for pair in pairs)}}).encode()
        code, body = shop.server.answer(Request("PATCH", path, patch, {"content-type": "application/merge-patch+json"}))
        assert code == 200, body

    words = shlex.split(printed.strip().splitlines()[-1])
    return [PLACEHOLDERS.get(word, word) for word in words[words.index("inject") :]]


def ledger_phases(shop):
    with open_context(read_config(shop.config)) as context:
        return {event.phase for event in context.ledger.query()}


@contextmanager
def halting_after_the_injection(shop):
    """End the fault early. Only the injection matters here."""
    is_over = Event()

    def halt():
        until("the injection", lambda: is_over.is_set() or Phase.INJECTED in ledger_phases(shop), 120, 0.2)
        for namespace in ("shop", "batch"):
            shop.annotate("Namespace", namespace, "simian-army/halt", "the test is over")
        for pod in shop.server.objects("Pod"):
            if pod["spec"].get("ephemeralContainers"):  # the revert would wait for a crash that never comes
                shop.server.answer(
                    Request("DELETE", f"/api/v1/namespaces/shop/pods/{pod['metadata']['name']}", b"", {})
                )

    with meanwhile(halt):
        try:
            yield
        finally:
            is_over.set()


@pytest.mark.parametrize("fault", FAULTS)
def test_second_attempt_injects(shop, fault):
    simian(shop, "init", "--context", "here")
    # Without this, a blackout could begin between the two attempts.
    shop.config.write_text(shop.config.read_text().replace("[sat, sun]", "[mon, tue, wed, thu, fri, sat, sun]"))
    target = TARGETS.get(fault) or TARGETS.get(installed("fault")[fault].options.target_kind, "shop/web")

    # No test request reaches this cluster, so nothing could see that fault's harm.
    options = ["--no-measure"] if fault == "pod-blackhole" else []

    first = simian(shop, "inject", fault, target, *options)
    kinds = listed_kinds(first.stdout)
    assert first.returncode in (2, REFUSED)
    assert kinds and "denied" not in kinds, first.stdout + first.stderr
    assert kinds == sorted(kinds, key=KINDS.index)

    rerun = follow(shop, first.stdout)
    with halting_after_the_injection(shop):
        second = simian(shop, *rerun)
    reached = Phase.INTENDED if fault in RUN_COMMANDS else Phase.INJECTED
    assert reached in ledger_phases(shop), second.stdout + second.stderr


@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
def test_latency_lists_what_it_takes_to_measure_a_caller(shop, agent):
    shop.configure(safety=f"{ALWAYS_BLACKOUT}\nwaivable: [hours]")
    with agent_if(shop, agent):
        printed = simian(shop, "inject", "service-latency", "shop/web").stdout
    assert listed_kinds(printed) == ["setting", "parameter", *["label"] * 4, "annotation", "waiver"]
    assert "annotate deployment front" in printed
    assert {"--restart-callers", "--waive", "hours"} <= set(follow(shop, printed))


def test_missing_permissions_come_before_the_labels(shop):
    shop.configure()
    reader = [rule("", "pods nodes namespaces services", READ), rule("apps", "deployments replicasets", READ)]
    with restricted_to(shop, {"": reader}):
        kinds = listed_kinds(simian(shop, "inject", "container-kill", "shop/web").stdout)
    assert kinds[-3:] == ["setting", "permission", "label"], kinds


@pytest.mark.parametrize(
    ("fault", "target"),
    [("service-latency", "service shop/payments"), ("dependency-latency", "shop/web"), ("pod-evict", "shop/front")],
)
def test_fault_that_cannot_work_asks_for_no_label(shop, fault, target):
    shop.configure()
    shop.label("Deployment", "front", OPT_OUT, "true")
    refused = simian(shop, "inject", fault, target)
    assert (refused.returncode, set(listed_kinds(refused.stdout))) == (REFUSED, {"denied"})
    assert "simian inject " + fault not in refused.stdout


def test_chosen_parameter_is_not_overridden(shop):
    shop.configure()
    printed = simian(shop, "inject", "scale-down", "shop/web", "--set", "to=0", "--no-measure").stdout
    assert listed_kinds(printed) == ["denied", "label"]
    assert follow(shop, printed).count("--set") == 1


def test_passing_state_hides_no_label(shop):
    shop.configure()
    shop.label("Deployment", "web", marks.LABEL, "another-fleet")
    kinds = listed_kinds(simian(shop, "inject", "scale-down", "shop/web").stdout)
    assert kinds == ["denied", "parameter", "label"]


def test_restarting_a_caller_needs_the_permission_to_evict(shop):
    shop.configure()
    with restricted_to(shop, {"": [*EDIT, rule("", "nodes", READ), *CLUSTER_READER]}):
        printed = simian(shop, "inject", "service-latency", "shop/web").stdout
    assert re.search(r"^  permission .*pods/eviction", printed, re.MULTILINE), printed
