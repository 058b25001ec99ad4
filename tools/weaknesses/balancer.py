"""A real load balancer on loopback: HAProxy in front of one HTTP backend."""

import os
import signal
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path

from tools.cluster.process import Part, free_port
from tools.cluster.waiting import until
from tools.weaknesses.framework_images import HAPROXY

_CONFIGURATION = """
global
    maxconn 1000
    nbthread 1
    log stdout format raw local0

# The timeouts are from Debian's haproxy.cfg.
listen prices
    bind 127.0.0.1:{port}
    mode http
    log global
    option httplog
    timeout connect 5s
    timeout client 50s
    timeout server 50s
    {action}
"""
_SERVE_PRICES = "http-request return status 200 content-type application/json string [3]"


class Balancer:
    """A running balancer, which can be stopped and frozen like ``Postgres``. Its backend is a second HAProxy."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._backend_port = free_port()
        self._backend = self._run(self._backend_port, _SERVE_PRICES)
        self.port = free_port()
        self.start()

    def start(self) -> None:
        """Start the balancer, and wait until it serves requests."""
        self._part = self._run(self.port, f"server prices 127.0.0.1:{self._backend_port} check")

    def stop(self) -> None:
        """Stop the balancer itself, so that connections are refused."""
        self._part.stop()

    def freeze(self) -> None:
        """Freeze the balancer: connections stay open, but get no response."""
        os.kill(self._part.pid, signal.SIGSTOP)

    def thaw(self) -> None:
        """Resume a frozen balancer."""
        os.kill(self._part.pid, signal.SIGCONT)

    @contextmanager
    def without_backend(self) -> Iterator[None]:
        """Kill the backend. The block ends when the balancer's health check has found a restarted one."""
        self._backend.kill()
        try:
            yield
        finally:
            self._backend = self._run(self._backend_port, _SERVE_PRICES)
            until("HAProxy to find its backend", lambda: _serves(self.port), every=0.5)

    def count_calls(self) -> int:
        """Return how many requests for /prices the balancer has logged."""
        return self._part.log.read_text().count('"GET /prices ')

    def close(self) -> None:
        """Kill the balancer and its backend."""
        self._part.kill()
        self._backend.kill()

    def _run(self, port: int, action: str) -> Part:
        file = self._folder / f"haproxy-{port}.cfg"
        file.write_text(_CONFIGURATION.format(port=port, action=action))
        part = Part([str(HAPROXY), "-db", "-f", str(file)], file.with_suffix(".log"))
        until("HAProxy to serve requests", lambda: part.code is not None or _serves(port))
        part.check()
        return part


def _serves(port: int) -> bool:
    with suppress(OSError), closing(HTTPConnection("127.0.0.1", port, timeout=5)) as connection:
        connection.request("GET", "/")
        return connection.getresponse().status == HTTPStatus.OK
    return False
