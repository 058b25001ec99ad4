"""No descendant outlives a command, whether orphans are adopted (Linux) or have to be searched for (macOS)."""

import os
import signal
import subprocess
import sys
from contextlib import ExitStack

import psutil
import pytest

from simian_army.core.util.clock import SystemClock
from simian_army.features.resilience.replicas.local.addresses import Command
from simian_army.features.resilience.replicas.local.process import Process
from tests.real.e2e.processes import no_process_stays, processes
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow

# Starts a daemon: an orphan in a session of its own.
DAEMONISES = """
import os, signal
if not os.fork():
    os.setsid()
    if os.fork():
        os._exit(0)
    signal.pause()
os.wait()
print("started", flush=True)
signal.pause()
"""

OWNER = """
import os, pathlib, signal, sys
from simian_army.core.util.clock import SystemClock
from simian_army.features.resilience.replicas.local.process import Command, Process
process = Process(Command(sys.argv[2:], os.environ), pathlib.Path(sys.argv[1]), SystemClock())
signal.pause()
"""


@pytest.fixture(params=[True, False], ids=["adopting", "searching"])
def start(request, tmp_path):
    def start(name):
        command = Command([sys.executable, "-c", DAEMONISES, str(tmp_path / name)], os.environ)
        process = Process(command, tmp_path / name, SystemClock(), adopts_orphans=request.param)
        started.callback(process.kill)
        until("the daemon to start", process.last_lines)
        return process

    with no_process_stays(tmp_path), ExitStack() as started:
        yield start


def test_an_exit_ends_only_the_commands_own_daemon(start, tmp_path):
    ours = start("ours")
    start("other")
    ours.send(signal.SIGTERM)
    until("the exit", lambda: ours.exit)
    assert (ours.exit.signal, len(ours.exit.survivors)) == (signal.SIGTERM, 1)
    assert not processes(tmp_path / "ours")
    assert len(processes(tmp_path / "other")) == 2


def test_descendants_end_if_the_supervisor_is_killed(start, tmp_path):
    process = start("ours")
    assert len(process.tree.members()) == 2
    psutil.Process(process.pid).parent().kill()
    until("the exit", lambda: process.exit)
    assert not processes(tmp_path)


def test_descendants_end_if_simian_is_killed(tmp_path):
    log = tmp_path / "log"
    log.touch()
    words = [sys.executable, "-c", OWNER, log, sys.executable, "-c", DAEMONISES, tmp_path]
    with no_process_stays(tmp_path), subprocess.Popen(words) as owner:
        try:
            until("the daemon to start", log.read_text)
            assert len(processes(tmp_path)) == 3
        finally:
            owner.kill()


def test_a_command_that_cannot_start_raises_its_error(tmp_path):
    with pytest.raises(FileNotFoundError):
        Process(Command([str(tmp_path / "missing")], {}), tmp_path / "log", SystemClock())


WITH_FEW_FILES = """
import os, pathlib, resource, sys
resource.setrlimit(resource.RLIMIT_NOFILE, (256, 1000))
from simian_army.core.util.clock import SystemClock
from simian_army.features.resilience.replicas.local.process import Command, Process, raise_file_limit
raise_file_limit()
process = Process(Command(["sh", "-c", "ulimit -Sn"], os.environ), pathlib.Path(sys.argv[1]), SystemClock())
process.kill(after=60)
print(resource.getrlimit(resource.RLIMIT_NOFILE)[0], *process.last_lines())
"""


def test_only_our_own_limit_on_open_files_is_raised(tmp_path):
    limits = subprocess.check_output([sys.executable, "-c", WITH_FEW_FILES, tmp_path / "log"], text=True)
    assert limits.split() == ["1000", "256"]
