"""Run the real runner, procedures and sidecar against a scripted application, over real sockets in virtual time.

Only the kubelet is imitated. tests/real/e2e/test_weaknesses_node.py and `make weaknesses` use the real one.
"""

import asyncio
import socket
import threading
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, replace
from unittest.mock import patch

from simian_army.core.model.resilience.model import ResilienceReport, VerifiedPatch
from simian_army.core.model.resilience.routes import HttpRequest
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util import values
from simian_army.features.resilience import fixes
from simian_army.features.resilience.harness import clock
from simian_army.features.resilience.harness.databases.tap import Taps
from simian_army.features.resilience.harness.harness import Harness
from simian_army.features.resilience.harness.messages import Forward, encode
from simian_army.features.resilience.observations.lifecycle import HookFailure, Lifecycle, Termination
from simian_army.features.resilience.observations.timeline import Restart
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.plan import Dependency, Endpoint, Plan
from simian_army.features.resilience.replica import Replica
from simian_army.features.resilience.replicas.harness_spec import harness_spec
from simian_army.features.resilience.runner import Runner
from simian_army.features.resilience.running.overlaps import Overlaps
from tests.features.resilience.scripted_app import HOST, Process
from tests.features.resilience.virtual_time import VirtualLoop

PERIOD = 5
FAILURES = 3
WINDOW = PERIOD * FAILURES + 2


@dataclass(frozen=True)
class Pod:
    """The parts of a manifest that matter. A probe is ``http``, ``tcp`` or empty."""

    grace: int = 30
    sleep: float = 0
    hook_fails: bool = False
    liveness: str = ""
    readiness: str = "http"
    has_startup_probe: bool = False

    def fixed(self, fix):  # noqa: PLR0911 - one case per fix
        match fix:
            case fixes.PreStopSleep(seconds) if self.sleep < seconds:
                return replace(self, sleep=seconds, grace=self.grace + seconds)
            case fixes.NativeSleep():
                return replace(self, hook_fails=False)
            case fixes.LongerGracePeriod(seconds):
                return replace(self, grace=seconds)
            case fixes.StartupProbe():
                return replace(self, has_startup_probe=True)
            case fixes.TcpProbe(_, probe):
                return replace(self, **{probe: "tcp"})
            case fixes.NoLivenessProbes():
                return replace(self, liveness="")
        return self


