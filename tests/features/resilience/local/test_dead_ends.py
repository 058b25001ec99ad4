"""A service on a Unix socket, and a launcher that overrides the test's variables."""

import os
import socket
import subprocess
import sys
from types import SimpleNamespace

import psutil
import pytest

from simian_army.features.resilience.harness.prober import Prober
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.planning.plan import UNKNOWN_PORT
from simian_army.features.resilience.replica import NotTested
from simian_army.features.resilience.replicas.local.sockets import ProcessSocket, Sockets
from simian_army.features.resilience.replicas.local.watcher import Watcher
from tests.capabilities import needs_process_table

ON_UNIX_SOCKET = Sockets(unix_paths=["/run/gunicorn.ctl", "app.sock"])
REDIS = Peer("127.0.0.1", 6379)


@pytest.fixture
def start():
    """Start a child that lives until the test ends."""
    children = []

    def start(**options):
        script = "print(flush=True); input()"
        children.append(subprocess.Popen([sys.executable, "-Sc", script], stdin=-1, stdout=-1, **options))
        children[-1].stdout.readline()
        return psutil.Process(children[-1].pid)

    yield start
    for child in children:
        child.communicate(b"\n")


@needs_process_table
def test_a_unix_socket_is_seen(start, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("app.sock")
        server.listen()
        watcher = watch(start(pass_fds=[server.fileno()]), pytest.fail)
    assert watcher.sockets.unix_paths == ["app.sock"]


def test_a_unix_socket_is_named_and_later_ends_the_run():
    hints = []
    watcher = Watcher(hints.append, sockets=ON_UNIX_SOCKET)
    watcher.check_start(Prober(UNKNOWN_PORT, {}), started=0, now=12)
    assert "app.sock" in hints[0]
    watcher.check_start(Prober(UNKNOWN_PORT, {}), started=0, now=44)
    with pytest.raises(NotTested, match=r"app\.sock"):
        watcher.check_start(Prober(UNKNOWN_PORT, {}), started=0, now=46)


def test_a_named_port_may_still_open():
    hints = []
    Watcher(hints.append, sockets=ON_UNIX_SOCKET).check_start(Prober(8000, {}), started=0, now=46)
    assert "app.sock" in hints[0]


def watch(server, warn):
    watcher = Watcher(warn, direct_peers=[REDIS], proxy_port=28000, proxy_variables=["REDIS_URL"])
    watcher.look(SimpleNamespace(tree=SimpleNamespace(members=lambda: [server])), Prober(8000, {}), now=1)
    return watcher


@needs_process_table
def test_an_overridden_variable_is_named_without_its_value(start):
    hints = []
    watcher = watch(start(env={**os.environ, "REDIS_URL": "redis://:hunter2@localhost:6379"}), hints.append)
    watcher.check_proxy()
    assert "REDIS_URL" in hints[0]
    assert "hunter2" not in hints[0]

    watcher.sockets = Sockets(outgoing=[ProcessSocket(None, REDIS)])
    with pytest.raises(NotTested, match="REDIS_URL"):
        watcher.check_proxy()


@needs_process_table
def test_a_launcher_may_extend_a_variable(start):
    watch(start(env={**os.environ, "REDIS_URL": "redis://localhost:28000/1"}), pytest.fail).check_proxy()
