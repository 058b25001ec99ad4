"""The scheduler runs each monkey on time, survives failures, and skips missed runs."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from itertools import count
from zoneinfo import ZoneInfo

import pytest
import time_machine

from simian_army.core.util.clock import SystemClock
from simian_army.scheduler.fire_times import IntervalSchedule, upcoming
from simian_army.scheduler.trigger import SOON, Callbacks, FireTimes, MonkeyScheduler
from tools.cluster.waiting import until

NOON = datetime(2026, 3, 4, 12, tzinfo=UTC)
HOUR = timedelta(hours=1)


def often(after: datetime) -> Iterator[datetime]:
    """Return five times a second."""
    return (after + number * timedelta(seconds=0.2) for number in count(1))


def hourly(after: datetime) -> Iterator[datetime]:
    return upcoming(IntervalSchedule(HOUR), after, ZoneInfo("UTC"), "seed")


class Recorder:
    """Remembers what the scheduler reports; each run of a monkey calls ``run`` with its name."""

    def __init__(self, run: Callable[[str], object] = lambda _: None) -> None:
        self.run = run
        self.fired: list[datetime] = []
        self.missed: list[tuple[datetime, str]] = []
        self.failed: list[str] = []
        self.soon: list[datetime] = []

    def scheduler(self, *monkeys: str, times: FireTimes = often) -> MonkeyScheduler:
        callbacks = Callbacks(
            self._fire,
            lambda _, at, reason: self.missed.append((at, reason)),
            lambda name, _, error: self.failed.append(f"{name}: {error}"),
            lambda _, at: self.soon.append(at),
        )
        return MonkeyScheduler(dict.fromkeys(monkeys, times), callbacks, SystemClock())

    def _fire(self, name: str, at: datetime) -> None:
        self.run(name)
        self.fired.append(at)


@contextmanager
def started(scheduler: MonkeyScheduler) -> Iterator[None]:
    scheduler.start()
    try:
        yield
    finally:
        scheduler.stop()


def test_each_time_comes_once_also_after_a_run_that_failed() -> None:
    def run(name: str) -> None:
        if name == "bad":
            raise SystemExit("oops")

    recorder = Recorder(run)
    with started(recorder.scheduler("good", "bad")):
        until("several runs", lambda: len(recorder.fired) >= 4 and len(recorder.failed) >= 2, 60, 0.02)
    assert recorder.fired == sorted(set(recorder.fired))
    assert recorder.failed[0] == "bad: oops"


@pytest.mark.slow
def test_each_run_is_announced() -> None:
    recorder = Recorder()
    with started(recorder.scheduler("pods")):
        until("several runs", lambda: len(recorder.soon) >= 3 and len(recorder.fired) >= 3, 60, 0.02)
    assert recorder.fired[0] in recorder.soon


@pytest.mark.slow
def test_announcement_precedes_the_run() -> None:
    recorder = Recorder()
    scheduler = recorder.scheduler("pods", times=hourly)
    with time_machine.travel(NOON - HOUR / 2, tick=False) as wall_clock, started(scheduler):
        wall_clock.move_to(NOON - SOON)
        until("the announcement", lambda: recorder.soon, 60, 0.02)
    assert recorder.soon == [NOON]
    assert recorder.fired == []


def test_monkeys_do_not_wait_for_each_other() -> None:
    all_run = threading.Barrier(20)
    recorder = Recorder(lambda _: all_run.wait(60))
    with started(recorder.scheduler(*map(str, range(20)))):
        until("all to run at once", lambda: recorder.fired, 60, 0.02)
        all_run.abort()


def test_overlapping_run_is_missed() -> None:
    over = threading.Event()
    recorder = Recorder(lambda _: over.wait(60))
    with started(recorder.scheduler("pods")):
        until("a run to be missed", lambda: recorder.missed, 60, 0.02)
        over.set()
    at, reason = recorder.missed[0]
    assert reason == "the previous run was still in progress"
    assert at > recorder.fired[0]


def test_monkey_without_times_has_no_next_run() -> None:
    scheduler = Recorder().scheduler("manual", times=lambda _: iter(()))
    with started(scheduler):
        assert scheduler.next_times() == {}


@pytest.mark.slow
def test_runs_that_are_due_together_are_all_accounted_for() -> None:
    times = [NOON + timedelta(seconds=seconds) for seconds in range(3)]
    recorder = Recorder()
    scheduler = recorder.scheduler("pods", times=lambda after: (at for at in times if at > after))
    with time_machine.travel(NOON - HOUR, tick=False) as wall_clock, started(scheduler):
        wall_clock.move_to(times[-1])
        until("the first run", lambda: recorder.fired, 60, 0.02)
    assert recorder.fired == times[:1]
    assert [at for at, _ in recorder.missed] == times[1:]


@pytest.mark.slow
@pytest.mark.parametrize("jump", [timedelta(seconds=3), HOUR], ids=str)
def test_schedule_continues_after_the_clock_is_set_back(jump: timedelta) -> None:
    recorder = Recorder()
    scheduler = recorder.scheduler("pods", times=hourly)
    with time_machine.travel(NOON + timedelta(seconds=1), tick=False) as wall_clock, started(scheduler):
        assert scheduler.next_times() == {"pods": NOON + HOUR}
        wall_clock.shift(-jump)
        until("a new schedule", lambda: scheduler.next_times() == {"pods": NOON}, 60, 0.02)
        wall_clock.move_to(NOON)
        until("the run", lambda: recorder.fired, 60, 0.02)
    assert recorder.fired == [NOON]
    assert recorder.missed == []


@pytest.mark.slow
def test_heartbeat_continues_after_the_clock_is_set_back() -> None:
    scheduler = Recorder().scheduler("pods", times=hourly)
    with time_machine.travel(NOON) as wall_clock, started(scheduler):
        wall_clock.shift(-HOUR)
        jumped = SystemClock().monotonic()
        until("a heartbeat", lambda: SystemClock().monotonic() - scheduler.age() > jumped + 0.5, 60, 0.02)


@pytest.mark.slow
@pytest.mark.parametrize("jump", [3 * HOUR, timedelta(days=50 * 365)], ids=str)
def test_jump_forward_is_one_missed_run(jump: timedelta) -> None:
    recorder = Recorder()
    scheduler = recorder.scheduler("pods", times=hourly)
    with time_machine.travel(NOON - HOUR / 2, tick=False) as wall_clock, started(scheduler):
        wall_clock.move_to(NOON + jump + timedelta(seconds=1))
        until("the missed run", lambda: recorder.missed, 60, 0.02)
        wall_clock.move_to(NOON + jump + HOUR)
        until("the next run", lambda: recorder.fired, 60, 0.02)
    assert [at for at, _ in recorder.missed] == [NOON]
    assert recorder.fired == [NOON + jump + HOUR]


def test_jump_forward_just_before_the_stop_is_one_missed_run() -> None:
    recorder = Recorder()
    scheduler = recorder.scheduler("pods", times=hourly)
    with time_machine.travel(NOON - HOUR / 2, tick=False) as wall_clock, started(scheduler):
        wall_clock.move_to(NOON + timedelta(minutes=5))
    assert recorder.missed == [(NOON, "the run was skipped because it would have started 300 s late")]
    assert recorder.fired == []


def test_stop_before_start_does_nothing():
    recorder = Recorder()
    recorder.scheduler("pods").stop()
    assert (recorder.fired, recorder.missed) == ([], [])
