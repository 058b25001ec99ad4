"""A virtual clock and an executor on which blocking code runs unchanged, one task at a time, in a repeatable order."""

import heapq
import itertools
import random
import threading
from collections import Counter, defaultdict, deque
from concurrent.futures import Future
from datetime import timedelta
from functools import partial

from simian_army.core.util.threads import Executor
from simian_army.testing.fakes import NOW


class Killed(BaseException):
    """Unwinds a task whose process has died."""


class VirtualClock:
    """Runs tasks in the order of their times. A task that sleeps keeps its thread, and a new thread runs the others.

    ``step`` is the shortest wait, as on a busy machine. ``task_began`` is when the running task began.
    """

    def __init__(self, step: float) -> None:
        self.step = step
        self.time = 0.0
        self.task_began = 0.0
        self.errors: list[BaseException] = []
        self._owner = None
        self._queue = []
        self._order = itertools.count()
        self._finished = threading.Event()

    def now(self):
        return NOW + timedelta(seconds=self.time)

    def monotonic(self) -> float:
        return self.time

    def wait(self, event, seconds: float) -> bool:
        if seconds and not event.is_set():
            self.sleep(max(seconds, self.step))
        return event.is_set()

    def call_at(self, time: float, work, owner: VirtualExecutor | None = None) -> None:
        """Schedule a task. It is dropped if its ``owner`` dies."""
        heapq.heappush(self._queue, (max(time, self.time), next(self._order), work, owner))

    def sleep(self, seconds: float) -> None:
        """Let the other tasks run for this long."""
        if seconds <= 0:
            return
        owner = self._owner
        began = self.task_began
        turn = threading.Lock()
        turn.acquire()
        heapq.heappush(self._queue, (self.time + seconds, next(self._order), None, turn))
        threading.Thread(target=self._run_tasks, daemon=True).start()
        turn.acquire()
        self._owner = owner
        self.task_began = began
        if owner and owner.is_dead:
            raise Killed

    def run(self, real_seconds: float) -> None:
        """Run until no task is left."""
        threading.Thread(target=self._run_tasks, daemon=True).start()
        assert self._finished.wait(real_seconds), "a task waits for a lock that a sleeping task holds, or never ends"

    def _run_tasks(self) -> None:
        while self._queue:
            self.time, _, work, owner = heapq.heappop(self._queue)
            if work is None:
                owner.release()  # the sleeper's thread continues this loop
                return
            if owner and owner.is_dead:
                continue
            self._owner = owner
            self.task_began = self.time
            try:
                work()
            except Killed:
                pass
            except BaseException as error:  # noqa: BLE001 - the test reports it
                self.errors.append(error)
        self._finished.set()


class VirtualExecutor(Executor):
    """One process's executor. Its pools have their real sizes, and each task starts up to ``lateness`` seconds late."""

    def __init__(self, clock: VirtualClock, draw: random.Random, lateness: float) -> None:
        self.clock = clock
        self.draw = draw
        self.lateness = lateness
        self.is_dead = False
        self._sizes = {}
        self._running = Counter()
        self._queued = defaultdict(deque)

    def open(self, sizes) -> None:
        self._sizes = sizes

    def submit(self, pool, work) -> None:
        if self._running[pool] >= self._sizes[pool]:
            self._queued[pool].append(work)
            return
        self._running[pool] += 1
        self._schedule(partial(self._run_in, pool, work))

    def start(self, work) -> Future:
        result = Future()

        def resolve() -> None:
            try:
                result.set_result(work())
            except Exception as error:  # noqa: BLE001 - the future passes it on
                result.set_exception(error)

        self._schedule(resolve)
        return result

    def wait(self, futures, seconds) -> None:
        futures = list(futures)
        deadline = self.clock.time + seconds
        while not all(future.done() for future in futures) and self.clock.time < deadline - 1e-6:
            self.clock.sleep(min(self.clock.step, deadline - self.clock.time))

    def close(self) -> None:
        self._queued.clear()
        while any(self._running.values()):
            self.clock.sleep(self.clock.step)

    def _schedule(self, work) -> None:
        self.clock.call_at(self.clock.time + self.draw.random() * self.lateness, work, self)

    def _run_in(self, pool, work) -> None:
        try:
            work()
        finally:
            self._running[pool] -= 1
            if self._queued[pool]:
                self.submit(pool, self._queued[pool].popleft())
