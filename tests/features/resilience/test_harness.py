"""The test pod's sidecar, over real sockets on loopback."""

import ast
import asyncio
import functools
import socket
import ssl
import subprocess
import sys
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path

import pytest

from simian_army.core.util.conversion import decode
from simian_army.features.resilience.harness.client import Client
from simian_army.features.resilience.harness.kernel_tables import (
    ESTABLISHED,
    Activity,
    KernelTables,
    Socket,
    read_activity,
)
from simian_army.features.resilience.harness.messages import (
    CLOSED,
    CONNECT,
    FAIL_OVER,
    FORWARD,
    HANG,
    NOT_HTTP,
    REFUSE,
    REFUSED,
    TIMEOUT,
    TRUNCATED,
    UNFINISHED,
    Forward,
    Spec,
    Step,
    Tick,
    encode,
)
from simian_army.features.resilience.harness.proxy import Proxy, unsupported_modes
from simian_army.features.resilience.replicas.harness_command import COMPOSE_MODULES, harness_command
from tests.capabilities import needs_proc
from tests.real.cluster.policy import needs
from tools.cluster.trust import Authority

HOST = "127.0.0.1"
GET = "GET / HTTP/1.1\r\nHost: web.shop.svc\r\n\r\n"
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
CHUNKS = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;x=y\r\nok\r\n"


def in_event_loop(test):
    @functools.wraps(test)
    def run(*args, **kwargs):
        asyncio.run(asyncio.wait_for(test(*args, **kwargs), 60))

    return run


@asynccontextmanager
async def serving(handle, tls=None):
    async def serve(reader, writer):
        with suppress(OSError, EOFError, asyncio.CancelledError), closing(writer):
            await handle(reader, writer)

    server = await asyncio.start_server(serve, HOST, 0, ssl=tls)
    try:
        yield server.sockets[0].getsockname()[1]
    finally:
        server.close()


@pytest.fixture
def closed_port():
    """A port that refuses connections, and that no other process can take."""
    with socket.socket() as reserved:
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind((HOST, 0))
        yield reserved.getsockname()[1]


