"""Record the state that a crashed agent leaves: its ledger, the watchdog's records and the marked objects.

`python -m tests.released.record_crash OLDER` writes `crashed_agent/`, from which later versions must be able to
recover (`test_crashed_agent.py`). Run it on the released commit. OLDER is a directory with the source of an older
version, which creates the ledger and also crashes before the released version takes over. Everything is done by
commands on an embedded cluster.

Wait 15 minutes before you run the tests, so that the faults have expired. Until then, each revert starts a watchdog
that outlives the test.
"""

from __future__ import annotations

import importlib
import json
import os
import signal
import sqlite3
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from multiprocessing import get_context
from multiprocessing.context import ForkProcess
from pathlib import Path
from typing import Any

from simian_army.cli import main as simian
from simian_army.embedded.kube.server import KubeServer
from tests.released.crashed_agent import SAVED, changeable, connect, json_lines, objects
from tools.cluster.waiting import until

Json = dict[str, Any]
HOST = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"
SLOW_IMPORTS = ("simian_army.app.build", "kubernetes.client", "alembic.command")
SECONDS = 300  # a busy machine needs long for so many processes
CONFIG = """\
fleet: released
dry_run: false
key: only-tests-have-this-key-released
seed: fixed
observe: {{listen: ""}}
leader: {{duration: 60s}}
platforms:
  kubernetes: {{context: here, cluster_uid: {uid}}}
safety:
  budget: {{cooldown: 0s, concurrent: 50, per_day: 50, per_group: 50, max_percent: 100}}
  recovery_limit: 5s
monkeys:
  - {{name: pods, use: chaos, on: kubernetes, schedule: {{mtbf: 300d, between: "09:00-16:00"}}, select: {{labels: app=web}}}}
  - {{name: fragile, use: chaos, on: kubernetes, schedule: {{mtbf: 300d, between: "09:00-16:00"}},
     select: {{labels: app=fragile}}}}
  - {{name: private, use: chaos, on: kubernetes, schedule: {{mtbf: 300d, between: "09:00-16:00"}},
     select: {{labels: app=private}}}}
  - {{name: approved, use: chaos, on: kubernetes, schedule: {{mtbf: 300d, between: "09:00-16:00"}},
     select: {{labels: app=web}}, approval: {{expires: 4h}}}}
  - {{name: rules, use: conformity, on: kubernetes, schedule: {{mtbf: 300d, between: "09:00-16:00"}},
     select: {{names: [web]}}}}
"""
OLDER_CONFIG = """\
fleet: released
dry_run: false
key: only-tests-have-this-key-released
platforms:
  kubernetes: {{context: here, cluster_uid: {uid}}}
safety:
  budget: {{cooldown: 0s, max_percent: 100}}
monkeys:
  - {{name: node-cordon, use: chaos, on: kubernetes, schedule: {{every: 1d}}, hold: 15m, select: {{names: [node-g]}},
     with: {{fault: node-cordon}}}}
"""
HELD: dict[str, tuple[str, Json]] = {
    "node-cordon": ("node node-a", {}),
    "node-taint": ("node node-b", {}),
    "node-drain": ("node node-c", {}),
    "zone-outage": ("node node-d", {"max_percent": 100}),
    "scale-down": ("deployment shop/cart", {"to": 1}),
    "job-suspend": ("job shop/report", {}),
    "pod-failure": ("pod shop/cache-0", {}),
    "config-fault": ("configmap shop/settings", {"key": "url"}),
    "secret-fault": ("secret shop/login", {"key": "password"}),
    "network-partition": ("pod shop/queue-0", {}),
    "dns-fault": ("service shop/bank", {}),
    "cpu-hog": ("pod shop/search-0", {}),
    "memory-hog": ("pod shop/mail-0", {}),
}
"""Every held fault on Kubernetes, with its target and parameters."""


def _object(kind: str, name: str, version: str = "v1", **more: Any) -> Json:
    labels = {"app": name, "simian-army/chaos": "enabled"}
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {"name": name, "labels": labels, **({} if kind == "Node" else {"namespace": "shop"})},
        **more,
    }


