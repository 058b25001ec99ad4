"""What a replica finds out about a real process tree."""

import os
import socket
import sys
import threading
from contextlib import ExitStack, contextmanager, nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest

from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import ConfigError, UsageError
from simian_army.features.resilience.actions.process import _service, prepare_process
from simian_army.features.resilience.actions.resolution import resolve
from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.replica import NotTested, Setup, wait_silently
from simian_army.features.resilience.replicas.local import trial_start
from simian_army.features.resilience.replicas.local.replica import Host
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
        def start(dependency="", waiting=wait_silently):
            source = opened.enter_context(subject.open_replicas(PROGRESS))
            replica = source.start(Setup(Step(), dependency, is_disposable=bool(dependency)), waiting)
            assert replica.wait_until(lambda: replica.ready, LIMIT, every=0.1)
            return replica

        host = Host(SystemClock(), tmp_path / "log", messages.append)
        with prepare_process(resolve(TestOptions(command=command, **options)), host) as subject, ExitStack() as opened:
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


@pytest.mark.parametrize(("job", "expected"), [("", "1"), ("./submit", None)])
def test_only_a_server_is_asked_to_switch_its_consumers_off(monkeypatch, job, expected):
    monkeypatch.delenv("SIMIAN_TEST", raising=False)
    service = _service(TestOptions(command=python(), job=job))
    assert service.command.environment.get("SIMIAN_TEST") == expected


def test_two_ports_need_the_option(replicas):
    with replicas(python(LISTEN, f"other_{LISTEN}")) as start, pytest.raises(NotTested, match="--port"):
        start().wait_until(lambda: False, LIMIT)


def test_the_wait_for_the_exit_shows_the_grace_period(replicas):
    waits = []
    with replicas(python(LISTEN)) as start:
        replica = start()
        replica.waiting = lambda *wait: nullcontext(waits.append(wait))
        replica.stop(grace=25)
    assert waits == [("the process to exit", 25)]


def sharing(port):
    return python(f"server = socket.create_server(('127.0.0.1', {port}), reuse_port=True)")


def test_a_detected_port_that_another_server_shares_is_refused(replicas):
    with socket.create_server(("127.0.0.1", 0), reuse_port=True) as own_server:
        with replicas(sharing(own_server.getsockname()[1])) as start, pytest.raises(UsageError, match=f"{os.getpid()}"):
            start()
        own_server.setblocking(False)
        with pytest.raises(BlockingIOError):  # not even a connection has reached it
            own_server.accept()


def test_a_server_that_starts_during_the_run_ends_only_the_remaining_tests(tmp_path):
    port = free_port()
    host = Host(SystemClock(), tmp_path / "log", print)
    with (
        prepare_process(TestOptions(command=sharing(port)), host) as subject,
        subject.open_replicas(PROGRESS) as source,
    ):
        first = source.start(Setup(Step()))
        assert first.wait_until(lambda: first.ready, LIMIT)
        source.close()
        with socket.create_server(("127.0.0.1", port), reuse_port=True), pytest.raises(NotTested, match=f"{port}"):
            source.start(Setup(Step())).wait_until(lambda: False, LIMIT)


WRITES = {"request": ["POST /orders"]}
JOBS = {"job": "true"}
SHOW_URL = "print(os.getenv('SHOP_URL', 'default'), flush=True)"


@pytest.fixture
def database(cache, tmp_path, monkeypatch):
    """Return an address that only .env has."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / ".env").write_text(f"# for Compose\nSHOP_URL=postgres://localhost:{cache}/customers")
    return f"localhost:{cache}"


@pytest.mark.parametrize("options", [WRITES, JOBS])
def test_a_file_that_the_service_does_not_load_gets_no_writes(replicas, database, tmp_path, monkeypatch, options):
    monkeypatch.setattr(trial_start, "LATE_READ", 0.5)
    with (
        replicas(python(SHOW_URL, LISTEN), dependency=[database], **options) as start,
        pytest.raises(ConfigError, match=r"^\.env:2 SHOP_URL: .*if the service should use these values.*--env-file"),
    ):
        start(database)
    assert "customers" not in (tmp_path / "log").read_text()


@pytest.mark.parametrize(
    ("lines", "options"),
    [
        pytest.param(["open('.env').read()", SHOW_URL, LISTEN], WRITES, id="loaded"),
        pytest.param([SHOW_URL, LISTEN, "import time; time.sleep(1)", "open('.env').read()"], WRITES, id="late"),
        pytest.param([SHOW_URL, "open('.env').read()"], JOBS, id="worker"),
        pytest.param([SHOW_URL, LISTEN], {**WRITES, "env_file": [Path(".env")]}, id="named"),
        pytest.param([SHOW_URL, LISTEN], {"request": ["/products"]}, id="no writes"),
    ],
)
def test_a_files_value_is_exported_where_that_is_safe(replicas, database, tmp_path, lines, options):
    with replicas(python(*lines), dependency=[database], **options) as start:
        assert start(database).wait_until(lambda: "customers" in (tmp_path / "log").read_text(), LIMIT)


def test_trial_start_shows_its_limits(replicas, database):
    limits = []

    def waiting(_subject, seconds):
        limits.append(seconds)
        return nullcontext()

    with replicas(python("open('.env').read()", LISTEN), dependency=[database], **WRITES) as start:
        start(database, waiting)
    assert limits == [trial_start.START_LIMIT, trial_start.LATE_READ]


def test_writes_need_the_option_without_inotify(replicas, database, monkeypatch):
    with replicas(python("open('.env').read()", LISTEN), dependency=[database], **WRITES) as start:
        monkeypatch.setattr(sys, "platform", "darwin")
        with pytest.raises(ConfigError, match=r"--env-file \.env"):
            start(database)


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


def test_a_launcher_that_overrides_the_proxys_address_is_named(replicas, cache, monkeypatch):
    address = f"localhost:{cache}"
    monkeypatch.setenv("CACHE_URL", f"redis://{address}")
    server = python(f"client = socket.create_connection(('127.0.0.1', {cache}))", LISTEN)
    launcher = ["sh", "-c", f'port={cache}; CACHE_URL=redis://localhost:$port "$@"; true', "sh", *server]
    with replicas(launcher, dependency=[address]) as start, pytest.raises(NotTested, match="sh overrides CACHE_URL"):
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