def responding(response):
    async def respond(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(response)

    return respond


async def request_to(port, route=0, seconds=30):
    client = Client(HOST, Spec(port, [GET], timeout=seconds), Proxy([]))
    client.start(route)
    await asyncio.gather(*client.pending)
    (request,) = client.finished
    return request


async def error_of(port, **options):
    return (await request_to(port, **options)).error


def test_program_runs_on_a_stock_image():
    source = "\n".join(harness_command(*COMPOSE_MODULES)[4::2])
    nodes = list(ast.walk(ast.parse(source, feature_version=(3, 9))))
    modules = [alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names]
    modules += [node.module for node in nodes if isinstance(node, ast.ImportFrom)]
    assert {
        module.partition(".")[0]
        for module in modules
        if not module.startswith("simian_army.features.resilience.harness")
    } <= sys.stdlib_module_names
    assert "$" not in source


@pytest.mark.parametrize(
    ("response", "status", "error", "closes"),
    [
        (OK, 200, "", False),
        (b"HTTP/1.0 302 Found\r\n\r\nno length", 302, "", True),
        (b"HTTP/1.1 503 Unavailable\r\nContent-Length: 0\r\nConnection: Close\r\n\r\n", 503, "", True),
        (b"HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n" + OK, 200, "", False),
        (CHUNKS + b"0\r\nChecksum: 1\r\n\r\n", 200, "", False),
        (CHUNKS, 200, TRUNCATED, False),
        (OK[:-1], 200, TRUNCATED, False),
        (OK.replace(b": 2", b": 2, 2"), 200, "", False),
        (OK.replace(b": 2", b": -2"), 200, NOT_HTTP, False),
        (OK.replace(b": 2", b": 1\r\nContent-Length: 2"), 200, NOT_HTTP, False),
        (OK.replace(b"OK", b"OK\r\nConnection: close\r\nConnection: upgrade"), 200, "", True),
        (CHUNKS + b"-2\r\n0\r\n\r\n", 200, NOT_HTTP, False),
        (b"HTTP/1.1 101 Switching Protocols\r\n\r\n", 101, NOT_HTTP, False),
        (b"", 0, CLOSED, False),
        (b"-ERR unknown command\r\n", 0, NOT_HTTP, False),
    ],
)
@in_event_loop
async def test_response_is_classified(response, status, error, closes):
    async def respond(reader, writer):
        if (await reader.read(4096)).startswith(b"GET"):
            writer.write(response)

    async with serving(respond) as port:
        request = await request_to(port)
    assert (request.status, request.error, request.closes) == (status, error, closes)


@pytest.mark.slow
@pytest.mark.parametrize(("response", "error"), [(CHUNKS, UNFINISHED), (OK[:-1], TIMEOUT)])
@in_event_loop
async def test_stalled_body_is_no_success(response, error):
    async def stall(reader, writer):
        await responding(response)(reader, writer)
        await reader.read()

    async with serving(stall) as port:
        assert await error_of(port, seconds=1.5) == error


@pytest.mark.parametrize(("response", "is_http"), [(b"HTTP/1.1 400 Bad\r\n\r\n", True), (b"-ERR unknown\r\n", False)])
@in_event_loop
async def test_http_is_detected_whatever_its_status(response, is_http):
    async def respond(reader, writer):
        await reader.read(4096)
        writer.write(response)

    async with serving(respond) as port:
        assert await Client(HOST, Spec(port), Proxy([])).detect_http() is is_http


def test_network_tables_give_refusals_and_outside_peers(tmp_path):
    (tmp_path / "snmp").write_text("Ip: Forwarding\nIp: 2\nTcp: MaxConn AttemptFails\nTcp: -1 37\n")
    rows = [
        "sl local_address rem_address st",
        "0: 00000000:1F90 00000000:0000 0A",
        "1: 0500C80A:1F90 0100C80A:D000 01",  # the kubelet's probe
        "2: 0500C80A:D001 0700600A:18EB 01",
        "3: 0100007F:D002 0101007F:1538 01",  # through the proxy
        "4: 0500C80A:D003 0800600A:0050 06",  # closed
        "5: 0500C80A:238C 0100C80A:D005 06",  # accepted by a listener that has gone
    ]
    (tmp_path / "tcp").write_text("\n".join(rows))
    (tmp_path / "tcp6").write_text("0: 0000000000000000FFFF00000500C80A:D004 0000000000000000FFFF00000900600A:1538 01")
    tables = KernelTables(str(tmp_path), [9100])
    missing = KernelTables(str(tmp_path / "missing"))
    is_open = {("10.96.0.7", 6379): True, ("10.96.0.8", 80): False, ("10.96.0.9", 5432): True}
    assert (tables.refusals(), tables.peers()) == (37, is_open)
    assert (missing.refusals(), missing.peers()) == (-1, {})


def test_neighbours_are_the_hosts_that_have_replied(tmp_path):
    rows = [
        "IP address  HW type  Flags  HW address         Mask  Device",
        "172.18.0.2  0x1      0x2    02:42:ac:12:00:02  *     eth0",
        "172.18.0.9  0x1      0x0    00:00:00:00:00:00  *     eth0",
    ]
    (tmp_path / "arp").write_text("\n".join(rows))
    assert KernelTables(str(tmp_path)).neighbours() == {"172.18.0.2"}


def test_our_own_connections_are_not_peers(tmp_path):
    (tmp_path / "tcp").write_text("0: 0500C80A:D001 0700600A:18EB 01\n1: 0500C80A:D002 0800600A:18EB 01")
    tables = KernelTables(str(tmp_path))
    tables.own_ports = {0xD001}
    assert tables.peers() == {("10.96.0.8", 6379): True}


def test_tables_without_closed_connections_are_recognised(tmp_path):
    (tmp_path / "tcp").write_text("0: 0500C80A:D001 0700600A:18EB 01")
    assert not KernelTables(str(tmp_path)).sees_closed


@pytest.mark.parametrize(
    ("history", "is_busy"),
    [
        pytest.param([Activity(9, 8, 8)], False, id="idle"),
        pytest.param([Activity(9, 1, 1)], True, id="recent reply"),
        pytest.param([Activity(8, 9, 8)], True, id="awaiting a reply"),
        pytest.param([Activity(9, 9, 9), Activity(20, 20, 5)], False, id="instant reply, then keepalive"),
        pytest.param([Activity(9, 9, 8.96), Activity(20, 20, 5)], True, id="instant next query, then keepalive"),
        pytest.param([Activity(8, 9, 8), Activity(20, 5, 5, bytes_received=2)], False, id="answered"),
    ],
)
def test_direct_connection_is_busy_unless_idle(history, is_busy):
    database = Socket(ESTABLISHED, 50000, 5432, bytes([10, 0, 0, 1]), bytes([10, 0, 0, 2]))
    readings = iter(history)
    tables = KernelTables(activity=lambda: {database: next(readings)})
    assert [tables.is_busy() for _ in history][-1] is is_busy


def test_open_connection_is_busy_if_its_activity_is_unknown(tmp_path):
    def unsupported():
        raise OSError

    tables = KernelTables(str(tmp_path), activity=unsupported)
    assert not tables.is_busy()
    (tmp_path / "tcp").write_text("0: 0500C80A:D001 0700600A:18EB 01")
    assert tables.is_busy()


@in_event_loop
async def test_kernel_reports_an_unanswered_query():
    async def greet(reader, writer):
        writer.write(b"hello")
        await reader.read()

    async with serving(greet) as port:
        reader, writer = await asyncio.open_connection(HOST, port)
        with closing(writer):
            await reader.read(5)
            await asyncio.sleep(0.03)
            writer.write(b"query")
            try:
                (activity,) = (activity for each, activity in read_activity().items() if each.peer_port == port)
            except OSError:
                needs("this kernel has no sock_diag")
    assert (activity.awaits_reply, activity.bytes_received) == (True, 5)


@pytest.mark.parametrize(("response", "size"), [(b"HTTP/1.0 200 OK\r\n\r\nhalf", 4), (OK, -1)])
@in_event_loop
async def test_size_of_an_unframed_body_is_reported(response, size):
    async with serving(responding(response)) as port:
        assert (await request_to(port)).unframed == size


@pytest.mark.parametrize(
    ("target", "location"),
    [
        (b"https://me:p@ss@sso.example/Login?token=1", "https://sso.example/Login"),
        (b"/@me#token", "/@me"),
        (b"/login;jsessionid=1", "/login"),
        (b"/\x1b[2J\xc3\xa9", "/%1B[2J%C3%A9"),
        (b"/a" * 150, "/a" * 100),
    ],
)
@in_event_loop
async def test_redirect_target_is_safe_to_show(target, location):
    async with serving(responding(b"HTTP/1.0 302 Found\r\nLocation: %s\r\n\r\n" % target)) as port:
        assert (await request_to(port)).location == location


@pytest.mark.slow
@in_event_loop
@needs_proc
async def test_delivered_program_holds_500_https_requests_in_64_mib(tmp_path):
    if sys.platform != "linux":
        needs("the sidecar container runs only on Linux")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*Authority(tmp_path).issue("web", hosts=["web.example"]))
    (tmp_path / "step").write_text(encode(Step(rate=200, limits=[500])))
    waiting = []

    async def stall(reader, _writer):
        waiting.append(reader)
        await reader.read()

    async with serving(stall, context) as port:
        env = {"POD_IP": HOST, "STEP_FILE": str(tmp_path / "step"), "SPEC": encode(Spec(port, [GET], tls=True))}
        program = await asyncio.create_subprocess_exec(
            sys.executable, *harness_command()[1:], env=env, stdout=subprocess.PIPE
        )
        try:
            while len(waiting) < 500:
                assert not decode(await program.stdout.readline(), Tick).requests
            status = await asyncio.to_thread(Path(f"/proc/{program.pid}/status").read_text)
        finally:
            program.kill()
            await program.communicate()
    assert int(status.partition("VmHWM:")[2].split()[0]) < 64 * 1024


