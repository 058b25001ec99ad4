"""Thread helpers for calls with a timeout, and for periodic tasks that run while the agent is the leader."""

import logging
import signal
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from contextvars import copy_context
from functools import partial
from queue import Empty, SimpleQueue
from typing import Any, Protocol

from msgspec import Struct, field

from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import PluginError

LIMIT = 5.0
"""The default timeout for a call made through ``TimeLimited``, in seconds.

A third-party guard has time for a network request, but one that hangs holds up a run only briefly.
"""

IDLE = 10.0
"""Seconds after which an idle thread exits."""

BACKGROUND_ERROR = "a background task failed"
"""The message with which ``run_logged`` logs an exception."""


def start_thread(work: Callable[[], None]) -> None:
    """Run ``work`` in a daemon thread, so that a hang does not keep the process alive."""
    threading.Thread(target=work, daemon=True).start()


def in_background[T](work: Callable[[], T]) -> Future[T]:
    """Run ``work`` in a daemon thread with the caller's context variables, and return a future for its result."""
    result: Future[T] = Future()
    result.set_running_or_notify_cancel()  # so that a caller who stops waiting cannot cancel it
    start_thread(partial(copy_context().run, _resolve, result, work))
    return result


def run_logged(work: Callable[..., object], *arguments: object) -> None:
    """Call ``work`` and log any exception. A thread pool would store it in a future that is never read."""
    try:
        work(*arguments)
    except Exception:
        logging.getLogger(__name__).exception(BACKGROUND_ERROR)


class Executor:
    """Runs the engine's background work. A test can replace it, to choose the order in which that work finishes.

    Each kind of work has its own thread pool, so that one kind cannot block another. No caller waits for the work given
    to ``submit`` or ``start``, so its exceptions are logged.
    """

    def __init__(self) -> None:
        self._pools: dict[str, ThreadPoolExecutor] = {}

    def open(self, sizes: Mapping[Any, int]) -> None:
        """Create the pools, given their names and sizes. Until then, ``submit`` runs work in the caller's thread."""
        self._pools = {name: ThreadPoolExecutor(size, name) for name, size in sizes.items()}

    def submit(self, pool: str, work: Callable[[], None]) -> None:
        """Run ``work`` as soon as a thread in the named ``pool`` is free."""
        if self._pools:
            self._pools[pool].submit(run_logged, work)
        else:
            work()

    def start(self, work: Callable[[], None]) -> Future[None]:
        """Run work that may hang in a thread of its own, which ``close`` does not wait for."""
        return in_background(partial(run_logged, work))

    def wait(self, futures: Iterable[Future[Any]], seconds: float) -> None:
        """Wait up to ``seconds`` for all of these futures."""
        wait(futures, seconds)

    def call[T](self, work: Callable[[], T], seconds: float) -> T:
        """Return the result of work that may hang, or raise ``TimeoutError`` after ``seconds``."""
        result: Future[T] = Future()
        self.start(partial(_resolve, result, work))
        self.wait([result], seconds)
        return result.result(timeout=0)

    def close(self) -> None:
        """Shut down all pools, waiting for running work to finish.

        Queued tasks are cancelled. Their work is left to the next Simian Army process.
        """
        for pool in self._pools.values():
            pool.shutdown(wait=True, cancel_futures=True)


class Late(PluginError):
    """Raised when a call times out, or when an earlier call is still running."""


