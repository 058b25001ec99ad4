"""The trigger runs each monkey at its times, survives every failure, and never runs a missed time late."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from itertools import count

import pytest

from simian_army.core.clock import SystemClock
from simian_army.scheduler.trigger import Callbacks, FireTimes, MonkeyTrigger
from tests.engine.fakes import FakeClock
from tools.cluster.waiting import until


def often(after: datetime) -> Iterator[datetime]:
    """Return five times a second."""
    return (after + number * timedelta(seconds=0.2) for number in count(1))


class Recorder:
    """Remembers what the trigger reports; each run of a monkey calls ``run`` with its name."""

    def __init__(self, run: Callable[[str], object] = lambda _: None) -> None:
        self.run = run
        self.fired: list[datetime] = []
        self.missed: list[str] = []
        self.failed: list[str] = []
        self.soon: list[datetime] = []

    def trigger(self, *monkeys: str, times: FireTimes = often) -> MonkeyTrigger:
        callbacks = Callbacks(
            self._fire,
            lambda name, _, reason: self.missed.append(f"{name}: {reason}"),
            lambda name, _, error: self.failed.append(f"{name}: {error}"),
            lambda _, at: self.soon.append(at),
        )
        return MonkeyTrigger(dict.fromkeys(monkeys, times), callbacks, SystemClock())

    def _fire(self, name: str, at: datetime) -> None:
        self.run(name)
        self.fired.append(at)


@contextmanager
def started(trigger: MonkeyTrigger) -> Iterator[None]:
    trigger.start()
    try:
        yield
    finally:
        trigger.stop()


def test_each_time_comes_once_also_after_a_run_that_failed() -> None:
    def run(name: str) -> None:
        if name == "bad":
            raise SystemExit("oops")

    recorder = Recorder(run)
    with started(recorder.trigger("good", "bad")):
        until("several runs", lambda: len(recorder.fired) >= 4 and len(recorder.failed) >= 2, 60, 0.02)
    assert recorder.fired == sorted(set(recorder.fired))
    assert recorder.failed[0] == "bad: oops"


def test_each_run_is_announced() -> None:
    recorder = Recorder()
    with started(recorder.trigger("pods", times=lambda after: iter([after + timedelta(seconds=1)]))):
        until("the announcement", lambda: recorder.soon, 60, 0.02)
        assert recorder.fired == []
        until("the run", lambda: recorder.fired, 60, 0.02)
    assert recorder.soon[:1] == recorder.fired[:1]


def test_monkeys_do_not_wait_for_each_other() -> None:
    all_run = threading.Barrier(20)
    recorder = Recorder(lambda _: all_run.wait(60))
    with started(recorder.trigger(*map(str, range(20)))):
        until("all to run at once", lambda: recorder.fired, 60, 0.02)
        all_run.abort()


def test_a_time_is_missed_while_the_run_before_goes_on() -> None:
    over = threading.Event()
    recorder = Recorder(lambda _: over.wait(60))
    with started(recorder.trigger("pods")):
        until("a run to be missed", lambda: recorder.missed, 60, 0.02)
        over.set()
    assert recorder.missed[0] == "pods: the previous run was still in progress"


def test_a_late_run_is_missed() -> None:
    recorder, now = Recorder(), SystemClock().now()
    trigger = recorder.trigger("pods", times=lambda after: iter([after + timedelta(days=1)]))
    trigger._next["pods"] = now - timedelta(minutes=5)
    trigger._fire_if_due("pods")
    assert recorder.fired == []
    assert recorder.missed == ["pods: the run was skipped because it would have started 300 s late"]
    assert trigger.next_times()["pods"] > now
    trigger = recorder.trigger("never", times=lambda _: iter(()))
    with started(trigger):
        assert trigger.next_times() == {}


def test_the_heartbeat_plans_a_lost_run_again() -> None:
    recorder = Recorder()
    trigger = recorder.trigger("pods")
    with started(trigger):
        until("a first run", lambda: recorder.fired, 60, 0.02)
        with trigger._lock:
            trigger._scheduler.remove_all_jobs()
            trigger._scheduler.add_job(trigger._heartbeat, "interval", seconds=0.3, id="heartbeat")
            trigger._next.clear()
        count = len(recorder.fired) + 1  # one may be under way
        until("another run", lambda: len(recorder.fired) > count, 60, 0.02)


@pytest.mark.parametrize(("seconds", "planned_again"), [(5, False), (3600, True)])
def test_a_wall_clock_that_is_set_back_does_not_stop_the_schedule(seconds: int, planned_again: bool) -> None:
    clock = FakeClock()
    trigger = Recorder().trigger()
    trigger.clock = clock
    trigger._next["pods"] = clock.now() + timedelta(hours=1)
    trigger._heartbeat()
    clock.advance(1)
    clock.wall -= timedelta(seconds=seconds)
    trigger._heartbeat()
    assert (not trigger.next_times()) is planned_again
