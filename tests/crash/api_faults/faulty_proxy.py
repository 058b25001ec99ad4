"""A proxy in front of a platform's API server, which rejects or interrupts selected requests."""

import http.client
import socket
import threading
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from urllib.parse import parse_qs, urlsplit

from tests.stub_server import Answer, Reply, Request, hang, reset, reset_within

_OWN_HEADERS = {"host", "content-length", "connection", "accept-encoding", "transfer-encoding"}


def half_open(connection: socket.socket) -> None:
    """Answer nothing, and then reset the connection."""
    threading.Event().wait(0.2)
    reset(connection)


@dataclass(frozen=True)
class Trouble:
    """What a request meets: an error of the server, or ``reset``, ``half-open`` or ``hang``. With ``carried_out`` it is
    passed on before."""

    kind: str | Reply
    carried_out: bool = False


@dataclass
class FaultyProxy:
    """Passes requests on to ``server``. ``names`` has the name of each request, ``before`` is called with it first."""

    server: str
    before: Callable[[str], object] = lambda _: None
    names: list[str] = field(default_factory=list)
    troubles: dict[tuple[str, int], Trouble] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def begin(self, before: Callable[[str], object], troubles: dict[tuple[str, int], Trouble]) -> None:
        """Count requests anew. ``troubles`` are by the name of a request and how often it was sent, from 1."""
        with self._lock:
            self.names = []
            self.before = before
            self.troubles = troubles

    def __call__(self, request: Request) -> Answer:
        name = name_of(request)
        with self._lock:
            self.names.append(name)
            trouble = self.troubles.get((name, Counter(self.names)[name]))
        self.before(name)
        if trouble is None:
            return self.pass_on(request)
        reply = self.pass_on(request) if trouble.carried_out else Reply(200, b"{}" * 64)
        if isinstance(trouble.kind, Reply):
            return trouble.kind
        return {"reset": reset_within(reply), "half-open": half_open, "hang": hang}[trouble.kind]

    def pass_on(self, request: Request) -> Reply:
        """Return the answer of the server."""
        headers = {name: value for name, value in request.all_headers if name.lower() not in _OWN_HEADERS}
        connection = http.client.HTTPConnection(urlsplit(self.server).netloc, timeout=20)
        try:
            connection.request(request.method, request.url, request.content or None, headers)
            answer = connection.getresponse()
            kept = {name: value for name, value in answer.getheaders() if name.lower() not in _OWN_HEADERS}
            return Reply(answer.status, answer.read(), kept)
        finally:
            connection.close()


def name_of(request: Request) -> str:
    """Name a request without the objects that it is about: ``StopInstances``, ``POST namespaces/*/pods/*/eviction``."""
    form = parse_qs(request.content.decode(errors="replace"))
    if action := form.get("Action"):
        return f"DryRun {action[0]}" if form.get("DryRun") == ["true"] else action[0]
    if operation := dict(request.all_headers).get("X-Amz-Target"):  # AWS's JSON services, such as ECS
        return operation.rpartition(".")[2]
    steps = request.path.strip("/").split("/")
    skipped = {"api": 2, "apis": 3}.get(steps[0], 0)
    names = [step if number % 2 == 0 else "*" for number, step in enumerate(steps[skipped:])]
    return f"{request.method} {'/'.join(names)}"
