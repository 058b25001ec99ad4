"""A Helm release on a real node, and the services of `make fleet`."""

from __future__ import annotations

import re
import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from simian_army.core.events import AuditEvent
from simian_army.core.resilience.model import POD_PREFIX
from simian_army.ledger.rows import from_row
from tests.cluster import agent_image
from tests.fleet.scenario import BYSTANDER, OPTED_IN, SERVICES
from tests.helm.chart import CHART, FULL, HOME, RELEASE, Helm
from tests.latency.world import TOXIPROXY, load_proxy_images
from tools.cluster import build
from tools.cluster.api import Obj
from tools.cluster.node import RESTRICTED, Node
from tools.cluster.process import Part
from tools.cluster.waiting import NeverError, until
from tools.weaknesses.testbed import DEPLOYMENTS, NAMESPACE, OBJECTS, Testbed, open_testbed

VOLUME = "ledger"
AGENT = f"deployment/{FULL}-agent"
SIMIAN = ("exec", "-n", HOME, AGENT, "--", "simian")
POLL = 2.0
"""The seconds between two reads of the cluster while waiting for a change."""


@dataclass(frozen=True)
class Release:
    """Operates the release, and observes its effects. Logs and other raw data go to ``results``."""

    node: Node
    helm: Helm
    results: Path

    def prepare(self) -> None:
        """Create the release's namespace, and the volume for its ledger."""
        self.node.namespace(HOME, RESTRICTED)
        self.node.volume(VOLUME)

    def install(self, namespaces: Sequence[str], settings: Obj, hosts: Sequence[str] = ()) -> None:
        """Install the chart. ``settings`` are sections of the configuration, and ``hosts`` may be slowed down."""
        repository, _, tag = agent_image.NAME.partition(":")
        proxy_pods = {"toxiproxy": TOXIPROXY, "hosts": hosts}
        cluster = {"cluster_uid": self.node.uid, "namespaces": namespaces, "proxy_pods": proxy_pods}
        values = {
            "image": {"repository": repository, "tag": tag, "pullPolicy": "Never"},
            "ledger": {"volumeName": VOLUME, "storageClass": "-"},
            "config": {"dry_run": False, "platforms": {"kubernetes": cluster}, **settings},
        }
        self._helm("install", RELEASE, str(CHART), "-f", str(self.helm.values(values)))

    def upgrade(self) -> None:
        """Change a setting, which replaces the agent."""
        self._helm("upgrade", RELEASE, str(CHART), "--reuse-values", "--set", "config.resilience.concurrent=4")

    def halt(self) -> None:
        self.simian("halt", "--reason", "drill")

    def uninstall(self) -> None:
        self._helm("uninstall", RELEASE)

    def simian(self, *words: str) -> str:
        """Run a command in the agent's pod, and return its output."""
        return self.node.kubectl(*SIMIAN, *words)

    @contextmanager
    def busy(self) -> Iterator[None]:
        """Enter the block while Redis is slow and a test pod exists, without waiting for the schedules."""
        needed = {"latency": self.is_redis_slow, "resilience": self._is_testing}
        with ExitStack() as commands:

            def start_missing() -> bool:
                for monkey, is_active in needed.items():
                    if not is_active():
                        commands.enter_context(self.background(f"once-{monkey}", *SIMIAN, "once", monkey))
                        with suppress(NeverError):  # a run is denied while the previous fault is being reverted
                            until(f"the {monkey} monkey to act", is_active, 45, POLL)
                return all(is_active() for is_active in needed.values())

            until("a fault and a test at the same time", start_missing, 240, POLL)
            yield

    @contextmanager
    def background(self, name: str, *words: str) -> Iterator[Part]:
        """Run kubectl until the block ends, and store its output."""
        own = (f"--kubeconfig={self.node.kubeconfig}", f"--cache-dir={self.node.folder}/kubectl")
        part = Part([str(build.kubectl()), *own, *words], self.results / f"{name}.log")
        try:
            yield part
        finally:
            part.kill()

    def is_redis_slow(self) -> bool:
        return self._redis_selector() != {"app": "redis"}

    def changes(self) -> set[str]:
        """Return the test pods and proxy pods, including terminating ones, and Redis's selector if it is switched."""
        pods = (pod["metadata"] for pod in self.node.admin.items(f"{OBJECTS}/pods"))
        own = {pod["name"] for pod in pods if pod["name"].partition("-")[0] not in {*SERVICES, "redis"}}
        return own | ({str(self._redis_selector())} if self.is_redis_slow() else set())

    def inventory(self) -> set[str]:
        """Return the name of every object, and the contents of the Services and Deployments."""
        objects = (*self.node.admin.items(f"{OBJECTS}/services"), *self.node.admin.items(DEPLOYMENTS))
        contents = {
            str([*(each["metadata"].get(key) for key in ("name", "labels", "annotations")), each["spec"]])
            for each in objects
        }
        pods = {pod["metadata"]["name"] for pod in self.node.pods(HOME)}
        return self.node.object_names(HOME, NAMESPACE) | contents | pods | self.changes()

    def bystander_versions(self) -> set[str]:
        """Return the resource versions of the workload that has not opted in, its Service and its pods."""
        owners = map(self.node.admin.get, (f"{DEPLOYMENTS}/{BYSTANDER}", f"{OBJECTS}/services/{BYSTANDER}"))
        objects = (*owners, *self.node.pods(NAMESPACE, f"app={BYSTANDER}"))
        return {"{name} at version {resourceVersion}".format(**each["metadata"]) for each in objects}

    def bystander_writes(self) -> set[str]:
        """Return the release's attempts to change that workload, according to the API server's audit log."""
        writes = (call for call in self.node.calls() if call.writes and FULL in call.user)
        return {f"{call.verb} {call.uri}" for call in writes if BYSTANDER in call.name and call.resource != "events"}

    def agent_pid(self) -> int:
        """Return the agent's process ID on the node."""
        (pod,) = self.node.pods(HOME, "app.kubernetes.io/component=agent")
        container = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
        task = f"/run/{self.node.name}/io.containerd.runtime.v2.task/k8s.io/{container}"
        return int(self.node.run("cat", f"{task}/init.pid"))

    def memory(self, pid: int) -> tuple[float, float]:
        """Return a process's resident memory and its peak, in MiB. Fails if the process has exited."""
        sizes = dict(re.findall(r"(\w+):\s+(\d+) kB", self.node.run("cat", f"/proc/{pid}/status")))
        return int(sizes["VmRSS"]) / 1024, int(sizes["VmHWM"]) / 1024

    def events(self, after: int = 0) -> list[AuditEvent]:
        """Return the ledger's events after a sequence number. Reading the volume costs the agent nothing."""
        with closing(self._open_ledger()) as ledger:
            ledger.row_factory = sqlite3.Row
            return [from_row(row) for row in ledger.execute("SELECT * FROM events WHERE seq > ? ORDER BY seq", [after])]

    def save_ledger(self) -> None:
        with closing(self._open_ledger()) as ledger, closing(sqlite3.connect(self.results / "ledger.db")) as copy:
            ledger.backup(copy)

    def _open_ledger(self) -> sqlite3.Connection:
        (file,) = (self.node.folder / "volumes" / VOLUME).rglob("*.db")
        return sqlite3.connect(f"file:{file}?mode=ro", uri=True)

    def _is_testing(self) -> bool:
        return any(pod["metadata"]["name"].startswith(POD_PREFIX) for pod in self.node.pods(NAMESPACE))

    def _redis_selector(self) -> Obj:
        return self.node.admin.get(f"{OBJECTS}/services/redis")["spec"]["selector"]

    def _helm(self, *words: str) -> None:
        done = self.helm.run(*words, "-n", HOME, "--wait", "--timeout=220s", KUBECONFIG=str(self.node.kubeconfig))
        assert done.returncode == 0, done.stderr


