"""The proxies that ``simian demo`` uses. They run on an embedded toxiproxy server and share one upstream service."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from types import TracebackType
from typing import Self
from urllib.parse import urlsplit

from simian_army.core.util.clock import SystemClock
from simian_army.core.util.values import Value
from simian_army.embedded.toxiproxy.event_loop import Listener, LoopThread
from simian_army.embedded.toxiproxy.http_protocol import Reply, Request, serve
from simian_army.embedded.toxiproxy.server import ToxiServer

OPTED_IN = "shop-*"
"""The name pattern of the proxies that are opted in to faults in the demo."""


class DemoProxies(Value):
    """The URLs of the demo's toxiproxy server: ``url`` for its API, and ``front`` for the ``shop-web`` proxy."""

    url: str
    front: str


@contextmanager
def demo_proxies() -> Iterator[DemoProxies]:
    """Run three proxies for the same service: ``shop-web``, ``shop-cart`` and ``till-bank``.

    Only the first two have opted in to faults.
    """
    with Backend() as shop, ToxiServer() as server:
        proxies = {
            name: server.apply({"name": name, "listen": "127.0.0.1:0", "upstream": shop.address})
            for name in ("shop-web", "shop-cart", "till-bank")
        }
        yield DemoProxies(server.url, f"http://{proxies['shop-web']['listen']}")


_TIMEOUT = 30.0  # seconds


class Backend:
    """A backend on 127.0.0.1 that responds to every request with 200 ``ok``. Its ``address`` is ``host:port``."""

    def __init__(self) -> None:
        self._loop = LoopThread("shop")
        self._listener = Listener(self._serve)
        self.address = ""

    def __enter__(self) -> Self:
        self._loop.start()
        self._loop.run(self._open())
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._loop.run(self._listener.close())
        self._loop.stop()

    async def _open(self) -> None:
        self.address = "{}:{}".format(*self._listener.open("127.0.0.1", 0))

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await serve(reader, writer, self._answer)

    async def _answer(self, request: Request) -> Reply:
        del request
        return Reply(200, b"ok", {"Content-Type": "text/plain"})


def request_seconds(url: str) -> float:
    """Time one request, in seconds, from opening a new connection to receiving the last byte of the response.

    Raises:
        OSError, http.client.HTTPException: there was no response.
    """
    clock = SystemClock()
    parts = urlsplit(url)
    began = clock.monotonic()
    connection = HTTPConnection(parts.netloc, timeout=_TIMEOUT)
    try:
        connection.request("GET", parts.path or "/")
        connection.getresponse().read()
    finally:
        connection.close()
    return clock.monotonic() - began
