"""Send requests through the official client's ``ApiClient``, and return the raw responses.

The client's models are not used, because they take seconds to decode 10,000 pods. Importing this module takes about
0.25 s and 18 MB, so only ``open_session`` imports it.
"""

import logging
import re
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from http.client import HTTPConnection, HTTPException
from typing import Any
from urllib.parse import SplitResult, unquote, urlsplit

import kubernetes
import urllib3
from msgspec import json

from simian_army.core.util.conversion import decode
from simian_army.core.util.http_deadline import Exchange, root_cause, with_deadline
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.errors import NotSentError
from simian_army.platforms.kubernetes.api.request import Message

MAX_IDLE = 32
"""The maximum number of idle connections, which covers the threads that read or revert at the same time."""

CONNECT_TIMEOUT = 5.0
"""Seconds for each step of connecting, so that a watch does not wait minutes for a server that is down."""

PROXY_SCHEMES = {
    "http": "http",
    "https": "https",
    "socks5": "socks5h",
    "socks5h": "socks5h",
    "socks4": "socks4a",
    "socks4a": "socks4a",
}
"""The supported proxy schemes, each with the one for urllib3. As in kubectl, the proxy resolves the server's name."""

_CHUNK = 1 << 16
"""The buffer size for reading responses, in bytes. Every read allocates a new buffer, so a larger one is slower."""

_DOT_SEGMENT = re.compile(r"(?<=/)\.\.?(?=/|$)")
_FAILURES = (urllib3.exceptions.HTTPError, kubernetes.client.ApiException, HTTPException, OSError)

logging.getLogger("urllib3.connectionpool").setLevel(logging.ERROR)  # it warns of each connection beyond MAX_IDLE


class RawResponse(Value):
    """A response whose body has not been read yet. ``chunks`` yields its bytes as they arrive.

    Another thread may call ``abort`` to end a read that is waiting for the server.
    """

    status: int
    headers: urllib3.HTTPHeaderDict
    chunks: Iterator[bytes]
    abort: Callable[[], None]


class Transport:
    """Sends requests to one API server, either directly or through a proxy. Thread-safe."""

    def __init__(self, url: str, tls: ssl.SSLContext | None = None, server_name: str = "", proxy: str = "") -> None:
        """Configure the client without connecting. ``server_name`` is the name that the certificate must match.

        Raises:
            ValueError: ``proxy`` is not a supported proxy URL.
        """
        self._url = url
        self._proxy = _parse_proxy(proxy) if proxy else None

        # With empty strings, the client ignores the proxy variables, which `find_proxy` has already applied.
        configuration = kubernetes.client.Configuration(url, proxy="", no_proxy="", connection_pool_maxsize=MAX_IDLE)
        configuration.retries = False  # a write is sent once, and a redirect is not followed
        configuration.keep_alive = True
        if tls:
            configuration.tls_server_name = server_name
            configuration.verify_ssl = tls.verify_mode != ssl.CERT_NONE
        if not configuration.verify_ssl:  # the kubeconfig asks for this, and urllib3 would warn of every request
            urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
        if self._proxy:
            _configure_proxy(configuration, self._proxy, tls)

        self._client = kubernetes.client.ApiClient(configuration)
        self._pools = self._client.rest_client.pool_manager
        _configure_pools(self._pools, tls)

    @contextmanager
    def send(self, message: Message, *, stream: bool = False) -> Iterator[RawResponse]:
        """Send a request once, and yield the response. The message's timeout includes reading the body.

        With ``stream``, each chunk is yielded as soon as it arrives, which is slower for a large response.

        Raises:
            NotSentError: the server has received nothing.
            ConnectionError: the request was sent, but the response is missing or incomplete.
            ValueError: a header is invalid, so nothing was sent. The error message may contain the token.
        """
        exchange = Exchange.within(message.timeout)
        try:
            with exchange.sending():
                response = self._call_api(message)
            with response:  # closes the connection, unless the whole body was read
                chunks = _chunks(response, stream=stream)
                yield RawResponse(response.status, response.headers, chunks, partial(_abort, response))
        except (*_FAILURES, ValueError) as error:
            if exchange.is_sent:
                raise ConnectionError(_describe(error)) from error
            if isinstance(error, _FAILURES):
                raise self._not_sent(error) from error
            raise

    @contextmanager
    def open_socket(self, timeout: float) -> Iterator[socket.socket]:
        """Yield a new socket to the server, for a WebSocket. ``timeout`` is in seconds.

        The client's own ``stream`` connects without the pool, so it would lose our TLS context and SOCKS and HTTPS
        proxies. urllib3 has no public way to connect without sending a request, hence the private methods.

        Raises:
            NotSentError: the server or proxy is unreachable.
        """
        timeout = min(timeout, CONNECT_TIMEOUT)
        with ExitStack() as closing:
            try:
                pool = self._pools.connection_from_url(self._url)
                connection = pool._new_conn()  # noqa: SLF001
                closing.callback(connection.close)
                with Exchange.within(timeout).sending():
                    connection.timeout = timeout
                    sock = self._connect(pool, connection)
            except (*_FAILURES, ValueError) as error:  # ValueError: the host name is invalid
                raise self._not_sent(error) from error
            sock.settimeout(timeout)
            yield sock

    def close(self) -> None:
        """Close the connections once no request is using them."""
        self._client.close()  # type: ignore[no-untyped-call]

    def _call_api(self, message: Message) -> urllib3.HTTPResponse:
        # The client encodes the body itself, and sends a JSON patch that is not a plain list as a strategic merge.
        body = decode(json.encode(message.body), Any)
        response = self._client.call_api(
            message.method,
            self._url + _escape_dot_segments(message.location),
            urllib3.HTTPHeaderDict(message.headers),  # a name such as Impersonate-Group may repeat
            body,
            _request_timeout=(min(message.timeout, CONNECT_TIMEOUT), message.timeout),
        )
        raw_response: urllib3.HTTPResponse = response.response
        return raw_response

    def _connect(self, pool: urllib3.HTTPConnectionPool, connection: Any) -> socket.socket:
        server = urlsplit(self._url)
        if pool.proxy and server.scheme == "https":
            pool._prepare_proxy(connection)  # noqa: SLF001
        else:
            connection.connect()
        sock: socket.socket = connection.sock

        if pool.proxy and server.scheme == "http":  # urllib3 opens tunnels only to servers with TLS
            tunnel = HTTPConnection(connection.host)
            tunnel.set_tunnel(server.hostname or "", server.port or 80, pool.proxy_headers)
            tunnel.sock = sock
            tunnel._tunnel()  # type: ignore[attr-defined]  # noqa: SLF001
        return sock

    def _not_sent(self, error: BaseException) -> NotSentError:
        if not self._proxy:
            return NotSentError(_describe(error))
        return NotSentError(f"{_describe(error)}, through the proxy {self._proxy.scheme}://{_address(self._proxy)}")


