"""Serve Starlette routes with uvicorn in a background thread.

Connection limits and timeouts prevent slow or idle clients from locking out other clients.
"""

import asyncio
import hmac
import socket
import threading
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from http import HTTPStatus
from typing import Any, cast

import msgspec
import uvicorn
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.routing import BaseRoute
from starlette.types import ASGIApp, Message, Receive, Scope, Send
from uvicorn.protocols.http.h11_impl import H11Protocol

from simian_army.core.util.listening import listen_at
from simian_army.core.util.values import Value

MAX_CONNECTIONS = 128
"""The connection limit. When it is exceeded, the client with the most connections loses its oldest one."""

MAX_REQUEST = 16 << 10
"""The request size limit in bytes. It applies separately to the headers and the body.

Webhook payloads are small, and every open connection may hold this much in memory.
"""

SEND_WITHIN = 6.0
"""The time limit in seconds for a client to send its headers. The same limit then applies to the body.

A working client sends its request immediately. Idle or slow ones would otherwise use up ``MAX_CONNECTIONS``.
"""

HEADERS = [("Connection", "close"), ("Cache-Control", "no-store"), ("X-Content-Type-Options", "nosniff")]
"""The headers sent with every response.

Keep-alive is disabled, because size and time limits are simpler to enforce with one request per connection.
"""


class Limits(Value):
    """A server's maximum number of open ``connections``, and its time limit in ``seconds`` for each request."""

    connections: int
    seconds: float | None = None


def json_response(value: object, status: int = HTTPStatus.OK) -> Response:
    """Return an HTTP response with ``value`` encoded as JSON."""
    return Response(msgspec.json.encode(value) + b"\n", status, media_type="application/json")


def has_secret(given: str, *secrets: str) -> bool:
    """Return whether ``given`` equals one of the secrets. An empty secret never matches."""
    return any(secret and hmac.compare_digest(given.encode("utf-8", "replace"), secret.encode()) for secret in secrets)


def require_token(request: Request, token: str, *others: str) -> None:
    """Require ``token`` or one of ``others`` as the bearer token. An empty ``token`` disables the check.

    Raises:
        HTTPException: the bearer token is missing or invalid.
    """
    scheme, _, given = request.headers.get("Authorization", "").partition(" ")
    if token and not (has_secret(given.strip(), token, *others) and scheme.lower() == "bearer"):
        raise HTTPException(
            HTTPStatus.UNAUTHORIZED, "the bearer token is missing or invalid", {"WWW-Authenticate": "Bearer"}
        )


async def read_body(request: Request, limit: int = MAX_REQUEST) -> bytes:
    """Return the body of a request, which may have ``limit`` bytes.

    Raises:
        HTTPException: the body is too large, or arrives too slowly.
    """
    body = b""
    is_complete = False
    with suppress(TimeoutError, ClientDisconnect):
        async with asyncio.timeout(SEND_WITHIN):
            async for part in request.stream():  # read it all: closing earlier resets the client before the response
                body += part[: limit + 1 - len(body)]
            is_complete = True
    if len(body) > limit:
        raise HTTPException(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"the request body exceeds {limit} bytes")
    if not is_complete:
        raise HTTPException(HTTPStatus.REQUEST_TIMEOUT, f"the request body was not received within {SEND_WITHIN:g} s")
    return body


def json_app(routes: Sequence[BaseRoute]) -> Starlette:
    """Return a Starlette application that reports HTTP errors as JSON: ``{"error": "..."}``."""

    def refuse(_request: Request, error: Exception) -> Response:
        refusal = cast("HTTPException", error)
        response = json_response({"error": refusal.detail}, refusal.status_code)
        response.headers.update(refusal.headers or {})
        return response

    app = Starlette(routes=routes, exception_handlers={HTTPException: refuse})
    app.router.redirect_slashes = False
    return app


@contextmanager
def serving(app: ASGIApp, address: tuple[str, int], body_limit: int = MAX_REQUEST) -> Iterator[str]:
    """Serve the application at an IP address and port, and yield its URL. ``body_limit`` is in bytes.

    Raises:
        OSError: the port is in use, or the address is not assigned to this machine.
    """
    with listen_at(address) as listening:
        with serving_on(listening, app, Limits(MAX_CONNECTIONS), body_limit) as url:
            yield url


