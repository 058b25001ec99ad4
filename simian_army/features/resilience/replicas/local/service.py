"""The service under test, as the command line describes it."""

import signal
from collections.abc import Mapping
from pathlib import PurePath

from simian_army.core.model.resilience.routes import HttpRequest
from simian_army.core.util.values import Value
from simian_army.features.resilience.harness.prober import Probe
from simian_army.features.resilience.replicas.local.addresses import Command


class LocalService(Value):
    """A command that serves ``requests`` on a loopback ``port``. ``grace`` is the seconds that it gets to shut down.

    The port is 0 for a worker, and ``UNKNOWN_PORT`` if the user has not given it.
    """

    command: Command
    port: int
    requests: tuple[HttpRequest, ...] = ()
    headers: Mapping[str, str] = {}
    liveness: Probe | None = None
    readiness: Probe | None = None
    stop_signal: signal.Signals = signal.SIGTERM
    grace: int = 30

    @property
    def is_worker(self) -> bool:
        """True if the service gets jobs instead of requests."""
        return not self.port

    @property
    def name(self) -> str:
        """The name of the program. Its arguments may contain credentials."""
        return PurePath(self.command.words[0]).name
