"""A small shop on an embedded Kubernetes cluster, and Simian Army configured for it, all in the test's process.

Four Deployments run on three nodes: ``web`` (4 pods, alone on node-a) and ``checkout`` (2 pods, node-c) opted in to
faults, ``cart`` opted out, and ``search`` did neither (both node-b). A PodDisruptionBudget keeps both pods of
``checkout``. The server, the ledger and the configuration belong to one test.

    def test_a_pod_is_evicted(shop: Shop) -> None:
        shop.configure(monkey("pods", "pod-evict"))
        with shop.app() as app:
            outcome = run_monkey(app, "pods")
            assert outcome.taken[0].fault.target.group == "shop/Deployment/web"
            assert phases(app) == ["intended", "injected", "observed"]
"""

import json
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from simian_army.agent.agent import Agent
from simian_army.agent.config_in_force import publish_config
from simian_army.app.agent import build_agent
from simian_army.app.build import App, build_app
from simian_army.app.context import open_context, read_config
from simian_army.app.watchdog_process import run_watchdog
from simian_army.cli.common.feature_tasks import feature_tasks
from simian_army.core.events.approvals import APPROVE
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.request_notes import is_request_note
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import UsageError
from simian_army.embedded.demo_cluster import demo_objects
from simian_army.embedded.kube.request import Request
from simian_army.embedded.kube.server import KubeServer
from simian_army.engine.model import FiredRun
from simian_army.recovery.watchdog.service import WatchdogService
from simian_army.results.base.result import EXIT_CODES
from tests.direct_requests import without_http
from tests.engine.fakes import FakeWatchdog
from tests.threads import idle
from tools.cluster.waiting import BUSY, until

Json = dict[str, Any]
NOON = datetime(2026, 11, 23, 12, tzinfo=UTC)
"""The fire time of most runs, a Monday. Each fire time of a monkey runs once, so later runs take later hours."""

DONE, FAILED, REFUSED, INCONCLUSIVE = (EXIT_CODES[word] for word in ("passed", "failed", "not tested", "inconclusive"))
"""The exit codes of ``simian once``."""

KEY = "0123456789abcdef0123456789abcdef"
OPT_IN = "simian-army/chaos"
OPT_OUT = "simian-army/opt-out"
ALWAYS_BLACKOUT = "blackouts: [{weekdays: [mon, tue, wed, thu, fri, sat, sun]}]"
FREEZE = "calendars: {freeze: [{weekdays: [mon, tue, wed, thu, fri, sat, sun]}]}"


def monkey(name: str, fault: str, **settings: str) -> str:
    """Return the configuration of a monkey that runs every two hours.

    ``fault`` is a name, with more of the section ``with`` if needed: ``"pod-evict, mode: all"``. Other ``settings`` are
    YAML: ``select="{names: [web]}"``.
    """
    keys = {"use": "chaos", "on": "kubernetes", "schedule": "{every: 2h}", **settings, "with": f"{{fault: {fault}}}"}
    return f"{{name: {name}, " + ", ".join(f"{key}: {value}" for key, value in keys.items()) + "}"


EVICT_PODS = monkey("pods", "pod-evict")
CORDON_NODES = monkey("nodes", "node-cordon", select="{names: [node-a]}", hold="1h")


@dataclass
class Clock(SystemClock):
    """The machine's clock, moved by the test: ``passed`` seconds went by, and the wall clock is ``off`` besides."""

    passed: float = 0.0
    off: timedelta = timedelta(0)

    def now(self) -> datetime:
        return super().now() + timedelta(seconds=self.passed) + self.off

    def monotonic(self) -> float:
        return super().monotonic() + self.passed


