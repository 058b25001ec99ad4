"""Watch the sockets and responses of a healthy process, and point out what is wrong with its set-up."""

import math
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress

import psutil
from msgspec import Struct

from simian_army.core.util.errors import UsageError
from simian_army.core.util.values import replace
from simian_army.features.resilience.harness.messages import CONNECT, Request
from simian_army.features.resilience.harness.prober import Prober
from simian_army.features.resilience.observations.traffic import finished, usual_error
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.planning.plan import UNKNOWN_PORT
from simian_army.features.resilience.replica import NotTested
from simian_army.features.resilience.replicas.local.launchers import DOCKER_WARNING, describe_override, is_docker
from simian_army.features.resilience.replicas.local.mistakes import (
    PATIENCE,
    UNIX_PATIENCE,
    describe_bypass,
    why_not_listening,
)
from simian_army.features.resilience.replicas.local.ports import Listeners, describe_conflict
from simian_army.features.resilience.replicas.local.process import Process
from simian_army.features.resilience.replicas.local.sockets import Sockets, sockets_of, unix_paths_of

# The seconds between snapshots, which double. One takes 30 ms per process on a machine with 8,000 sockets.
_SHORTEST_GAP = 1.0
_LONGEST_GAP = 8.0


class Watcher(Struct):
    """Examines one process until a failure is simulated. Times are Unix times.

    - ``warn``: shows a hint, unless the run has already shown it.
    - ``stopped``: the problem with a named dependency that was not reachable at the start, if any.
    - ``proxied``, ``direct_peers``: the label of the dependency under test, and its addresses without the proxy.
    - ``proxy_port``, ``proxy_variables``: the proxy's port, and the names of the variables that pass it to the command.
    - ``foreign``: what was listening before the process started, if its port has to be detected.
    - ``is_first``: True for a run's first replica.
    - ``sockets``: the latest snapshot. ``contacted``: the servers in all snapshots.
    """

    warn: Callable[[str], None]
    stopped: str = ""
    proxied: str = ""
    direct_peers: Collection[Peer] = ()
    proxy_port: int = 0
    proxy_variables: Collection[str] = ()
    foreign: Listeners = {}
    is_first: bool = False
    sockets: Sockets = Sockets()
    contacted: set[Peer] = set()
    _override: str = ""
    _listening_since: float = math.inf
    _has_shown_output: bool = False
    _was_ready: bool = False
    _next_look: float = 0.0
    _gap: float = _SHORTEST_GAP

    def look(self, process: Process, prober: Prober, now: float) -> None:
        """Take a snapshot of the process tree, if one is due. Most changes come soon after the start or readiness."""
        if prober.first_ready and not self._was_ready:
            self._was_ready = True
            self._gap = _SHORTEST_GAP
        elif now < self._next_look and prober.port != UNKNOWN_PORT:
            return
        self._next_look = now + self._gap
        self._gap = min(2 * self._gap, _LONGEST_GAP)
        members = process.tree.members()
        self.sockets = sockets_of(members)
        if prober.port and not self.sockets.listening:
            self.sockets = replace(self.sockets, unix_paths=unix_paths_of(members))
        self.contacted |= self.sockets.peers
        if self.proxy_variables:
            self._override = describe_override(members, self.proxy_variables, self.proxy_port)
        for member in members:
            with suppress(psutil.Error):
                if is_docker(member.cmdline()):  # perhaps behind make or a script
                    self.warn(DOCKER_WARNING)

    def check_port(self, port: int) -> None:
        """Refuse a detected port that another server shares. With ``SO_REUSEPORT``, both would get requests.

        Raises:
            UsageError: the port is shared, and nothing has been tested yet.
            NotTested: the other server was started during the run, whose earlier results remain valid.
        """
        if port in self.foreign:
            problem = f"{describe_conflict(port, self.foreign)}; stop it, or give the command another port"
            raise UsageError(problem) if self.is_first else NotTested(problem)

    def check_proxy(self) -> None:
        """Raise ``NotTested`` if the process is connected to the dependency under test directly."""
        is_bypassed = self.sockets.peers.intersection(self.direct_peers)
        if is_bypassed and self._override:
            raise NotTested(f"the process connects to {self.proxied} directly, because {self._override}")
        if is_bypassed:
            raise NotTested(describe_bypass(self.proxied))
        if self._override:  # its connections may be too short to be seen, or it may use another setting
            self.warn(self._override)

    def check_start(self, prober: Prober, started: float, now: float) -> None:
        """Explain why the process is not ready. Most causes get only a hint, since it may just be slow to start.

        Raises:
            NotTested: no port was named, and the process has long been listening only on a Unix socket.
        """
        if prober.port == UNKNOWN_PORT and self.sockets.unix_paths and now > started + UNIX_PATIENCE:
            raise NotTested(f"{self.waiting_reason(prober)}. If its port opens later, name that with --port")
        if prober.is_listening:
            self._listening_since = min(self._listening_since, now)
        if now > self._listening_since + PATIENCE:
            self.warn(f"still waiting: {self.waiting_reason(prober)}; check --readiness and the service's dependencies")
        elif now > started + PATIENCE and not (prober.is_listening or self.sockets.loopbacks(prober.port)):
            self.warn(f"still waiting: {self.waiting_reason(prober)}")

    def check_responses(self, requests: Sequence[Request], process: Process, now: float) -> None:
        """Explain a route that has only failed or waited so far. Client errors are left to the baseline check.

        Raises:
            NotTested: a named dependency is not running.
        """
        working = {each.route for each in requests if 0 < each.status < 500}
        failing = [each for each in requests if each.route not in (CONNECT, *working)]
        if not failing or now < failing[0].start + PATIENCE:
            return
        errors = finished(failing)
        if self.stopped and errors:  # without an error, the route may just be slow
            raise NotTested(f"requests are failing, and {self.stopped}")
        if not self._has_shown_output:
            self._has_shown_output = True
            symptom = (
                f"the service keeps failing requests ({usual_error(errors)})"
                if errors
                else "the service has not responded"
            )
            output = describe_output(process.last_lines()) if errors else ""
            self.warn(
                f"still waiting: {symptom}; if that is unexpected, check that its dependencies are running{output}"
            )

    def waiting_reason(self, prober: Prober) -> str:
        """Return why the process is not ready."""
        if not prober.is_listening:
            return why_not_listening(prober.port, self.sockets)
        status = f" (HTTP {prober.readiness_status})" if prober.readiness_status > 0 else ""
        return f"the readiness probe is failing{status}"


def describe_output(lines: Sequence[str]) -> str:
    """Return a process's last lines, as the end of a message; empty if there are none."""
    return "\n  ".join(["; its last output:", *lines]) if lines else ""
