"""Put a fresh worker through one real failure, and return the facts."""

import re
from collections.abc import Callable

from tools.cluster.process import Part
from tools.cluster.waiting import CLOCK, NeverError, pause, until
from tools.weaknesses.reference.machine import UnreliableError
from tools.weaknesses.workers.brokers import Broker
from tools.weaknesses.workers.catalogue import Worker
from tools.weaknesses.workers.criteria import (
    FAILOVER,
    GRACE_PERIOD,
    JOBS_TO_RESUME,
    PATIENCE,
    RESTART_SECONDS,
    Recovery,
    Shutdown,
)
from tools.weaknesses.workers.processes import Processes, kill_tree

SETTLE = 2
"""The seconds that a worker gets for its bookkeeping after a job has started or ended."""
SUBMISSION_INTERVAL = 60
"""While no job is done, another is submitted this often, because losing one job is not the same as being stuck."""


def observe_recovery(worker: Worker, broker: Broker, failure: str, *, busy: bool) -> Recovery:
    """Restart the broker or fail it over, and then submit new jobs."""
    if failure == FAILOVER:
        broker.start_standby()
    running = _RunningWorker(worker, broker.processes)
    job = running.begin_job() if busy else None
    if failure == FAILOVER:
        broker.fail_over()
    else:
        broker.stop()
    failed = CLOCK.monotonic()
    if job in running.logged("finished"):
        raise UnreliableError("the job finished before the broker failed")
    if failure != FAILOVER:
        pause(RESTART_SECONDS[failure])
        broker.resume()
    returned = CLOCK.monotonic()

    completed: list[float] = []
    while len(completed) < JOBS_TO_RESUME and running.completes_job():
        completed.append(_since(returned))
    recovery = Recovery(round(returned - failed, 1), completed, running.process.code)
    if recovery.outcome != "resumes":
        kill_tree(running.process)
        _RunningWorker(worker, broker.processes)  # the control
    return recovery


def observe_shutdown(worker: Worker, broker: Broker) -> Shutdown:
    """Send SIGTERM during a job and SIGKILL after the grace period, and then start a replacement."""
    running = _RunningWorker(worker, broker.processes)
    job = running.begin_job()
    signalled = CLOCK.monotonic()
    running.process.ask_to_stop()
    if job in running.logged("finished"):
        raise UnreliableError("the job finished before the signal")
    _happens(lambda: running.process.code is not None, GRACE_PERIOD)
    kill_tree(running.process)
    exited = _since(signalled)
    if job in running.logged("finished"):
        return Shutdown(exited, running.process.code, job_finished=True)

    replacement = _RunningWorker(worker, broker.processes)
    is_redone = _happens(lambda: job in replacement.logged("finished"), PATIENCE - _since(signalled))
    redone = _since(signalled) if is_redone else None
    return Shutdown(exited, running.process.code, job_finished=False, redone_after=redone)


class _RunningWorker:
    """A new worker that has completed a job. Raises UnreliableError if it cannot."""

    def __init__(self, worker: Worker, processes: Processes) -> None:
        self._worker = worker
        self._processes = processes
        self.process = self._start("worker", worker.command)
        if not self.completes_job():
            raise UnreliableError(f"a fresh worker completed no job; see {self.process.log}")
        pause(SETTLE)

    def logged(self, event: str) -> list[str]:
        """Return the IDs of the jobs that the worker has ``started`` or ``finished``."""
        return re.findall(rf"report (\S+) {event}", self.process.log.read_text())

    def begin_job(self) -> str:
        """Submit a job, and return its ID once it is running."""
        earlier = len(self.logged("started"))
        command = self._start("job", self._worker.job_command)
        started = until("a job to start", lambda: self.logged("started")[earlier:])
        command.kill()
        pause(SETTLE)
        return started[0]

    def completes_job(self) -> bool:
        """Return whether the worker completes a new job within ``PATIENCE``, and delivers its result."""
        commands: list[Part] = []

        def is_done() -> bool:
            return any(each.code == 0 for each in commands)

        for _ in range(PATIENCE // SUBMISSION_INTERVAL):
            commands.append(self._start("job", self._worker.job_command))
            if _happens(lambda: is_done() or self.process.code is not None, SUBMISSION_INTERVAL):
                break
        return is_done()

    def _start(self, name: str, command: tuple[str, ...]) -> Part:
        environment = self._worker.environment(self._processes.folder)
        return self._processes.start(name, command, environment, self._worker.folder)


def _happens(condition: Callable[[], bool], seconds: float) -> bool:
    try:
        return until("a condition", condition, seconds, every=0.5)
    except NeverError:
        return False


def _since(start: float) -> float:
    return round(CLOCK.monotonic() - start, 1)