@contextmanager
def open_release(results: Path) -> Iterator[Release]:
    """Start a node with the services, and everything that the release needs to be installed."""
    agent = agent_image.built()
    with (
        TemporaryDirectory(prefix="simian-fleet-") as folder,
        Node() as node,
        open_testbed(node, Path(folder), ["go"]) as testbed,
    ):
        load_proxy_images(node, agent)
        _deploy(testbed)
        release = Release(node, Helm(build.helm(), Path(folder)), results)
        release.prepare()
        yield release


def _deploy(testbed: Testbed) -> None:
    admin = testbed.node.admin
    for name, service in SERVICES.items():
        testbed.deploy(name, service)
        annotations = {"simian-army/request": service.routes[0], "simian-army/dependencies": service.redis or None}
        admin.patch(f"{DEPLOYMENTS}/{name}", {"metadata": {"annotations": annotations}})
    for name in (*SERVICES, "redis"):
        labels = {f"simian-army/{monkey}": "enabled" if name in names else None for monkey, names in OPTED_IN.items()}
        admin.patch(f"{DEPLOYMENTS}/{name}", {"metadata": {"labels": labels}})
    admin.patch(f"{OBJECTS}/services/redis", {"metadata": {"labels": {"simian-army/latency": "enabled"}}})
    testbed.node.settle(NAMESPACE)
