"""The chart with the real image on a real node: one release, from its installation to the last object that it leaves."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from tests.console.visitor import Visitor
from tests.helm.chart import CHART, FULL, HOME, KEY, RELEASE, RELEASED, Helm, granted, halting, of_kind, refused, unused
from tools.cluster import build
from tools.cluster.audit import Call
from tools.cluster.node import RESTRICTED, Node
from tools.cluster.process import Part
from tools.cluster.waiting import until

pytestmark = pytest.mark.timeout(580, func_only=True)
SHOP = "install-node-shop"
OPTED_IN = {"simian-army/chaos": "enabled"}
IMAGE = {"repository": "simian.local/simian-army", "tag": "test", "pullPolicy": "Never"}
RECORDS = f"{HOME}-{FULL}-records"
LATE = "install-node-late"
"""A class whose volumes are bound once a pod uses them, and its volume."""
NOT_SEEN = {
    # the API server asks for it without a line in its audit log; tests/platforms/kubernetes/test_execution.py has it
    (SHOP, "", "pods/exec", "", "create"),
    # nothing here is owned by such workloads or called by a webhook; tests/helm/test_role_real.py has them
    (SHOP, "", "services", "", "get"),
    *((SHOP, "apps", kind, "", verb) for kind in ("daemonsets", "statefulsets") for verb in ("get", "watch")),
    *((SHOP, "batch", kind, "", verb) for kind in ("jobs", "cronjobs") for verb in ("get", "list", "watch")),
    # a few owners are read one by one
    *((SHOP, "apps", kind, "", "watch") for kind in ("deployments", "replicasets")),
}
"""Rights of the agent that it does not use here."""


def monkey(name: str, fault: str, labels: str, every: str = "12h", **more: Any) -> dict[str, Any]:
    chosen = {"select": {"labels": labels}, "with": {"fault": fault, "params": more.pop("params", {})}}
    return {"name": name, "use": "chaos", "on": "kubernetes", "schedule": {"every": every}, **chosen, **more}


MONKEYS = [
    monkey("pods", "pod-evict", "app in (web, shy)", "5s"),
    monkey("images", "pod-failure", "app in (sick, shy)", "5s", hold="1h"),
    monkey("kill", "container-kill", "app=desk"),
    monkey("touch", "exec", "app=desk", params={"argv": ["touch", "/tmp/touched"]}),
]


@dataclass(frozen=True)
class Release:
    """The release, and the applications that it works on."""

    node: Node
    helm: Helm
    volumes: list[str]

    def add_volume(self) -> None:
        """Create the volume that the next claim gets."""
        self.volumes.append(f"install-node-{uuid4().hex[:8]}")
        self.node.volume(self.volumes[-1])

    def run(self, *words: str) -> str:
        """Run Helm and return what it prints."""
        done = self.helm.run(*words, "-n", HOME, KUBECONFIG=str(self.node.kubeconfig))
        assert done.returncode == 0, f"{done.stdout}{done.stderr}\n{self.logs()}"
        assert "would violate PodSecurity" not in done.stderr
        return done.stdout

    def apply(self, command: str, monkeys: list[dict[str, Any]]) -> str:
        """Install or upgrade the release with these monkeys; return its notes."""
        file = str(self.helm.values(self.values(monkeys)))
        return self.run(command, RELEASE, str(CHART), "-f", file, "--wait", "--timeout", "120s")

    def values(self, monkeys: list[dict[str, Any]]) -> dict[str, Any]:
        kube = {"context": "in-cluster", "cluster_uid": self.node.uid, "namespaces": [SHOP], "exec": True}
        budget = {"cooldown": "0s", "max_percent": 100, "per_day": 1000}
        config = {
            "fleet": "on-node",
            "dry_run": False,
            "platforms": {"kubernetes": kube},
            "safety": {"budget": budget, "allow_irreversible": ["exec"]},
            "halt": {"namespace": SHOP},
            "monkeys": monkeys,
        }
        ledger = {"volumeName": self.volumes[-1], "storageClass": "-"}
        quick = {"leave": {"seconds": 150}, "agent": {"grace": 3}, "watchdog": {"grace": 3}}
        return {"config": config, "image": IMAGE, "key": {}, "ledger": ledger, **quick}

    def simian(self, *words: str) -> str:
        """Run ``simian WORDS`` in the agent's pod, as the notes say; return what it prints."""
        return self.node.kubectl("exec", "-n", HOME, f"deployment/{FULL}-agent", "--", "simian", *words)

    @contextmanager
    def console(self, notes: str) -> Iterator[Visitor]:
        """Forward a free port to the agent's console, with the command of the notes."""
        ((words, port),) = re.findall(r"kubectl --context CONTEXT (.* port-forward \S+) (\d+)", notes)
        command = [str(build.kubectl()), f"--kubeconfig={self.node.kubeconfig}", *words.split(), f":{port}"]
        part = Part(command, self.node.folder / "port-forward.log")
        try:
            local = until("kubectl to listen", lambda: re.findall(r"from (127\S+)", part.log.read_text()))[0]
            yield Visitor(f"http://{local}")
        finally:
            part.kill()

    def stop_process(self, component: str) -> None:
        """Stop the first process of a pod of the release, so that it hangs.

        Not the others: if runc is stopped while it starts a probe, the pod cannot be killed for two minutes.
        """
        (pod,) = self.node.pods(HOME, f"app.kubernetes.io/component={component}")
        container = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
        processes = self.node.run("cat", f"/sys/fs/cgroup/pids/k8s.io/{container}/cgroup.procs").split()
        first = self.node.run("sh", "-c", r"grep -ls '^NSpid:.*\s1$' /proc/[0-9]*/status || true").split()
        (process,) = (pid for pid in processes if f"/proc/{pid}/status" in first)
        self.node.run("sh", "-c", f"kill -STOP {process}")

    def pods(self, app: str) -> dict[str, dict[str, Any]]:
        """Return the pods of an application by uid."""
        return {pod["metadata"]["uid"]: pod for pod in self.node.pods(SHOP, f"app={app}")}

    def restarts(self, app: str) -> int:
        """Return how often the containers of an application were started again, -1 while one is not ready."""
        containers = [one for pod in self.pods(app).values() for one in pod["status"]["containerStatuses"]]
        return sum(one["restartCount"] for one in containers) if all(one["ready"] for one in containers) else -1

    def has_failing_image(self) -> bool:
        """Return whether a pod of ``sick`` has another image than the other pod."""
        return len({pod["spec"]["containers"][0]["image"] for pod in self.pods("sick").values()}) == 2

    def is_reverted(self) -> bool:
        """Return whether no fault is held."""
        records = "/api/v1/secrets?labelSelector=simian-army/record"
        return not list(self.node.admin.items(records)) and not self.has_failing_image()

    def objects(self) -> set[str]:
        """Return all objects of the cluster and of both namespaces, but for those that come and go by themselves."""
        return self.node.object_names(HOME, SHOP)

    def calls(self, since: int) -> list[Call]:
        """Return what the accounts of the release asked of the API server."""
        return [call for call in self.node.calls(since) if f":{HOME}:{FULL}-" in call.user]

    def logs(self) -> str:
        words = ("logs", "-n", HOME, "--prefix", "--tail=40", "-l", f"app.kubernetes.io/instance={RELEASE}")
        return self.node.kubectl(*words)


