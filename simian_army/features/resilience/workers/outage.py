"""Let a dependency fail under a worker, and see whether it completes new jobs afterwards. Durations are in seconds."""

from collections.abc import Iterator, Sequence

from simian_army.core.model.resilience.experiments import Experiment
from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.planning.jobs import Job, has_failed, is_done
from simian_army.features.resilience.procedures.periods import SETTLE
from simian_army.features.resilience.replica import POLL_EVERY, NotApplicable, NotTested, Replica
from simian_army.features.resilience.workers.baseline import Workers
from simian_army.features.resilience.workers.events import BUSY, DISRUPTIONS
from simian_army.features.resilience.workers.observations import WorkerOutage

_BECOMES_IDLE = 1.0
"""How long a worker gets to acknowledge its last job, and to wait for the next one."""

_MOST_WAITING = 5
"""How many jobs are spread over the wait. One may be lost, but each costs a process and has to be worked off."""

_AFTER_FAILURE = 3.0
"""The shortest interval between failing jobs. Each dead connection in a pool may cost one."""


def disrupt(workers: Workers, experiment: Experiment) -> Iterator[WorkerOutage]:
    """Carry out an experiment on a fresh worker, so that no earlier failure can explain the result.

    A stuck worker is yielded as soon as a control confirms it, and again once the backlog of jobs is gone.

    Raises:
        NotApplicable: the failure cannot be imitated here, or the job is too short to keep the worker busy.
        NotTested: something other than the worker could explain the result.
    """
    name = workers.dependency(experiment.dependency).label
    worker = _worker_for(workers, experiment)
    began = worker.begin(Step(mode=DISRUPTIONS[experiment.event].mode))
    if outage := experiment.conditions.outage:
        with workers.context.waiting("the outage to end", outage):
            worker.wait_until(lambda: worker.timeline.exits, began + outage - worker.now(), POLL_EVERY)
        if not worker.timeline.exits:
            worker.begin(Step())
    jobs = _submit_until_done(workers, worker)
    period = worker.period_since(began)
    if period.unreachable:
        raise NotTested(f"the proxy could not reach {name}; {workers.context.plan.remedies.unreachable}")
    if period.restart:
        yield WorkerOutage(experiment, "exits", period.seconds, period.restart.exit_code)
        return
    waited = jobs[0].age
    if any(map(is_done, jobs)):
        if not period.opened:
            raise NotTested(
                f"a job was completed, but the worker did not reconnect to {name}; make --job submit a job that uses "
                "this dependency, and check that no other consumer has started"
            )
        yield WorkerOutage(experiment, "resumes", max(0.0, waited - workers.timing.usual))
        return
    failed = list(filter(has_failed, jobs))
    if failed:
        failed[-1].show_output()
    _expect_stuck(workers, worker, jobs)
    yield from _confirm(workers, WorkerOutage(experiment, "stuck", waited, failed_jobs=len(failed)), jobs)


def _confirm(workers: Workers, stuck: WorkerOutage, backlog: Sequence[Job]) -> Iterator[WorkerOutage]:
    """Yield the observation once a fresh worker has completed a job."""
    workers.context.announce("checking that a fresh worker completes the jobs")
    fresh = workers.context.start(Step(), stuck.experiment.dependency)
    waiting = [job for job in backlog if not job.end]
    limit = 2 * workers.timing.usual + SETTLE
    if waiting and fresh.wait_for("a fresh worker to take over", lambda: any(map(is_done, waiting)), limit, POLL_EVERY):
        yield stuck
    workers.work_off(fresh, backlog)
    workers.expect_working(fresh, len(backlog))
    workers.context.offer(fresh)
    yield stuck


def _worker_for(workers: Workers, experiment: Experiment) -> Replica:
    """Return a worker that is idle, or halfway through a job, as the experiment requires."""
    disruption = DISRUPTIONS[experiment.event]
    if disruption.state == BUSY and workers.timing.problem:
        raise NotApplicable(workers.timing.problem)
    worker = workers.healthy(experiment.dependency)
    if disruption.mode in worker.tick.unsupported:
        workers.context.offer(worker)
        raise NotApplicable("this kernel does not let the proxy imitate a dead host")
    if disruption.state == BUSY:
        workers.occupy(worker, workers.timing.running / 2)
    else:
        worker.wait_until(lambda: False, _BECOMES_IDLE)
    return worker


def _expect_stuck(workers: Workers, worker: Replica, jobs: Sequence[Job]) -> None:
    """Raise ``NotTested`` if the worker was only busy with jobs whose commands had given up."""
    if not workers.work_off(worker, jobs):
        return
    job = workers.jobs.submit()
    worker.wait_for("one more job", lambda: job.end, 2 * workers.timing.usual + SETTLE, POLL_EVERY)
    if is_done(job):
        raise NotTested(
            "the worker resumed, but the job command gave up too early to show when; "
            f"make it wait for at least {2 * workers.jobs.timeout:.0f} s"
        )


def _submit_until_done(workers: Workers, worker: Replica) -> Sequence[Job]:
    """Return the jobs that were submitted until one was done, the worker exited, or the time was up."""
    timeout = workers.jobs.timeout
    turn = 2 * workers.timing.usual + SETTLE  # the interrupted job may be repeated first
    interval = max(turn, timeout / _MOST_WAITING)
    jobs: list[Job] = []

    def is_known() -> bool:
        return bool(worker.timeline.exits) or any(map(is_done, jobs))

    def needs_another() -> bool:
        return jobs[-1].age >= (_AFTER_FAILURE if has_failed(jobs[-1]) else interval)

    deadline = worker.now() + timeout
    with workers.context.waiting("the worker to resume", timeout + turn):
        while not is_known() and (left := deadline - worker.now()) > 0:
            jobs.append(workers.jobs.submit())
            worker.wait_until(lambda: is_known() or needs_another(), left, POLL_EVERY)
        worker.wait_until(is_known, turn, POLL_EVERY)  # a worker that resumed just in time must still run the job
    return jobs
