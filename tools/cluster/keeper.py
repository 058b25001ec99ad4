"""The process that owns a real node's Linux namespaces, and cleans them up when its parent exits.

Its standard input is a pipe that is never written to. When the parent stops or dies, the pipe closes and the keeper
kills the namespaces' init process. The kernel then removes everything else in them: processes, mounts, interfaces and
rules. Finally, the keeper removes the node's cgroups and directory. This file uses only the standard library.

    keeper.py keep FOLDER SHOWN ...      prints the pid of the namespaces' init process
    keeper.py enter NAME PID COMMAND ... runs the command inside them; NAME names the directory and the cgroups
"""

import contextlib
import ctypes
import os
import select
import shutil
import signal
import subprocess
import sys
import threading
from pathlib import Path

NAMESPACES = ["--mount", "--net", "--pid", "--ipc", "--uts", "--cgroup"]
OWN_LETTERS = 8
"""The length of the unique suffix of a folder's name. The prefix is the same for every node."""


def groups(name: str) -> list[Path]:
    """Return the path of this group in every mounted cgroup v1 hierarchy, whether or not it exists."""
    mounts = [line.split(" - ") for line in Path("/proc/self/mountinfo").read_text().splitlines()]
    return [
        Path(place) / name for place in sorted({one.split()[4] for one, kind in mounts if kind.split()[0] == "cgroup"})
    ]


def join(name: str) -> None:
    """Move this process into the groups of this name, so that what it starts is counted there."""
    for place in groups(name):
        (place / "cgroup.procs").write_text("0")


def remove(place: Path) -> None:
    """Remove a control group and its children. The kernel releases a dead process's group after a short delay."""
    for folder, _, _ in os.walk(place, topdown=False):
        for _ in range(100):
            with contextlib.suppress(OSError):
                Path(folder).rmdir()
            if not Path(folder).exists():
                break
            threading.Event().wait(0.05)


def create_groups(folder: Path) -> None:
    """Create a node's control groups, and remove those of nodes whose keeper was killed.

    A group is stale if it has no processes and no matching folder next to the new one.
    """
    for root in groups(""):
        for old in root.glob(f"{folder.name[:-OWN_LETTERS]}*"):
            if not (folder.parent / old.name).exists() and not (old / "cgroup.procs").read_text():
                remove(old)
        (root / folder.name).mkdir(exist_ok=True)
        for key in ("cpuset.cpus", "cpuset.mems"):
            if (root / key).exists():
                (root / folder.name / key).write_text((root / key).read_text())


def thaw(name: str) -> None:
    """Thaw the containers that a test has frozen. A frozen process cannot be killed."""
    for state in (state for place in groups(name) for state in place.rglob("freezer.state")):
        with contextlib.suppress(OSError):
            state.write_text("THAWED")


def wait_for_end(child: subprocess.Popen[bytes]) -> None:
    """Wait until the other end of the pipe is closed, or the namespaces have exited."""
    with contextlib.suppress(OSError):
        children = Path(f"/proc/{child.pid}/task/{child.pid}/children")
        while not (first := children.read_text().split()):  # the process that `unshare` starts inside
            threading.Event().wait(0.005)
        print(first[0], flush=True)
        while child.poll() is None:  # conda-forge's Python lacks os.pidfd_open, which could wait for both
            readable, _, _ = select.select([sys.stdin], [], [], 0.5)
            if readable:
                return


def keep(folder: Path, shown: list[str]) -> None:
    """Keep a node's namespaces alive until their owner exits."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGPIPE):
        signal.signal(number, signal.SIG_IGN)
    create_groups(folder)

    def prepare() -> None:
        ctypes.CDLL(None).prctl(1, signal.SIGKILL)  # it dies with us
        join(folder.name)

    inside = [sys.executable, "-I", "-S", str(Path(__file__).with_name("node_init.py")), str(folder), *shown]
    words = ["unshare", *NAMESPACES, "--fork", "--kill-child=KILL", *inside]
    child = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=sys.stderr, preexec_fn=prepare)  # noqa: PLW1509 - one thread
    try:
        wait_for_end(child)
    finally:
        thaw(folder.name)
        child.kill()  # its own child gets the same
        child.wait()
        for place in groups(folder.name):
            remove(place)
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    if sys.argv[1] == "keep":
        keep(Path(sys.argv[2]), sys.argv[3:])
    else:
        _, _, name, pid, *command = sys.argv
        join(name)
        os.execvp("nsenter", ["nsenter", "--target", pid, *NAMESPACES, "--wd=/", "--", *command])
