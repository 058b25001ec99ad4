"""The test pod's sidecar, which sends requests to the application and proxies traffic to one dependency.

This file is the container's whole program. It runs with ``python3 -c`` on a stock image, so it may use only the
standard library. Kubernetes expands variable references in a command, so the file must contain no dollar sign.

The sidecar only measures; it does not decide whether a test passed. It listens only on loopback. The current ``Step``
arrives in a pod annotation, which is mounted as a file. The sidecar prints its measurements as a ``Tick`` several times
a second.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import ipaddress
import json
import os
import signal
import socket
import ssl
import struct
import time
from collections.abc import Callable
from typing import TypedDict

TICK = 0.25  # seconds

LINGER = 1.5
"""Seconds to keep running after SIGTERM. This gives the agent time to read the log before the pod is removed."""

FORWARD, REFUSE, HANG = "forward", "refuse", "hang"
REFUSED, RESET, TIMEOUT, NOT_HTTP = "connection refused", "connection closed", "no response", "not an HTTP response"
THROTTLED = "HTTP 429"

READY_SOCKET = "\0simian-test"
"""The abstract Unix socket that the sidecar binds to signal that it is ready to forward connections.

The application's container does not start until this socket exists.
"""


class Route(TypedDict):
    """A forwarding rule, from a loopback ``address`` and ``port`` to a dependency's real host and port."""

    address: str
    port: int
    to_host: str
    to_port: int


class Spec(TypedDict):
    """The sidecar's configuration: how to send requests to the application, and which dependency ports to proxy.

    ``request`` holds the HTTP request line and headers. If it is empty, the sidecar only opens connections.
    """

    port: int
    request: str
    tls: bool
    timeout: float
    routes: list[Route]


class Step(TypedDict):
    """The sidecar's instructions for one phase of a test.

    ``mode`` sets how the sidecar handles the application's connections to its dependency.

    The sidecar sends ``rate`` requests per second, at most ``parallel`` at a time, for ``seconds`` (0 means no limit).
    """

    number: int
    mode: str
    rate: float
    parallel: int
    seconds: float


class Tick(TypedDict):
    """One periodic report from the sidecar, with its latest measurements. Times are Unix times on the node.

    - ``step``, ``step_began``: the number of the current step, and when it took effect.
    - ``requests``: the start time, end time and error of each finished request; the error is empty on success.
    - ``waiting_since``: the start time of the oldest unfinished request, or 0 if there is none.
    - ``opened``, ``open``: how many connections the application has opened to the dependency, and how many are still
      open.
    - ``unreachable``: how many times the sidecar failed to connect to the real dependency.
    """

    number: int
    time: float
    step: int
    step_began: float
    requests: list[tuple[float, float, str]]
    waiting_since: float
    opened: int
    open: int
    unreachable: int


def now() -> float:
    """Return the current time on the node. The kubelet uses the same clock for timestamps in the pod's status."""
    return round(time.time(), 3)  # noqa: TID251 - this file cannot import the project's clock


