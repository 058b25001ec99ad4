"""Measure how long `simian halt` takes for 30 fleets, of which two have an API server that never responds."""

import json
import resource
import socket
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from time import perf_counter

from simian_army.core.model.targets import HALT
from simian_army.embedded.kube.server import KubeServer
from tools.figures import Figure, report_figures

FLEETS = 30
HANGING = 2
RUNS = 3
NAMESPACE = "simian-army"


def start_cluster(fleet: str, stack: ExitStack) -> KubeServer:
    """Start a cluster in which an agent holds the fleet's Lease."""
    server = stack.enter_context(KubeServer())
    server.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
    metadata = {"name": f"simian-army-{fleet}", "namespace": NAMESPACE}
    spec = {"holderIdentity": "agent/1/0"}
    server.apply({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec})
    return server


def write_fleets(folder: Path, urls: dict[str, str]) -> None:
    """Write a kubeconfig, and a configuration with a new ledger for each fleet."""
    kubeconfig = {
        "clusters": [{"name": name, "cluster": {"server": url}} for name, url in urls.items()],
        "users": [{"name": "me", "user": {}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": "me"}} for name in urls],
    }
    (folder / "kubeconfig").write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **kubeconfig}))
    for name in urls:
        config = {"fleet": name, "key": "k" * 32, "ledger": f"sqlite:///{name}.db", "halt": {"namespace": NAMESPACE}}
        (folder / f"{name}.yaml").write_text(json.dumps(config | {"platforms": {"kubernetes": {"context": name}}}))


def measure(urls: dict[str, str], reason: str) -> tuple[float, float, float]:
    """Return the seconds until the last reachable fleet is reported and until the command exits, and its CPU time."""
    with TemporaryDirectory(prefix="simian-bench-") as folder:
        write_fleets(Path(folder), urls)
        command = [sys.executable, "-m", "simian_army", "halt", "-c", ".", "--reason", reason]
        start = perf_counter()
        cpu = cpu_of_children()
        reported = list[float]()
        environment = {"KUBECONFIG": f"{folder}/kubeconfig"}
        with subprocess.Popen(command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True) as process:
            reported += (perf_counter() - start for line in process.stdout or () if " halted: " in line)
        if (process.returncode, len(reported)) != (1, FLEETS - HANGING):
            raise SystemExit(f"exit code {process.returncode}, and {len(reported)} fleets reported as halted")
        return max(reported), perf_counter() - start, cpu_of_children() - cpu


def cpu_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def main() -> int:
    names = [f"fleet-{number:02}" for number in range(FLEETS)]
    with ExitStack() as stack:
        silent = stack.enter_context(socket.create_server(("127.0.0.1", 0)))  # it listens, and never accepts
        servers = {name: start_cluster(name, stack) for name in names[HANGING:]}
        urls = dict.fromkeys(names[:HANGING], f"http://127.0.0.1:{silent.getsockname()[1]}")
        urls |= {name: server.url for name, server in servers.items()}
        runs = []
        for reason in (f"run {number}" for number in range(RUNS)):
            runs.append(measure(urls, reason))
            for name, server in servers.items():
                if reason not in (c["metadata"].get("annotations", {}).get(HALT) for c in server.objects("ConfigMap")):
                    raise SystemExit(f"{name} is not halted")
    reachable, total, cpu = map(median, zip(*runs, strict=True))
    print(f"{FLEETS} fleets, {HANGING} of them unresponsive, median of {RUNS}:")
    print(f"  the others are halted after {reachable:.1f} s; the command exits after {total:.1f} s, {cpu:.1f} s of CPU")
    return report_figures([Figure("until the command exits", total, "s", limit=8, target=10)])


if __name__ == "__main__":
    sys.exit(main())
