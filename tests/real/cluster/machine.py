"""Check that this machine can run a real node, and install the Debian packages for it."""

import os
import shutil
import subprocess
import tempfile

from tests.real.cluster import debian, policy
from tools.cluster import keeper

PACKAGES = {
    "containerd": ("containerd", "ctr", "containerd-shim-runc-v2"),
    "runc": ("runc",),
    "containernetworking-plugins": ("/usr/lib/cni/bridge", "/usr/lib/cni/host-local", "/usr/lib/cni/portmap"),
    "iptables": ("iptables-save", "iptables-restore"),
    "nftables": ("nft",),
    "conntrack": ("conntrack",),
    "iproute2": ("ip",),
    "busybox-static": ("busybox",),
    "util-linux": ("unshare", "nsenter", "pivot_root"),
}
"""Debian package to what the node needs of it: programs on PATH, or files."""

CONTROLLERS = {"cpu", "cpuacct", "cpuset", "devices", "freezer", "memory", "pids"}
TRIAL = """
mount --make-rprivate / && mount -t tmpfs p /run &&
for folder in /run "$1"; do  # containers' file systems are on disk, where temporary files are
  mkdir -p $folder/u $folder/w && mount -t overlay -o "lowerdir=/etc,upperdir=$folder/u,workdir=$folder/w" p /mnt || exit
done &&
ip link add p0 type veth peer name p1 &&
ip link add p2 type bridge &&
iptables -t nat -A OUTPUT -p tcp -m statistic --mode random --probability 0.5 -j ACCEPT
"""
"""What the kernel must allow; it is tried in namespaces that end with the command."""


def ready() -> None:
    """Return if a real node can run here; otherwise the test is skipped with the reason, and in CI it fails."""
    if not policy.installs() or os.geteuid() != 0:
        policy.needs("a real node: it is started as root, with Debian packages; REAL=1 allows that")
    if packages := _missing():
        debian.install(packages, lambda: not _missing())
    found = {name for place in keeper.groups("") for name in place.name.split(",")}
    if missing := CONTROLLERS - found:
        policy.needs(f"a real node: it needs cgroup v1 with the controllers {', '.join(sorted(missing))}")
    alone = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child=KILL", "--mount-proc"]
    with tempfile.TemporaryDirectory(prefix="simian-probe-") as folder:
        words = [*alone, "sh", "-c", TRIAL, "sh", folder]
        tried = subprocess.run(words, capture_output=True, text=True, timeout=60, check=False)
    if tried.returncode:
        policy.needs(f"a real node: the kernel refuses something in namespaces of our own: {tried.stderr[-500:]}")


def _missing() -> tuple[str, ...]:
    return tuple(name for name, files in PACKAGES.items() if not all(shutil.which(file) for file in files))
