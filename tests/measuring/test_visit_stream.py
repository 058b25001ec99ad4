"""Visits start at a constant rate, because each may place a real order."""

import threading
from itertools import pairwise

import pytest

from simian_army.core.util.clock import SystemClock
from simian_army.measuring.baseline import is_healthy, measure_baselines
from simian_army.measuring.request_stream import Response
from simian_army.measuring.visit_stream import VisitSource, VisitStream
from simian_army.results.base.measurements import Answer, Sample
from tools.cluster.waiting import BUSY, until

RATE = 50


def open_stream(send, find_halt=str):
    template = Answer("journey order", Sample(0.0, None, None), "")
    source = VisitSource(template, send, BUSY, RATE, journey="order", step_timeouts=(BUSY,), find_halt=find_halt)
    return VisitStream(source, SystemClock())


@pytest.mark.slow
def test_visits_neither_wait_for_hung_ones_nor_exceed_the_rate():
    released = threading.Event()
    stream = open_stream(lambda: Response(released.wait(BUSY), took=1.0))

    def sample_and_speed_up():
        stream.send_if_idle()
        stream.speed_up(0.03)
        stream.collect()
        return len(stream._unread) >= 15

    until("15 open visits", sample_and_speed_up, BUSY, 0.001)
    starts = [visit.sent for visit in stream._unread]
    stream.close()
    released.set()
    assert min(later - earlier for earlier, later in pairwise(starts)) >= 1 / RATE


def test_a_halt_ends_the_visits_and_leaves_a_gap():
    visits = []

    def visit():
        visits.append(1)
        return Response(fine=True, took=1.0)

    halts = iter(["", "", "halted"])
    stream = open_stream(visit, lambda: next(halts))
    measure_baselines([stream], BUSY)
    stream.speed_up(BUSY)
    assert len(visits) == 2
    assert not is_healthy(stream)
