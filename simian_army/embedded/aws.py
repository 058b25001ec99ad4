"""The embedded AWS API: a moto server that listens on a free port on ``127.0.0.1``."""

import io
import logging
import os
import urllib.request
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import cache, partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import installation
from simian_army.core.util.values import Value, replace
from simian_army.embedded import EmbeddedServer
from simian_army.embedded.aws_additions import ADDITIONS
from simian_army.embedded.aws_additions.base import MOTO_LOCK, Addition, HttpAnswer, read_request

if TYPE_CHECKING:
    from moto.server import ThreadedMotoServer

EMULATOR = ("moto", "flask", "flask-cors")
"""The packages in the `demo` extra that emulate AWS."""

REGION = "eu-west-1"
"""The region of the demo's instances."""

ACCOUNT = "123456789012"
"""The account that moto uses for unknown credentials."""

SEEDING = "simian-seed"
"""The user agent for requests that set up the demo's instances. The server omits them from its request log."""

_READS = ("Describe", "Get", "List", "AssumeRole")
_AMIS = "MOTO_EC2_LOAD_DEFAULT_AMIS"
_RESET_TIMEOUT = 10  # seconds

type Env = dict[str, Any]
type App = Callable[[Env, Any], Iterable[bytes]]


class RecordedRequest(Value):
    """A handled request's service, action and status code, such as ``ec2``, ``StopInstances``, 200."""

    service: str
    action: str
    code: int


class CloudServer(EmbeddedServer):
    """An embedded AWS server, backed by moto. A process can run only one at a time.

    ``asked`` is the request log. It omits dry runs and the requests that created the demo's instances. ``writes`` is
    the same log without the read requests. ``additions`` are handlers that receive each request, in order, before moto
    does.
    """

    def __init__(self) -> None:
        self.writes: list[RecordedRequest] = []
        self.asked: list[RecordedRequest] = []
        self.additions: list[Addition] = []
        self._moto: ThreadedMotoServer | None = None
        self._level = logging.NOTSET

    @property
    def url(self) -> str:
        """The server's URL."""
        if self._moto is None:
            raise UsageError("the embedded AWS server has not been started")
        return f"http://127.0.0.1:{self._moto.get_host_and_port()[1]}"

    def start(self) -> None:
        """Start the server with empty accounts.

        Raises:
            UsageError: moto is not installed.
        """
        # moto would spend 3 s on the first request loading default images that are never started
        os.environ.setdefault(_AMIS, "false")
        server_class = _import_moto()
        log = logging.getLogger("werkzeug")
        self._level = log.level
        log.setLevel(logging.ERROR)
        self._moto = server_class("127.0.0.1", 0, verbose=False)
        self._moto.start()
        server = self._moto._server  # noqa: SLF001 - moto has no public way to see every request
        if server is not None:
            server.app = _Front(server.app, self)
        self.reset()

    def stop(self) -> None:
        """Stop the server thread and close its socket."""
        if self._moto is None:
            return
        self._moto.stop()
        self._moto = None
        logging.getLogger("werkzeug").setLevel(self._level)

    def reset(self) -> None:
        """Delete everything in every account."""
        request = urllib.request.Request(f"{self.url}/moto-api/reset", method="POST")  # noqa: S310 - our own URL
        with urllib.request.urlopen(request, timeout=_RESET_TIMEOUT):  # noqa: S310 - our own URL
            self.writes.clear()
            self.asked.clear()
            self.additions[:] = [addition() for addition in ADDITIONS]

    def addition[A: Addition](self, kind: type[A]) -> A:
        """Return the server's moto extension of type ``kind``, so that a test can inspect or change its state."""
        return next(each for each in self.additions if isinstance(each, kind))


def _import_moto() -> type[ThreadedMotoServer]:
    try:
        from moto.server import ThreadedMotoServer
    except ImportError as error:
        raise UsageError(f"the embedded AWS needs {error.name}: `{installation(*EMULATOR)}`") from error
    _cache_lookups()
    return ThreadedMotoServer


@cache
def _cache_lookups() -> None:
    """Cache moto's service and method lookups, which otherwise take half of each request's time."""
    with suppress(ImportError, AttributeError):  # another version of moto may not need this
        from moto import backends
        from moto.core import responses, utils

        services = [*backends.list_of_moto_modules()]
        backends.list_of_moto_modules = lambda: services
        responses.method_names_from_class = cache(utils.method_names_from_class)  # type: ignore[attr-defined]


class _Front(Value):
    """The WSGI app in front of moto. It lets our ``Addition`` handlers respond to a request before moto does.

    It also records requests in ``CloudServer.asked`` and ``CloudServer.writes``.
    """

    moto: App
    server: CloudServer

    def __call__(self, environ: Env, start_response: Callable[..., Any]) -> Iterable[bytes]:
        body = environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))
        first = request = read_request(environ, body, partial(self._ask_moto, environ, body))
        for addition in reversed(self.server.additions) if request.action else ():
            request = replace(first, pass_on=partial(addition.answer, request))
        answer = request.pass_on()
        is_seeding = SEEDING in environ.get("HTTP_USER_AGENT", "")
        if request.action and request.params.get("DryRun") != "true" and not is_seeding:
            recorded = RecordedRequest(request.service, request.action, answer.status)
            self.server.asked.append(recorded)
            self.server.writes.extend([] if request.action.startswith(_READS) else [recorded])
        start_response(f"{answer.status} {HTTPStatus(answer.status).phrase}", answer.headers)
        return [answer.body]

    def _ask_moto(self, environ: Env, body: bytes) -> HttpAnswer:
        head: list[Any] = []
        environ = {**environ, "wsgi.input": io.BytesIO(body)}
        with MOTO_LOCK:
            content = b"".join(self.moto(environ, lambda *given: head.extend(given)))
        return HttpAnswer(int(head[0].split()[0]), head[1], content)
