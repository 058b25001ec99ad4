"""The server for metrics and health checks responds correctly, even to misbehaving clients."""

import socket
import threading
from contextlib import ExitStack, closing, contextmanager, suppress
from http import HTTPStatus
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest

from simian_army.agent.web import monitoring, server
from simian_army.agent.web.monitoring import LIMITS, serving_monitoring
from simian_army.agent.web.server import Limits
from simian_army.app.context import read_config
from simian_army.app.monitoring import open_monitoring_socket
from simian_army.core.util.errors import ConfigError
from simian_army.monitoring.health import Reply
from tests.capabilities import needs_ipv6, needs_loopback_range

TOKEN = "a-token-of-some-length"
CONFIG = f"fleet: t\nkey: {'0123456789abcdef' * 2}\nplatforms: {{kubernetes: {{embedded: true}}}}\n"
BODY = b"hello\n"
SCRAPE = b"GET /metrics HTTP/1.1\r\nHost: agent\r\n\r\n"


def fail():
    raise RuntimeError(f"with {TOKEN} in it")


@contextmanager
def start_server(token="", host="127.0.0.1", body=BODY, **more):
    routes = {"/metrics": lambda: Reply(HTTPStatus.OK, "text/plain", body), "/broken": fail}
    routes |= {f"/{name}": route for name, route in more.items()}
    with socket.create_server((host, 0), family=socket.AF_INET6 if ":" in host else socket.AF_INET) as listening:
        with serving_monitoring(listening, routes, token) as url:
            yield urlsplit(url)


def connect(url, source=""):
    return socket.create_connection((url.hostname, url.port), 60, (source, 0) if source else None)


def request(url, path="/metrics", method="GET", authorization=""):
    with closing(HTTPConnection(url.hostname, url.port, timeout=60)) as connection:
        connection.request(method, path, headers={"Authorization": authorization})
        reply = connection.getresponse()
        return reply.status, reply.read()


def test_known_paths_are_served():
    with start_server() as url:
        assert request(url) == request(url, "/metrics?x=1") == (200, BODY)
        assert request(url, method="HEAD") == (200, b"")
        assert request(url, "/../metrics")[0] == 404
        assert request(url, method="POST")[0] == 405
        assert request(url, "/broken") == (500, b"Internal Server Error\n"), "the cause is not revealed"
        with connect(url) as odd:
            odd.sendall(b"\x16\x03\x01 <b>\r\n\r\n")
            assert b"<b>" not in odd.recv(65536), "an invalid request is not echoed"


@needs_ipv6
def test_ipv6_address_is_served():
    with start_server(host="::1") as url:
        assert url.netloc.startswith("[::1]:")
        assert request(url) == (200, BODY)


def test_token_is_required_for_every_path(monkeypatch):
    with start_server(TOKEN) as url:
        assert request(url, authorization=f"bearer {TOKEN}") == (200, BODY)
        for wrong in ("", f"Bearer {TOKEN}x", f"Basic {TOKEN}", "Bearer \xff\xfe"):
            assert request(url, authorization=wrong)[0] == request(url, "/nowhere", authorization=wrong)[0] == 401
        compared = []
        monkeypatch.setattr("hmac.compare_digest", lambda *pair: compared.append(pair))
        assert request(url, authorization=f"Bearer {TOKEN}")[0] == 401
        assert compared == [(TOKEN.encode(), TOKEN.encode())], "in constant time"


def test_slow_route_does_not_delay_others():
    started = threading.Event()
    finish = threading.Event()

    def slow():
        started.set()
        finish.wait(120)
        return Reply(HTTPStatus.OK, "text/plain", b"")

    with start_server(slow=slow) as url, connect(url) as waiting:
        waiting.sendall(SCRAPE.replace(b"metrics", b"slow"))
        assert started.wait(60)
        assert request(url) == (200, BODY)
        finish.set()


@pytest.mark.slow
def test_slow_clients_are_disconnected(monkeypatch):
    monkeypatch.setattr(monitoring, "LIMITS", Limits(LIMITS.connections, 0.3))
    monkeypatch.setattr(server, "SEND_WITHIN", 600)
    with start_server(body=b"x" * 50_000_000) as url, connect(url) as never_reads:
        never_reads.sendall(SCRAPE)
        with connect(url) as slow_writer, suppress(ConnectionError):
            for _ in range(600):
                slow_writer.sendall(b"G")
                threading.Event().wait(0.05)
            pytest.fail("it was never disconnected")
        received = 0
        with suppress(ConnectionError):
            while part := never_reads.recv(1 << 20):
                received += len(part)
        assert received < 50_000_000


@needs_loopback_range
def test_idle_clients_block_neither_requests_nor_shutdown(monkeypatch):
    monkeypatch.setattr(monitoring, "LIMITS", Limits(LIMITS.connections, 600))
    monkeypatch.setattr(server, "SEND_WITHIN", 600)
    with ExitStack() as clients:
        with start_server() as url:
            other = clients.enter_context(connect(url, source="127.0.0.3"))
            idle = [clients.enter_context(connect(url, source="127.0.0.2")) for _ in range(LIMITS.connections + 20)]
            assert [each.recv(1) for each in idle[:21]] == [b""] * 21, "the busiest address loses its oldest"
            assert request(url) == (200, BODY)
            other.sendall(SCRAPE)
            assert other.recv(12) == b"HTTP/1.1 200", "other addresses keep theirs"
        assert idle[-1].recv(1) == b""


def test_port_in_use_is_a_configuration_error(tmp_path):
    with start_server() as url:
        (tmp_path / "simian.yaml").write_text(f"{CONFIG}observe: {{listen: '{url.netloc}'}}\n")
        with pytest.raises(ConfigError) as raised:
            open_monitoring_socket(read_config(tmp_path / "simian.yaml"))
    assert [mistake.path for mistake in raised.value.mistakes] == ["observe.listen"]