class Client:
    """Sends each request on a new connection, so that no idle connection delays a graceful shutdown."""

    def __init__(self, host: str, spec: Spec) -> None:
        self.host, self.spec, self.tls = host, spec, spec["tls"]
        self.has_responded = False
        self.finished: list[tuple[float, float, str]] = []
        self.pending: dict[asyncio.Task[None], float] = {}

    def start(self) -> None:
        """Send one request in a background task."""
        task = asyncio.ensure_future(self._measure(now()))
        self.pending[task] = now()
        task.add_done_callback(self.pending.pop)

    def cancel(self) -> None:
        """Cancel the requests in flight, and leave them out of the measurements.

        If this is called from a request's own task, that request is not cancelled.
        """
        for task in self.pending.keys() - {asyncio.current_task()}:
            task.cancel()

    async def _measure(self, start: float) -> None:
        error = await self._attempt(tls=self.tls)
        # Nothing in a manifest has to say that a port serves HTTPS, but this is how such ports respond to plain HTTP.
        if error in (RESET, NOT_HTTP, "HTTP 400") and not (self.has_responded or self.tls):
            over_tls = await self._attempt(tls=True)
            if not over_tls or over_tls.startswith("HTTP "):
                self.tls, error = True, over_tls
        self.has_responded = self.has_responded or not error
        self.finished.append((start, now(), error))
        if error == REFUSED:
            self.cancel()

    async def _attempt(self, *, tls: bool) -> str:
        try:
            return await asyncio.wait_for(self._request(tls=tls), self.spec["timeout"])
        except ConnectionRefusedError:
            return REFUSED
        except asyncio.TimeoutError:  # noqa: UP041 - a configured image may have a Python before 3.11
            return TIMEOUT
        except (OSError, EOFError):
            return RESET
        except (ValueError, asyncio.LimitOverrunError):
            return NOT_HTTP

    async def _request(self, *, tls: bool) -> str:
        request = self.spec["request"]
        name = request.partition("\r\nHost: ")[2].partition("\r\n")[0].partition(":")[0]
        context = _tls_context() if tls and request else None
        reader, writer = await asyncio.open_connection(
            self.host, self.spec["port"], ssl=context, server_hostname=name if context else None
        )
        try:
            if not request:
                return ""
            writer.write(request.encode())
            if await reader.readexactly(5) != b"HTTP/":
                return NOT_HTTP
            status_line, *lines = (await reader.readuntil(b"\r\n\r\n")).lower().split(b"\r\n")
            status = int(status_line.partition(b" ")[2][:3])
            sizes = [int(line.partition(b":")[2]) for line in lines if line.startswith(b"content-length:")]
            # Only a body of known length is read to its end: an event stream, for example, has none.
            remaining = sizes[0] if sizes and status not in (204, 304) else 0
            while remaining > 0:
                remaining -= len(await reader.readexactly(min(remaining, 65536)))
            if not sizes:
                with contextlib.suppress(asyncio.TimeoutError, OSError):
                    await asyncio.wait_for(_discard(reader), 1)
            return "" if status < 400 else f"HTTP {status}"
        finally:
            writer.close()


@functools.cache
def _tls_context() -> ssl.SSLContext:
    # The peer is this pod itself, and no certificate names a pod's IP address.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


async def _discard(reader: asyncio.StreamReader) -> None:
    while await reader.read(65536):
        pass


