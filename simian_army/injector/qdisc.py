"""The queueing discipline that delays the packets which our nftables rules assign to its fourth band."""

import json
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from simian_army.core.util.clock import Clock
from simian_army.injector.messages import LONGEST_DELAY_MS, InjectorError

ROOT = "51a:"
DELAYED_CLASS = f"{ROOT}4"

QUEUE_LIMIT = 100_000
"""With netem's default of 1,000 packets, 1,500 simultaneous replies were dropped instead of delayed."""

_KERNEL_DEFAULT = "0:"


class _Entry(NamedTuple):
    kind: str
    handle: str
    parent: str
    queued: int


class Qdisc(NamedTuple):
    """Our qdisc on one interface. ``fault_id`` goes into its handle, so that a restarted injector recognises it."""

    interface: str
    fault_id: int
    clock: Clock

    @contextmanager
    def delaying(self, milliseconds: int) -> Iterator[None]:
        """Add the qdisc until the block ends. Refuse to replace another one."""
        for entry in self._entries():
            is_ingress = entry.kind in ("ingress", "clsact")
            if entry.handle != _KERNEL_DEFAULT and not is_ingress:
                raise InjectorError(f"{self.interface} already has a {entry.kind} qdisc, which is never replaced")
        try:
            self._add(f"root handle {ROOT}", "prio", "bands 4")
            self._add(
                f"parent {DELAYED_CLASS} handle {self._handle}", "netem", f"delay {milliseconds}ms limit {QUEUE_LIMIT}"
            )
            yield
        finally:
            self.remove()

    def exists(self) -> bool:
        """Return True if this very fault's qdisc is on the interface."""
        return any((entry.parent, entry.handle) == (DELAYED_CLASS, self._handle) for entry in self._entries())

    def remove(self) -> None:
        """Remove any injector's qdisc once it is empty, because deleting a qdisc discards its queue."""
        deadline = self.clock.monotonic() + LONGEST_DELAY_MS / 1000 + 1
        while self._is_queueing() and self.clock.monotonic() < deadline:
            self.clock.wait(threading.Event(), 0.1)
        if any((entry.kind, entry.handle) == ("prio", ROOT) for entry in self._entries()):
            _tc("del", "dev", self.interface, "root", "handle", ROOT)

    @property
    def _handle(self) -> str:
        return f"{0x1000 + self.fault_id % 0x7000:x}:"  # above our root's, and below those that the kernel assigns

    def _is_queueing(self) -> bool:
        return any(entry.queued for entry in self._entries() if entry.parent == DELAYED_CLASS)

    def _add(self, place: str, kind: str, options: str) -> None:
        try:
            _tc("add", "dev", self.interface, *place.split(), kind, *options.split())
        except InjectorError as error:
            advice = "the kernel needs the modules sch_prio and sch_netem"
            raise InjectorError(f"cannot add a {kind} qdisc; {advice} ({error})") from error

    def _entries(self) -> list[_Entry]:
        rows = [row for row in json.loads(_tc("show")) if row["dev"] == self.interface]
        return [_Entry(row["kind"], row["handle"], row.get("parent", ""), row["qlen"]) for row in rows]


def _tc(*words: str) -> str:
    command = ["/usr/sbin/tc", "-json", "-statistics", "qdisc", *words]
    done = subprocess.run(command, capture_output=True, text=True, timeout=10, check=False)
    if done.returncode:
        raise InjectorError(f"tc: {done.stderr.strip()}")
    return done.stdout
