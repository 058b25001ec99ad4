"""The proxy between the application and one dependency."""

from __future__ import annotations  # noqa: TID251

import asyncio
import functools
import ipaddress
import socket
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple

from simian_army.features.resilience.harness import clock
from simian_army.features.resilience.harness.connection import Connection, Traffic
from simian_army.features.resilience.harness.dead_host import can_silence_connection, can_silence_listener, drop_packets
from simian_army.features.resilience.harness.messages import (
    CONNECT_TIMEOUT,
    DEMOTE,
    FAIL_OVER,
    FORWARD,
    HANG,
    REFUSE,
    REJECT,
    UNREACHABLE,
    Forward,
)

if TYPE_CHECKING:  # a test pod does not have this module
    from simian_army.features.resilience.harness.databases.tap import Taps

MAX_HALF_CLOSED = 64
"""How many frozen connections stay open after the application has closed its side.

A frozen server never completes the close, and some clients wait for that. But a client that keeps retrying must not use
up our file descriptors, of which macOS allows 256.
"""

_OPEN = "open"
_CLOSED = "closed"
_SILENT = "silent"


class Behaviour(NamedTuple):
    """The effects of a mode.

    - ``old``, ``new``: how it breaks existing connections, and those accepted later. With None, they work.
    - ``listener``: whether attempts to connect are accepted, refused or left unanswered.
    - ``self_tests``: these must pass for the address family, or else the mode is unsupported.
    """

    old: Callable[[Connection], None] | None = None
    new: Callable[[Connection], None] | None = None
    listener: str = _OPEN
    self_tests: Sequence[Callable[[socket.AddressFamily], bool]] = ()


BEHAVIOURS = {
    FORWARD: Behaviour(),
    REFUSE: Behaviour(old=Connection.reset, new=Connection.reset, listener=_CLOSED),
    REJECT: Behaviour(old=Connection.reject, new=Connection.reject),
    DEMOTE: Behaviour(old=Connection.reset),  # the taps of new connections make them read-only
    HANG: Behaviour(old=Connection.freeze, new=Connection.freeze),
    FAIL_OVER: Behaviour(old=Connection.silence, self_tests=[can_silence_connection]),
    UNREACHABLE: Behaviour(
        old=Connection.silence,
        new=Connection.silence,
        listener=_SILENT,
        self_tests=[can_silence_connection, can_silence_listener],
    ),
}


def unsupported_modes(forwards: Sequence[Forward]) -> list[str]:
    """Return the modes that this kernel cannot imitate on the forwards' addresses."""
    families = {_family(forward.address) for forward in forwards}
    return [
        mode
        for mode, behaviour in BEHAVIOURS.items()
        if not all(test(family) for test in behaviour.self_tests for family in families)
    ]


