"""A single proxy in the embedded toxiproxy server.

The proxy accepts connections, applies its toxics to the traffic, and forwards the traffic upstream.
"""

import asyncio
import os
import socket
import struct
from contextlib import suppress
from ipaddress import IPv4Address
from random import Random

from simian_army.embedded.toxiproxy.event_loop import Listener
from simian_army.embedded.toxiproxy.json_values import ApiError, Json
from simian_army.embedded.toxiproxy.link import ToxicPipe
from simian_army.embedded.toxiproxy.toxics import STREAMS, Toxic

_RESET = struct.pack("ii", 1, 0)  # linger for 0 s: closing drops unsent data and resets the connection
_LOCAL = {"": "127.0.0.1", "localhost": "127.0.0.1", "::1": "::1"}


class Proxy:
    """A TCP proxy that listens only on loopback. Its toxics are preserved across restarts."""

    def __init__(self, name: str, listen: str, upstream: str, rng: Random) -> None:
        self.name = name
        self.listen = listen
        self.upstream = upstream
        self.enabled = False
        self.toxics: list[Toxic] = []
        self._rng = rng
        self._listener = Listener(self._serve)
        self._links: list[tuple[str, ToxicPipe]] = []

    def as_json(self) -> Json:
        """Return the proxy in the API's format, with the ``upstream`` toxics first."""
        toxics = [toxic.as_json() for stream in STREAMS for toxic in self.toxics if toxic.direction == stream]
        return {
            "name": self.name,
            "listen": self.listen,
            "upstream": self.upstream,
            "enabled": self.enabled,
            "toxics": toxics,
        }

    def differs(self, listen: str, upstream: str) -> bool:
        """Return True if ``listen`` or ``upstream`` differs from the current setting, so the proxy must restart.

        Raises:
            ApiError: ``listen`` has no port, or is not a loopback address.
        """
        return self.listen != joined(*listen_address(listen)) or self.upstream != upstream

    def start(self) -> None:
        """Start listening on the proxy's address. Port 0 selects a free port.

        Raises:
            ApiError: the address cannot be used.
        """
        host, port = listen_address(self.listen)
        try:
            self.listen = joined(*self._listener.open(host, port))
        except (OSError, OverflowError) as error:
            raise ApiError(500, f"listen tcp {joined(host, port)}: bind: {_error_text(error)}") from error
        self.enabled = True

    async def stop(self) -> None:
        """Stop listening, and close every connection."""
        self.enabled = False
        await self._listener.close()

    def find(self, name: str) -> Toxic:
        """Return the toxic with this name.

        Raises:
            ApiError: the toxic does not exist.
        """
        for toxic in self.toxics:
            if toxic.name == name:
                return toxic
        raise ApiError(404, "toxic not found")

    def add(self, toxic: Toxic) -> None:
        """Add a toxic; it affects open connections too.

        Raises:
            ApiError: a toxic with that name already exists.
        """
        if any(toxic.name == other.name for other in self.toxics):
            raise ApiError(409, "toxic already exists")
        self.toxics.append(toxic)
        for link in self._links_of(toxic):
            link.add([toxic])

    def remove(self, toxic: Toxic) -> None:
        """Remove a toxic. Any data that it delayed is sent immediately."""
        self.toxics.remove(toxic)
        for link in self._links_of(toxic):
            link.remove(toxic)
        toxic.over.set()

    def changed(self, toxic: Toxic) -> None:
        """Apply the new attributes of a toxic to open connections."""
        for link in self._links_of(toxic):
            link.change(toxic)

    def _links_of(self, toxic: Toxic) -> list[ToxicPipe]:
        return [link for stream, link in self._links if stream == toxic.direction]

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, ValueError):  # the upstream cannot be reached: close the connection
            await self._connect(reader, writer)

    async def _connect(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        host, _, port = self.upstream.rpartition(":")
        upstream_reader, upstream_writer = await asyncio.open_connection(host.strip("[]"), int(port))
        links = [
            ("upstream", ToxicPipe(reader, upstream_writer, self._rng)),
            ("downstream", ToxicPipe(upstream_reader, writer, self._rng)),
        ]
        for stream, link in links:
            link.add(toxic for toxic in self.toxics if toxic.direction == stream)
        if any(toxic.type == "reset_peer" for toxic in self.toxics):
            for side in (writer, upstream_writer):
                side.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
        self._links += links
        try:
            await asyncio.gather(*(link.run() for _, link in links), return_exceptions=True)
        except asyncio.CancelledError:
            upstream_writer.transport.abort()
            raise
        finally:
            for pair in links:
                self._links.remove(pair)
            upstream_writer.close()


def listen_address(listen: str) -> tuple[str, int]:
    """Parse a listen address into its host and port.

    Raises:
        ApiError: the address has no port, or is not a loopback address.
    """
    if not listen:
        return "127.0.0.1", 0
    host, colon, port = listen.rpartition(":")
    if not colon or not port.isdigit():
        raise ApiError(500, f"listen tcp: address {listen}: missing port in address")  # the real server's wording
    must_be_local(listen)
    host = host.strip("[]")
    return _LOCAL.get(host, host), int(port)


def must_be_local(listen: str) -> None:
    """Verify that a listen address is on loopback, so that only this machine can reach the proxy.

    Raises:
        ApiError: the address is not on loopback.
    """
    host = listen.rpartition(":")[0].strip("[]")
    with suppress(ValueError):  # a name other than localhost may resolve to any address
        if host in _LOCAL or IPv4Address(host).is_loopback:
            return
    raise ApiError(400, f"the embedded toxiproxy listens on loopback only, not on {host}")


def joined(host: str, port: int) -> str:
    """Return ``host:port``, with brackets around an IPv6 address."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _error_text(error: Exception) -> str:
    code = getattr(error, "errno", None)
    return os.strerror(code).lower() if code else str(error)