@in_event_loop
async def test_silent_server_times_out_but_accepts_connections():
    async with serving(lambda reader, _: reader.read()) as port:
        assert (await error_of(port, seconds=0.05), await error_of(port, route=CONNECT)) == (TIMEOUT, "")


@in_event_loop
async def test_https_is_detected(tmp_path):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*Authority(tmp_path).issue("web", hosts=["web.example"]))
    async with serving(responding(OK), context) as port:
        assert await error_of(port) == ""


@asynccontextmanager
async def forwarding(port):
    """Yield a proxy to an echo server, and a queue with an item for each connection that the server has lost."""
    lost = asyncio.Queue()

    async def echo(reader, writer):
        with suppress(OSError):
            while data := await reader.read(100):
                writer.write(data)
        lost.put_nowait(True)

    async with serving(echo) as upstream:
        proxy = Proxy([Forward(HOST, port, HOST, upstream)])
        await proxy.switch(FORWARD)
        yield proxy, lost
        await proxy.switch(REFUSE)


@asynccontextmanager
async def connected(port):
    """Yield a function that sends a word on one connection, and returns the response."""
    reader, writer = await asyncio.open_connection(HOST, port)

    async def call(word):
        writer.write(word)
        return await reader.read(100)

    try:
        yield call
    finally:
        writer.close()


