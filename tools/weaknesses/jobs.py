"""Run long jobs as the machine has capacity, and print each result as it arrives."""

import threading
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from tools.cluster.waiting import CLOCK, pause


@dataclass(frozen=True)
class Job:
    """A named piece of work, which returns a line to print. Each ``lane`` has its own limit on concurrent jobs."""

    name: str
    run: Callable[[], str]
    lane: str = ""


def run_jobs(jobs: Sequence[Job], parallel: int, has_room: Callable[[], bool], interval: float = 2) -> list[str]:
    """Start the jobs in order, and return a message for each that failed. One failure does not stop the others.

    A job joins others only if the machine ``has_room``, and ``interval`` seconds after the last, whose load shows by
    then. The threads are daemons, unlike those of an executor, so that Ctrl-C does not wait for minutes.
    """
    failures: list[str] = []
    start = CLOCK.monotonic()

    def run(job: Job) -> None:
        try:
            result = job.run()
        except Exception as error:  # noqa: BLE001 - it is reported, and the exit code shows it
            traceback.print_exc()
            result = f"FAILED: {error}"
            failures.append(f"{job.name}: {error}")
        print(f"{(CLOCK.monotonic() - start) / 60:5.1f} min  {job.name}: {result}", flush=True)

    waiting = list(jobs)
    running: dict[threading.Thread, str] = {}
    while waiting or running:
        lanes = list(running.values())
        job = next((each for each in waiting if lanes.count(each.lane) < parallel), None)
        if job and (not running or has_room()):
            waiting.remove(job)
            thread = threading.Thread(target=run, args=(job,), daemon=True)
            running[thread] = job.lane
            thread.start()
            thread.join(interval)  # a job whose result is already stored ends immediately
        else:
            pause(interval / 2)
        running = {thread: lane for thread, lane in running.items() if thread.is_alive()}
    return failures


@contextmanager
def repeating(interval: float, action: Callable[[], object]) -> Iterator[None]:
    """Run an action in the background, every ``interval`` seconds until the block ends."""
    stopping = threading.Event()

    def repeat() -> None:
        while not stopping.wait(interval):
            action()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()
