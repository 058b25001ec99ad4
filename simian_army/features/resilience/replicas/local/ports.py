"""Check who uses a local port, and give a free one to a command that contains ``{port}``."""

import re
import socket
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from random import Random

import psutil

from simian_army.core.util.values import replace
from simian_army.features.resilience.replicas.local.addresses import Command
from simian_army.features.resilience.replicas.local.sockets import IPV4, LOOPBACKS, sockets_of

type Listeners = Mapping[int, Sequence[int]]
"""The PIDs that listen on each port. Those of other users are missing."""

_PLACEHOLDER = re.compile(r"(?<![${])\{port\}")
"""Matches neither a shell's ``${port}``, nor the ``{{port}}`` that code-server puts in every environment."""

_ASSIGNABLE = range(20000, 30000)
"""Below the ephemeral ports, any of which an outgoing connection could take while the service is starting."""

_CONNECT_LIMIT = 2.0
"""In seconds. A loopback port responds immediately, unless its backlog is full."""


def is_in_use(port: int) -> bool:
    """Return whether any process accepts connections on a loopback port, over IPv4 or IPv6."""
    if port <= 0:  # the service has no port, or it is not known yet
        return False
    for host in LOOPBACKS:
        with suppress(OSError), socket.create_connection((host, port), _CONNECT_LIMIT):
            return True
    return False


def find_listeners() -> Listeners:
    """Return the listening ports of all addresses."""
    listeners: dict[int, list[int]] = {}
    try:
        for connection in psutil.net_connections("tcp"):
            if connection.status == psutil.CONN_LISTEN and connection.laddr:
                listeners.setdefault(connection.laddr.port, []).extend(filter(None, [connection.pid]))
    except psutil.AccessDenied:  # macOS shows the whole table only to root
        for listener in sockets_of(psutil.process_iter()).listening:
            listeners.setdefault(listener.address.port, []).append(listener.process.pid)
    return listeners


def describe_conflict(port: int, listeners: Listeners) -> str:
    """Return the problem with a port that another server had before the command was started."""
    return f"port {port} is already in use by {describe_owner(port, listeners)}"


def describe_owner(port: int, listeners: Listeners) -> str:
    """Return the name and PID of the process that listens on a port. Its arguments may contain credentials."""
    for pid in listeners.get(port, ()):
        with suppress(psutil.Error):
            owner = psutil.Process(pid)
            # A pre-forking server would replace a stopped worker.
            owner = next((each.process for each in sockets_of(reversed(owner.parents())).on_port(port)), owner)
            return f"{owner.name()} (PID {owner.pid})"
    return "a container or another user's process"


def describe_leftover(port: int) -> str:
    """Return the problem with a port that has outlived the command."""
    owner = describe_owner(port, find_listeners())
    return (
        f"port {port} still accepts connections after the command has ended, and is held by {owner}; "
        "stop that server, and test it by its own command, or with --compose if it runs in a container"
    )


def takes_port(command: Command) -> bool:
    """Return whether an argument or a variable contains ``{port}``."""
    return any(map(_PLACEHOLDER.search, (*command.words, *command.environment.values())))


def with_port(command: Command, port: int) -> Command:
    """Return the command with each ``{port}`` replaced."""
    return replace(
        command,
        words=[_PLACEHOLDER.sub(str(port), word) for word in command.words],
        environment={name: _PLACEHOLDER.sub(str(port), value) for name, value in command.environment.items()},
    )


def free_ports(random: Random) -> Iterator[int]:
    """Return distinct unused ports. The order is random, so that simultaneous runs do not compete."""
    taken = find_listeners()
    candidates = [port for port in _ASSIGNABLE if port not in taken]
    return filter(_can_bind, random.sample(candidates, len(candidates)))


def _can_bind(port: int) -> bool:
    with suppress(OSError), socket.socket() as trial:
        trial.bind((IPV4, port))
        return True
    return False
