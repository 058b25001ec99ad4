"""HTTP requests to one toxiproxy server. Every request has a timeout; reads are retried, and writes are sent once."""

import threading
from collections.abc import Mapping
from io import BytesIO
from json import dumps, loads
from types import FunctionType
from typing import Any
from urllib.parse import quote

from msgspec import Struct, field
from requests import Response
from toxiproxy import Proxy, Toxiproxy
from toxiproxy.api import validate_response
from toxiproxy.exceptions import InvalidToxic, NotFound, ProxyExists

from simian_army.core.model.server_clock import ServerDate, server_date
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Forbidden, Gone, PlatformError, Refused, SimianError, Unknown
from simian_army.core.util.http_client import HttpClient, HttpError
from simian_army.platforms import user_agent

TRIES = 3
"""The maximum number of attempts for a read request."""

VERSION = "/version"
"""The path of toxiproxy's version endpoint.

This endpoint responds even when a request to update a toxic hangs, so we use it to tell whether a proxy is stuck or the
whole server is down.
"""

_MAX_CONNECTIONS = 16
_MAX_BYTES = 64 << 20  # far more than any real response


class ToxiproxyClient(Struct):
    """A thread-safe replacement for the toxiproxy library's ``APIConsumer``, whose state is global.

    ``timeout`` limits each request's total time, in seconds. ``dated`` is the latest response's ``Date`` header, if
    any. Any request can raise ``Forbidden``, ``Gone`` or ``PlatformError``; ``post`` and ``delete`` can also raise
    ``Refused`` or ``Unknown``.
    """

    endpoint: str
    timeout: float
    clock: Clock
    dated: ServerDate | None = field(default=None)
    _pool: HttpClient | None = field(default=None)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def close(self) -> None:
        """Close the idle connections."""
        with self._lock:
            if self._pool is not None:
                self._pool.close()
                self._pool = None

    def get(self, url: str) -> Response:
        """Send a GET request, retrying on server errors and timeouts."""
        for attempt in range(1, TRIES + 1):
            try:
                response = self._exchange("GET", url)
            except PlatformError as error:
                if attempt == 1 and isinstance(explained := self._explained(url, error), Blocked):
                    raise explained from error
                if attempt == TRIES:
                    raise
            else:
                if response.status_code < 500 or attempt == TRIES:
                    return raise_for_error(self.call("GET", url), response)
            self.clock.wait(threading.Event(), 0.1 * attempt * attempt)
        raise PlatformError(f"{self.call('GET', url)}: not tried")

    def post(self, url: str, json: Any) -> Response:
        """Send a POST request with a JSON body, without retries."""
        return raise_for_error(self.call("POST", url), self._change("POST", url, dumps(json).encode()))

    def delete(self, url: str) -> Response:
        """Send a DELETE request, without retries."""
        return raise_for_error(self.call("DELETE", url), self._change("DELETE", url))

    def call(self, method: str, url: str) -> str:
        """Return a request's method and full URL, for use in error messages."""
        return f"{method} {self.endpoint}{url}"

    def _change(self, method: str, url: str, body: bytes | None = None) -> Response:
        try:
            return self._exchange(method, url, body)
        except PlatformError as error:
            raise self._explained(url, error) from error

    def _explained(self, url: str, error: PlatformError) -> PlatformError:
        """Return the error, with advice added if a proxy is hanging.

        A proxy hangs if its toxics are changed while a connected client has stopped reading data. Toxiproxy then blocks
        requests for that proxy and for the list of proxies until the client reads again. If the client is gone, those
        requests block forever. tests/platforms/toxiproxy/test_stalled_client.py shows why we do not disable the proxy
        as a workaround.
        """
        if url == VERSION or _never_sent(error.__cause__):
            return error
        try:
            self._exchange("GET", VERSION)
        except PlatformError:
            return error
        reason = "the proxy is blocked by a client that has stopped reading data, so new connections also hang"
        fix = "if this persists, restart toxiproxy and recreate its proxies"
        kind = Blocked if type(error) is PlatformError else type(error)
        return kind(f"{error}; {reason} (toxiproxy issue #558); {fix}")

    def _exchange(self, method: str, url: str, body: bytes | None = None) -> Response:
        started = self.clock.monotonic()
        headers = {"User-Agent": user_agent(), "Accept": "application/json"}
        if body:
            headers["Content-Type"] = "application/json"
        try:
            answer = self._open().request(method, url, body, headers, timeout=self.timeout, limit=_MAX_BYTES)
        except HttpError as error:
            raise self._no_answer(method, url, error) from error
        self.dated = server_date(answer.headers.get("Date", ""), started, self.clock.monotonic())
        response = Response()  # toxiproxy-python expects the type that requests returns
        response.status_code = answer.status
        response.url = url
        response.raw = BytesIO(answer.body)
        return response

    def _open(self) -> HttpClient:
        with self._lock:
            if self._pool is None:
                self._pool = HttpClient(self.endpoint, connections=_MAX_CONNECTIONS)
            return self._pool

    def _no_answer(self, method: str, url: str, error: HttpError) -> PlatformError:
        call = self.call(method, url)
        if not error.sent:
            return PlatformError(
                f"{call}: connection failed ({error}); check the endpoint, and make sure toxiproxy is running"
            )
        if method == "GET":
            return PlatformError(f"{call}: no response within {self.timeout:g} s ({error})")
        return Unknown(
            f"{call}: the request was sent, but no response arrived ({error}); the change may have been applied"
        )


