"""A local process as a replica. The harness and the probes run in a thread of this process.

Unlike a container, a process that exits is not restarted: the procedures replace such a replica anyway.
"""

import asyncio
import signal
import threading
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import wait
from contextlib import suppress
from pathlib import Path

import psutil

from simian_army.core.model.resilience.model import Progress
from simian_army.core.model.resilience.nouns import PROCESS
from simian_army.core.util.clock import Clock, wait_until
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.fixes import NoLivenessProbes, StartupProbe
from simian_army.features.resilience.harness.databases.tap import Taps
from simian_army.features.resilience.harness.harness import Harness
from simian_army.features.resilience.harness.messages import FORWARD, TICK, Headers, Network, Spec, Step, encode
from simian_army.features.resilience.harness.prober import Prober
from simian_army.features.resilience.observations.lifecycle import Lifecycle, Termination
from simian_army.features.resilience.observations.timeline import Restart
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.planning.plan import UNKNOWN_PORT
from simian_army.features.resilience.replica import POLL_EVERY, NotTested, Replica, Setup
from simian_army.features.resilience.replicas.harness_spec import harness_spec
from simian_army.features.resilience.replicas.local import ports
from simian_army.features.resilience.replicas.local.addresses import LOOPBACK
from simian_army.features.resilience.replicas.local.launchers import Server, has_own_handler, server_behind
from simian_army.features.resilience.replicas.local.login_command import run_login
from simian_army.features.resilience.replicas.local.mistakes import only_port
from simian_army.features.resilience.replicas.local.planning import LocalPlan
from simian_army.features.resilience.replicas.local.process import Process
from simian_army.features.resilience.replicas.local.proxy_ports import forwards_of
from simian_army.features.resilience.replicas.local.supervisor import Exit
from simian_army.features.resilience.replicas.local.watcher import Watcher, describe_output

CONTAINER = "app"
"""The name under which the checks know the process."""

CLEANUP_GRACE = 3.0
"""The seconds that a process gets to exit after a test. This does not apply to the shutdown test."""

_THREAD_LIMIT = 30.0
_DELIVERY_POLL = 0.02
"""The supervisor usually delivers a signal within milliseconds."""