@contextmanager
def serving_on(listening: socket.socket, app: ASGIApp, limits: Limits, body_limit: int = MAX_REQUEST) -> Iterator[str]:
    """Serve the application on a listening socket, and yield its URL."""
    config = uvicorn.Config(
        _with_body_limit(app, body_limit),
        http=type("Connection", (_Connection,), {"limits": limits}),
        ws="none",
        loop="asyncio",
        lifespan="off",
        log_config=None,
        log_level="error",  # uvicorn would log every malformed request, and a path may contain a secret
        access_log=False,
        proxy_headers=False,
        server_header=False,
        headers=HEADERS,
        h11_max_incomplete_event_size=MAX_REQUEST,
        timeout_graceful_shutdown=1,  # a client can connect just after _Server.shutdown() has aborted the others
    )
    host, port = listening.getsockname()[:2]
    server = _Server(config)
    thread = threading.Thread(target=server.run, args=([listening],), name="web server", daemon=True)
    thread.start()
    try:
        yield f"http://[{host}]:{port}" if listening.family == socket.AF_INET6 else f"http://{host}:{port}"
    finally:
        server.should_exit = True
        thread.join()


def _with_body_limit(app: ASGIApp, limit: int) -> ASGIApp:
    """Read the request body before routing, so that the body limits also apply to routes that never read it."""

    async def limited(scope: Scope, receive: Receive, send: Send) -> None:
        try:
            unread: list[Message] = [{"type": "http.request", "body": await read_body(Request(scope, receive), limit)}]
        except HTTPException as error:
            await json_response({"error": error.detail}, error.status_code)(scope, receive, send)
            return

        async def replay() -> Message:
            return unread.pop() if unread else await receive()

        await app(scope, replay, send)

    return limited


class _Server(uvicorn.Server):
    """A server that shuts down without waiting for clients, so that the agent can revert its faults immediately."""

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        for connection in list(self.server_state.connections):
            connection.transport.abort()
        for task in self.server_state.tasks:
            task.cancel()
        await super().shutdown(sockets)


class _Connection(H11Protocol):
    """An HTTP connection that is closed unless its first request arrives within ``SEND_WITHIN`` seconds.

    Uvicorn's own idle timeout starts only after a response has been sent.
    """

    limits: Limits
    head_size = 0

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        self.opened = self.loop.time()
        self.loop.call_later(SEND_WITHIN, lambda: self.cycle or transport.abort())
        if self.limits.seconds is not None:
            self.loop.call_later(self.limits.seconds, transport.abort)
        others = [other for other in self.connections if isinstance(other, _Connection) and other.is_open]
        if len(others) > self.limits.connections:
            counts = Counter(other.address for other in others)
            min(others, key=lambda other: (-counts[other.address], other.opened)).evict()

    def data_received(self, data: bytes) -> None:
        """Enforce the size limit on request headers.

        The h11 HTTP parser enforces its own limit only if the headers arrive in multiple chunks.
        """
        if not self.cycle:
            room = MAX_REQUEST - self.head_size
            self.head_size += len(data)
            if room < 0:
                return  # already rejected; keep reading, or the client is reset before it sees the response
            if room:
                super().data_received(data[:room])
            data = data[room:]
        if not data or self.transport.is_closing():
            return
        if self.cycle:
            super().data_received(data)
        else:
            self.reject(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE, f"the headers exceed {MAX_REQUEST} bytes")

    def evict(self) -> None:
        """Close the connection to make room for another.

        A pending request gets a 429 response first.
        """
        if self.cycle and not self.cycle.response_started:
            self.cycle.disconnected = True
            self.reject(
                HTTPStatus.TOO_MANY_REQUESTS, f"too many connections (limit: {self.limits.connections}): retry later"
            )
        self.transport.abort()

    def reject(self, status: HTTPStatus, error: str) -> None:
        """Write an HTTP error response directly to the connection, bypassing the ASGI application."""
        response = json_response({"error": error}, status)
        headers = "".join(f"{name}: {value}\r\n" for name, value in (*HEADERS, *response.headers.items()))
        self.transport.write(f"HTTP/1.1 {status.value} {status.phrase}\r\n{headers}\r\n".encode() + response.body)

    @property
    def is_open(self) -> bool:
        """True while the connection is in use, which includes waiting for the client to read a response."""
        return not self.transport.is_closing() or self.transport.get_write_buffer_size() > 0

    @property
    def address(self) -> str:
        return self.client[0] if self.client else ""
