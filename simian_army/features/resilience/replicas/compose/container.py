"""Watch and signal a started test container. Times are Unix times on the engine's clock, which the sidecar shares."""

from collections import deque
from concurrent.futures import Future
from pathlib import Path

from simian_army.core.util.text import one_line
from simian_army.core.util.threads import in_background
from simian_army.features.resilience.replicas.compose.docker import Docker, DockerError
from simian_army.features.resilience.replicas.compose.engine import State, read_state
from simian_army.features.resilience.replicas.compose.sandbox import CommandStream
from simian_army.features.resilience.replicas.compose.service import ComposeService

_LAST_LINES = 15
_LONGEST_LINE = 300
_HEALTH_LIMIT = 30.0
"""Docker's default timeout for a health check, in seconds."""


class WatchedContainer:
    """A container whose output is appended to ``log``. Its methods raise ``DockerError`` if the engine fails."""

    def __init__(self, docker: Docker, name: str, service: ComposeService, log: Path) -> None:
        self._docker = docker
        self._name = name
        self._service = service
        self._log = log
        self._lines = deque[bytes](maxlen=_LAST_LINES)
        self._health: Future[bool] | None = None
        self.started = read_state(docker, name).started_at.timestamp()
        self._output = CommandStream(docker.follow("logs", "--follow", name), self._record)
        self._waiting = CommandStream(docker.follow("wait", name), lambda _: None)

    @property
    def has_exited(self) -> bool:
        """True once the container has exited."""
        return self._waiting.has_ended

    def final_state(self) -> State:
        """Return the state after the exit."""
        state = read_state(self._docker, self._name)
        if state.status == "running":
            raise DockerError("the connection to the Docker engine was lost")
        return state

    def is_healthy(self) -> bool:
        """Return whether the health check has passed, and otherwise keep trying it in the background.

        Docker's own checks would delay every start by their interval, and add traffic to the experiments.
        """
        command = self._service.health_command
        if self._health and not self._health.done():
            return False
        if not command or (self._health and self._health.result()):
            return True
        self._health = in_background(lambda: self._docker.succeeds("exec", self._name, *command, seconds=_HEALTH_LIMIT))
        return False

    def send(self, signal: str) -> bool:
        """Send a signal to PID 1, and return whether it was delivered."""
        return self._docker.succeeds("kill", f"--signal={signal}", self._name)

    def signalled_at(self, until: float) -> float:
        """Return when the first signal was delivered, or 0 if the engine no longer has that event."""
        period = (f"--since={self.started:.3f}", f"--until={until:.3f}")
        filters = (f"--filter=container={self._name}", "--filter=event=kill")
        times = self._docker.names("events", *period, *filters, "--format={{.TimeNano}}")
        return int(times[0]) / 1e9 if times else 0.0

    def last_lines(self) -> list[str]:
        """Return the end of the output, after the exit."""
        self._output.close()
        return [one_line(line.decode(errors="replace"), _LONGEST_LINE) for line in self._lines.copy()]

    def close(self, grace: int) -> None:
        """Stop the container, which gets ``grace`` seconds to exit, and stop watching it."""
        if not self.has_exited:
            self._docker.succeeds("stop", "-t", str(grace), self._name)  # the long option was renamed in Docker 28
        self._output.close()
        self._waiting.close()

    def _record(self, line: bytes) -> None:
        self._lines.append(line)
        with self._log.open("ab") as file:
            file.write(line)
