"""Read this pod's connections from ``/proc/net``, and find those that are stalled."""

import sys
import threading
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import IPv6Address, ip_address
from pathlib import Path

from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value
from simian_army.sidecar.proxy_pod.messages import ProxiedPort

_ESTABLISHED = "01"
_CLOSED_BY_PEER = "08"
_CLOSED_WINDOW = "04"  # the zero-window probe timer
_FULL = 16384  # queued bytes at which a writer blocks; there may be far more


class Connection(Value):
    """A connection, with the port number at each end.

    - ``left``: true if the other end has closed the connection.
    - ``blocked``: true if the other end is not reading.
    - ``remote_address``: the other end's address, in the kernel's hexadecimal form.
    """

    local_port: int
    remote_port: int
    left: bool
    blocked: bool
    remote_address: str


def read_connections(folder: Path) -> list[Connection]:
    """Return this pod's open TCP connections, including those that only the peer has closed."""
    connections = []
    for name in ("tcp", "tcp6"):
        with suppress(FileNotFoundError):  # a machine without IPv6
            rows = (line.split() for line in (folder / name).read_text("ascii").splitlines()[1:])
            connections += [_connection(row) for row in rows if row[3] in (_ESTABLISHED, _CLOSED_BY_PEER)]
    return connections


def _connection(row: list[str]) -> Connection:
    """Parse a row of /proc/net/tcp, whose values are in hexadecimal.

    The columns are ``sl local_address rem_address st tx_queue:rx_queue tr:tm->when retrnsmt``.
    """
    waiting = row[4].partition(":")[0]
    timer = row[5].partition(":")[0]
    retransmitted = row[6]
    stuck = timer == _CLOSED_WINDOW or int(retransmitted, 16) > 0
    return Connection(
        local_port=_port(row[1]),
        remote_port=_port(row[2]),
        left=row[3] == _CLOSED_BY_PEER,
        blocked=stuck and int(waiting, 16) >= _FULL,
        remote_address=row[2].partition(":")[0],
    )


def _port(address: str) -> int:
    return int(address.rpartition(":")[2], 16)


def source_addresses(folder: Path, ports: Iterable[ProxiedPort]) -> set[str]:
    """Return the IP addresses that have a connection to one of these ports, except loopback addresses."""
    listened = {port.listen for port in ports}
    remotes = {
        connection.remote_address for connection in read_connections(folder) if connection.local_port in listened
    }
    addresses = set[str]()
    for remote in remotes:
        # The kernel prints an address as 32-bit words, each in the machine's byte order.
        words = [int(remote[start : start + 8], 16) for start in range(0, len(remote), 8)]
        address = ip_address(b"".join(word.to_bytes(4, sys.byteorder) for word in words))
        if isinstance(address, IPv6Address):  # toxiproxy accepts IPv4 clients on an IPv6 socket
            address = address.ipv4_mapped or address
        if not address.is_loopback:
            addresses.add(str(address))
    return addresses


def find_hanging(folder: Path, ports: Iterable[ProxiedPort], clock: Clock) -> set[str]:
    """Return the names of the proxies where removing a toxic (a network effect) now could make toxiproxy hang.

    A proxy is at risk if one of its clients has disconnected or has stopped reading. Every disconnect counts, because a
    client that finished normally looks the same as one that gave up.

    The connections are checked three times, because a single check can miss a client that reads slowly.
    """
    hanging = set[str]()
    for number in range(3):
        clock.wait(threading.Event(), 0.05 if number else 0)
        connections = [connection for connection in read_connections(folder) if connection.left or connection.blocked]
        hanging |= {port.name for port in ports for connection in connections if _hangs(port, connection)}
    return hanging


def _hangs(port: ProxiedPort, connection: Connection) -> bool:
    is_upstream = connection.remote_port == int(port.upstream.rpartition(":")[2])
    return connection.local_port == port.listen or (is_upstream and connection.blocked)


def accepted_connections(folder: Path) -> int:
    """Return how many connections this pod has accepted since it started, on any port."""
    lines = (folder / "snmp").read_text("ascii").splitlines()
    header, values = (line.split() for line in lines if line.startswith("Tcp:"))
    return int(values[header.index("PassiveOpens")])