class SimulatedReplica(Replica):
    """It also stands in for the kernel's tables, which on this machine would count other processes."""

    def __init__(self, world, setup):
        super().__init__(world.loop, world)
        self.world = world
        self.pod = world.pod_with(setup.fixes)
        self.setup = setup
        self.is_signalled_directly = world.signal_takes is not None
        self.app = world.apps.get(len(world.replicas), world.app)
        self.step = setup.step
        self.log = []
        self.history = []
        self.processes = []
        self.failures = {"/ready": 0, "/alive": 0}
        self.is_ready = False
        self.is_gone = False
        forwards = [Forward(HOST, world.proxy_port, HOST, world.store_port)] if setup.dependency else []
        plan = world.plan
        endpoint = values.replace(plan.endpoint, port=world.port)
        spec = harness_spec(endpoint, plan.settings, HOST, {}, forwards, secret_headers=world.secret_headers)
        self.harness = Harness(HOST, spec, lambda: encode(self.step), self.log.append, self)
        if not plan.has_manifest:
            self.harness.proxy.taps = Taps()
        if not world.can_fail_over:
            self.harness.unsupported = ["fail over", "unreachable"]
        self.measuring = world.loop.create_task(self.harness.run())
        self.kubelet = world.loop.create_task(self._run())

    def lifecycle(self):
        pod = self.pod
        return Lifecycle(
            pod.grace, pod.sleep, WINDOW * bool(pod.liveness), WINDOW * bool(pod.readiness), bool(pod.sleep)
        )

    def restarts(self):
        return len(self.history)

    def killed_by_probe(self):
        return next((each.container for each in self.history if each.cause == "probe"), "")

    def last_restart(self):
        return self.history[-1]

    def waiting_reason(self):
        return "the readiness probe is failing"

    def log_in(self):
        return self.world.log_in(self)

    def stop(self, grace):
        loop = self.world.loop
        process = self.processes[-1]
        pod = self.pod
        self.kubelet.cancel()
        if self.is_signalled_directly:
            return self._signal(process, grace)
        hook = HookFailure("app", loop.unix_time(), only_sleeps=True) if pod.hook_fails else None
        delay = next(self.world.kubelet_delays, 0.05)
        began = loop.unix_time() + delay
        loop.call_later(delay + (0 if hook else pod.sleep), process.terminate)
        is_killed = not self.wait_until(process.exit.done, grace)
        termination = Termination(grace, loop.unix_time(), ("app",) if is_killed else (), 0, hook, began)
        self.remove()
        return termination

    def _signal(self, process, grace):
        """Stop the process as `docker kill` does."""
        loop = self.world.loop
        loop.sleep(self.world.signal_takes)
        process.terminate()
        loop.sleep(0.1)  # Docker records its event afterwards
        began = loop.unix_time()
        self._end_traffic()
        is_killed = not self.wait_until(process.exit.done, grace)
        termination = Termination(grace, loop.unix_time(), ("app",) if is_killed else (), began=began)
        self.remove()
        return termination

    def remove(self):
        if not self.is_gone:
            self.kubelet.cancel()
            self.processes[-1].end(137)
            self.harness.stop()
            self.world.loop.run_until_complete(self.measuring)
            self._poll()
        self.is_gone = True

    def _write_step(self, step):
        self.step = step

    def _poll(self):
        self._add_ticks(self._new_ticks(line.encode() for line in self.log))
        self.log.clear()
        self.unready = [] if self.is_ready else ["app"]

    def refusals(self):
        return sum(each.refusals for each in self.processes) + self.harness.client.refusals

    @property
    def sees_closed(self):
        return self.world.sees_closed

    def is_busy(self):
        return self.world.loop.time() < self.world.busy_until

    def peers(self):
        return dict.fromkeys(self.world.peers, True)

    async def _run(self):
        world = self.world
        await asyncio.sleep(0.3)
        self.started = world.loop.unix_time()
        while True:
            process = Process(self.app, world.port, world.proxy_port if self.setup.dependency else world.direct_port)
            self.processes.append(process)
            probes = [asyncio.ensure_future(each(process)) for each in (self._probe_readiness, self._probe_liveness)]
            try:
                code = await asyncio.shield(process.exit)
            finally:
                for each in probes:
                    each.cancel()
            self.history.append(Restart("app", "probe" if code == 143 else "exit", code))
            self.is_ready = False
            await asyncio.sleep(10 * (len(self.history) - 1) + 0.5)

    async def _probe_readiness(self, process):
        while True:
            failures = await self._probe(process, "/ready", self.pod.readiness)
            self.is_ready = not failures or (self.is_ready and failures < FAILURES)
            self.ready = self.ready or self.is_ready * self.world.loop.unix_time()
            await asyncio.sleep(PERIOD if self.is_ready else 0.5)

    async def _probe_liveness(self, process):
        while self.pod.has_startup_probe and not process.is_listening:  # noqa: ASYNC110 - time is virtual
            await asyncio.sleep(1)
        self.failures["/alive"] = 0
        while await self._probe(process, "/alive", self.pod.liveness) < FAILURES:  # noqa: ASYNC110
            await asyncio.sleep(PERIOD - 1)
        process.end(143)

    async def _probe(self, process, path, kind):
        """Return how many times in a row the probe has failed."""
        works = not kind or process.is_listening
        if works and kind == "http":
            try:
                works = await asyncio.wait_for(process.respond(path), 1) == 200
            except TimeoutError:
                works = False
        self.failures[path] = 0 if works else self.failures[path] + 1
        return self.failures[path]


