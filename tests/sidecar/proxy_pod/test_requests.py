"""The requests that a controller sends to measure a Service or host, tested with servers on loopback."""

import socket
from http.client import IncompleteRead
from urllib.parse import urlsplit

import pytest

from simian_army.sidecar.proxy_pod.measuring_requests import send_greeting, send_request
from simian_army.sidecar.proxy_pod.messages import OWN_PROBE, ProxiedPort, ServiceRequest
from simian_army.sidecar.proxy_pod.upstreams import Upstreams
from tests.sidecar.proxy_pod.forwarding import forwarding
from tests.stub_server import StubServer, close, serving
from tools.cluster.waiting import BUSY


def port_of(server: StubServer) -> int:
    return int(urlsplit(server.url).port or 0)


def test_probe_that_a_gateway_forwards_gets_only_the_backends_bytes() -> None:
    request = f"GET / HTTP/1.1\r\nUser-Agent: simian-army\r\n{OWN_PROBE}: 1\r\n\r\n".encode()
    response = b"HTTP/1.1 204 No Content\r\n\r\n"
    with serving(lambda _: lambda connection: connection.sendall(response)) as server:
        ports = [ProxiedPort("http", 8080, f"127.0.0.1:{port_of(server)}")]
        with forwarding(ports, Upstreams(None)) as port, socket.create_connection(("127.0.0.1", port), 60) as gateway:
            gateway.sendall(request)
            with gateway.makefile("rb") as received:
                assert received.read() == response


@pytest.mark.parametrize(
    "answer",
    [
        b"HTTP/1.1 200 OK",
        b"HTTP/1.1 200 OK\r\nServer: a\r\nContent-Le",
        b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc",
    ],
)
def test_a_request_fails_if_a_part_of_the_answer_is_missing(answer: bytes) -> None:
    with serving(lambda _: lambda connection: connection.sendall(answer)) as server:
        with pytest.raises(IncompleteRead):
            send_request(ServiceRequest("127.0.0.1", port_of(server)), BUSY)


def test_a_greeting_needs_one_byte_of_an_answer() -> None:
    request = b"GET / HTTP/1.1\r\n\r\n"
    with serving(lambda _: lambda connection: connection.sendall(b"H")) as server:
        send_greeting(port_of(server), request, BUSY)
    with serving(lambda _: close) as server, pytest.raises(OSError, match="closed without a response"):
        send_greeting(port_of(server), request, BUSY)
