"""Forward toxiproxy's connections to their upstreams.

toxiproxy dials upstream for one client at a time. If it dialled a pod that had silently disappeared, that attempt would
hang and block all other clients for minutes. So toxiproxy dials the forwarder instead, which accepts each connection
immediately and connects to the upstreams concurrently.

The forwarder runs in its own container, so that a controller failure does not disconnect any clients.
"""

import asyncio
import resource
import signal
import socket
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import cast

from simian_army.sidecar.proxy_pod.messages import (
    CLIENT_SEEN,
    FIRST_PORT,
    OWN_PROBE,
    ProxiedPort,
    ProxySpec,
    forwarded_ports,
    read_spec,
)
from simian_army.sidecar.proxy_pod.upstreams import Upstreams


def main() -> None:
    """Read the ``ProxySpec`` from the environment, and forward connections until SIGTERM is received."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    # each client needs two file descriptors, and some nodes default to 1024
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    asyncio.run(_forward_until_told(read_spec()))


async def _forward_until_told(spec: ProxySpec) -> None:
    forwarding = asyncio.create_task(forward(spec.ports, Upstreams(spec.outside)))
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, forwarding.cancel)
    with suppress(asyncio.CancelledError):
        await forwarding


async def forward(
    ports: Sequence[ProxiedPort],
    upstreams: Upstreams,
    first_port: int = FIRST_PORT,
    client_seen: Path = Path(CLIENT_SEEN),
) -> None:
    """Accept toxiproxy's connections and relay them to their upstreams. Runs forever.

    Each entry in ``ports`` gets its own listening port, as assigned by ``forwarded_ports``. The file
    ``client_seen`` is created when the first client sends data.
    """

    @cache  # only the first client costs a write
    def note_client() -> None:
        with suppress(OSError):  # a full disk must not break the connection
            client_seen.touch()

    async with asyncio.TaskGroup() as group:
        for port, forwarded in zip(ports, forwarded_ports(ports, first_port), strict=True):
            host, _, number = forwarded.upstream.rpartition(":")
            listener = socket.create_server((host, int(number)), backlog=1024)
            group.create_task(_accept(listener, port.upstream, upstreams, note_client))


async def _accept(
    listener: socket.socket, upstream: str, upstreams: Upstreams, note_client: Callable[[], None]
) -> None:
    clients = set[asyncio.Task[None]]()  # the event loop itself keeps only weak references
    listener.settimeout(0)
    with listener:
        while True:
            try:
                client, _ = await asyncio.get_running_loop().sock_accept(listener)
            except OSError:  # too many open files: the client waits in the listen backlog
                await asyncio.sleep(0.1)
            else:
                task = asyncio.create_task(_forward(client, upstream, upstreams, note_client))
                clients.add(task)
                task.add_done_callback(clients.discard)


async def _forward(client: socket.socket, upstream: str, upstreams: Upstreams, note_client: Callable[[], None]) -> None:
    try:
        server = await upstreams.connect(upstream)
    except OSError as error:
        print(error, file=sys.stderr, flush=True)
        client.close()
    else:
        await relay(client, server, note_client)


BUFFER = 65536  # bytes per read


async def relay(client: socket.socket, server: socket.socket, note_client: Callable[[], None] = lambda: None) -> None:
    """Relay data until both sides have finished or one fails, then close both connections.

    ``note_client`` is called when the first data arrives, unless it comes from a proxy pod's own probe.
    """
    loop = asyncio.get_running_loop()
    one = _Client(note_client)
    other = _Side()
    one.other = other
    other.other = one
    # concurrently, so that both exist before the first one reads
    await asyncio.gather(
        loop.connect_accepted_socket(lambda: one, client), loop.connect_accepted_socket(lambda: other, server)
    )
    try:
        await one.closed
        await other.closed
    finally:
        one.transport.close()
        other.transport.close()


class _Side(asyncio.BufferedProtocol):
    """One of a relay's two connections. It forwards everything that it receives to the ``other`` connection.

    This callback-based design uses a quarter of the CPU time that coroutines with read and write loops would.
    """

    other: _Side
    transport: asyncio.Transport
    has_sent_all = False

    _buffer = memoryview(bytearray(BUFFER))  # shared, because a single thread reads into it and empties it each time

    def __init__(self) -> None:
        self.closed = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)

    def get_buffer(self, sizehint: int) -> memoryview:
        del sizehint
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.other.transport.write(bytes(self._buffer[:nbytes]))

    def pause_writing(self) -> None:
        self.other.transport.pause_reading()

    def resume_writing(self) -> None:
        self.other.transport.resume_reading()

    def eof_received(self) -> bool:
        """Forward the EOF to the other side, and return whether to keep this connection open.

        The connection stays open if the other side has not finished sending.
        """
        self.has_sent_all = True
        self.other.transport.write_eof()
        return not self.other.has_sent_all

    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self.other.transport.close()  # after it has flushed its buffer
        if not self.closed.done():
            self.closed.set_result(None)


class _Client(_Side):
    """The client's side of a relayed connection, which recognises our own probes by their first data."""

    is_new = True

    def __init__(self, note_client: Callable[[], None]) -> None:
        super().__init__()
        self._note_client = note_client

    def buffer_updated(self, nbytes: int) -> None:
        if self.is_new:
            self.is_new = False
            first_data = bytes(self._buffer[:nbytes])
            if OWN_PROBE.encode() not in first_data:
                self._note_client()
        super().buffer_updated(nbytes)
