"""A load generator that records how each request ended.

hey prints only totals. The criteria also need the time of each request, its connection, and whether it was read.
"""

import socket
import ssl
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from http.client import HTTPException, HTTPResponse, RemoteDisconnected
from typing import Literal, Self
from uuid import uuid4

from tools.cluster.waiting import CLOCK

End = Literal["answered", "refused", "unanswered", "reset", "closed", "partial"]
"""``closed`` is a clean EOF before any response, and ``partial`` a response that is cut short."""

CONNECT = ""
"""In place of a path: only open a connection."""
MAX_OUTSTANDING = 50

_TLS = ssl.create_default_context()
_TLS.check_hostname = False
_TLS.verify_mode = ssl.CERT_NONE


@dataclass(frozen=True)
class Target:
    """A server. ``new_socket`` creates a socket in the server's network."""

    new_socket: Callable[[], socket.socket]
    address: str
    port: int
    https: bool = False


@dataclass(frozen=True)
class Request:
    """One request, with monotonic times. One that is still waiting is ``unanswered``, and ends now."""

    path: str
    began: float
    ended: float
    end: End
    status: int = 0
    keeps_alive: bool = False
    """True if the response did not announce that the connection will be closed."""
    previous: float | None = None
    """On a reused connection, the time at which the previous request began."""

    @property
    def seconds(self) -> float:
        """How long the client waited."""
        return self.ended - self.began


class Connection:
    """Sends requests one at a time. Like a connection pool of one, it reconnects when necessary."""

    def __init__(self, target: Target, *, reuse: bool = False) -> None:
        self._target = target
        self._reuse = reuse
        self._socket: socket.socket | None = None
        self._previous: float | None = None

    def get(self, path: str, timeout: float) -> Request:
        """Send a request and read the whole response. Nothing is retried. ``path`` may be ``METHOD PATH JSON``."""
        began = CLOCK.monotonic()
        previous = self._previous
        try:
            end, status, keeps_alive = self._exchange(path, timeout)
        except (OSError, HTTPException) as error:
            end = _classify(error)
            status = 0
            keeps_alive = False
        if self._reuse and keeps_alive:
            self._previous = began
        else:
            self.close()
        return Request(path, began, CLOCK.monotonic(), end, status, keeps_alive, previous)

    def interrupt(self) -> None:
        """End a request that another thread is waiting for."""
        if opened := self._socket:
            with suppress(OSError):
                socket.socket.shutdown(opened, socket.SHUT_RDWR)  # the method of a TLS socket is not thread-safe

    def close(self) -> None:
        """Close the connection, if it is open."""
        if self._socket:
            self._socket.close()
        self._socket = self._previous = None

    def _exchange(self, path: str, timeout: float) -> tuple[End, int, bool]:
        target = self._target
        if self._socket is None:
            self._socket = target.new_socket()
            self._socket.settimeout(timeout)
            self._socket.connect((target.address, target.port))
            if path == CONNECT:
                return "answered", 0, False
            if target.https:
                self._socket = _TLS.wrap_socket(self._socket)
        closing = "" if self._reuse else "Connection: close\r\n"
        self._socket.sendall(_encode(path, f"Host: {target.address}:{target.port}\r\n{closing}"))
        with HTTPResponse(self._socket) as response:
            response.begin()
            try:
                response.read()
            except ConnectionError, HTTPException:
                return "partial", response.status, False
            return "answered", response.status, not response.will_close


class Load:
    """Sends requests in the background until the ``with`` block ends, which abandons those that are waiting."""

    def __init__(self) -> None:
        self._stopping = threading.Event()
        self._lock = threading.Lock()
        self._finished: list[Request] = []
        self._waiting: dict[Connection, tuple[str, float]] = {}
        self._threads: list[threading.Thread] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        with self._lock:
            for connection in self._waiting:
                connection.interrupt()

    def one_at_a_time(self, target: Target, path: str, interval: float, timeout: float, *, reuse: bool = False) -> None:
        """Send a request every ``interval`` seconds, but only after the previous one has ended."""

        def send() -> None:
            connection = Connection(target, reuse=reuse)
            delay = 0.0
            while not self._stopping.wait(delay):
                delay = max(0, interval - self._send(connection, path, timeout).seconds)
            connection.close()

        self._threads.append(_start(send))

    def at_a_fixed_rate(self, target: Target, path: str, interval: float, timeout: float) -> None:
        """Send a request every ``interval`` seconds on a new connection, unless ``MAX_OUTSTANDING`` are waiting."""

        def send() -> None:
            while not self._stopping.wait(interval):
                if len(self._waiting) < MAX_OUTSTANDING:
                    _start(lambda: self._send(Connection(target), path, timeout))

        self._threads.append(_start(send))

    def burst(self, target: Target, path: str, count: int, timeout: float) -> None:
        """Send ``count`` concurrent requests, each on a new connection."""
        self._threads += [_start(lambda: self._send(Connection(target), path, timeout)) for _ in range(count)]

    def stop(self) -> None:
        """Send no more requests, but let those that are waiting continue."""
        self._stopping.set()

    def requests(self, path: str | None = None) -> list[Request]:
        """Return the requests so far, for one path or all, in the order in which they began."""
        with self._lock:
            now = CLOCK.monotonic()
            waiting = [Request(each, began, now, "unanswered") for each, began in self._waiting.values()]
            found = [request for request in (*self._finished, *waiting) if path in (None, request.path)]
        return sorted(found, key=lambda request: request.began)

    def finish(self) -> list[Request]:
        """Send no more requests, wait for those sent one at a time or in a burst, and return all."""
        self.stop()
        for thread in self._threads:
            thread.join()
        return self.requests()

    def _send(self, connection: Connection, path: str, timeout: float) -> Request:
        with self._lock:
            self._waiting[connection] = path, CLOCK.monotonic()
        request = connection.get(path, timeout)
        with self._lock:
            self._finished.append(replace(request, began=self._waiting.pop(connection)[1]))
        return request


def _encode(route: str, headers: str) -> bytes:
    if route.startswith("/"):
        return f"GET {route} HTTP/1.1\r\n{headers}\r\n".encode()
    method, path, body = route.replace("{{uuid}}", str(uuid4())).split(maxsplit=2)
    headers += f"Content-Type: application/json\r\nContent-Length: {len(body.encode())}\r\n"
    return f"{method} {path} HTTP/1.1\r\n{headers}\r\n{body}".encode()


def _classify(error: OSError | HTTPException) -> End:
    if isinstance(error, RemoteDisconnected | ssl.SSLEOFError):
        return "closed"
    if isinstance(error, ConnectionRefusedError):
        return "refused"
    if isinstance(error, ConnectionError):
        return "reset"
    return "partial" if isinstance(error, HTTPException) else "unanswered"


def _start(work: Callable[[], object]) -> threading.Thread:
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    return thread
