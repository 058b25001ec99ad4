"""The harness follows steps, over real sockets in virtual time."""

import asyncio
import select
import socket
from contextlib import ExitStack, closing, suppress
from itertools import pairwise

import pytest

from simian_army.core.util.conversion import decode
from simian_army.features.resilience.harness import clock, proxy
from simian_army.features.resilience.harness.harness import Harness
from simian_army.features.resilience.harness.messages import (
    FAIL_OVER,
    HANG,
    TICK,
    UNREACHABLE,
    Burst,
    Forward,
    Spec,
    Step,
    Tick,
    encode,
)
from tests.features.resilience.virtual_time import VirtualLoop
from tests.real.cluster.policy import needs


class Rig:
    """A sidecar between an echo server and an application, which opens one connection for each request."""

    def __init__(self, loop, stack, host):
        self.loop = loop
        self.stack = stack
        self.family = socket.AF_INET6 if ":" in host else socket.AF_INET
        reserved = stack.enter_context(socket.socket(self.family))
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            reserved.bind((host, 0))
        except OSError:
            needs(f"this machine has no address {host}")
        self.address = reserved.getsockname()[:2]
        self.pool = asyncio.Semaphore(100)
        self.rejects_overflow = False
        self.step = Step()
        self.ticks = []
        forward = Forward(*self.address, host, self._serve(self._echo))
        spec = Spec(self._serve(self._respond), ["GET / HTTP/1.1\r\n\r\n"] * 3, forwards=[forward])
        self.harness = Harness(host, spec, lambda: encode(self.step), self._add_tick)
        self.running = loop.create_task(self.harness.run())
        self.after(TICK)

    @property
    def requests(self):
        return sorted(request for tick in self.ticks for request in tick.requests)

    def begin(self, **step):
        self.step = Step(self.step.number + 1, **step)
        if self.step.mode in self.harness.unsupported:
            needs("this kernel cannot imitate a dead host")
        self.loop.run_until_complete(self.harness.follow_step())
        self.after(0.001)

    def after(self, seconds):
        self.loop.sleep(seconds)
        return self.ticks[-1]

    def connect(self):
        client = self.stack.enter_context(socket.socket(self.family))
        client.settimeout(0)
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        client.connect_ex(self.address)
        self.after(0.001)
        return client

    def received(self, client, seconds):
        self.after(seconds)
        with suppress(BlockingIOError):
            return client.recv(1_000_000)
        return None

    def _add_tick(self, line):
        self.ticks.append(decode(line, Tick))

    def _serve(self, handle):
        async def serve(reader, writer):
            with closing(writer), suppress(OSError, EOFError, asyncio.CancelledError):
                await handle(reader, writer)

        server = self.loop.run_until_complete(asyncio.start_server(serve, self.address[0], 0))
        self.stack.callback(server.close)
        return server.sockets[0].getsockname()[1]

    async def _echo(self, reader, writer):
        self.last_caller = writer.get_extra_info("peername")[1]
        while (data := await reader.read(100)) not in (b"", b"quit"):
            writer.write({b"large": bytes(1_000_000), b"migrate": b""}.get(data, data))

    async def _respond(self, reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        if self.rejects_overflow and self.pool.locked():
            writer.write(b"HTTP/1.1 429 Busy\r\n\r\n")
            return
        async with self.pool:
            replies, dependency = await asyncio.open_connection(*self.address)
            with closing(dependency):
                dependency.write(b"query")
                await replies.read(100)
            await asyncio.sleep(0.001)
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")


@pytest.fixture
def rig(request, monkeypatch):
    with closing(VirtualLoop()) as loop, ExitStack() as stack:
        monkeypatch.setattr(clock, "now", loop.unix_time)
        stack.callback(loop.cancel_all)
        yield Rig(loop, stack, getattr(request, "param", "127.0.0.1"))


@pytest.mark.parametrize("rig", ["127.0.0.1", "::1"], indirect=True)
def test_unreachable_host_is_silent_until_it_returns(rig):
    old = rig.connect()
    rig.begin(mode=UNREACHABLE)
    old.send(b"ping")
    new = rig.connect()
    tick = rig.after(5)
    assert select.select([old], [new], [], 0) == ([], [], [])
    assert (tick.calls, tick.opened, tick.open) == (1, 1, 0)
    rig.begin()
    with pytest.raises(ConnectionResetError):
        old.recv(1)
    fresh = rig.connect()
    fresh.send(b"ping")
    assert rig.received(fresh, 0.01) == b"ping"


def test_proxy_knows_the_ports_of_its_own_connections(rig):
    rig.connect()
    assert rig.harness.proxy.own_ports == {rig.last_caller}


def test_reset_spares_connections_opened_after_a_failover(rig):
    old = rig.connect()
    rig.begin(mode=FAIL_OVER)
    new = rig.connect()
    rig.begin(mode=FAIL_OVER, resets=True)
    with pytest.raises(ConnectionResetError):
        old.recv(1)
    new.send(b"ping")
    assert rig.received(new, 0.01) == b"ping"


def test_frozen_server_blocks_writers(rig):
    old = rig.connect()
    rig.begin(mode=HANG)
    for client in (old, rig.connect()):
        client.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 65_536)
        sent = 0
        for _ in range(200):
            with suppress(BlockingIOError):
                sent += client.send(bytes(50_000))
            rig.after(0.001)
        assert sent < 5_000_000


