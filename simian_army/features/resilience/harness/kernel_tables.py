"""Read the connections of the pod's network namespace from the kernel."""

from __future__ import annotations  # noqa: TID251

import contextlib
import functools
import ipaddress
import socket
import struct
from collections.abc import Callable, Container, Iterator, Sequence
from typing import NamedTuple

from simian_army.features.resilience.harness.messages import ACCEPTED, BUSY_WINDOW, IN_BACKLOG

ESTABLISHED = 1
LISTENING = 10

_RESOLVED = "0x2"
"""The flags of an ARP entry whose host has replied."""

_LONGEST_ACK_DELAY = 0.5
"""The limit in RFC 9293. A later acknowledgement belongs to a keepalive probe."""

# From linux/netlink.h, linux/inet_diag.h and linux/tcp.h; see sock_diag(7).
_AF_NETLINK = 16
_NETLINK_SOCK_DIAG = 4
_NLMSG_DONE = 3
_SOCK_DIAG_BY_FAMILY = 20
_SINGLE_REQUEST = 0x1
_DUMP_REQUEST = 0x301
_NO_COOKIE = b"\xff" * 8
_INET_DIAG_INFO = 2
_NLMSGHDR = struct.Struct("=IH10x")
_RTATTR = struct.Struct("=HH")
_REQUEST = struct.Struct("=IHH8xBBBxI48s")
_SOCKET_ID = struct.Struct("!HH16s16s4x8s")
_STATE_AND_INODE = struct.Struct("=xB66xI")
_INET_DIAG_MSG = struct.Struct("!xB2xHH16s16s32x")
_TCP_INFO = struct.Struct("=44xI4xII68xQ")


class Socket(NamedTuple):
    """A TCP socket, with packed addresses."""

    state: int
    own_port: int
    peer_port: int
    own_address: bytes
    peer_address: bytes


class Activity(NamedTuple):
    """How many seconds ago a socket last sent data, received data and received an acknowledgement."""

    since_sent: float
    since_received: float
    since_acknowledged: float
    bytes_received: int = 0

    @property
    def awaits_reply(self) -> bool:
        """True if the last data was outgoing."""
        if self.since_sent != self.since_received:
            return self.since_sent < self.since_received
        # The kernel's clock ticks only every few milliseconds. A reply would have carried the acknowledgement with it.
        return 0 < self.since_sent - self.since_acknowledged <= _LONGEST_ACK_DELAY


def read_activity() -> dict[Socket, Activity]:
    """Return the listening and established sockets. This needs no privileges.

    Raises:
        OSError, LookupError, struct.error: the kernel does not support the query.
    """
    sockets = {}
    for family, size in ((socket.AF_INET, 4), (socket.AF_INET6, 16)):
        for message in _query(_DUMP_REQUEST, family):
            state, own_port, peer_port, own, peer = _INET_DIAG_MSG.unpack_from(message)
            attributes = dict(_records(message[_INET_DIAG_MSG.size :], _RTATTR))
            sent, received, acknowledged, count = _TCP_INFO.unpack_from(attributes[_INET_DIAG_INFO])
            activity = Activity(sent / 1000, received / 1000, acknowledged / 1000, count)
            sockets[Socket(state, own_port, peer_port, own[:size], peer[:size])] = activity
    return sockets


def read_server_end(client: tuple[str, int], server: tuple[str, int]) -> str:
    """Return whether a connection within this network namespace is ``ACCEPTED`` or ``IN_BACKLOG``; empty if unknown.

    The server's socket gets an inode only from accept(). This needs Linux, but no privileges.
    """
    with contextlib.suppress(OSError, ValueError, struct.error):
        family = socket.AF_INET6 if ":" in server[0] else socket.AF_INET
        addresses = (ipaddress.ip_address(host).packed for host in (server[0], client[0]))
        identity = _SOCKET_ID.pack(server[1], client[1], *addresses, _NO_COOKIE)
        for message in _query(_SINGLE_REQUEST, family, identity):
            state, inode = _STATE_AND_INODE.unpack_from(message)
            if state != ESTABLISHED:  # the kernel returns the listener if the connection is gone
                return ""
            return ACCEPTED if inode else IN_BACKLOG
    return ""


