"""An application that depends on other Services, and exports its response times.

    frontend.py PATIENCE NAME=HOST...

It calls the Services round-robin, and returns a fallback after PATIENCE seconds. ``/metrics`` counts total and fast
responses per Service. Uses only the standard library, because it runs in the agent's image.
"""

from __future__ import annotations  # noqa: TID251

import asyncio
import sys
import time
from collections import Counter
from itertools import cycle

FAST = 1.0
"""Seconds."""
OK = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s"


class Frontend:
    """Serves and counts requests."""

    def __init__(self, patience: float, services: dict[str, str]) -> None:
        self.patience = patience
        self.services = services
        self.next = cycle(services)
        self.answers = Counter[str]()
        self.fast = Counter[str]()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve the requests on one connection."""
        try:
            while request := await reader.readuntil(b"\r\n\r\n"):
                if request.startswith(b"GET /metrics"):
                    body = self.metrics()
                else:
                    body = "ready" if b"kube-probe" in request else await self.answer()
                writer.write(OK % (len(body), body.encode()))
                await writer.drain()
        except (OSError, asyncio.IncompleteReadError):
            pass  # the client disconnected
        finally:
            writer.close()

    async def answer(self) -> str:
        """Handle one request by calling the next Service, with a fallback if the call fails or times out."""
        start = time.perf_counter()
        service = next(self.next)
        try:
            async with asyncio.timeout(self.patience):
                answer = await ask(self.services[service])
        except (OSError, EOFError):  # TimeoutError is an OSError
            answer = "without"
        self.answers[service] += 1
        self.fast[service] += time.perf_counter() - start <= FAST
        return answer

    def metrics(self) -> str:
        """Return a histogram with one finite bucket, in the Prometheus text format."""
        return "".join(
            f'answer_seconds_bucket{{service="{service}",le="{limit}"}} {counts[service]}\n'
            for service in self.services
            for limit, counts in ((FAST, self.fast), ("+Inf", self.answers))
        )


async def ask(host: str) -> str:
    """Call a Service over a new connection."""
    reader, writer = await asyncio.open_connection(host, 80)
    try:
        writer.write(b"GET / HTTP/1.1\r\nHost: service\r\n\r\n")
        await reader.readuntil(b"\r\n\r\n")
        return "with"
    finally:
        writer.close()


async def main(patience: str, *services: str) -> None:
    """Serve forever."""
    frontend = Frontend(float(patience), dict(service.split("=") for service in services))
    server = await asyncio.start_server(frontend.serve, "", 8080)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
