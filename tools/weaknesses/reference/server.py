"""Make the real server behind a dependency fail: stop it, freeze it, cut it off, or fail over to a standby."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Protocol

from tools.cluster.waiting import until
from tools.weaknesses.reference.client import CONNECT, Connection, End
from tools.weaknesses.reference.machine import Machine
from tools.weaknesses.reference.pods import Pod
from tools.weaknesses.services import SERVERS, START_POSTGRES, STOP_POSTGRES, Dependency
from tools.weaknesses.testbed import Testbed

STANDBY = "standby"
PAUSE = 0.6
"""A freeze of this many seconds makes requests slow, but stays below the shortest timeout of a service, 1 s."""
_ALLOW_REPLICATION = 'echo "host replication all all trust" >> "$PGDATA/pg_hba.conf" && pg_ctl reload'
_POSTGRES_STANDBY = replace(
    SERVERS["postgres"],
    command=(
        "sh",
        "-c",
        'pg_basebackup --host=postgres --pgdata="$PGDATA" --checkpoint=fast --no-sync && exec postgres',
    ),
    container={"startupProbe": {"exec": {"command": ["psql", "--list"]}, "periodSeconds": 2, "failureThreshold": 150}},
)


class FailingServer(Protocol):
    """A server that can really fail, wherever it runs. ``RealServer`` documents the methods."""

    is_optional: bool

    def received_segments(self) -> int: ...
    def open_connections(self) -> int: ...
    def stopped(self) -> AbstractContextManager[None]: ...
    def frozen(self) -> AbstractContextManager[None]: ...
    def cut_off(self) -> AbstractContextManager[None]: ...
    def with_standby(self) -> AbstractContextManager[None]: ...
    def failed_over(self) -> AbstractContextManager[None]: ...


class RealServer:
    """The server of a dependency, in a namespace that no other observation uses. Each failure is a ``with`` block."""

    def __init__(self, machine: Machine, testbed: Testbed, dependency: Dependency) -> None:
        self._machine = machine
        self._testbed = testbed
        self._name = dependency.server
        self._admin = machine.node.admin
        self._service = f"{testbed.objects}/services/{dependency.host}"
        self.is_optional = dependency.optional
        # Otherwise a frozen server would fail its readiness probe, and the Service would turn the hang into a refusal.
        spec = self._admin.patch(self._service, {"spec": {"publishNotReadyAddresses": True}})["spec"]
        self._target = machine.target(spec["clusterIP"], spec["ports"][0]["port"])

    def received_segments(self) -> int:
        """Return the number of TCP segments that its pod has received."""
        return self._tcp_counter("InSegs")

    def open_connections(self) -> int:
        """Return the number of established TCP connections in its pod."""
        return self._tcp_counter("CurrEstab")

    @contextmanager
    def stopped(self) -> Iterator[None]:
        """Shut the server down. The block ends when a restarted one accepts connections."""
        try:
            if self._name == "postgres":  # its pod holds its data
                self._testbed.exec(self._name, *STOP_POSTGRES)
            else:
                # The endpoint goes first, because a connection to a pod that has just vanished would hang.
                pod = self._pod(self._name)
                self._select("nothing")
                self._wait_until("refused")
                self._scale(0)
                until(f"{pod.name} to exit", lambda: pod.exits or pod.is_gone)
            yield
        finally:
            if self._name == "postgres":
                self._testbed.exec(self._name, *START_POSTGRES)
            else:
                self._scale(1)
                self._pod(self._name)
                self._select(self._name)
            self._wait_until("answered")

    def frozen(self) -> AbstractContextManager[None]:
        """Freeze its processes. Its kernel still accepts connections and acknowledges packets."""
        return self._machine.frozen(self._pod(self._name).container)

    @contextmanager
    def cut_off(self) -> Iterator[None]:
        """Drop all packets between it and other pods, as if its node had died."""
        script = "for side in -d -s; do iptables --wait -t mangle $0 FORWARD $side $1 -j DROP || exit; done"
        address = self._pod(self._name).address
        self._machine.node.run("sh", "-c", script, "-I", address)
        try:
            yield
        finally:
            self._machine.node.run("sh", "-c", script, "-D", address)

    @contextmanager
    def with_standby(self) -> Iterator[None]:
        """Run a second server with a copy of the data."""
        self._machine.wait_for_capacity()
        if self._name == "postgres":
            self._testbed.exec(self._name, "sh", "-c", _ALLOW_REPLICATION)
        try:
            self._testbed.deploy(STANDBY, _POSTGRES_STANDBY if self._name == "postgres" else SERVERS[self._name])
            yield
        finally:
            self._testbed.remove(STANDBY)

    @contextmanager
    def failed_over(self) -> Iterator[None]:
        """Point the Service at the standby, and cut off the old server. Use it inside ``with_standby``."""
        try:
            self._switch_to(STANDBY)
            with self.cut_off():
                yield
        finally:
            self._switch_to(self._name)

    def _tcp_counter(self, name: str) -> int:
        pid = (self._machine.cgroup("pids", self._pod(self._name).container) / "cgroup.procs").read_text().split()[0]
        lines = Path("/proc", pid, "net/snmp").read_text().splitlines()
        names, values = (line.split() for line in lines if line.startswith("Tcp:"))
        return int(values[names.index(name)])

    def _switch_to(self, app: str) -> None:
        self._select(app)
        service = f"{self._testbed.namespace}/{self._service.rpartition('/')[2]}"
        rule = f"{service} -> {self._pod(app).address}:"  # kube-proxy's comment on the rule for an endpoint
        until("kube-proxy's rules", lambda: rule in self._machine.node.run("iptables-save", "-t", "nat"), every=1)

    def _pod(self, app: str) -> Pod:
        def ready() -> list[Pod]:
            return [pod for pod in self._machine.pods.running(self._testbed.namespace, app) if pod.readiness]

        return until(f"a pod of {app}", ready, 180)[-1]

    def _select(self, app: str) -> None:
        self._admin.patch(self._service, {"spec": {"selector": {"app": app}}})

    def _scale(self, replicas: int) -> None:
        self._admin.patch(f"{self._testbed.deployments}/{self._name}", {"spec": {"replicas": replicas}})

    def _wait_until(self, end: End) -> None:
        until(f"a connection to be {end}", lambda: Connection(self._target).get(CONNECT, 2).end == end, every=0.3)
