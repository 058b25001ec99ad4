"""With a real API server and controllers, a failed rollout is rolled back once, and nothing else is changed."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from simian_army.app.agent import build_agent
from simian_army.app.build import App, build_app
from simian_army.app.context import open_context, read_config
from simian_army.cli.common.feature_tasks import feature_tasks
from simian_army.core.events.event import Phase
from simian_army.core.events.severity import is_bad_outcome
from simian_army.features.immune.system import ImmuneSystem
from simian_army.measuring import sampling
from tests.stories.rollouts import HealthPage, break_page, outcomes
from tests.stories.shop import denials, events, finish, run_monkey
from tests.stub_server import Reply, serving
from tools.cluster.api import Obj
from tools.cluster.fleet import Fleet, FleetOptions, fleet
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until

SPACE = "rollbacks"
LABELS = {"simian-army/rollback": "enabled"}
APPLY = {"Content-Type": "application/apply-patch+yaml"}
ARGO = "argoproj.io/v1alpha1"
GOOD = "example.invalid/app:1"
BAD = "example.invalid/app:2"


def url_of(kind: str, name: str) -> str:
    return f"/apis/{ARGO if kind == 'Rollout' else 'apps/v1'}/namespaces/{SPACE}/{kind.lower()}s/{name}"


def release(cluster: Cluster, kind: str, name: str, image: str, labels: dict[str, str], **env: str) -> None:
    """Apply a workload as Helm does, and wait until its controller has seen it."""
    own = {"app": name}
    variables = [{"name": key, "value": value} for key, value in env.items()]
    container = {"name": "app", "image": image, "env": variables}
    template = {
        "metadata": {"labels": {**own, "simian-army/chaos": "enabled"}},
        "spec": {"containers": [container], "terminationGracePeriodSeconds": 1},
    }
    spec = {"replicas": 2, "selector": {"matchLabels": own}, "template": template}
    obj = {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name, "labels": labels}, "spec": spec}
    if kind == "StatefulSet":
        spec["serviceName"] = name
    if kind == "DaemonSet":
        del spec["replicas"]
    cluster.admin.raw("PATCH", f"{url_of(kind, name)}?fieldManager=helm", obj, APPLY)

    def is_seen() -> bool:
        found = cluster.admin.get(url_of(kind, name))
        status = found.get("status", {})
        is_new = status.get("observedGeneration") == found["metadata"]["generation"]
        if kind == "DaemonSet":
            return (
                is_new
                and status["numberReady"] == status.get("updatedNumberScheduled") == status["desiredNumberScheduled"]
            )
        return is_new and status.get("readyReplicas") == status.get("updatedReplicas") == 2

    until(f"the rollout of {name}", is_seen, 120)


def container_of(cluster: Cluster, kind: str, name: str) -> dict[str, Any]:
    found = cluster.admin.get(url_of(kind, name))["spec"]["template"]["spec"]["containers"][0]
    return {key: found.get(key) for key in ("image", "env")}


@contextmanager
def watching(cluster: Cluster, folder: Path, page: str) -> Iterator[tuple[App, ImmuneSystem]]:
    """Lead a fleet that may restart workloads of the namespace, and that watches the page after rollouts."""
    made = fleet(cluster, folder, FleetOptions(namespaces=SPACE, schedule="every: 12h"))
    text = made.config.read_text().replace("name: pods,", f"name: pods, steady_state: [{{http: '{page}'}}],")
    text = text.replace("pod-evict", "rollout-restart").replace("max_percent: 34", "max_percent: 100")
    made.config.write_text(f"{text}immune: {{after_rollout: 10m, rollback: true}}\n")
    with open_context(read_config(made.config)) as context, build_app(context) as app:
        context.lease.acquire()
        (task,) = build_agent(app, feature_tasks).feature_tasks
        system: Any = task.create()
        yield app, system


@pytest.fixture(autouse=True)
def short_intervals(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.2)


@pytest.fixture(scope="module")
def cluster(real_cluster: Cluster) -> Iterator[Cluster]:
    real_cluster.namespace(SPACE)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", str(real_cluster.kubeconfig))
        yield real_cluster
    real_cluster.remove_namespace(SPACE)


def test_a_bad_rollout_is_rolled_back_once_and_nothing_else(cluster: Cluster, tmp_path: Path) -> None:
    workloads = {
        ("Deployment", "web"): LABELS,
        ("StatefulSet", "db"): LABELS,
        ("Deployment", "git"): {**LABELS, "argocd.argoproj.io/instance": "shop"},
    }
    page = HealthPage()
    for (kind, name), labels in workloads.items():
        release(cluster, kind, name, GOOD, labels, OLD="1")
    before = {workload: container_of(cluster, *workload) for workload in workloads}
    with serving(lambda _: Reply(page.status)) as server, watching(cluster, tmp_path, server.url) as (app, system):
        for _ in range(2):
            system.run_once()
        for (kind, name), labels in workloads.items():
            release(cluster, kind, name, BAD, labels)
        system.run_once()
        page.status = 500
        for _ in range(6):
            system.run_once()
        details = {
            event.data["group"].rpartition("/")[2]: event.data["detail"]
            for event in events(app, Phase.JUDGED)
            if is_bad_outcome(event)
        }
    after = {workload: container_of(cluster, *workload) for workload in workloads}
    assert after == {**before, ("Deployment", "git"): {"image": BAD, "env": None}}, details
    assert "this workload is deployed by Argo CD" in details["git"]
    assert "rolled back to revision 1" in details["web"]
    # the next release goes through without a conflict, and removes what only the old template had
    release(cluster, "Deployment", "web", BAD, LABELS)
    assert container_of(cluster, "Deployment", "web") == {"image": BAD, "env": None}


def test_a_rollout_that_a_fault_began_is_not_rolled_back(cluster: Cluster, tmp_path: Path) -> None:
    release(cluster, "Deployment", "web", GOOD, LABELS)
    page = HealthPage()
    with serving(lambda _: Reply(page.status)) as server, watching(cluster, tmp_path, server.url) as (app, system):
        system.run_once()
        web = cluster.admin.get(url_of("Deployment", "web"))
        outcome = run_monkey(app, "pods", only=web["metadata"]["uid"])
        assert outcome.taken, denials(outcome)
        finish(app)
        restarted = cluster.admin.get(url_of("Deployment", "web"))["spec"]["template"]
        assert restarted != web["spec"]["template"]
        system.run_once()
        page.status = 500
        for _ in range(4):
            system.run_once()
        assert (
            "the failure may have been caused by an injected fault, not by the rollout"
            in events(app, Phase.JUDGED)[-1].data["detail"]
        )
    assert cluster.admin.get(url_of("Deployment", "web"))["spec"]["template"] == restarted


def test_a_secret_is_looked_up_without_its_contents(cluster: Cluster, tmp_path: Path) -> None:
    head = {"name": "key", "annotations": {"copy": "c2VzYW1l"}}
    secret = {"kind": "Secret", "metadata": head, "data": {"key": "c2VzYW1l"}}
    cluster.admin.create(f"/api/v1/namespaces/{SPACE}/secrets", secret)
    with watching(cluster, tmp_path, "http://127.0.0.1") as (_, system), pytest.MonkeyPatch.context() as patch:
        platform = system.rollouts.workloads.cluster
        bodies = []
        read = type(platform.client).read
        patch.setattr(type(platform.client), "read", lambda *args: bodies.append(read(*args)) or bodies[-1])
        assert [platform.exists("secret", SPACE, name) for name in ("key", "gone")] == [True, False]
    assert bodies and b"c2VzYW1l" not in b"".join(bodies)


# Without monkeys, and with no more permissions than `simian rbac` prints


@pytest.fixture
def page() -> Iterator[HealthPage]:
    page = HealthPage()
    with serving(page.answer) as server:
        page.url = server.url
        yield page


@contextmanager
def watching_alone(cluster: Cluster, folder: Path, immune: str) -> Iterator[tuple[App, ImmuneSystem]]:
    """Lead a fleet that has only this section, as its service account. It has seen the cluster once."""
    config = fleet(cluster, folder, FleetOptions(namespaces=SPACE)).config
    config.write_text(f"{config.read_text().partition('monkeys:')[0]}{immune}\n")
    made = Fleet(folder, cluster.kubeconfig_with(folder / "kubeconfig", cluster.service_account(SPACE, "immune")))
    for obj in json.loads(made.simian("rbac", "--json", "-n", SPACE, "--agent", "immune").stdout)["items"]:
        if obj["kind"] != "ServiceAccount":
            namespace = obj["metadata"].get("namespace")
            name = obj["metadata"]["name"]
            path = f"/apis/{obj['apiVersion']}{f'/namespaces/{namespace}' if namespace else ''}/{obj['kind'].lower()}s"
            cluster.admin.raw("PATCH", f"{path}/{name}?fieldManager=test", obj, APPLY)
    until("`simian check` to find no problem", lambda: made.simian("check").returncode == 0, 30)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", str(made.kubeconfig))
        with open_context(read_config(config)) as context, build_app(context) as app:
            context.lease.acquire()
            (task,) = build_agent(app, feature_tasks).feature_tasks
            system: Any = task.create()
            system.run_once()
            yield app, system


def test_without_monkeys_a_deployment_and_a_daemon_set_are_rolled_back(
    cluster: Cluster, tmp_path: Path, page: HealthPage
) -> None:
    workloads = (("Deployment", "shop"), ("DaemonSet", "logs"))
    for workload in workloads:
        for image in (GOOD, "example.invalid/app:0", GOOD):  # the first revision is used again, as the third
            release(cluster, *workload, image, LABELS)
    with watching_alone(cluster, tmp_path, page.immune()) as (app, system):
        for workload in workloads:
            release(cluster, *workload, BAD, LABELS)
        break_page(system, page)
        assert [detail.rpartition("; ")[2] for detail in outcomes(app)] == ["rolled back to revision 3"] * 2
    assert [container_of(cluster, *workload)["image"] for workload in workloads] == [GOOD, GOOD]
    release(cluster, "DaemonSet", "logs", BAD, LABELS)  # without a conflict


CANARY = {
    "canary": {
        "steps": [{"setWeight": 50}, {"pause": {}}],
        "stableMetadata": {"labels": {"role": "stable"}},
        "antiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": {"weight": 1}},
    }
}


def release_with_argo(
    cluster: Cluster, name: str, image: str, notes: Obj | None = None, *, by_reference: bool = False
) -> None:
    """Apply a Rollout, and wait until it is healthy, which the first revision is at once, or waits at its pause."""
    own = {"app": name}
    head = {"name": name, "labels": LABELS, "annotations": notes or {}}
    pods = {"containers": [{"name": "app", "image": image}], "terminationGracePeriodSeconds": 1}
    spec: Obj = {"selector": {"matchLabels": own}, "template": {"metadata": {"labels": own}, "spec": pods}}
    objects = {}
    if by_reference:
        objects["Deployment"] = {"apiVersion": "apps/v1", "spec": {**spec, "replicas": 0}}
        spec = {"workloadRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}}
    objects["Rollout"] = {"apiVersion": ARGO, "spec": {**spec, "replicas": 2, "strategy": CANARY}}
    for kind, obj in objects.items():
        cluster.admin.raw(
            "PATCH", f"{url_of(kind, name)}?fieldManager=helm", {**obj, "kind": kind, "metadata": head}, APPLY
        )
    until(
        f"the rollout of {name}",
        lambda: image in images_of(cluster, name) and phase_of(cluster, name) in ("Healthy", "Paused"),
        120,
    )


def phase_of(cluster: Cluster, name: str) -> str:
    return str(cluster.admin.get(url_of("Rollout", name)).get("status", {}).get("phase"))


def images_of(cluster: Cluster, name: str) -> set[str]:
    return {pod["spec"]["containers"][0]["image"] for pod in cluster.pods(SPACE, f"app={name}")}


def wait_for(cluster: Cluster, name: str, phase: str, image: str) -> None:
    until(
        f"{name} to be {phase} with {image}",
        lambda: (phase_of(cluster, name), images_of(cluster, name)) == (phase, {image}),
        120,
    )


@pytest.mark.usefixtures("argo_rollouts")
def test_a_canary_is_aborted_and_under_gitops_handed_over_too(
    cluster: Cluster, tmp_path: Path, page: HealthPage
) -> None:
    notes = {"argocd.argoproj.io/tracking-id": "shop", "simian-army/commit": "aaaaaaa"}
    release_with_argo(cluster, "canary", GOOD, notes)
    with serving(lambda _: Reply(204)) as hook:
        immune = page.immune(f"rollback: true, hook: {{url: '{hook.url}'}}")
        with watching_alone(cluster, tmp_path, immune) as (app, system):
            release_with_argo(cluster, "canary", BAD, notes | {"simian-army/commit": "bbbbbbb"})
            break_page(system, page)
            (detail,) = outcomes(app)
            assert "; aborted the rollout, so Argo Rollouts will return to revision 1; the hook at " in detail
            wait_for(cluster, "canary", "Degraded", GOOD)
            page.status = 200
            system.run_once()
            release_with_argo(cluster, "canary", GOOD, notes)  # as the pipeline does
            break_page(system, page)
    (request,) = hook.requests
    assert request.body["client_payload"]["old"] == {"revision": "1", "images": {"app": GOOD}, "commit": "aaaaaaa"}
    assert request.body["client_payload"]["new"] == {"revision": "2", "images": {"app": BAD}, "commit": "bbbbbbb"}


@pytest.mark.usefixtures("argo_rollouts")
def test_a_promoted_rollout_goes_back_without_its_steps(cluster: Cluster, tmp_path: Path, page: HealthPage) -> None:
    names = {"own": False, "referring": True}
    for name, by_reference in names.items():
        release_with_argo(cluster, name, GOOD, by_reference=by_reference)
    with watching_alone(cluster, tmp_path, page.immune()) as (app, system):
        for name, by_reference in names.items():
            release_with_argo(cluster, name, BAD, by_reference=by_reference)
            system.run_once()
            cluster.admin.patch(f"{url_of('Rollout', name)}/status", {"status": {"promoteFull": True}})
            wait_for(cluster, name, "Healthy", BAD)
        break_page(system, page)
        assert [detail.rpartition("; ")[2] for detail in outcomes(app)] == ["rolled back to revision 1"] * 2
        page.status = 200
        for name in names:
            system.run_once()
            wait_for(cluster, name, "Healthy", GOOD)
        break_page(system, page)
        assert len(outcomes(app)) == 2, "the way back is not watched"
    template = cluster.admin.get(url_of("Rollout", "own"))["spec"]["template"]
    assert (template["metadata"]["labels"], template["spec"].get("affinity")) == ({"app": "own"}, None)
    release_with_argo(cluster, "own", BAD)  # without a conflict