def _workload(kind: str, name: str, replicas: int, node: str = "node-e", *, opted_in: bool = True) -> Json:
    labels = {"app": name, **({"simian-army/chaos": "enabled"} if opted_in else {})}
    containers = [{"name": "app", "image": "example.invalid/app:1"}]
    pod = {"containers": containers, "nodeSelector": {HOST: node}, "terminationGracePeriodSeconds": 0}
    spec: Json = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}}
    if kind == "StatefulSet":
        spec["serviceName"] = name
    workload = _object(kind, name, "apps/v1", spec={**spec, "template": {"metadata": {"labels": labels}, "spec": pod}})
    workload["metadata"]["labels"] = labels
    return workload


def _node(name: str) -> Json:
    node = _object("Node", name)
    node["metadata"]["labels"] |= {HOST: name, ZONE: f"zone-{name}"}
    return node


def _cluster() -> list[Json]:
    """Describe a shop on node-e; each of the other nodes is there for one fault."""
    job = {"restartPolicy": "Never", "containers": [{"name": "app", "image": "example.invalid/app:1"}]}
    enforcer = _workload("DaemonSet", "calico-node", 0)
    enforcer["metadata"]["namespace"] = "kube-system"
    # on a node and in a namespace of its own: some faults harm all who share them, and need their consent
    private = _workload("Deployment", "private", 2, "node-f", opted_in=False)
    private["metadata"]["namespace"] = "office"
    del enforcer["spec"]["replicas"], enforcer["spec"]["template"]["spec"]["nodeSelector"]
    return [
        *(_node(f"node-{letter}") for letter in "abcdefg"),
        *({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in ("shop", "office")),
        enforcer,
        _workload("Deployment", "web", 3),
        _workload("Deployment", "cart", 3),
        private,
        _workload("Deployment", "fragile", 2, "node-a"),
        *(_workload("StatefulSet", name, 2) for name in ("cache", "queue", "search", "mail")),
        _object("Job", "report", "batch/v1", spec={"parallelism": 1, "template": {"spec": job}}),
        _object("ConfigMap", "settings", data={"url": "http://db.example/", "colour": "blue"}),
        _object("Secret", "login", type="Opaque", data={"password": "b3BlbiBzZXNhbWU="}),
        _object("Service", "bank", spec={"type": "ExternalName", "externalName": "bank.example"}),
    ]


def _config(uid: str) -> str:
    """Return the configuration; marks are looked for on what the faults of its monkeys strike."""
    schedule = 'schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m'
    return CONFIG.format(uid=uid) + "".join(
        f"  - {{name: {fault}, use: chaos, on: kubernetes, {schedule},\n"
        f"     with: {{fault: {fault}, params: {json.dumps(parameters)}}}}}\n"
        for fault, (_, parameters) in HELD.items()
    )


def _game_day() -> str:
    steps = [
        {"fault": fault, "target": target, "params": parameters, "hold": "15m", "overlap": True}
        for fault, (target, parameters) in HELD.items()
    ]
    return json.dumps({"name": "Everything at once", "steps": steps})


def _command(folder: Path, words: Sequence[str], source: Path | None) -> None:
    """Be the command, with its output in a file; `source` is the folder of another version."""
    log = os.open(folder / f"{words[0]}.log", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    os.dup2(log, 1)
    os.dup2(log, 2)
    os.chdir(source or folder)
    sys.argv = ["simian", *words, "-c", str(folder / "simian.yaml")]
    if source:
        os.execv(sys.executable, [sys.executable, "-m", "simian_army", *sys.argv[1:]])
    simian()


def _start(folder: Path, words: Sequence[str], source: Path | None = None) -> ForkProcess:
    """Start a command; it is forked, so that each need not import everything again."""
    (folder / f"{words[0]}.log").write_text("")
    process = get_context("fork").Process(target=_command, args=(folder, words, source))
    process.start()
    return process


@contextmanager
def _started(folder: Path, *words: str, source: Path | None = None) -> Iterator[int]:
    """Run a command until the block ends, then kill it as a crash would; yields its process id."""
    process = _start(folder, words, source)
    try:
        yield process.pid or 0
    finally:
        process.kill()
        process.join()


def _simian(folder: Path, *words: str) -> None:
    process = _start(folder, words)
    process.join()
    print(f"simian {' '.join(words)}: exit {process.exitcode}\n{(folder / f'{words[0]}.log').read_text()}", flush=True)


def _wait_for(folder: Path, command: str, words: str) -> None:
    until(f"`simian {command}` says {words}", lambda: words in (folder / f"{command}.log").read_text(), SECONDS)


def _wait_for_second_undertaker(folder: Path, number: int) -> None:
    """Each agent starts one, which finds ours at work and ends: left alone after the crash, it would revert."""
    log = folder / "simian.records" / "undertaker.log"
    until(
        "the agent's own undertaker ends",
        lambda: log.exists() and log.read_text().count("one is enough") == number,
        SECONDS,
    )


def _held(folder: Path) -> int:
    with sqlite3.connect(folder / "simian.db") as ledger:
        phases = [phase for (phase,) in ledger.execute("select phase from open_faults")]
    return len([phase for phase in phases if phase in ("observed", "no_effect", "adopted")])


def _dump(folder: Path) -> str:
    with sqlite3.connect(folder / "simian.db") as ledger:
        return "\n".join(ledger.iterdump()) + "\n"


def _crash_older(folder: Path, source: Path) -> None:
    """Have an older version hold one fault, and die."""
    with _started(folder, "undertaker", source=source):
        _wait_for(folder, "undertaker", "undertaker of fleet")
        with _started(folder, "once", "node-cordon", source=source):
            _wait_for(folder, "once", "held;")
            _wait_for_second_undertaker(folder, 1)


def _crash(folder: Path) -> None:
    """Live through an eventful day, and die while every kind of fault is held."""
    (folder / "day.yaml").write_text(_game_day(), encoding="utf-8")
    _simian(folder, "halt", "--reason", "an incident")
    _simian(folder, "resume", "--reason", "it is over")
    with _started(folder, "undertaker"), _started(folder, "run") as agent:
        _wait_for(folder, "undertaker", "undertaker of fleet")
        _wait_for(folder, "run", "fleet released")
        _simian(folder, "once", "pods", "--reason", "a clean eviction")
        _simian(folder, "once", "private")
        _simian(folder, "once", "rules")
        _simian(folder, "once", "approved", "--wait", "1s")
        with _started(folder, "gameday", "day.yaml"):
            until("every fault is held", lambda: _held(folder) == len(HELD) + 1, SECONDS)
            _wait_for_second_undertaker(folder, 2)
            _simian(folder, "once", "fragile", "--reason", "its node takes no new pods")
            os.kill(agent, signal.SIGSTOP)  # so that the next request stays unanswered
            with _started(folder, "once", "pods"):
                _wait_for(folder, "once", "request")


def main(older: Path) -> None:
    """Record, and write the folder anew."""
    for module in SLOW_IMPORTS:
        importlib.import_module(module)
    with tempfile.TemporaryDirectory() as name, KubeServer(_cluster(), startup=0.05) as server:
        folder = Path(name)
        os.environ["KUBECONFIG"] = str(folder / "kubeconfig")
        connect(server, folder)
        server.settle(60)
        uid = next(
            one["metadata"]["uid"] for one in server.objects("Namespace") if one["metadata"]["name"] == "kube-system"
        )
        saved = {"before.json": json_lines(changeable(server))}
        (folder / "simian.yaml").write_text(OLDER_CONFIG.format(uid=uid), encoding="utf-8")
        _crash_older(folder, older)
        saved |= {"older-ledger.sql": _dump(folder), "older-ledger.head": (folder / "simian.db.head").read_text()}
        (folder / "simian.yaml").write_text(_config(uid), encoding="utf-8")
        _crash(folder)
        saved |= {"ledger.sql": _dump(folder), "ledger.head": (folder / "simian.db.head").read_text()}
        records = {
            file.name: file.read_text()
            for file in sorted((folder / "simian.records").iterdir())
            if file.suffix not in (".log", ".lock")
        }
        saved |= {"records.json": json_lines(records), "cluster.json": json_lines(objects(server))}
        saved["simian.yaml"] = (folder / "simian.yaml").read_text()
    SAVED.mkdir(exist_ok=True)
    for file, text in saved.items():
        (SAVED / file).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
