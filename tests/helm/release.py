"""A Helm release with the real image on a real node, and the applications that it targets."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any
from uuid import uuid4

from tests.console.visitor import Visitor
from tests.helm.chart import CHART, FULL, HOME, RELEASE, Helm
from tests.helm.users import User
from tools.cluster.audit import Call
from tools.cluster.node import Node
from tools.cluster.waiting import until

SHOP = "install-node-shop"
OPTED_IN = {"simian-army/chaos": "enabled"}
IMAGE = {"repository": "simian.local/simian-army", "tag": "test", "pullPolicy": "Never"}
RECORDS = f"{HOME}-{FULL}-records"


def monkey(name: str, fault: str, labels: str, every: str = "12h", **more: Any) -> dict[str, Any]:
    chosen: dict[str, Any] = {"select": {"labels": labels}, "with": {"fault": fault, "params": more.pop("params", {})}}
    chosen |= {"traffic": False, "callers": False}  # test requests would add half a minute to each run
    return {"name": name, "use": "chaos", "on": "kubernetes", "schedule": {"every": every}, **chosen, **more}


@dataclass(frozen=True)
class Release:
    """The release, and the applications that it works on."""

    node: Node
    helm: Helm
    volumes: list[str]

    def deploy(self, *apps: str) -> None:
        """Start applications with two pods each. All of them opt in, except ``shy``."""
        for app in apps:
            self.node.workload(SHOP, app, 2, {} if app == "shy" else OPTED_IN)
        self.node.settle(SHOP)

    def add_volume(self) -> None:
        """Create the volume that the next claim gets."""
        self.volumes.append(f"install-node-{uuid4().hex[:8]}")
        self.node.volume(self.volumes[-1])

    def run(self, *words: str) -> str:
        """Run Helm and return what it prints."""
        done = self.helm.run(*words, "-n", HOME, KUBECONFIG=str(self.node.kubeconfig))
        assert done.returncode == 0, f"{done.stdout}{done.stderr}\n{self.diagnosis()}"
        assert "would violate PodSecurity" not in done.stderr
        return done.stdout

    def apply(self, command: str, monkeys: list[dict[str, Any]], **config: Any) -> str:
        """Install or upgrade the release with these monkeys and further settings; return its notes."""
        values = self.values(monkeys)
        values["config"] |= config
        file = str(self.helm.values(values))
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
        """Run ``simian WORDS`` in the agent's pod with plain kubectl; return what it prints."""
        return self.node.kubectl("exec", "-n", HOME, f"deployment/{FULL}-agent", "--", "simian", *words)

    @contextmanager
    def console(self, user: User) -> Iterator[Visitor]:
        """Forward a free port to the agent's console."""
        with user.start("console", "--no-browser", "--port", "0") as plugin:
            yield Visitor(until("the console", lambda: re.findall(r"http://127\S+(?=#)", plugin.log.read_text()))[0])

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

    def diagnosis(self) -> str:
        """Return the release's logs, and the states and warnings that explain a pod without a log."""
        states = self.node.kubectl("get", "pods,persistentvolumeclaims", "-n", HOME)
        warnings = self.node.kubectl("events", "--types=Warning", "-n", HOME)
        pods = ("-n", HOME, "-l", f"app.kubernetes.io/instance={RELEASE}")
        return states + warnings + self.node.kubectl("logs", *pods, "--prefix", "--tail=40", "--ignore-errors")
