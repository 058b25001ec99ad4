"""Connect to the API server through an HTTP, HTTPS or SOCKS proxy."""

from __future__ import annotations

import socket
import ssl
from base64 import b64encode
from http import HTTPStatus
from http.client import HTTPResponse
from urllib.parse import unquote, urlsplit

import socks

PORTS = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080, "socks4": 1080, "socks4a": 1080}
"""The supported proxy schemes, each with its default port."""


class Proxy:
    """A proxy, identified by its URL. ``headers`` holds the credentials for an HTTP proxy."""

    def __init__(self, url: str, tls: ssl.SSLContext | None) -> None:
        """Parse a proxy URL. ``tls`` holds the API server's TLS settings, which also apply to the proxy, as in kubectl.

        Raises:
            ValueError: the URL cannot be used. The message omits the URL, which may contain a password.
        """
        url = url if "://" in url else f"http://{url}"
        try:
            self._url = urlsplit(url)
            default_port = PORTS[self._url.scheme]
            self._address = self._url.hostname or "", self._url.port or default_port
        except (ValueError, KeyError):
            self._address = "", 0
        if not self._address[0]:
            raise ValueError(f"the proxy URL is invalid; use SCHEME://HOST:PORT (schemes: {', '.join(PORTS)})")
        self.is_socks = self._url.scheme.startswith("socks")
        login = f"{unquote(self._url.username or '')}:{unquote(self._url.password or '')}"
        self.headers = (("Proxy-Authorization", f"Basic {b64encode(login.encode()).decode()}"),) if login != ":" else ()
        self._tls = tls

    def __str__(self) -> str:
        """Return the URL without its user name and password."""
        return f"{self._url.scheme}://{_join(*self._address)}"

    def connect(self, timeout: float, server: tuple[str, int] | None = None) -> socket.socket:
        """Open a tunnel to ``server`` through the proxy, which resolves the server's host name.

        Without ``server``, connect to the HTTP proxy itself.

        Raises:
            OSError, HTTPException: the connection failed.
        """
        if self.is_socks and server:
            return self._connect_with_socks(timeout, server)
        connection = socket.create_connection(self._address, timeout)
        try:
            if self._url.scheme == "https":
                tls = self._tls or ssl.create_default_context()
                connection = tls.wrap_socket(connection, server_hostname=self._address[0])
            if server:
                self._ask_for_tunnel(connection, _join(*server))
        except BaseException:
            connection.close()
            raise
        return connection

    def _ask_for_tunnel(self, connection: socket.socket, address: str) -> None:
        headers = [f"{name}: {value}" for name, value in (("Host", address), *self.headers)]
        connection.sendall("\r\n".join([f"CONNECT {address} HTTP/1.1", *headers, "", ""]).encode("ascii"))
        with HTTPResponse(connection, method="CONNECT") as response:
            response.begin()
        if response.status != HTTPStatus.OK:
            raise ConnectionError(f"the proxy returned {response.status} {response.reason}")

    def _connect_with_socks(self, timeout: float, server: tuple[str, int]) -> socket.socket:
        kind = socks.SOCKS4 if self._url.scheme.startswith("socks4") else socks.SOCKS5
        user, password = (unquote(text) if text else None for text in (self._url.username, self._url.password))
        connection: socket.socket = socks.create_connection(
            server, timeout, None, kind, *self._address, proxy_username=user, proxy_password=password
        )
        return connection


def _join(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
