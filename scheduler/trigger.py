"""Run each monkey as an APScheduler job, with the monkey's schedule as its trigger.

APScheduler starts the runs, and detects those that are late or would overlap. It does not notice when the clock is set
back, so a thread that waits on the monotonic clock checks for that every second.
"""

import logging
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

from apscheduler.events import (
    EVENT_JOB_MAX_INSTANCES,
    EVENT_JOB_MISSED,
    EVENT_JOB_SUBMITTED,
    JobExecutionEvent,
    JobSubmissionEvent,
)
from apscheduler.executors.pool import ThreadPoolExecutor as PoolExecutor
from apscheduler.job import Job
from apscheduler.schedulers.background import BackgroundScheduler
from apscheduler.triggers.base import BaseTrigger

from simian_army.core.util.clock import Clock
from simian_army.core.util.threads import PeriodicTask
from simian_army.core.util.values import Value

MAX_DELAY = timedelta(seconds=10)
"""How late a scheduled run may start before it is skipped and reported as missed.

This tolerates a busy process, but a fault never comes long after the time at which its owners expect it.
"""

SOON = timedelta(seconds=6)
"""How far in advance the scheduler calls ``Callbacks.soon``, which lets the agent prepare for a run."""
PAUSE = timedelta(seconds=0.3)
"""The minimum time to wait after a monkey's run starts before preparing for its next run.

The agent normally prepares a few seconds ahead (see ``SOON``). If runs are only seconds apart, that work would begin
just as the previous run starts, and slow it down.
"""
HEARTBEAT_INTERVAL = 1.0
"""Seconds between heartbeats, and so the longest that a jump of the clock goes unnoticed."""

type FireTimes = Callable[[datetime], Iterator[datetime]]
"""A function that yields a monkey's scheduled run times after a given time."""


class Callbacks(Value):
    """The functions that the scheduler calls. Each receives the monkey's name and the scheduled time of the run.

    - ``fire`` runs the monkey. After the clock is set back, it can receive the same time again.
    - ``missed`` is called if the run is skipped, with the reason as a third argument.
    - ``failed`` is called if ``fire`` raises an exception, with the exception as a third argument.
    - ``soon`` is called a few seconds before the run, and must return immediately.
    """

    fire: Callable[[str, datetime], None]
    missed: Callable[[str, datetime, str], None]
    failed: Callable[[str, datetime, BaseException], None]
    soon: Callable[[str, datetime], None] = lambda _name, _at: None


