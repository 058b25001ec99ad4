"""The request rate, and the rule for when failed requests violate a steady state, on a simulated clock."""

import threading
from random import Random

import pytest

from simian_army.core.events.event import EventFactory
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.util.threads import start_thread
from simian_army.measuring.request_stream import RequestSource, RequestStream, Response
from simian_army.measuring.sampling import AFTER, EVERY, SteadyStateRecord
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.measurements import Answer, Sample
from simian_army.results.base.sent_requests import Percentiles, RequestTotals, evidence_text, percentiles
from tests.engine.fakes import FakeClock

OK = Response(fine=True, took=2.0)
ERROR = Response(fine=False, detail="502", took=1.0)
THROTTLED = Response(fine=False, detail="429", is_throttled=True)


class Page:
    """A stream to a page whose response is ``respond(seconds since the injection)``. Nothing runs in a thread."""

    def __init__(self, respond, rate=10):
        self.clock = FakeClock()
        self.sent = []
        injected = self.clock.monotonic()

        def send():
            self.sent.append(round(self.clock.monotonic() - injected, 3))
            return respond(self.sent[-1])

        source = RequestSource(Answer("page", Sample(0, None, None)), send, timeout=2, rate=rate)
        self.stream = RequestStream(source, self.clock, spawn=lambda work: work())
        self.record = SteadyStateRecord(
            None, EventFactory(self.clock, "ann"), lambda _: (), streams={"page": self.stream}
        )
        self.record.add_fault(FaultTimeline(PassCriteria()))

    def breaks(self, slow_samples=0):
        """Run the high rate to its end, then the low rate. Return whether the steady state was violated."""
        self.stream.speed_up(AFTER)
        self.record.add_sample("during")
        for _ in range(slow_samples):
            self.clock.advance(EVERY)
            self.record.add_sample("during")
        return self.record.conclude().result == "broken"


def failing_at(*moments):
    return Page(lambda at: ERROR if at in moments else OK)


def test_sparse_errors_that_may_be_usual_neither_pass_nor_fail():
    page = failing_at(1, 3, 5, 7, 9, 11, 13)
    assert not page.breaks()
    assert page.record.conclude().result == "inconclusive"


def test_the_high_rate_lasts_30_seconds():
    page = failing_at()
    assert not page.breaks(slow_samples=3)
    assert page.sent == [*(number / 10 for number in range(300)), 32, 34, 36]


@pytest.mark.slow
def test_a_one_second_outage_is_caught_in_20_of_20_runs():
    starts = [Random(seed).uniform(0, AFTER - 1) for seed in range(20)]
    assert all(Page(lambda at, start=start: ERROR if start < at < start + 1 else OK).breaks() for start in starts)


@pytest.mark.slow
def test_one_random_failure_in_1000_breaks_no_short_run():
    random = Random(0)
    # a minute: 30 s at the high rate, and 30 s at the low rate
    pages = [Page(lambda _: ERROR if random.random() < 0.001 else OK) for _ in range(100)]
    assert sum(page.breaks(slow_samples=15) for page in pages) == 0
    assert sum(page.stream.totals().failed > 0 for page in pages) > len(pages) / 10  # about 27 % are expected


@pytest.mark.parametrize(
    ("moments", "breaks"),
    [
        ((1,), False),
        ((1, 1.1), False),
        ((1, 1.1, 1.2), True),
        ((1, 2, 2.9), False),
        ((1, 1.3, 1.6, 1.8), True),
        ((1, 1.3, 1.6, 1.9), False),
        ((1, 1.5, 2, 2.5, 2.9), True),
        ((1, 1.5, 2, 2.5, 3), False),
        ((1, 3, 5, 7, 9, 11, 13.1), False),
    ],
)
def test_failures_are_an_outage_if_steady_errors_cannot_explain_them(moments, breaks):
    page = failing_at(*moments)
    assert page.breaks() == breaks
    assert page.stream.totals().failed == len(moments)


