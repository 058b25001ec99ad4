"""Imitate a dead host without privileges, by making the kernel discard a socket's incoming packets."""

from __future__ import annotations  # noqa: TID251

import contextlib
import functools
import select
import socket
import sys

_MINIMUM_TTL = {socket.AF_INET: (socket.IPPROTO_IP, 21), socket.AF_INET6: (socket.IPPROTO_IPV6, 73)}
"""Linux's ``IP_MINTTL`` and ``IPV6_MINHOPCOUNT``, which Python does not name."""

_HIGHEST_TTL = 255
"""Loopback packets have a TTL of 64, so none meets this minimum."""

_SILENCE_MS = 50
"""How long a self-test waits for a packet. Loopback delivers one in microseconds."""


def drop_packets(target: socket.socket, *, enabled: bool = True) -> None:
    """Start or stop discarding the packets for a connection or a listener, without acknowledging them."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError):
            target.setsockopt(*_MINIMUM_TTL[target.family], _HIGHEST_TTL if enabled else 0)


@functools.cache
def can_silence_connection(family: socket.AddressFamily) -> bool:
    """Return whether ``drop_packets`` works on a connection. Some sandboxes accept the option and ignore it."""
    with contextlib.suppress(OSError), _listen(family) as server:
        with socket.create_connection(server.getsockname()[:2], 1) as client, server.accept()[0] as accepted:
            drop_packets(accepted)
            client.send(b"?")
            return _stays_silent(accepted, select.POLLIN)
    return False


@functools.cache
def can_silence_listener(family: socket.AddressFamily) -> bool:
    """Return whether ``drop_packets`` leaves attempts to connect unanswered."""
    with contextlib.suppress(OSError), _listen(family) as server, socket.socket(family) as client:
        drop_packets(server)
        client.settimeout(0)
        client.connect_ex(server.getsockname())
        return _stays_silent(client, select.POLLOUT)
    return False


def _listen(family: socket.AddressFamily) -> socket.socket:
    server = socket.create_server(("::1" if family == socket.AF_INET6 else "127.0.0.1", 0), family=family)
    server.settimeout(1)
    return server


def _stays_silent(target: socket.socket, event: int) -> bool:
    poller = select.poll()
    poller.register(target, event)
    return not poller.poll(_SILENCE_MS)
