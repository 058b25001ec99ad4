"""The node that all observations share: its network, its pods, and a CPU that they must not overload."""

import ctypes
import os
import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from msgspec.structs import replace

from tools.cluster.node import Node
from tools.cluster.waiting import CLOCK, pause, until
from tools.weaknesses.capacity import INTERVAL, CpuMeter, Usage, runnable_per_core
from tools.weaknesses.jobs import repeating
from tools.weaknesses.reference.client import Load, Target
from tools.weaknesses.reference.pods import PodWatch
from tools.weaknesses.services import SERVERS
from tools.weaknesses.testbed import Testbed

CGROUPS = Path("/sys/fs/cgroup")
BUSY_SHARE = 0.8
"""No pod is started while the run uses more than this share of the machine's cores."""
RECENT = 20
"""Two periods of the default probes, in seconds."""
ADMISSION_SHARE = 0.75
"""No job is started above this share, which leaves room for the pods that running jobs will start."""
ADMISSION_PRESSURE = {2: 0.45, RECENT: 0.4, 120: 0.48, 3600: 0.46}
"""Nor above this CPU pressure, by the seconds over which it is measured.

The short periods show the last job's start. The long ones keep a lull from admitting jobs whose load comes later.
"""
FAIR_SHARE = 0.35
"""Below this share, jobs start regardless of the pressure, so that other programs cannot stall the run."""
MAX_RUNNABLE = 4
"""The node's own share also looks low if other programs crowd it out, but then tasks queue for each core."""
STARVED = 2.0
"""If the idle control pod takes this many seconds to respond, whatever was observed at the time is discarded."""
KUBELET_DELAY = 10
"""So is whatever the kubelet reported this late. It may also have sent SIGTERM late, which hides lost requests."""
MAX_CREATING = 3
CLONE_NEWNET = 0x40000000


class UnreliableError(Exception):
    """An observation says more about the machine than about the service, and must be repeated."""


class Machine:
    """A node that is being observed. Use ``open_machine``."""

    def __init__(self, node: Node, in_network: ThreadPoolExecutor, control: Load) -> None:
        self.node = node
        self.pods = PodWatch(node)
        self._in_network = in_network
        self._control = control
        self._turn = threading.Lock()
        self._freezer = threading.Lock()
        self._is_closed = False
        self.cpu = CpuMeter(CGROUPS / "cpuacct" / node.folder.name / "cpuacct.usage")

    def target(self, address: str, port: int, *, https: bool = False) -> Target:
        """Return a server in the node's network, which has no route to anywhere else."""
        return Target(lambda: self._in_network.submit(socket.socket).result(), address, port, https)

    def cgroup(self, controller: str, container: str) -> Path:
        """Return the folder of a container's control group."""
        return CGROUPS / controller / self.node.folder.name / "k8s.io" / container

    @contextmanager
    def frozen(self, container: str) -> Iterator[None]:
        """Freeze the processes of a container until the block ends, or the machine is closed."""
        state = self.cgroup("freezer", container) / "freezer.state"
        with self._freezer:
            if self._is_closed:
                raise UnreliableError("the node is stopping")
            state.write_text("FROZEN")
        try:
            yield
        finally:
            state.write_text("THAWED")

    def close(self) -> None:
        """Thaw every container. A frozen process cannot be killed, and would keep the node from stopping."""
        with self._freezer:
            self._is_closed = True
            for state in self.cgroup("freezer", "").glob("*/freezer.state"):
                with suppress(OSError):  # the container has exited
                    state.write_text("THAWED")

    def has_room(self) -> bool:
        """Return whether the machine can afford another job. Jobs that are waiting to start a pod come first."""
        usages = {seconds: self.cpu.usage(seconds) for seconds in ADMISSION_PRESSURE}
        is_calm = all((usages[seconds].pressure or 0) < limit for seconds, limit in ADMISSION_PRESSURE.items())
        busy = max(usage.busy for seconds, usage in usages.items() if seconds <= RECENT)
        return busy < (ADMISSION_SHARE if is_calm else FAIR_SHARE) and has_spare_cpu() and not self._turn.locked()

    def wait_for_capacity(self) -> None:
        """Wait until the node can afford to start a pod. Callers take turns, at most two a second."""
        with self._turn:
            for _ in range(20):  # a node that never calms down must not block everything
                pause(INTERVAL)
                if self.cpu.usage(INTERVAL).busy < BUSY_SHARE and self.pods.count_creating() < MAX_CREATING:
                    return

    def usage(self, seconds: float) -> Usage:
        """Return the load over the last ``seconds``, and its effect on the control pod."""
        since = CLOCK.monotonic() - seconds
        slowest = max((each.seconds for each in self._control.requests() if each.ended > since), default=0)
        return replace(self.cpu.usage(seconds), slowest_response=slowest)

    @contextmanager
    def undisturbed(self, namespace: str) -> Iterator[None]:
        """Raise UnreliableError at the end of the block if the control pod or the kubelet was starved during it."""
        began = CLOCK.monotonic()
        yield
        longest = self.usage(CLOCK.monotonic() - began).slowest_response
        if longest > STARVED:
            raise UnreliableError(f"the machine is overloaded: an idle pod took {longest:.1f} s to respond")
        if (delay := self.pods.longest_delay(namespace, began)) > KUBELET_DELAY:
            raise UnreliableError(f"the machine is overloaded: the kubelet's reports were {delay:.0f} s late")


