"""A few requests stay open after their timeout, only to be timed."""

import threading

from simian_army.core.util.clock import SystemClock, wait_until
from simian_army.measuring.request_stream import Response
from simian_army.measuring.slow_requests import MOST_OPEN, SlowRequestTimer
from tests.engine.fakes import FakeClock

OK = Response(fine=True, took=2400.0)
KEPT_OPEN = Response(fine=False, detail="kept open", error="timed out")
ABANDONED = Response(fine=False, detail="abandoned", error="timed out")


def test_only_a_few_requests_outlast_their_timeout():
    released = threading.Event()
    timer = SlowRequestTimer(lambda: ABANDONED, lambda: released.wait() and OK, 0, KEPT_OPEN, FakeClock())

    assert [timer.send() for _ in range(MOST_OPEN + 1)] == [*[KEPT_OPEN] * MOST_OPEN, ABANDONED]

    released.set()
    assert wait_until(SystemClock(), lambda: len(timer.late) == MOST_OPEN, 60, every=0.01)
    assert {request.took for request in timer.late} == {2400}


def test_response_within_the_timeout_counts_as_usual():
    timer = SlowRequestTimer(lambda: ABANDONED, lambda: OK, 60, KEPT_OPEN, FakeClock())
    assert (timer.send(), timer.late) == (OK, [])
