"""Read where a group of processes listens, and which servers it is connected to."""

import socket
from collections.abc import Iterable, Sequence
from contextlib import suppress
from ipaddress import ip_address
from typing import NamedTuple

import psutil

from simian_army.core.util.values import Value
from simian_army.features.resilience.planning.discovery import Peer

IPV4 = "127.0.0.1"
IPV6 = "::1"
LOOPBACKS = (IPV4, IPV6)

# A socket on "::" usually accepts IPv4 too, which matters in containers that have no "::1".
_WILDCARDS = {"0.0.0.0": (IPV4,), "::": (IPV6, IPV4)}  # noqa: S104


class ProcessSocket(NamedTuple):
    """A TCP socket of a ``process``, with the address on which it listens or to which it is connected."""

    process: psutil.Process
    address: Peer


class Sockets(Value):
    """A snapshot of the ``listening`` sockets, and of the ``outgoing`` connections that leave the group.

    ``unix_paths`` are the paths of the group's Unix sockets. They matter only if it has no TCP port.
    """

    listening: Sequence[ProcessSocket] = ()
    outgoing: Sequence[ProcessSocket] = ()
    unix_paths: Sequence[str] = ()

    @property
    def ports(self) -> list[int]:
        """The listening ports, in ascending order."""
        return sorted({each.address.port for each in self.listening})

    @property
    def peers(self) -> set[Peer]:
        """The servers to which a connection is open. All those on this machine have the address 127.0.0.1."""
        return {each.address for each in self.outgoing}

    def on_port(self, port: int) -> list[ProcessSocket]:
        """Return the sockets that listen on a port."""
        return [each for each in self.listening if each.address.port == port]

    def loopbacks(self, port: int) -> list[str]:
        """Return the loopback addresses at which the group may be reached on a port."""
        bound = sorted({each.address.address for each in self.on_port(port)})
        return [host for each in bound for host in _WILDCARDS.get(each, (each,)) if ip_address(host).is_loopback]


def sockets_of(processes: Iterable[psutil.Process]) -> Sockets:
    """Return the processes' sockets, in the same order. Processes that we may not inspect are left out."""
    listening = []
    connected = []
    for process in processes:
        with suppress(psutil.Error, OSError):  # one by one, because macOS shows the whole table only to root
            for each in process.net_connections("tcp"):
                if each.status == psutil.CONN_LISTEN:
                    listening.append(ProcessSocket(process, _unmapped(*each.laddr)))
                elif each.status == psutil.CONN_ESTABLISHED and each.raddr:
                    connected.append((process, _unmapped(*each.laddr), _unmapped(*each.raddr)))
    own_ports = {each.address.port for each in listening}
    own_ends = {local for _, local, _ in connected}
    outgoing = []
    for process, local, remote in connected:
        is_here = remote.address == local.address or ip_address(remote.address).is_loopback
        is_internal = remote in own_ends or (is_here and remote.port in own_ports)
        if local.port not in own_ports and not is_internal:
            outgoing.append(ProcessSocket(process, Peer(IPV4, remote.port) if is_here else remote))
    return Sockets(listening, outgoing)


def unix_paths_of(processes: Iterable[psutil.Process]) -> list[str]:
    """Return the paths to which the processes have bound a stream socket, which only a server does."""
    paths = set()
    for process in processes:
        with suppress(psutil.Error, OSError):
            for connection in process.net_connections("unix"):
                if connection.laddr and connection.type == socket.SOCK_STREAM:
                    paths.add(str(connection.laddr))
    return sorted(paths)


def _unmapped(address: str, port: int) -> Peer:
    """Return an IPv4 address as such, even if it comes from a dual-stack socket, as all of Java's do."""
    return Peer(address.removeprefix("::ffff:"), port)
