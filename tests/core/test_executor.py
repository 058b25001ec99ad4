"""Exceptions in background work are either logged or raised to a caller that waits."""

import threading

import pytest

from simian_army.core.util.threads import Executor


def fail() -> None:
    raise KeyError("pod")


def logged_errors(caplog) -> list[type]:
    return [record.exc_info[0] for record in caplog.records if record.exc_info]


@pytest.mark.usefixtures("pool_errors")
def test_exception_in_a_pool_is_logged(caplog):
    executor = Executor()
    executor.open({"reverts": 1})
    next_task_ran = threading.Event()

    executor.submit("reverts", fail)
    executor.submit("reverts", next_task_ran.set)

    assert next_task_ran.wait(30)
    executor.close()
    assert logged_errors(caplog) == [KeyError]


@pytest.mark.usefixtures("pool_errors")
def test_exception_in_a_separate_thread_is_logged(caplog):
    Executor().start(fail).result(30)

    assert logged_errors(caplog) == [KeyError]


def test_exception_in_a_call_is_raised_and_not_logged(caplog):
    with pytest.raises(KeyError):
        Executor().call(fail, 30)

    assert logged_errors(caplog) == []
