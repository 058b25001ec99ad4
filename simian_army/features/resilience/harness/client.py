"""The HTTP client that sends requests to the application and measures them."""

from __future__ import annotations  # noqa: TID251

import asyncio
import contextlib
import functools
import ssl
from collections.abc import Awaitable, Sequence

from simian_army.features.resilience.harness import clock
from simian_army.features.resilience.harness.kernel_tables import read_server_end
from simian_army.features.resilience.harness.messages import (
    ACCEPTED,
    CLOSED,
    CONNECT,
    CONNECT_TIMEOUT,
    NOT_HTTP,
    REFUSED,
    RESET,
    TIMEOUT,
    TRUNCATED,
    UNFINISHED,
    Request,
    Spec,
)
from simian_army.features.resilience.harness.outgoing import Outgoing
from simian_army.features.resilience.harness.proxy import Proxy
from simian_army.features.resilience.harness.response import Response


class Attempt:
    """A request in flight."""

    def __init__(self, route: int, position: int, proxy: Proxy) -> None:
        proxy.count_unread()
        self.start = clock.now()
        self.route = route
        self.response = Response()
        self._position = position
        self._proxy = proxy
        self._calls_before = proxy.calls
        self._http_calls_before = proxy.traffic.http_calls
        self._opened_before = proxy.opened
        self._posts_before = proxy.traffic.unkeyed_posts
        self._database_writes_before = proxy.database_writes
        self._written = 0.0
        self._ends: tuple[tuple[str, int], tuple[str, int]] | None = None
        self._server_end = ""

    def note_written(self, writer: asyncio.StreamWriter) -> None:
        """Record that the request has just been written to this connection."""
        self._written = clock.now()
        client = writer.get_extra_info("sockname")
        server = writer.get_extra_info("peername")
        if client and server:  # a connection that was reset immediately has no peer
            self._ends = client[:2], server[:2]
        self.check_server_end()

    def check_server_end(self) -> None:
        """Find out whether the server has accepted the connection. After a reset, the kernel no longer knows."""
        if self._ends and self._server_end != ACCEPTED:
            self._server_end = read_server_end(*self._ends) or self._server_end

    def result(self, error: str) -> Request:
        """Return the measurements up to now."""
        end = clock.now()
        return Request(
            start=self.start,
            end=end,
            route=self.route,
            status=self.response.status,
            error=error,
            calls=self._proxy.calls - self._calls_before,
            unkeyed_posts=self._proxy.traffic.unkeyed_posts - self._posts_before,
            connections=self._proxy.opened - self._opened_before,
            position=self._position,
            closes=self.response.closes,
            unframed=self.response.unframed,
            location=self.response.public_location,
            http_calls=self._proxy.traffic.http_calls - self._http_calls_before,
            written_after=round((self._written or end) - self.start, 3),
            server_end=self._server_end,
            database_writes=self._proxy.database_writes - self._database_writes_before,
        )


