"""All requests to a cluster go through its configured proxy, as with kubectl, and errors name the proxy."""

import json
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from simian_army.core.model.entities import Target
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import ConfigError, PlatformError, Unknown
from simian_army.platforms.kubernetes.api import transport
from simian_army.platforms.kubernetes.api.exec import run
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.testing import FakeClock
from tests.platforms.kubernetes.exec_stub import ERROR, SUCCESS, websocket
from tests.platforms.kubernetes.proxies import PROXIES, tls_of
from tests.platforms.kubernetes.stub import namespace, pod
from tests.refusing import refusing_port
from tests.stub_server import Answer, Reply, Request, StubServer, close, serving
from tools.cluster.trust import Authority
from tools.cluster.waiting import BUSY, pause

WEB = Target("kubernetes", "pod", "uid-shop-web", "web", "shop", "", None, {})
Connect = Callable[..., closing[Kubernetes]]


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


@pytest.fixture
def connect(tmp_path: Path, authority: Authority, monkeypatch: pytest.MonkeyPatch) -> Connect:
    """Connect to a cluster that only a proxy knows, with a certificate of ours."""
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    monkeypatch.setenv("NO_PROXY", "*")  # kubectl ignores it if the kubeconfig names a proxy
    certificate, key = authority.issue("ann")

    def connect(proxy: str, port: int = 6443, timeout: float = 10.0, scheme: str = "https") -> closing[Kubernetes]:
        cluster = {
            "server": f"{scheme}://api.invalid:{port}",
            "certificate-authority": str(authority.file),
            "tls-server-name": "kubernetes",
            "proxy-url": proxy,
        }
        config = {
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "u", "user": {"client-certificate": str(certificate), "client-key": str(key)}}],
            "contexts": [{"name": "shop", "context": {"cluster": "c", "user": "u"}}],
        }
        (tmp_path / "config").write_text(json.dumps(config))
        settings = ClusterSettings(context="shop", exec=True, timeout=timeout)
        return closing(Kubernetes.connect(settings, SystemClock() if timeout < 10 else FakeClock()))

    return connect


@contextmanager
def serving_tls(
    authority: Authority, answer: Callable[[Request], Answer], name: str = "kubernetes"
) -> Iterator[StubServer]:
    """Serve to clients with a certificate."""
    tls = tls_of(authority, name)
    tls.load_verify_locations(authority.file)
    tls.verify_mode = ssl.CERT_REQUIRED
    with serving(answer, tls) as server:
        yield server


@pytest.mark.parametrize("kind", PROXIES)
def test_all_requests_take_the_proxy(kind: str, authority: Authority, connect: Connect) -> None:
    large = "x" * 300_000  # more than one TLS record, and than one read

    def answer(request: Request) -> Answer:
        if request.path.endswith("/exec"):
            return websocket((ERROR, SUCCESS))(request)
        return Reply(200, pod("web", "shop", annotations={"a": large}) if "pods" in request.path else namespace("n"))

    with serving_tls(authority, answer) as server:
        port = urlsplit(server.url).port
        with PROXIES[kind](port, tls_of(authority, "127.0.0.1")) as proxy, connect(proxy.url, port) as cluster:
            assert cluster.identities()
            assert cluster.get(WEB)["metadata"]["annotations"]["a"] == large
            cluster.patch(WEB, [{"op": "add", "path": "/a", "value": large}])
            assert cluster.run(WEB, "app", ["sync"], 5).code == 0
            assert server.requests[-2].body[-1]["value"] == large
            assert proxy.tunnels == [f"api.invalid:{port}"] * 2, "one for the requests, and one for the command"


@pytest.mark.parametrize("kind", PROXIES)
def test_command_is_tunnelled_to_a_server_without_tls(
    kind: str, authority: Authority, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))  # the kubeconfig's authority applies only to TLS servers

    with serving(websocket((ERROR, SUCCESS))) as server:
        port = urlsplit(server.url).port
        with PROXIES[kind](port, tls_of(authority, "127.0.0.1")) as proxy:
            with connect(proxy.url, port, scheme="http") as cluster:
                assert run(cluster.client, WEB, "app", ["sync"], 5).code == 0
    assert proxy.tunnels == [f"api.invalid:{port}"]