@pytest.fixture
def release(real_node: Node, agents_image: str, helm: Helm) -> Iterator[Release]:
    """``web`` is evicted on schedule, ``sick`` gets a failing image, ``desk`` waits for commands, ``shy`` did not opt in."""
    for name in (HOME, SHOP):
        real_node.namespace(name, RESTRICTED)
    for app in ("web", "sick", "desk", "shy"):
        real_node.workload(SHOP, app, 2, {} if app == "shy" else OPTED_IN)
    real_node.settle(SHOP)
    made = Release(real_node, helm, [])
    made.add_volume()
    with real_node.cpu_priority():  # a starved agent loses its lease
        yield made
    made.run("uninstall", RELEASE, "--no-hooks", "--ignore-not-found")  # after a failure
    for name in (HOME, SHOP, RECORDS):
        real_node.remove_namespace(name)


def test_a_release_injects_answers_halts_reverts_and_leaves_nothing(release: Release) -> None:
    node, since, before = release.node, release.node.audit_mark(), release.objects()
    web, shy = set(release.pods("web")), set(release.pods("shy"))

    notes = release.apply("install", MONKEYS)
    assert "is LIVE" in notes
    until("the schedule to evict a pod", lambda: not web <= set(release.pods("web")))
    until("the schedule to give a pod a failing image", release.has_failing_image)
    assert "no problems found" in release.simian("check")

    release.simian("once", "kill")
    until("the container to run again", lambda: release.restarts("desk") == 1)
    release.simian("once", "touch")
    desks = [pod["metadata"]["name"] for pod in release.pods("desk").values()]
    assert sum("touched" in node.exec(SHOP, name, "ls", "/tmp").split() for name in desks) == 1
    name = next(iter(release.pods("shy").values()))["metadata"]["name"]
    assert "DENIED   opt-in" in release.simian("why", f"pod {SHOP}/{name}")

    for words in halting(notes):
        node.kubectl(*words)
    until("the halt to revert what is held", release.is_reverted)
    assert f"{SHOP}/simian-army-halt" in release.simian("status")
    release.simian("resume", "--reason", "seen")
    until("the schedule to go on", release.has_failing_image)

    with release.console(notes) as visitor:
        page = visitor.get()
        assert "Fault active" in page.text
        assert visitor.post(page.buttons["Stop everything"]).status < 400
    until("the console's halt to revert what is held", release.is_reverted)
    assert "Ada (console)" in " ".join(release.simian("status").split())
    release.simian("resume", "--reason", "seen")
    until("the schedule to go on", release.has_failing_image)

    assert refused(release.calls(since)) == []
    release.apply("upgrade", [])  # the agent before it loses its rights while it still runs
    until("the upgrade to revert what its monkey held", release.is_reverted)

    release.apply("upgrade", MONKEYS)
    until("another fault", release.has_failing_image)
    for component in ("agent", "watchdog"):
        release.stop_process(component)
    release.run("uninstall", RELEASE, "--wait", "--timeout", "180s")
    assert not release.has_failing_image(), "the job of the chart reverted it"
    calls = release.calls(since)
    assert "pods" in [call.resource for call in calls if call.writes and call.user.endswith("-leaver")]
    until("all objects to be gone", lambda: release.objects() <= before)
    assert (set(release.pods("shy")), release.restarts("shy")) == (shy, 0), "it did not opt in"
    atoms = granted(release.helm.template(release.values(MONKEYS)), f"{FULL}-agent")
    assert unused(atoms, [call for call in calls if call.user.endswith("-agent")]) == NOT_SEEN