class KernelTables:
    """Reads the kernel's tables, which cover the whole network namespace. Whatever cannot be read is left out.

    - ``served``: the ports on which the pod has ever listened, since a closed connection outlasts its listener.
    - ``own_ports``: the local ports of the sidecar's own connections, which are left out.
    """

    def __init__(
        self,
        folder: str = "/proc/net",
        served: Sequence[int] = (),
        activity: Callable[[], dict[Socket, Activity]] = read_activity,
    ) -> None:
        self.folder = folder
        self.served = set(served)
        self.own_ports: Container[int] = ()
        self._read_activity = activity
        self._awaiting: dict[Socket, int] = {}

    @functools.cached_property
    def sees_closed(self) -> bool:
        """True if the tables list a connection that has just been closed. Those of gVisor do not."""
        with contextlib.suppress(OSError):
            with socket.create_server(("127.0.0.1", 0)) as server:
                server.settimeout(1)
                address = server.getsockname()
                socket.create_connection(address, 1).close()
                server.accept()[0].close()
            return any(each.peer_port == address[1] for each in self._sockets("tcp"))
        return False

    def refusals(self) -> int:
        """Return how many connection attempts have failed, or -1."""
        with contextlib.suppress(ValueError):
            names, values = (row for row in self._rows("snmp") if row[0] == "Tcp:")
            return int(values[names.index("AttemptFails")])
        return -1

    def peers(self) -> dict[tuple[str, int], bool]:
        """Return whether a connection is open to each server outside the pod. This takes about 20 ms.

        The kernel also lists attempts to connect, and for a minute the connections that the pod has closed.
        """
        peers: dict[tuple[str, int], bool] = {}
        for each in self._outgoing([*self._sockets("tcp"), *self._sockets("tcp6")]):
            peer = str(_address(each.peer_address)), each.peer_port
            peers[peer] = peers.get(peer, False) or each.state == ESTABLISHED
        return peers

    def neighbours(self) -> set[str]:
        """Return the addresses on the namespace's own networks with which it has exchanged packets. This is quick."""
        return {address for address, _, flags, *_ in self._rows("arp") if flags == _RESOLVED}

    def is_busy(self) -> bool:
        """Return whether a connection to a server outside the pod awaits a reply, or has carried data recently.

        If the kernel does not report that, every open connection counts.
        """
        try:
            sockets = self._read_activity()
        except (OSError, LookupError, struct.error):
            return any(self.peers().values())
        outgoing = {each: sockets[each] for each in self._outgoing(list(sockets))}
        # A wait is remembered until data arrives, because a keepalive probe overwrites the acknowledgement's time.
        self._awaiting = {
            each: activity.bytes_received
            for each, activity in outgoing.items()
            if activity.awaits_reply or self._awaiting.get(each) == activity.bytes_received
        }
        return bool(self._awaiting) or any(each.since_received < BUSY_WINDOW for each in outgoing.values())

    def _outgoing(self, sockets: Sequence[Socket]) -> Iterator[Socket]:
        """Yield the application's connections to servers outside the pod."""
        self.served |= {each.own_port for each in sockets if each.state == LISTENING}
        for each in sockets:
            if not each.peer_port or each.own_port in self.served or each.own_port in self.own_ports:
                continue
            if each.peer_address != each.own_address and not _address(each.peer_address).is_loopback:
                yield each

    def _sockets(self, table: str) -> Iterator[Socket]:
        for number, local, remote, state, *_ in self._rows(table):
            if number != "sl":  # the heading
                own, own_port = local.split(":")
                peer, peer_port = remote.split(":")
                yield Socket(int(state, 16), int(own_port, 16), int(peer_port, 16), _pack(own), _pack(peer))

    def _rows(self, name: str) -> Iterator[list[str]]:
        with contextlib.suppress(OSError), open(f"{self.folder}/{name}", encoding="ascii") as file:  # noqa: PTH123
            yield from (line.split() for line in file)


@functools.lru_cache  # thousands of closed connections share a few addresses
def _pack(digits: str) -> bytes:
    """Parse an address that is printed as 32-bit words in the machine's byte order."""
    words = [int(digits[start : start + 8], 16) for start in range(0, len(digits), 8)]
    return struct.pack(f"={len(words)}I", *words)


def _address(packed: bytes) -> ipaddress.IPv4Address | ipaddress.IPv6Address:
    address = ipaddress.ip_address(packed)
    return getattr(address, "ipv4_mapped", None) or address


def _query(flags: int, family: int, identity: bytes = b"") -> Iterator[bytes]:
    """Yield a sock_diag message for each listening or established TCP socket, or for the one with this identity."""
    states = 1 << ESTABLISHED | 1 << LISTENING
    extensions = 1 << (_INET_DIAG_INFO - 1)
    header = _REQUEST.size, _SOCK_DIAG_BY_FAMILY, flags
    with socket.socket(_AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
        kernel.settimeout(1)
        kernel.send(_REQUEST.pack(*header, family, socket.IPPROTO_TCP, extensions, states, identity))
        while True:
            for kind, payload in _records(kernel.recv(65_536), _NLMSGHDR):
                if kind == _NLMSG_DONE and not any(payload):  # the payload is an error number
                    return
                if kind != _SOCK_DIAG_BY_FAMILY:
                    raise OSError("the kernel rejected the sock_diag query")
                yield payload


def _records(data: bytes, header: struct.Struct) -> Iterator[tuple[int, bytes]]:
    """Yield the type and payload of each netlink message or attribute. They are aligned to four bytes."""
    start = 0
    while start < len(data):
        length, kind = header.unpack_from(data, start)
        yield kind, data[start + header.size : start + length]
        start += (max(length, header.size) + 3) // 4 * 4
