"""The embedded toxiproxy server, whose HTTP API and proxies listen on free ports on 127.0.0.1."""

import asyncio
from collections.abc import Mapping, Sequence
from email.utils import format_datetime
from random import Random
from typing import Any

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.values import replace
from simian_army.embedded import EmbeddedServer, Write
from simian_army.embedded.toxiproxy.api import Api
from simian_army.embedded.toxiproxy.event_loop import Listener, LoopThread
from simian_army.embedded.toxiproxy.http_protocol import Reply, Request, serve
from simian_army.embedded.toxiproxy.json_values import object_of

RANDOM_SEED = 20261123  # the same seed selects the same connections


class ToxiServer(EmbeddedServer):
    """An embedded toxiproxy server.

    ``seed`` lists the proxies to create at startup, in the JSON format of the toxiproxy API. Port 0 selects a free
    port. The ``writes`` attribute records every write request that the server has handled.
    """

    def __init__(self, seed: Sequence[Mapping[str, Any]] = (), *, port: int = 0, clock: Clock | None = None) -> None:
        self.writes: list[Write] = []
        self._seed = seed
        self._port = port
        self._clock = clock or SystemClock()
        self._loop = LoopThread("toxi")
        self._api = Api(Random(RANDOM_SEED))  # noqa: S311 - tests and demos must be repeatable
        self._listener = Listener(self._serve)

    @property
    def url(self) -> str:
        """The URL of the toxiproxy API, once the server has started."""
        return f"http://127.0.0.1:{self._port}"

    def start(self) -> None:
        """Start the API and the initial proxies.

        Raises:
            OSError: the port is taken.
            ApiError: a proxy in ``seed`` is invalid.
        """
        self._loop.start()
        try:
            self._loop.run(self._open())
        except BaseException:  # including Ctrl-C, which would leave the thread running
            self.stop()
            raise

    def stop(self) -> None:
        """Close every connection and socket, end the thread, and drop all proxies."""
        if self._loop.running:
            self._loop.run(self._close())
        self._loop.stop()

    def apply(self, proxy: Mapping[str, Any]) -> dict[str, Any]:
        """Create a proxy and return its API representation, which includes the actual listen address.

        Raises:
            ApiError: the proxy is invalid.
        """
        return self._loop.run(self._add_proxy(proxy))

    async def _open(self) -> None:
        self._port = self._listener.open("127.0.0.1", self._port)[1]
        for proxy in self._seed:
            await self._add_proxy(proxy)

    async def _close(self) -> None:
        await self._listener.close()
        await self._api.close()
        self._api.proxies.clear()

    async def _add_proxy(self, proxy: Mapping[str, Any]) -> dict[str, Any]:
        return self._api.add_proxy(object_of(dict(proxy), "a proxy")).as_json()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await serve(reader, writer, self._answer)

    async def _answer(self, request: Request) -> Reply:
        reply = await self._api.answer(request)
        if request.method != "GET":
            agent = request.headers.get("user-agent", "")
            self.writes.append(Write(request.method, request.path, reply.status, agent))
        date = format_datetime(self._clock.now(), usegmt=True)
        return replace(reply, headers={**reply.headers, "Date": date})