@pytest.mark.parametrize(("seconds", "rate", "breaks"), [(0.05, 10, False), (1, 10, True), (0.05, 0, True)])
def test_failure_at_the_low_rate_is_followed_up_if_the_rate_allows_it(seconds, rate, breaks):
    page = Page(lambda at: ERROR if at < seconds else OK, rate)
    page.record.add_sample("during")
    page.clock.advance(EVERY)
    page.record.add_sample("during")
    assert (page.record.conclude().result == "broken") == breaks


def test_failures_count_across_samples():
    page = failing_at(0.8, 0.9, 1)
    found = []
    for _ in range(2):
        page.stream.speed_up(1)
        found.append(not page.record.add_sample("during"))
    assert found == [True, False]


def test_a_429_restores_the_low_rate_and_does_not_count():
    page = Page(lambda at: THROTTLED if 1 <= at < 6 else OK)
    assert not page.breaks(slow_samples=3)
    page.stream.speed_up(AFTER)
    assert page.sent[10:] == [1, 3.1, 5.1, 7.1]
    assert (page.stream.totals().failed, page.stream.totals().sent) == (0, 11)


def rate_limited_page(*failures):
    """Return a page that responds with 429 once, and then gets a request every two seconds."""
    return Page(lambda at: THROTTLED if at == 1 else ERROR if round(at) in failures else OK)


def test_one_error_under_a_rate_limit_neither_passes_nor_fails():
    page = rate_limited_page(5)
    assert not page.breaks(slow_samples=6)
    assert page.record.conclude().result == "inconclusive"


def test_two_errors_in_a_row_under_a_rate_limit_fail():
    assert rate_limited_page(5, 7).breaks(slow_samples=6)


def test_an_outage_that_ends_in_429s_is_not_called_still_failing():
    page = Page(lambda at: OK if at < 1 else ERROR if at < 3 else THROTTLED)
    assert page.breaks(slow_samples=6)
    assert not page.record.probes["page"].is_still_failing


def test_rate_0_keeps_the_low_rate():
    page = Page(lambda _: OK, rate=0)
    page.breaks(slow_samples=2)
    assert page.sent == [0, 2, 4]


def test_hanging_requests_fail_and_do_not_delay_the_schedule():
    released = threading.Event()
    source = RequestSource(Answer("page", Sample(0, None, None)), lambda: released.wait() and OK, timeout=2)
    clock = FakeClock()
    stream = RequestStream(source, clock, spawn=start_thread)
    stream.start_baseline(2)
    stream.finish_baseline()
    released.set()
    assert [request.has_failed for request in stream.history] == [True] * 20


def test_totals_compare_response_times_with_the_baseline():
    page = Page(lambda at: ERROR if at in (3, 9) else Response(fine=True, took=2.0 if at < 2 else 50.0))
    page.stream.start_baseline(2)
    page.stream.finish_baseline()
    page.breaks()
    assert str(page.stream.totals()) == (
        f"2 of 300 requests failed between {page.clock.now():%H:%M}:03 and {page.clock.now():%H:%M}:09 UTC; "
        "p50 50 ms, p99 50 ms (baseline: 2 ms, 2 ms)"
    )
    assert percentiles([*range(1, 201), None]) == Percentiles(100, 198)


def test_evidence_names_what_was_sent():
    requests = RequestTotals("a", 412, 0)
    connections = RequestTotals("b", 300, 0, "connections")
    assert evidence_text([requests]) == "none of 412 requests failed"
    assert evidence_text([requests, connections]) == "none of 412 requests and none of 300 connections failed"
    assert evidence_text([RequestTotals("a", 412, 0, tolerated=True)]) == "no requests were measured"


def test_baseline_is_complete_even_if_its_thread_starts_late():
    page = Page(lambda _at: Response(fine=True, took=2.0))
    threads = []
    stream = RequestStream(page.stream.source, page.clock, spawn=threads.append)
    stream.start_baseline(2)
    page.clock.wait(threading.Event(), 5)
    for work in threads:  # the list grows with each request
        work()
    stream.finish_baseline()
    assert len(stream.history) == 20
