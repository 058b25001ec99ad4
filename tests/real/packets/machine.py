"""Boot Debian's kernel under QEMU, without a network device, and with read-only shares of /usr and the agent's image."""

import io
import json
import re
import shutil
import subprocess
import tarfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.real.cluster import agent_image
from tools.cluster import build

PACKAGES = {
    "qemu-system-x86_64": "qemu-system-x86",
    "busybox": "busybox-static",
    "ip": "iproute2",
    "nft": "nftables",
    "redis-server": "redis-server",
    "/usr/bin/python3": "python3",
}
MODULES = (
    "virtio", "virtio_ring", "virtio_pci*", "9p", "9pnet", "9pnet_virtio", "netfs", "fscache", "veth", "sch_netem",
    "sch_prio", "sch_tbf", "sch_ingress", "nf_tables", "nft_objref", "nfnetlink", "libcrc32c", "crc32c_generic",
)  # fmt: skip
INIT = """#!/bin/sh
export PATH=/usr/bin:/usr/sbin:/bin
/bin/busybox --install -s /bin
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev; mount -t tmpfs run /run
modprobe -a virtio_pci 9pnet_virtio 9p crc32c_generic
for share in image usr; do mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 $share /$share; done
python3 -u /guest.py
/bin/poweroff -f
"""
LINKS = {
    "bin/sh": "busybox",
    "sbin/modprobe": "/bin/busybox",
    "lib/x86_64-linux-gnu": "/usr/lib/x86_64-linux-gnu",
    "lib64": "usr/lib64",
    "var/run": "/run",
}
LIMIT_SECONDS = 900


def missing_packages() -> list[str]:
    return [package for program, package in PACKAGES.items() if not shutil.which(program)]


def boot(files: Mapping[str, str]) -> Iterator[str]:
    """Run ``guest.py``, which is one of these files, and yield the console's lines."""
    kernel = _kernel()
    with TemporaryDirectory(prefix="simian-packets-") as name:
        folder = Path(name)
        _unpack_image(folder / "image")
        (folder / "initrd").write_bytes(_initrd(folder / "root", kernel, files))
        command = [
            *f"timeout {LIMIT_SECONDS} qemu-system-x86_64 -accel tcg -m 1024 -nic none".split(),
            *(
                "-nographic",
                "-no-reboot",
                "-monitor",
                "none",
                "-append",
                "console=ttyS0 quiet mitigations=off panic=-1 simian-packets",
            ),
            *("-kernel", next(kernel.glob("boot/vmlinuz-*")), "-initrd", folder / "initrd"),
        ]
        for share in (Path("/usr"), folder / "image"):
            command += ["-virtfs", f"local,path={share},mount_tag={share.name},security_model=none,readonly=on"]
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, errors="replace") as qemu:
            yield from qemu.stdout or ()


def _kernel() -> Path:
    """Return the folder into which Debian's current kernel is unpacked. It is never installed."""
    depends = subprocess.check_output(["apt-cache", "depends", "linux-image-amd64"], text=True)
    package = re.findall(r"Depends: (linux-image-\S+)", depends)[0]
    kernel = build.cache() / package
    if not kernel.exists():
        with TemporaryDirectory(dir=build.cache()) as folder:
            subprocess.run(["apt-get", "download", "-qq", package], cwd=folder, check=True)
            subprocess.run(["dpkg-deb", "-x", *Path(folder).glob("*.deb"), "files"], cwd=folder, check=True)
            Path(folder, "files").rename(kernel)
    return kernel


def _unpack_image(root: Path) -> None:
    with tarfile.open(agent_image.built().path) as archive:
        (manifest,) = json.load(archive.extractfile("manifest.json") or io.BytesIO())
        for layer in manifest["Layers"]:
            with tarfile.open(fileobj=archive.extractfile(layer)) as content:
                content.extractall(root, filter="tar")
    for mount_point in ("proc", "netns"):
        (root / mount_point).mkdir()


def _initrd(root: Path, kernel: Path, files: Mapping[str, str]) -> bytes:
    (modules,) = kernel.glob("**/lib/modules/*")
    copies = root / "lib/modules" / modules.name
    copies.mkdir(parents=True)
    for name in ("bin", "sbin", "usr", "image", "proc", "sys", "dev", "run", "var"):
        (root / name).mkdir()
    shutil.copy(shutil.which("busybox") or "", root / "bin")
    for link, destination in LINKS.items():
        (root / link).symlink_to(destination)
    for module in MODULES:
        for file in modules.rglob(f"{module}.ko*"):
            shutil.copy(file, copies)
    subprocess.run(["busybox", "depmod", "-b", root, modules.name], check=True)
    for name, text in {"init": INIT, **files}.items():
        (root / name).write_text(text)
    (root / "init").chmod(0o755)
    names = subprocess.check_output(["find", "."], cwd=root)
    return subprocess.check_output(["busybox", "cpio", "-o", "-H", "newc"], cwd=root, input=names)
