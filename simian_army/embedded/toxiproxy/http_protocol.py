"""The subset of HTTP/1.1 that toxiproxy clients use: request parsing and response writing."""

import asyncio
import posixpath
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from urllib.parse import unquote

from simian_army.core.util.values import Value

_MAX_BODY = 1 << 20  # bytes


class Request(Value):
    """An HTTP request.

    ``path`` is URL-decoded and excludes the query string. Header names are lowercase.
    """

    method: str
    path: str
    headers: Mapping[str, str]
    body: bytes = b""


@dataclass(frozen=True, slots=True)
class Reply:
    """The response to a request."""

    status: int
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)


type Answer = Callable[[Request], Awaitable[Reply]]


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, answer: Answer) -> None:
    """Handle a connection's requests until either side closes it."""
    with suppress(OSError, ValueError, asyncio.IncompleteReadError, asyncio.LimitOverrunError):
        while await _answer_next(reader, writer, answer):
            pass


def cleaned(path: str) -> str:
    """Return the path without empty, ``.`` or ``..`` segments. Requests are redirected to this canonical path."""
    plain = posixpath.normpath("/" + path.lstrip("/"))
    return plain if plain == "/" or not path.endswith("/") else f"{plain}/"


async def _answer_next(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, answer: Answer) -> bool:
    head = await reader.readuntil(b"\r\n\r\n")
    first, *lines = head.decode("latin-1").split("\r\n")
    method, target, protocol = first.split(" ")
    headers = {
        name.strip().lower(): value.strip() for name, _, value in (line.partition(":") for line in lines) if name
    }
    length = int(headers.get("content-length") or 0)
    keep_alive = protocol == "HTTP/1.1" and headers.get("connection", "").lower() != "close"
    if length > _MAX_BODY or "transfer-encoding" in headers:
        writer.write(_to_bytes(method, Reply(413, b"send a small body with its length\n"), keep_alive=False))
        await writer.drain()
        return False
    if headers.get("expect", "").lower() == "100-continue":
        writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
    body = await reader.readexactly(length)
    reply = await answer(Request(method, unquote(target.partition("?")[0], errors="replace"), headers, body))
    writer.write(_to_bytes(method, reply, keep_alive=keep_alive))
    await writer.drain()
    return keep_alive


def _to_bytes(method: str, reply: Reply, *, keep_alive: bool) -> bytes:
    lines = [f"HTTP/1.1 {reply.status} {HTTPStatus(reply.status).phrase}"]
    lines += [f"{name}: {value}" for name, value in reply.headers.items()]
    if reply.status != 204:
        lines.append(f"Content-Length: {len(reply.body)}")
    if not keep_alive:
        lines.append("Connection: close")
    return "\r\n".join([*lines, "", ""]).encode("latin-1") + (b"" if method == "HEAD" else reply.body)
