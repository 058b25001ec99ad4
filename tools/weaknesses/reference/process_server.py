"""Make a real server on loopback fail. Use this only in a thread that has a network namespace of its own."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from tools.cluster.postgres import Postgres
from tools.weaknesses.balancer import Balancer
from tools.weaknesses.installation import run

PORT = 7000
"""Clients connect here. As with a Service, a NAT rule leads each new connection to the current server."""


class ProcessServer:
    """Implements ``FailingServer`` for a ``primary``. ``open_standby`` runs another server of the same kind."""

    def __init__(
        self,
        primary: Postgres | Balancer,
        open_standby: Callable[[], AbstractContextManager[Postgres | Balancer]],
        *,
        is_optional: bool,
    ) -> None:
        self.is_optional = is_optional
        self._primary = primary
        self._open_standby = open_standby
        self._standby_port = 0
        _iptables(f"-A {_redirect_to(primary.port)}")
        _iptables(f"-t mangle -A INPUT -p tcp --dport {primary.port}")  # only counts packets
        # Once the kernel forgets a dead connection, its retransmissions must not reach the standby and be reset.
        _iptables("-A INPUT -p tcp ! --syn -m conntrack --ctstate NEW -j DROP")

    def received_segments(self) -> int:
        """Return the number of TCP segments that it has received."""
        return int(_iptables("-t mangle -L INPUT 1 -nvx").split()[0])

    def open_connections(self) -> int:
        """Return the number of its established connections."""
        return len(run("ss", "-Htn", "state", "established", f"sport = :{self._primary.port}").splitlines())

    @contextmanager
    def stopped(self) -> Iterator[None]:
        """Shut the server down. The block ends when a restarted one accepts connections."""
        self._primary.stop()
        try:
            yield
        finally:
            self._primary.start()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Freeze its processes. The kernel still accepts connections and acknowledges packets."""
        self._primary.freeze()
        try:
            yield
        finally:
            self._primary.thaw()

    def cut_off(self) -> AbstractContextManager[None]:
        """Drop its packets in both directions. That happens on arrival, because a sender would notice it in OUTPUT."""
        return _with_rule(f"INPUT -p tcp -m conntrack --ctreplsrcport {self._primary.port} -j DROP")

    @contextmanager
    def with_standby(self) -> Iterator[None]:
        """Run a second server with the initial data."""
        with self._open_standby() as standby:
            self._standby_port = standby.port
            yield

    @contextmanager
    def failed_over(self) -> Iterator[None]:
        """Lead new connections to the standby, and cut off the old server. Use it inside ``with_standby``."""
        with _with_rule(_redirect_to(self._standby_port)), self.cut_off():
            yield


def _redirect_to(port: int) -> str:
    return f"OUTPUT -t nat -p tcp --dport {PORT} -j REDIRECT --to-ports {port}"


@contextmanager
def _with_rule(rule: str) -> Iterator[None]:
    _iptables(f"-I {rule}")
    try:
        yield
    finally:
        _iptables(f"-D {rule}")


def _iptables(arguments: str) -> str:
    return run("iptables", "--wait", *arguments.split())
