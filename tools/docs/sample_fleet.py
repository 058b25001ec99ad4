"""Run the README's configuration for a month on an embedded cluster, with a clock that skips the idle time."""

import io
import json
import os
import re
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from itertools import takewhile
from pathlib import Path
from typing import Any
from unittest.mock import patch

from simian_army.actions.analyse import record_analysis
from simian_army.actions.lead_fleet import is_open
from simian_army.app.build import App, build_app
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import CauseRow
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.util.clock import SystemClock
from simian_army.embedded.demo_cluster import OPT_IN
from simian_army.embedded.kube.request import Request
from simian_army.embedded.kube.server import KubeServer
from simian_army.embedded.resilience.demo_kubelet import DemoKubelet
from simian_army.monitoring import log
from simian_army.terminal.agent_log import AgentLog
from tools.cluster.waiting import BUSY, until
from tools.docs.tables import DOCS

README = DOCS.parent / "README.md"
TEAMS = ("billing", "catalog", "checkout", "search")
NAMES = ("api", "web", "worker", "cache", "gateway", "importer", "mailer", "scheduler")
PERIOD = timedelta(days=28)

BROKEN = (7, 28, 35)
"""The numbers of the evictions before which every image is missing from the registry."""

RETEST = 12
"""The number of the eviction that repeats the first failure."""


@dataclass
class SkippingClock(SystemClock):
    """The machine's clock, moved by ``offset``."""

    offset: timedelta

    def now(self) -> datetime:
        return super().now() + self.offset

    def monotonic(self) -> float:
        return super().monotonic() + (self.offset + PERIOD).total_seconds()


@dataclass(frozen=True)
class SampleFleet:
    """The fleet's folder, and what `simian run` printed on each day."""

    folder: Path
    days: list[str]


def write_configuration(folder: Path, cluster_uid: str) -> None:
    """Write the README's ``simian.yaml`` for this cluster, and its key."""
    text = re.findall(r"```yaml\n(.*?)```", README.read_text(), re.DOTALL)[0]
    (folder / "simian.yaml").write_text(re.sub(r"cluster_uid: [\w-]+", f"cluster_uid: {cluster_uid}", text))
    key = folder / "simian.key"
    key.write_text("0123456789abcdef0123456789abcdef")
    key.chmod(0o600)


@contextmanager
def sample_fleet(folder: Path) -> Iterator[SampleFleet]:
    """Fire each monkey at its scheduled times during ``PERIOD``, and yield the fleet while its cluster still runs."""
    clock = SkippingClock(-PERIOD - timedelta(days=1))
    with KubeServer(list(_objects()), startup=1.2, clock=clock) as server, patch.dict(os.environ, NO_COLOR="1"):
        kubelet = server.manager.kubelet = DemoKubelet(server.cluster)
        server.settle(BUSY)
        write_configuration(folder, use_cluster(server, folder))
        clock.offset += timedelta(days=1)
        with chdir(folder), patch.object(log, "SystemClock", lambda: clock):
            days = _run_monkeys(server, clock, kubelet)
        clock.offset = timedelta(0)
        yield SampleFleet(folder, days)


def use_cluster(server: KubeServer, folder: Path) -> str:
    """Make the server the only cluster in the kubeconfig, as the context ``my-context``, and return its UID."""
    kubeconfig = {
        "clusters": [{"name": "my-context", "cluster": {"server": server.url}}],
        "users": [{"name": "my-context", "user": {}}],
        "contexts": [{"name": "my-context", "context": {"cluster": "my-context", "user": "my-context"}}],
    }
    (folder / "kubeconfig").write_text(json.dumps(kubeconfig))
    os.environ["KUBECONFIG"] = str(folder / "kubeconfig")
    uids = {each["metadata"]["name"]: each["metadata"]["uid"] for each in server.objects("Namespace")}
    return str(uids["kube-system"])


def _run_monkeys(server: KubeServer, clock: SkippingClock, kubelet: DemoKubelet) -> list[str]:
    lines = AgentLog()
    days = dict[date, io.StringIO]()
    evictions = 0
    to_retest = ""
    with (
        open_context(read_config(Path("simian.yaml")), clock=clock, listener=lines.handle) as context,
        build_app(context) as app,
    ):
        for at, name in _schedule(app, clock.now()):
            log.configure(days.setdefault(at.date(), io.StringIO()), as_json=False)
            _skip(app, clock, at - clock.now())
            evictions += name == "pods"
            number = evictions if name == "pods" else 0
            kubelet.missing_images = set(map(_image, NAMES)) if number in BROKEN else set()
            only = to_retest if number == RETEST else ""
            fired = app.engine.fire(app.monkeys_by_name[name], at, only=only, is_scheduled=True)
            lines.end_selection(fired.run.id)
            if number in BROKEN:
                _outlast_recovery_limit(app, clock, fired.run.id)
                kubelet.missing_images = set()
            _finish(app, fired.run.id)
            if number == min(BROKEN):
                _replace_stuck_pods(server)
                record_analysis(context, fired.run, [CauseRow(why="missing image")], print)
                to_retest = fired.taken[0].fault.target.group
    return [day.getvalue() for day in days.values()]


def _finish(app: App, run: str) -> None:
    def is_over() -> bool:
        app.fault_holder.tick()
        return not is_open(app, run)

    until("the run to end", is_over, BUSY, 0.05)


def _replace_stuck_pods(server: KubeServer) -> None:
    for pod in server.objects("Pod"):
        if pod["status"]["phase"] == "Pending":
            metadata = pod["metadata"]
            server.answer(Request("DELETE", f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"))
    server.settle(BUSY)


def _schedule(app: App, start: datetime) -> list[tuple[datetime, str]]:
    runs = list[tuple[datetime, str]]()
    for name in app.monkeys_by_name:
        times = takewhile(lambda at: at < start + PERIOD - timedelta(hours=1), app.monkeys.upcoming(name, start))
        runs += [(at, name) for at in times]
    return sorted(runs)


def _outlast_recovery_limit(app: App, clock: SkippingClock, run: str) -> None:
    def has_failed() -> bool:
        app.fault_holder.tick()
        _skip(app, clock, timedelta(seconds=5))
        return any(map(is_bad_outcome, app.context.ledger.query(run=run, phase=Phase.JUDGED)))

    until("the run to fail", has_failed, BUSY, 0.05)


def _skip(app: App, clock: SkippingClock, time: timedelta) -> None:
    app.context.lease.release()
    clock.offset += time
    app.context.lease.acquire()


def _objects() -> Iterator[dict[str, Any]]:
    for name in ("node-a", "node-b", "node-c"):
        yield {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}}
    for team in TEAMS:
        yield {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": team}}
        for name in NAMES:
            yield _deployment(team, name)
    metadata = {"name": "api", "namespace": "catalog", "labels": {"simian-army/latency": "enabled"}}
    spec = {"selector": {"app": "api"}, "ports": [{"port": 80}]}
    yield {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


def _deployment(team: str, name: str) -> dict[str, Any]:
    pod = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": name, "image": _image(name)}]}}
    labels = {**OPT_IN, "simian-army/latency": "enabled", "simian-army/owner": team}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": team, "labels": labels},
        "spec": {"replicas": 3, "selector": {"matchLabels": {"app": name}}, "template": pod},
    }


def _image(name: str) -> str:
    return f"example.invalid/{name}:1"
