"""Block connections to other machines during tests."""

import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from ipaddress import ip_address
from typing import Any

import pytest


@contextmanager
def only_loopback() -> Iterator[None]:
    """Let the sockets of this process connect to loopback and to socket files only."""
    with pytest.MonkeyPatch.context() as patch:
        for name in ("connect", "connect_ex"):
            patch.setattr(socket.socket, name, _guarded(getattr(socket.socket, name)))
        yield


@cache
def is_local(host: str) -> bool:
    """Return whether a host is this machine."""
    try:
        return host == "localhost" or ip_address(host).is_loopback
    except ValueError:
        return False


def _guarded(real: Callable[[socket.socket, Any], Any]) -> Callable[[socket.socket, Any], Any]:
    def connect(self: socket.socket, address: Any) -> Any:
        if self.family != socket.AF_UNIX and not is_local(str(address[0])):
            raise PermissionError(f"a test tried to leave the machine: {address}")
        return real(self, address)

    return connect
