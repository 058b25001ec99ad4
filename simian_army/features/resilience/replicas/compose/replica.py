"""A test container as a replica. One that exits is not restarted: the procedures replace such a replica anyway."""

import json
import signal
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

import msgspec

from simian_army.core.model.resilience.model import Progress
from simian_army.core.model.resilience.nouns import CONTAINER
from simian_army.core.util.conversion import decode
from simian_army.features.resilience.fixes import Fix, NoLivenessProbes, StartupProbe
from simian_army.features.resilience.harness.attached import HEALTH, STARTED, Health
from simian_army.features.resilience.harness.messages import FORWARD, TICK, Headers, Step, encode
from simian_army.features.resilience.harness.prober import Probe
from simian_army.features.resilience.observations.lifecycle import Lifecycle, Termination
from simian_army.features.resilience.observations.timeline import Restart
from simian_army.features.resilience.replica import (
    POLL_EVERY,
    STEP_TIMEOUT,
    NotTested,
    Replica,
    Setup,
    Waiting,
    wait_silently,
)
from simian_army.features.resilience.replicas.compose.container import WatchedContainer
from simian_army.features.resilience.replicas.compose.docker import Docker, DockerError
from simian_army.features.resilience.replicas.compose.documents import Documents
from simian_army.features.resilience.replicas.compose.planning import ComposePlan
from simian_army.features.resilience.replicas.compose.sandbox import CommandStream, Sandbox
from simian_army.features.resilience.replicas.harness_spec import harness_spec
from simian_army.features.resilience.replicas.local.login_command import run_login
from simian_army.features.resilience.replicas.local.replica import CLEANUP_GRACE, Host

_SLOW_START = 12.0
"""The seconds after which a start is explained. With the polling interval, that happens within 15 s."""

_EXIT_LIMIT = 10.0
"""The seconds to wait for a killed container's exit, and for the report of the requests that ended with it."""

_KILLED = 128 + signal.SIGKILL
_FROM_OUTSIDE = (_KILLED, 128 + signal.SIGTERM)


