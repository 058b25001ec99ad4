"""Name the mistakes in a local set-up that would otherwise show only as a long wait. Durations are in seconds."""

import socket
from collections.abc import Sequence
from concurrent.futures import wait
from contextlib import suppress
from ipaddress import ip_address

from simian_army.core.util.text import join_first, printable
from simian_army.core.util.threads import in_background
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.planning.plan import UNKNOWN_PORT
from simian_army.features.resilience.replica import NotTested
from simian_army.features.resilience.replicas.local.addresses import Address
from simian_army.features.resilience.replicas.local.sockets import IPV4, Sockets

PATIENCE = 8.0
"""How long a symptom must last. A service may need a moment to warm up, and the user should know within 15 s."""

UNIX_PATIENCE = 45.0
"""How long to wait for a TCP port next to a Unix socket. Some servers open a control socket before they load."""

_CONNECT_LIMIT = 5.0
"""This allows for two lost SYN packets."""


def is_reachable(dependency: Address) -> bool:
    """Return whether a dependency accepts a connection."""
    attempt = in_background(lambda: socket.create_connection(_unbracketed(dependency), _CONNECT_LIMIT).close())
    # The socket's timeout does not cover the name lookup, and applies to each address.
    return bool(wait([attempt], 2 * _CONNECT_LIMIT).done) and not attempt.exception()


def peers_of(dependency: Address) -> set[Peer]:
    """Return how direct connections to a dependency would appear in ``Sockets.peers``."""
    lookup = in_background(lambda: socket.getaddrinfo(*_unbracketed(dependency), type=socket.SOCK_STREAM))
    with suppress(OSError, UnicodeError):
        addresses = {str(each[4][0]) for each in lookup.result(_CONNECT_LIMIT)}
        return {Peer(IPV4 if ip_address(each).is_loopback else each, dependency.port) for each in addresses}
    return set()


def describe_stopped(label: str) -> str:
    """Return the problem with a dependency that is not reachable."""
    return f"{label} does not accept connections; start it, or correct its address"


def describe_bypass(label: str) -> str:
    """Return the problem with a dependency to which the service connects without the proxy."""
    return (
        f"the process bypasses the proxy and connects to {label} directly, so no failure would reach it. Its client "
        "may discover the servers, as for a MongoDB replica set (add directConnection=true to the URL), or take the "
        "address from elsewhere, such as a .env file that is loaded with override"
    )


def only_port(sockets: Sockets) -> int:
    """Return the one port on which the service listens, or ``UNKNOWN_PORT`` if it has none yet.

    Raises:
        NotTested: there are several.
    """
    ports = sockets.ports
    if len(ports) > 1:
        raise NotTested(f"the process listens on {_describe_ports(ports)}; choose one, as in --port {ports[0]}")
    return ports[0] if ports else UNKNOWN_PORT


def why_not_listening(port: int, sockets: Sockets) -> str:
    """Return why the service's port does not accept connections, with what the service listens on instead."""
    if sockets.on_port(port) and not sockets.loopbacks(port):
        return f"the process listens only on {sockets.on_port(port)[0].address}; make it listen on localhost"
    if others := [each for each in sockets.ports if each != port]:
        return f"the process listens on {_describe_ports(others)}, but not on {port}; try --port {others[0]}"
    if sockets.unix_paths:
        noun = "socket" if len(sockets.unix_paths) == 1 else "sockets"  # Gunicorn also has one for its control client
        return (
            f"the process listens only on the Unix {noun} {printable(join_first(sockets.unix_paths, 3))}, but the test "
            "needs a TCP port; make it listen on localhost, as with Gunicorn's --bind '127.0.0.1:{port}'"
        )
    return "the process has not opened a TCP port" if port == UNKNOWN_PORT else f"nothing listens on port {port}"


def _describe_ports(ports: Sequence[int]) -> str:
    return f"port {ports[0]}" if len(ports) == 1 else f"ports {join_first([str(each) for each in ports], 5)}"


def _unbracketed(address: Address) -> tuple[str, int]:
    return address.host.strip("[]"), address.port
