"""A pytest plug-in that makes each test answer for its background work.

A test fails if a thread that it started outlives its fixtures, or if work in a pool raised an error.
Such a thread would otherwise act during a later test, and such an error would only be logged.
"""

import logging
import sys
import threading
import traceback
from collections import Counter
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager, nullcontext
from itertools import islice
from typing import Any
from unittest import TestCase
from weakref import WeakKeyDictionary

import pytest

from simian_army.core.util.threads import BACKGROUND_ERROR, Executor
from tools.cluster.waiting import BUSY

LASTING = {"apprise.apprise", "simian_army.measuring.stalls"}
"""Modules whose threads serve the whole process, although the first test that needs one starts it."""

_test_threads: WeakKeyDictionary[threading.Thread, list[threading.Thread]] = WeakKeyDictionary()
"""For each thread that works for a test, the list of all threads that the test has started, directly or not."""

_unfinished = Counter[Executor]()
_work_changed = threading.Condition()
_pool_errors: list[Exception] = []

_start = threading.Thread.start
_submit = Executor.submit


@contextmanager
def idle(executor: Executor) -> Iterator[None]:
    """Wait until the executor's pools have no work, and accept none from other threads within the block."""
    with _work_changed:
        assert _work_changed.wait_for(lambda: executor not in _unfinished, BUSY), "the executor stayed busy"
        yield


@contextmanager
def shared_threads() -> Iterator[None]:
    """Do not hold the current test responsible for the threads that the block starts, which later tests share."""
    started = _test_threads.pop(threading.current_thread(), None)
    try:
        yield
    finally:
        if started is not None:
            _test_threads[threading.current_thread()] = started


@pytest.fixture
def pool_errors() -> Iterator[list[Exception]]:
    """The errors that pools have raised, for a test that expects some."""
    yield _pool_errors
    _pool_errors.clear()


def pytest_configure(config: pytest.Config) -> None:
    patch = pytest.MonkeyPatch()
    patch.setattr(threading.Thread, "start", _start_for_test)
    patch.setattr(Executor, "submit", _submit_and_count)
    config.add_cleanup(patch.undo)
    logging.getLogger(Executor.__module__).addFilter(_note_pool_error)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup() -> None:
    _test_threads.setdefault(threading.current_thread(), [])


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[Any]) -> Generator[None, object, object]:
    with nullcontext() if fixturedef.scope == "function" else shared_threads():
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None]:
    """Wait for the test's threads to end, and fail if one does not, or if a pool raised an error."""
    try:
        yield
    finally:
        is_shared = nextitem is not None and _shares_servers(item, nextitem)
        leaked = None if is_shared else _first_leaked(_test_threads.pop(threading.current_thread(), []))
        errors = _pool_errors.copy()
        _pool_errors.clear()
    if errors:
        raise ExceptionGroup("work in a pool raised an error", errors)
    if leaked:
        stack = "".join(traceback.format_stack(sys._current_frames().get(leaked.ident)))
        pytest.fail(f"the test left the thread {leaked.name!r} running:\n{stack}", pytrace=False)


def _shares_servers(item: pytest.Item, nextitem: pytest.Item) -> bool:
    """Return whether two tests belong to one conformance suite, which stops its servers after its last test."""
    return item.parent is nextitem.parent and isinstance(getattr(item, "instance", None), TestCase)


def _first_leaked(threads: list[threading.Thread]) -> threading.Thread | None:
    for thread in threads:  # the list grows if one of them starts another
        thread.join(BUSY)
        if thread.is_alive():
            return thread
    return None


def _note_pool_error(record: logging.LogRecord) -> bool:
    if record.msg == BACKGROUND_ERROR:
        _pool_errors.append(record.exc_info[1])
    return True


def _start_for_test(thread: threading.Thread) -> None:
    started = _test_threads.get(threading.current_thread())
    callers = islice(traceback.walk_stack(None), 10)
    if started is None or any(frame.f_globals.get("__name__") in LASTING for frame, _ in callers):
        _start(thread)
        return
    _test_threads[thread] = started
    _start(thread)
    started.append(thread)


def _submit_and_count(executor: Executor, pool: str, work: Callable[[], None]) -> None:
    def counted() -> None:
        try:
            work()
        finally:
            with _work_changed:
                _unfinished.subtract([executor])
                if not _unfinished[executor]:
                    del _unfinished[executor]
                _work_changed.notify_all()

    if not executor._pools:  # the work runs in the caller's thread
        _submit(executor, pool, work)
        return
    with _work_changed:
        _unfinished[executor] += 1
    _submit(executor, pool, counted)