def test_frozen_server_counts_each_call_once(rig):
    client = rig.connect()
    rig.begin(mode=HANG)
    for calls in (2, 3):
        client.send(b"ping")
        assert rig.after(1).calls == calls


def test_frozen_server_releases_abandoned_connections(rig):
    rig.begin(mode=HANG)
    patient = rig.connect()
    for _ in range(proxy.MAX_HALF_CLOSED + 10):
        with rig.connect() as client:
            client.send(b"ping")
    assert rig.received(patient, 1) is None
    assert len(rig.harness.proxy.broken) == proxy.MAX_HALF_CLOSED + 1


def test_pipelined_replies_are_each_delayed_once(rig):
    client = rig.connect()
    rig.begin(delay=1)
    for word in (b"one", b"two", b"quit"):
        client.send(word)
        assert rig.received(client, 0.3) is None
    assert [rig.received(client, 0.3) for _ in range(3)] == [b"one", b"two", b""]


def test_large_reply_is_delayed_once_without_being_stored(rig):
    rig.begin(delay=10)
    client = rig.connect()
    client.send(b"large")
    assert rig.received(client, 9.9) is None
    (connection,) = rig.harness.proxy.working
    assert connection.replies.size < 200_000
    rig.after(0.1)
    size = 0
    while size < 1_000_000:
        rig.after(0.01)
        assert select.select([client], [], [], 5)[0]
        size += len(client.recv(1_000_000))


@pytest.mark.parametrize(("step", "reply"), [({}, b"ping"), ({"mode": HANG}, None)])
def test_next_step_applies_to_a_delayed_reply(rig, step, reply):
    rig.begin(delay=2)
    client = rig.connect()
    client.send(b"ping")
    rig.after(1)
    rig.begin(**step)
    assert rig.received(client, 0.01) == reply
    assert rig.received(client, 2) is None


def test_burst_fills_the_pool_before_normal_traffic(rig):
    rig.pool = asyncio.Semaphore(8)
    rig.begin(burst=20, delay=5, rate=10, limits=[1, 0, 1])
    assert not rig.after(0.5).burst.is_over
    assert rig.after(1.5).burst == Burst(is_over=True, sent=20, failed=0, concurrent=20, peak=8)
    burst = rig.requests[:20]
    normal = rig.requests[20:]
    assert [request.route for request in burst] == [0, 2] * 10
    assert normal[0].start - burst[-1].start == pytest.approx(0.7, abs=0.02)
    assert max(request.seconds for request in normal) < 0.01


def test_burst_stops_at_the_first_failure(rig):
    rig.pool = asyncio.Semaphore(3)
    rig.rejects_overflow = True
    rig.begin(burst=20, burst_rate=10, delay=5, limits=[1])
    assert rig.after(1).burst == Burst(is_over=True, sent=4, failed=1, concurrent=4, peak=3)
    assert rig.requests[0].seconds == pytest.approx(0.3, abs=0.02)


def test_requests_in_flight_count_against_a_burst(rig):
    rig.begin(delay=5, rate=10, limits=[3])
    rig.after(1)
    rig.begin(burst=5, delay=5, limits=[1])
    assert rig.after(1.5).burst == Burst(is_over=True, sent=2, failed=0, concurrent=5, peak=5)


@pytest.mark.parametrize(("query", "stays_busy"), [(b"ping", False), (b"migrate", True)])
def test_connection_is_busy_until_shortly_after_its_reply(rig, query, stays_busy):
    client = rig.connect()
    assert not rig.after(3).is_busy
    client.send(query)
    assert rig.after(1).is_busy
    assert rig.after(5).is_busy is stays_busy


@pytest.mark.parametrize("rig", ["::1"], indirect=True)
def test_every_address_of_the_dependency_is_tried(rig, monkeypatch):
    async def resolve(_host):
        return ["127.0.0.1", "::1"]

    monkeypatch.setattr(proxy, "_resolve", resolve)
    client = rig.connect()
    client.send(b"ping")
    assert rig.received(client, 1) == b"ping"
    assert not rig.after(1).unreachable


@pytest.mark.parametrize("is_serial", [True, False])
def test_serial_step_never_overlaps_its_routes(rig, is_serial):
    rig.begin(rate=20, limits=[5, 5], patience=[10, 10], delay=0.3, is_serial=is_serial)
    rig.after(3)
    assert {request.route for request in rig.requests} == {0, 1}
    assert all(earlier.end <= later.start for earlier, later in pairwise(rig.requests)) is is_serial
