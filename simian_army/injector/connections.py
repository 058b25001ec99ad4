"""Close the connections that a pod abandoned while its packets were dropped.

A client that times out closes its connection, but the server never receives that. A database then holds the session's
locks until its own keepalive fails, which takes two hours by default.
"""

import socket
import struct
import threading
from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress

from simian_army.core.util.clock import Clock
from simian_army.injector.network import ESTABLISHED, TcpSocket, read_tcp_sockets, served_tcp_ports

REPLY_WITHIN = 0.5
"""Seconds for the servers to reply, which is enough for a round trip to another continent."""

_RESET_ON_CLOSE = struct.pack("ii", 1, 0)


@contextmanager
def closing_abandoned(clock: Clock, port: int = 0) -> Iterator[None]:
    """Reset each outgoing connection that was open when the block began, and that the pod has forgotten by its end.

    The pod's packets must flow again by then. If its kernel still knows a connection, retransmissions close that one.
    With a ``port``, only the connections to that port are reset.
    """
    before = [each for each in _find_outgoing(read_tcp_sockets()) if port in (0, each.remote.port)]
    try:
        yield
    finally:
        known = {(each.local, each.remote) for each in read_tcp_sockets()}
        _reset([each for each in before if (each.local, each.remote) not in known], clock)


def _find_outgoing(sockets: Collection[TcpSocket]) -> list[TcpSocket]:
    served_ports = served_tcp_ports(sockets)
    established = [each for each in sockets if each.state == ESTABLISHED]
    return [each for each in established if each.local.port not in served_ports and not each.remote.address.is_loopback]


def _reset(connections: Collection[TcpSocket], clock: Clock) -> None:
    """Connect again from each connection's old port, which needs no raw socket and therefore no further capability.

    The server acknowledges the old connection instead (RFC 5961), and our kernel responds to that with a reset.
    """
    with ExitStack() as open_sockets:
        for connection in connections:
            family = socket.AF_INET if connection.local.address.version == 4 else socket.AF_INET6
            with suppress(OSError):  # the pod may be gone, or use the port again; the other connections still matter
                handle = open_sockets.enter_context(socket.socket(family))
                handle.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
                handle.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                handle.settimeout(0)
                handle.bind((str(connection.local.address), connection.local.port))
                handle.connect_ex((str(connection.remote.address), connection.remote.port))
        if connections:
            clock.wait(threading.Event(), REPLY_WITHIN)
