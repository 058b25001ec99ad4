"""``simian conform -f`` judges files as if they were applied to a cluster: with defaults, autoscalers and controllers."""

import json
from collections.abc import Mapping
from pathlib import Path
from random import Random
from typing import Any

import pytest
import yaml

from simian_army.config.manifests.reader import read_manifests
from simian_army.core.model.entities import Finding, Selector
from simian_army.core.model.targets import LINES
from simian_army.engine.conformity.findings import check_manifests
from simian_army.monkeys.conformity import ConformityMonkey
from simian_army.platforms.kubernetes.api.discovery import Catalog
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.manifests.manifest_client import BORN, PAGE, ManifestClient
from simian_army.platforms.kubernetes.workloads.disruption_budgets import healthy_status
from simian_army.platforms.kubernetes.workloads.finder import Finder
from tests.stories import shop
from tools.command import run_simian

Objects = tuple[dict[str, Any], ...]
SOUND = {
    "name": "web",
    "image": "web:1",
    "ports": [{"containerPort": 80, "name": "http"}],
    "readinessProbe": {"httpGet": {"port": "http"}},
    "resources": {"requests": {"cpu": "1", "memory": "1Gi"}},
}


def deployment(container: Mapping[str, Any] = SOUND, name: str = "web", **spec: Any) -> dict[str, Any]:
    """Return a Deployment whose manifest breaks no rule but those about the number of its pods."""
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{**SOUND, **container}]}}
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template, **spec}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def budget(name: str = "web", **spec: Any) -> dict[str, Any]:
    spec = {"selector": {"matchLabels": {"app": "web"}}, **(spec or {"maxUnavailable": 1})}
    return {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": name}, "spec": spec}


def autoscaler(**spec: Any) -> dict[str, Any]:
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "maxReplicas": 9, **spec}
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web"},
        "spec": spec,
    }


def scaled_object(**spec: Any) -> dict[str, Any]:
    spec = {"scaleTargetRef": {"name": "web"}, "triggers": [], **spec}
    return {"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": {"name": "web"}, "spec": spec}


