"""Run the tests of a local process. No ledger records them, so they never count as coverage of a workload."""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import closing

from msgspec import Struct

from simian_army.core.clock import Clock
from simian_army.core.resilience import ResilienceReport
from simian_army.resilience.local.planning import LocalPlan
from simian_army.resilience.local.replica import Host, Processes
from simian_army.resilience.local.wording import reword, reword_report
from simian_army.resilience.runner import Runner


def run_tests(
    planned: LocalPlan, host: Host, show: Callable[[ResilienceReport, str], None], stop: threading.Event
) -> ResilienceReport:
    """Run the tests until they have finished, ``stop`` is set or their time is up. No process is left running.

    ``show`` receives the results so far, and the current activity.
    """
    progress = _Progress(host.clock, show, stop, host.clock.monotonic() + planned.plan.time_limit)
    with closing(Processes(planned, host, progress)) as processes:
        runner = Runner(planned.plan, processes, progress, host.clock, planned.report)
        runner.run()
    return reword_report(runner.report)


class _Progress(Struct):
    clock: Clock
    show: Callable[[ResilienceReport, str], None]
    stop: threading.Event
    deadline: float

    def update(self, report: ResilienceReport, activity: str = "") -> None:
        self.show(reword_report(report), reword(activity))

    def last_tested(self, title: str) -> float:
        del title
        return 0.0

    def pool_lock(self, server: str) -> threading.Lock:
        del server  # no other test runs in this process
        return threading.Lock()

    def wait(self, seconds: float) -> bool:
        return self.clock.wait(self.stop, seconds) or self.clock.monotonic() > self.deadline
