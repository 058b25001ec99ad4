"""Stop a worker in the middle of a job, and follow that job. Durations are in seconds."""

from functools import partial

from simian_army.features.resilience.planning.jobs import Job, is_done
from simian_army.features.resilience.procedures.periods import SETTLE
from simian_army.features.resilience.replica import NotTested, Replica
from simian_army.features.resilience.workers.baseline import Workers, wait_without_worker
from simian_army.features.resilience.workers.observations import WorkerShutdown

_EARLY = 2.0
"""How far into the job the stop signal comes. The more of the job remains, the stricter the test."""

_LATE_SHARE = 2 / 3
"""The same as a share of the job, in a second attempt. It allows for a command that is slow to submit."""

_STILL_WORKING = 1.0
"""How long a worker and its job must outlast the stop signal to show that the job was still running."""


def stop_busy(workers: Workers) -> WorkerShutdown:
    """Send the stop signal during a job.

    Raises:
        NotTested: the job was not caught running, or its command gave up.
    """
    timing = workers.timing
    if timing.problem:
        raise NotTested(timing.problem)
    shutdown, is_certain = _attempt(workers, _EARLY)
    if not is_certain:
        workers.context.announce("repeating the shutdown later in the job, which may not have started yet")
        shutdown, _ = _attempt(workers, _LATE_SHARE * timing.running)
    return shutdown


def _attempt(workers: Workers, seconds: float) -> tuple[WorkerShutdown, bool]:
    """Stop a worker ``seconds`` into a job. Also return whether the job had certainly left the queue by then."""
    timing = workers.timing
    worker = workers.healthy()
    job = workers.occupy(worker, seconds)
    age_at_signal = job.age
    signalled = worker.now()
    termination = worker.stop(worker.lifecycle().grace)
    if not termination.ended:
        raise NotTested("the worker's exit was not observed")
    exited_after = max(0.0, termination.ended - (termination.began or signalled))
    observed = partial(WorkerShutdown, termination, exited_after=exited_after, job_seconds=timing.running)

    def since_signal() -> float:
        return (job.end.seconds if job.end else job.age) - age_at_signal

    # Until the replacement starts, only this worker can have completed the job.
    wait_without_worker(worker, job, max(job.age, timing.usual) + SETTLE)
    if is_done(job):
        _expect_caught(since_signal(), exited_after)
        return observed("finished", since_signal()), True
    replacement = workers.healthy()
    was_next_in_queue = replacement.wait_until(lambda: job.end, SETTLE)
    _wait_for_redelivery(workers, replacement, job, workers.jobs.timeout - (since_signal() - exited_after))
    workers.context.offer(replacement)
    if is_done(job):
        return observed("redelivered", since_signal()), not was_next_in_queue
    if not (end := job.end):
        return observed("undone", since_signal()), True
    job.show_output()
    has_failed_with_worker = abs(since_signal() - exited_after) <= SETTLE
    if end.seconds > timing.patience and not has_failed_with_worker:
        raise NotTested(
            f"the job command exited with code {end.code} after {end.seconds:.0f} s, so it may have given up before "
            f"the job was redelivered; make it wait for at least {2 * workers.jobs.timeout:.0f} s"
        )
    return observed("failed", since_signal()), True


def _expect_caught(done_after: float, exited_after: float) -> None:
    """Raise ``NotTested`` if the job may have been done before the signal, and its command was slow to notice."""
    if min(done_after, exited_after) < _STILL_WORKING or done_after > exited_after + SETTLE:
        raise NotTested(
            f"the job was not caught running: the worker exited {exited_after:.1f} s after the stop signal, and the "
            f"job command succeeded after {done_after:.1f} s; make --job submit a job that takes about 12 s, and "
            "exit as soon as that is done"
        )


def _wait_for_redelivery(workers: Workers, replacement: Replica, job: Job, seconds: float) -> None:
    if job.end:
        return
    if not replacement.wait_for("the job to be redelivered", lambda: job.end, seconds):
        workers.expect_working(replacement)  # this also gives a job that was redelivered just in time its turn