def service(selects: str = "web", **port: Any) -> dict[str, Any]:
    spec = {"selector": {"app": selects}, "ports": [{"port": 80, **port}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": f"to-{selects}"}, "spec": spec}


def conform(folder: Path, files: Mapping[str, Objects]) -> list[Finding]:
    """Return what is found in these files of a folder."""
    for name, objects in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text("\n---\n".join(map(json.dumps, objects)))
    manifests = read_manifests([str(folder)])
    assert manifests.mistakes == []
    return list(check_manifests(manifests.objects, []).findings)


def rules(folder: Path, *objects: dict[str, Any]) -> list[str]:
    return [finding.rule for finding in conform(folder, {"web.yaml": objects})]


@pytest.mark.parametrize(
    ("objects", "broken"),
    [
        ((deployment(), budget()), ["replicas"]),
        ((deployment(replicas=3), budget()), []),
        ((deployment(replicas=0),), []),
        ((deployment(replicas=3), budget(), autoscaler()), ["replicas"]),
        ((deployment(), budget(), autoscaler(minReplicas=4)), []),
        ((deployment(replicas=1), autoscaler(minReplicas=4)), ["fixed-replicas", "disruption-budget"]),
        ((deployment(replicas=0), autoscaler(minReplicas=4)), []),
        ((deployment(), budget(), scaled_object(minReplicaCount=2)), []),
        ((deployment(), budget(), scaled_object(minReplicaCount=1)), ["replicas"]),
        ((deployment(), budget(), scaled_object()), []),
        ((deployment(), budget(), scaled_object(scaleTargetRef=[], minReplicaCount="x")), ["replicas"]),
    ],
)
def test_an_autoscaler_decides_how_many_pods_there_are(tmp_path: Path, objects: Objects, broken: list[str]) -> None:
    assert rules(tmp_path, *objects) == broken


@pytest.mark.parametrize(
    ("spec", "blocked"),
    [
        ({"minAvailable": 2}, True),
        ({"minAvailable": "100%"}, True),
        ({"minAvailable": "51%"}, True),
        ({"minAvailable": "50%"}, False),
        ({"maxUnavailable": 0}, True),
        ({"maxUnavailable": "0%"}, True),
        ({"maxUnavailable": "1%"}, False),
    ],
)
def test_a_budget_that_blocks_drains_shows_in_files(tmp_path: Path, spec: dict[str, Any], blocked: bool) -> None:
    assert rules(tmp_path, deployment(replicas=2), budget(**spec)) == ["blocked-drain"] * blocked


def test_a_budget_that_was_exported_from_a_cluster_counts_as_it_is_written(tmp_path: Path) -> None:
    exported = budget(minAvailable=3)
    exported["metadata"]["generation"] = 4
    assert rules(tmp_path, deployment(replicas=3), exported) == ["blocked-drain"]


def test_a_budget_over_several_workloads_counts_the_pods_of_all(tmp_path: Path) -> None:
    everything = budget(minAvailable=2) | {"spec": {"minAvailable": 2, "selector": {}}}
    assert rules(tmp_path, deployment(replicas=2), deployment(name="api", replicas=2), everything) == []


@pytest.mark.parametrize(
    ("files", "broken"),
    [
        (("staging/web.yaml", "prod/web.yaml"), []),
        (("staging.yaml", "prod.yaml"), []),
        (("web.yaml", "prod/web.yaml"), []),
        (("eu/prod/web.yaml", "eu/staging/web.yaml"), []),
    ],
)
def test_each_folder_that_repeats_an_object_is_a_cluster_of_its_own(
    tmp_path: Path, files: tuple[str, ...], broken: list[str]
) -> None:
    found = conform(tmp_path, dict.fromkeys(files, (deployment(replicas=2), budget())))
    assert [finding.rule for finding in found] == broken


def test_what_is_there_once_belongs_to_all_clusters(tmp_path: Path) -> None:
    base = {"base/web.yaml": (deployment(), deployment(name="api")), "base/budget.yaml": (budget(),)}
    overlays = {"staging/hpa.yaml": (autoscaler(),), "prod/hpa.yaml": (autoscaler(minReplicas=3),)}

    found = conform(tmp_path, {**base, **overlays})

    assert [(finding.target.name, finding.rule) for finding in found] == [("api", "replicas"), ("web", "replicas")]
    assert "set spec.minReplicas: 2 in HorizontalPodAutoscaler web" in found[1].detail
    (tmp_path / "staging/hpa.yaml").unlink()
    assert [finding.target.name for finding in conform(tmp_path, {})] == ["api"]


def test_objects_that_the_server_names_are_checked_each(tmp_path: Path) -> None:
    unnamed = {**deployment(), "metadata": {"generateName": "web-"}}
    found = conform(tmp_path, {"web.yaml": (unnamed, unnamed, budget())})
    assert [(finding.target.name, finding.rule) for finding in found] == [("web-", "replicas")] * 2


def test_labels_and_annotations_without_a_value_are_empty(tmp_path: Path) -> None:
    metadata = {"name": "web", "labels": {"team": None}, "annotations": {"note": None}, "finalizers": None}
    assert rules(tmp_path, {**deployment(), "metadata": metadata}, budget()) == ["replicas"]


def test_of_an_object_that_a_file_has_twice_the_last_counts(tmp_path: Path) -> None:
    assert rules(tmp_path, deployment(replicas=1), budget(), deployment(replicas=2)) == []


HEADLESS = service() | {"spec": {"selector": {"app": "web"}, "clusterIP": "None"}}
WITHOUT_PROBE = deployment({"readinessProbe": None}, replicas=2)


@pytest.mark.parametrize(
    ("services", "severity"),
    [
        ((), "error"),  # it may be in another file
        ((service(),), "error"),
        ((service("api"),), "info"),
        ((service(name="metrics"),), "info"),
        ((HEADLESS,), "error"),
    ],
)
def test_a_readiness_probe_matters_most_where_clients_send_requests(
    tmp_path: Path, services: Objects, severity: str
) -> None:
    (found,) = conform(tmp_path, {"web.yaml": (WITHOUT_PROBE, budget(), *services)})
    assert (found.rule, found.severity) == ("readiness-probe", severity)


def test_probes_are_compared_with_their_defaults(tmp_path: Path) -> None:
    liveness = {"httpGet": {"port": 80, "path": "/"}, "periodSeconds": 10}
    assert rules(tmp_path, deployment({"livenessProbe": liveness}, replicas=2), budget()) == ["liveness-probe"]
    patient = {**liveness, "failureThreshold": 4}
    assert rules(tmp_path, deployment({"livenessProbe": patient}, replicas=2), budget()) == []


def test_a_finding_points_to_the_lines_that_are_to_be_changed(tmp_path: Path) -> None:
    (tmp_path / "web.yaml").write_text(yaml.safe_dump(deployment({"resources": {}}, replicas=1), sort_keys=False))
    found = check_manifests(read_manifests([str(tmp_path)]).objects, []).findings
    lines = (tmp_path / "web.yaml").read_text().splitlines()
    places = {finding.rule: [lines[number - 1].strip() for number in finding.target.facts[LINES]] for finding in found}
    assert places == {"replicas": ["replicas: 1"], "resource-requests": ["resources: {}"]}


def test_namespace_option_applies_to_objects_without_one(tmp_path: Path) -> None:
    web = deployment(replicas=3)
    web["metadata"]["namespace"] = "shop"
    assert rules(tmp_path, web, budget(minAvailable=3)) == ["disruption-budget"]
    done = run_simian("conform", "-f", "web.yaml", "-n", "shop", "--json", cwd=tmp_path)
    assert [finding["rule"] for finding in json.loads(done.stdout)["findings"]] == ["blocked-drain"]


def rules_under_load(pods: int, *objects: dict[str, Any]) -> list[str]:
    """Return the rules that are violated in a cluster whose budgets currently cover this many healthy pods."""
    shop = {"name": "shop", "uid": "shop", "creationTimestamp": BORN}
    stored = [{"apiVersion": "v1", "kind": "Namespace", "metadata": shop}]
    for number, obj in enumerate(objects):
        metadata = {**obj["metadata"], "namespace": "shop", "uid": str(number), "creationTimestamp": BORN}
        status = healthy_status(obj["spec"], pods) if obj["kind"] == "PodDisruptionBudget" else {}
        stored.append({**obj, "metadata": metadata, "status": status})
    client = ManifestClient(stored)
    monkey = ConformityMonkey(["disruption-budget", "blocked-drain"])
    finder = Finder(ObjectLists(client, PAGE), Catalog(client), ("*",))
    (target, *_) = finder.find(Selector("deployment", facts=monkey.needs.facts))
    return [finding.rule for finding in monkey.propose([target], Random(0))]


@pytest.mark.parametrize("pods", [3, 9])
@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ((autoscaler(minReplicas=2), budget(minAvailable=2)), ["blocked-drain"]),
        ((autoscaler(minReplicas=3), budget(minAvailable="80%")), ["blocked-drain"]),
        ((autoscaler(minReplicas=3), budget(minAvailable=2)), []),
        ((autoscaler(minReplicas=1),), []),
    ],
)
def test_cluster_is_judged_at_the_minimum_too(pods: int, objects: Objects, expected: list[str]) -> None:
    assert rules_under_load(pods, deployment(replicas=pods), *objects) == expected