class Proxy:
    """Forwards or breaks the application's connections to one dependency.

    - ``opened``, ``unreachable``: see ``Tick``.
    - ``working``, ``peak``: the connections that are being relayed, and their highest number.
    - ``own_ports``, ``failed_attempts``: the local ports of the proxy's attempts to connect, and how many have failed.
    - ``taps``: if set, they watch the traffic to a database, and carry out a demotion.
    """

    def __init__(self, forwards: Sequence[Forward]) -> None:
        self.forwards = forwards
        self.mode = REFUSE
        self.traffic = Traffic()
        self.taps: Taps | None = None
        self.opened = self.unreachable = self.failed_attempts = self.peak = 0
        self.working: dict[Connection, asyncio.Task[None]] = {}
        self.broken: list[Connection] = []
        self.own_ports: set[int] = set()
        self._delay = 0.0
        self._servers: list[asyncio.Server] = []

    @property
    def calls(self) -> int:
        """How often the application has connected or written to the dependency."""
        return self.opened + self.traffic.writes

    @property
    def database_writes(self) -> int:
        """How many statements or commands that may write the application has sent to its database."""
        return self.taps.evidence.possible_writes if self.taps else 0

    async def switch(self, mode: str) -> None:
        """Change how connections are handled. Those that the previous mode broke are reset."""
        if mode == self.mode:
            return
        self.mode = mode
        behaviour = BEHAVIOURS[mode]
        self._silence_listeners()  # first, because a client may reconnect immediately after a reset
        self.reset_broken()
        while behaviour.old and self.working:
            connection, relay = self.working.popitem()
            relay.cancel()
            behaviour.old(connection)
            self.broken.append(connection)
        if behaviour.listener == _CLOSED:
            while self._servers:
                self._servers.pop().close()
        elif not self._servers:
            for forward in self.forwards:
                accept = functools.partial(self._accept, forward)
                self._servers.append(await asyncio.start_server(accept, forward.address, forward.port))
                self._silence_listeners()

    def reset_broken(self) -> None:
        """Reset the frozen and dead connections, so that the application notices."""
        self.count_unread()
        while self.broken:
            self.broken.pop().reset()

    def set_delay(self, seconds: float) -> None:
        """Delay the dependency's replies, including those that are already waiting."""
        self._delay = seconds
        for connection in self.working:
            connection.replies.set_delay(seconds)

    def is_busy(self) -> bool:
        """Return whether a working connection is in use."""
        return any(connection.is_busy() for connection in self.working)

    def count_unread(self) -> None:
        """Bring ``calls`` up to date. Frozen connections are not read, so no event announces their data."""
        for connection in self.broken:
            connection.count_unread()

    def release_ended(self) -> None:
        """Close the oldest of the broken connections that the application has closed."""
        if len(self.broken) > MAX_HALF_CLOSED:
            ended = [connection for connection in self.broken if connection.has_ended()]
            for connection in ended[:-MAX_HALF_CLOSED]:
                connection.reset()
                self.broken.remove(connection)

    def _silence_listeners(self) -> None:
        for server in self._servers:
            for listener in server.sockets:
                drop_packets(listener, enabled=BEHAVIOURS[self.mode].listener == _SILENT)

    async def _accept(self, forward: Forward, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # A plain callback would run before the transport starts reading, when Python 3.9 ignores pause_reading().
        self.opened += 1
        connection = Connection(reader, writer, self.traffic)
        if break_connection := BEHAVIOURS[self.mode].new:
            break_connection(connection)
            self.broken.append(connection)
        else:
            if self.taps:
                connection.tap = self.taps.open(is_demoted=self.mode == DEMOTE)
            connection.replies.set_delay(self._delay)
            self.working[connection] = asyncio.create_task(self._relay(connection, forward))
            self.peak = max(self.peak, len(self.working))

    async def _relay(self, connection: Connection, forward: Forward) -> None:
        try:
            replies, dependency = await self._connect(forward)
            if connection in self.working:
                await connection.relay(replies, dependency)
            else:  # before Python 3.12, wait_for() can swallow a cancellation
                dependency.close()
        except OSError:
            if connection in self.working:
                connection.reset()
        except asyncio.CancelledError:
            if connection in self.working:  # the event loop is shutting down
                connection.reset()
            raise
        finally:
            self.working.pop(connection, None)
            if connection.tap:
                connection.tap.close()

    async def _connect(self, forward: Forward) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connect to the first of the dependency's addresses that accepts the connection."""
        for address in await _resolve(forward.to_host):
            if (address, forward.to_port) == (forward.address, forward.port):  # the proxy itself
                continue
            try:
                return await asyncio.wait_for(self._open(address, forward.to_port), CONNECT_TIMEOUT)
            except (OSError, clock.Timeout):
                self.failed_attempts += 1
        self.unreachable += 1
        raise ConnectionError

    async def _open(self, address: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        upstream = socket.socket(_family(address), socket.SOCK_STREAM, socket.IPPROTO_TCP)
        try:
            upstream.settimeout(0)
            # Only the local port identifies our socket, because a CNI such as Cilium rewrites the destination. Linux
            # prefers odd ports for bind() and even ones for connect(), so the application does not reuse ours.
            upstream.bind(("", 0))
            self.own_ports.add(upstream.getsockname()[1])
            await asyncio.get_running_loop().sock_connect(upstream, (address, port))
        except BaseException:
            upstream.close()
            raise
        return await asyncio.open_connection(sock=upstream)


async def _resolve(host: str) -> list[str]:
    """Return a host's addresses, IPv4 first, or none if the lookup fails."""
    try:
        return [str(ipaddress.ip_address(host))]
    except ValueError:
        lookup = asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
    try:
        found = await asyncio.wait_for(lookup, CONNECT_TIMEOUT)
    except (OSError, UnicodeError, clock.Timeout):
        return []
    return sorted(dict.fromkeys(str(entry[4][0]) for entry in found), key=_family)


def _family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET
