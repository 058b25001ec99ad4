"""A StatefulSet with an emptyDir and no volume claim loses a pod only if it has that fault's own label."""

import json
import shlex
from pathlib import Path

import pytest

from simian_army.core.model.kubernetes.data_loss import ERASED_VOLUMES, data_store_of
from simian_army.platforms.kubernetes.objects.facts import facts_of
from tests.stories.shop import DONE, OPT_IN, REFUSED, Json, Shop, denials, monkey, run_monkey, workload
from tools.command import run_simian

EMPTY_DIR = {"name": "dump", "emptyDir": {}}
CLAIM = {"name": "disk", "persistentVolumeClaim": {"claimName": "disk"}}
CONFIG = {"name": "config", "configMap": {"name": "redis"}}


def redis() -> Json:
    stateful_set = workload("StatefulSet", "redis", {}, replicas=3)
    stateful_set["spec"]["template"]["spec"] |= {"volumes": [EMPTY_DIR], "nodeName": "node-a"}
    return stateful_set


def test_namespace_cannot_accept_the_loss(shop: Shop) -> None:
    shop.create(redis())
    shop.label("Namespace", "shop", f"{OPT_IN}.pod-evict", "enabled")
    done = run_simian("once", "pods", "--target", "shop/redis", cwd=shop.folder)
    assert (done.returncode, shop.evictions()) == (REFUSED, 0)
    assert "emptyDir" in done.stdout


@pytest.mark.slow
def test_printed_command_allows_this_fault_and_keeps_the_harmless_ones(shop: Shop) -> None:
    shop.create(redis())
    shop.label("Namespace", "shop", OPT_IN, "enabled")
    shop.configure(*(monkey(fault, fault) for fault in ("pod-evict", "pod-delete", "pod-failure")))

    def exit_codes() -> list[int]:
        faults = ("pod-evict", "pod-delete", "pod-failure")
        return [dry_run(fault).returncode for fault in faults]

    def dry_run(name: str):
        return run_simian("once", name, "--target", "shop/redis", "--dry-run", cwd=shop.folder)

    assert exit_codes() == [REFUSED, REFUSED, DONE]
    printed = dry_run("pod-evict").stdout
    words = shlex.split(printed[printed.index("label statefulset redis") :].replace("\\\n", "").splitlines()[0])
    for label in (word for word in words if "=" in word):
        shop.label("StatefulSet", "redis", *label.split("="))
    assert exit_codes() == [DONE, REFUSED, DONE]
    assert f"{OPT_IN}.container-kill=enabled" in words  # no monkey has this fault


def test_partial_drain_leaves_the_pods_running(shop: Shop) -> None:
    shop.create(redis())
    shop.label("Namespace", "shop", OPT_IN, "enabled")
    drain = monkey("chaos", "node-drain, params: {partial: true}", select="{names: [node-a]}")
    shop.configure(drain, safety="quorum: {keep: 0}")
    with shop.app(dry_run=True) as app:
        (allowed,) = run_monkey(app, "chaos").taken
    evicted = {pod.group for pod in allowed.fault.others}
    assert "shop/Deployment/web" in evicted
    assert "shop/StatefulSet/redis" not in evicted


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "target", "is_denied"),
    [
        ("pod-evict", "redis-0", True),
        ("pod-delete", "redis-0", True),
        ("rollout-restart", "redis", True),
        ("scale-down", "redis", True),
        ("node-drain", "node-a", True),
        ("zone-outage", "node-a", True),
        ("node-taint, params: {effect: NoExecute}", "node-a", True),
        ("node-taint", "node-a", False),
        ("node-cordon", "node-a", False),
        ("pod-failure", "redis-0", False),
    ],
)
def test_only_faults_that_remove_the_pod_are_denied(shop: Shop, fault: str, target: str, is_denied: bool) -> None:
    shop.create(redis())
    shop.label("Namespace", "shop", OPT_IN, "enabled")
    shop.label("Node", "node-a", "topology.kubernetes.io/zone", "own")
    # Redis has no callers, so the measurement check would deny scaling it to zero.
    unmeasured = monkey("chaos", fault, select=f"{{names: [{target}]}}", callers="false")
    shop.configure(unmeasured, safety="quorum: {keep: 0}")

    with shop.app(dry_run=True) as app:
        assert list(denials(run_monkey(app, "chaos"))) == (["data-loss"] if is_denied else [])
        shop.label("StatefulSet", "redis", f"{OPT_IN}.{fault.partition(',')[0]}", "enabled")
        assert len(run_monkey(app, "chaos", hour=2).taken) == 1


@pytest.mark.parametrize(
    ("owner", "volumes", "erased"),
    [
        ("StatefulSet", [CONFIG, EMPTY_DIR], ["dump"]),
        ("StatefulSet", [CLAIM, EMPTY_DIR], None),
        ("StatefulSet", [CONFIG], None),
        ("ReplicaSet", [EMPTY_DIR], None),
    ],
)
def test_which_pods_lose_data(owner: str, volumes: list[Json], erased: list[str] | None) -> None:
    pod = {"metadata": {"ownerReferences": [{"kind": owner}]}, "spec": {"volumes": volumes}}
    assert facts_of("pod", pod).get(ERASED_VOLUMES) == erased


def test_claim_template_counts_as_a_claim() -> None:
    stateful_set = redis()
    stateful_set["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "disk"}}]
    assert ERASED_VOLUMES not in facts_of("statefulset", stateful_set)


def deployment(image: str, port: int = 0) -> Json:
    created = workload("Deployment", "carts", {}, replicas=2)
    spec = created["spec"]["template"]["spec"]
    spec["containers"][0] |= {"image": image, "ports": [{"containerPort": port}] if port else []}
    spec["volumes"] = [EMPTY_DIR]
    return created


@pytest.mark.parametrize(
    ("image", "port", "store"),
    [
        ("redis:alpine", 0, "Redis"),
        ("registry.example:5000/bitnami/postgresql:17@sha256:00", 0, "PostgreSQL"),
        ("shop/catalogue-db:1", 3306, "MySQL"),
        ("oliver006/redis_exporter", 9121, ""),
        ("bitnami/pgbouncer", 5432, ""),
        ("shop/redistribute", 8080, ""),
    ],
)
def test_well_known_data_stores(image: str, port: int, store: str) -> None:
    created = deployment(image, port)
    assert data_store_of(created["spec"]["template"]) == store
    assert (ERASED_VOLUMES in facts_of("deployment", created)) == bool(store)


@pytest.mark.slow
def test_data_store_in_a_deployment_is_protected(shop: Shop) -> None:
    shop.create(deployment("redis:8"))
    shop.label("Namespace", "shop", OPT_IN, "enabled")
    command = ("once", "pods", "--target", "shop/carts", "--dry-run")
    denied = run_simian(*command, cwd=shop.folder)
    assert denied.returncode == REFUSED
    assert "label deployment carts" in " ".join(denied.stdout.split())
    shop.label("Deployment", "carts", f"{OPT_IN}.pod-evict", "enabled")
    assert run_simian(*command, cwd=shop.folder).returncode == DONE


@pytest.mark.slow
def test_conform_never_advises_plain_replicas_for_a_data_store(tmp_path: Path) -> None:
    lone = deployment("redis:8")
    lone["spec"]["replicas"] = 1
    (tmp_path / "redis.json").write_text(json.dumps(lone))
    printed = " ".join(run_simian("conform", "-f", "redis.json", "--json", cwd=tmp_path).stdout.split())
    assert "Redis's own replication" in printed
    assert "erases the data" in printed
    assert "set spec.replicas" not in printed
