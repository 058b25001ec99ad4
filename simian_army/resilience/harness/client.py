"""The HTTP client that sends requests to the application and measures them."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import ssl
from collections.abc import Awaitable, Sequence

from simian_army.resilience.harness import clock
from simian_army.resilience.harness.messages import (
    CLOSED,
    CONNECT,
    CONNECT_TIMEOUT,
    NOT_HTTP,
    REFUSED,
    RESET,
    STREAM_SAMPLE,
    TIMEOUT,
    TRUNCATED,
    UNFINISHED,
    Request,
    Spec,
)
from simian_army.resilience.harness.proxy import Proxy

_TimeoutError = asyncio.TimeoutError  # not the built-in TimeoutError before Python 3.11


class _Attempt:
    """A request in flight, and what is known about its response so far."""

    def __init__(self, route: int, position: int, proxy: Proxy) -> None:
        self.start, self.route, self.position = clock.now(), route, position
        self.proxy, self.calls, self.opened = proxy, proxy.calls, proxy.opened
        self.status, self.closes, self.has_length = 0, False, True

    def result(self, error: str) -> Request:
        calls, opened = self.proxy.calls - self.calls, self.proxy.opened - self.opened
        return Request(
            self.start, clock.now(), self.route, self.status, error, calls, opened, self.position, self.closes
        )


class Client:
    """Sends requests to the application, and follows each response to the end of its body."""

    def __init__(self, host: str, spec: Spec, proxy: Proxy) -> None:
        self.host, self.spec, self.proxy, self.tls = host, spec, proxy, spec.tls
        self.has_responded, self.refusals = False, 0
        self.endless: Sequence[int] = ()
        self.finished: list[Request] = []
        self.pending: dict[asyncio.Task[None], _Attempt] = {}

    def start(self, route: int) -> None:
        """Send one request on a new connection, in a background task."""
        attempt = _Attempt(route, 0, self.proxy)
        task = asyncio.ensure_future(self._measure(attempt))
        self.pending[task] = attempt
        task.add_done_callback(self.pending.pop)

    def in_flight(self, route: int, since: float = 0.0) -> int:
        """Return how many of a route's requests on new connections began after ``since``, and have not finished."""
        return sum(attempt.route == route and attempt.start > since for attempt in self.pending.values())

    def cancel(self) -> None:
        """Cancel the requests in flight, and leave them out of the measurements."""
        for task in self.pending:
            task.cancel()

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

    async def _measure(self, attempt: _Attempt) -> None:
        error = await self._send_once(attempt, tls=self.tls)
        # Nothing in a manifest has to say that a port serves HTTPS, but this is how such ports respond to plain HTTP.
        may_be_tls = error in (RESET, CLOSED, NOT_HTTP) or attempt.status == 400
        if may_be_tls and attempt.route != CONNECT and not (self.has_responded or self.tls):
            over_tls = _Attempt(attempt.route, 0, self.proxy)
            if not await self._send_once(over_tls, tls=True):
                self.tls, attempt, error = True, over_tls, ""
        request = attempt.result(error)
        self.has_responded = self.has_responded or (attempt.route != CONNECT and not request.has_failed)
        self.finished.append(request)

    async def _send_once(self, attempt: _Attempt, *, tls: bool) -> str:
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
        except (OSError, _TimeoutError):
            return 0
        position = 1
        with contextlib.closing(writer):
            while True:
                attempt = _Attempt(route, position, self.proxy)
                error = await self._error_of(self._exchange(attempt, reader, writer), self.spec.timeout)
                self.finished.append(attempt.result(_in_body(attempt, error)))
                await asyncio.sleep(max(0.0, attempt.start + interval - clock.now()))
                if error or attempt.closes:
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

    async def _exchange(self, attempt: _Attempt, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(self.spec.requests[attempt.route].encode())
        version, headers = b"", dict[bytes, bytes]()
        while attempt.status < 200:  # skips interim responses, such as 103 Early Hints
            if await reader.readexactly(5) != b"HTTP/":
                raise ValueError
            status_line, *lines = (await reader.readuntil(b"\r\n\r\n")).lower().split(b"\r\n")
            version, attempt.status = status_line[:3], int(status_line.partition(b" ")[2][:3])
            headers = {name: value.strip() for name, _, value in (line.partition(b":") for line in lines)}
        is_chunked, connection = b"chunked" in headers.get(b"transfer-encoding", b""), headers.get(b"connection", b"")
        length = b"0" if attempt.status in (204, 304) else None if is_chunked else headers.get(b"content-length")
        attempt.has_length = length is not None
        attempt.closes = b"close" in connection or (version == b"1.0" and b"keep-alive" not in connection)
        attempt.closes = attempt.closes or not (attempt.has_length or is_chunked)
        if length is not None:
            await _skip(reader, int(length))
        elif attempt.route in self.endless:
            with contextlib.suppress(_TimeoutError):
                await asyncio.wait_for(_skip_stream(reader, is_chunked=is_chunked), STREAM_SAMPLE)
        else:
            await _skip_stream(reader, is_chunked=is_chunked)

    @staticmethod
    async def _error_of(exchange: Awaitable[None], seconds: float) -> str:
        try:
            await asyncio.wait_for(exchange, seconds)
        except ConnectionRefusedError:
            return REFUSED
        except _TimeoutError:
            return TIMEOUT
        except EOFError:
            return CLOSED
        except OSError:
            return RESET
        except (ValueError, asyncio.LimitOverrunError):
            return NOT_HTTP
        return ""


def _in_body(attempt: _Attempt, error: str) -> str:
    """Return the more precise error for a response that had already begun."""
    if attempt.status and error in (CLOSED, RESET):
        return TRUNCATED
    return UNFINISHED if error == TIMEOUT and not attempt.has_length else error


async def _skip(reader: asyncio.StreamReader, size: int) -> None:
    while size > 0:
        size -= len(await reader.readexactly(min(size, 65536)))


async def _skip_stream(reader: asyncio.StreamReader, *, is_chunked: bool) -> None:
    """Read a body of unknown length to its end: the last chunk and any trailers, or the end of the connection."""
    if not is_chunked:
        while await reader.read(65536):
            pass
        return
    while size := int((await reader.readuntil(b"\n")).partition(b";")[0], 16):
        await _skip(reader, size + 2)
    while (await reader.readuntil(b"\n")).strip():
        pass


@functools.cache
def _tls_context() -> ssl.SSLContext:
    # The peer is this pod itself, and no certificate names a pod's IP address.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context
