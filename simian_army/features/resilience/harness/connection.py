"""One connection from the application to the proxy: how it is relayed, and the ways in which it can break."""

from __future__ import annotations  # noqa: TID251

import asyncio
import contextlib
import fcntl
import re
import select
import socket
import struct
import termios
from collections import deque
from typing import TYPE_CHECKING

from simian_army.features.resilience.harness import clock
from simian_army.features.resilience.harness.dead_host import drop_packets
from simian_army.features.resilience.harness.messages import BUSY_WINDOW, HTTP

if TYPE_CHECKING:  # a test pod does not have this module
    from simian_army.features.resilience.harness.databases.tap import Tap

_CHUNK = 65_536
_MAX_HELD = 65_536
"""How many bytes of delayed replies stop further reading, so that a whole pool's replies fit in the sidecar."""

_HANG_UP = getattr(select, "POLLRDHUP", select.POLLHUP)  # only Linux has the former

# CONNECT and the status 101 hand the connection over to another protocol.
_REQUEST_LINE = re.compile(rb"(?!CONNECT )([A-Z]+) \S+ HTTP/1\.[01]\r?\n")
_STATUS_LINE = re.compile(rb"HTTP/1\.[01] (?!101)")

_IDEMPOTENCY_KEY = re.compile(rb"^[\w-]{0,40}idempoten[\w-]{0,40}:", re.IGNORECASE | re.MULTILINE)
"""Besides Idempotency-Key, APIs use names such as X-Idempotency-Token."""

_ERROR_PAGE = b"<html><body><h1>503 Service Unavailable</h1></body></html>\n"
"""Load balancers send HTML even to a client that expects JSON."""

_ERROR_HEAD = (
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/html\r\nContent-Length: %d\r\nConnection: close\r\n\r\n"
) % len(_ERROR_PAGE)

_LINGER = 5.0
"""How long to wait for more of a rejected request, as nginx does. Unread data would turn the close into a reset."""


class Traffic:
    """The application's writes and HTTP requests on all connections to a dependency, and the protocols of those."""

    def __init__(self) -> None:
        self.writes = 0
        self.http_calls = 0
        self.unkeyed_posts = 0
        self.protocols: set[str] = set()

    @property
    def protocol(self) -> str:
        """The protocol of every connection that has had a reply; empty if it is unknown, or they differ."""
        return next(iter(self.protocols)) if len(self.protocols) == 1 else ""


