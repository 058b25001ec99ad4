"""A service that runs as a supervised local process. Its history is recorded like that of a pod without probes."""

import socket
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path

from tools.cluster.api import Obj
from tools.cluster.process import Part
from tools.cluster.waiting import CLOCK
from tools.weaknesses.jobs import repeating
from tools.weaknesses.local import is_listening
from tools.weaknesses.reference.client import Target
from tools.weaknesses.reference.machine import STARVED, UnreliableError
from tools.weaknesses.reference.pods import Pod
from tools.weaknesses.reference.replica import Replica
from tools.weaknesses.services import Service

POLL = 0.2
BACK_OFF = 10
"""The seconds before a process that has exited is restarted, as at the start of the kubelet's back-off."""


class ProcessWorkload(Replica):
    """Runs ``command`` until it is closed. The process counts as ready once it listens."""

    def __init__(self, name: str, service: Service, command: Sequence[str], log: Path) -> None:
        super().__init__(name, service, {"spec": {"containers": [{}]}})
        self._command = command
        self._log = log
        self._start()

    def target(self) -> Target:
        """Return the process as a server."""
        return Target(socket.socket, "127.0.0.1", self.service.port)

    def replace_pod(self, template: Obj | None = None) -> Pod:  # noqa: ARG002 - a process has no probes to vary
        """Kill the process, and return the history of a new one."""
        self.close()
        self._start()
        return self.pod

    def terminate(self) -> None:
        """Send SIGTERM to the process."""
        self.pod.deleted = CLOCK.monotonic()
        self._process.ask_to_stop()

    def close(self) -> None:
        """Kill the process."""
        self._closing.set()
        self._supervisor.join()

    @contextmanager
    def _undisturbed(self) -> Iterator[None]:
        beats = [CLOCK.monotonic()]
        with repeating(POLL, lambda: beats.append(CLOCK.monotonic())):
            yield
        longest = max((later - earlier for earlier, later in pairwise(beats)), default=0)
        if longest > STARVED:
            raise UnreliableError(f"the machine is overloaded: an idle thread took {longest:.1f} s to wake up")

    def _start(self) -> None:
        self.pod = Pod(self.name, "", self.name, CLOCK.monotonic())
        self._closing = threading.Event()
        self._supervisor = threading.Thread(target=self._supervise, daemon=True)
        self._supervisor.start()

    def _supervise(self) -> None:
        pod = self.pod
        while not self._closing.is_set():
            process = self._process = Part(self._command, self._log)
            while process.code is None and not self._closing.wait(POLL):
                if not pod.is_ready and is_listening(self.service.port):
                    pod.readiness.append((CLOCK.monotonic(), True))
            if process.code is not None:
                pod.exits[str(process.pid)] = CLOCK.monotonic(), process.code
            if pod.is_ready:
                pod.readiness.append((CLOCK.monotonic(), False))
            process.kill()
            self._closing.wait(BACK_OFF)
