"""Start a command as a user would, and stop it at its first request, before anything is sent.

`benchmarks/startup.py` measures how long that takes.
"""

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from tools.cluster.access import kubeconfig

COMMANDS: Mapping[str, Sequence[str]] = {
    "--help": ["--help"],
    "audit": ["audit"],
    "status": ["status"],
    "why": ["why", "shop/web"],
    "once": ["once", "pods"],
    "conform": ["conform"],
    "check": ["check"],
}

LATE: Mapping[str, str] = {
    "apprise": "once pods",
    "holidays": "health --help",
    "importlib.metadata": "--help",
    "kubernetes": "audit",
    "moto": "demo --help",
    "simian_army.agent.leader.postgres": "status",
    "simian_army.app.agent": "check",
    "simian_army.app.aws": "once pods",
    "simian_army.app.context": "health --help",
    "simian_army.app.judges": "once pods",
    "simian_army.app.monitoring": "check",
    "simian_army.app.web": "run --help",
    "simian_army.features.immune.check": "check",
    "simian_army.app.notices": "once pods",
    "simian_army.cli.runs.local_progress": "once --help",
    "simian_army.cli.runs.local_run": "once --help",
    "simian_army.cli.runs.requested_run": "once --help",
    "simian_army.actions.report": "once pods",
    "simian_army.config.load": "health --help",
    "simian_army.config.manifests.reader": "conform",
    "simian_army.console.server": "run --help",
    "simian_army.core.util.http_client": "once pods",
    "simian_army.core.util.tls": "audit",
    "simian_army.embedded.demo_cloud": "once pods",
    "simian_army.embedded.demo_cluster": "once pods",
    "simian_army.embedded.demo_proxies": "once pods",
    "simian_army.ledger.postgres": "audit",
    "simian_army.monitoring.log": "init --help",
    "simian_army.monkeys.conformity.expressions": "conform",
    "simian_army.platforms.aws.signing": "judge --help",
    "simian_army.platforms.kubernetes.api.exec": "conform",
    "simian_army.platforms.kubernetes.records.own_objects": "audit",
    "simian_army.platforms.kubernetes.platform": "init --help",
    "simian_army.platforms.toxiproxy.platform": "once pods",
    "simian_army.public": "--help",
    "simian_army.report.comparison_page": "judge --help",
    "simian_army.report.web_page": "report --help",
    "simian_army.judge.metrics.cloudwatch": "judge --help",
    "simian_army.scheduler.calendars.events": "once pods",
    "simian_army.agent.web.monitoring": "check",
    "ssl": "audit",
    "structlog": "once pods",
}
"""Modules that are imported lazily, each with a command that starts faster without it."""

CONFIG = """\
fleet: shop-eu
key: 0123456789abcdef0123456789abcdef
platforms: {kubernetes: {context: simian-real, cluster_uid: 5f1c}}
safety: {blackouts: [{ical: holidays.ics}, {days: 12-24}]}
notices: [{use: apprise, with: {urls: ["json://127.0.0.1/x"]}}]
monkeys:
  - {name: pods, use: chaos, on: kubernetes, schedule: {every: 2h}, with: {fault: pod-evict}}
"""

PROGRAM = """\
import os, sys, threading, time

first = threading.Lock()  # several threads may connect at the same time

def end(event="", details=()):
    if event in ("", "socket.connect"):  # the command has finished, or is connecting to the API server
        first.acquire()
        modules, started = list(sys.modules), time.thread_time()
        __import__(os.environ.get("IMPORT_AT_THE_END", "sys"))
        print(f"seconds: {time.thread_time() - started} modules:", *modules, flush=True)
        os._exit(0)

sys.addaudithook(end)
from simian_army.cli import main
try:
    main()
finally:
    end()
"""


def write_config(folder: Path) -> dict[str, str]:
    """Write a fleet configuration to a directory, and return the environment variables that it needs."""
    (folder / "simian.yaml").write_text(CONFIG)
    (folder / "ca.crt").touch()
    file = kubeconfig(folder / "kubeconfig", "http://127.0.0.1:1", folder / "ca.crt", "token")
    return {"KUBECONFIG": str(file)}


def until_first_request(arguments: Sequence[str]) -> list[str]:
    """Return the command line that runs `simian` with these arguments, and prints the modules that it has imported.

    The list is preceded by the additional time needed to import the module named in ``IMPORT_AT_THE_END``.
    """
    return [sys.executable, "-c", PROGRAM, *arguments]