class RunningContainer(Replica):
    """A test container with its sidecar. Call ``launch`` to start them, and ``remove`` in any case afterwards."""

    nouns = CONTAINER
    is_signalled_directly = True

    def __init__(self, planned: ComposePlan, setup: Setup, sandbox: Sandbox, host: Host, progress: Progress) -> None:
        super().__init__(host.clock, progress)
        self._plan = planned.plan
        self._service = planned.service
        self._setup = setup
        self._sandbox = sandbox
        self._host = host
        self._documents = planned.documents(sandbox.name)
        self._redirect = planned.redirects.get(setup.dependency)
        self._probing = planned.probing._replace(
            liveness="" if NoLivenessProbes() in setup.fixes else planned.probing.liveness,
            has_startup_probe=StartupProbe(planned.service.name) in setup.fixes,
        )
        self._lines = deque[bytes]()
        self._health = Health()
        self._sidecar: CommandStream | None = None
        self._container: WatchedContainer | None = None
        self._restart: Restart | None = None
        self._is_stopping = self._has_seen_failure = self._is_slow = False
        self.unready = [planned.service.name]

    def launch(self) -> None:
        """Start the sidecar, and then the container. Raises ``NotTested`` if either cannot be started."""
        with self._reporting_errors():
            sidecar = self._start_sidecar()
            self._sandbox.start(self._documents.container(self._redirect))
            sidecar.send(STARTED)
            name = self._documents.container_name
            self._container = WatchedContainer(self._sandbox.docker, name, self._service, self._host.output)
        self.started = self._container.started

    def remove(self) -> None:
        """Stop and remove both containers."""
        self._write_step(Step(number=self._step + 1, abandons=True))
        if self._container:
            self._container.close(round(CLEANUP_GRACE))
        names = (self._documents.container_name, self._documents.sidecar_name)
        self._sandbox.docker.succeeds("rm", "--force", "--volumes", *names)
        if self._sidecar:
            self._sidecar.close()

    def lifecycle(self) -> Lifecycle:
        paths = (self._probing.liveness, self._probing.readiness)
        liveness, readiness = (Probe(path).window if path else 0.0 for path in paths)
        return Lifecycle(self._service.grace, liveness_window=liveness, readiness_window=readiness)

    def restarts(self) -> int:
        return int(self._restart is not None)

    def killed_by_probe(self) -> str:
        return self._service.name if self._restart and self._restart.cause == "probe" else ""

    def last_restart(self) -> Restart:
        return self._restart or Restart(self._service.name, "unknown")

    def waiting_reason(self) -> str:
        if (port := self._plan.endpoint.port) and not self._health.is_listening:
            return (
                f"nothing listens on port {port} of the container's address (a server must bind to 0.0.0.0, not to "
                "localhost or a Unix socket)"
            )
        if self._probing.readiness:
            return "the readiness probe is failing"
        return "the Compose health check is failing (--readiness PATH would replace it)"

    def log_in(self) -> Headers:
        try:
            address, *_ = self._sandbox.docker.names(
                "port", self._documents.sidecar_name, str(self._plan.endpoint.port)
            )
        except DockerError, ValueError:
            raise NotTested(
                "Docker did not publish the port for --login; check that the service has a network that is not internal"
            ) from None
        return run_login(self._plan.options.login, f"http://{address}", self)

    def stop(self, grace: int) -> Termination:
        if not (container := self._container):
            return Termination(grace)
        self._is_stopping = True
        if not container.send(self._service.stop_signal):
            raise NotTested("Docker could not send the stop signal to the test container; run the test again")
        sent = self.now()
        self._end_traffic()
        if is_late := not self.wait_for("the container to exit", lambda: container.has_exited, grace, POLL_EVERY):
            container.send("SIGKILL")
            if not self.wait_until(lambda: container.has_exited, _EXIT_LIMIT):
                return Termination(grace)
        with self._reporting_errors():
            state = container.final_state()
            ended = state.finished_at.timestamp()
            self.wait_until(lambda: self.tick.time > ended + 2 * TICK and not self.tick.waiting, _EXIT_LIMIT)
            began = container.signalled_at(self.tick.time) or sent
        if is_late and state.exit_code == _KILLED:
            return Termination(grace, ended, (self._service.name,), began=began)
        return Termination(grace, ended, exit_code=state.exit_code, began=began)

    def _start_sidecar(self) -> CommandStream:
        endpoint = self._plan.endpoint
        settings = self._plan.settings
        forwards = self._redirect.forwards if self._redirect else ()
        spec = harness_spec(endpoint, settings, f"localhost:{endpoint.port}", self._probing.headers, forwards)
        self._sandbox.start(self._documents.sidecar(settings.image, self._redirect))
        self._sidecar = CommandStream(
            self._sandbox.docker.follow("attach", self._documents.sidecar_name), self._lines.append
        )
        self._sidecar.send(encode(spec))
        self._sidecar.send(json.dumps(self._probing))
        self._write_step(self._setup.step)
        if not self.wait_for("the sidecar to start", lambda: self.tick.number, STEP_TIMEOUT, TICK):
            raise NotTested(f"the sidecar did not start within {STEP_TIMEOUT:g} s; check the Docker engine")
        return self._sidecar

    def _write_step(self, step: Step) -> None:
        self._has_seen_failure = self._has_seen_failure or step.mode != FORWARD or step.delay > 0
        if self._sidecar:
            self._sidecar.send(encode(step))

    def _poll(self) -> None:
        self._read_sidecar()
        container = self._container
        if not container or self._is_stopping or self._restart:
            return
        if container.has_exited:
            self._note_exit(container)
        elif self._health.is_dead:
            self._restart = Restart(self._service.name, "probe")
            container.send(self._service.stop_signal)
        elif not self.ready:
            self.ready = self._ready_since(container)
            self._explain_slow_start()
        is_ready = self.ready and not self._restart and (self._health.is_ready or not self._probing.readiness)
        self.unready = [] if is_ready else [self._service.name]

    def _read_sidecar(self) -> None:
        if self._sidecar and self._sidecar.has_ended:
            remedy = "check the Docker engine" if self.tick.number else "check that its image has Python 3.9 or later"
            raise NotTested(f"the sidecar has stopped; {remedy}")
        lines = [self._lines.popleft() for _ in range(len(self._lines))]
        self._add_ticks(self._new_ticks(lines))
        for line in (line for line in lines if line.startswith(HEALTH.encode())):
            with suppress(msgspec.DecodeError):  # half a line
                self._health = decode(line[len(HEALTH) :], Health)

    def _ready_since(self, container: WatchedContainer) -> float:
        """Return when the service became ready, or 0."""
        since = self._health.first_ready if self._plan.endpoint.port else self.started
        # A health check takes no container out of service, so its failure during an outage must not count.
        awaits_health_check = self._service.health_command and not (self._probing.readiness or self._has_seen_failure)
        if since and awaits_health_check:
            return self.now() if container.is_healthy() else 0.0
        return since

    def _explain_slow_start(self) -> None:
        if not (self.ready or self._has_seen_failure or self._is_slow) and self.now() > self.started + _SLOW_START:
            self._is_slow = True
            self._host.notify(f"still waiting: {self.waiting_reason()}")

    def _note_exit(self, container: WatchedContainer) -> None:
        """Show an unexpected exit, and record it as a restart. Raises ``NotTested`` if no failure preceded it."""
        with self._reporting_errors():
            state = container.final_state()
        code = state.exit_code
        cause = "ran out of memory and " if state.is_out_of_memory else ""
        event = f"the test container {cause}exited with code {code}"
        shown = "".join(f"\n  {line}" for line in container.last_lines())
        if self._has_seen_failure and self._plan.options.is_brief:  # each experiment may repeat the crash
            self._host.notify(f"{event}; its output is in {self._host.output}")
        else:
            self._host.notify(f"{event}{'; its last output:' if shown else ', without output'}{shown}")
        is_from_outside = code in _FROM_OUTSIDE and not state.is_out_of_memory
        self._restart = Restart(self._service.name, "unknown" if is_from_outside else "exit", code)
        if not self._has_seen_failure:
            raise NotTested(f"{event} before the test began; check its output")
        is_worker = not self._plan.endpoint.port
        if is_worker and code == 0 and self._service.definition.restarts_only_on_failure:
            self.warnings.append(
                f"Warning: {self._service.name} exited with code 0, so its restart policy on-failure leaves it down. "
                "Use `restart: unless-stopped` instead."
            )

    @contextmanager
    def _reporting_errors(self) -> Iterator[None]:
        try:
            yield
        except DockerError as error:
            self._host.notify(str(error))
            raise NotTested("Docker could not run the test container; see its error in the terminal") from None


class Containers:
    """Implements ``Replicas``. Call ``close`` to remove everything that it has created."""

    def __init__(self, planned: ComposePlan, docker: Docker, host: Host, progress: Progress) -> None:
        self._planned = planned
        self._host = host
        self._progress = progress
        self._sandbox = Sandbox(docker)
        self._current: RunningContainer | None = None

    def start(self, setup: Setup, waiting: Waiting = wait_silently) -> RunningContainer:
        if self._current:
            self._current.remove()
        self._current = RunningContainer(self._planned, setup, self._sandbox, self._host, self._progress)
        self._current.waiting = waiting
        self._current.launch()
        return self._current

    def patch(self, fixes: Sequence[Fix]) -> None:
        """Return None, because fixes are changes to a Kubernetes manifest."""

    def close(self) -> None:
        """Remove the containers, and the temporary networks and volumes."""
        if self._current:
            self._current.remove()
        if not self._sandbox.close():
            documents = Documents(self._planned.service, self._sandbox.name)
            self._host.notify(
                "the test's containers may be left; to remove them, run "
                f"`docker rm --force --volumes {documents.container_name} {documents.sidecar_name}`"
            )
