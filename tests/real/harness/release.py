"""Install the chart on a real node, run commands in its agent, and read its ledger."""

import json
import os
import re
import sqlite3
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from simian_army.core.events.event import AuditEvent
from simian_army.ledger.rows import from_row
from tests.helm.chart import CHART, FULL, HOME, RELEASE, Helm
from tests.real.cluster import agent_image, machine, stock_programs
from tests.real.harness.dns import serve_names
from tests.real.harness.report import Criterion, none_of
from tools.cluster import build
from tools.cluster.api import Obj
from tools.cluster.images import Archive, add_layer, write_toxiproxy
from tools.cluster.node import RESTRICTED, Node
from tools.cluster.process import Part
from tools.cluster.waiting import until

TOXIPROXY = f"simian.local/toxiproxy:{build.TOXIPROXY}"
VOLUME = "ledger"
AGENT = f"deployment/{FULL}-agent"
SIMIAN = ("exec", "-n", HOME, AGENT, "--", "simian")
POLL = 2.0
"""The seconds between two reads of the cluster while waiting for a change."""
RUN_SECONDS = 1200
"""A run that takes longer is taken to be stuck."""
ON_REQUEST = {"cron": "0 0 29 2 *"}
"""The schedule of a monkey that only ``simian once`` should start. Every monkey needs a schedule."""


@dataclass(frozen=True)
class Run:
    """The outcome of ``simian once --json``. ``verdict`` is empty if the command printed none."""

    exit_code: int
    verdict: Obj