class MonkeyScheduler:
    """Runs the monkeys on schedule. ``plan`` maps each monkey's name to its scheduled times."""

    def __init__(self, plan: Mapping[str, FireTimes], callbacks: Callbacks, clock: Clock) -> None:
        self._plan = plan
        self._callbacks = callbacks
        self._clock = clock
        self._triggers: dict[str, ScheduleTrigger] = {}
        self._last_heartbeat = clock.monotonic()
        self._clock_watcher = PeriodicTask(self, clock, HEARTBEAT_INTERVAL)
        # Listeners can run in APScheduler's own thread, where a slow write to the ledger would delay every monkey.
        self._reporter = ThreadPoolExecutor(1, thread_name_prefix="missed-runs")
        self._scheduler = BackgroundScheduler(
            # One thread per monkey, so that a slow run never delays another monkey.
            executors={"monkeys": _RunExecutor(max(1, len(plan))), "default": PoolExecutor(2)},
            job_defaults={"misfire_grace_time": None},
            timezone=UTC,
        )

    def start(self) -> None:
        """Start APScheduler, with a job for each monkey."""
        logging.getLogger("apscheduler").setLevel(logging.ERROR)  # its warnings repeat the ledger's `skipped` events
        self._scheduler.add_listener(self._on_due, EVENT_JOB_SUBMITTED | EVENT_JOB_MAX_INSTANCES)
        self._scheduler.add_listener(self._on_late, EVENT_JOB_MISSED)
        self._scheduler.start()
        for monkey in self._plan:
            self._schedule(monkey)
        self._clock_watcher.start()

    def stop(self) -> None:
        """Stop scheduling new runs, and wait for running monkeys to finish."""
        if not self._scheduler.running:
            return
        self._clock_watcher.stop()
        self._scheduler.pause()
        # A jump forward also expires the agent's lease, so the agent may stop us before APScheduler notices the jump.
        for monkey, at in self.next_times().items():
            if self._clock.now() - at > MAX_DELAY:
                self._report_late(monkey, at)
        self._scheduler.remove_all_jobs()  # a job that is due during the shutdown would crash APScheduler's thread
        self._scheduler.shutdown()
        self._reporter.shutdown()

    def age(self) -> float:
        """Return the number of seconds since the scheduler's last heartbeat.

        More than a few seconds means that the scheduler is dead, even if APScheduler reports that it is running.
        """
        return self._clock.monotonic() - self._last_heartbeat

    def next_times(self) -> Mapping[str, datetime]:
        """Return the next scheduled run time of each monkey that has one."""
        jobs = self._scheduler.get_jobs()
        return {job.id: job.next_run_time for job in jobs if job.id in self._plan and job.next_run_time}

    def run_once(self) -> None:
        """Reschedule the monkeys if the clock was set back, and request a heartbeat."""
        for monkey in self._plan:
            if self._triggers[monkey].is_ahead_of(self._clock):
                self._schedule(monkey)
        # The heartbeat is a job, so it proves that APScheduler still runs jobs. Adding it also wakes APScheduler,
        # which would otherwise sleep through a jump forward. No monkey's name contains a slash.
        self._scheduler.add_job(self._heartbeat, id="/heartbeat", replace_existing=True)

    def _heartbeat(self) -> None:
        self._last_heartbeat = self._clock.monotonic()

    def _schedule(self, monkey: str) -> None:
        """Add or replace the monkey's job, which follows the schedule from the current time."""
        self._triggers[monkey] = ScheduleTrigger(self._plan[monkey])
        self._scheduler.add_job(
            self._fire,
            self._triggers[monkey],
            args=[monkey, None],  # _RunExecutor fills in the time
            id=monkey,
            executor="monkeys",
            max_instances=1,
            misfire_grace_time=MAX_DELAY.seconds,
            coalesce=False,  # coalescing would drop runs without an event
            replace_existing=True,
        )
        self._schedule_preparation(monkey)

    def _schedule_preparation(self, monkey: str) -> None:
        """Call ``Callbacks.soon`` shortly before the monkey's next run."""
        at = self.next_times().get(monkey)
        if at:
            soon = max(at - SOON, self._clock.now() + PAUSE)
            self._scheduler.add_job(self._callbacks.soon, "date", run_date=soon, args=[monkey, at])

    def _fire(self, monkey: str, at: datetime) -> None:
        try:
            self._callbacks.fire(monkey, at)
        except BaseException as error:  # noqa: BLE001 - a plug-in may raise anything, or call sys.exit()
            self._callbacks.failed(monkey, at, error)

    def _on_due(self, event: JobSubmissionEvent) -> None:
        """Report the due runs that could not start, and prepare for the monkey's next run."""
        if event.job_id not in self._plan:
            return
        has_started_first = event.code == EVENT_JOB_SUBMITTED
        overlapping = event.scheduled_run_times[1:] if has_started_first else event.scheduled_run_times
        for at in overlapping:
            self._reporter.submit(self._report, event.job_id, at, "the previous run was still in progress")
        self._schedule_preparation(event.job_id)

    def _on_late(self, event: JobExecutionEvent) -> None:
        self._report_late(event.job_id, event.scheduled_run_time)

    def _report_late(self, monkey: str, at: datetime) -> None:
        delay = self._clock.now() - at
        reason = f"the run was skipped because it would have started {delay.total_seconds():.0f} s late"
        self._reporter.submit(self._report, monkey, at, reason)

    def _report(self, monkey: str, at: datetime, reason: str) -> None:
        try:
            self._callbacks.missed(monkey, at, reason)
        except Exception:  # the pool would hide the error
            logging.getLogger(__name__).exception("cannot record a skipped run of %s", monkey)


class ScheduleTrigger(BaseTrigger):  # type: ignore[misc]  # APScheduler ships no types
    """An APScheduler trigger that follows one of our schedules.

    APScheduler's own triggers number weekdays differently from crontab, fire twice when daylight saving time ends, and
    can jitter out of working hours.
    """

    def __init__(self, fire_times: FireTimes) -> None:
        self._fire_times = fire_times
        self._after: datetime | None = None
        self._next: datetime | None = None  # the first run time after `_after`
        self._later: Iterator[datetime] = iter(())

    def get_next_fire_time(self, previous_fire_time: datetime | None, now: datetime) -> datetime | None:
        """Return the run time after the previous one, or None if there is none.

        If the previous run is too late to start, continue from now, so that a gap of any length is one missed run.
        """
        after = previous_fire_time
        if after is None or now - after > MAX_DELAY:
            after = now
        if after == self._after:
            return self._next
        if after != self._next:  # a new iterator first computes up to two days of times, so reuse the current one
            self._later = self._fire_times(after)
        self._after = after
        self._next = next(self._later, None)
        return self._next

    def is_ahead_of(self, clock: Clock) -> bool:
        """Return whether the trigger has moved past the current time, which means that the clock was set back."""
        return self._after is not None and self._after > clock.now()


class _RunExecutor(PoolExecutor):  # type: ignore[misc]  # APScheduler ships no types
    """Starts a monkey's earliest due run, and passes it the scheduled time, from which its ID and seed are derived."""

    # APScheduler has no option for passing that time. This is the abstract method that every executor implements, and
    # is called only while no other run of the job is in progress.
    def _do_submit_job(self, job: Job, run_times: list[datetime]) -> None:
        job.args = (job.id, run_times[0])
        super()._do_submit_job(job, run_times[:1])
