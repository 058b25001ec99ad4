"""A shop on two real nodes, clients that send it requests continuously, and a fleet that slows it down."""

import json
import os
import signal
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

from simian_army.core.model import marks
from simian_army.faults.kubernetes.latency.proxy_pods import REVERT_SECONDS
from tests.helm.chart import Helm
from tests.real.e2e.processes import processes
from tests.real.harness.release import TOXIPROXY, load_proxy_images
from tests.real.harness.traffic import CLIENT, Result, parse
from tools.cluster import build
from tools.cluster.fleet import KEY, Fleet
from tools.cluster.images import Archive
from tools.cluster.node import RESTRICTED, Node, container, pod_spec
from tools.cluster.node_config import Mode
from tools.cluster.plane import CORE
from tools.cluster.process import Part
from tools.cluster.waiting import CLOCK, until

SPACE = "shop"
SERVICE = "search"
OPTED_IN = {"simian-army/chaos": "enabled", "simian-army/latency": "enabled"}
PROXIES = "app.kubernetes.io/managed-by=simian-army"
PROGRAMS = Path(__file__).parent
ADDRESS = "10.96.0.50"
MANIFEST = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": SERVICE, "labels": {"app": SERVICE}},
    "spec": {"clusterIP": ADDRESS, "selector": {"app": SERVICE}, "ports": [{"port": 80, "targetPort": 8080}]},
}
RATE = 25
"""Connections per second opened by the ``new`` client."""


@dataclass(slots=True)
class Command:
    """A running ``simian once``, the time the Service was switched to the proxy pods, and the fault's deadline."""

    fleet: Fleet
    part: Part
    since: float
    deadline: float

    @property
    def reverts(self) -> float:
        """The time at which a running agent starts to revert the fault."""
        return self.deadline - REVERT_SECONDS

    def wait(self) -> str:
        """Wait until the fault is reverted, and return what the command printed."""
        until("the fault to be reverted", lambda: self.part.code is not None, 150)
        return self.part.log.read_text()


