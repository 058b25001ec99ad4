"""Measure the peak memory usage of the test pods' sidecars."""

import re
from contextlib import suppress
from pathlib import Path

from tools.cluster.node import Node
from tools.weaknesses.images import SIDECAR_VARIABLE

_SIZES = re.compile(r"VmHWM:\s*(?P<peak>\d+) kB.*RssAnon:\s*(?P<private>\d+) kB", re.DOTALL)


def peak_sidecar_memory(node: Node) -> int:
    """Return the highest peak of resident memory among the sidecars that are running, in bytes.

    It includes shared libraries, which a control group would charge only to the first container that reads them.
    """
    containers = Path("/sys/fs/cgroup/memory", node.folder.name, "k8s.io").glob("*/cgroup.procs")
    return max(map(_peak_of_container, containers), default=0)


def _peak_of_container(processes: Path) -> int:
    """Return the largest process's peak, plus the others' private memory: a hook shares the sidecar's libraries."""
    sizes = []
    with suppress(OSError):  # a process has exited
        for process in (Path("/proc", pid) for pid in processes.read_text().split()):
            is_sidecar = SIDECAR_VARIABLE.encode() in (process / "environ").read_bytes().split(b"\0")
            if is_sidecar and (found := _SIZES.search((process / "status").read_text())):
                sizes.append((int(found["peak"]), int(found["private"])))
    (peak, _), *others = sorted(sizes, reverse=True) or [(0, 0)]
    return 1024 * (peak + sum(private for _, private in others))
