"""The chart on a real control plane: upgrades from earlier releases, and which fields the API server keeps."""

import json
import subprocess
from base64 import b64decode, b64encode
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.helm.chart import CHART, FULL, KEY, RELEASE, Helm
from tests.helm.metrics_values import values as metrics_values
from tests.released.snapshot import released_chart
from tools.cluster import build
from tools.cluster.plane import Cluster

SPACE = "upgraded"


@pytest.fixture
def space(real_cluster: Cluster) -> Iterator[str]:
    real_cluster.namespace(SPACE)
    yield SPACE
    real_cluster.remove_namespace(SPACE)


@pytest.mark.parametrize("values", ["--reuse-values", "--reset-then-reuse-values", "--reset-values"])
def test_an_upgrade_keeps_key_claim_and_place_of_records(
    helm: Helm, real_cluster: Cluster, space: str, tmp_path: Path, values: str
) -> None:
    def run(*words: str) -> str:
        done = helm.run(*words, "-n", space, KUBECONFIG=str(real_cluster.kubeconfig))
        assert done.returncode == 0, done.stderr
        return done.stdout

    def names(kind: str, group: str = "/api/v1") -> set[str]:
        found = real_cluster.admin.items(f"{group}/namespaces/{space}/{kind}")
        return {one["metadata"]["name"].removeprefix(f"{FULL}-") for one in found}

    installed = f"--set=config.fleet=shop,key.value={KEY},ledger.storageClass=disk"
    run("install", RELEASE, str(released_chart(tmp_path)), installed)
    run(
        "upgrade",
        RELEASE,
        str(CHART),
        values,
        *(["--set=config.fleet=shop,ledger.storageClass=disk"] if values == "--reset-values" else []),
    )
    secret = real_cluster.admin.get(f"/api/v1/namespaces/{space}/secrets/{FULL}-key")
    assert b64decode(secret["data"]["key"]).decode() == KEY, "the ledger opens with no other"
    assert names("deployments", "/apis/apps/v1") == {"agent", "watchdog"}
    assert names("persistentvolumeclaims") == {"ledger"}
    config = real_cluster.admin.get(f"/api/v1/namespaces/{space}/configmaps/{FULL}-config")
    assert yaml.safe_load(config["data"]["simian.yaml"])["watchdog"]["namespace"].endswith("-records")
    run("uninstall", RELEASE, "--no-hooks")


@pytest.mark.parametrize("keep", [False, True])
def test_the_claim_survives_ledger_url_until_the_release_is_uninstalled(
    helm: Helm, real_cluster: Cluster, space: str, keep: bool
) -> None:
    def claims_after(*words: str) -> int:
        done = helm.run(*words, "-n", space, KUBECONFIG=str(real_cluster.kubeconfig))
        assert done.returncode == 0, done.stderr
        claims = real_cluster.admin.items(f"/api/v1/namespaces/{space}/persistentvolumeclaims")
        return sum("deletionTimestamp" not in claim["metadata"] for claim in claims)

    values = f"--set=config.fleet=shop,config.watchdog.namespace={space},key.value={KEY},ledger.storageClass=disk"
    assert claims_after("install", RELEASE, str(CHART), f"{values},ledger.keep={str(keep).lower()}") == 1
    move = ("--reuse-values", "--set=ledger.url=postgresql://db/simian")
    assert claims_after("upgrade", RELEASE, str(CHART), *move) == 1
    assert claims_after("uninstall", RELEASE, "--no-hooks") == int(keep)


def test_rotation_keeps_the_generated_key(helm: Helm, real_cluster: Cluster, space: str) -> None:
    def run(*words: str) -> None:
        done = helm.run(*words, "-n", space, KUBECONFIG=str(real_cluster.kubeconfig))
        assert done.returncode == 0, done.stderr

    secret = f"/api/v1/namespaces/{space}/secrets/{FULL}-key"
    generated = {"key": b64encode(KEY.encode()).decode()}
    values = f"--set=config.watchdog.namespace={space},ledger.keep=false,validate.enabled=false"
    run("install", RELEASE, str(CHART), values)
    real_cluster.admin.patch(secret, {"data": generated})  # as the watchdog does
    earlier = json.dumps([{"existingSecret": f"{FULL}-key"}])
    run("upgrade", RELEASE, str(CHART), values, "--set=key.existingSecret=new", f"--set-json=key.earlier={earlier}")
    assert real_cluster.admin.get(secret)["data"] == generated
    run("uninstall", RELEASE, "--no-hooks")


def dropped(sent: object, stored: object, path: str) -> Iterator[str]:
    """Yield the fields that were sent and are missing or different. Argo CD reports those as out of sync forever."""
    if isinstance(sent, dict) and isinstance(stored, dict):
        for key, value in sent.items():
            yield from dropped(value, stored[key], f"{path}.{key}") if key in stored else [f"{path}.{key}"]
    elif isinstance(sent, list) and isinstance(stored, list) and len(sent) <= len(stored):
        for number, pair in enumerate(zip(sent, stored, strict=False)):
            yield from dropped(*pair, f"{path}[{number}]")
    elif sent != stored:
        yield path


def test_the_api_server_drops_no_rendered_field(helm: Helm, real_cluster: Cluster, space: str) -> None:
    config = {
        "platforms": {"kubernetes": {"context": "in-cluster", "namespaces": [space]}},
        "monkeys": [{"name": "pods", "use": "chaos", "on": "kubernetes", "schedule": {"every": "2h"}}],
        "watchdog": {"namespace": space},
        "game_day_objects": {"monkeys": ["pods"]},
        "serve": {"token": "t" * 32},
        "observe": {**metrics_values()["config"]["observe"], "listen": "0.0.0.0:9105"},
    }
    everything = {
        **metrics_values(dashboard={"enabled": True}),
        "config": config,
        "gameDays": {"enabled": True},
        "ledger": {"url": "postgresql://db/simian"},
        "agent": {"replicas": 2},
        "networkPolicy": {"egress": [{"ports": [{"port": 443}]}]},
    }
    emptied = {"agent": {"resources": None}, "watchdog": {"tolerations": []}, "ledger": {"storageClass": "-"}}
    kubectl = [build.kubectl(), "--kubeconfig", real_cluster.kubeconfig, "--cache-dir", helm.folder / "cache"]
    real_cluster.service_account(space, f"{FULL}-agent")  # pods are admitted only if their account exists
    for values in (
        {"key": {}, "config": {"watchdog": {"namespace": space}}},
        everything,
        emptied | {"config": {"watchdog": {"namespace": space}}},
    ):
        rendered = helm.run("template", RELEASE, str(CHART), "-n", space, "-f", str(helm.values(values)))
        assert rendered.returncode == 0, rendered.stderr
        sent = [each for each in yaml.safe_load_all(rendered.stdout) if each]
        command = [*kubectl, "apply", "--server-side", "--force-conflicts", "--dry-run=server", "-o", "json", "-f", "-"]
        done = subprocess.run(command, input=rendered.stdout, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done.stderr
        for secret in (each for each in sent if "stringData" in each):  # write-only, and stored as data
            secret["data"] = {key: b64encode(text.encode()).decode() for key, text in secret.pop("stringData").items()}
        pairs = zip(sent, json.loads(done.stdout)["items"], strict=True)
        assert [path for each, stored in pairs for path in dropped(each, stored, each["kind"])] == []
