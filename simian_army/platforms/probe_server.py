"""An HTTP client for a configured monitoring server or hook. Its error messages never reveal credentials."""

import json
from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from urllib.parse import quote, unquote, urlencode, urlsplit

from msgspec import field

from simian_army.core.model.entities import Json
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.log import mask_secrets
from simian_army.core.util.text import one_line
from simian_army.core.util.values import Value

LIMIT = 1 << 20
"""The default maximum size of a response body, in bytes. The body is held in memory, and a probe needs little data."""

SHOWN = 200
"""The maximum number of characters of a server's response to show in a message."""

FORM = "application/x-www-form-urlencoded"

type Pairs = Sequence[tuple[str, str]]


class ProbeResponse(Value):
    """An HTTP response. For a redirect, ``location`` is the destination host."""

    status: int
    body: bytes
    location: str = ""


type Sign = Callable[[str, str, bytes, Mapping[str, str]], Mapping[str, str]]
"""A function that takes a request's method, URL, body and headers, and returns its signature headers."""


class Credentials(Value):
    """Credentials for a request: either HTTP basic auth or a ``bearer`` token, plus any extra ``headers``."""

    user: str = ""
    password: str = ""
    bearer: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)

    __repr__ = object.__repr__  # the default repr would reveal secrets

    @classmethod
    def of(cls, url: str, bearer: str = "", headers: Mapping[str, str] | None = None) -> Credentials:
        """Combine the user name and password in a URL with a bearer token and extra headers."""
        parts = urlsplit(url)
        return cls(unquote(parts.username or ""), unquote(parts.password or ""), bearer, headers or {})

    def to_headers(self) -> dict[str, str]:
        """Return the HTTP headers that carry these credentials."""
        if self.bearer:
            return {**self.headers, "Authorization": f"Bearer {self.bearer}"}
        if self.user or self.password:
            basic = b64encode(f"{self.user}:{self.password}".encode()).decode()
            return {**self.headers, "Authorization": f"Basic {basic}"}
        return dict(self.headers)

    def mask(self, text: str) -> str:
        """Return the text with these credentials redacted."""
        return mask_secrets(text, {self.bearer, self.user, self.password, *self.headers.values()})


class ProbeServer(Value):
    """An HTTP client for one monitoring server or hook.

    - ``credentials``: returns the current credentials, which may be rotated at run time.
    - ``ca``: a CA bundle to trust instead of the system's.
    - ``timeout``, ``limit``: the maximum duration (seconds) and size (bytes) of a complete response.
    - ``sign``: signs each request.
    - ``login``: a name for the credentials, so that clients with different ones do not share cached responses.
    - ``settings``: the configuration keys for authentication and for the CA bundle, which error messages refer to.
    - ``uses_proxy``: honour the proxy environment variables, which are otherwise ignored.

    Error messages contain no secrets, and do not name the server.
    """

    url: str
    clock: Clock
    credentials: Callable[[], Credentials] = Credentials
    ca: str = ""
    timeout: float = 2.0
    sign: Sign | None = None
    login: str = ""
    limit: int = LIMIT
    settings: tuple[str, str] = ("bearer, headers, sigv4", "ca")
    uses_proxy: bool = False

    __repr__ = object.__repr__  # the default repr would reveal secrets

    @property
    def key(self) -> tuple[str, str]:
        """The cache key for responses. It includes ``login`` because several tenants may share one URL."""
        return self.url, self.login

    @property
    def host(self) -> str:
        """The server's host and port without credentials, such as ``prometheus.shop:9090``."""
        return urlsplit(self.url).netloc.rpartition("@")[2]

    def get(self, path: str, params: Pairs = ()) -> ProbeResponse:
        """GET ``path`` relative to the URL, or the URL itself if ``path`` is empty.

        Raises:
            PlatformError: the server did not respond, or its response is incomplete.
        """
        return self._exchange("GET", self._with_query(path, params), None)

    def post(self, path: str, form: Pairs) -> ProbeResponse:
        """POST form data to ``path``, which is relative to the server's base URL.

        Raises:
            PlatformError: the server did not respond, or its response is incomplete.
        """
        return self._exchange("POST", self._path_below(path), urlencode(form).encode())

    def post_json(self, body: Json) -> ProbeResponse:
        """POST JSON to the URL, keeping its query string.

        Raises:
            PlatformError: the server did not respond, or its response is incomplete.
        """
        return self._exchange("POST", self._with_query(""), json.dumps(body).encode(), "application/json")

    def said(self, text: str) -> str:
        """Sanitise response text for use in a message: redact secrets, collapse it to one line and truncate it."""
        return one_line(self.credentials().mask(text), SHOWN)

    def error(self, reply: ProbeResponse, text: str) -> PlatformError:
        """Build the exception to raise for an unexpected response."""
        if reply.status in (401, 403):
            ways = f"{self.settings[0]}, or the username and password in the URL"
            return Forbidden(f"{reply.status}: the credentials were rejected; check {ways}")
        if reply.location:
            return PlatformError(redirected(reply))
        return PlatformError(f"{reply.status} {self.said(text)}".rstrip())

    def _path_below(self, path: str) -> str:
        base = urlsplit(self.url).path
        return base.rstrip("/") + path if path else base or "/"

    def _with_query(self, path: str, params: Pairs = ()) -> str:
        query = urlencode(params, quote_via=quote) or urlsplit(self.url).query
        return f"{self._path_below(path)}?{query}" if query else self._path_below(path)

    def _headers(self, method: str, target: str, form: bytes | None, content_type: str) -> dict[str, str]:
        signed = {"Host": self.host, **self.credentials().to_headers()}
        if form is not None:
            signed["Content-Type"] = content_type
        url = f"{urlsplit(self.url).scheme}://{self.host}{target}"
        signature = self.sign(method, url, form or b"", signed) if self.sign else {}
        return {"Connection": "close", **signed, **signature}

    def _exchange(self, method: str, target: str, form: bytes | None, content_type: str = FORM) -> ProbeResponse:
        from simian_army.core.util.http_client import HttpClient, HttpError, proxy_for

        headers = self._headers(method, target, form, content_type)
        try:
            proxy = proxy_for(urlsplit(self.url)) if self.uses_proxy else ""
            with closing(HttpClient(self.url, ca=self.ca, proxy=proxy)) as client:
                response = client.request(method, target, form, headers, timeout=self.timeout, limit=self.limit)
            redirect_url = response.headers.get("Location", "") if 300 <= response.status < 400 else ""
            location = self.said(urlsplit(redirect_url).netloc.rpartition("@")[2])
        except HttpError as error:
            explained = {
                "untrusted": f"{error}; set {self.settings[1]} to the path of the server's CA certificate",
                "timeout": f"no response within {self.timeout:g} s",
            }
            raise PlatformError(explained.get(error.code) or self.said(f"no complete response: {error}")) from error
        except OSError as error:
            unread = f"the certificates in {self.ca} (set by `{self.settings[1]}`) cannot be read"
            raise PlatformError(f"{unread}: {error.strerror or error}") from error
        except ValueError as error:
            raise PlatformError(self.said(f"no complete response: {error}")) from error
        return ProbeResponse(response.status, response.body, location or (self.host if redirect_url else ""))


def redirected(reply: ProbeResponse) -> str:
    """Return the error message for a redirect, which is never followed."""
    return f"{reply.status}: the server redirects to {reply.location}, but redirects are not followed; update the URL"
