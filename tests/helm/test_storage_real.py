"""The chart chooses the ledger's storage according to the cluster's StorageClasses and existing claims."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest
import yaml

from tests.helm.chart import CHART, FULL, RELEASE, Helm, of_kind
from tools.cluster.plane import Cluster

SPACE = "storage"
CLASSES = "/apis/storage.k8s.io/v1/storageclasses"
DEFAULT = {"storageclass.kubernetes.io/is-default-class": "true"}
LIVE = ("config.dry_run=false", "config.platforms.kubernetes.cluster_uid=any")
Render = Callable[..., tuple[str, list[str]]]


@pytest.fixture
def render(helm: Helm, real_cluster: Cluster) -> Iterator[Render]:
    """Return the volume of the ledger, or why the chart refuses, and the names of all claims."""

    def render(*values: str) -> tuple[str, list[str]]:
        words = ("template", RELEASE, str(CHART), "-n", SPACE, "--dry-run=server", *(f"--set={one}" for one in values))
        done = helm.run(*words, KUBECONFIG=str(real_cluster.kubeconfig))
        if done.returncode:
            return done.stderr, []
        made = [one for one in yaml.safe_load_all(done.stdout) if one]
        claims = [claim["metadata"]["name"] for claim in of_kind(made, "PersistentVolumeClaim")]
        (agent,) = [one for one in of_kind(made, "Deployment") if one["metadata"]["name"] == f"{FULL}-agent"]
        volumes: dict[str, Any] = {one["name"]: one for one in agent["spec"]["template"]["spec"]["volumes"]}
        return next(key for key in volumes["ledger"] if key != "name"), claims

    real_cluster.namespace(SPACE)
    yield render
    real_cluster.admin.delete(f"{CLASSES}/{SPACE}")
    real_cluster.remove_namespace(SPACE)


def test_without_a_default_storage_class_it_is_in_the_pod_for_dry_runs_only(
    render: Render, real_cluster: Cluster
) -> None:
    assert render() == ("emptyDir", [])
    assert "live faults require a persistent ledger" in render(*LIVE)[0]
    ledger = f"{FULL}-ledger"
    assert render(*LIVE, "ledger.storageClass=fast") == ("persistentVolumeClaim", [ledger])
    real_cluster.admin.create(
        CLASSES, {"metadata": {"name": SPACE, "annotations": DEFAULT}, "provisioner": "example.invalid/none"}
    )
    assert render(*LIVE) == ("persistentVolumeClaim", [ledger])


def test_a_claim_that_is_there_stays(render: Render, real_cluster: Cluster) -> None:
    ledger = f"{FULL}-ledger"
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claims = f"/api/v1/namespaces/{SPACE}/persistentvolumeclaims"
    owner = {"meta.helm.sh/release-name": RELEASE, "meta.helm.sh/release-namespace": SPACE}
    about = {"name": ledger, "labels": {"app.kubernetes.io/managed-by": "Helm"}, "annotations": owner}
    real_cluster.admin.create(claims, {"metadata": about, "spec": spec})
    assert render() == ("persistentVolumeClaim", [ledger]), "no upgrade swaps it for the pod"
    assert render("ledger.url=postgresql://db/simian") == ("emptyDir", [ledger])
    assert render("ledger.existingClaim=mine") == ("persistentVolumeClaim", [ledger])