class Forwarder:
    """A proxy that forwards, refuses or stalls the application's connections to one dependency."""

    def __init__(self, routes: list[Route]) -> None:
        self.routes, self.mode = routes, REFUSE
        self.opened = self.unreachable = 0
        self.servers: list[asyncio.Server] = []
        self.connections: dict[asyncio.StreamWriter, asyncio.StreamWriter | None] = {}

    async def switch(self, mode: str) -> None:
        """Start forwarding, refusing or stalling connections, including those that are already open."""
        if mode == self.mode:
            return
        self.mode = mode
        for application, dependency in list(self.connections.items()):
            if dependency:  # also during a hang, so that the dependency releases this connection's locks
                dependency.transport.abort()
            if mode != HANG:
                _reset(application)
        while mode == REFUSE and self.servers:
            self.servers.pop().close()
        if mode != REFUSE and not self.servers:
            for route in self.routes:
                serve = functools.partial(self._serve, route)
                self.servers.append(await asyncio.start_server(serve, route["address"], route["port"]))

    async def _serve(self, route: Route, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.opened += 1
        self.connections[writer] = None
        try:
            if self.mode == FORWARD:
                await self._forward(route, reader, writer)
            if self.mode == HANG:
                await _discard(reader)
        except OSError:
            _reset(writer)
        finally:
            del self.connections[writer]
            writer.close()

    async def _forward(self, route: Route, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            responses, dependency = await asyncio.wait_for(_connect(route), 5)
        except (OSError, asyncio.TimeoutError) as error:  # noqa: UP041 - as above
            self.unreachable += 1
            raise ConnectionError from error
        self.connections[writer] = dependency
        try:
            if self.mode == FORWARD:
                await asyncio.gather(self._copy(reader, dependency), self._copy(responses, writer))
        finally:
            dependency.close()

    async def _copy(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        try:
            while (data := await source.read(65536)) and self.mode == FORWARD:
                sink.write(data)
                await sink.drain()
            if self.mode == FORWARD:
                sink.write_eof()
        except OSError:
            if self.mode == FORWARD:  # a hang must not show the application that the dependency's side is closed
                raise


async def _connect(route: Route) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    host, port = route["to_host"], route["to_port"]
    found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    addresses = sorted({str(entry[4][0]) for entry in found}, key=lambda text: ipaddress.ip_address(text).version)
    if (addresses[0], port) == (route["address"], route["port"]):
        raise ConnectionError("the dependency's host name resolves to the sidecar itself")
    return await asyncio.open_connection(addresses[0], port)


def _reset(writer: asyncio.StreamWriter) -> None:
    """Close a connection with a TCP reset, to simulate a crashed server."""
    with contextlib.suppress(OSError):
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    writer.transport.abort()


class Sidecar:
    """Carries out the steps of a resilience test and reports the measurements.

    ``read_step`` returns the current ``Step`` as JSON. ``emit`` receives each report (a ``Tick``) as a line of JSON.
    """

    def __init__(self, host: str, spec: Spec, read_step: Callable[[], str], emit: Callable[[str], None]) -> None:
        self.client, self.forwarder = Client(host, spec), Forwarder(spec["routes"])
        self.read_step, self.emit = read_step, emit
        self.step = Step(number=-1, mode=FORWARD, rate=0, parallel=0, seconds=0)
        self.step_began, self.stops_at = 0.0, float("inf")

    def stop(self) -> None:
        """Make ``run`` return after ``LINGER`` more seconds."""
        self.stops_at = min(self.stops_at, now() + LINGER)

    async def run(self) -> None:
        """Follow the test's steps and emit measurements until ``stop`` is called."""
        await self.forwarder.switch(FORWARD)
        sending, number = asyncio.ensure_future(self._send()), 0
        while now() < self.stops_at:
            await self._follow_step()
            number += 1
            self.emit(json.dumps(self._tick(number), separators=(",", ":")))
            await asyncio.sleep(TICK)
        sending.cancel()
        self.client.cancel()
        await self.forwarder.switch(REFUSE)

    async def _follow_step(self) -> None:
        try:
            step: Step = json.loads(self.read_step())
        except (OSError, ValueError):  # the kubelet is replacing the file
            return
        if step["number"] != self.step["number"]:
            if step["mode"] != self.step["mode"] or not step["rate"]:
                self.client.cancel()
            await self.forwarder.switch(step["mode"])
            self.step, self.step_began = step, now()

    async def _send(self) -> None:
        while True:
            step = self.step
            is_due = step["rate"] and not (step["seconds"] and now() > self.step_began + step["seconds"])
            if is_due and len(self.client.pending) < step["parallel"]:
                self.client.start()
            await asyncio.sleep(1 / step["rate"] if is_due else TICK / 2)

    def _tick(self, number: int) -> Tick:
        client, forwarder = self.client, self.forwarder
        finished, client.finished = client.finished, []
        return Tick(
            number=number,
            time=now(),
            step=self.step["number"],
            step_began=self.step_began,
            requests=finished,
            waiting_since=min(client.pending.values(), default=0),
            opened=forwarder.opened,
            open=len(forwarder.connections),
            unreachable=forwarder.unreachable,
        )


async def _main() -> None:
    def read_step() -> str:
        with open(os.environ["STEP_FILE"], encoding="utf-8") as file:  # noqa: PTH123 - pathlib costs memory
            return file.read()

    emit = functools.partial(print, flush=True)
    sidecar = Sidecar(os.environ["POD_IP"], json.loads(os.environ["SPEC"]), read_step, emit)
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, sidecar.stop)
    await sidecar.forwarder.switch(FORWARD)
    with socket.socket(socket.AF_UNIX) as ready:
        ready.bind(READY_SOCKET)
        ready.listen()
        await sidecar.run()


if __name__ == "__main__":
    asyncio.run(_main())