class Client:
    """Sends requests to the application, and follows each response to the end of its body."""

    def __init__(self, host: str, spec: Spec, proxy: Proxy) -> None:
        self.host = host
        self.spec = spec
        self.proxy = proxy
        self.outgoing = Outgoing(spec)
        self.tls = spec.tls
        self.has_responded = False
        self.refusals = 0
        self.last_start = 0.0
        self.endless: Sequence[int] = ()
        self.finished: list[Request] = []
        self.pending: dict[asyncio.Task[Request], Attempt] = {}

    def retarget(self, host: str, spec: Spec) -> None:
        """Send all further requests to another address."""
        self.host = host
        self.spec = spec
        self.outgoing.load(spec)

    def start(self, route: int) -> asyncio.Task[Request]:
        """Send one request on a new connection, in a background task."""
        attempt = Attempt(route, 0, self.proxy)
        if route != CONNECT:
            self.last_start = attempt.start
        task = asyncio.create_task(self._measure(attempt))
        self.pending[task] = attempt
        task.add_done_callback(self._forget)
        return task

    def concurrency(self) -> int:
        """Return how many requests are in flight on new connections, across all routes."""
        return len(self.pending) - self.in_flight(CONNECT)

    def in_flight(self, route: int, since: float = 0.0) -> int:
        """Return how many of a route's requests on new connections began after ``since``, and have not finished."""
        return sum(attempt.route == route and attempt.start > since for attempt in self.pending.values())

    def cancel(self) -> None:
        """Cancel the requests in flight, and leave them out of the measurements."""
        for task in self.pending:
            task.cancel()
        self.pending.clear()

    async def keep_alive(self, route: int, interval: float) -> None:
        """Keep a persistent connection busy, and replace it when it ends, until the server keeps none alive."""
        while await self._reuse(route, interval) > 1:
            pass

    async def detect_http(self) -> bool:
        """Return whether the port answers HTTP, with or without TLS."""

        async def send(*, tls: bool) -> None:
            reader, writer = await self._open(tls=tls)
            with contextlib.closing(writer):
                # This names no route. Redis would take a Host header for an attack.
                writer.write(b"OPTIONS * HTTP/1.0\r\n\r\n")
                if await reader.readexactly(5) != b"HTTP/":
                    raise ValueError

        errors = [await self._error_of(send(tls=False), CONNECT_TIMEOUT)]
        if errors[0] not in ("", TIMEOUT):
            errors.append(await self._error_of(send(tls=True), 1))
        return "" in errors

    def _forget(self, task: asyncio.Task[Request]) -> None:
        self.pending.pop(task, None)

    def _record(self, attempt: Attempt, error: str) -> Request:
        self.proxy.count_unread()
        self.finished.append(attempt.result(error))
        return self.finished[-1]

    async def _measure(self, attempt: Attempt) -> Request:
        is_known = self.has_responded or self.tls
        error = await self._send_once(attempt, tls=self.tls)
        # Nothing in a manifest has to say that a port serves HTTPS, but this is how such ports respond to plain HTTP.
        may_be_tls = error in (RESET, CLOSED, NOT_HTTP) or attempt.response.status == 400
        if attempt.route in self.spec.writes:  # never sent again, because the server may have applied it
            if may_be_tls and not is_known and await self._accepts_tls():
                self.tls = True
                return attempt.result(error)  # not recorded, since the mistake was ours
        elif may_be_tls and attempt.route != CONNECT and not (self.has_responded or self.tls):
            over_tls = Attempt(attempt.route, 0, self.proxy)
            if not await self._send_once(over_tls, tls=True):
                self.tls = True
                attempt.response = over_tls.response
                error = ""
        request = self._record(attempt, error)
        self.has_responded = self.has_responded or (attempt.route != CONNECT and not request.has_failed)
        return request

    async def _accepts_tls(self) -> bool:
        async def shake_hands() -> None:
            _, writer = await self._open(tls=True)
            writer.close()

        return not await self._error_of(shake_hands(), CONNECT_TIMEOUT)

    async def _send_once(self, attempt: Attempt, *, tls: bool) -> str:
        is_request = attempt.route != CONNECT

        async def send() -> None:
            reader, writer = await self._open(tls=tls and is_request)
            with contextlib.closing(writer):
                if is_request:
                    await self._exchange(attempt, reader, writer)

        return _in_body(attempt, await self._error_of(send(), self.spec.timeout if is_request else CONNECT_TIMEOUT))

    async def _reuse(self, route: int, interval: float) -> int:
        """Send requests on one connection until it ends. Return how many it was good for, by the server's promise."""
        try:
            reader, writer = await asyncio.wait_for(self._open(tls=self.tls), CONNECT_TIMEOUT)
        except (OSError, clock.Timeout):
            return 0
        position = 1
        with contextlib.closing(writer):
            while True:
                attempt = Attempt(route, position, self.proxy)
                error = await self._error_of(self._exchange(attempt, reader, writer), self.spec.timeout)
                self._record(attempt, _in_body(attempt, error))
                await asyncio.sleep(max(0.0, attempt.start + interval - clock.now()))
                if error or attempt.response.closes:
                    return position
                position += 1
                if reader.at_eof() or reader.exception():  # closed while it was idle, which harms no request
                    return position

    async def _open(self, *, tls: bool) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        head = self.spec.requests[0] if self.spec.requests else ""
        name = head.partition("\r\nHost: ")[2].partition("\r\n")[0].partition(":")[0]
        try:
            return await asyncio.open_connection(
                self.host, self.spec.port, ssl=_tls_context() if tls else None, server_hostname=name if tls else None
            )
        except ConnectionRefusedError:
            self.refusals += 1
            raise

    async def _exchange(self, attempt: Attempt, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        request = self.outgoing.take(attempt.route)
        if request is None:
            raise asyncio.CancelledError  # a withheld write is left out of the measurements, like an abandoned one
        writer.write(request)
        attempt.note_written(writer)
        # The redirect after a write may repeat a value from its body.
        attempt.response.hides_location = attempt.route in self.spec.writes
        await attempt.response.read(
            reader, is_endless=attempt.route in self.endless, is_head=request.startswith(b"HEAD ")
        )

    @staticmethod
    async def _error_of(exchange: Awaitable[None], seconds: float) -> str:
        try:
            await asyncio.wait_for(exchange, seconds)
        except ConnectionRefusedError:
            return REFUSED
        except clock.Timeout:
            return TIMEOUT
        except EOFError:
            return CLOSED
        except OSError:
            return RESET
        except (ValueError, asyncio.LimitOverrunError):
            return NOT_HTTP
        return ""


def _in_body(attempt: Attempt, error: str) -> str:
    """Return the more precise error for a response that had already begun."""
    if attempt.response.status and error in (CLOSED, RESET):
        return TRUNCATED
    return UNFINISHED if error == TIMEOUT and not attempt.response.has_length else error


@functools.cache
def _tls_context() -> ssl.SSLContext:
    # The peer is this pod itself, and no certificate names a pod's IP address.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context