@dataclass(slots=True)
class Shop:
    """The Service ``shop/search``, backed by three pods, and the fleet that may slow it down."""

    node: Node
    agent_image: str
    folder: Path = Path()

    def open(self) -> None:
        """Create the Service, and wait until its pods are ready."""
        self.node.namespace(SPACE, RESTRICTED | OPTED_IN)
        self.node.workload(SPACE, SERVICE, 3, OPTED_IN, self.python("shop.py"))
        self.node.admin.delete(f"{CORE}/namespaces/{SPACE}/services/{SERVICE}")  # the Helm release owns it
        self.release("install")
        self.node.settle(SPACE)

    def start_clients(self) -> None:
        """Start three clients that call the Service continuously.

        ``new`` opens a connection per request, ``kept`` uses one keep-alive connection, and ``stream`` reads an endless
        response.
        """
        for words in (("new", ADDRESS, str(RATE)), ("kept", ADDRESS, "10"), ("stream", ADDRESS)):
            self.ask(words[0], *words)

    def ask(self, client: str, *words: str) -> None:
        """Start another client, with these ``client.py`` arguments, and wait until it receives responses."""
        self.node.pod(SPACE, client, pod_spec(self.python(CLIENT, *words)), OPTED_IN)
        until(f"the client {client} to receive responses", lambda: self.results(client))

    def stop(self, *clients: str) -> None:
        """Delete these clients, which would otherwise use CPU time during all later tests."""
        for client in clients:
            self.node.admin.delete(f"{CORE}/namespaces/{SPACE}/pods/{client}")

    def expose(self, name: str, address: str) -> None:
        """Create another Service that selects the same pods."""
        spec = {**MANIFEST["spec"], "clusterIP": address}  # type: ignore[dict-item]
        self.node.admin.create(f"{CORE}/namespaces/{SPACE}/services", {"metadata": {"name": name}, "spec": spec})

    def scale(self, replicas: int) -> None:
        """Scale the application, and wait until all its pods are ready or deleted."""
        self.node.kubectl("scale", f"deployment/{SERVICE}", "-n", SPACE, f"--replicas={replicas}")
        self.node.settle(SPACE)
        until("the pod count to match", lambda: len(self.node.pods(SPACE, f"app={SERVICE}")) == replicas)

    def release(self, command: str) -> None:
        """Run ``helm install`` or ``helm upgrade`` with a chart that contains the Service."""
        chart = self.folder / "chart"
        (chart / "templates").mkdir(parents=True, exist_ok=True)
        (chart / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
        (chart / "templates/service.yaml").write_text(json.dumps(MANIFEST))
        words = (command, "shop", str(chart), "-n", SPACE)
        done = Helm(build.helm(), self.folder).run(*words, KUBECONFIG=str(self.node.kubeconfig))
        assert done.returncode == 0, done.stderr

    def service(self) -> dict[str, Any]:
        """Return the Service, without its resourceVersion and managedFields timestamps."""
        service = self.node.admin.get(f"{CORE}/namespaces/{SPACE}/services/{SERVICE}")
        del service["metadata"]["resourceVersion"]
        for owner in service["metadata"]["managedFields"]:
            del owner["time"]
        return service

    def results(self, client: str, since: float = 0.0, before: float = float("inf")) -> list[Result]:
        """Return the results of the requests that a client sent in this time range."""
        lines = self.node.kubectl("logs", "-n", SPACE, client).splitlines()
        return [result for result in map(parse, lines) if since <= result.at < before]

    def proxy_pods(self) -> list[dict[str, Any]]:
        """Return the proxy pods that are not being deleted."""
        return self.node.pods(SPACE, PROXIES)

    def slow_down(self, hold: str, **params: object) -> Command:
        """Run ``simian once slow-search --target shop/search``; wait until the Service routes to the proxy pods."""
        until("the previous fault's proxy pods to be deleted", lambda: not self.proxy_pods())
        self._delete_stale_connections()
        # use a new ledger: after a failed run, a fleet injects nothing until its cause is recorded
        fleet = Fleet(Path(mkdtemp(dir=self.folder)), self.node.kubeconfig)
        fleet.config.write_text(self._config(fleet, hold, params))
        before = self.service()["spec"]["selector"]
        part = fleet.start("once", "slow-search", "--target", f"{SPACE}/{SERVICE}")

        def is_switched() -> bool:
            assert part.code is None, part.log.read_text()
            return bool(self.service()["spec"]["selector"] != before)

        until("the Service to be switched", is_switched, 120)
        mark = marks.from_text(self.service()["metadata"]["annotations"][marks.ANNOTATION])
        assert mark
        return Command(fleet, part, CLOCK.now().timestamp(), mark.deadline.timestamp())

    def kill_agents(self, command: Command) -> None:
        """Kill the command and its watchdog, so that no process on this machine knows about the fault."""
        command.part.kill()
        for pid in processes(command.fleet.folder, "watchdog"):
            os.kill(pid, signal.SIGKILL)

    def kill_containers(self, pod: Mapping[str, Any], *names: str) -> None:
        """Kill the processes in a pod's named containers."""
        status = pod["status"]
        for one in [*status["containerStatuses"], *status.get("initContainerStatuses", ())]:
            if one["name"] in names:
                group = f"/sys/fs/cgroup/pids/k8s.io/{one['containerID'].removeprefix('containerd://')}"
                self.node.run("sh", "-c", f"kill -KILL $(cat {group}/cgroup.procs)")

    def python(self, program: str | Path, *words: str) -> dict[str, Any]:
        """Return a container that runs a program, whose path may be relative to this directory."""
        text = (PROGRAMS / program).read_text()
        return {**container("app", "python3", "-u", "-c", text, *words), "image": self.agent_image}

    def _delete_stale_connections(self) -> None:
        """Delete the conntrack entries of connections to the Service that were not routed to any pod.

        A test that restarts kube-proxy and the kubelets can leave such entries. Each lasts two minutes, and makes a
        later request from the same source port fail with "no route to host".
        """
        self.node.run("sh", "-c", f"conntrack --delete --reply-src {ADDRESS} || true")  # exits with 1 if there are none

    def _config(self, fleet: Fleet, hold: str, params: Mapping[str, object]) -> str:
        images = json.dumps({"toxiproxy": TOXIPROXY, "sidecar": self.agent_image})
        return f"""\
fleet: shop-eu
dry_run: false
key: {KEY}
ledger: sqlite:///{fleet.folder}/simian.db
platforms:
  kubernetes:
    context: {self.node.context}
    cluster_uid: {self.node.uid}
    namespaces: [{SPACE}]
    proxy_pods: {images}
safety: {{budget: {{cooldown: 0s, per_day: 1000}}}}
monkeys:
  - name: slow-search
    use: latency
    on: kubernetes
    select: {{namespaces: [{SPACE}], labels: "app=search"}}
    schedule: {{every: 1d}}
    hold: {hold}
    callers: false  # these tests have their own clients
    with: {json.dumps(params)}
"""


@contextmanager
def open_shop(agent: Archive, folder: Path, mode: Mode = "iptables") -> Iterator[Shop]:
    """Start two nodes with the shop; ``folder`` holds the fleets that slow it down."""
    with Node(machines=2, mode=mode) as node, node.cpu_priority():
        load_proxy_images(node, agent)
        shop = Shop(node, agent.name, folder)
        shop.open()
        yield shop


def median(results: Sequence[Result]) -> float:
    """Return the lowest per-second p50 of the response times, because a busy machine can only increase it."""
    seconds = dict[int, list[float]]()
    for result in results:
        seconds.setdefault(int(result.at), []).append(result.ms)
    return min(sorted(times)[len(times) // 2] for times in seconds.values())