@pytest.mark.parametrize("released", RELEASED, ids=lambda chart: chart.stem)
def test_an_upgrade_from_an_earlier_chart_reverts_what_is_held(release: Release, released: Path) -> None:
    values = release.values([monkey("images", "pod-failure", "app=sick", "5s", hold="1h")])
    values["config"]["leashed"] = values["config"].pop("dry_run")
    values["undertaker"], values["key"] = values.pop("watchdog"), {"value": KEY}
    wait = ("--wait", "--timeout", "120s")
    release.run("install", RELEASE, str(released), "-f", str(release.helm.values(values)), *wait)
    until("the schedule to give a pod a failing image", release.has_failing_image)
    release.stop_process("agent")  # it cannot revert the fault itself when it is told to stop
    release.run("upgrade", RELEASE, str(CHART), "--reuse-values", "--set-json", "config.monkeys=[]", *wait)
    until("the fault to be reverted", release.is_reverted, 60)
    assert not [name for name in release.objects() if "undertaker" in name]


def test_one_command_installs_a_dry_run_where_no_volume_is_provided(release: Release) -> None:
    before = release.objects()
    image = [f"--set=image.{key}={value}" for key, value in IMAGE.items()]
    notes = release.run("install", RELEASE, str(CHART), *image, "--wait", "--timeout", "120s")
    assert "is in dry-run mode" in notes and "no default StorageClass" in notes
    release.run("test", RELEASE)
    assert "no problems found" in release.simian("check")
    uid = f"--set=config.platforms.kubernetes.cluster_uid={release.node.uid}"
    live = ("--reset-then-reuse-values", "--set=config.dry_run=false", uid, "-n", HOME)
    refused = release.helm.run("upgrade", RELEASE, str(CHART), *live, KUBECONFIG=str(release.node.kubeconfig))
    assert "live faults require a persistent ledger" in refused.stderr
    release.run("uninstall", RELEASE, "--wait")
    until("all objects to be gone", lambda: release.objects() <= before)


