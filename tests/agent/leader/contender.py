"""A process that competes for the lease, for tests that kill or suspend it.

``python -m tests.agent.leader.contender JSON`` prints the lease's state 50 times a second. When its input ends, it releases
the lease and stops competing.
"""

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from simian_army.agent.leader.file import FileLeaseStore
from simian_army.agent.leader.kubernetes import KubernetesLeaseStore
from simian_army.agent.leader.lease import LeaseStore, RenewedLease
from simian_army.agent.leader.postgres import PostgresLeaseStore
from simian_army.core.util.clock import SystemClock
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.records.own_objects import OwnLease
from tools.cluster.waiting import BUSY, until

CLOCK = SystemClock()
DURATION = 4.0  # seconds
RENEW = 0.25  # seconds


@dataclass(frozen=True)
class Place:
    """Where a lease is kept: a ``file``, a ``database``, or a ``namespace`` at a ``url`` or ``context``."""

    at: dict[str, str]

    def store(self, holder: str, duration: float) -> LeaseStore:
        if "file" in self.at:
            return FileLeaseStore(Path(self.at["file"]), holder, CLOCK)
        if "database" in self.at:
            return PostgresLeaseStore(self.at["database"], "shop", holder, CLOCK, duration, BUSY)
        cluster = ClusterSettings(url=self.at.get("url", ""), context=self.at.get("context", ""), timeout=BUSY)
        identity = f"{holder}/{os.getpid()}/{id(cluster):x}"
        connect = partial(OwnLease.connect, cluster, CLOCK)
        return KubernetesLeaseStore(connect, self.at["namespace"], "shop", identity, CLOCK, duration)

    @contextmanager
    def lease(self, holder: str = "me@here", duration: float = DURATION) -> Iterator[RenewedLease]:
        lease = RenewedLease(self.store(holder, duration), CLOCK, duration, RENEW)
        try:
            yield lease
        finally:
            lease.release()


@dataclass(eq=False)
class Contender:
    """A process that wants the lease, and what it was told: when, and for how many seconds it holds the lease."""

    child: subprocess.Popen[str]
    answers: list[tuple[float, float]] = field(default_factory=list)

    def read(self) -> None:
        assert self.child.stdout
        for line in self.child.stdout:
            if line.endswith("\n"):  # a killed process may leave half a line
                time, left = line.split()
                self.answers.append((float(time), float(left)))

    def leads(self) -> bool:
        """Return whether the last answer was that it leads."""
        return bool(self.answers) and self.answers[-1][1] > 0

    def times(self) -> list[float]:
        """Return when it was told that it leads."""
        return [time for time, left in list(self.answers) if left > 0]

    def release(self) -> None:
        assert self.child.stdin
        self.child.stdin.close()

    def send(self, number: signal.Signals) -> None:
        self.child.send_signal(number)


@contextmanager
def contender(place: Place, name: str) -> Iterator[Contender]:
    words = [sys.executable, "-m", "tests.agent.leader.contender", json.dumps({**place.at, "name": name})]
    tree = Path(__file__).parents[3]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=tree) as child:
        made = Contender(child)
        thread = threading.Thread(target=made.read, daemon=True)
        thread.start()
        try:
            until(f"{name} to ask for the lease", lambda: made.answers)
            yield made
        finally:
            child.kill()
            thread.join()


def main(words: str) -> None:
    at = json.loads(words)
    stop = threading.Event()
    threading.Thread(target=lambda: (sys.stdin.read(), stop.set()), daemon=True).start()
    with Place(at).lease(at.pop("name")) as lease:
        while not CLOCK.wait(stop, 0.02):
            time = CLOCK.monotonic()  # before the question: the answer holds at least from now
            left = lease.seconds_left()
            print(time, left, flush=True)
            if left <= 0:
                lease.try_acquire()


if __name__ == "__main__":
    main(sys.argv[1])
