"""Send requests to the API server. Every request has a timeout; reads are retried, and writes are sent once."""

import threading
from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass, field
from http import HTTPStatus
from io import BytesIO
from typing import Any

from simian_army.core.model.server_clock import ServerDate, server_date
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Forbidden, Gone, PlatformError, SimianError, Unknown
from simian_army.core.util.text import whole_number
from simian_army.core.util.values import Value, replace
from simian_army.platforms import user_agent
from simian_army.platforms.kubernetes.api.connections import Session
from simian_army.platforms.kubernetes.api.errors import NotSentError, decode_object, error_for_status
from simian_army.platforms.kubernetes.api.request import Call, Header, Message
from simian_army.platforms.kubernetes.api.settings import ObjectDefaults

TRIES = 3
"""The maximum number of attempts for a read request."""

QUICK = 2.0
"""How long to keep retrying a read of a single object while the API server is overloaded, in seconds.

Giving up early is safe even while reverting a fault, because a failed revert is itself retried.
"""

_HEADERS_VALID = 1.0
"""How long to cache authentication headers, in seconds. Building them may read a file or run an exec plugin."""

type Started = Callable[[bytes], None]
"""A callback that receives the first bytes of a successful response, before the rest has arrived."""

type OnOpen = Callable[[Callable[[], None]], None]
"""A callback that receives a function with which another thread can abort a streamed response."""

_INVALID_CREDENTIALS = "cannot send the request: this context's credentials contain invalid HTTP header characters"
_RETRIED_STATUS = frozenset({429, 500, 502, 503, 504})


class ApiResponse(Value):
    """A response from the API server."""

    status: int
    body: bytes
    retry_after: str = ""