class World:
    """Implements ``Replicas`` and ``Progress``. ``stops_at`` is a function of the report and activity, like Ctrl-C."""

    direct_port = 0  # without the proxy, the application skips its calls to the store

    def __init__(
        self, app, pod=None, *, paths=("/products",), need="", protocol="http", exempt=(), max_writes=None, **settings
    ):
        self.app = app
        self.pod = pod or Pod()
        self.replicas = []
        self.reports = []
        self.stops_at = lambda _report, _activity: False
        self.is_stopped = False
        self.kubelet_delays = iter(())
        self.signal_takes = None  # seconds, if the replicas are signalled directly instead of through a kubelet
        self.peers = ()
        self.can_fail_over = True
        self.history = {}
        self.apps = {}  # for the replicas that behave differently, by their position
        self.busy_until = 0
        self.overlaps = Overlaps()
        self.sees_closed = True
        self.lock = threading.Lock()
        self.discovery = None
        self.secret_headers = ()
        self.plan = Plan(
            Endpoint(8080, tuple(paths), protocol, ("/ready",), requests=tuple(map(HttpRequest.parse, paths))),
            dependencies=[Dependency("cache", need, (6379,))],
            settings=ResilienceSettings(**settings),
            options=TestOptions(max_writes=max_writes),
            exempt=dict.fromkeys(exempt, "exempt"),
        )

    def run(self, *only):
        """Run these tests, or all, and return their results."""
        plan = self.plan
        if only:
            self.plan = plan = values.replace(
                plan,
                names=only,
                dependencies=plan.dependencies * ("dependency" in only),
                delayable=plan.dependencies * ("dependency" not in only),
            )
        with patch.object(clock, "now", self._now), self.opened():
            report = ResilienceReport("shop/Deployment/web", tests=plan.tests)
            Runner(plan, self, self, self.loop, report, self.discovery, self.overlaps).run()
        return self.reports[-1].tests

    @contextmanager
    def opened(self):
        """Provide the event loop, the ports and the store, and remove the last replica afterwards."""
        with ExitStack() as stack:
            self.loop = stack.enter_context(closing(VirtualLoop()))
            self.port, self.proxy_port = (stack.enter_context(_reserved()).getsockname()[1] for _ in range(2))
            stack.callback(self.loop.cancel_all)
            store = stack.enter_context(
                closing(self.loop.run_until_complete(asyncio.start_server(self._echo, HOST, 0)))
            )
            self.store_port = store.sockets[0].getsockname()[1]
            stack.callback(self._remove_replica)
            yield

    def fail(self, *failures):
        """Run only these experiments on the dependency, and return the test's result."""
        self.plan = values.replace(self.plan, failures=failures)
        return self.run("dependency")[0]

    def pool_lock(self, _server):
        return self.lock

    def pod_with(self, changes):
        pod = self.pod
        for fix in changes:
            pod = pod.fixed(fix)
        return pod

    def start(self, setup, waiting):
        self._remove_replica()
        self.replicas.append(SimulatedReplica(self, setup))
        self.replicas[-1].waiting = waiting
        return self.replicas[-1]

    def patch(self, changes):
        is_new = self.pod_with(changes) != self.pod_with(changes[:-1])
        return VerifiedPatch("deployment", "shop", "web", [], {"fixes": list(changes)}) if is_new else None

    def update(self, report, activity=""):
        if not self.is_stopped:
            self.reports.append(report)
            self.is_stopped = self.stops_at(report, activity)

    def last_tested(self, title):
        return self.history.get(title, 0)

    def wait(self, seconds):
        self.loop.sleep(seconds)
        return self.is_stopped

    def store_delay(self):
        return 0

    def store_reply(self, data):
        return data

    async def _echo(self, reader, writer):
        with closing(writer), suppress(OSError, asyncio.CancelledError):
            while data := await reader.read(100):
                if delay := self.store_delay():
                    await asyncio.sleep(delay)
                writer.write(
                    b"HTTP/1.1 204 No Content\r\n\r\n" if self.app.store_speaks_http else self.store_reply(data)
                )

    def _now(self):
        return self.loop.unix_time()

    def _remove_replica(self):
        if self.replicas:
            self.replicas[-1].remove()


def _reserved():
    """Return a socket whose port refuses connections until a server of ours listens there."""
    reserved = socket.socket()
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved.bind((HOST, 0))
    return reserved
