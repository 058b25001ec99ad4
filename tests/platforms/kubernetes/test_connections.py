"""A connection is used again until one side closes it, and a proxy makes no difference."""

from __future__ import annotations

import socket
import threading
from base64 import b64decode

import pytest

from simian_army.platforms.kubernetes.connections import (
    Access,
    Connections,
    Message,
    NotSentError,
    open_session,
)
from tests.refusing import refusing_port
from tests.stub_server import Reply, close, serving
from tools.cluster.waiting import pause

GET = Message("GET", "/version", [("Accept", "application/json")], None, 5)
DELETE = Message("DELETE", "/api/v1/nodes/n1", [], b"{}", 5)


def answer_to(connections: Connections, message: Message) -> bytes:
    with connections.send(message) as response:
        return response.read1(1000) + response.read1(1000)


def test_a_connection_is_used_again_until_the_server_closes_it() -> None:
    threads = set[threading.Thread]()

    def answer(connection: socket.socket) -> None:  # it closes the connection, but does not say so in the answer
        connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi")

    def reply(request: object) -> Reply:
        threads.add(threading.current_thread())  # the server has one for each connection
        return Reply(200, "ok")

    with serving(reply) as server:
        connections = Connections(server.url)
        assert [answer_to(connections, GET) for _ in range(3)] == [b"ok"] * 3
        assert len(threads) == 1
        connections.clear()
        assert answer_to(connections, GET) == b"ok"
        assert connections._idle == [], "nobody would close it"
    with serving(lambda _: answer) as server:
        connections = Connections(server.url)
        for _ in range(3):
            assert answer_to(connections, DELETE) == b"hi"
            pause(0.05)  # until it is closed
        assert server.lines() == ["DELETE /api/v1/nodes/n1"] * 3
        connections.clear()


def test_a_url_may_have_a_path() -> None:
    with serving(lambda _: Reply(200, "ok")) as server:
        connections = Connections(f"{server.url}/k8s/clusters/c-1")
        assert answer_to(connections, GET) == b"ok"
        assert server.lines() == ["GET /k8s/clusters/c-1/version"]
        connections.clear()


def test_a_request_takes_the_proxy_and_logs_in_there() -> None:
    with serving(lambda _: Reply(200, "ok")) as proxy:
        url = proxy.url.replace("//", "//ann:p%40ss@")
        session = open_session(Access("http://127.0.0.1:1", proxy=url))
        assert answer_to(session.connections, DELETE) == b"ok"
        session.close()
        (request,) = proxy.requests
        assert (request.method, request.url) == ("DELETE", "http://127.0.0.1:1/api/v1/nodes/n1")
        assert b64decode(request.headers["proxy-authorization"].removeprefix("Basic ")) == b"ann:p@ss"


def test_the_scheme_of_a_url_may_have_capitals() -> None:
    assert open_session(Access("HTTPS://127.0.0.1:1")).connections._tls
    with pytest.raises(ValueError, match="invalid server URL"):
        open_session(Access("ftp://127.0.0.1:1"))


@pytest.mark.parametrize("proxied", [False, True])
def test_it_is_known_whether_a_request_was_sent(*, proxied: bool) -> None:
    def connect(url: str) -> Connections:
        return Connections("http://127.0.0.1:1", proxy=url) if proxied else Connections(url)

    with refusing_port() as port, pytest.raises(NotSentError, match="refused"):
        answer_to(connect(f"http://127.0.0.1:{port}"), DELETE)
    with serving(lambda _: close) as server, pytest.raises(ConnectionError, match="without response"):
        answer_to(connect(server.url), DELETE)
