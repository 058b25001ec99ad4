"""The proxy between the application and one dependency."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import ipaddress
import socket
import struct
import sys
from collections.abc import Sequence

from simian_army.resilience.harness.messages import (
    CONNECT_TIMEOUT,
    FAIL_OVER,
    FORWARD,
    HANG,
    REFUSE,
    Forward,
)

_IP_MINTTL = 21
_TimeoutError = asyncio.TimeoutError  # not the built-in TimeoutError before Python 3.11


class Proxy:
    """Forwards, refuses or stalls the application's connections to one dependency, or lets them go dead."""

    def __init__(self, forwards: Sequence[Forward]) -> None:
        self.forwards, self.mode = forwards, REFUSE
        self.calls = self.opened = self.unreachable = 0
        self.servers: list[asyncio.Server] = []
        self.connections: dict[asyncio.StreamWriter, asyncio.StreamWriter | None] = {}
        self.stalled: set[asyncio.StreamWriter] = set()
        self.upstreams: set[tuple[str, int]] = set()

    async def switch(self, mode: str) -> None:
        """Change how connections are handled, including those that are already open."""
        if mode == self.mode:
            return
        self.mode = mode
        for application, dependency in list(self.connections.items()):
            is_working = dependency and application not in self.stalled
            if not (mode == FORWARD and is_working):  # such as one that was opened after a failover
                self._break(application, dependency)
        while mode == REFUSE and self.servers:
            self.servers.pop().close()
        if mode != REFUSE and not self.servers:
            for forward in self.forwards:
                serve = functools.partial(self._serve, forward)
                self.servers.append(await asyncio.start_server(serve, forward.address, forward.port))

    def _break(self, application: asyncio.StreamWriter, dependency: asyncio.StreamWriter | None) -> None:
        self.stalled.add(application)
        if dependency:  # in every failure, so that the dependency releases this connection's locks
            dependency.transport.abort()
        if self.mode == FAIL_OVER:
            _drop_packets(application.get_extra_info("socket"))
        elif self.mode != HANG:
            _reset(application)

    async def _serve(self, forward: Forward, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.opened, self.calls = self.opened + 1, self.calls + 1
        self.connections[writer] = None
        try:
            if self.mode in (FORWARD, FAIL_OVER):
                await self._forward(forward, reader, writer)
            while self.mode != REFUSE and await reader.read(65536):
                self.calls += 1
        except OSError:
            _reset(writer)
        finally:
            del self.connections[writer]
            self.stalled.discard(writer)
            writer.close()

    async def _forward(self, forward: Forward, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            responses, dependency = await asyncio.wait_for(self._connect(forward), CONNECT_TIMEOUT)
        except (OSError, _TimeoutError) as error:
            self.unreachable += 1
            raise ConnectionError from error
        self.connections[writer] = dependency
        try:
            if writer not in self.stalled:
                await asyncio.gather(self._copy(reader, dependency, writer), self._copy(responses, writer, writer))
        finally:
            dependency.close()

    async def _copy(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter, own: asyncio.StreamWriter) -> None:
        """Copy one direction of the application's connection ``own``, until it ends or is stalled."""
        try:
            while data := await source.read(65536):
                self.calls += sink is not own
                if own in self.stalled:
                    return
                sink.write(data)
                await sink.drain()
            if own not in self.stalled:
                sink.write_eof()
        except OSError:
            if own not in self.stalled:  # the application must not see that the dependency's side is closed
                raise

    async def _connect(self, forward: Forward) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        host, port = forward.to_host, forward.to_port
        try:
            ipaddress.ip_address(host)
        except ValueError:
            found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
            host = min((str(entry[4][0]) for entry in found), key=lambda text: ipaddress.ip_address(text).version)
        if (host, port) == (forward.address, forward.port):
            raise ConnectionError("the dependency's host name resolves to the sidecar itself")
        self.upstreams.add((host, port))
        return await asyncio.open_connection(host, port)


def _reset(writer: asyncio.StreamWriter) -> None:
    """Close a connection with a TCP reset, as the host of a crashed server does."""
    with contextlib.suppress(OSError):
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    writer.transport.abort()


def _drop_packets(connection: socket.socket) -> None:
    """Make the kernel discard a connection's incoming packets without acknowledging them, as a dead host does."""
    with contextlib.suppress(OSError):
        connection.setsockopt(socket.IPPROTO_IP, _IP_MINTTL, 255)  # loopback packets have a TTL of 64


def can_drop_packets() -> bool:
    """Return whether ``_drop_packets`` has its effect here. Some sandboxes accept the option and ignore it."""
    if not sys.platform.startswith("linux"):
        return False
    with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", 0)) as server:
        with socket.create_connection(server.getsockname(), 1) as client, server.accept()[0] as accepted:
            _drop_packets(accepted)
            client.send(b"?")
            accepted.settimeout(0.05)
            try:
                accepted.recv(1)
            except socket.timeout:  # noqa: UP041 - not the built-in TimeoutError before Python 3.10
                return True
    return False
