"""The init process of a real node's namespaces: it mounts what the node needs, and reaps child processes.

keeper.py runs it as root, in new mount, network, PID, IPC, UTS and cgroup namespaces. It uses only the standard
library.
"""

import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

ADDRESS = "10.99.0.1"
SERVICES = "10.96.0.0/16"
READY = "furnished"

# machine-wide kernel settings that a kubelet would change unless they already have these values
TUNED = {
    "vm/overcommit_memory": "1",
    "vm/panic_on_oom": "0",
    "kernel/panic": "10",
    "kernel/panic_on_oops": "1",
    "kernel/keys/root_maxkeys": "1000000",
    "kernel/keys/root_maxbytes": "25000000",
}


def _run(command: str, *more: str) -> None:
    subprocess.run([*command.split(), *more], check=True)


def _mount(kind: str, place: Path, options: str = "rw") -> None:
    place.mkdir(parents=True, exist_ok=True)
    _run(f"mount -t {kind} -o {options} ours", str(place))


def _show(source: Path, place: Path) -> None:
    """Bind-mount a file or folder at another path."""
    place.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        place.mkdir(exist_ok=True)
    else:
        place.touch()
    _run("mount --bind", str(source), str(place))


def _make_root(folder: Path, shown: list[Path]) -> Path:
    """Return a root file system that mirrors the machine's and keeps all writes in memory."""
    _run("mount --make-rprivate /")
    memory = folder / "mine"
    _mount("tmpfs", memory, "mode=0755,size=2g")
    for name in ("root", "upper", "work"):
        (memory / name).mkdir()
    root = memory / "root"
    _mount("overlay", root, f"lowerdir=/,upperdir={memory}/upper,workdir={memory}/work")
    for name in ("run", "tmp"):
        _mount("tmpfs", root / name, "mode=1777,size=1g")
    for place in [folder, *shown]:
        _show(place, root / place.relative_to("/"))
    _show(Path("/dev"), root / "dev")
    _run("mount -o remount,bind,ro", str(root / "dev"))
    _mount("devpts", root / "dev/pts", "newinstance,ptmxmode=0666,mode=0620")
    _mount("tmpfs", root / "dev/shm", "mode=1777,size=1g")
    return root


def _mount_kernel(root: Path) -> None:
    """Mount a private /proc and /sys, in which only the node's own network settings are writable."""
    _mount("proc", root / "proc")
    switches = root / "proc/sys"
    _show(switches, switches)
    _show(switches / "net", switches / "net")
    for name, value in TUNED.items():
        if (switches / name).exists():
            told = root / "run" / name.replace("/", ".")
            told.write_text(value + "\n")
            _show(told, switches / name)
    _run("mount -o remount,bind,ro", str(switches))
    _mount("sysfs", root / "sys", "ro")
    # a cgroup namespace shows what is below our own group alone
    groups = root / "sys/fs/cgroup"
    _mount("tmpfs", groups, "mode=0755,size=1m")
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        if names := line.split(":", 2)[1]:
            _mount("cgroup", groups / names.removeprefix("name="), f"none,{names}" if "=" in names else names)


def _enter(root: Path) -> None:
    (root / "old").mkdir()
    _run("pivot_root", str(root), str(root / "old"))
    os.chdir("/")
    _run("umount -l /old")
    # no name server and no proxy, so name lookups fail immediately
    Path("/etc/resolv.conf").unlink(missing_ok=True)
    Path("/etc/resolv.conf").write_text("")


def _connect() -> None:
    """Create one address on an isolated link. Without a default route, no packet can leave the node."""
    Path("/proc/sys/net/ipv6/conf/all/disable_ipv6").write_text("1")
    _run("ip link add node0 type veth peer name wire0")
    _run(f"ip address add {ADDRESS}/24 dev node0")
    for name in ("lo", "node0", "wire0"):
        _run(f"ip link set {name} up")
    _run(f"ip route add {SERVICES} dev node0")


def main(folder: Path, shown: list[Path]) -> None:
    """Set up the namespaces, then reap orphaned processes for as long as they exist."""
    os.umask(0o022)
    _run("hostname node-1")
    root = _make_root(folder, shown)
    _mount_kernel(root)
    _enter(root)
    _connect()
    (folder / READY).touch()
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGCHLD})
    while True:
        with suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
        signal.sigwait({signal.SIGCHLD})


if __name__ == "__main__":
    main(Path(sys.argv[1]), [Path(word) for word in sys.argv[2:]])
