"""How the embedded toxiproxy starts and stops, records changes, and survives bad requests."""

import socket
import threading
from contextlib import suppress
from pathlib import Path

import pytest

from simian_army.embedded import Write
from simian_army.embedded.toxiproxy.json_values import ApiError
from simian_army.embedded.toxiproxy.proxy import must_be_local
from simian_army.embedded.toxiproxy.server import ToxiServer
from tests.capabilities import needs_proc
from tests.embedded.toxiproxy.toxiproxy_api import Client, ProbedApi


def open_sockets() -> int:
    links = [entry.readlink() for entry in Path("/proc/self/fd").iterdir() if entry.is_symlink()]
    return sum(str(link).startswith("socket:") for link in links)


@pytest.mark.slow
@needs_proc
def test_stopping_leaves_no_thread_and_no_connection_whatever_is_under_way() -> None:
    threads = set(threading.enumerate())
    sockets = open_sockets()
    server = ToxiServer()
    server.start()
    api = ProbedApi(server.url)
    clients = []
    for kind, attributes in (("latency", {"latency": 60_000}), ("bandwidth", {"rate": 0}), ("timeout", {"timeout": 0})):
        api.proxy(kind)
        api.toxic(kind, kind, **attributes)
        clients.append(api.client(kind))
        clients[-1].flood()
    idle = socket.create_connection(("127.0.0.1", int(server.url.rpartition(":")[2])))
    server.stop()
    for client in clients:
        while (end := client.end()[0]) == "data":
            pass
        assert end in ("closed", "reset")
        client.close()
    idle.close()
    api.close_echo()
    assert set(threading.enumerate()) <= threads
    assert open_sockets() <= sockets


def test_a_restarted_server_has_its_port_and_only_its_first_proxies() -> None:
    server = ToxiServer([{"name": "a", "upstream": "127.0.0.1:0"}])
    with server:
        url = server.url
        listen = server.apply({"name": "b", "upstream": "127.0.0.1:0"})["listen"]
        assert listen.startswith("127.0.0.1:"), "by default it listens on loopback"
        with pytest.raises(OSError, match="in use"):
            ToxiServer(port=int(url.rpartition(":")[2])).start()
    with server:
        assert server.url == url
        assert list(server._api.proxies) == ["a"]
    with pytest.raises(ApiError, match="missing required field: upstream"), ToxiServer([{"name": "a"}]):
        pass


def test_every_change_is_recorded_and_a_bad_request_ends_only_its_own_connection() -> None:
    with ToxiServer() as server:
        address = server.url.rpartition("/")[2]
        for request in (
            b"nonsense\r\n\r\n",
            b"GET /version HTTP/1.1\r\nContent-Length: many\r\n\r\n",
            b"POST /proxies HTTP/1.1\r\nContent-Length: 9\r\n\r\nhalf",
            b"x" * 200_000,
        ):
            with Client(address) as client:
                with suppress(OSError):  # the server may close before all is sent
                    client.send(request)
                    client.end_sending()
                assert client.end()[0] in ("closed", "reset")
        with Client(address) as client:
            client.send(b"POST /proxies HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n")
            client.receive(len(b"HTTP/1.1 413"))
        with Client(address) as client:
            for method in (b"GET", b"GET", b"PUT"):
                client.send(method + b" /proxies/a%20b HTTP/1.1\r\nUser-Agent: me/1\r\n\r\n")
                client.receive(len(b"HTTP/1.1 404"))
        assert server.writes == [Write("PUT", "/proxies/a b", 405, "me/1")]


def test_name_that_looks_like_loopback_is_refused():
    must_be_local("127.0.0.2:0")
    with pytest.raises(ApiError):
        must_be_local("127.shop.example:0")
