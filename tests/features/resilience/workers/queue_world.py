"""Run the real runner and worker procedures against a model of a queue, in virtual time.

test_job_command.py runs real processes, and `make weaknesses` runs real workers and brokers.
"""

import math
import threading
from contextlib import nullcontext
from dataclasses import dataclass, field
from datetime import UTC, datetime

from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.resilience.nouns import PROCESS
from simian_army.core.util.values import replace
from simian_army.features.resilience.harness.messages import FAIL_OVER, FORWARD, REFUSE, TICK, Network, Tick
from simian_army.features.resilience.observations.lifecycle import Launcher, Lifecycle, Termination
from simian_army.features.resilience.observations.timeline import Restart
from simian_army.features.resilience.planning.jobs import JOB_TIMEOUT, JobEnd
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.plan import Dependency, Endpoint, Plan
from simian_army.features.resilience.replica import Replica
from simian_army.features.resilience.subject import Subject, run_tests
from simian_army.features.resilience.workers.planning import plan_for_worker

NEVER = math.inf
EXITS = "exits"


@dataclass
class Queue:
    """A worker, its broker and its job command. Implements ``Clock``, ``Replicas`` and ``Jobs``.

    ``resumes`` has the seconds that the worker needs after an event, or ``EXITS``. ``command_start`` and
    ``command_lag`` are the command's time before it submits a job, and after that job is done.
    """

    job_seconds: float = 12
    resumes: dict = field(default_factory=dict)
    on_signal: str = "finishes"  # or "exits", or "fails the job"
    launcher: Launcher | None = None
    redelivery: float = NEVER
    interrupted_job_blocks: bool = False
    loses_first_job: bool = False
    uses_proxy: bool = True
    peers: tuple = ()
    unsupported: tuple = ()
    has_other_consumer: bool = False
    breaks_at: float = NEVER
    interrupted_at: float = NEVER
    command_start: float = 1
    command_lag: float = 0
    command_limit: float = NEVER
    timeout: float = JOB_TIMEOUT

    def run(self, *tests, events=(), fail_fast=False):
        self.time = 0.0
        self.jobs = []
        self.shown = []
        self.worker = None
        self.other = ModelWorker(self, None) if self.has_other_consumer else None
        names = tests or ("startup", "shutdown", "dependency")
        dependencies = [Dependency("redis", addresses=("192.0.2.1",))] * ("dependency" in names)
        plan = Plan(Endpoint(0), names, dependencies, has_manifest=False, failures=events, nouns=PROCESS)
        plan = replace(plan, options=TestOptions(fail_fast=fail_fast))
        plan, report = plan_for_worker(plan, ResilienceReport("local/Process/worker"), self)
        return run_tests(Subject(plan, report, self._open), self, lambda *_: None, threading.Event())

    def _open(self, progress):
        self.progress = progress
        return nullcontext(self)

    def start(self, _setup, waiting):
        self.worker = ModelWorker(self, self.progress)
        self.worker.waiting = waiting
        return self.worker

    def submit(self):
        self.jobs.append(ModelJob(self, self.time, queued_at=self.time + self.command_start))
        return self.jobs[-1]

    def close(self):
        for job in self.jobs:
            job.is_closed = True

    def now(self):
        return datetime.fromtimestamp(self.time, UTC)

    def monotonic(self):
        return self.time

    def wait(self, _event, seconds):
        for _ in range(math.ceil(seconds / TICK)):
            self.time += TICK
            for worker in filter(None, (self.worker, self.other)):
                worker.work()
        return self.time >= self.interrupted_at

    def take(self):
        for job in self.jobs:
            if job.queued_at <= self.time < self.breaks_at:
                job.queued_at = NEVER
                return job
        return None


@dataclass
class ModelJob:
    queue: Queue
    started: float
    queued_at: float
    ended_at: float = NEVER
    code: int = 0
    is_closed: bool = False

    @property
    def age(self):
        return self.queue.time - self.started

    @property
    def end(self):
        seconds = self.ended_at + self.queue.command_lag - self.started
        limit = self.queue.command_limit
        end = JobEnd(seconds, self.code) if seconds <= limit else JobEnd(limit, 1)
        return end if end.seconds <= self.age else None

    def show_output(self):
        self.queue.shown.append(self)


class ModelWorker(Replica):
    """Runs one job at a time, and takes 3 s to start."""

    def __init__(self, queue, progress):
        super().__init__(queue, progress)
        self.queue = queue
        self.consumes_from = queue.time + 3
        self.job = None
        self.opened = int(queue.uses_proxy)
        self.has_exited = False
        self.loses_next_job = False
        self.step_began = queue.time

    def work(self):
        now = self.queue.time
        if self.job and now >= self.busy_until:
            self.job.ended_at = now
            self.job = None
        if not self.job and now >= self.consumes_from and (job := self.queue.take()):
            self.job = None if self.loses_next_job else job
            self.loses_next_job = False
            self.busy_until = now + self.queue.job_seconds

    def stop(self, grace):
        queue = self.queue
        self.consumes_from = NEVER
        is_killed = queue.on_signal == "finishes" and not self.wait_until(lambda: not self.job, grace, TICK)
        if self.job and queue.on_signal == "fails the job":
            self.job.ended_at = queue.time
            self.job.code = 1
        elif self.job:
            self.job.queued_at = queue.time + queue.redelivery
            if queue.interrupted_job_blocks:
                queue.breaks_at = queue.time
        self.job = None
        return Termination(grace, queue.time, ("app",) * is_killed, launcher=queue.launcher)

    def _write_step(self, step):
        if step.mode != FORWARD:
            self.state = "busy" if self.job else "idle"
            self.consumes_from = NEVER
        if step.mode == FAIL_OVER:
            self._recover("failover")
        elif step.mode != REFUSE:
            self._recover("short_outage" if self.queue.time - self.step_began < 3 else "outage")
        self.step_began = self.queue.time

    def _recover(self, failure):
        delay = self.queue.resumes.get(f"{failure}_{self.state}", 1)
        self.has_exited = delay == EXITS
        if not self.has_exited:
            self.consumes_from = self.queue.time + delay
            self.loses_next_job = self.queue.loses_first_job

    def _poll(self):
        self.opened += bool(self.opened and self.job)
        tick = Tick(self.tick.number + 1, self.queue.time, self._step, self.step_began, opened=self.opened)
        self._add_ticks([tick._replace(unsupported=self.queue.unsupported, network=Network(peers=self.queue.peers))])

    def lifecycle(self):
        return Lifecycle(grace=30)

    def restarts(self):
        return int(self.has_exited)

    def last_restart(self):
        return Restart("app", "exit", 1)

    def killed_by_probe(self):
        return ""

    def waiting_reason(self):
        return ""
