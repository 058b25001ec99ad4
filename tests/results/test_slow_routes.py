"""A route that is still slow after a revert is measured until its clients' caches must have expired."""

import pytest

from simian_army.core.events.event import EventFactory
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.measuring.request_stream import RequestSource, RequestStream, Response
from simian_army.measuring.sampling import SteadyStateRecord
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.measurements import Answer, Sample
from simian_army.results.base.sent_requests import SentRequest
from tests.engine.fakes import FakeClock


@pytest.mark.parametrize(
    ("after_ms", "seconds_since_revert", "is_followed"), [(320, 30, True), (20, 30, False), (320, 160, False)]
)
def test_slow_route_is_followed_until_caches_expire(after_ms, seconds_since_revert, is_followed):
    clock = FakeClock()
    removed = clock.now().timestamp() - seconds_since_revert
    times = [20] * 10 + [320] * 60 + [after_ms] * 30
    source = RequestSource(Answer("page", Sample(0, None, None)), lambda: Response(True, took=after_ms), timeout=2)
    stream = RequestStream(source, clock, spawn=lambda work: work())
    stream.history = [SentRequest(removed - 70 + second, took, False) for second, took in enumerate(times)]
    record = SteadyStateRecord(None, EventFactory(clock, "ann"), lambda _targets: (), streams={"page": stream})
    record.add_fault(FaultTimeline(PassCriteria(lead_in=120), effect=removed - 60, revert=removed))

    record.follow_slow_routes()

    assert stream.is_busy is is_followed
