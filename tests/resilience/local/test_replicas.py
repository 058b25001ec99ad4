"""What a replica finds out about a real process tree."""

import socket
import sys
import threading
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace

import pytest

from simian_army.actions.tests.options import TestOptions
from simian_army.actions.tests.process import prepare_process
from simian_army.core.clock import SystemClock
from simian_army.resilience.harness.messages import Step
from simian_army.resilience.local.replica import Host
from simian_army.resilience.replica import NotTested, Setup
from tools.cluster.process import free_port

pytestmark = pytest.mark.slow
PROGRESS = SimpleNamespace(wait=threading.Event().wait)
LIMIT = 60
LISTEN = "server = socket.create_server(('127.0.0.1', 0))"


def python(*lines):
    return [sys.executable, "-c", "\n".join(["import os, signal, socket", *lines, "signal.pause()"])]


@pytest.fixture
def messages():
    return []


@pytest.fixture
def replicas(tmp_path, messages):
    """Open a command as a subject, and yield a function that starts one more replica and waits until it is ready."""

    @contextmanager
    def replicas(command, **options):
        def start(dependency=""):
            source = opened.enter_context(subject.open_replicas(PROGRESS))
            replica = source.start(Setup(Step(), dependency, is_disposable=bool(dependency)))
            assert replica.wait_until(lambda: replica.ready, LIMIT, every=0.1)
            return replica

        host = Host(SystemClock(), tmp_path / "log", messages.append)
        with prepare_process(TestOptions(command=command, **options), host) as subject, ExitStack() as opened:
            yield start

    return replicas


@pytest.fixture
def cache():
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server.getsockname()[1]


def test_requests_reach_the_only_port_over_ipv6(replicas):
    with replicas([sys.executable, "-m", "http.server", "--bind", "::1", "0"], request=["/"]) as start:
        replica = start()
        replica.begin(Step(rate=10, limits=[1]))
        assert replica.wait_until(lambda: any(each.status == 200 for each in replica.requests()), LIMIT)


def test_two_ports_need_the_option(replicas):
    with replicas(python(LISTEN, f"other_{LISTEN}")) as start, pytest.raises(NotTested, match="--port"):
        start().wait_until(lambda: False, LIMIT)


def test_replicas_get_their_own_ports_and_proxies(replicas, cache, tmp_path):
    address = f"localhost:{cache}"
    command = python("print(os.sys.argv[1], flush=True)", "server = socket.create_server(('127.0.0.1', {port}))")
    with replicas([*command, address], dependency=[address]) as start:
        assert start(address).port != start(address).port
    assert len({address, *(tmp_path / "log").read_text().split()}) == 3


def test_connections_are_listed_with_the_command_that_tests_them(replicas, cache, messages):
    command = python(f"client = socket.create_connection(('127.0.0.1', {cache}))", LISTEN)
    with replicas([*command, f"redis://:hunter2@localhost:{cache}"]) as start:
        start()
    message = "\n".join(messages)
    assert f"simian test --dependency localhost:{cache} -- " in message
    assert "hunter2" not in message


def test_a_client_that_bypasses_the_proxy_is_not_tested(replicas, cache):
    address = f"localhost:{cache}"
    command = python(f"client = socket.create_connection(('127.0.0.1', {cache}))", LISTEN)
    with replicas([*command, address], dependency=[address]) as start, pytest.raises(NotTested, match="bypasses"):
        start(address).wait_until(lambda: False, LIMIT)


def test_a_stopped_dependency_is_named_before_the_start(replicas):
    address = f"localhost:{free_port()}"
    with replicas([*python(LISTEN), address], dependency=[address]) as start, pytest.raises(NotTested, match=address):
        start(address)


@pytest.mark.parametrize(("script", "is_blamed"), [('"$@"; true', True), ('sleep 600 & exec "$@"', False)])
def test_a_launcher_is_blamed_only_if_it_leaves_the_server(replicas, script, is_blamed):
    with replicas(["sh", "-c", script, "sh", *python(LISTEN)]) as start:
        assert bool(start().stop(LIMIT).launcher) == is_blamed


def test_a_handler_may_raise_the_signal_again(replicas):
    handler = "lambda number, _: (signal.signal(number, signal.SIG_DFL), signal.raise_signal(number))"
    with replicas(python(f"signal.signal(signal.SIGTERM, {handler})", LISTEN)) as start:
        assert not start().stop(LIMIT).may_lack_handler


def test_a_shutdown_is_not_judged_while_the_port_answers(tmp_path):
    port = free_port()
    options = TestOptions(command=python(), port=str(port))
    host = Host(SystemClock(), tmp_path / "log", print)
    with prepare_process(options, host) as subject, subject.open_replicas(PROGRESS) as source:
        replica = source.start(Setup(Step()))
        # Like a container, this server is not a descendant of the command.
        with socket.create_server(("127.0.0.1", port)), pytest.raises(NotTested, match="--compose"):
            replica.stop(LIMIT)
