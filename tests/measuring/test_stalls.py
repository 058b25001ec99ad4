"""A stalled process neither blames a service for its own delay, nor counts the stall as time that it measured."""

from types import SimpleNamespace

import pytest

from simian_army.core.events.event import EventFactory
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.measuring.owner_limits import NO_LIMITS, OwnerLimits
from simian_army.measuring.request_stream import RequestSource, RequestStream, Response
from simian_army.measuring.sampling import SteadyStateRecord
from simian_army.measuring.stalls import HEARTBEAT, StallTimer
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.measurements import Answer, Sample
from simian_army.safety.probes.web_page import WebPageProbe
from tests.engine.fakes import FakeClock

OK = Response(fine=True, took=2.0)
SLOW = Response(fine=True, took=3000.0)
TIMED_OUT = Response(fine=False, detail="timed out", error="timed out")
ERROR = Response.of_error_status(502, "502", took=3000.0)
WRONG_BODY = Response(fine=False, detail="no such text", took=3000.0)
TOO_SLOW = Response(fine=False, detail="947 ms; the limit is 500 ms", took=947.0, missed_limit=500)


class Route:
    """After its baseline, each request takes the next step: (seconds stalled, seconds running, response)."""

    def __init__(self, *steps, rate=0, limits=NO_LIMITS):
        self.clock = FakeClock()
        self.stalled = 0.0
        self.steps = []
        template = Answer("page", Sample(0, None, None))
        source = RequestSource(template, self.send, 2, rate, limits=limits, read_stalls=lambda: self.stalled)
        self.stream = RequestStream(source, self.clock, spawn=lambda work: work())
        self.stream.start_baseline(2)
        self.stream.finish_baseline()
        self.steps = list(steps)

    def stall(self, seconds):
        self.stalled += seconds
        self.clock.advance(seconds)

    def send(self):
        stalled, running, response = self.steps.pop(0) if self.steps else (0, 0, OK)
        self.stall(stalled)
        self.clock.advance(running)
        return response

    def evidence(self):
        record = SteadyStateRecord(None, EventFactory(self.clock, "ann"), lambda _: (), streams={"page": self.stream})
        record.add_fault(FaultTimeline(PassCriteria()))
        record.add_sample("after")
        return record.evidence(record.conclude(), "")[0]


@pytest.mark.parametrize(
    ("steps", "state"),
    [
        pytest.param([(3, 0, TIMED_OUT)], "held", id="only the stall"),
        pytest.param([(3, 0, TIMED_OUT), (0, 2, TIMED_OUT)], "broken", id="the service hangs too"),
        pytest.param([(3, 0, TIMED_OUT), (3, 0, TIMED_OUT)], "inconclusive", id="stalled again"),
        pytest.param([(0.5, 1.5, TIMED_OUT)], "broken", id="a short stall"),
        pytest.param([(3, 0, ERROR)], "broken", id="an error status"),
        pytest.param([(3, 0, WRONG_BODY)], "broken", id="a wrong body"),
        pytest.param([(0.45, 0.497, TOO_SLOW)], "held", id="a probe's limit is met without the stall"),
        pytest.param([(0.4, 0.547, TOO_SLOW)], "broken", id="a probe's limit is missed anyway"),
    ],
)
def test_request_that_timed_out_during_a_stall_is_repeated_once(steps, state):
    assert Route(*steps).evidence().state == state


@pytest.mark.parametrize(("step", "state"), [((3, 0, SLOW), "held"), ((0, 3, SLOW), "broken")])
def test_stall_does_not_count_against_an_annotated_timeout(step, state):
    assert Route(step, limits=OwnerLimits(timeout=1)).evidence().state == state


def test_short_stall_explains_a_timeout_of_a_slow_route():
    route = Route((0, 1.8, Response(fine=True, took=1800.0)), (0.5, 1.5, TIMED_OUT))
    route.stream.history.clear()
    route.evidence()
    assert route.evidence().state == "held"


def test_error_that_was_read_late_is_not_a_hang():
    route = Route((3, 0.1, ERROR))
    route.evidence()
    assert route.stream.history[-1].seconds == pytest.approx(0.1)


@pytest.mark.parametrize(
    ("stalls", "fine", "doubt"), [([0], False, False), ([0.5, 0], False, False), ([0.5, 0.5], False, True)]
)
def test_polled_probe_is_unknown_if_stalls_explain_its_slow_responses(stalls, fine, doubt):
    route = Route(*((stalled, 0.947 - stalled, None) for stalled in stalls))
    server = SimpleNamespace(clock=route.clock, host="shop", key=(), timeout=2)
    server.get = lambda _path: route.send() or SimpleNamespace(status=200)
    result = WebPageProbe(server, within=500, read_stalls=lambda: route.stalled).check_for(None).ask()
    assert (result.fine, result.doubt) == (fine, doubt)


def test_open_request_is_not_abandoned_because_of_a_stall():
    route = Route(rate=10)
    threads = []
    route.stream.spawn = threads.append
    route.stream.speed_up(0.1)
    threads.pop()()
    route.stall(5)
    assert route.stream.collect() == []
    route.clock.advance(5)
    assert [request.has_failed for request in route.stream.collect()] == [True]


def test_stall_does_not_use_up_the_high_rate():
    route = Route((3, 0, OK), rate=10)
    route.stream.speed_up(2)
    assert route.evidence().requests >= 20


@pytest.mark.parametrize(
    ("seconds", "state", "is_mentioned"), [(1, "held", False), (9, "held", True), (10, "inconclusive", True)]
)
def test_stall_is_mentioned_and_a_long_one_prevents_a_pass(seconds, state, is_mentioned):
    route = Route()
    route.stall(seconds)
    evidence = route.evidence()
    assert (evidence.state, bool(evidence.caveat)) == (state, is_mentioned)


def test_timer_counts_only_the_gaps_in_its_heartbeat():
    clock = FakeClock()
    heartbeats = []
    timer = StallTimer(clock, heartbeats.append)
    assert timer.read() == 0
    clock.advance(HEARTBEAT + 3)
    assert timer.read() == pytest.approx(3)

    heartbeats.pop()()  # until the timer is idle
    clock.advance(3600)
    assert (timer.read(), len(heartbeats)) == (pytest.approx(3, abs=0.1), 1)


def test_reading_the_timer_hides_no_stall():
    clock = FakeClock()
    timer = StallTimer(clock, lambda _heartbeat: None)
    for _ in range(100):
        timer.read()
        clock.advance(0.01)
    assert timer.read() == pytest.approx(1 - HEARTBEAT)
