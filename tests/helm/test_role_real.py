"""On a real API server, the chart's roles allow every request that the agent sends, and grant nothing unused."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from simian_army.faults.kubernetes.secret_fault import secret_backup
from tests.cheap import DIGEST_COST
from tests.faults.routes import ROUTED, ROUTES, SERVICE_USERS
from tests.helm.chart import FULL, HOME, Helm
from tests.helm.rights import FAULTS, OPENING
from tests.helm.shop import CHAINS, HOOKS, SPACE, Shop, open_shop, workload
from tools.cluster.mesh import create_in, defined, mesh_resources
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1500, func_only=True)]
Monkeys = dict[str, dict[str, Any]]


def monkey(fault: str, select: str, params: dict[str, Any] | None = None, **more: Any) -> dict[str, Any]:
    """Return a monkey with one fault; ``select`` is ``web`` for that name or ``app=web`` for the pods with that label."""
    chosen: dict[str, Any] = {"labels": select} if " " in select or "=" in select else {"names": [select]}
    return {"with": {"fault": fault, "params": params or {}, **more}, "select": chosen}


KEY = {"key": "a"}
ENFORCED = {"enforcer": f"{SPACE}/logs"}  # a partition that nothing enforces is reverted within seconds
NAMESPACED: Monkeys = {
    "evict": monkey("pod-evict", "app=web"),
    "delete": monkey("pod-delete", "app=db"),
    "restart": monkey("rollout-restart", "web"),
    "restart-db": monkey("rollout-restart", "db"),
    "restart-logs": monkey("rollout-restart", "logs"),
    "scale": monkey("scale-down", "web", {"to": 2}),
    "scale-db": monkey("scale-down", "db", {"to": 2}),
    "config": monkey("config-fault", "conf", KEY),
    "secret": monkey("secret-fault", "creds", KEY),
    "dns": monkey("dns-fault", "bank"),
    "slow": monkey("service-latency", "front"),
    "slow-mail": monkey("dependency-latency", "mail", {"ports": [25]}),
    "job": monkey("job-suspend", "work"),
    "failure": monkey("pod-failure", "app=web"),
    "partition": monkey("network-partition", "app=db", ENFORCED),
    "route": monkey("route-fault", "mesh", mode="all"),
    "rules": {"use": "conformity"},
    "owned": monkey("pod-evict", "app=tall-0"),
}
EVERYWHERE: Monkeys = {
    "cordon": monkey("node-cordon", f"{SPACE}-1"),
    "taint": monkey("node-taint", f"{SPACE}-2"),
    "drain": monkey("node-drain", f"{SPACE}-3"),
    "zone": monkey("zone-outage", f"{SPACE}-4"),
    "cpu": monkey("cpu-hog", "app=web"),
    "memory": monkey("memory-hog", "app=web"),
    **{name: NAMESPACED[name] for name in ("rules", "owned", "secret", "partition")},
}
LEFT: Monkeys = {
    "secret": NAMESPACED["secret"],
    "partitions": monkey(
        "network-partition", f"app in ({', '.join(f'tall-{n}' for n in range(CHAINS))})", ENFORCED, mode="all"
    ),
}
REVERTED_BY_THE_AGENT = {"scale", "partition", "cpu", "slow"}  # to revert these needs rights that nothing else does
WITHOUT_EFFECT = {"failure"}  # no kubelet pulls the image


def values(cluster: Cluster, monkeys: Monkeys, namespace: str = SPACE, **safety: Any) -> dict[str, Any]:
    """Return the values of a release whose monkeys run only when asked."""
    # The faults outlast the test's timeout, so that the watchdog gets to revert each of them.
    every = {"on": "kubernetes", "use": "chaos", "schedule": {"cron": "0 0 1 1 *"}, "hold": "10m"}
    named = [{"name": name, **every, **more} for name, more in monkeys.items()]
    if namespace == "*":  # other tests use the cluster too
        named = [{**one, "select": {**one.get("select", {}), "namespaces": [SPACE]}} for one in named]
        for one in named:
            if one.get("with", {}).get("fault", "").startswith(("node-", "zone-")):
                del one["select"]["namespaces"]
    budget = {"cooldown": "0s", "max_percent": None, "per_day": 1000, "concurrent": 50, "per_group": 50}
    return {
        "config": {
            "fleet": SPACE,
            "dry_run": False,
            "platforms": {
                "kubernetes": {
                    "context": "in-cluster",
                    "cluster_uid": cluster.uid,
                    "namespaces": [namespace],
                    "proxy_pods": {"hosts": ["*.example"]},
                }
            },
            "safety": {"budget": budget, "quorum": {"spare_lone": False, "whole": False, "keep": 0}, **safety},
            **{section: {"namespace": HOME} for section in ("leader", "halt", "watchdog")},
            "observe": {"listen": "127.0.0.1:0"},
            "monkeys": named,
        }
    }


@pytest.fixture
def shop(real_cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Shop]:
    # this process checks digests of Secrets that the agent, a process of its own, has written
    monkeypatch.setitem(secret_backup._COST, "n", DIGEST_COST)
    users = defined(real_cluster.admin, SERVICE_USERS)
    with mesh_resources(real_cluster), users, open_shop(real_cluster, tmp_path) as made:
        for obj in ROUTED:
            create_in(real_cluster, SPACE, obj)
        for obj in ROUTES.values():
            create_in(real_cluster, SPACE, obj, "mesh")
        yield made


def halt_and_resume(shop: Shop) -> None:
    """Halt as somebody with kubectl does, and resume with the agent's account."""
    halt = {"name": "simian-army-halt", "annotations": {"simian-army/halt": "lunch"}}
    shop.cluster.admin.create(f"/api/v1/namespaces/{HOME}/configmaps", {"kind": "ConfigMap", "metadata": halt})
    resumed = shop.simian("agent", "resume", "--reason", "eaten")
    assert resumed.returncode == 0, resumed.stdout + resumed.stderr
    assert "simian-army-halt" in resumed.stdout