@in_event_loop
async def test_dependency_refuses_and_returns(closed_port):
    async with forwarding(closed_port) as (proxy, _), connected(closed_port) as call:
        assert await call(b"ping") == b"ping"
        await proxy.switch(REFUSE)
        with pytest.raises(ConnectionError):
            await call(b"ping")
        assert await error_of(closed_port) == REFUSED
        await proxy.switch(FORWARD)
        async with connected(closed_port) as call_again:
            assert await call_again(b"back") == b"back"
        assert (proxy.opened, proxy.unreachable) == (2, 0)


@in_event_loop
async def test_hang_closes_only_the_dependencys_side(closed_port):
    async with forwarding(closed_port) as (proxy, lost), connected(closed_port) as old:
        assert await old(b"lock") == b"lock"
        await proxy.switch(HANG)
        assert await lost.get()
        async with connected(closed_port) as new:
            calls = [asyncio.ensure_future(call(b"ping")) for call in (old, new)]
            finished, _ = await asyncio.wait(calls, timeout=0.2)
            assert not finished
            while len(proxy.broken) < 2:  # noqa: ASYNC110 - the proxy has no event for this
                await asyncio.sleep(0.01)
            await proxy.switch(FORWARD)
            errors = await asyncio.gather(*calls, return_exceptions=True)
            assert [type(error) for error in errors] == [ConnectionResetError] * 2


@in_event_loop
async def test_name_that_leads_back_to_the_proxy_is_unreachable(closed_port):
    proxy = Proxy([Forward(HOST, closed_port, "localhost", closed_port)])
    await proxy.switch(FORWARD)
    with pytest.raises(ConnectionError):
        async with connected(closed_port) as call:
            await call(b"ping")
    assert (proxy.opened, proxy.unreachable) == (1, 1)
    await proxy.switch(REFUSE)


@pytest.mark.slow
@in_event_loop
async def test_failover_leaves_old_connections_unacknowledged(closed_port):
    if unsupported_modes([Forward(HOST, 0, HOST, 0)]):
        needs("this kernel cannot imitate a dead host")
    async with forwarding(closed_port) as (proxy, lost):
        reader, writer = await asyncio.open_connection(HOST, closed_port)
        writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 500)
        writer.write(b"ping")
        assert await reader.read(100) == b"ping"
        await proxy.switch(FAIL_OVER)
        assert await lost.get()
        async with connected(closed_port) as new:
            assert await new(b"ping") == b"ping"
        writer.write(b"ping")
        with closing(writer), pytest.raises(TimeoutError):  # from the kernel, which a frozen server would not cause
            await reader.read(100)