@pytest.mark.slow
@pytest.mark.parametrize("kind", PROXIES)
def test_a_closed_connection_is_opened_anew_and_a_change_never_sent_again(
    kind: str, authority: Authority, connect: Connect
) -> None:
    answers: list[Answer] = []

    def answer_and_close(connection: socket.socket) -> None:
        content = Reply(200, pod("web", "shop")).content
        connection.sendall(f"HTTP/1.1 200 OK\r\nContent-Length: {len(content)}\r\n\r\n".encode() + content)

    def answer(request: Request) -> Answer:
        return answers.pop() if answers else Reply(200, pod("web", "shop"))

    with serving_tls(authority, answer) as server:
        port = urlsplit(server.url).port
        with PROXIES[kind](port, tls_of(authority, "127.0.0.1")) as proxy, connect(proxy.url, port) as cluster:
            cluster.get(WEB)
            answers.append(close)
            cluster.get(WEB)
            answers.append(close)
            with pytest.raises(Unknown, match="the change may have been applied"):
                cluster.delete(WEB)
            answers.append(answer_and_close)
            cluster.delete(WEB)
            pause(0.1)  # until it is closed
            cluster.delete(WEB)
    assert [request.method for request in server.requests] == ["GET", "GET", "GET", "DELETE", "DELETE", "DELETE"]


@pytest.mark.slow
@pytest.mark.parametrize("kind", PROXIES)
def test_nothing_is_sent_to_a_server_with_another_certificate(
    kind: str, authority: Authority, connect: Connect
) -> None:
    with serving_tls(authority, lambda _: Reply(200), "other") as server:
        port = urlsplit(server.url).port
        with PROXIES[kind](port, tls_of(authority, "127.0.0.1")) as proxy, connect(proxy.url, port) as cluster:
            with pytest.raises(PlatformError, match="cannot be reached.*not valid for 'kubernetes'"):
                cluster.delete(WEB)
        with PROXIES["https"](port, tls_of(authority, "other")) as proxy, connect(proxy.url, port) as cluster:
            with pytest.raises(PlatformError, match=r"cannot be reached.*not valid for '127\.0\.0\.1'"):
                cluster.delete(WEB)
            assert proxy.tunnels == [], "it would have seen our password"
    assert server.requests == []


@pytest.mark.slow
@pytest.mark.parametrize("kind", PROXIES)
def test_a_proxy_that_refuses_or_hangs_is_named_and_nothing_was_changed(
    kind: str, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    def problem(port: int, timeout: float) -> str:
        with connect(f"{kind}://ann:secret@127.0.0.1:{port}", timeout=timeout) as cluster:
            for change in (lambda: cluster.delete(WEB), lambda: cluster.run(WEB, "app", ["sync"], 5)):
                with pytest.raises(PlatformError, match="cannot be reached") as caught:
                    change()
                assert not isinstance(caught.value, Unknown)
            return str(caught.value)

    with refusing_port() as port:
        text = problem(port, 5)
        assert f"through the proxy {kind}://127.0.0.1:{port}" in text
        assert "refused" in text
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setattr(transport, "CONNECT_TIMEOUT", 2 * BUSY)  # only the configured timeout can end the wait
        start = SystemClock().monotonic()
        assert "timed out" in problem(silent.getsockname()[1], 0.2)
        assert SystemClock().monotonic() - start < BUSY


def test_a_proxy_that_does_not_know_us_says_so(connect: Connect) -> None:
    for kind, words in (("http", "407"), ("socks5", "authentication failed")):
        with PROXIES[kind](1, None) as proxy, connect(proxy.url.replace("p%40ss", "secret")) as cluster:
            with pytest.raises(PlatformError, match=words) as caught:
                cluster.delete(WEB)
            assert "secret" not in str(caught.value)
            assert proxy.tunnels == []


@pytest.mark.parametrize("url", ["ftp://ann:secret@proxy:1", "http://ann:se/cret@proxy", "http://", "http://[proxy"])
def test_the_url_of_a_proxy_that_cannot_be_used_is_not_shown(url: str, connect: Connect) -> None:
    with pytest.raises(ConfigError, match="the proxy URL") as caught:
        connect(url)
    assert "cret" not in str(caught.value)