@pytest.mark.parametrize(
    ("monkeys", "namespace", "safety"),
    [
        pytest.param(
            NAMESPACED, SPACE, {"probes": [{"node_pressure": True, "monkeys": ["evict"]}]}, id="one namespace"
        ),
        pytest.param(EVERYWHERE, "*", {}, id="all namespaces and nodes"),
    ],
)
def test_the_chart_grants_what_is_needed_and_nothing_else(
    helm: Helm, shop: Shop, monkeys: Monkeys, namespace: str, safety: dict[str, Any]
) -> None:
    if "drain" in monkeys:  # Events are listed only if a replacement could preempt other pods
        urgent = workload("Deployment", "urgent", replicas=1)
        on_drained_node = {"nodeSelector": {"kubernetes.io/hostname": f"{SPACE}-3"}}
        urgent["spec"]["template"]["spec"] |= {**on_drained_node, "priorityClassName": "system-cluster-critical"}
        shop.cluster.admin.create(f"/apis/apps/v1/namespaces/{SPACE}/deployments", urgent)
    objects = helm.template(values(shop.cluster, monkeys, namespace, **safety))
    since = shop.cluster.audit_mark()
    shop.install(objects)
    with shop.watchdog() as watchdog:
        assert shop.simian("agent", "why", SPACE).returncode == 0
        shop.cluster.admin.delete(f"{HOOKS}/{SPACE}")  # its Service leads to every workload
        with shop.agent() as agent:
            checked = shop.simian("agent", "check")
            assert checked.returncode == 0, checked.stdout
            halt_and_resume(shop)
            shop.inject(monkeys, without_effect=WITHOUT_EFFECT)
            agent.kill()
        watchdog.agent_timeout = 1.0
        until("the watchdog to revert everything", lambda: not shop.marked(), 180)
        watchdog.agent_timeout = 60.0
        with shop.agent() as agent:
            until("the agent to delete the records", lambda: not shop.records(), 180)
            shop.inject(monkeys.keys() & REVERTED_BY_THE_AGENT)
            assert shop.simian("agent", "revert", "--all").returncode == 0
            agent.stop()
            assert agent.code == 0, shop.logs()
    unused = shop.unused(objects, since, "agent")
    if "drain" not in monkeys:  # otherwise, Events are listed only to explain a failure
        unused = {atom for atom in unused if atom[2:] != ("events", "", "list")}
    if "rules" not in monkeys:  # otherwise, only `simian conform` lists LimitRanges
        unused = {atom for atom in unused if atom[2] != "limitranges"}
    assert unused == set()
    assert shop.unused(objects, since, "watchdog") == set()


def test_every_fault_is_injected_here_but_those_that_need_containers() -> None:
    injected = {one["with"]["fault"] for one in (*NAMESPACED.values(), *EVERYWHERE.values()) if "with" in one}
    packet_faults = ("packet-latency", "pod-blackhole", "outbound-blackhole")
    assert injected == {*FAULTS} - {*OPENING, "container-crash", *packet_faults, "test-pod", "service-outage"}, (
        "the others need a real node; service-outage needs a journey, and has the permissions of scale-down"
    )


def test_leave_has_the_rights_that_it_needs_and_leaves_nothing(helm: Helm, shop: Shop) -> None:
    objects = helm.template(values(shop.cluster, LEFT))
    shop.install(objects)
    for name in ("agent", "watchdog"):
        deployment = workload("Deployment", f"{FULL}-{name}", replicas=1)
        shop.cluster.admin.create(f"/apis/apps/v1/namespaces/{HOME}/deployments", deployment)
    shop.cluster.admin.delete(f"{HOOKS}/{SPACE}")
    before = shop.leftovers()
    with shop.watchdog() as watchdog, shop.agent() as agent:
        halt_and_resume(shop)
        shop.inject(LEFT)
        assert len(shop.marked()) == 1 + 2 * CHAINS, "a Secret, and of each partition the pod and its policy"
        watchdog.stopping.set()
        agent.kill()
    since = shop.cluster.audit_mark()
    deployments = [word for name in ("agent", "watchdog") for word in (f"--{name}", f"{FULL}-{name}")]
    done = shop.simian("leaver", "leave", *deployments, "--seconds", "60")
    assert done.returncode == 0, done.stderr
    assert "nothing is left" in done.stdout
    assert shop.marked() == []
    assert shop.leftovers() == before
    assert shop.unused(objects, since, "leaver") == set()