class TimeLimited:
    """Calls one function at a time in a separate thread, so that the caller waits at most ``limit`` seconds.

    The thread is a daemon, so a call that never returns does not keep the process alive.
    """

    def __init__(self, limit: float = 0) -> None:
        self.limit = limit or LIMIT
        self._turn = threading.Lock()
        self._thread_lock = threading.Lock()
        self._calls: SimpleQueue[Callable[[], None]] = SimpleQueue()
        self._has_thread = False
        self._latest: Future[Any] | None = None

    def do[T](self, work: Callable[[], T]) -> T:
        """Call ``work`` and return its result.

        Raises:
            Late: the call timed out. Until ``work`` returns, every further call raises ``Late`` immediately.
            PluginError: ``work`` raised an exception that does not derive from ``Exception``, such as ``SystemExit``.
            Exception: any other error that ``work`` raised.
        """
        if not self._turn.acquire(timeout=self.limit):
            raise Late(f"timed out after {self.limit:g} s waiting for earlier calls to the plug-in to finish")
        try:
            # Python cannot kill a thread, so a hung call still occupies it. Fail fast instead of queueing behind it.
            if self._latest and not self._latest.done():
                raise Late(f"a previous call timed out after {self.limit:g} s and is still running")
            result: Future[T] = Future()
            self._latest = result
            self._start(partial(_resolve, result, work))
            if not wait([result], self.limit).done:
                raise Late(f"no response within {self.limit:g} s")
        finally:
            self._turn.release()
        error = result.exception()
        if error is None:
            return result.result()
        if isinstance(error, Exception):
            raise error
        raise PluginError(f"the plug-in raised {type(error).__name__}") from error

    def _start(self, call: Callable[[], None]) -> None:
        with self._thread_lock:
            self._calls.put(call)
            if not self._has_thread:
                self._has_thread = True
                threading.Thread(target=self._work, name="time-limited", daemon=True).start()

    def _work(self) -> None:
        while True:
            try:
                call = self._calls.get(timeout=IDLE)
                call()
            except Empty:
                if self._may_stop():
                    return

    def _may_stop(self) -> bool:
        with self._thread_lock:
            if not self._calls.empty():  # a call came in just now
                return False
            self._has_thread = False
            return True


def _resolve[T](result: Future[T], work: Callable[[], T]) -> None:
    try:
        result.set_result(work())
    except BaseException as error:  # noqa: BLE001 - the future passes it on; even sys.exit() must not end the thread
        result.set_exception(error)


EVERY = 60.0
"""The default interval between iterations of a ``PeriodicTask``, in seconds."""

LEAVE = 2.0
"""Seconds that ``PeriodicTask.stop`` waits for a running iteration to finish."""


class PeriodicWork(Protocol):
    """A task that runs periodically, such as looking for faults that a crash left behind."""

    def run_once(self) -> object:
        """Run the task once."""
        ...


class PeriodicTask(Struct):
    """Runs ``work`` periodically in a background thread.

    ``every`` is the interval between runs, and ``leave`` is how long ``stop`` waits for the thread to exit. Both are in
    seconds.
    """

    work: PeriodicWork
    clock: Clock
    every: float = EVERY
    leave: float = LEAVE
    _stop: threading.Event = field(default_factory=threading.Event)
    _thread: threading.Thread | None = None

    def start(self) -> None:
        """Start the thread. The first iteration runs after ``every`` seconds."""
        self._thread = threading.Thread(target=self._run, name="periodic-task", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread, waiting briefly for a running iteration to finish."""
        self._stop.set()
        if self._thread:
            self._thread.join(self.leave)

    def _run(self) -> None:
        while not self.clock.wait(self._stop, self.every):
            try:
                self.work.run_once()
            except Exception:  # one failed round must not stop the next
                logging.getLogger(__name__).exception("periodic task failed; retrying in %g s", self.every)


def on_stop_signals(handle: Callable[[], None]) -> Mapping[int, Any]:
    """Call ``handle`` on Ctrl-C and SIGTERM. Return the previous handlers by signal.

    ``handle`` runs in a thread to avoid a deadlock: the signal may interrupt the main thread while it holds a lock that
    ``handle`` needs, such as the one inside a ``threading.Event``.
    """

    def handler(*_: object) -> None:
        wait([in_background(handle)], 0.1)  # unless blocked on that lock, it ends before the main thread resumes

    return {number: signal.signal(number, handler) for number in (signal.SIGTERM, signal.SIGINT)}


@contextmanager
def stop_on_signals(stop: threading.Event | None = None, *, on_hangup: bool = False) -> Iterator[threading.Event]:
    """Within the block, make Ctrl-C and SIGTERM set ``stop`` (by default a new event) instead of ending the process.

    With ``on_hangup``, so does closing the terminal, unless that signal is ignored, as under nohup.
    """
    stop = stop or threading.Event()
    previous = dict(on_stop_signals(stop.set))
    if on_hangup and signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN:
        previous[signal.SIGHUP] = signal.signal(signal.SIGHUP, signal.getsignal(signal.SIGTERM))
    try:
        yield stop
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)