def _parse_proxy(url: str) -> SplitResult:
    """Parse a proxy URL. The error message omits the URL, which may contain a password."""
    url = url if "://" in url else f"http://{url}"
    try:
        proxy = urlsplit(url)
        is_valid = proxy.scheme in PROXY_SCHEMES and bool(urllib3.util.parse_url(url).host) and proxy.port != 0
    except ValueError:
        is_valid = False
    if not is_valid:
        raise ValueError(f"the proxy URL is invalid; use SCHEME://HOST:PORT (schemes: {', '.join(PROXY_SCHEMES)})")
    return proxy


def _address(proxy: SplitResult) -> str:
    return proxy.netloc.rpartition("@")[2]


def _configure_proxy(
    configuration: kubernetes.client.Configuration, proxy: SplitResult, tls: ssl.SSLContext | None
) -> None:
    scheme = PROXY_SCHEMES[proxy.scheme]
    if scheme.startswith("socks"):
        configuration.proxy = f"{scheme}://{proxy.netloc}"
        return

    configuration.proxy = f"{scheme}://{_address(proxy)}"
    configuration.proxy_ssl_context = tls  # as in kubectl, the server's TLS settings also apply to the proxy
    if proxy.username or proxy.password:
        login = f"{unquote(proxy.username or '')}:{unquote(proxy.password or '')}"
        configuration.proxy_headers = urllib3.make_headers(proxy_basic_auth=login, proxy_basic_auth_encoding="utf-8")


def _configure_pools(pools: urllib3.PoolManager, tls: ssl.SSLContext | None) -> None:
    """Apply the settings that ``Configuration`` has no options for."""
    # The client takes a key only as a file, which it reads for each connection. The context holds the key in memory.
    pools.connection_pool_kw["ssl_context"] = tls

    pool_classes = {}
    for scheme, pool_class in pools.pool_classes_by_scheme.items():
        attributes = {"ConnectionCls": with_deadline(pool_class.ConnectionCls)}  # type: ignore[attr-defined]
        pool_classes[scheme] = type(pool_class.__name__, (pool_class,), attributes)
    pools.pool_classes_by_scheme = pool_classes

    if isinstance(pools, urllib3.ProxyManager):
        # For a server without TLS, this private method would join all Impersonate-Group headers into a single group.
        # It adds only Host and Accept, which our requests have anyway.
        pools._set_proxy_headers = lambda _url, headers: headers  # type: ignore[assignment,method-assign,misc]  # noqa: SLF001


def _escape_dot_segments(location: str) -> str:
    """Escape ``.`` and ``..`` in a path. urllib3 would resolve them, so a pod named ``..`` would be its namespace."""
    path, separator, query = location.partition("?")
    return _DOT_SEGMENT.sub(lambda dots: dots[0].replace(".", "%2E"), path) + separator + query


def _chunks(response: urllib3.HTTPResponse, *, stream: bool) -> Iterator[bytes]:
    read = response.read1 if stream else response.read  # the API server sends a list in many small HTTP chunks
    while chunk := read(_CHUNK, decode_content=True):
        yield chunk


def _abort(response: urllib3.HTTPResponse) -> None:
    with suppress(OSError, RuntimeError, ValueError):  # the response has already ended
        response.shutdown()


def _describe(error: BaseException) -> str:
    if isinstance(error, kubernetes.client.ApiException):  # how the client reports a TLS error
        error = error.__context__ or error
    cause = root_cause(error)
    return str(cause) if isinstance(cause, OSError) else f"{type(cause).__name__}: {cause}"
