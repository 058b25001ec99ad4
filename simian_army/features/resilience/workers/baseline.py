"""Start healthy workers, and show that the job command depends on them. Durations are in seconds."""

from collections.abc import Sequence

from simian_army.core.util.values import Value
from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.planning.jobs import Job, Jobs, JobTiming, is_done
from simian_army.features.resilience.planning.plan import Dependency
from simian_army.features.resilience.procedures.context import ExperimentContext
from simian_army.features.resilience.procedures.periods import SETTLE
from simian_army.features.resilience.replica import POLL_EVERY, NotTested, Replica

_IDLE_GRACE = 3
"""An idle worker has nothing to finish, so one that ignores the stop signal is killed early."""

_SLOW_JOB = 30.0
"""When to suggest that the first job will never be done. This covers a slow start and a job of the advised length."""

_SAME_QUEUE = "check that the worker and --job use the same broker and queue"
_BLOCKED = "no job was completed after a job was interrupted, even by a fresh worker, so that job may block its queue"
_RELEASE_JOB = "check whether the interrupted job still counts as running, or holds a lock"


class Workers(Value):
    """Gives a worker's experiments their replicas and jobs. Create it with ``prepare``."""

    context: ExperimentContext
    jobs: Jobs
    timing: JobTiming

    @classmethod
    def prepare(cls, context: ExperimentContext, jobs: Jobs) -> Workers:
        """Verify and time the job command, unless an earlier test has done so.

        Raises:
            NotTested: the command fails with the worker, or succeeds without it.
        """
        if not context.has_tried_jobs:
            context.has_tried_jobs = True
            context.job_timing = _verify_command(context, jobs)
        if not context.job_timing:
            raise NotTested("the job command could not be verified; see the result of the first test")
        return cls(context, jobs, context.job_timing)

    def dependency(self, name: str) -> Dependency:
        """Return the plan's dependency with this name."""
        return next(each for each in self.context.plan.dependencies if each.name == name)

    def expect_proxied(self, name: str) -> None:
        """Raise ``NotTested`` unless a worker completes a job, and reaches this dependency through the proxy."""
        remedies = self.context.plan.remedies
        dependency = self.dependency(name)
        worker = self.context.start(Step(), name)
        _wait_for_job(worker, self.jobs.submit(), self.jobs.timeout, remedies.fails_when_proxied or _SAME_QUEUE)
        if any(address in dependency.addresses for address, _ in worker.tick.network.peers):
            raise NotTested(
                f"the worker connects to {dependency.label} by IP address, as Redis Sentinel and Kafka clients do, "
                "so no simulated failure would reach it"
            )
        if not worker.tick.opened:
            raise NotTested(
                f"the worker completed a job without connecting to {dependency.label} through the proxy; "
                f"make --job submit a job that uses this dependency, and {remedies.not_connected}"
            )
        self.context.offer(worker)

    def healthy(self, dependency: str = "") -> Replica:
        """Return a worker that has seen no failure, and has just completed a job."""
        if worker := self.context.take(dependency):
            self.context.interrupted_job = None
            return worker
        worker = self.context.start(Step(), dependency, will_stop=not dependency)
        self.expect_working(worker)
        return worker

    def work_off(self, worker: Replica, jobs: Sequence[Job]) -> bool:
        """Give a worker time for the jobs whose commands may have given up. Return whether there are any.

        Such jobs stay in the queue, where they would make the next command give up too.
        """
        late = [job for job in jobs if job.end and job.end.seconds > self.timing.usual + SETTLE]
        if late:
            queued = len(late) + 2  # with the interrupted job, and one whose command is still waiting
            worker.wait_for("the queue to empty", lambda: worker.timeline.exits, queued * self.timing.usual)
        return bool(late)

    def expect_working(self, worker: Replica, backlog: int = 0) -> None:
        """Have a worker that has seen no failure complete a job.

        Raises:
            NotTested: the job stays undone, which makes the whole run inconclusive.
        """
        limit = self.jobs.timeout + (backlog + 1) * self.timing.usual  # an earlier experiment may have left a job
        interrupted = self.context.interrupted_job
        self.context.interrupted_job = None
        may_be_blocked = interrupted is not None and not is_done(interrupted)
        remedy = _RELEASE_JOB if may_be_blocked else "check the real dependencies, and run the test again"
        try:
            _wait_for_job(worker, self.jobs.submit(), limit, remedy)
        except NotTested as error:
            if may_be_blocked:
                self.context.breakdown = f"{_BLOCKED}: {error}"
                raise NotTested(self.context.breakdown) from error
            self.context.breakdown = f"jobs were completed at first, but then not even by a fresh worker: {error}"
            raise

    def occupy(self, worker: Replica, seconds: float) -> Job:
        """Submit a job, and return it once it has run for about ``seconds``.

        Raises:
            NotTested: the job command has already ended.
        """
        job = self.jobs.submit()
        if worker.wait_for("the job to get under way", lambda: job.end, self.timing.lead + seconds, POLL_EVERY):
            job.show_output()
            raise NotTested(
                f"the job command ended after {job.age:.0f} s instead of {self.timing.usual:.0f} s, so no job was "
                "running; make --job submit a job of constant length"
            )
        self.context.interrupted_job = job
        return job


