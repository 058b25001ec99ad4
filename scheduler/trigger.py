"""Run the monkeys at their scheduled times. This is the only module that uses APScheduler.

A *fire* is one scheduled run of a monkey, backed by one in-memory APScheduler job. When a job is due, it schedules the
next fire before running the monkey, so the schedule continues even if the run fails.

A heartbeat runs every second. It restores lost jobs and detects fires that are overdue because the machine was
suspended or its clock changed.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from typing import Any

from apscheduler.executors.pool import ThreadPoolExecutor as Executor
from apscheduler.jobstores.memory import MemoryJobStore
from apscheduler.schedulers.background import BackgroundScheduler
from msgspec import Struct, field

from simian_army.core.clock import Clock
from simian_army.core.values import Value

MAX_DELAY = timedelta(seconds=10)
"""How late a scheduled run may start before it is skipped and reported as missed.

A backward clock jump larger than this also causes all runs to be rescheduled.
"""
SOON = timedelta(seconds=6)
"""How far in advance the scheduler calls ``Callbacks.soon``, which lets the agent prepare for a run."""
PAUSE = timedelta(seconds=0.3)
"""The minimum time to wait after a monkey's run starts before preparing for its next run.

The agent normally prepares a few seconds ahead (see ``SOON``). If runs are only seconds apart, that work would begin
just as the previous run starts, and slow it down.
"""
EARLY = timedelta(milliseconds=50)  # how early a job may start and still count as due
HEARTBEAT_INTERVAL = 1.0  # seconds

FireTimes = Callable[[datetime], Iterator[datetime]]
"""A function that yields a monkey's scheduled run times after a given time."""


class Callbacks(Value):
    """The functions that the scheduler calls. Each receives the monkey's name and the scheduled time of the run.

    - ``fire`` runs the monkey.
    - ``missed`` is called if the run is skipped, with the reason as a third argument.
    - ``failed`` is called if ``fire`` raises an exception, with the exception as a third argument.
    - ``soon`` is called a few seconds before the run, and must return immediately.
    """

    fire: Callable[[str, datetime], None]
    missed: Callable[[str, datetime, str], None]
    failed: Callable[[str, datetime, BaseException], None]
    soon: Callable[[str, datetime], None] = lambda _name, _at: None


