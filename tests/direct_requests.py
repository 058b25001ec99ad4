"""Hand this process's requests to an embedded Kubernetes server without HTTP, for tests that are not about HTTP.

Bodies are still encoded and decoded. Watches and other processes use HTTP, and so does every request while a test
replaces the server's ``answer``, because the replacement may hang or drop the connection.
"""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext

from msgspec import json
from urllib3 import HTTPHeaderDict

from simian_army.embedded.kube.objects import Json
from simian_army.embedded.kube.request import Request
from simian_army.embedded.kube.server import KubeServer
from simian_army.platforms.kubernetes.api.request import Message
from simian_army.platforms.kubernetes.api.transport import RawResponse, Transport
from tools.cluster.waiting import BUSY, until

_servers: dict[str, KubeServer] = {}
_send_over_http = Transport.send


@contextmanager
def without_http(server: KubeServer) -> Iterator[None]:
    """Call this server directly within the block."""
    _servers[server.url] = server
    try:
        yield
    finally:
        del _servers[server.url]


def send(transport: Transport, message: Message, *, stream: bool = False) -> AbstractContextManager[RawResponse]:
    """Act as ``Transport.send``, but call a server from ``without_http`` directly."""
    server = _servers.get(transport._url)
    if server is None or stream or server.stopping.is_set() or _is_answer_replaced(server):
        return _send_over_http(transport, message, stream=stream)

    headers = {name.lower(): value for name, value in message.headers}
    body = b"" if message.body is None else json.encode(message.body)
    request = Request(message.method, message.location, body, headers)
    code, answer = server.handle(request) if request.method == "GET" else _write(server, request)
    content = answer.encode() if isinstance(answer, str) else json.encode(answer)
    return nullcontext(RawResponse(code, HTTPHeaderDict(Date=server.date()), iter([content]), lambda: None))


def _write(server: KubeServer, request: Request) -> tuple[int, Json | str]:
    """Handle a write, and let the controllers react. Otherwise, the caller's next read would often overtake them."""
    manager = server.manager
    with server.cluster.lock:  # a test that sees the change also finds it in `server.writes`
        response = server.handle(request)

    def have_reacted() -> bool:
        with server.cluster.lock:
            return not manager._queue or manager._stopping.is_set()

    until("the controllers to react", have_reacted, BUSY, 0.002)
    return response


def _is_answer_replaced(server: KubeServer) -> bool:
    return getattr(server.answer, "__func__", None) is not KubeServer.answer
