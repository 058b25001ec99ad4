"""Give a urllib3 request a total deadline, and record whether it was sent.

urllib3 offers neither. Its timeouts restart with every byte, and its exceptions do not show whether a request was
delivered: a ``ProxyError``, for example, can follow a request that the server has already processed.
"""

import http.client
import io
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache
from typing import Any, cast

import urllib3
from msgspec import Struct
from urllib3.connection import HTTPConnection

from simian_army.core.util.clock import SystemClock

_CLOCK = SystemClock()  # sockets wait in real time, whichever clock the caller uses


class Exchange(Struct):
    """One request and its response.

    ``deadline`` is in monotonic seconds. While ``is_sent`` is false, no part of the request has left this process.
    """

    deadline: float
    is_sent: bool = False

    @classmethod
    def within(cls, seconds: float) -> Exchange:
        """Return an exchange that must complete within ``seconds`` from now."""
        return cls(_CLOCK.monotonic() + seconds)

    @contextmanager
    def sending(self) -> Iterator[None]:
        """Apply the deadline to the request that is sent in this block, and to all later reads of its response."""
        token = _current.set(self)
        try:
            yield
        finally:
            _current.reset(token)

    def seconds_left(self) -> float:
        """Return the time until the deadline, or raise ``TimeoutError`` if it has passed."""
        seconds = self.deadline - _CLOCK.monotonic()
        if seconds <= 0:
            raise TimeoutError("timed out")
        return seconds


@cache
def with_deadline(connection_class: type) -> type[HTTPConnection]:
    """Return a subclass of a urllib3 connection class, for requests that are sent within ``Exchange.sending``."""
    return type(connection_class.__name__, (_Connection, connection_class), {})


def root_cause(error: BaseException) -> BaseException:
    """Return the error that urllib3 wrapped. Its own messages include the URL, which may contain secrets."""
    while isinstance(error, urllib3.exceptions.HTTPError) and (cause := error.__cause__ or error.__context__):
        error = cause
    return error


_current: ContextVar[Exchange] = ContextVar("exchange")


def _shorten_timeout(sock: socket.socket, exchange: Exchange) -> None:
    """Make the socket's next operation end by the deadline. A shorter timeout, such as that for connecting, stays."""
    seconds = exchange.seconds_left()
    sock.settimeout(min(seconds, sock.gettimeout() or seconds))


class _Reader(io.RawIOBase):
    def __init__(self, stream: io.RawIOBase, sock: socket.socket) -> None:
        self._stream = stream
        self._sock = sock
        self._exchange = _current.get()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        _shorten_timeout(self._sock, self._exchange)
        return self._stream.readinto(buffer)

    def close(self) -> None:
        self._stream.close()
        super().close()


class _Response(http.client.HTTPResponse):
    def __init__(self, sock: socket.socket, *args: Any, **kwargs: Any) -> None:
        super().__init__(sock, *args, **kwargs)
        self.fp = io.BufferedReader(_Reader(self.fp.detach(), sock))


class _Connection(HTTPConnection):
    response_class = _Response

    def _new_conn(self) -> socket.socket:
        # This method is private, but urllib3 has no public hook between the TCP connection and the TLS handshake.
        self.sock = sock = super()._new_conn()
        _shorten_timeout(sock, _current.get())
        return sock

    def endheaders(self, *args: Any, **kwargs: Any) -> None:
        """Start sending the request. Opening a tunnel through a proxy does not call this method."""
        if self.sock is None:
            self.connect()
        exchange = _current.get()
        cast("socket.socket", self.sock).settimeout(exchange.seconds_left())
        exchange.is_sent = True
        super().endheaders(*args, **kwargs)