@dataclass(frozen=True)
class Shop:
    """The cluster, and the folder with the configuration. ``clock`` is that of the cluster and of the app."""

    server: KubeServer
    folder: Path
    clock: Clock = field(default_factory=Clock)
    watchdogs: list[WatchdogService] = field(default_factory=list)
    _watchdog_threads: list[threading.Thread] = field(default_factory=list)

    @property
    def config(self) -> Path:
        """The configuration file."""
        return self.folder / "simian.yaml"

    def configure(
        self,
        *monkeys: str,
        safety: str = "",
        budget: str = "cooldown: 0s, max_percent: 100",
        cluster: str = "",
        more: str = "",
        dry_run: bool = False,
    ) -> Path:
        """Write the configuration: these monkeys, lines for ``safety``, keys for the cluster, and ``more`` sections."""
        uid = self.get("Namespace", "kube-system")["metadata"]["uid"]
        cluster = f"context: here, cluster_uid: {uid}" + (cluster and f", {cluster}")
        lines = [
            *("fleet: test", f"dry_run: {str(dry_run).lower()}", f"key: {KEY}", "seed: fixed"),
            *("platforms:", f"  kubernetes: {{{cluster}}}"),
            *("safety:", f"  budget: {{{budget}}}", *(f"  {line}" for line in safety.splitlines())),
            *more.splitlines(),
            *(["monkeys:"] if monkeys else []),
            *(f"  - {line}" for line in monkeys),
        ]
        self.config.write_text("\n".join(lines) + "\n")
        return self.config

    @contextmanager
    def app(self, *, dry_run: bool = False, watchdog: bool = False) -> Iterator[App]:
        """Build the application, as the leader. With ``watchdog``, held faults are given to a real one."""
        with (
            open_context(read_config(self.config), clock=self.clock) as context,
            build_app(context, dry_run=dry_run, start_watchdog=self.start_watchdog) as app,
        ):
            if not watchdog:
                app.fault_holder.watchdog = FakeWatchdog()
            context.lease.acquire()
            try:
                yield app
            finally:
                _end_threads(app)

    def lose_ledger(self) -> None:
        """Delete the ledger and what belongs to it."""
        for file in self.folder.glob("simian.db*"):
            file.unlink()

    def start_watchdog(self, *, until_idle: bool = True) -> None:
        """Start a watchdog in a thread: the same code as in its process, and there at once."""
        thread = threading.Thread(target=self._run_watchdog, args=(until_idle,), name="watchdog", daemon=True)
        thread.start()
        self._watchdog_threads.append(thread)

    def stop_watchdogs(self) -> None:
        """Stop the watchdogs and wait for them, because a poll in progress could still revert a fault."""

        def have_stopped() -> bool:
            for watchdog in self.watchdogs:  # on every try, because one may still be starting
                watchdog.stopping.set()
            return not any(thread.is_alive() for thread in self._watchdog_threads)

        until("the watchdogs to stop", have_stopped, BUSY, 0.02)

    def _run_watchdog(self, until_idle: bool) -> None:
        loaded = read_config(self.config)
        with suppress(UsageError), run_watchdog(loaded, until_idle=until_idle, clock=self.clock) as watchdog:
            self.watchdogs.append(watchdog)
            watchdog.run()

    # The cluster, as an administrator sees and changes it

    def writes(self) -> list[str]:
        """Return every write to the cluster, such as ``PATCH /api/v1/nodes/node-a 200``.

        Questions about permissions are left out, and Events, which are written at some time.
        """
        writes = [w for w in self.server.writes if not w.path.endswith(("accessreviews", "rulesreviews", "/events"))]
        return [f"{w.method} {w.path} {w.code}" for w in writes]

    def evictions(self) -> int:
        """Return how many pods were evicted."""
        return sum(line.endswith("/eviction 201") for line in self.writes())

    def get(self, kind: str, name: str) -> Json:
        """Return an object of the cluster."""
        return next(found for found in self.server.objects(kind) if found["metadata"]["name"] == name)

    def pods(self, app: str) -> list[str]:
        """Return the names of the pods of a workload."""
        pods = self.server.objects("Pod")
        return [pod["metadata"]["name"] for pod in pods if pod["metadata"]["labels"].get("app") == app]

    def cordoned(self) -> list[str]:
        """Return the names of the cordoned nodes."""
        return [node["metadata"]["name"] for node in self.server.objects("Node") if node["spec"].get("unschedulable")]

    def create(self, *objects: Json) -> None:
        """Create objects, and wait until the controllers have done their part."""
        for new_object in objects:
            self.server.apply(new_object)
        assert self.server.settle(60)

    def change(self, kind: str, name: str, change: Json, part: str = "") -> None:
        """Send a merge patch, as ``kubectl patch`` does. What has a namespace is looked for in ``shop``."""
        path = {
            "Node": "/api/v1/nodes",
            "Namespace": "/api/v1/namespaces",
            "Deployment": "/apis/apps/v1/namespaces/shop/deployments",
            "DaemonSet": "/apis/apps/v1/namespaces/shop/daemonsets",
            "ReplicaSet": "/apis/apps/v1/namespaces/shop/replicasets",
            "StatefulSet": "/apis/apps/v1/namespaces/shop/statefulsets",
            "Rollout": "/apis/argoproj.io/v1alpha1/namespaces/shop/rollouts",
            "PodDisruptionBudget": "/apis/policy/v1/namespaces/shop/poddisruptionbudgets",
        }.get(kind, f"/api/v1/namespaces/shop/{kind.lower()}s")
        headers = {"content-type": "application/merge-patch+json"}
        request = Request("PATCH", f"{path}/{name}{part}", json.dumps(change).encode(), headers)
        code, answer = self.server.answer(request)
        assert code == 200, answer

    def label(self, kind: str, name: str, key: str, value: str | None) -> None:
        """Set a label, or remove it with None."""
        self.change(kind, name, {"metadata": {"labels": {key: value}}})

    def annotate(self, kind: str, name: str, key: str, value: str | None) -> None:
        """Set an annotation, or remove it with None."""
        self.change(kind, name, {"metadata": {"annotations": {key: value}}})

    def opt_in_to_tests(self, name: str, kind: str = "Deployment") -> None:
        """Allow a test pod of a workload, and state that it has no queue consumers."""
        metadata = {"labels": {"simian-army/resilience": "enabled"}, "annotations": {"simian-army/test-env": "{}"}}
        self.change(kind, name, {"metadata": metadata})

    @contextmanager
    def refusing(self, *words: str, code: int = 403, message: str = "forbidden") -> Iterator[None]:
        """Have the server refuse requests of which ``METHOD /path`` contains all these words."""
        answer = self.server.answer

        def answer_or_refuse(request: Request) -> Any:
            refused = all(word in f"{request.method} {request.path}" for word in words)
            return (code, {"kind": "Status", "message": message}) if refused else answer(request)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(self.server, "answer", answer_or_refuse)
            yield


def _end_threads(app: App) -> None:
    """End the threads that follow and measure a held fault, as the end of a process would. Nothing is recorded."""
    app.fault_holder._stop.set()
    for run in app.fault_holder.evidence.measurements.runs():
        run.record.close()


@contextmanager
def open_shop(folder: Path, objects: Sequence[Json] = ()) -> Iterator[Shop]:
    """Start a cluster with these objects, by default the shop's. Its kubeconfig, in the folder, is the only one."""
    clock = Clock()
    with (
        KubeServer(objects or demo_objects(), startup=0.05, clock=clock) as server,
        without_http(server),
        pytest.MonkeyPatch.context() as patch,
    ):
        assert server.settle(60)
        patch.setenv("KUBECONFIG", str(folder / "kubeconfig"))
        kubeconfig = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "here", "cluster": {"server": server.url}}],
            "users": [{"name": "here", "user": {}}],
            "contexts": [{"name": "here", "context": {"cluster": "here", "user": "here"}}],
            "current-context": "here",
        }
        (folder / "kubeconfig").write_text(json.dumps(kubeconfig))
        shop = Shop(server, folder, clock)
        yield shop
        for watchdog in shop.watchdogs:  # its cluster is gone: it would try for ever
            watchdog.stopping.set()


def workload(kind: str, name: str, labels: dict[str, str], *, replicas: int | None = None) -> Json:
    """Return a workload in the namespace ``shop`` whose pods have these labels."""
    own = {"app": name}
    containers = [{"name": name, "image": f"example.invalid/{name}:1"}]
    return {
        "apiVersion": "batch/v1" if kind == "Job" else "apps/v1",
        "kind": kind,
        "metadata": {"name": name, "namespace": "shop", "labels": own},
        "spec": {
            **({} if replicas is None else {"replicas": replicas}),
            "selector": {"matchLabels": own},
            "template": {
                "metadata": {"labels": {**own, **labels}},
                "spec": {"containers": containers, "terminationGracePeriodSeconds": 1},
            },
        },
    }


def disruption_budget(app: str, least: int) -> Json:
    """Return a PodDisruptionBudget that keeps this many pods of a workload."""
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": app, "namespace": "shop"},
        "spec": {"minAvailable": least, "selector": {"matchLabels": {"app": app}}},
    }


# What the application did


def run_monkey(app: App, name: str, hour: float = 0, *, only: str = "") -> FiredRun:
    """Let a monkey run, as if its fire time was so many hours after noon."""
    return app.engine.fire(app.monkeys_by_name[name], NOON + timedelta(hours=hour), only=only)


def denials(outcome: FiredRun) -> dict[str, str]:
    """Return the reason of each guard that denied something in this run: candidates, or selected targets."""
    checked = {v.guard: v.reason for fault in outcome.denied for v in fault.decisions if not v.allowed}
    return dict(outcome.candidates.spared.keys()) | checked


