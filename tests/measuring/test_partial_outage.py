"""The rule for a caller during a blackhole that lasts from second 100 to 145, with an allowance of 10 s."""

import pytest

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.util.values import replace
from simian_army.measuring.partial_outage import HANG, find_gap
from simian_army.measuring.route_rules import RouteLimits, judge_route
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import SentRequest

FAULT = FaultTimeline(PassCriteria(allowance=10, stays_in_service=True), effect=100, observed=100, revert=145)


def has_outage(requests):
    return judge_route(requests, RouteLimits("caller", HANG), [FAULT], now=150).finding.state == "broken"


@pytest.mark.parametrize(("of_twenty", "is_outage"), [(7, False), (11, False), (14, True)])
def test_caller_may_lose_the_dead_pods_share(of_twenty, is_outage):
    requests = [SentRequest(100 + number / 10, 5, has_failed=number % 20 < of_twenty) for number in range(450)]
    assert has_outage(requests) is is_outage


@pytest.mark.parametrize(("of_twenty", "is_outage"), [(16, False), (20, True)])
def test_each_step_of_a_visit_may_meet_the_dead_pod(of_twenty, is_outage):
    visits = [SentRequest(100 + number / 10, 5, has_failed=number % 20 < of_twenty) for number in range(450)]
    verdict = judge_route(visits, RouteLimits("caller", HANG, steps=2), [FAULT], now=150)
    assert (verdict.finding.state == "broken") is is_outage


@pytest.mark.parametrize(("sent", "is_outage"), [(109, False), (111, True), (146, False)])
def test_hung_request_counts_between_the_allowance_and_the_revert(sent, is_outage):
    assert has_outage([SentRequest(sent, None, has_failed=True, seconds=HANG)]) is is_outage


def test_request_after_the_revert_does_not_make_brief_errors_an_outage():
    errors = [SentRequest(110 + number / 10, 5, has_failed=True) for number in range(50)]
    assert not has_outage([*errors, SentRequest(146, 5, has_failed=False)])
    assert has_outage([*errors, SentRequest(144, 5, has_failed=False)])


def test_late_effect_leaves_no_time_to_judge():
    assert not find_gap([], FAULT, timeout=0)
    assert find_gap([], replace(FAULT, observed=130), timeout=0)


@pytest.mark.parametrize(("failed", "is_doubtful"), [(9, False), (16, True)])
def test_majority_of_a_few_requests_rules_out_a_pass(failed, is_doubtful):
    requests = [SentRequest(110 + 2 * number, 5, has_failed=number < failed) for number in range(16)]
    assert not has_outage(requests)
    assert bool(find_gap(requests, FAULT, timeout=0)) is is_doubtful
