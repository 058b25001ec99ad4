"""A client for the application. Prints one line per request: start time, duration in ms and response.

    client.py new HOST RATE      RATE requests per second, each on a new connection, regardless of response time
    client.py kept HOST RATE     sequential requests over one keep-alive connection
    client.py stream HOST        one request with an endless response; prints each line received, with the ms since
                                 the previous line, or since the request

For ``new``, HOST may include a port and a path, and RATE may be followed by the method and the Host header.
A failed request prints ``-`` and the error instead of a response.
Uses only the standard library, because it runs in the agent's image.
"""

from __future__ import annotations  # noqa: TID251

import asyncio
import signal
import sys
import time
from urllib.parse import urlsplit

PATIENCE = 20.0


def tell(start: float, answer: str) -> None:
    """Print one result."""
    taken = time.perf_counter() - start
    print(f"{time.time() - taken:.3f} {taken * 1000:.2f} {answer}")  # noqa: TID251 - runs without simian_army


async def ask(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, path: str = "/", method: str = "GET", site: str = "shop"
) -> str:
    """Send a request, and return the response body. Raises OSError unless the status is 200."""
    writer.write(f"{method} {path} HTTP/1.1\r\nHost: {site}\r\n\r\n".encode())
    head = await reader.readuntil(b"\r\n\r\n")
    status = int(head.split()[1])
    if status != 200:
        raise OSError(f"status {status}")
    length = int(head.lower().partition(b"content-length: ")[2].partition(b"\r\n")[0])
    return (await reader.readexactly(length)).decode().strip()


async def ask_anew(host: str, *request: str) -> None:
    """Send a request over a new connection."""
    url = urlsplit(f"//{host}")
    start = time.perf_counter()
    writer = None
    try:
        async with asyncio.timeout(PATIENCE):
            reader, writer = await asyncio.open_connection(url.hostname, url.port or 80)
            tell(start, await ask(reader, writer, url.path or "/", *request))
    except (OSError, EOFError) as error:
        tell(start, f"- {error!r}")
    finally:
        if writer:
            writer.close()


async def new(host: str, rate: float, *request: str) -> None:
    """Send requests at a constant rate."""
    begin = time.perf_counter()
    tasks = set[asyncio.Task[None]]()
    for number in range(sys.maxsize):
        await asyncio.sleep(begin + number / rate - time.perf_counter())
        task = asyncio.create_task(ask_anew(host, *request))
        tasks.add(task)
        task.add_done_callback(tasks.discard)


async def kept(host: str, rate: float) -> None:
    """Send requests over one connection, and reconnect when it closes."""
    while True:
        start = time.perf_counter()
        try:
            reader, writer = await asyncio.open_connection(host, 80)
            while True:
                start = time.perf_counter()
                tell(start, await ask(reader, writer))
                await asyncio.sleep(1 / rate)
        except (OSError, EOFError) as error:
            tell(start, f"- {error!r}")
            await asyncio.sleep(1 / rate)


async def stream(host: str) -> None:
    """Read a streaming response, and reconnect if it ends."""
    while True:
        start = time.perf_counter()
        try:
            reader, writer = await asyncio.open_connection(host, 80)
            writer.write(b"GET /stream HTTP/1.1\r\nHost: shop\r\n\r\n")
            await reader.readuntil(b"\r\n\r\n")
            while True:
                tell(start, (await reader.readuntil(b"\n")).decode().strip())
                start = time.perf_counter()
        except (OSError, EOFError) as error:
            tell(start, f"- {error!r}")
            await asyncio.sleep(0.1)


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # a shell's background job would otherwise ignore it
    kind, host, *options = sys.argv[1:]
    asyncio.run({"new": new, "kept": kept, "stream": stream}[kind](host, *map(float, options[:1]), *options[1:]))
