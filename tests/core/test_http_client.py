"""The HTTP client enforces its deadline and size limit, and handles proxies and redirects consistently."""

import socket
import ssl
from contextlib import closing

import pytest

from simian_army.core.util import http_client
from simian_army.core.util.http_client import HttpClient, HttpError, download
from tests.platforms.kubernetes.proxies import relay
from tests.stub_server import Reply, close, hang, reset_within, serving, trickle
from tools.cluster.trust import Authority

OK = Reply(200, "hello")


def get(url, timeout=30, limit=100, **options):
    with closing(HttpClient(url, **options)) as client:
        return client.request("GET", "/secret", timeout=timeout, limit=limit)


def fetch(url, timeout=30):
    return download(url, "text/plain", timeout=timeout, limit=100)


@pytest.fixture
def tls(tmp_path, monkeypatch):
    """Return a server's TLS context, whose authority is in the system's trust store."""
    authority = Authority(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("server", hosts=["127.0.0.1"]))
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))
    http_client._tls_context.cache_clear()
    yield context
    http_client._tls_context.cache_clear()


@pytest.fixture
def use_proxy(monkeypatch):
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    return lambda url, scheme="http": monkeypatch.setenv(f"{scheme}_proxy", url)


@pytest.mark.parametrize(
    ("answer", "code"),
    [
        (hang, "timeout"),
        (trickle(b"HTTP/1.1 200 OK\r\nX-Slow: "), "timeout"),
        (trickle(b"HTTP/1.1 200 OK\r\n\r\n"), "timeout"),
        (Reply(200, "x" * 101), "too large"),
        (close, "other"),
        (reset_within(OK), "other"),
        (Reply(200, "short", {"Content-Length": "50", "Connection": "close"}), "other"),
    ],
    ids=["silent", "slow head", "slow body", "large", "closed", "reset", "truncated"],
)
def test_incomplete_response_is_an_error(answer, code):
    with serving(lambda _: answer) as server, pytest.raises(HttpError) as raised:
        get(server.url, timeout=0.5 if code == "timeout" else 30)
    assert (raised.value.code, raised.value.sent) == (code, True)
    assert len(server.requests) <= 1
    assert "secret" not in str(raised.value)


def test_body_may_reach_the_limit():
    with serving(lambda _: OK) as server:
        assert get(server.url, limit=5).body == b"hello"


def test_refused_request_was_not_sent():
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        with pytest.raises(HttpError) as raised:
            get(f"http://127.0.0.1:{unused.getsockname()[1]}")
    assert (raised.value.code, raised.value.sent) == ("refused", False)


def test_untrusted_server_gets_no_request(tls, tmp_path_factory):
    other = Authority(tmp_path_factory.mktemp("other"))
    with serving(lambda _: OK, tls) as server:
        with pytest.raises(HttpError) as raised:
            get(server.url, ca=str(other.file))
        assert (raised.value.code, raised.value.sent, server.requests) == ("untrusted", False, [])
        assert get(server.url).body == b"hello"
        with pytest.raises(HttpError, match="mismatch"):
            get(server.url.replace("127.0.0.1", "localhost"))


def test_connection_is_reused_only_after_a_complete_response():
    replies = iter([OK, OK, Reply(200, "x" * 200_000), OK])
    with serving(lambda _: next(replies)) as server, closing(HttpClient(server.url)) as client:
        assert [client.request("GET", "/", timeout=30, limit=9).body for _ in range(2)] == [b"hello"] * 2
        first = client._pool.pool.queue[-1].sock
        assert (client._pool.num_connections, first is None) == (1, False)
        with pytest.raises(HttpError):
            client.request("GET", "/", timeout=30, limit=9)
        assert client.request("GET", "/", timeout=30, limit=9).body == b"hello"
        assert client._pool.pool.queue[-1].sock is not first


def test_only_downloads_use_the_proxy(use_proxy, monkeypatch):
    with serving(lambda _: OK) as server, serving(lambda _: Reply(200, "proxied")) as proxy:
        use_proxy(proxy.url.replace("//", "//ann:p%40ss@"))
        assert (get(server.url).body, fetch(f"{server.url}/a?b").body) == (b"hello", b"proxied")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        assert fetch(server.url).body == b"hello"
    (request,) = proxy.requests
    assert (request.url, request.headers["proxy-authorization"]) == (f"{server.url}/a?b", "Basic YW5uOnBAc3M=")


def test_https_download_is_tunnelled(tls, use_proxy):
    def tunnel(connection):
        connection.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        relay(connection, int(server.url.rpartition(":")[2]))

    with serving(lambda _: OK, tls) as server, serving(lambda _: tunnel) as proxy:
        use_proxy(proxy.url, "https")
        assert fetch(f"{server.url}/secret").body == b"hello"
    assert [(request.method, request.url) for request in proxy.requests] == [("CONNECT", server.url[8:])]


def test_only_downloads_follow_redirects():
    with serving(lambda request: OK if request.path == "/moved" else Reply(307, "", {"Location": "moved"})) as server:
        assert (get(server.url).status, fetch(server.url).body) == (307, b"hello")


def test_redirect_from_https_to_http_is_not_followed(tls):
    with serving(lambda _: OK) as plain, serving(lambda _: Reply(302, "", {"Location": plain.url}), tls) as server:
        with pytest.raises(ValueError, match="https to http"):
            fetch(server.url)
    assert not plain.requests


def test_redirect_loop_ends():
    with serving(lambda _: Reply(302, "", {"Location": "/"})) as server, pytest.raises(ValueError, match="more than"):
        fetch(server.url)
    assert len(server.requests) == http_client.MAX_REDIRECTS + 1