def wait_without_worker(stopped: Replica, job: Job, age: float) -> None:
    """Wait until a job command has ended, or has run for ``age`` seconds. A stopped replica cannot be polled."""
    with stopped.waiting("the job command to end without a worker", age - job.age):
        while not job.end and job.age < age:
            stopped.pause(POLL_EVERY)


def _verify_command(context: ExperimentContext, jobs: Jobs) -> JobTiming:
    context.announce("checking that the worker completes a job")
    worker = context.start(Step())
    first = jobs.submit()
    patience = min(_SLOW_JOB, jobs.timeout)
    with worker.waiting("the first job", jobs.timeout):
        is_prompt = worker.wait_until(lambda: first.end or worker.timeline.exits, patience, POLL_EVERY)
    if not is_prompt:
        first.show_output()
        context.announce(f"still waiting for the first job, for up to {jobs.timeout:g} s; {_SAME_QUEUE}")
    # The first job includes the worker's start, and a busy machine can delay either one.
    usual = min(
        _wait_for_job(worker, first, jobs.timeout, _SAME_QUEUE),
        _wait_for_job(worker, jobs.submit(), jobs.timeout, _SAME_QUEUE),
    )

    context.announce("checking that no job is completed without the worker")
    worker.stop(_IDLE_GRACE)
    queued = jobs.submit()
    wait_without_worker(worker, queued, 2 * usual + SETTLE)  # another consumer may have to finish a job first
    if is_done(queued):
        raise NotTested(
            "the job command succeeded while the worker was stopped, so either another consumer is running, or the "
            "command does not wait for its job; use a queue that only this worker consumes, and wait for the result"
        )
    if queued.end:  # it has a short time limit, or refuses to submit without a worker
        return JobTiming(usual, running=usual, patience=usual)

    # This job is already in the queue, so its time excludes the command's start, which can take seconds.
    waited = queued.age
    worker = context.start(Step())
    worker.wait_for("the queued job", lambda: queued.end or worker.timeline.exits, jobs.timeout, POLL_EVERY)
    if not is_done(queued):
        return JobTiming(usual, running=usual, patience=waited)
    context.offer(worker)
    return JobTiming(usual, running=min(usual, queued.age - waited), patience=queued.age)


def _wait_for_job(worker: Replica, job: Job, limit: float, remedy: str) -> float:
    """Return how long a job command took, or show its output and raise ``NotTested``."""

    def is_known() -> object:
        return job.end or worker.timeline.exits or worker.tick.unreachable

    worker.wait_for("a healthy worker to complete a job", is_known, limit - job.age, POLL_EVERY)
    if worker.tick.unreachable:
        raise NotTested("the proxy cannot reach the dependency; check that the dependency is running")
    if worker.timeline.exits:
        raise NotTested("the worker exited although no dependency was failing; check its output")
    if (end := job.end) and not end.code:
        return end.seconds
    job.show_output()
    if end:
        raise NotTested(f"the job command exited with code {end.code} while the worker was running; check its output")
    raise NotTested(f"the job command did not finish within {limit:.0f} s (--job-timeout); {remedy}")
