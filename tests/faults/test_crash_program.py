"""The crash program, run against a child process of the test. A folder stands in for that process's ``/proc`` entry."""

import os
import resource
import signal
import subprocess
import sys

import pytest

from simian_army.core.model.kubernetes.crash_program import ExitCode
from simian_army.core.util.clock import SystemClock
from simian_army.sidecar import crash as program
from tools.cluster.waiting import BUSY

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="prlimit needs Linux")
ID = "c0ffee12" * 8
IDLE_SERVER = "import signal; signal.signal(signal.SIGCHLD, lambda *_: sum(range(9999))); print(flush=True); input()"


@pytest.fixture
def server():
    with subprocess.Popen([sys.executable, "-Sc", IDLE_SERVER], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        child.stdout.readline()
        yield child
        child.kill()


def crash(server, proc, **changes):
    facts = {"cgroup": f"/../cri-containerd-{ID}.scope", "id": ID, "deadline": float("inf")}
    facts |= {"user": os.getuid(), "group": os.getgid(), **changes}
    entry = proc / str(server.pid)
    entry.mkdir()
    (entry / "cgroup").write_text(f"0::{facts['cgroup']}\n")
    (entry / "status").write_text(f"Name:\tserver\nUid:\t{facts['user']}\nGid:\t{facts['group']}\n")

    class UntilExit(SystemClock):
        def monotonic(self):
            return super().monotonic() if server.poll() is None else float("inf")

    return program.crash(server.pid, facts["id"], facts["deadline"], UntilExit(), proc)


def test_the_kernel_kills_an_idle_server(server, tmp_path, monkeypatch):
    monkeypatch.setattr(program, "WAKE_SECONDS", BUSY)
    crash(server, tmp_path)
    assert server.poll() == -signal.SIGKILL


@pytest.mark.parametrize(
    ("facts", "exit_code", "output"),
    [
        ({"cgroup": "/../../init.scope"}, ExitCode.WRONG_PROCESS, ""),
        ({"cgroup": f"/../{'ab' * 32}"}, ExitCode.WRONG_PROCESS, ""),
        ({"id": ""}, ExitCode.WRONG_PROCESS, ""),
        ({"user": 4711}, ExitCode.WRONG_USER, f"4711:{os.getgid()}\n"),
        ({"group": 4711}, ExitCode.WRONG_USER, f"{os.getuid()}:4711\n"),
        ({"deadline": 1e9}, ExitCode.TOO_LATE, ""),
    ],
    ids=["host namespace", "shared namespace", "no ID", "other user", "other group", "late start"],
)
def test_a_refusal_changes_nothing(server, tmp_path, capsys, *, facts, exit_code, output):
    assert crash(server, tmp_path, **facts) is exit_code
    assert capsys.readouterr().out == output
    assert resource.prlimit(server.pid, resource.RLIMIT_CPU) == resource.getrlimit(resource.RLIMIT_CPU)
