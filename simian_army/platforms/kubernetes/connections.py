"""Open connections to one API server, using its TLS settings and proxy."""

from __future__ import annotations

import hashlib
import selectors
import socket
import ssl
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import TypeAlias
from urllib.parse import urlsplit

from simian_army.core.values import Value
from simian_army.platforms.kubernetes.nested_tls import NestedTls
from simian_army.platforms.kubernetes.proxy import Proxy

Header: TypeAlias = tuple[str, str]

MOST_IDLE = 32
"""The maximum number of idle connections."""

CONNECT_TIMEOUT = 5.0
"""The timeout in seconds for each step of establishing a connection."""

_KEEP_ALIVE = {"TCP_KEEPIDLE": 30, "TCP_KEEPALIVE": 30, "TCP_KEEPINTVL": 15, "TCP_KEEPCNT": 9}
"""TCP keepalive options for detecting dead connections, as in kubectl.

Not every option is available on every operating system.
"""

SOCKET_OPTIONS = [
    (socket.IPPROTO_TCP, socket.TCP_NODELAY, 1),
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    *(
        (socket.IPPROTO_TCP, getattr(socket, name), value)
        for name, value in _KEEP_ALIVE.items()
        if hasattr(socket, name)
    ),
]

Pem = str | bytes
"""The path or the content of a PEM file with certificates or a key; empty if there is none."""


class Tls(Value):
    """TLS settings: the trusted CA and the client certificate. Without an ``authority``, the system CAs are used."""

    verify: bool = True
    server_name: str = ""
    authority: Pem = ""
    certificate: Pem = ""
    key: Pem = ""

    def __repr__(self) -> str:
        """Return a representation that omits the private key."""
        return f"Tls(verify={self.verify})"


class Access(Value):
    """An API server's address, and the credentials to present to it.

    ``authorization`` returns the Authorization header, or an empty string. ``headers`` are sent with every request.
    """

    host: str
    authorization: Callable[[], str] = lambda: ""
    headers: tuple[Header, ...] = ()
    tls: Tls = Tls()
    proxy: str = ""

    def __repr__(self) -> str:
        """Return a representation that omits all credentials, including any in the proxy URL."""
        return f"Access({self.host!r})"


class Session(Value):
    """A connection pool for one API server.

    ``authorize`` returns the authentication headers, in which a header name may appear more than once. ``authority`` is
    the SHA-256 fingerprint of the CA bundle that the connections trust, or empty if no bundle is configured.
    """

    host: str
    connections: Connections
    authorize: Callable[[], tuple[Header, ...]]
    authority: str = ""

    def close(self) -> None:
        """Close the idle connections."""
        self.connections.clear()


def open_session(access: Access) -> Session:
    """Create the connection pool without connecting.

    Raises:
        OSError, ValueError: a certificate cannot be loaded, or the server or proxy URL is invalid.
    """

    def authorize() -> tuple[Header, ...]:
        value = access.authorization()
        return (("Authorization", value), *access.headers) if value else access.headers

    host = access.host if "://" in access.host else f"http://{access.host}"  # kubectl defaults to HTTP too
    url = urlsplit(host)
    if url.scheme not in ("http", "https") or not url.hostname:
        raise ValueError(f"invalid server URL {access.host!r}; use the form https://api.example.com:6443")
    tls = _make_context(access.tls) if url.scheme == "https" else None
    authority = _fingerprint(tls) if tls and access.tls.verify and access.tls.authority else ""
    return Session(host, Connections(host, tls, access.tls.server_name, access.proxy), authorize, authority)


def _fingerprint(tls: ssl.SSLContext) -> str:
    """Hash the parsed certificates, so that their order and the layout of the PEM file do not matter."""
    return hashlib.sha256(b"".join(sorted(tls.get_ca_certs(binary_form=True)))).hexdigest()


