"""The HTTP client for probes, hooks, calendars and toxiproxy. Kubernetes and AWS use their official clients.

- **Deadline.** ``timeout`` covers the whole exchange, however slow the server is. Only the DNS lookup, which
  Python cannot interrupt, is not covered.
- **Size.** A body that exceeds ``limit``, or ends early, is an error.
- **Proxies.** A request goes directly to the configured server. Only ``download`` and the webhook honour
  ``HTTPS_PROXY``, ``HTTP_PROXY`` and ``NO_PROXY``, because their servers are usually outside the cluster.
- **Redirects.** Redirects are not followed, because the response would come from a server that is not configured.
  Only ``download`` follows them; it drops the credentials, and never goes from HTTPS to HTTP.

Nothing is retried, and no error message contains a URL's path or credentials. Importing urllib3 takes 0.02 s and 1 MB,
so import this module only where a request is about to be sent.
"""

import http.client
import logging
import ssl
from base64 import b64encode
from collections.abc import Mapping
from contextlib import closing
from functools import lru_cache
from pathlib import Path
from typing import Any, Literal
from urllib.parse import SplitResult, unquote, urljoin, urlsplit
from urllib.request import getproxies, proxy_bypass

import urllib3

from simian_army.core.util.clock import SystemClock
from simian_army.core.util.http_deadline import Exchange, root_cause, with_deadline
from simian_army.core.util.text import DEFAULT_PORTS, one_line, split_url
from simian_army.core.util.tls import patch_context_factory, set_verify_flags
from simian_army.core.util.values import Value

MAX_REDIRECTS = 10
"""The most redirects to follow. This ends a redirect loop, and a real download needs only a few."""

REDIRECTS = (301, 302, 303, 307, 308)

_CHUNK = 1 << 16
_CLOCK = SystemClock()  # sockets wait in real time, whichever clock the caller uses

logging.getLogger("urllib3.connection").setLevel(logging.ERROR)  # its warning about malformed headers quotes the URL


class HttpError(OSError):
    """A request did not get a complete response. If ``sent`` is false, none of the request reached the server."""

    def __init__(
        self, message: str, code: Literal["timeout", "refused", "untrusted", "too large", "other"], *, sent: bool
    ) -> None:
        super().__init__(message)
        self.code = code
        self.sent = sent


class HttpResponse(Value):
    """A complete response. Header names are case-insensitive."""

    status: int
    headers: Mapping[str, str]
    body: bytes


class HttpClient:
    """Sends requests to one server. Thread-safe."""

    def __init__(self, url: str, *, ca: str = "", connections: int = 1, proxy: str = "") -> None:
        """Create a client for the scheme, host and port of ``url``, with up to ``connections`` idle connections.

        ``ca`` is a file of certificates to trust instead of the system's.

        Raises:
            HttpError: the URL or the proxy is invalid.
            OSError: ``ca`` cannot be read.
        """
        parts = split_url(url)
        tls = _tls_context(ca, Path(ca).stat().st_mtime_ns if ca else 0) if parts.scheme == "https" else None
        try:
            manager = _pool_manager(proxy, maxsize=connections, ssl_context=tls)
            self._pool = manager.connection_from_host(_bracketed(parts), parts.port, parts.scheme)
        except ValueError:  # its text would quote the URL
            raise HttpError("the server URL or the proxy URL is invalid", "other", sent=False) from None
        self._pool.ConnectionCls = with_deadline(self._pool.ConnectionCls)
        self._prefix = f"http://{_host(parts)}" if proxy and not tls else ""  # a proxy needs the whole URL

    def request(  # noqa: PLR0913 - both limits are deliberately required
        self,
        method: str,
        target: str,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        *,
        timeout: float,
        limit: int,
    ) -> HttpResponse:
        """Send one request to ``target``, which is a URL path with an optional query string.

        ``timeout`` is in seconds. ``limit`` is the maximum size of the response body, in bytes.

        Raises:
            HttpError: no complete response arrived within the limits.
        """
        exchange = Exchange.within(timeout)
        try:
            with exchange.sending():
                response = self._pool.urlopen(
                    method,
                    self._prefix + target,
                    body,
                    {"User-Agent": "simian-army", **(headers or {})},
                    retries=False,
                    redirect=False,
                    assert_same_host=False,
                    timeout=timeout,
                    preload_content=False,
                    decode_content=False,
                )
            content = _read_body(response, limit)
        except (urllib3.exceptions.HTTPError, http.client.HTTPException, OSError, ValueError) as error:
            raise _translate(error, timeout, sent=exchange.is_sent) from error
        if len(content) > limit:
            raise HttpError(f"the response is larger than {limit / 2**20:g} MiB", "too large", sent=True)
        return HttpResponse(response.status, response.headers, content)

    def close(self) -> None:
        """Close the idle connections. The client cannot be used afterwards."""
        self._pool.close()


