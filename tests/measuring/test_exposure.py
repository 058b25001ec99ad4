"""A caller is exposed only if about as many of its requests were slow as the fault's toxicity implies."""

import pytest

from simian_army.core.model.entities import Fault
from simian_army.core.model.proxy_faults import Errors
from simian_army.core.util.values import replace
from simian_army.faults.pass_criteria import toxic_latency
from simian_army.measuring.exposure import combine_routes, judge_exposure
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import SentRequest

FAST = 5.0
SLOW = 305.0
FAILED = None


def exposure(during, before=(FAST,) * 20, after=(), lead_in=0.0, **params):
    """Judge response times in milliseconds, ten to a second."""
    criteria = toxic_latency(Fault("service-latency", None, {"latency": 300} | params), "")
    fault = FaultTimeline(
        replace(criteria, lead_in=lead_in), effect=len(before) / 10, revert=(len(before) + len(during)) / 10
    )
    times = [*before, *during, *after]
    requests = [SentRequest(number / 10, took, has_failed=took is FAILED) for number, took in enumerate(times)]
    return judge_exposure("shop/Deployment/web", requests, fault)


@pytest.mark.parametrize(
    ("during", "params", "is_exposed"),
    [
        pytest.param([SLOW] * 95 + [FAST] * 5, {}, True, id="all slow"),
        pytest.param([FAST] * 100, {}, False, id="pooled"),
        pytest.param([SLOW] * 62 + [FAST] * 158, {}, False, id="pool that grew"),
        pytest.param([FAILED] + [FAST] * 99, {}, False, id="one stray error"),
        pytest.param([FAILED] * 100, {}, True, id="all failed"),
        pytest.param([SLOW, FAST] * 50, {"toxicity": 0.5}, True, id="half, as requested"),
        pytest.param([FAST + 140] * 100, {}, False, id="less than half the delay"),
        pytest.param([FAST + 160] * 100, {}, True, id="more than half the delay"),
        pytest.param([FAST + 160] * 100, {"stream": "both"}, False, id="both directions double the delay"),
        pytest.param([SLOW] + [FAST] * 9, {"toxicity": 0.1}, False, id="one slow request"),
        pytest.param([SLOW] * 100, {"latency": 0, "bandwidth": 10}, False, id="no delay to compare with"),
    ],
)
def test_exposure_follows_the_share_of_slow_requests(during, params, is_exposed):
    assert exposure(during, **params).exposed is is_exposed


def test_requests_that_were_often_slow_anyway_show_nothing():
    uneven = [FAST] * 8 + [SLOW] * 2
    assert not exposure(uneven * 10, before=uneven * 2, toxicity=0.2).exposed


def test_dns_caches_get_time_to_expire():
    late = [FAST] * 300 + [SLOW] * 400
    assert not exposure(late).exposed
    assert exposure(late, lead_in=60).exposed


def test_medians_and_errors_are_by_phase():
    caller = exposure([SLOW] * 50 + [FAILED] * 2, before=[FAST] * 20 + [FAILED], after=[FAST] * 90 + [FAILED] * 8)
    assert (caller.before_ms, caller.during_ms, caller.errors) == (FAST, SLOW, Errors(before=1, during=2, after=8))


def test_one_slow_route_exposes_the_caller():
    caller = combine_routes([exposure([FAST] * 50, after=[FAILED]), exposure([SLOW] * 50)])
    assert (caller.exposed, caller.during_ms, caller.requests, caller.errors) == (True, SLOW, 100, Errors(after=1))
