"""An HTTP server on loopback that returns scripted responses, drops the connection, or never responds."""

import json
import os
import select
import socket
import ssl
import struct
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit
from weakref import WeakSet


@dataclass(frozen=True)
class Request:
    """One request; ``url`` has path and query. ``all_headers`` has those that come more than once, too."""

    method: str
    url: str
    all_headers: tuple[tuple[str, str], ...]
    content: bytes

    @property
    def path(self) -> str:
        return urlsplit(self.url).path

    @property
    def query(self) -> dict[str, str]:
        return dict(parse_qsl(urlsplit(self.url).query))

    @property
    def headers(self) -> dict[str, str]:
        """The headers by their names in small letters."""
        return {name.lower(): value for name, value in self.all_headers}

    @property
    def body(self) -> Any:
        """The JSON that was sent; None without any."""
        return json.loads(self.content) if self.content else None


@dataclass(frozen=True)
class Reply:
    """``body`` is sent as it is if it is text or bytes, else as JSON."""

    status: int
    body: Any = b""
    headers: dict[str, str] = field(default_factory=dict)

    @property
    def content(self) -> bytes:
        """The bytes of the body."""
        if isinstance(self.body, bytes):
            return self.body
        return (self.body if isinstance(self.body, str) else json.dumps(self.body)).encode()


Answer = Reply | Callable[[socket.socket], object]
"""A reply, or a function that may do anything with the connection, which is closed then."""


def close(_: socket.socket) -> None:
    """Answer nothing."""


def hang(connection: socket.socket) -> None:
    """Answer nothing until the client has given up."""
    select.select([connection], [], [], 60)


def trickle(start: bytes) -> Answer:
    """Send the start of a response, and then single bytes until the client gives up."""

    def answer(connection: socket.socket) -> None:
        connection.sendall(start)
        while not select.select([connection], [], [], 0.02)[0]:
            connection.sendall(b"x")

    return answer


def reset(connection: socket.socket) -> None:
    """Reset the connection."""
    # without lingering, closing the very descriptor sends a reset
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    os.close(connection.detach())


def reset_within(reply: Reply) -> Answer:
    """Reset the connection in the middle of a reply."""

    def answer(connection: socket.socket) -> None:
        head = f"HTTP/1.1 {reply.status} OK\r\nContent-Length: {len(reply.content)}\r\n\r\n"
        connection.sendall(head.encode() + reply.content[: len(reply.content) // 2])
        reset(connection)

    return answer


@dataclass
class StubServer:
    """A running server, and the requests it got."""

    url: str
    requests: list[Request] = field(default_factory=list)

    def lines(self) -> list[str]:
        """Method and path of each request."""
        return [f"{request.method} {request.path}" for request in self.requests]


class QuietServer(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 64

    def __init__(self, *arguments: Any) -> None:
        self._connections = WeakSet[socket.socket]()
        super().__init__(*arguments)

    def process_request(self, request: Any, client_address: Any) -> None:
        self._connections.add(request)
        super().process_request(request, client_address)

    def server_close(self) -> None:
        """Also end the connections that clients keep open, each of which has a thread."""
        for connection in self._connections:
            with suppress(OSError):
                socket.socket.shutdown(connection, socket.SHUT_RDWR)  # unlike that of TLS, it is safe during a read
        super().server_close()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """A client that gives up is no error."""


@contextmanager
def serving(answer: Callable[[Request], Answer], tls: ssl.SSLContext | None = None) -> Iterator[StubServer]:
    """Serve on a free port of loopback."""
    stub = StubServer("")

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def handle_any(self) -> None:
            content = self.rfile.read(int(self.headers.get("Content-Length") or 0))
            request = Request(self.command, self.path, tuple(self.headers.items()), content)
            stub.requests.append(request)
            reply = answer(request)
            if not isinstance(reply, Reply):
                self.close_connection = True
                reply(self.connection)
                return
            self.send_response(reply.status)
            for key, value in {"Content-Length": str(len(reply.content)), **reply.headers}.items():
                self.send_header(key, value)
            with suppress(ConnectionError):  # the client may have given up
                self.end_headers()
                self.wfile.write(reply.content)

        do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = do_CONNECT = handle_any  # noqa: N815 - the base class names them so

        def log_message(self, format: str, *args: Any) -> None:  # noqa: A002 - the base class names it so
            pass

    server = QuietServer(("127.0.0.1", 0), Handler)
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
    thread.start()
    stub.url = f"http{'s' if tls else ''}://127.0.0.1:{server.server_address[1]}"
    try:
        yield stub
    finally:
        server.shutdown()
        server.server_close()
        thread.join()