@pytest.mark.parametrize(("needed", "expected"), [(4, ["blocked-drain"]), (3, [])])
def test_shared_budget_counts_every_minimum(needed: int, expected: list[str]) -> None:
    web = deployment(replicas=5), autoscaler(minReplicas=2)
    cart_scaler = autoscaler(minReplicas=2, scaleTargetRef={"kind": "Deployment", "name": "cart"})
    cart = deployment(name="cart", replicas=5), cart_scaler
    assert rules_under_load(10, *web, *cart, budget(minAvailable=needed, selector={})) == expected


@pytest.mark.parametrize(
    ("limit", "expected"),
    [
        ({"minAvailable": 0}, ["disruption-budget"]),
        ({"minAvailable": "0%"}, ["disruption-budget"]),
        ({"maxUnavailable": 2}, ["disruption-budget"]),
        ({"maxUnavailable": "100%"}, ["disruption-budget"]),
        ({"maxUnavailable": "51%"}, ["disruption-budget"]),  # Kubernetes rounds up
        ({"maxUnavailable": "50%"}, []),
        ({"minAvailable": "1%"}, []),
    ],
)
def test_budget_must_keep_a_pod(tmp_path: Path, limit: dict[str, Any], expected: list[str]) -> None:
    assert rules(tmp_path, deployment(replicas=2), budget(**limit)) == expected


def test_budget_must_keep_a_pod_at_the_autoscalers_minimum() -> None:
    objects = (deployment(replicas=9), budget(maxUnavailable=2), autoscaler(minReplicas=2))
    assert rules_under_load(9, *objects) == ["disruption-budget"]


@pytest.mark.parametrize(
    ("liveness", "expected"),
    [({"timeoutSeconds": 5}, []), ({"timeoutSeconds": 5, "failureThreshold": 1}, ["liveness-probe"])],
)
def test_probe_timeouts_are_compared(tmp_path: Path, liveness: dict[str, int], expected: list[str]) -> None:
    probe = {"httpGet": {"port": 80, "path": "/"}, **liveness}
    assert rules(tmp_path, deployment({"livenessProbe": probe}, replicas=2), budget()) == expected


def test_custom_resource_whose_spec_is_a_list_is_skipped(tmp_path):
    routes = {"apiVersion": "example.com/v1", "kind": "Routes", "metadata": {"name": "web"}, "spec": [{"path": "/"}]}
    (tmp_path / "all.yaml").write_text(yaml.safe_dump_all([shop.workload("Deployment", "web", {}, replicas=1), routes]))
    assert "replicas" in run_simian("conform", "-f", "all.yaml", cwd=tmp_path).stdout