def _make_context(tls: Tls) -> ssl.SSLContext:
    """Return an SSL context for all connections to share, so that the certificate files are read only once."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_alpn_protocols(["http/1.1"])
    if not tls.verify:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    elif tls.authority:
        with _as_file(tls.authority) as authority:
            context.load_verify_locations(authority)
    else:
        context.load_default_certs()
    if tls.certificate:
        with _as_file(tls.certificate) as certificate, _as_file(tls.key or tls.certificate) as key:
            try:
                # without a password, OpenSSL would prompt on the terminal
                context.load_cert_chain(certificate, key, password="")
            except ssl.SSLError as error:
                problem = "the client certificate and key do not match, or the key is encrypted"
                raise ValueError(f"{problem} ({error})") from None
    return context


@contextmanager
def _as_file(pem: Pem) -> Iterator[str]:
    """Yield the path of a file with this content, because OpenSSL loads certificates only from files."""
    if isinstance(pem, str):
        if not Path(pem).is_file():
            raise FileNotFoundError(f"the file {pem} does not exist")
        yield pem
        return
    with NamedTemporaryFile() as file:  # only this user can read it
        file.write(pem)
        file.flush()
        yield file.name


class NotSentError(OSError):
    """The connection failed, so the server has received nothing."""


class Message(Value):
    """A request to send. ``timeout`` is in seconds, and applies to connecting and to each read of the response."""

    method: str
    path: str
    headers: Sequence[Header]
    body: bytes | None
    timeout: float


class Connections:
    """A pool of HTTP connections to one API server, either direct or through a proxy.

    The pool uses ``http.client`` because urllib3 does not expose its sockets. Running a command in a container needs a
    raw socket for its WebSocket, with the same proxy and TLS settings as other requests. Avoiding urllib3 also saves
    0.02 s at start-up.
    """

    def __init__(self, url: str, tls: ssl.SSLContext | None = None, server_name: str = "", proxy: str = "") -> None:
        """Create an empty pool. ``server_name`` overrides the host name that the server's certificate must match.

        Raises:
            ValueError: ``url`` has an invalid port, or ``proxy`` is not a supported proxy URL.
        """
        self._idle: list[HTTPConnection] = []
        self._is_closed = False
        parts = urlsplit(url)
        self._host, self._port = parts.hostname or "", parts.port or (443 if tls else 80)
        self._tls, self._server_name, self._path = tls, server_name or self._host, parts.path
        self._proxy, self._is_forwarded = None, False
        self._headers: tuple[Header, ...] = ()
        if proxy:
            self._proxy = Proxy(proxy, tls)
            if not tls and not self._proxy.is_socks:  # many proxies open tunnels only to servers with TLS
                self._is_forwarded, self._path, self._headers = True, url, self._proxy.headers

    @contextmanager
    def send(self, message: Message) -> Iterator[HTTPResponse]:
        """Send a request once and yield the response. Redirects are not followed.

        Raises:
            NotSentError: the connection failed.
            OSError: the response is missing or incomplete.
            ValueError: a header is invalid.
        """
        connection = self._take_idle() or self._connect(min(message.timeout, CONNECT_TIMEOUT))
        is_done = False
        try:
            connection.sock.settimeout(message.timeout)
            connection.putrequest(message.method, self._path + message.path, skip_accept_encoding=True)
            for name, value in (*message.headers, *self._headers):
                connection.putheader(name, value)
            if message.body is not None:
                connection.putheader("Content-Length", str(len(message.body)))
            connection.endheaders(message.body)
            response = connection.getresponse()
            yield response
            is_read = response.isclosed() or response.length == 0  # before Python 3.12, it may stay open
            response.close()
            is_done = is_read and not response.will_close
        except HTTPException as error:
            raise ConnectionError(f"{type(error).__name__}: {error}") from error
        finally:
            if is_done and len(self._idle) < MOST_IDLE:
                self._idle.append(connection)
                if self._is_closed:  # the pool was closed while this request was in flight
                    self.clear()
            else:
                connection.close()

    def clear(self) -> None:
        """Close idle connections now, and active ones when their requests complete."""
        self._is_closed = True
        with suppress(IndexError):  # none is left
            while True:
                self._idle.pop().close()

    def __del__(self) -> None:
        """Close any connections that are still open."""
        self.clear()

    def _take_idle(self) -> HTTPConnection | None:
        """Return the most recently used connection that the server has not closed."""
        with suppress(IndexError):  # none is left
            while True:
                connection = self._idle.pop()
                with selectors.DefaultSelector() as selector:
                    selector.register(connection.sock, selectors.EVENT_READ)
                    if not selector.select(0):
                        return connection
                connection.close()
        return None

    def _connect(self, timeout: float) -> HTTPConnection:
        connection = HTTPConnection(self._host, self._port)
        connection.default_port = 443 if self._tls else 80
        connection.sock = self.open_socket(timeout, is_forwarded=self._is_forwarded)
        return connection

    def open_socket(self, timeout: float, *, is_forwarded: bool = False) -> socket.socket:
        """Open a socket to the server. The caller closes the socket.

        With ``is_forwarded``, the socket connects to the proxy instead, which forwards each request to the server.

        Raises:
            NotSentError: the server or proxy is unreachable.
        """
        connection = None
        try:
            server = self._host, self._port
            if self._proxy:
                connection = self._proxy.connect(timeout, None if is_forwarded else server)
            else:
                connection = socket.create_connection(server, timeout)
            for option in SOCKET_OPTIONS:
                connection.setsockopt(*option)
            if not self._tls:
                return connection
            if isinstance(connection, ssl.SSLSocket):  # already a TLS connection, to an HTTPS proxy
                return NestedTls(connection, self._tls, self._server_name)
            return self._tls.wrap_socket(connection, server_hostname=self._server_name)
        except (OSError, ValueError, HTTPException) as error:  # ValueError: the host name is invalid
            if connection:
                connection.close()
            raise NotSentError(f"{error}, through the proxy {self._proxy}" if self._proxy else str(error)) from error
