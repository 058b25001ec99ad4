"""Enter a pod's network namespace, and read its interfaces, routes and ports."""

import errno
import fcntl
import os
import socket
import struct
import sys
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import NamedTuple

from simian_army.injector.messages import InjectorError

# The states of a TCP socket in /proc/net.
ESTABLISHED = "01"
LISTENING = "0A"

_SIOCGIFADDR = 0x8915
_LISTENING = {"tcp": LISTENING, "tcp6": LISTENING, "udp": "07", "udp6": "07"}
"""The state of a server's socket in each table of /proc/net."""


class Endpoint(NamedTuple):
    """One end of a connection."""

    address: IPv4Address | IPv6Address
    port: int


class TcpSocket(NamedTuple):
    """One of the pod's TCP sockets."""

    state: str
    local: Endpoint
    remote: Endpoint


def enter_namespace(folder: Path, address: str) -> str:
    """Move this process into the only network namespace that has this address, and return the interface's name."""
    matches = [path for path in sorted(folder.iterdir()) if _enter(path) and find_interface(address)]
    if len(matches) > 1:
        raise InjectorError(f"{len(matches)} network namespaces have the address {address}")
    if matches and _enter(matches[0]) and (interface := find_interface(address)):
        return interface
    raise InjectorError(f"no network namespace has the address {address}; check the setting injector.netns_path")


def find_interface(address: str) -> str:
    """Return the interface that has this address, other than the loopback; empty if there is none."""
    interfaces: dict[IPv4Address | IPv6Address, str] = {
        IPv6Address(int(row[0], 16)): row[-1] for row in _rows("if_inet6")
    }
    with socket.socket() as handle:
        for _, name in socket.if_nameindex():
            with suppress(OSError):  # it has no IPv4 address
                ifreq = fcntl.ioctl(handle, _SIOCGIFADDR, name.encode().ljust(40, b"\0"))
                interfaces[IPv4Address(ifreq[20:24])] = name
    name = interfaces.get(ip_address(address), "")
    return "" if name == "lo" else name


def find_gateways() -> set[str]:
    """Return the pod's gateways. With a bridge, the kubelet's probes come from there, not from the node's address."""
    ipv4 = {str(IPv4Address(int(row[2], 16).to_bytes(4, sys.byteorder))) for row in _rows("route")[1:]}
    ipv6 = {str(IPv6Address(int(row[4], 16))) for row in _rows("ipv6_route")}
    return {gateway for gateway in ipv4 | ipv6 if not ip_address(gateway).is_unspecified}


def find_listening_ports() -> set[int]:
    """Return the TCP and UDP ports on which the pod serves clients."""
    ports = set[int]()
    for table, listening in _LISTENING.items():
        for _, local, _, state, *_ in _rows(table)[1:]:
            if state == listening:
                ports.add(int(local.rpartition(":")[2], 16))
    return ports


def read_tcp_sockets() -> list[TcpSocket]:
    """Return the pod's TCP sockets, in any state."""
    rows = [*_rows("tcp")[1:], *_rows("tcp6")[1:]]
    return [TcpSocket(state, _parse_endpoint(local), _parse_endpoint(remote)) for _, local, remote, state, *_ in rows]


def served_tcp_ports(sockets: Iterable[TcpSocket]) -> set[int]:
    """Return the ports on which these sockets accept connections."""
    return {each.local.port for each in sockets if each.state == LISTENING}


def _parse_endpoint(text: str) -> Endpoint:
    """Parse an address, which the kernel prints as 32-bit words in its own byte order, and a port."""
    digits, _, port = text.partition(":")
    words = [int(digits[start : start + 8], 16) for start in range(0, len(digits), 8)]
    address = ip_address(struct.pack(f"={len(words)}I", *words))
    if isinstance(address, IPv6Address) and address.ipv4_mapped:  # the JVM reaches IPv4 servers through IPv6 sockets
        address = address.ipv4_mapped
    return Endpoint(address, int(port, 16))


def _enter(path: Path) -> bool:
    """Enter a namespace. Return False if the container runtime has just removed it, or is still creating it."""
    try:
        with path.open("rb") as file:
            os.setns(file, os.CLONE_NEWNET)
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.EINVAL):
            return False
        raise
    return True


def _rows(table: str) -> list[list[str]]:
    with suppress(FileNotFoundError):  # IPv6 may be disabled
        return [line.split() for line in Path("/proc/self/net", table).read_text().splitlines()]
    return []
