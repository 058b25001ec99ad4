"""The small HTTP server that runs in the demo's test pods.

It has a deliberate flaw for the resilience tests to find: on SIGTERM, it stops accepting connections too early.
"""

import asyncio
from contextlib import suppress

_RESPONSE = b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\nConnection: close\r\n\r\n[]\n"


class DemoServer:
    """Responds to every request, and stops listening as soon as it is asked to terminate.

    That looks like a graceful shutdown, but it drops requests, because Kubernetes keeps sending traffic to a pod for a
    few seconds after SIGTERM.
    """

    def __init__(self) -> None:
        self._server: asyncio.Server | None = None

    async def start(self) -> int:
        """Listen on ``127.0.0.1`` using a free port, and return the port number."""
        self._server = await asyncio.start_server(_respond, "127.0.0.1", 0)
        return int(self._server.sockets[0].getsockname()[1])

    def terminate(self) -> None:
        """Handle SIGTERM: finish open requests, but accept no new connections."""
        if self._server:
            self._server.close()


async def _respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError, EOFError, asyncio.LimitOverrunError):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(_RESPONSE)
        await writer.drain()
    writer.close()
