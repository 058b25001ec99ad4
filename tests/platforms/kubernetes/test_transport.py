"""Requests go through the official client unchanged, once, and within their deadline."""

import socket
import threading
from base64 import b64decode
from contextlib import closing
from pathlib import Path

import pytest
from kubernetes.client import ApiClient

from simian_army.core.util.threads import in_background
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.connections import Access, Tls, open_session
from simian_army.platforms.kubernetes.api.errors import NotSentError
from simian_army.platforms.kubernetes.api.kinds import POD
from simian_army.platforms.kubernetes.api.request import Call, Message
from simian_army.platforms.kubernetes.api.transport import Transport
from tests.platforms.kubernetes.proxies import tls_of
from tests.platforms.kubernetes.stub import connected
from tests.refusing import refusing_port
from tests.stub_server import Reply, close, hang, serving, trickle
from tools.cluster.trust import Authority
from tools.cluster.waiting import BUSY, pause

GET = Message("GET", "/version", [("Accept", "application/json")], None, 30)
DELETE = Message("DELETE", "/api/v1/nodes/n1", [], {}, 30)


def body_of(transport: Transport, message: Message) -> bytes:
    with transport.send(message) as response:
        return b"".join(response.chunks)


def send(url: str, message: Message, proxy: str = "") -> bytes:
    with closing(Transport(url, proxy=proxy)) as transport:
        return body_of(transport, message)


def test_reads_writes_and_watches_use_the_official_client(monkeypatch: pytest.MonkeyPatch) -> None:
    methods = []
    call_api = ApiClient.call_api
    test_thread = threading.current_thread()

    def record(client, method, *arguments, **options):
        if threading.current_thread() is test_thread:  # a watch from an earlier test may still be retrying
            methods.append(method)
        return call_api(client, method, *arguments, **options)

    monkeypatch.setattr(ApiClient, "call_api", record)
    with serving(lambda _: Reply(200, "{}")) as server, connected(server.url) as cluster:
        cluster.client.read(Call("list", POD))
        cluster.client.act(Call("delete", POD, "shop", "web"))
        list(cluster.client.stream(Call("watch", POD), 30))
    assert methods == [request.method for request in server.requests] == ["GET", "DELETE", "GET"]


def test_connection_is_reused() -> None:
    threads = set[threading.Thread]()

    def reply(request: object) -> Reply:
        threads.add(threading.current_thread())  # the server has one for each connection
        return Reply(200, "ok")

    with serving(reply) as server, closing(Transport(server.url)) as transport:
        assert [body_of(transport, GET) for _ in range(3)] == [b"ok"] * 3
        assert len(threads) == 1
        transport.close()
        assert body_of(transport, GET) == b"ok"
        assert len(threads) == 2


def test_connection_that_the_server_closed_is_replaced() -> None:
    def reply_and_close(connection: socket.socket) -> None:
        connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi")

    with serving(lambda _: reply_and_close) as server, closing(Transport(server.url)) as transport:
        for _ in range(3):
            assert body_of(transport, DELETE) == b"hi"
            pause(0.05)  # until it is closed
    assert server.lines() == ["DELETE /api/v1/nodes/n1"] * 3


def test_url_may_have_a_path() -> None:
    with serving(lambda _: Reply(200, "ok")) as server:
        send(f"{server.url}/k8s/clusters/c-1", GET)
    assert server.lines() == ["GET /k8s/clusters/c-1/version"]


def test_name_of_dots_does_not_address_the_namespace() -> None:
    call = Call("delete", POD, "shop", "..", query=(("path", ".."),))
    with serving(lambda _: Reply(404)) as server:
        send(server.url, replace(DELETE, location=call.location))
    assert server.requests[0].url == "/api/v1/namespaces/shop/pods/%2E%2E?path=.."


def test_json_patch_may_be_a_tuple() -> None:
    operation = {"op": "test", "path": "/metadata/uid", "value": "1"}
    with serving(lambda _: Reply(200, "{}")) as server, connected(server.url) as cluster:
        cluster.client.act(Call("patch", POD, "shop", "web", body=(operation,)))
    (request,) = server.requests
    assert request.headers["content-type"] == "application/json-patch+json"
    assert request.body == [operation]


@pytest.mark.parametrize(
    "head", ["307 Temporary Redirect\r\nLocation: /elsewhere", "429 Too Many Requests\r\nRetry-After: 0"]
)
def test_write_is_neither_redirected_nor_repeated(head: str) -> None:
    def reply(connection: socket.socket) -> None:
        connection.sendall(f"HTTP/1.1 {head}\r\nContent-Length: 2\r\n\r\nno".encode())

    with serving(lambda _: reply) as server:
        assert send(server.url, DELETE) == b"no"
    assert len(server.requests) == 1


