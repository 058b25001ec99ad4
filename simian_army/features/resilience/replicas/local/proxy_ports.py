"""Reserve a loopback port for a dependency's proxy."""

import errno
import socket
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import cache

from simian_army.features.resilience.harness.messages import Forward
from simian_army.features.resilience.replicas.local.addresses import LOOPBACK, Address, LocalRedirect


@contextmanager
def reserve_proxy_address() -> Iterator[Address]:
    """Yield a port that is free on both loopbacks.

    On Linux it stays bound, so that no other program takes it while the proxy is refusing connections. On macOS,
    another program can take it during that time.
    """
    with ExitStack() as reserved:
        while True:  # each attempt holds its IPv4 port, so the next one gets another
            port = _bind(reserved, LOOPBACK, 0)
            try:
                for host in _loopbacks()[1:]:
                    _bind(reserved, host, port)
                break
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
        if not sys.platform.startswith("linux"):  # BSD would not let the proxy bind the port too
            reserved.close()
        yield Address(LOOPBACK, port)


def forwards_of(redirect: LocalRedirect) -> list[Forward]:
    """Return the proxy's rules. It listens on both loopbacks, because ``localhost`` may resolve to either."""
    host, port = redirect.dependency
    return [Forward(each, redirect.proxy.port, host.strip("[]"), port) for each in _loopbacks()]


@cache
def _loopbacks() -> tuple[str, ...]:
    try:
        with ExitStack() as trial:
            _bind(trial, "::1", 0)
    except OSError:  # IPv6 is disabled
        return (LOOPBACK,)
    return LOOPBACK, "::1"


def _bind(reserved: ExitStack, host: str, port: int) -> int:
    bound = reserved.enter_context(socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET))
    bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    bound.bind((host, port))
    return int(bound.getsockname()[1])
