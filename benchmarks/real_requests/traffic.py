"""The backends and the client of a recording. They use bare sockets, to leave the CPU to the proxies."""

from __future__ import annotations  # noqa: TID251

import asyncio
import re
import socket
from collections.abc import Callable
from contextlib import suppress

from benchmarks.real_requests.servers import HOST

END_OF_HEADERS = b"\r\n\r\n"
CONTENT_LENGTH = re.compile(rb"content-length: (\d+)", re.IGNORECASE)
NO_RESPONSE = 0


class Backend:
    """A server that responds with the status that ``choose_status`` returns, or refuses connections while stopped."""

    def __init__(self, choose_status: Callable[[], int]) -> None:
        self._choose_status = choose_status
        self._connections: set[asyncio.StreamWriter] = set()
        # This socket never listens. It reserves the port while the backend is stopped.
        self._reservation = socket.socket()
        self._reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        self._reservation.bind((HOST, 0))
        self.port = self._reservation.getsockname()[1]

    async def start(self) -> None:
        """Accept connections."""
        self._listener = await asyncio.start_server(self._respond, HOST, self.port, reuse_port=True)

    def stop(self) -> None:
        """Close the open connections, and refuse new ones."""
        self._listener.close()
        for connection in self._connections:
            connection.close()

    async def _respond(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._connections.add(writer)
        with suppress(OSError, EOFError):
            while await reader.readuntil(END_OF_HEADERS):
                writer.write(b"HTTP/1.1 %d \r\nContent-Length: 0\r\n\r\n" % self._choose_status())
        self._connections.remove(writer)
        writer.close()


class Client:
    """A pool of connections to one proxy. It opens another whenever all are busy, so no request waits for another."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._idle: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []

    async def post(self, host: str) -> int:
        """Send one request, and return its status or ``NO_RESPONSE``."""
        try:
            reader, writer = self._idle.pop(0) if self._idle else await asyncio.open_connection(HOST, self._port)
            writer.write(f"POST /orders HTTP/1.1\r\nHost: {host}\r\nContent-Length: 0\r\n\r\n".encode())
            headers = await reader.readuntil(END_OF_HEADERS)
            await reader.readexactly(int(CONTENT_LENGTH.search(headers)[1]))
        except (OSError, EOFError):
            return NO_RESPONSE
        self._idle.append((reader, writer))
        return int(headers.split()[1])

    def disconnect(self) -> None:
        """Close the idle connections."""
        while self._idle:
            _, writer = self._idle.pop()
            writer.close()