_FROM_OUTSIDE = (signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


class Host(Value):
    """The surroundings of a replica: a clock, the file for its ``output``, and a callback to ``notify`` the user."""

    clock: Clock
    output: Path
    notify: Callable[[str], None]


class RunningProcess(Replica):
    """A process with its sidecar. Call ``launch`` to start them, and ``remove`` in any case afterwards."""

    nouns = PROCESS
    is_signalled_directly = True
    poll_speed = 4  # twice for each of the sidecar's reports

    def __init__(self, planned: LocalPlan, setup: Setup, host: Host, progress: Progress, watcher: Watcher) -> None:
        super().__init__(host.clock, progress)
        self._planned = planned
        self._service = planned.service
        self._setup = setup
        self._host = host
        self._redirect = planned.redirects.get(setup.dependency)
        self._liveness = None if NoLivenessProbes() in setup.fixes else self._service.liveness
        self._prober = Prober(self._service.port, self._service.headers)
        if self.port == UNKNOWN_PORT:
            self._prober.hosts = ()
        self.watcher = watcher
        self._lines = deque[str]()
        self._process: Process | None = None
        self._restart: Restart | None = None
        self._is_stopping = self._has_seen_failure = False
        self._write_step(setup.step)
        self._harness = Harness(LOOPBACK, self._spec(), lambda: self._step_json, self._lines.append)
        self._harness.proxy.taps = Taps()
        self._has_proxy = threading.Event()
        self._thread = in_background(lambda: asyncio.run(self._measure()))

    def launch(self) -> None:
        """Start the process, once the proxy is in its first state.

        Raises:
            NotTested: the proxy or the command cannot be started.
        """
        wait_until(self.clock, lambda: self._has_proxy.is_set() or self._thread.done(), _THREAD_LIMIT, every=0.02)
        self._check_sidecar()
        command = self._redirect.command if self._redirect else self._service.command
        try:
            self._process = Process(command, self._host.output, self.clock)
        except OSError as error:
            raise NotTested(f"{self._service.name} cannot be started: {error.strerror}") from error
        self.started = self.now()
        self.unready = [CONTAINER]

    def remove(self) -> None:
        """End the process, its descendants and the sidecar."""
        self._is_stopping = True
        self._write_step(Step(number=self._step + 1, abandons=True))
        if self._process:
            self._process.send(self._service.stop_signal)
            self._process.kill(after=CLEANUP_GRACE)
        self._harness.stops_at = 0.0
        wait([self._thread], _THREAD_LIMIT)

    @property
    def port(self) -> int:
        """The port that gets the requests: 0 for a worker, and ``UNKNOWN_PORT`` until it has been found."""
        return self._prober.port

    @property
    def probes_need_headers(self) -> bool:
        """True if the service rejected a probe until that was sent with the routes' headers."""
        return bool(self._prober.needs_headers)

    def now(self) -> float:
        return self.clock.now().timestamp()

    def lifecycle(self) -> Lifecycle:
        liveness, readiness = (probe.window if probe else 0.0 for probe in (self._liveness, self._service.readiness))
        return Lifecycle(self._service.grace, liveness_window=liveness, readiness_window=readiness)

    def restarts(self) -> int:
        return int(self._restart is not None)

    def killed_by_probe(self) -> str:
        return CONTAINER if self._restart and self._restart.cause == "probe" else ""

    def last_restart(self) -> Restart:
        return self._restart or Restart(CONTAINER, "unknown")

    def waiting_reason(self) -> str:
        return self.watcher.waiting_reason(self._prober)

    def programs(self) -> Sequence[str]:
        with suppress(psutil.Error):
            processes = [listener.process for listener in self.watcher.sockets.on_port(self.port)]
            # A script's process is named after the script, so only its executable shows the language.
            return [name for process in processes for name in (process.name(), process.exe())]
        return ()

    def log_in(self) -> Headers:
        address = Peer(self._prober.host, self.port)
        return run_login(self._planned.plan.options.login, f"http://{address}", self)

    def stop(self, grace: int) -> Termination:
        if not (process := self._process):
            return Termination(grace)
        self._is_stopping = True
        server = self._server_behind(process)
        has_handler = has_own_handler(process.pid, self._service.stop_signal)
        process.send(self._service.stop_signal)
        self.wait_until(lambda: process.signalled or process.exit, _THREAD_LIMIT, _DELIVERY_POLL)
        self._end_traffic()
        is_killed = not self.wait_for("the process to exit", lambda: process.exit, grace, POLL_EVERY)
        process.kill()
        if not (end := process.exit):
            return Termination(grace)
        # The requests that ended with the process are in the next reports.
        self.wait_until(lambda: self.tick.time > end.at + 2 * TICK and not self.tick.waiting, _THREAD_LIMIT / 3)
        if ports.is_in_use(self.port):
            raise NotTested(ports.describe_leftover(self.port))
        termination = Termination(grace, end.at, began=process.signalled)
        if is_killed:
            return replace(termination, killed=(CONTAINER,))
        if server and server.pid in end.survivors:
            return replace(termination, launcher=server.launcher)
        if end.signal == self._service.stop_signal:
            return replace(termination, may_lack_handler=not has_handler)
        return replace(termination, exit_code=end.code)

    def _spec(self) -> Spec:
        plan = self._planned.plan
        port = max(self.port, 0)  # until the port is known, requests go to port 0, which is always closed
        forwards = forwards_of(self._redirect) if self._redirect else []
        endpoint = replace(plan.endpoint, port=port)
        return harness_spec(endpoint, plan.settings, f"localhost:{port}", self._service.headers, forwards)

    def _server_behind(self, process: Process) -> Server | None:
        sockets = self.watcher.sockets
        own = sockets.on_port(self.port) if self.port else sockets.outgoing
        return server_behind(self._service.name, process.pid, [each.process for each in own])

    def _write_step(self, step: Step) -> None:
        self._has_seen_failure = self._has_seen_failure or step.mode != FORWARD or step.delay > 0
        self._step_json = encode(step)

    def _poll(self) -> None:
        self._check_sidecar()
        self._add_ticks(self._new_ticks([self._lines.popleft().encode() for _ in range(len(self._lines))]))
        if not self._process or self._is_stopping or self._restart:
            return
        prober = self._prober
        ready = prober.first_ready  # read first, so that a ready replica always has a snapshot of its listener
        if end := self._process.exit:
            self._note_exit(end, self._process.last_lines())
        elif prober.is_dead:
            self._restart = Restart(CONTAINER, "probe")
            self._process.send(self._service.stop_signal)
        elif self.port == UNKNOWN_PORT or not self._has_seen_failure:
            self._examine(self._process)
        self.ready = ready
        self.unready = [] if prober.is_ready and not self._restart else [CONTAINER]

    def _examine(self, process: Process) -> None:
        """Find the process's port and peers, and check its set-up.

        Raises:
            NotTested: the set-up cannot work.
        """
        watcher = self.watcher
        watcher.look(process, self._prober, self.now())
        self._harness.network = Network(contacted=sorted(watcher.contacted))
        if self._service.port == UNKNOWN_PORT:
            port = only_port(watcher.sockets)  # also later, since a debugger's port opens before the server's
            watcher.check_port(port)
            if port != UNKNOWN_PORT and not self._prober.is_listening:
                self._prober.port = port
                self._prober.hosts = watcher.sockets.loopbacks(port)
        if self._has_seen_failure:
            return
        if ready := self._prober.first_ready:
            watcher.check_proxy()
            watcher.check_responses(self.requests(ready), process, self.now())
        else:
            watcher.check_start(self._prober, self.started, self.now())

    def _note_exit(self, end: Exit, last_lines: Sequence[str]) -> None:
        """Show an unexpected exit, and record it as a restart.

        Raises:
            NotTested: nothing had been done to the process yet.
        """
        if self._has_seen_failure and self._planned.plan.options.is_brief:  # each experiment may repeat the crash
            self.watcher.warn(f"{self._service.name} {end}; its output is in {self._host.output}")
        else:
            self._host.notify(f"{self._service.name} {end}{describe_output(last_lines) or ', without output'}")
        self._restart = Restart(CONTAINER, "unknown" if end.signal in _FROM_OUTSIDE else "exit", end.code)
        if self._has_seen_failure:
            return
        if self.watcher.stopped:
            raise NotTested(f"the process {end}, and {self.watcher.stopped}")
        if self._redirect:
            remedy = self._planned.plan.remedies.fails_when_proxied
            raise NotTested(f"the process {end} while the proxy was forwarding normally; {remedy}")
        remedy = "check its output" if end.code else "the command must keep running in the foreground"
        raise NotTested(f"the process {end} before the test began; {remedy}")

    def _check_sidecar(self) -> None:
        if self._thread.done():
            raise NotTested(f"the proxy has stopped: {self._thread.exception()}")

    async def _watch_start(self) -> None:
        """Direct the requests to the address on which the port opens, and only then let the process become ready."""
        await self._prober.watch_port()
        self._harness.client.retarget(self._prober.host, self._spec())
        await self._prober.watch_readiness(self._service.readiness)

    async def _measure(self) -> None:
        # asyncio would log every connection that a test breaks on purpose.
        asyncio.get_running_loop().set_exception_handler(lambda _loop, _context: None)
        await self._harness.follow_step()
        self._has_proxy.set()
        probes = [self._watch_start()]
        if self._liveness:
            has_startup_probe = StartupProbe(CONTAINER) in self._setup.fixes
            probes.append(self._prober.watch_liveness(self._liveness, has_startup_probe=has_startup_probe))
        probing = asyncio.gather(*probes)
        try:
            await self._harness.run()
        finally:
            probing.cancel()
            with suppress(asyncio.CancelledError):
                await probing
