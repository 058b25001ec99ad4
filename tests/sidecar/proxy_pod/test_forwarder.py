"""The forwarder between toxiproxy and a Service or external host, tested with servers on loopback."""

import asyncio
import os
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

import msgspec
import pytest

from simian_army.core.util.clock import SystemClock
from simian_army.sidecar.proxy_pod.messages import SPEC_VARIABLE, OutsideHost, ProxiedPort, ProxySpec
from simian_army.sidecar.proxy_pod.upstreams import ALWAYS_BLOCKED, REFUSAL_PAUSE, Upstreams, is_blocked, parse_networks
from tests.capabilities import needs_loopback_range
from tests.refusing import refusing_port
from tests.sidecar.proxy_pod.forwarding import forwarding
from tools.cluster.process import free_port
from tools.cluster.waiting import BUSY, pause, until

pytestmark = pytest.mark.usefixtures("long_timeouts")


def host(addresses: Sequence[str], refused: tuple[str, ...] = ()) -> Upstreams:
    """Return a host with these addresses. Loopback is allowed, since the test's servers are there."""
    return Upstreams(OutsideHost("db.example.com", refused), resolve=lambda _: addresses, always_blocked=())


@contextmanager
def forwarding_to(upstreams: Upstreams, port: int) -> Iterator[int]:
    with forwarding([ProxiedPort("sql", listen=5432, upstream=f"127.0.0.1:{port}")], upstreams) as listens:
        yield listens


def connect(port: int) -> socket.socket:
    return socket.create_connection(("127.0.0.1", port), timeout=BUSY)


def listen(address: str = "127.0.0.1", port: int = 0) -> socket.socket:
    server = socket.create_server((address, port))
    server.settimeout(BUSY)
    return server


def connect_if_it_listens(port: int) -> socket.socket | None:
    try:
        return connect(port)
    except ConnectionRefusedError:
        return None


def test_copies_both_directions_and_half_closes() -> None:
    answer = bytes(range(256)) * 20_000  # 5 MB: more than the sockets hold
    with listen() as server, forwarding_to(Upstreams(None), server.getsockname()[1]) as port:
        with connect(port) as client, server.accept()[0] as accepted:
            accepted.sendall(b"welcome")  # a database speaks first
            assert client.recv(100) == b"welcome"
            client.sendall(b"all of it, please")
            client.shutdown(socket.SHUT_WR)
            assert accepted.makefile("rb").read() == b"all of it, please"
            sending = threading.Thread(target=accepted.sendall, args=[answer])
            sending.start()
            assert client.makefile("rb").read(len(answer)) == answer
            sending.join()


def test_it_forwards_as_a_program_too() -> None:
    port = free_port()
    program = "import runpy, sys, simian_army.sidecar.proxy_pod.messages as messages; messages.FIRST_PORT = int(sys.argv[1]); "
    program += "runpy.run_module('simian_army.sidecar.forwarder', run_name='__main__')"
    with listen() as server:
        ports = (ProxiedPort("sql", listen=5432, upstream=f"127.0.0.1:{server.getsockname()[1]}"),)
        spec = ProxySpec(ports=ports, toxics=(), until=SystemClock().now(), seconds=1)
        environment = {**os.environ, SPEC_VARIABLE: msgspec.json.encode(spec).decode()}
        with subprocess.Popen([sys.executable, "-c", program, str(port)], env=environment) as forwarder:
            try:
                client = until("the forwarder to listen", lambda: connect_if_it_listens(port))
                with client, server.accept()[0] as accepted:
                    accepted.sendall(b"welcome")
                    assert client.recv(100) == b"welcome"
            finally:
                forwarder.terminate()


def test_a_service_that_refuses_for_a_moment_is_tried_again() -> None:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        server.settimeout(BUSY)
        with forwarding_to(Upstreams(None), server.getsockname()[1]) as port, connect(port) as client:
            pause(REFUSAL_PAUSE / 2)
            server.listen()  # it refused until now
            with server.accept()[0] as accepted:
                accepted.sendall(b"welcome")
                assert client.recv(100) == b"welcome"


@needs_loopback_range
def test_each_connection_goes_where_the_name_leads_by_then() -> None:
    addresses = ["127.0.0.1"]
    with listen() as old, listen("127.0.0.2", old.getsockname()[1]) as new:
        with forwarding_to(host(addresses), old.getsockname()[1]) as port:
            with connect(port), old.accept()[0]:
                addresses[:] = ["127.0.0.2"]
                with connect(port), new.accept()[0]:
                    pass


@needs_loopback_range
def test_uses_the_next_address_if_one_does_not_answer() -> None:
    with listen("127.0.0.2") as server:
        asyncio.run(host(["127.0.0.3", "127.0.0.2"]).check([f"db.example.com:{server.getsockname()[1]}"]))
        with server.accept()[0] as accepted:
            assert accepted.recv(1) == b""


def test_refused_networks_get_no_connection() -> None:
    upstreams = host(["127.0.0.1"], refused=("127.0.0.0/30",))
    with listen() as server, forwarding_to(upstreams, server.getsockname()[1]) as port:
        with pytest.raises(OSError, match="127.0.0.1 is blocked, because it is inside the cluster"):
            asyncio.run(upstreams.check([f"db.example.com:{server.getsockname()[1]}"]))
        with connect(port) as client, suppress(ConnectionResetError):
            assert client.recv(1) == b""
        server.settimeout(0)
        with pytest.raises(BlockingIOError):
            server.accept()


def test_says_why_a_host_cannot_be_reached() -> None:
    problem = "db.example.com cannot be reached: 127.0.0.1 port {}: Connection refused"
    with refusing_port() as port, pytest.raises(OSError, match=problem.format(port)):
        asyncio.run(host(["127.0.0.1"]).check([f"db.example.com:{port}"]))


def test_refuses_addresses_that_are_not_outside_of_the_cluster() -> None:
    refused = parse_networks((*ALWAYS_BLOCKED, "10.96.0.1", "fd00:1::/64"))
    inside = ["127.9.9.9", "::1", "0.0.0.0", "::", "169.254.1.1", "fe80::1", "224.0.0.1", "ff02::1", "10.96.0.1"]
    inside += ["fd00:1::1", "::ffff:127.0.0.1", "::ffff:10.96.0.1", "64:ff9b::10.96.0.1"]
    outside = ["192.0.2.1", "::ffff:192.0.2.1", "2001:db8::1", "10.96.0.2"]
    assert [address for address in inside + outside if is_blocked(address, refused)] == inside