@pytest.mark.parametrize("is_proxied", [False, True])
def test_error_shows_whether_the_request_was_sent(*, is_proxied: bool) -> None:
    def delete(url: str) -> bytes:
        return send("http://api.invalid", DELETE, proxy=url) if is_proxied else send(url, DELETE)

    with refusing_port() as port, pytest.raises(NotSentError, match="refused"):
        delete(f"http://127.0.0.1:{port}")
    with serving(lambda _: close) as server, pytest.raises(ConnectionError, match="without response"):
        delete(server.url)


def test_malformed_redirect_counts_as_sent() -> None:
    def reply(connection: socket.socket) -> None:
        connection.sendall(b"HTTP/1.1 307 Temporary Redirect\r\nLocation: http://[\r\nContent-Length: 0\r\n\r\n")

    with serving(lambda _: reply) as server, pytest.raises(ConnectionError):
        send(server.url, DELETE)


@pytest.mark.parametrize("start", [b"HTTP/1.1 200 OK\r\nSlow-Header: ", b"HTTP/1.1 200 OK\r\n\r\n"])
def test_deadline_covers_slow_headers_and_bodies(start: bytes) -> None:
    with serving(lambda _: trickle(start)) as server, pytest.raises(OSError, match="timed out"):
        send(server.url, replace(GET, timeout=0.2))


def test_watch_yields_each_line_as_it_arrives() -> None:
    def reply(connection: socket.socket) -> None:
        connection.sendall(b"HTTP/1.1 200 OK\r\n\r\nfirst\n" + b"x" * 100_000 + b"\nunfinished")
        hang(connection)

    with serving(lambda _: reply) as server, connected(server.url) as cluster:
        with closing(cluster.client.stream(Call("watch", POD), 30)) as lines:
            assert next(lines) == b"first"
            assert next(lines) == b"x" * 100_000


def test_another_thread_can_abort_a_watch(tmp_path: Path) -> None:
    def reply(connection: socket.socket) -> None:
        connection.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nfirst\n\r\n")
        hang(connection)

    with serving(lambda _: reply, tls_of(Authority(tmp_path), "other")) as server:
        with closing(open_session(Access(server.url, tls=Tls(verify=False)))) as session:
            with session.transport.send(replace(GET, timeout=10 * BUSY), stream=True) as response:
                assert next(response.chunks) == b"first\n"
                next_chunk = in_background(response.chunks.__next__)
                response.abort()
                assert next_chunk.exception(BUSY)
            response.abort()


def test_proxy_forwards_requests_to_a_server_without_tls() -> None:
    with serving(lambda _: Reply(200, "ok")) as proxy:
        assert send("http://api.invalid:8001", DELETE, proxy.url.replace("//", "//ann:p%40ss%E2%82%AC@")) == b"ok"
    (request,) = proxy.requests
    assert request.url == "http://api.invalid:8001/api/v1/nodes/n1"
    assert request.headers["host"] == "api.invalid:8001"
    assert b64decode(request.headers["proxy-authorization"].removeprefix("Basic ")).decode() == "ann:p@ss€"


@pytest.mark.parametrize("is_proxied", [False, True])
def test_each_impersonated_group_has_its_own_header(*, is_proxied: bool) -> None:
    message = replace(GET, headers=[("Impersonate-Group", "dev"), ("Impersonate-Group", "ops")])
    with serving(lambda _: Reply(200)) as server:
        send(server.url, message, proxy=server.url if is_proxied else "")
    assert [value for name, value in server.requests[0].all_headers if name == "Impersonate-Group"] == ["dev", "ops"]


def test_proxy_variables_are_left_to_the_login(monkeypatch: pytest.MonkeyPatch) -> None:
    with refusing_port() as port, serving(lambda _: Reply(200, "ok")) as server:
        monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{port}")
        monkeypatch.setenv("no_proxy", "elsewhere.invalid")
        assert send(server.url, GET) == b"ok"


def test_skipping_verification_causes_no_warning(tmp_path: Path) -> None:
    with serving(lambda _: Reply(200, "ok"), tls_of(Authority(tmp_path), "other")) as server:
        url = server.url.replace("https", "HTTPS")
        with closing(open_session(Access(url, tls=Tls(verify=False)))) as session:
            assert body_of(session.transport, GET) == b"ok"


@pytest.mark.parametrize("url", ["ftp://127.0.0.1:1", "https://127.0.0.1:port", "https://127.0.0.1:70000"])
def test_invalid_server_url_is_refused(url: str) -> None:
    with pytest.raises(ValueError, match="invalid server URL"):
        open_session(Access(url))
