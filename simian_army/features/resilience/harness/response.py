"""Read an HTTP/1 response, following the framing rules of RFC 9112, section 6.3.

``http.client`` would need a thread per request, and a stock image has no other parser.
"""

from __future__ import annotations  # noqa: TID251

import asyncio
import contextlib
import re

from simian_army.features.resilience.harness import clock
from simian_army.features.resilience.harness.messages import STREAM_SAMPLE

REDIRECTS = (301, 302, 303, 307, 308)
_WITHOUT_BODY = (204, 304)
_SWITCHING_PROTOCOLS = 101
_CHUNK = 65_536
_LONGEST_LOCATION = 200
"""Enough to recognise a redirect's target, which is repeated for every request in the pod's log."""


class Response:
    """A response, as far as it has arrived. See ``Request``; here, ``location`` is complete and may hold secrets."""

    def __init__(self) -> None:
        self.status = 0
        self.closes = False
        self.has_length = True
        self.unframed = -1
        self.location = ""
        self.hides_location = False

    @property
    def public_location(self) -> str:
        """The redirect's target without its parameters (such as ``;jsessionid``), query, fragment and user."""
        without_user = re.sub(r"^([^/?#]*//)[^/?#]*@", r"\1", self.location)
        return re.split(r"[?#;]", without_user)[0][:_LONGEST_LOCATION]

    async def read(self, reader: asyncio.StreamReader, *, is_endless: bool, is_head: bool = False) -> None:
        """Read the response to its end, or only a sample of an endless one.

        Raises:
            ValueError: the response is not valid HTTP.
            EOFError: the connection ended too early.
        """
        headers = await self._read_head(reader)
        length = 0 if is_head or self.status in _WITHOUT_BODY else _length(headers)
        if length is not None:
            await _skip(reader, length)
            return
        self.has_length = False
        is_chunked = _tokens(headers, "transfer-encoding")[-1:] == ["chunked"]
        self.closes = self.closes or not is_chunked
        body = _skip_chunks(reader) if is_chunked else self._skip_unframed(reader)
        if is_endless:
            with contextlib.suppress(clock.Timeout):
                await asyncio.wait_for(body, STREAM_SAMPLE)
        else:
            await body

    async def _read_head(self, reader: asyncio.StreamReader) -> dict[str, list[str]]:
        while self.status < 200:  # skips interim responses, such as 103 Early Hints
            if self.status == _SWITCHING_PROTOCOLS or await reader.readexactly(5) != b"HTTP/":
                raise ValueError
            status_line, *lines = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").split("\r\n")
            version, _, status = status_line.partition(" ")
            self.status = _number(status[:3])
        headers: dict[str, list[str]] = {}
        for line in lines:
            name, _, value = line.partition(":")
            headers.setdefault(name.lower(), []).append(value.strip(" \t"))
        options = _tokens(headers, "connection")
        self.closes = "close" in options or (version == "1.0" and "keep-alive" not in options)
        if self.status in REDIRECTS and "location" in headers and not self.hides_location:
            self.location = re.sub(r"[^!-~]", lambda byte: f"%{ord(byte[0]):02X}", headers["location"][0])
        return headers

    async def _skip_unframed(self, reader: asyncio.StreamReader) -> None:
        size = 0
        while count := len(await reader.read(_CHUNK)):
            size += count
        self.unframed = size


def _tokens(headers: dict[str, list[str]], name: str) -> list[str]:
    """Return the items of a header that is a comma-separated list, and may be repeated."""
    return [token.strip().lower() for value in headers.get(name, ()) for token in value.split(",")]


def _length(headers: dict[str, list[str]]) -> int | None:
    if "transfer-encoding" in headers or "content-length" not in headers:
        return None
    lengths = {_number(token) for token in _tokens(headers, "content-length")}
    if len(lengths) > 1:
        raise ValueError
    return lengths.pop()


def _number(digits: str, base: int = 10) -> int:
    if not digits.isalnum():  # int() would accept signs and underscores
        raise ValueError
    return int(digits, base)


async def _skip(reader: asyncio.StreamReader, size: int) -> None:
    while size > 0:
        count = len(await reader.read(min(size, _CHUNK)))
        if not count:
            raise EOFError
        size -= count


async def _skip_chunks(reader: asyncio.StreamReader) -> None:
    while size := _number((await reader.readuntil(b"\n")).partition(b";")[0].strip().decode(), 16):
        await _skip(reader, size + len(b"\r\n"))
    while (await reader.readuntil(b"\n")).strip():  # trailers
        pass
