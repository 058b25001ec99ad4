"""The application that is slowed down: an HTTP server that keeps connections open and can stream.

``/`` returns the pod's name; ``/stream`` sends a line every 0.1 s until the client disconnects. The server keeps
running for a few seconds after SIGTERM, so that no client is cut off while kube-proxy still routes connections to it.
Uses only the standard library, because it runs in the agent's image.
"""

from __future__ import annotations  # noqa: TID251

import asyncio
import os
import signal

GOODBYE = 4.0


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Serve the requests on one connection."""
    name = os.environ["HOSTNAME"].encode()
    try:
        while request := await reader.readuntil(b"\r\n\r\n"):
            if request.startswith(b"GET /stream"):
                writer.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n")
                while True:
                    writer.write(name + b"\n")
                    await writer.drain()
                    await asyncio.sleep(0.1)
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(name), name))
            await writer.drain()
    except (OSError, asyncio.IncompleteReadError):
        pass  # the client disconnected
    finally:
        writer.close()


async def main() -> None:
    """Serve until a few seconds after SIGTERM."""
    told = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, told.set)
    await asyncio.start_server(serve, "", 8080, backlog=1024)
    await told.wait()
    await asyncio.sleep(GOODBYE)


if __name__ == "__main__":
    asyncio.run(main())
