"""Helpers for toxiproxy's parity probes: an API client, an upstream echo server, and clients for the proxies."""

import socket
import threading
from contextlib import suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer
from typing import Self

from simian_army.core.util.clock import SystemClock
from tests.embedded.parity import Json
from tools.cluster.links import Links

CLOCK = SystemClock()
PATIENCE = 30.0


class Echo(BaseRequestHandler):
    """Sends back what it receives."""

    def handle(self) -> None:
        with suppress(OSError):
            while data := self.request.recv(65536):
                self.request.sendall(data)


class Client:
    """One connection through a proxy."""

    def __init__(self, address: str) -> None:
        host, _, port = address.rpartition(":")
        self.opened_at = self.sent_at = CLOCK.monotonic()
        self._socket = socket.create_connection((host, int(port)), PATIENCE)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._socket.close()

    def send(self, words: bytes = b"x") -> None:
        self.sent_at = CLOCK.monotonic()
        self._socket.sendall(words)

    def end_sending(self) -> None:
        self._socket.shutdown(socket.SHUT_WR)

    def flood(self) -> None:
        """Send until every buffer on the way there and back is full."""
        self._socket.settimeout(0.3)
        with suppress(TimeoutError):
            for _ in range(20):
                self._socket.sendall(b"x" * 1_000_000)
        self._socket.settimeout(PATIENCE)

    def receive(self, length: int = 1) -> float:
        """Seconds until so many bytes are there."""
        began = CLOCK.monotonic()
        heard = 0
        while heard < length:
            part = len(self._socket.recv(65536))
            assert part, f"the connection ended after {heard} of {length} bytes"
            heard += part
        return CLOCK.monotonic() - began

    def round_trip(self, words: bytes = b"x") -> float:
        """Seconds there and back."""
        began = CLOCK.monotonic()
        self.send(words)
        self.receive(len(words))
        return CLOCK.monotonic() - began

    def end(self, wait: float = PATIENCE, since: float = 0.0) -> list[Json]:
        """Return how the connection ends (``closed``, ``reset``, or ``open`` if it does not), and after how many seconds
        from now or from ``since``."""
        began = since or CLOCK.monotonic()
        self._socket.settimeout(wait)
        try:
            how = "data" if self._socket.recv(65536) else "closed"
        except TimeoutError:
            how = "open"
        except ConnectionResetError:
            how = "reset"
        self._socket.settimeout(PATIENCE)
        return [how, CLOCK.monotonic() - began]


class ProbedApi(Links):
    """One server, embedded or real. Behind its proxies is a server that sends back what it receives."""

    def __init__(self, url: str) -> None:
        super().__init__(url)
        self.echo = ThreadingTCPServer(("127.0.0.1", 0), Echo)
        self.upstream = f"127.0.0.1:{self.echo.server_address[1]}"
        threading.Thread(target=self.echo.serve_forever, args=(0.01,), daemon=True).start()
        self.clear()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.clear()
        self.close_echo()

    def close_echo(self) -> None:
        """Stop the server behind the proxies; their connections to it must have ended."""
        self.echo.shutdown()
        self.echo.server_close()

    def remove_toxic(self) -> None:
        """Remove the toxic t from the proxy p."""
        assert self.ask("DELETE", "/proxies/p/toxics/t")[0] == 204

    def client(self, name: str = "p") -> Client:
        """Connect to a proxy."""
        return Client(self.ask("GET", f"/proxies/{name}")[1]["listen"])


def rounded(seconds: float, wanted: float, more: float = 2.0) -> float:
    """Return ``wanted`` if it took that long, or up to ``more`` longer on a busy machine; else the seconds."""
    return wanted if wanted - 0.01 <= seconds <= wanted + more else seconds