def has_spare_cpu() -> bool:
    """Return whether few tasks are waiting for a core right now."""
    return runnable_per_core() <= MAX_RUNNABLE


@contextmanager
def open_machine(testbed: Testbed) -> Iterator[Machine]:
    """Start to watch the testbed's node, and a control pod that shows when the node is starved."""
    node = testbed.node
    # A Service without endpoints refuses connections with ICMP, which the kernel would limit to one a second.
    node.run("sh", "-c", "echo 0 > /proc/sys/net/ipv4/icmp_ratemask")
    _prioritize_kubernetes(node)
    with (
        _in_group_of(node, "cpu"),  # without the node's high weight, our clients would starve whenever it is busy
        _in_group_of(node, "cpuacct"),  # our clients and the commands that we start are part of the load
        ThreadPoolExecutor(1, initializer=_enter_network, initargs=(node,)) as in_network,
        Load() as control,
    ):
        machine = Machine(node, in_network, control)
        testbed.deploy("control", SERVERS["backend"])
        (pod,) = until(
            "the control pod", lambda: [p for p in machine.pods.running(testbed.namespace, "control") if p.is_ready]
        )
        control.one_at_a_time(machine.target(pod.address, SERVERS["backend"].port), "/healthz", 0.5, 60, reuse=True)
        with closing(machine), repeating(INTERVAL, machine.cpu.record):
            yield machine


def _prioritize_kubernetes(node: Node) -> None:
    """Raise the priority of Kubernetes' own threads. Otherwise busy containers delay the kubelet by 10 s or more."""
    for thread in (CGROUPS / "pids" / node.folder.name / "tasks").read_text().split():
        with suppress(OSError):  # the thread has ended, or we lack CAP_SYS_NICE
            os.setpriority(os.PRIO_PROCESS, int(thread), -10)


def _enter_network(node: Node) -> None:
    """Move the calling thread into the node's network namespace. Its sockets can then be used by any thread."""
    wanted = Path(node.run("readlink", "/proc/self/ns/net").strip())
    for pid in (CGROUPS / "pids" / node.folder.name / "cgroup.procs").read_text().split():
        link = Path("/proc", pid, "ns/net")
        with suppress(FileNotFoundError), link.open() as namespace:
            if link.readlink() == wanted and ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) == 0:
                return
    raise OSError(f"cannot enter the node's network namespace {wanted}")


@contextmanager
def _in_group_of(node: Node, controller: str) -> Iterator[None]:
    """Move this process into one of the node's control groups until the block ends."""
    groups = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    own = next(path for _, controllers, path in groups if controller in controllers.split(","))
    root = CGROUPS / controller
    before = root / own.lstrip("/")
    (root / node.folder.name / "cgroup.procs").write_text("0")
    try:
        yield
    finally:
        ((before if before.is_dir() else root) / "cgroup.procs").write_text("0")