def test_argo_cd_installs_and_deletes_wave_by_wave(release: Release) -> None:
    """Argo CD waits until all of a wave is healthy, and deletes the last wave first."""
    node, before = release.node, release.objects()
    late = {"metadata": {"name": LATE}, "provisioner": "kubernetes.io/no-provisioner"}
    node.admin.create("/apis/storage.k8s.io/v1/storageclasses", late | {"volumeBindingMode": "WaitForFirstConsumer"})
    node.volume(LATE, LATE)
    values = release.values([monkey("images", "pod-failure", "app=sick", "5s", hold="1h")])
    values |= {"ledger": {"storageClass": LATE}, "key": {"value": ""}}
    waves: dict[int, list[dict[str, Any]]] = {}
    for one in release.helm.template(values):
        notes = one["metadata"].get("annotations", {})
        if "helm.sh/hook" not in notes:
            waves.setdefault(int(notes.get("argocd.argoproj.io/sync-wave", 0)), []).append(one)
    files = [release.helm.folder / f"wave-{number}.json" for number in sorted(waves)]
    for file, number in zip(files, sorted(waves), strict=True):
        file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": waves[number]}))
        node.kubectl("apply", "-f", str(file))
        for one in of_kind(waves[number], "Deployment", "PersistentVolumeClaim"):
            healthy = "condition=Available" if one["kind"] == "Deployment" else "jsonpath={.status.phase}=Bound"
            name = f"{one['kind']}/{one['metadata']['name']}"
            node.kubectl("wait", "-n", HOME, f"--for={healthy}", name, "--timeout=100s")

    until("the schedule to give a pod a failing image", release.has_failing_image)
    for file in reversed(files):
        node.kubectl("delete", "-f", str(file), "--cascade=foreground")
        assert not release.has_failing_image(), "the agent has reverted it"
    node.kubectl("delete", "storageclass,persistentvolume", LATE)
    lease = f"{HOME} lease.coordination.k8s.io/simian-army-on-node"
    until("all objects but the Lease to be gone", lambda: release.objects() - before <= {lease})


def test_what_is_held_when_the_namespace_is_deleted_is_reverted_by_the_next_release(release: Release) -> None:
    node, held = release.node, [monkey("images", "pod-failure", "app=sick", "5s", hold="1h")]
    release.apply("install", held)
    until("the schedule to give a pod a failing image", release.has_failing_image)
    release.stop_process("agent")  # or it may revert the fault just before its rights go
    node.remove_namespace(HOME, wait=True)
    assert release.has_failing_image()
    node.namespace(HOME, RESTRICTED)
    release.add_volume()
    release.apply("install", [monkey("images", "pod-failure", "app=sick")])  # it may revert what it may inject
    until("the next installation to revert it", release.is_reverted)