def events(app: App, *phases: Phase, run: str = "") -> list[AuditEvent]:
    """Return the events of the ledger, of these phases or all."""
    phase = phases[0] if len(phases) == 1 else ""  # tests poll this, and decoding every event would keep a core busy
    return [event for event in app.context.ledger.query(run=run, phase=phase) if not phases or event.phase in phases]


def requests(app: App) -> list[AuditEvent]:
    """Return the requests to the agent, without their acknowledgements and withdrawals."""
    return [event for event in events(app, Phase.REQUESTED) if not is_request_note(event)]


def phases(app: App, run: str = "") -> list[str]:
    """Return what happened to targets, in order, such as ``["intended", "injected", "observed"]``."""
    return [str(event.phase) for event in events(app, run=run) if event.target]


def revert_all(app: App, reason: str = "the test is over") -> None:
    """Revert every held fault, here and now."""
    app.fault_holder.end("", reason)
    finish(app)


def finish(app: App) -> None:
    """Look at the open faults until only those are left that are held to their deadline."""
    holder = app.fault_holder

    def is_finished() -> bool:
        holder.tick()
        held = holder.active.held()
        ending = [fault for fault in holder.active.faults.values() if fault.end_reason or fault.held not in held]
        return not ending and not holder.evidence.pending()

    until("the faults to be over", is_finished, 60, 0.02)


def result(app: App, run: str) -> Json:
    """Wait until it is known how a run came out, and return that: ``outcome`` is ``clean`` or ``bad``."""

    def judged() -> list[AuditEvent]:
        app.fault_holder.tick()
        return events(app, Phase.JUDGED, run=run)

    return dict(until("the run to have a result", judged, 60, 0.02)[0].data)


def skip_time(shop: Shop, app: App, seconds: float) -> None:
    """Let so much time pass, with the lease renewed meanwhile.

    Each tick starts reads and checks in the background. One that spanned the skip would look as if it had hung, which
    ends every fault.
    """
    halts = app.engine_context.halts
    with idle(app.engine_context.executor):
        until("the halts to be read", lambda: not halts._reading, BUSY, 0.005)
        app.context.lease.release()
        shop.clock.passed += seconds
        app.context.lease.acquire()


class NoSchedule:
    """Takes the place of the agent's scheduler, and runs nothing."""

    def __init__(self) -> None:
        self.started = threading.Event()

    def start(self) -> None:
        self.started.set()

    def stop(self) -> None: ...


@contextmanager
def running_agent(app: App) -> Iterator[Agent]:
    """Run an agent in a thread: it runs no monkey by itself, and answers commands."""
    schedule = NoSchedule()
    app.context.lease.release()  # the agent takes it itself
    agent = build_agent(app, feature_tasks)
    agent.make_trigger = lambda _: schedule
    publish_config(app.context.fleet_access, agent.settings)
    thread = threading.Thread(target=agent.run)
    thread.start()
    try:
        assert schedule.started.wait(60)
        yield agent
    finally:
        agent.stopping.set()
        thread.join(60)


@contextmanager
def agent_if(shop: Shop, runs: bool) -> Iterator[None]:
    """Run an agent meanwhile, which then does what the command asks for."""
    if not runs:
        yield
        return
    with shop.app() as app, running_agent(app):
        yield


def pending_run(shop: Shop) -> str:
    """Return the first run that waited for approval; empty if none did."""
    with open_context(read_config(shop.config)) as context:
        return next((event.run for event in context.ledger.query(phase=Phase.PENDING)), "")


@contextmanager
def meanwhile(act: Callable[[], object]) -> Iterator[None]:
    """Do something in another thread."""
    thread = threading.Thread(target=act)
    thread.start()
    yield
    thread.join()


def approved_meanwhile(shop: Shop) -> AbstractContextManager[None]:
    """Approve a run in the namespace ``shop`` as soon as it waits for that."""

    def approve() -> None:
        shop.annotate("Namespace", "shop", APPROVE, until("a run to wait for approval", lambda: pending_run(shop), 60))

    return meanwhile(approve)


def when_cordoned(shop: Shop, act: Callable[[], object]) -> AbstractContextManager[None]:
    """Do something in another thread as soon as a node is cordoned."""
    return meanwhile(lambda: until("a node to be cordoned", shop.cordoned, 60, 0.05) and act())
