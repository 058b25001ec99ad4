"""Forward a connection's data in the embedded toxiproxy, applying toxics (network effects such as latency).

Each direction of a connection is handled separately.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from random import Random

from simian_army.embedded.toxiproxy.toxics import ATTRIBUTES, Toxic

_CHUNK = 1 << 15  # bytes
_MAX_WAITING = 1024  # the maximum number of queued chunks
_STEP = 0.1  # seconds' worth of data that a bandwidth toxic sends per write
_MS = 1000


@dataclass(slots=True)
class _Chunk:
    """The bytes from one socket read.

    ``since`` is the event loop time from which the chunk's next delay is measured.
    """

    data: bytes
    since: float


class ToxicPipe:
    """Forwards one direction of a connection through the toxics, until a peer or a toxic closes the connection."""

    def __init__(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter, rng: Random) -> None:
        self._source = source
        self._sink = sink
        self._rng = rng
        self._loop = asyncio.get_running_loop()
        self._queue: asyncio.Queue[_Chunk | None] = asyncio.Queue(_MAX_WAITING)
        self._toxics: list[Toxic] = []
        self._free: dict[Toxic, float] = {}  # for each ``bandwidth`` toxic, when earlier data will have been sent
        self._timeouts: dict[Toxic, asyncio.TimerHandle] = {}
        self._passed: Counter[Toxic] = Counter()  # bytes by ``limit_data`` toxic
        self._task: asyncio.Task[None] | None = None
        self._dividing = {"bandwidth": self._limit_rate, "slicer": self._slice, "limit_data": self._limit_data}

    async def run(self) -> None:
        """Forward data until the stream ends, then close the destination connection."""
        self._task = asyncio.current_task()
        reading = asyncio.create_task(self._read())
        try:
            with suppress(OSError):
                while chunk := await self._queue.get():
                    await self._pass(chunk, tuple(self._toxics))
                await self._end()
        finally:
            for timeout in self._timeouts.values():
                timeout.cancel()
            reading.cancel()
            self._sink.close()
            await asyncio.gather(reading, return_exceptions=True)

    def add(self, toxics: Iterable[Toxic]) -> None:
        """Apply toxics to this connection at random. A toxic's ``toxicity`` is its chance of being applied."""
        for toxic in toxics:
            if self._rng.random() < toxic.toxicity:
                self._toxics.append(toxic)
                self._start_timeout(toxic)

    def remove(self, toxic: Toxic) -> None:
        """Remove a toxic. Removing a ``timeout`` toxic closes the connection, because data may have been lost."""
        if toxic in self._toxics:
            self._forget(toxic)
        if toxic.type == "timeout":
            self._close()

    def change(self, toxic: Toxic) -> None:
        """Apply a toxic's new attributes, and randomly decide again whether it affects this connection."""
        if toxic in self._toxics:
            self._forget(toxic)
        self.add([toxic])

    def _forget(self, toxic: Toxic) -> None:
        self._toxics.remove(toxic)
        self._free.pop(toxic, None)
        timeout = self._timeouts.pop(toxic, None)
        if timeout:
            timeout.cancel()

    def _start_timeout(self, toxic: Toxic) -> None:
        """Start the timer for a ``timeout`` toxic. The timer restarts whenever data is dropped."""
        if toxic.type != "timeout" or toxic.attributes["timeout"] <= 0:
            return
        old = self._timeouts.pop(toxic, None)
        if old:
            old.cancel()
        self._timeouts[toxic] = self._loop.call_later(toxic.attributes["timeout"] / _MS, self._close)

    def _close(self) -> None:
        if self._task:
            self._task.cancel()

    async def _read(self) -> None:
        with suppress(OSError):
            while data := await self._source.read(_CHUNK):
                await self._queue.put(_Chunk(data, self._loop.time()))
        await self._queue.put(None)

    async def _end(self) -> None:
        for toxic in tuple(self._toxics):
            if toxic.type in ("reset_peer", "slow_close"):
                await self._wait(toxic, toxic.attributes[ATTRIBUTES[toxic.type][0]] / _MS)

    async def _pass(self, chunk: _Chunk, toxics: Sequence[Toxic]) -> None:
        """Send a chunk through the toxics that are still active."""
        for index, toxic in enumerate(toxics):
            if toxic not in self._toxics:
                continue
            if toxic.type == "timeout":
                self._start_timeout(toxic)
                return
            if toxic.type in self._dividing:
                await self._dividing[toxic.type](chunk, toxic, toxics[index + 1 :])
                return
            if toxic.type == "reset_peer":
                await self._reset(toxic)
            elif toxic.type == "latency":
                await self._delay(chunk, toxic)
        await self._write(chunk.data)

    async def _write(self, data: bytes) -> None:
        if self._sink.is_closing():
            raise ConnectionResetError("the destination connection is closed")
        self._sink.write(data)
        await self._sink.drain()

    async def _reset(self, toxic: Toxic) -> None:
        await self._wait(toxic, toxic.attributes["timeout"] / _MS)
        raise ConnectionResetError("connection reset by the reset_peer toxic")

    async def _delay(self, chunk: _Chunk, toxic: Toxic) -> None:
        latency = toxic.attributes["latency"]
        jitter = toxic.attributes["jitter"]
        if jitter > 0:
            latency += self._rng.randrange(-jitter, jitter)
        chunk.since += latency / _MS
        await self._wait(toxic, chunk.since - self._loop.time())

    async def _limit_rate(self, chunk: _Chunk, toxic: Toxic, rest: Sequence[Toxic]) -> None:
        """Send data in pieces at the limited rate. If the toxic is removed, send the rest immediately."""
        data = chunk.data
        while data and toxic in self._toxics:
            rate = toxic.attributes["rate"] * _MS  # bytes a second
            if rate <= 0:
                await toxic.over.wait()
                continue
            piece = data[: max(1, int(rate * _STEP))]
            ready = max(self._free.get(toxic, 0.0), self._loop.time()) + len(piece) / rate
            self._free[toxic] = ready
            if await self._wait(toxic, ready - self._loop.time()):
                continue
            data = data[len(piece) :]
            await self._pass(_Chunk(piece, self._loop.time()), rest)
        if data:
            await self._pass(_Chunk(data, self._loop.time()), rest)

    async def _slice(self, chunk: _Chunk, toxic: Toxic, rest: Sequence[Toxic]) -> None:
        """Send data in small pieces with a delay after each. If the toxic is removed, send the rest immediately."""
        average, variation, delay = (toxic.attributes[name] for name in ATTRIBUTES["slicer"])
        start = 0
        for size in self._piece_sizes(len(chunk.data), average, variation):
            await self._pass(_Chunk(chunk.data[start : start + size], chunk.since), rest)
            start += size
            if await self._wait(toxic, delay / _MS / _MS):
                break
        if chunk.data[start:]:
            await self._pass(_Chunk(chunk.data[start:], chunk.since), rest)

    def _piece_sizes(self, size: int, average: int, variation: int) -> Iterator[int]:
        """Split ``size`` bytes into slices of about ``average`` bytes, and yield the size of each slice.

        Like the real toxiproxy server, this halves the data repeatedly until the slices are small enough.
        """
        middle = size // 2 + (self._rng.randrange(-variation, variation) if variation > 0 else 0)
        if size - average <= variation or not 0 < middle < size:
            yield size
            return
        yield from self._piece_sizes(middle, average, variation)
        yield from self._piece_sizes(size - middle, average, variation)

    async def _limit_data(self, chunk: _Chunk, toxic: Toxic, rest: Sequence[Toxic]) -> None:
        limit = toxic.attributes["bytes"]
        data = chunk.data[: max(0, limit - self._passed[toxic])]
        self._passed[toxic] += len(data)
        if data:
            await self._pass(_Chunk(data, chunk.since), rest)
        if self._passed[toxic] >= limit:
            raise ConnectionResetError("connection closed by the limit_data toxic")

    async def _wait(self, toxic: Toxic, seconds: float) -> bool:
        """Sleep for a toxic's delay. Return whether the toxic was removed during the wait."""
        if seconds <= 0:
            return False
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await toxic.over.wait()
                return True
        return False