def _never_sent(error: BaseException | None) -> bool:
    """Return whether it is certain that no part of the request reached the server."""
    return isinstance(error, HttpError) and not error.sent


_CONSUMER = "APIConsumer"


class QuotedName(str):
    """A string that is percent-encoded when the toxiproxy library inserts it into a URL path, but not otherwise."""

    __slots__ = ()

    def __str__(self) -> str:
        """Return the percent-encoded name."""
        return quote(self.encode(), safe="")


def bind_library(client: ToxiproxyClient) -> Any:
    """Return a ``toxiproxy.Toxiproxy`` object that sends all requests through ``client``.

    The ``Proxy`` objects that it creates also use ``client``.

    The toxiproxy library normally uses one global ``APIConsumer``, and so supports only one host and port. Instead of
    patching the library, this function copies its methods and makes the copies use ``client``.

    Call ``proxy(**fields)`` on the result to build a ``toxiproxy.Proxy`` from a server response.
    """

    class BoundProxy(_with_globals(Proxy, {_CONSUMER: client})):  # type: ignore[misc]
        def __init__(self, **fields: Any) -> None:
            super().__init__(**fields)
            self.name = QuotedName(fields["name"])

        def destroy_toxic(self, toxic_name: str) -> bool:
            return bool(super().destroy_toxic(QuotedName(toxic_name)))

    class BoundToxiproxy(_with_globals(Toxiproxy, {_CONSUMER: client, "Proxy": BoundProxy})):  # type: ignore[misc]
        proxy = BoundProxy

        def running(self) -> bool:
            return bool(self.version())

        def version(self) -> bytes:
            # the library's own version() first opens a socket without a timeout
            return bytes(client.get(VERSION).content)

        def update_api_consumer(self, host: str, port: int) -> None:
            raise TypeError(f"this client is bound to {client.endpoint} and cannot switch to {host}:{port}")

    return BoundToxiproxy()


def _with_globals(kind: type, names: Mapping[str, Any]) -> Any:
    """Return a subclass of ``kind`` whose methods use the values in ``names`` instead of their module's globals."""
    methods = {name: method for name, method in vars(kind).items() if isinstance(method, FunctionType)}
    rebound = {
        name: _rebound(method, names) for name, method in methods.items() if names.keys() & {*method.__code__.co_names}
    }
    return type(kind.__name__, (kind,), rebound)


def _rebound(method: FunctionType, names: Mapping[str, Any]) -> FunctionType:
    copy = FunctionType(
        method.__code__, {**method.__globals__, **names}, method.__name__, method.__defaults__, method.__closure__
    )
    copy.__kwdefaults__ = method.__kwdefaults__
    return copy


_SHOWN = 200  # bytes of an unexpected response to show in a message
_GONE = frozenset({"proxy not found", "toxic not found"})
"""Toxiproxy's own 404 messages. Any other 404 comes from another server, and does not prove that an object is gone."""


class Blocked(PlatformError):
    """Raised when a proxy hangs because one of its clients has stopped reading data.

    Toxiproxy then blocks API requests for that proxy and for the list of proxies. The other proxies can still be read
    and changed individually.
    """


def raise_for_error(call: str, response: Response) -> Response:
    """Return the response if it is successful, or else raise an error. ``call`` describes the request in messages.

    Raises:
        Gone: the server has no such proxy or toxic.
        Refused: the server rejected a change, so nothing was changed.
        Unknown: the server failed during a change.
        Forbidden, PlatformError: the response has any other non-2xx status.
    """
    try:
        validate_response(response)
    except (NotFound, ProxyExists, InvalidToxic) as error:
        raise error_of(call, response) from error
    if not 200 <= response.status_code < 300:
        # the library does not raise for these
        raise error_of(call, response)
    return response


def error_of(call: str, response: Response) -> SimianError:
    """Build the exception to raise for an unsuccessful response."""
    status = response.status_code
    is_change = not call.startswith("GET ")
    message = _message(response)
    text = f"{call}: {status} {message or repr(response.content[:_SHOWN].decode(errors='replace'))}"
    if status == 404 and message in _GONE:
        return Gone(text)
    if status in (401, 403):
        return Forbidden(
            f"{text}; toxiproxy has no authentication, so the request was probably denied by a reverse proxy"
        )
    if 300 <= status < 400 or status == 404 or (not message and status < 500):
        return PlatformError(f"{text}: the response is not from toxiproxy; check the endpoint")
    if status >= 500:
        return Unknown(f"{text}; the change may have been applied") if is_change else PlatformError(text)
    return Refused(text) if is_change else PlatformError(text)


def object_of(call: str, body: bytes) -> dict[str, Any]:
    """Decode a response body as a JSON object.

    Raises:
        PlatformError: the body is not a JSON object.
    """
    data = _json(body)
    if not isinstance(data, dict):
        shown = body[:_SHOWN].decode(errors="replace")
        raise PlatformError(f"{call}: the response is not from toxiproxy: {shown!r}; check the endpoint")
    return data


def _message(response: Response) -> str:
    """Return the message in a toxiproxy JSON error; empty for any other response."""
    data = _json(response.content)
    return str(data.get("error") or "") if isinstance(data, dict) else ""


def _json(body: bytes) -> Any:
    try:
        return loads(body)
    except ValueError, RecursionError:
        return None