class Connection:
    """A connection that the proxy has accepted. Its data is counted in ``traffic``, and passes any ``tap``."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, traffic: Traffic) -> None:
        self.replies = DelayLine(writer)
        self.tap: Tap | None = None
        self._reader = reader
        self._writer = writer
        self._socket = writer.get_extra_info("socket")
        self._traffic = traffic
        self._last_data = clock.now()
        self._awaits_reply = False
        self._has_replied = False
        self._http_method = b""
        self._unread = 0
        self._rejection: asyncio.Task[None] | None = None

    async def relay(self, replies: asyncio.StreamReader, dependency: asyncio.StreamWriter) -> None:
        """Copy data in both directions until both have ended. If cancelled, close only the dependency's side."""
        copies = [
            asyncio.create_task(self._copy_calls(dependency)),
            asyncio.create_task(self._copy_replies(replies, dependency)),
        ]
        try:
            await asyncio.gather(*copies)
        except BaseException:
            for copy in copies:
                copy.cancel()
            dependency.transport.abort()  # in every failure, so that the dependency releases this connection's locks
            raise
        dependency.close()
        self._writer.close()

    def is_busy(self) -> bool:
        """Return whether the application awaits a reply, or the connection has carried data recently."""
        return self._awaits_reply or bool(self.replies.size) or clock.now() - self._last_data < BUSY_WINDOW

    def freeze(self) -> None:
        """Stop reading and writing, as a frozen server does. The kernel acknowledges data until its buffer is full."""
        self.replies.discard()
        self._writer.transport.pause_reading()  # type: ignore[attr-defined]

    def silence(self) -> None:
        """Stop acknowledging packets too, as a dead host does."""
        self.freeze()
        drop_packets(self._socket)

    def reset(self) -> None:
        """Close the connection with a TCP reset, as the host of a crashed server does."""
        self.replies.discard()
        with contextlib.suppress(OSError):
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        if not self._writer.is_closing():
            self._writer.transport.abort()

    def reject(self) -> None:
        """Answer an HTTP request with 503 and close the connection, as a load balancer without backends does."""
        self.replies.discard()
        self._rejection = asyncio.create_task(self._reject())

    def count_unread(self) -> None:
        """Count a call if more data has arrived on a broken connection, without reading that data."""
        if self._writer.is_closing():
            return
        with contextlib.suppress(OSError):
            (unread,) = struct.unpack("i", fcntl.ioctl(self._socket, termios.FIONREAD, bytes(4)))
            if unread > self._unread:
                self._unread = unread
                self._traffic.writes += 1

    def has_ended(self) -> bool:
        """Return whether the application has closed its side, even if data is still unread."""
        if self._writer.is_closing():
            return True
        poller = select.poll()
        poller.register(self._socket, _HANG_UP)
        return bool(poller.poll(0))

    def _note_call(self, data: bytes) -> None:
        self._traffic.writes += 1
        self._last_data = clock.now()
        self._awaits_reply = True
        if request_line := _REQUEST_LINE.match(data):
            self._http_method = request_line[1]
            self._traffic.http_calls += 1
            if self._http_method == b"POST" and not _IDEMPOTENCY_KEY.search(data):
                self._traffic.unkeyed_posts += 1

    def _note_reply(self, data: bytes) -> None:
        if not self._has_replied:
            is_http = self._http_method and _STATUS_LINE.match(data)
            self._traffic.protocols.add(HTTP if is_http else "")
        self._has_replied = True
        self._last_data = clock.now()

    async def _reject(self) -> None:
        with contextlib.closing(self._writer), contextlib.suppress(OSError, clock.Timeout):
            is_unused = not (self._awaits_reply or self._has_replied)
            if is_unused and (data := await self._reader.read(_CHUNK)):
                self._note_call(data)
            # Any other connection is idle or in the middle of a response, where a 503 would be out of place.
            if self._awaits_reply:
                self._writer.write(_ERROR_HEAD if self._http_method == b"HEAD" else _ERROR_HEAD + _ERROR_PAGE)
            self._writer.write_eof()
            while await asyncio.wait_for(self._reader.read(_CHUNK), _LINGER):
                pass

    async def _copy_calls(self, dependency: asyncio.StreamWriter) -> None:
        while data := await self._reader.read(_CHUNK):
            self._note_call(data)
            dependency.write(self.tap.call(data) if self.tap else data)
            await dependency.drain()
        if self.tap:
            dependency.write(self.tap.call(b""))
        dependency.write_eof()

    def _tapped_reply(self, data: bytes, dependency: asyncio.StreamWriter) -> bytes:
        if not self.tap:
            return data
        data = self.tap.reply(data)
        if (own_calls := self.tap.take_own_calls()) and not self._reader.at_eof():
            dependency.write(own_calls)
        return data

    async def _copy_replies(self, replies: asyncio.StreamReader, dependency: asyncio.StreamWriter) -> None:
        is_backlog = False
        while data := await replies.read(_CHUNK):
            self._note_reply(data)
            # The rest of a large reply has already waited in the kernel, and must not be delayed a second time.
            is_backlog = is_backlog and not self._awaits_reply
            self._awaits_reply = False
            self.replies.add(self._tapped_reply(data, dependency), arrived=0.0 if is_backlog else self._last_data)
            if self.replies.size >= _MAX_HELD:
                is_backlog = True
                await self.replies.wait_until_empty()
            await self._writer.drain()
        self._awaits_reply = False
        if incomplete := self._tapped_reply(b"", dependency):
            self.replies.add(incomplete, arrived=0.0)
        await self.replies.wait_until_empty()
        self._writer.write_eof()


class DelayLine:
    """Writes each chunk a fixed time after it arrived, in order. ``size`` is the number of bytes that are waiting."""

    def __init__(self, writer: asyncio.StreamWriter) -> None:
        self.size = 0
        self._writer = writer
        self._delay = 0.0
        self._chunks: deque[tuple[float, bytes]] = deque()
        self._timer: asyncio.TimerHandle | None = None
        self._emptied = asyncio.Event()

    def set_delay(self, seconds: float) -> None:
        """Change the delay, including that of the chunks that are waiting."""
        self._delay = seconds
        self._deliver()

    def add(self, data: bytes, arrived: float) -> None:
        """Write a chunk when it is due."""
        self._chunks.append((arrived, data))
        self.size += len(data)
        self._deliver()

    def discard(self) -> None:
        """Drop the chunks that are waiting."""
        self._chunks.clear()
        self.size = 0

    async def wait_until_empty(self) -> None:
        """Return once every chunk has been written."""
        if self._chunks:
            self._emptied.clear()
            await self._emptied.wait()

    def _deliver(self) -> None:
        if self._timer:
            self._timer.cancel()
        while self._chunks:
            arrived, data = self._chunks[0]
            left = round(arrived + self._delay - clock.now(), 3)  # the clock counts whole milliseconds
            if left > 0:
                self._timer = asyncio.get_running_loop().call_later(left, self._deliver)
                return
            self._chunks.popleft()
            self.size -= len(data)
            if not self._writer.is_closing():
                self._writer.write(data)
        self._emptied.set()
