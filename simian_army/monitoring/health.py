"""Report process health through the agent's HTTP endpoints or, without an HTTP server, through a heartbeat file."""

import json
import logging
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from http import HTTPStatus
from pathlib import Path

from msgspec.structs import asdict

from simian_army.core.util.clock import Clock
from simian_army.core.util.files import replace_file
from simian_army.core.util.values import Value

MAX_HEARTBEAT_AGE = 10.0  # seconds; the scheduler has a heartbeat every second
MAX_FILE_AGE = 60.0  # seconds; longer than the timeout of every request that may delay the next write
HEALTH_FILE_INTERVAL = 2.0  # seconds; the chart's probes accept a file for 20 s


def _no_trouble() -> str:
    return ""


class Reply(Value):
    """The HTTP response to a scrape or a health check."""

    status: HTTPStatus
    content_type: str
    body: bytes


class AgentStatus(Value):
    """Callbacks that report an agent's current state to the health checks and metrics.

    Args:
        lease_left: how many more seconds this agent is guaranteed to remain the leader; 0 if it is not the leader.
        heartbeat_age: seconds since the scheduler's last heartbeat; None if no scheduler runs, as on a standby agent.
        is_halted: whether the fleet is halted.
        next_fires: the time of each monkey's next scheduled run.
        lease_trouble: why the leader is unknown; empty if it is known.
        ledger_trouble: why the ledger is unreachable; empty if it is reachable.
        is_ledger_full: whether its disk is full. The agent stays ready, so that commands can still reach it.
    """

    lease_left: Callable[[], float]
    heartbeat_age: Callable[[], float | None]
    is_halted: Callable[[], bool]
    next_fires: Callable[[], Mapping[str, datetime]]
    lease_trouble: Callable[[], str] = _no_trouble
    ledger_trouble: Callable[[], str] = _no_trouble
    is_ledger_full: Callable[[], bool] = lambda: False


def alive(agent_status: AgentStatus) -> Reply:
    """Serve the liveness probe, ``/healthz``, which fails if the process must be restarted. A standby agent passes."""
    return _reply([_check_heartbeat(agent_status)])


def ready(agent_status: AgentStatus) -> Reply:
    """Serve ``/readyz``, which passes if the process is alive, the ledger is reachable and the leader is known."""
    return _reply([_check_ledger(agent_status), _check_lease(agent_status), _check_heartbeat(agent_status)])


class HealthCheck(Value):
    """A health check's name, whether it passed, and the observed value."""

    name: str
    ok: bool
    value: str


def _reply(checks: Sequence[HealthCheck]) -> Reply:
    ok = all(check.ok for check in checks)
    body = json.dumps({"ok": ok, "checks": [asdict(check) for check in checks]}) + "\n"
    return Reply(HTTPStatus.OK if ok else HTTPStatus.SERVICE_UNAVAILABLE, "application/json", body.encode())


def _check_heartbeat(agent_status: AgentStatus) -> HealthCheck:
    age = agent_status.heartbeat_age()
    if age is None:
        return HealthCheck("heartbeat", ok=True, value="this agent is not the leader, so it does not run monkeys")
    return HealthCheck(
        "heartbeat", ok=age < MAX_HEARTBEAT_AGE, value=f"{age:.1f} s ago (limit {MAX_HEARTBEAT_AGE:g} s)"
    )


def _check_ledger(agent_status: AgentStatus) -> HealthCheck:
    trouble = agent_status.ledger_trouble()
    return HealthCheck("ledger", ok=not trouble, value=trouble or "answers")


def _check_lease(agent_status: AgentStatus) -> HealthCheck:
    seconds_left = agent_status.lease_left()
    trouble = agent_status.lease_trouble()
    if seconds_left > 0:
        return HealthCheck("lease", ok=True, value=f"leading, {seconds_left:.1f} s left")
    return HealthCheck("lease", ok=not trouble, value=trouble or "standing by")


class HeartbeatFile(Value):
    """A file with the time of the last heartbeat, for a process without health endpoints.

    The time comes from the monotonic clock, which all processes on a machine share and which is not affected by changes
    to the wall clock.
    """

    file: Path
    clock: Clock

    def __call__(self) -> None:
        """Write the current time. Errors are only logged, because a stale file fails the health check anyway."""
        try:
            replace_file(self.file, f"{self.clock.monotonic()}\n", 0o666, durable=False)
        except OSError as error:
            logging.getLogger(__name__).warning("cannot write the heartbeat file %s: %s", self.file, error)

    def trouble(self) -> str:
        """Return an error message if the heartbeat is missing, invalid or stale, or an empty string otherwise."""
        try:
            written = float(self.file.read_text())
        except OSError as error:
            return f"{self.file} cannot be read: {error.strerror or error}"
        except ValueError:
            return f"{self.file} is not a heartbeat file"
        age = self.clock.monotonic() - written
        return "" if 0 <= age < MAX_FILE_AGE else f"the last heartbeat in {self.file} is {age:.0f} s old"


class HealthFiles(Value):
    """Mirrors ``/healthz`` and ``/readyz`` in heartbeat files of those names, which exist only while the check passes.

    The chart's probes read these files, because starting ``simian health`` for every probe would use up the pod's CPU
    request, and the kubelet cannot reach a server on loopback.
    """

    folder: Path
    status: AgentStatus
    clock: Clock

    def run_once(self) -> None:
        """Run both checks, and update their files."""
        for name, check in (("healthz", alive), ("readyz", ready)):
            heartbeat = HeartbeatFile(self.folder / name, self.clock)
            if check(self.status).status is HTTPStatus.OK:
                heartbeat()
            else:
                heartbeat.file.unlink(missing_ok=True)