@dataclass(slots=True)
class KubernetesClient:
    """Sends requests to one API server. ``timeout`` is in seconds and covers a request and its entire response.

    ``defaults`` is the metadata added to every created object. ``dated`` is the Date header of the latest response, or
    None.
    """

    login: Callable[[], Session]
    timeout: float
    clock: Clock
    defaults: ObjectDefaults = field(default_factory=ObjectDefaults)
    session: Session = field(init=False)
    dated: ServerDate | None = field(default=None, init=False)
    _lock: threading.Lock = field(default_factory=threading.Lock, init=False)
    _authentication: tuple[Session, float, tuple[Header, ...]] | None = field(default=None, init=False, repr=False)

    def __post_init__(self) -> None:
        self.session = self.login()

    @property
    def host(self) -> str:
        """The URL of the server."""
        return self.session.host

    def close(self) -> None:
        """Close the idle connections."""
        self.session.close()

    def read(self, call: Call, started: Started | None = None) -> bytes:
        """Return the body of a successful response, retrying while the server is unreachable or overloaded.

        Retries respect the server's ``Retry-After`` header. The total wait between attempts is limited to
        ``self.timeout`` seconds for list requests, and ``QUICK`` seconds for other reads. If the next wait would exceed
        that limit, the call fails immediately.

        Raises:
            Forbidden, Gone, PlatformError: the last attempt failed.
        """
        patience = self.timeout if call.verb == "list" else QUICK
        for attempt in range(1, TRIES + 1):
            pause = 0.1 * attempt * attempt
            try:
                answer = self._exchange(call, started)
            except PlatformError:
                if attempt == TRIES:
                    raise
            else:
                pause = max(pause, whole_number(answer.retry_after) or 0)
                # retrying sooner than an overloaded server requests would only add to its load
                if answer.status not in _RETRIED_STATUS or attempt == TRIES or pause > patience:
                    return self._successful_body(call, answer)
            self.clock.wait(threading.Event(), pause)
            patience -= pause
        raise PlatformError(f"{self.host}: {call}: not tried")

    def act(self, call: Call) -> bytes:
        """Send a request without retries, and return the body of a successful response.

        Raises:
            Refused, Forbidden, Gone, Conflict, PlatformError: the request failed without changing anything in the
                cluster.
            Unknown: the request was sent, but its result is unknown.
        """
        if call.verb == "create" and not call.sub:
            call = replace(call, body=self.defaults.add_to(call.body))
        return self._successful_body(call, self._exchange(call))

    def stream(self, call: Call, seconds: float, on_open: OnOpen | None = None) -> Iterator[bytes]:
        """Yield the lines of a response as they arrive. The server must end the response within ``seconds``.

        Raises:
            Forbidden, PlatformError: the request failed, or the response was interrupted.
        """
        message = Message(
            call.method, call.location, [*self.headers(), *call.headers.items()], None, seconds + self.timeout
        )
        try:
            with self.session.transport.send(message, stream=True) as response:
                if response.status != HTTPStatus.OK:
                    raise self._error_for(call, response.status, _read_body(response.chunks))
                if on_open:
                    on_open(response.abort)
                yield from _lines(response.chunks)
        except OSError as error:
            raise self._no_answer(call, error) from error
        except ValueError:  # the error message may contain the token
            raise PlatformError(f"{self.host}: {call}: {_INVALID_CREDENTIALS}") from None

    def read_object(self, call: Call, *, retry: bool = True) -> dict[str, Any] | None:
        """Read an object, or return None if it does not exist. With ``retry=False``, the request is sent only once.

        Raises:
            Forbidden, PlatformError: the request was denied, or still failed after any retries.
        """
        try:
            return decode_object(self.host, call, self.read(call) if retry else self.act(call))
        except Gone:
            return None

    def shared[T](self, key: Hashable, read: Callable[[], T]) -> T:
        """Return the result of ``read``, which must not be modified. A snapshot reuses it for the same ``key``."""
        del key
        return read()

    def _successful_body(self, call: Call, answer: ApiResponse) -> bytes:
        if HTTPStatus.OK <= answer.status < HTTPStatus.MULTIPLE_CHOICES:
            return answer.body
        raise self._error_for(call, answer.status, answer.body)

    def _error_for(self, call: Call, status: int, body: bytes) -> SimianError:
        error = error_for_status(self.host, call, status, body)
        if isinstance(error, Forbidden) and (user := self.session.undefined_user) is not None:
            cause = f"the context's user {user!r} is not defined" if user else "the context has no user"
            return Forbidden(
                f"{self.host}: {call}: {status} {HTTPStatus(status).phrase}; the request had no credentials, because "
                f"{cause} in the kubeconfig; see `kubectl config get-users`"
            )
        return error

    def _exchange(self, call: Call, started: Started | None = None) -> ApiResponse:
        session = self.session
        answer = self._send(session, call, started)
        if answer.status != HTTPStatus.UNAUTHORIZED:
            return answer
        # the token or certificate may have been replaced; after a 401 nothing was changed, so sending again is safe
        return self._send(self._renew_session(session), call, started)

    def _renew_session(self, old: Session) -> Session:
        with self._lock:
            if self.session is old:
                self.session = self.login()
                old.close()
            return self.session

    def headers(self) -> tuple[Header, ...]:
        """Return the User-Agent and authentication headers, for opening a separate connection such as a WebSocket."""
        return (("User-Agent", user_agent()), *self._credentials(self.session))

    def _credentials(self, session: Session) -> tuple[Header, ...]:
        cached = self._authentication
        now = self.clock.monotonic()
        if cached and cached[0] is session and now < cached[1]:
            return cached[2]
        headers = session.authorize()
        self._authentication = (session, now + _HEADERS_VALID, headers)
        return headers

    def _send(self, session: Session, call: Call, started: Started | None) -> ApiResponse:
        headers = [("User-Agent", user_agent()), *call.headers.items(), *self._credentials(session)]
        message = Message(call.method, call.location, headers, call.body, self.timeout)
        sent = self.clock.monotonic()
        try:
            with session.transport.send(message) as response:
                self.dated = server_date(response.headers.get("Date", ""), sent, self.clock.monotonic())
                notify = started if response.status == HTTPStatus.OK else None
                content = _read_body(response.chunks, notify)
                return ApiResponse(response.status, content, response.headers.get("Retry-After", ""))
        except OSError as error:
            raise self._no_answer(call, error) from error
        except ValueError:  # the error message and traceback would contain the token
            raise PlatformError(f"{self.host}: {call}: {_INVALID_CREDENTIALS}") from None

    def _no_answer(self, call: Call, error: Exception) -> PlatformError:
        if isinstance(error, NotSentError):
            hint = "is the cluster up, and is this the right context?"
            return PlatformError(f"{self.host}: {call}: the API server cannot be reached ({error}); {hint}")
        if call.method == "GET":
            return PlatformError(f"{self.host}: {call}: the request failed: {error} (timeout: {self.timeout:g} s)")
        return Unknown.after(f"{self.host}: {call}: the request was sent, but no response arrived ({error})")


def _read_body(chunks: Iterator[bytes], started: Started | None = None) -> bytes:
    body = BytesIO()  # joining a list of chunks would need twice the memory
    for chunk in chunks:
        if started and not body.tell():
            started(chunk)
        body.write(chunk)
    return body.getvalue()


def _lines(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Yield each line as soon as it is complete. urllib3's own iterator waits for 64 KB unless the body is chunked."""
    incomplete = b""
    for chunk in chunks:
        *lines, incomplete = (incomplete + chunk).split(b"\n")
        yield from lines
    if incomplete:
        yield incomplete
