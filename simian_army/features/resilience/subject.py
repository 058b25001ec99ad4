"""Run the tests of a service outside a cluster. No ledger records them, so they never count as coverage."""

import threading
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

from msgspec import Struct, field

from simian_army.core.model.resilience.model import Progress, ResilienceReport
from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value
from simian_army.features.resilience.planning.discovery import Discovery
from simian_army.features.resilience.planning.plan import Plan
from simian_army.features.resilience.replica import Replicas, Stopped
from simian_army.features.resilience.runner import Runner
from simian_army.features.resilience.running.parallel import ParallelRun
from simian_army.features.resilience.running.parallel_replicas import ParallelReplicas


class Subject(Value):
    """A process or a Compose service, with its planned tests. ``report`` has no results yet.

    - ``open_replicas``: returns an independent source of replicas, whose last replica is removed on exit.
    - ``parallel_problem``: why only one replica can run at a time; empty if several can.
    - ``replicas``: how many may run at a time.
    - ``project``, ``directory``: the project's name and location, if not those of the working directory.
    - ``discovery``: identifies the servers to which a replica connects, if those can become dependencies.
    """

    plan: Plan
    report: ResilienceReport
    open_replicas: Callable[[Progress], AbstractContextManager[Replicas]]
    parallel_problem: str = ""
    project: str = ""
    directory: Path | None = None
    replicas: int = 1
    discovery: Discovery | None = None


def run_tests(
    subject: Subject, clock: Clock, show: Callable[[ResilienceReport, str], None], stop: threading.Event
) -> ResilienceReport:
    """Run the tests until they have finished, ``stop`` is set or their time is up. No replica is left running.

    ``show`` receives the results so far, and the current activity.
    """
    progress = _Progress(clock, show, stop, clock.monotonic(), subject.plan.time_limit)
    report = subject.report
    parallel_results = None
    if subject.replicas > 1 and report.tests:
        sources = ParallelReplicas(subject.open_replicas, progress)
        parallel = ParallelRun(subject.plan, report, sources, clock, subject.replicas)
        try:
            parallel_results = parallel.run()
        except Stopped:
            return parallel.report
        report = parallel.report
    with subject.open_replicas(progress) as replicas:
        runner = Runner(
            subject.plan, replicas, progress, clock, report, subject.discovery, parallel_results=parallel_results
        )
        runner.run()
    return runner.report


class _Progress(Struct):
    clock: Clock
    show: Callable[[ResilienceReport, str], None]
    stop: threading.Event
    began: float
    time_limit: float
    _pool_locks: dict[str, threading.Lock] = field(default_factory=dict)

    def update(self, report: ResilienceReport, activity: str = "") -> None:
        self.time_limit = max(self.time_limit, report.time_limit)  # it grows with each dependency that is found
        self.show(report, activity)

    def last_tested(self, title: str) -> float:
        del title
        return 0.0

    def pool_lock(self, server: str) -> threading.Lock:
        return self._pool_locks.setdefault(server, threading.Lock())

    def wait(self, seconds: float) -> bool:
        return self.clock.wait(self.stop, seconds) or self.clock.monotonic() > self.began + self.time_limit