class MonkeyTrigger(Struct):
    """Triggers the monkeys' runs on schedule. ``plan`` maps each monkey's name to its scheduled times."""

    plan: Mapping[str, FireTimes]
    callbacks: Callbacks
    clock: Clock
    _next: dict[str, datetime] = field(default_factory=dict)
    _later: dict[str, Iterator[datetime]] = field(default_factory=dict)  # the fire times after those in `_next`
    _running: set[str] = field(default_factory=set)
    _lock: threading.RLock = field(default_factory=threading.RLock)
    _last_heartbeat: float = 0.0
    _clock_origin: datetime | None = None
    _scheduler: Any = None
    _pool: ThreadPoolExecutor | None = None

    def start(self) -> None:
        """Start APScheduler and schedule each monkey's first run."""
        # One thread per monkey, so that a slow run never delays another monkey.
        self._pool = ThreadPoolExecutor(max(1, len(self.plan)), thread_name_prefix="fire")
        self._last_heartbeat = self.clock.monotonic()
        self._scheduler = BackgroundScheduler(
            jobstores={"default": MemoryJobStore()},
            executors={"default": Executor(2)},
            job_defaults={"coalesce": True, "max_instances": 1, "misfire_grace_time": 3600},
            timezone=UTC,
        )
        self._scheduler.start()
        self._scheduler.add_job(self._heartbeat, "interval", seconds=HEARTBEAT_INTERVAL, id="heartbeat")
        self._heartbeat()

    def stop(self) -> None:
        """Stop scheduling new runs, and wait for running monkeys to finish."""
        scheduler, self._scheduler = self._scheduler, None
        if scheduler:
            # Remove all jobs first, because submitting a job to a closed pool kills APScheduler's thread. Shut down
            # without waiting, because APScheduler would wait while holding a lock that a running heartbeat needs.
            scheduler.pause()
            scheduler.remove_all_jobs()
            scheduler.shutdown(wait=False)
        if self._pool:
            self._pool.shutdown(wait=True)

    def age(self) -> float:
        """Return the number of seconds since the scheduler's last heartbeat.

        More than a few seconds means that the scheduler is dead, even if APScheduler reports that it is running.
        """
        return self.clock.monotonic() - self._last_heartbeat

    def next_times(self) -> Mapping[str, datetime]:
        """Return the next scheduled run time of each monkey that has one."""
        with self._lock:
            return dict(self._next)

    def _heartbeat(self) -> None:
        self._last_heartbeat = self.clock.monotonic()
        if self._was_clock_set_back():
            with self._lock:
                self._next.clear()  # otherwise nothing would fire until the clock caught up
        for monkey in self.plan:
            self._check_plan(monkey)

    def _was_clock_set_back(self) -> bool:
        """Return whether the wall clock has jumped back by more than ``MAX_DELAY`` since the last heartbeat."""
        origin, last = self.clock.now() - timedelta(seconds=self.clock.monotonic()), self._clock_origin
        self._clock_origin = origin
        return last is not None and origin < last - MAX_DELAY

    def _check_plan(self, monkey: str) -> None:
        """Start the monkey's overdue run or report it as missed.

        If the monkey's APScheduler job was lost, schedule a new one.
        """
        with self._lock:
            fire_time = self._next.get(monkey)
        scheduler = self._scheduler
        if scheduler is None:
            return
        if fire_time is not None and fire_time <= self.clock.now():
            self._fire_if_due(monkey)
        elif fire_time is None or not scheduler.get_job(monkey):
            self._plan_next(monkey, from_now=True)

    def _plan_next(self, monkey: str, *, from_now: bool) -> None:
        """Schedule the monkey's next run, counting from now if ``from_now`` is true, or else from its previous run."""
        with self._lock:
            if from_now:
                self._later[monkey] = self.plan[monkey](self.clock.now())
            fire_time = next(self._later[monkey], None)
            if fire_time is None:
                self._next.pop(monkey, None)
                return
            self._next[monkey] = fire_time
        scheduler = self._scheduler
        if scheduler:
            scheduler.add_job(
                self._fire_if_due, "date", run_date=fire_time, args=[monkey], id=monkey, replace_existing=True
            )
            soon = max(fire_time - SOON, self.clock.now() + PAUSE)
            scheduler.add_job(self.callbacks.soon, "date", run_date=soon, args=[monkey, fire_time])

    def _fire_if_due(self, monkey: str) -> None:
        with self._lock:
            fire_time = self._next.get(monkey)
            if fire_time is None or fire_time > self.clock.now() + EARLY:
                return  # the heartbeat and the job race to start each run, and this call lost
            delay = self.clock.now() - fire_time
            is_late = delay > MAX_DELAY
            self._plan_next(monkey, from_now=is_late)
        if is_late:
            reason = f"the run was skipped because it would have started {delay.total_seconds():.0f} s late"
            self.callbacks.missed(monkey, fire_time, reason)
            return
        with self._lock:
            is_running = monkey in self._running
            self._running.add(monkey)
        if is_running:  # report outside the lock, because writing to the ledger can be slow
            self.callbacks.missed(monkey, fire_time, "the previous run was still in progress")
            return
        try:
            if self._pool:
                self._pool.submit(self._fire, monkey, fire_time)
        except RuntimeError:
            return  # the trigger was stopped

    def _fire(self, monkey: str, fire_time: datetime) -> None:
        try:
            self.callbacks.fire(monkey, fire_time)
        except BaseException as error:  # noqa: BLE001 - one failure, even sys.exit(), must not stop the other fires
            self.callbacks.failed(monkey, fire_time, error)
        finally:
            with self._lock:
                self._running.discard(monkey)
