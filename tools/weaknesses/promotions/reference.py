"""Observe services during a real promotion. This shares no code with ``simian test``."""

import socket
from collections.abc import Mapping, Sequence
from contextlib import closing
from pathlib import Path

from msgspec import Struct

from tools.cluster.process import Part
from tools.cluster.waiting import CLOCK, pause, until
from tools.weaknesses.installation import run
from tools.weaknesses.local import in_own_network
from tools.weaknesses.promotions.catalogue import ROUTE, Service
from tools.weaknesses.promotions.servers import Server, open_server
from tools.weaknesses.reference.client import Connection, Load, Request, Target
from tools.weaknesses.workers.processes import Processes

RECONNECT = 150
"""The seconds that a service gets to recover, as in ``simian test``."""
STALE_ADDRESS = 5
"""For how many seconds the address still leads to the old primary, as a cached DNS record does."""
PROMPTLY = 5
"""A service whose writes stop failing within this many seconds of the move did not wait for a connection to expire."""
ADDRESS_PORT = 7000
"""The port at which the services reach whichever server the address leads to."""

_INTERVAL = 0.5
_BURST = 10
"""As many concurrent requests as the largest pool has connections."""
_LATE_SECONDS = 10
_TIMEOUT = 30
_FIRST_SERVICE_PORT = 8000


class Writer(Struct, frozen=True):
    """A running service, and its route that writes."""

    target: Target
    route: str


class WriteResults(Struct, frozen=True):
    """How a service's writes fared. The late ones began after its time to recover, and include a burst.

    ``last_failure`` is when the last write that failed began, in seconds after the address moved.
    """

    failures: int
    last_failure: float | None
    late_writes: int
    late_failures: int

    @property
    def is_stuck(self) -> bool:
        """True if writes still failed after the time to recover, even if only some did."""
        return self.late_failures > 0

    @property
    def leaves_promptly(self) -> bool:
        """True if the service gave up the old primary at its first error, or never used it."""
        return self.last_failure is None or self.last_failure <= PROMPTLY

    def __str__(self) -> str:
        if self.is_stuck:
            return f"stuck ({self.late_failures} of {self.late_writes} late writes failed)"
        return f"recovers after {max(self.last_failure or 0, 0):.0f} s"


def observe_promotion(
    services: Sequence[Service], folder: Path, reconnect: float = RECONNECT
) -> dict[str, WriteResults]:
    """Promote a replica of the server that all these services write to, and return their outcomes by name."""
    return in_own_network(lambda: _observe(services, folder, reconnect))


def promote(
    primary: Server, replica: Server, writers: Mapping[str, Writer], reconnect: float = RECONNECT
) -> dict[str, WriteResults]:
    """Promote the replica while these services write to the primary, and return their outcomes by name."""
    loads = {name: Load() for name in writers}
    try:
        _send_bursts(writers, loads)  # a busy service has a full pool
        for name, load in loads.items():
            load.at_a_fixed_rate(writers[name].target, writers[name].route, _INTERVAL, _TIMEOUT)
        until("writes before the promotion", lambda: all(map(_is_healthy, loads.values())))

        primary.hand_over(replica)
        pause(STALE_ADDRESS)
        point_address_at(replica.port)
        moved = CLOCK.monotonic()

        pause(reconnect + _LATE_SECONDS)
        _send_bursts(writers, loads)
    finally:
        for load in loads.values():
            load.stop()
    return {name: _summarise(_finish(load), moved, reconnect) for name, load in loads.items()}


def point_address_at(port: int) -> None:
    """Send new connections to ``ADDRESS_PORT`` to this port. Open ones stay where they are, as after a DNS change."""
    rule = f"-t nat -I OUTPUT -p tcp --dport {ADDRESS_PORT} -j REDIRECT --to-ports {port}"
    run("iptables", "--wait", *rule.split())


def wait_until_writing(name: str, writer: Writer, process: Part) -> None:
    """Wait until a service that is starting has served its route. Raise an error if its process exits."""

    def has_written() -> bool:
        return _works(Connection(writer.target).get(writer.route, _TIMEOUT))

    until(f"{name} to write", lambda: process.code is not None or has_written())
    process.check()


def _observe(services: Sequence[Service], folder: Path, reconnect: float) -> dict[str, WriteResults]:
    (kind,) = {service.server for service in services}
    with (
        open_server(kind, folder / "primary") as primary,
        open_server(kind, folder / "replica") as replica,
        closing(Processes(folder)) as processes,
    ):
        replica.replicate(primary)
        point_address_at(primary.port)
        writers = {
            service.name: _start(service, port, processes) for port, service in enumerate(services, _FIRST_SERVICE_PORT)
        }
        return promote(primary, replica, writers, reconnect)


def _start(service: Service, port: int, processes: Processes) -> Writer:
    environment = service.environment(port, ADDRESS_PORT, processes.folder)
    process = processes.start(service.name, service.install().command, environment, service.folder)
    writer = Writer(Target(socket.socket, "127.0.0.1", port), ROUTE)
    wait_until_writing(service.name, writer, process)
    return writer


def _send_bursts(writers: Mapping[str, Writer], loads: Mapping[str, Load]) -> None:
    for name, load in loads.items():
        load.burst(writers[name].target, writers[name].route, _BURST, _TIMEOUT)
        pause(_INTERVAL)  # so that the services do not compete for the cores


def _is_healthy(load: Load) -> bool:
    """Return whether the burst and as many single writes have succeeded, and none has failed."""
    finished = [request for request in load.requests() if request.end != "unanswered"]
    return len(finished) >= 2 * _BURST and all(map(_works, finished))


def _finish(load: Load) -> list[Request]:
    """Return all requests once each has ended, so that none counts as a failure only because it was still running."""

    def has_ended(request: Request) -> bool:
        return request.end != "unanswered" or request.seconds >= _TIMEOUT

    load.finish()
    until("the last writes to end", lambda: all(map(has_ended, load.requests())))
    return load.requests()


def _summarise(requests: Sequence[Request], moved: float, reconnect: float) -> WriteResults:
    failures = [request for request in requests if not _works(request)]
    late = [request for request in requests if request.began >= moved + reconnect]
    return WriteResults(
        failures=len(failures),
        last_failure=round(failures[-1].began - moved, 1) if failures else None,
        late_writes=len(late),
        late_failures=sum(not _works(request) for request in late),
    )


def _works(request: Request) -> bool:
    return request.end == "answered" and request.status in (200, 201)