@dataclass(frozen=True)
class Release:
    """Operates the release, and observes its effects. Logs and other raw data go to ``results``."""

    node: Node
    helm: Helm
    results: Path

    @property
    def plugin(self) -> tuple[str, ...]:
        """The words with which an operator's commands start."""
        return ("kubectl", "simian", "--context", self.node.context, "--fleet-namespace", HOME)

    def prepare(self) -> None:
        """Create the release's namespace, and the volume for its ledger."""
        self.node.namespace(HOME, RESTRICTED)
        self.node.volume(VOLUME)

    def install(
        self, namespaces: Sequence[str], settings: Obj, hosts: Sequence[str] = (), overrides: Sequence[Obj] = ()
    ) -> None:
        """Install the chart. ``settings`` are sections of the configuration, and ``hosts`` may be slowed down.

        Helm merges each of ``overrides`` into the values.
        """
        repository, _, tag = agent_image.NAME.partition(":")
        proxy_pods = {"toxiproxy": TOXIPROXY, "hosts": hosts}
        cluster = {"cluster_uid": self.node.uid, "namespaces": namespaces, "proxy_pods": proxy_pods}
        values = {
            "image": {"repository": repository, "tag": tag, "pullPolicy": "Never"},
            "ledger": {"volumeName": VOLUME, "storageClass": "-"},
            "config": {"dry_run": False, "platforms": {"kubernetes": cluster}, **settings},
        }
        files = []
        for number, each in enumerate((values, *overrides)):
            files += ["-f", str(self.helm.values(each).rename(self.helm.folder / f"values-{number}.json"))]
        self._helm("install", RELEASE, str(CHART), *files)

    @contextmanager
    def installed(
        self, namespaces: Sequence[str], settings: Obj, hosts: Sequence[str] = (), overrides: Sequence[Obj] = ()
    ) -> Iterator[None]:
        """Keep the chart installed until the block ends, and store the agent's log and ledger."""
        self.prepare()
        with ExitStack() as stack:
            stack.callback(self.node.remove_namespace, HOME)
            self.install(namespaces, settings, hosts, overrides)
            stack.callback(self.save_ledger)
            stack.enter_context(self.background("agent", "logs", "--follow", "-n", HOME, AGENT))
            yield

    def upgrade(self, setting: str) -> None:
        """Change one of the chart's values, given as ``KEY=VALUE``."""
        self._helm("upgrade", RELEASE, str(CHART), "--reuse-values", "--set", setting)

    def uninstall(self) -> None:
        self._helm("uninstall", RELEASE)

    def simian(self, *words: str) -> str:
        """Run a command in the agent's pod, and return its output."""
        return self.node.kubectl(*SIMIAN, *words)

    def once(self, monkey: str, *options: str) -> Run:
        """Run a monkey to its end, and store the command's output."""
        with self.background(monkey, *SIMIAN, "once", monkey, *options, "--json") as command:
            until(f"the run of {monkey}", lambda: command.code is not None, RUN_SECONDS, 0.5)
        assert command.code is not None
        documents = [json.loads(line) for line in command.log.read_text().splitlines() if line.startswith("{")]
        return Run(command.code, documents[-1].get("verdict", {}) if documents else {})

    def once_in_terminal(self, monkey: str) -> Run:
        """Run a monkey with the kubectl plug-in, and store what an operator gets: the text and the reports."""
        report = self.results / f"{monkey}.json"
        reports = ("--report", str(report), "--report", str(report.with_suffix(".html")))
        done = self.run_as_operator(*self.plugin, "once", monkey, *reports)
        (self.results / f"{monkey}.log").write_text(done.stdout)
        return Run(done.returncode, json.loads(report.read_text())["verdict"] if report.exists() else {})

    def run_as_operator(self, *command: str) -> subprocess.CompletedProcess[str]:
        """Run a command outside the cluster, with kubectl and the plug-in, in a terminal of 80 columns."""
        return subprocess.run(
            command,
            env=self._operator_environment(),
            cwd=self.results,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=RUN_SECONDS,
            check=False,
        )

    def start_as_operator(self, name: str, *command: str) -> subprocess.Popen[bytes]:
        """Start an operator's command in its own process group, and store its output."""
        with (self.results / f"{name}.log").open("wb") as log:
            return subprocess.Popen(
                command,
                env=self._operator_environment(),
                cwd=self.results,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    @contextmanager
    def background(self, name: str, *words: str) -> Iterator[Part]:
        """Run kubectl until the block ends, and store its output."""
        own = (f"--kubeconfig={self.node.kubeconfig}", f"--cache-dir={self.node.folder}/kubectl")
        part = Part([str(build.kubectl()), *own, *words], self.results / f"{name}.log")
        try:
            yield part
        finally:
            part.kill()

    def judge_restarts(self) -> Criterion:
        """Check that neither a crash nor a failed probe has restarted the release's containers."""
        containers = [pod["status"]["containerStatuses"][0] for pod in self.node.pods(HOME)]
        restarted = [container["name"] for container in containers if container["restartCount"]]
        return none_of("the agent and the watchdog keep running", restarted)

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

    def _operator_environment(self) -> dict[str, str]:
        folders = (build.kubectl().parent, Path(sys.executable).parent)
        return {
            "PATH": os.pathsep.join(map(str, folders)),
            "HOME": str(self.helm.folder),
            "KUBECONFIG": str(self.node.kubeconfig),
            "COLUMNS": "80",
        }

    def _open_ledger(self) -> sqlite3.Connection:
        (file,) = (self.node.folder / "volumes" / VOLUME).rglob("*.db")
        return sqlite3.connect(f"file:{file}?mode=ro", uri=True)

    def _helm(self, *words: str) -> None:
        done = self.helm.run(*words, "-n", HOME, "--wait", "--timeout=220s", KUBECONFIG=str(self.node.kubeconfig))
        assert done.returncode == 0, done.stderr


@contextmanager
def open_release(
    results: Path, runtimes: Iterable[str], machines: int = 1, layer: Mapping[str, bytes] | None = None
) -> Iterator[Release]:
    """Start nodes with cluster DNS and the release's images.

    ``runtimes`` names the images of the workloads, and ``layer`` has files to add to the agent's image.
    """
    machine.ready()
    stock_programs.install(runtimes)
    build.coredns()  # the node may not see a file that is newer than itself
    agent = agent_image.built()
    with (
        TemporaryDirectory(prefix="simian-release-") as folder,
        Node(machines) as node,
        node.cpu_priority(),
    ):
        serve_names(node)
        if layer:
            agent = add_layer(agent, node.folder / "agent.tar", layer)
        load_proxy_images(node, agent)
        yield Release(node, Helm(build.helm(), Path(folder)), results)


def load_proxy_images(node: Node, agent: Archive) -> None:
    """Load the images of the proxy pods: toxiproxy's and the agent's."""
    toxiproxy = Archive(TOXIPROXY, node.folder / "toxiproxy.tar")
    write_toxiproxy(toxiproxy.path, TOXIPROXY, build.toxiproxy())
    node.load(toxiproxy)
    node.load(agent)