def download(url: str, accept: str, *, timeout: float, limit: int) -> HttpResponse:
    """Download a document of the media type ``accept``, following redirects. The URL may contain credentials.

    Raises:
        HttpError: the request failed, the response exceeds ``limit`` bytes, or the download took longer than
            ``timeout`` seconds, including redirects.
        ValueError: a redirect is unsafe, or there are too many.
    """
    deadline = _CLOCK.monotonic() + timeout
    parts = split_url(url)
    login = _basic_auth("Authorization", parts)
    for _ in range(MAX_REDIRECTS + 1):
        target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
        with closing(HttpClient(parts.geturl(), proxy=proxy_for(parts))) as client:
            headers = {"Accept": accept, **login}
            left = max(deadline - _CLOCK.monotonic(), 0.001)
            response = client.request("GET", target, None, headers, timeout=left, limit=limit)
        if response.status not in REDIRECTS or "Location" not in response.headers:
            return response
        # Drop the credentials, because the redirect may lead to another host.
        before = parts.scheme
        parts = urlsplit(urljoin(parts.geturl(), response.headers["Location"]))
        login = {}
        if parts.scheme not in DEFAULT_PORTS or (before, parts.scheme) == ("https", "http"):
            raise ValueError(f"the server redirected from {before} to {parts.scheme}, which is not allowed")
    raise ValueError(f"the server redirected more than {MAX_REDIRECTS} times")


def proxy_for(parts: SplitResult) -> str:
    """Return the proxy that the environment sets for a URL; empty if there is none."""
    return "" if proxy_bypass(_host(parts)) else getproxies().get(parts.scheme, "")


def _pool_manager(proxy: str, **options: Any) -> urllib3.PoolManager:
    if not proxy:
        return urllib3.PoolManager(**options)
    parts = urlsplit(proxy if "://" in proxy else f"http://{proxy}")
    patch_context_factory(urllib3.connection, "create_urllib3_context")  # for an HTTPS proxy's own certificate
    login = _basic_auth("Proxy-Authorization", parts)
    return urllib3.ProxyManager(f"{parts.scheme}://{_host(parts)}", proxy_headers=login, **options)


def _host(parts: SplitResult) -> str:
    return parts.netloc.rpartition("@")[2]


def _bracketed(parts: SplitResult) -> str | None:
    return f"[{parts.hostname}]" if ":" in (parts.hostname or "") else parts.hostname


def _basic_auth(header: str, parts: SplitResult) -> dict[str, str]:
    login = parts.netloc.rpartition("@")[0]
    return {header: f"Basic {b64encode(unquote(login).encode()).decode()}"} if login else {}


@lru_cache(maxsize=32)
def _tls_context(ca: str, changed: int) -> ssl.SSLContext:
    del changed  # part of the cache key: a changed file is read again
    if ca and Path(ca).is_dir():
        return set_verify_flags(ssl.create_default_context(capath=ca))
    return set_verify_flags(ssl.create_default_context(cafile=ca or None))


def _read_body(response: urllib3.BaseHTTPResponse, limit: int) -> bytes:
    """Read the body until it ends or exceeds ``limit``. The connection is reused only if the whole body was read."""
    body = bytearray()
    with response:
        while len(body) <= limit and (chunk := response.read(_CHUNK, decode_content=False)):
            body += chunk
    response.release_conn()
    return bytes(body)


def _translate(error: BaseException, timeout: float, *, sent: bool) -> HttpError:
    """Convert an exception to an ``HttpError``."""
    error = root_cause(error)
    if isinstance(error, TimeoutError):
        return HttpError(f"the request did not complete within {round(timeout, 2):g} s", "timeout", sent=sent)
    if isinstance(error, ssl.SSLCertVerificationError):
        return HttpError(f"the server's certificate is not trusted ({error.verify_message})", "untrusted", sent=sent)
    reason = (error.strerror or str(error)) if isinstance(error, OSError) else type(error).__name__
    code: Literal["refused", "other"] = "refused" if isinstance(error, ConnectionRefusedError) else "other"
    return HttpError(one_line(reason or type(error).__name__, 200), code, sent=sent)
