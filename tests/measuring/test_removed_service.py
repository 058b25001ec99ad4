"""While a fault has taken a whole service away, a route's outage is the answer, and not a failure."""

import pytest

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.measuring.owner_limits import OwnerLimits
from simian_army.measuring.route_rules import RouteLimits, judge_route
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import SentRequest

TIMES = {"intent": 99, "effect": 100, "revert": 130, "ended": 131, "recovered": 170, "recovery_limit": 200}
OUTAGE = FaultTimeline(PassCriteria(removes_service=True), id="payment", **TIMES)


def judge(failing, limits):
    requests = [SentRequest(at, 1.0, has_failed=at in failing) for at in range(100, 500)]
    return judge_route(requests, limits, [OUTAGE], now=500)


@pytest.mark.parametrize(
    "limits",
    [
        RouteLimits("caller"),
        RouteLimits("caller", owner=OwnerLimits(tolerance=5)),
        RouteLimits("caller", owner=OwnerLimits(tolerance=300)),
        RouteLimits("configured", is_journey=True),
    ],
)
def test_outage_is_the_answer_whatever_the_tolerance(limits):
    verdict = judge(range(101, 180), limits)
    assert verdict.finding.state == "held"
    assert verdict.needs == {"payment"}
    assert verdict.failing_seconds > 0


def test_isolated_errors_are_no_answer():
    assert judge([105, 120], RouteLimits("caller")).needs == set()


def test_configured_probe_is_not_excused():
    assert judge(range(101, 110), RouteLimits("configured")).finding.state == "broken"


@pytest.mark.parametrize(
    ("failing", "state"),
    [(range(160, 175), "held"), ([*range(101, 130), *range(220, 240)], "broken"), (range(101, 500), "broken")],
    ids=["until the pods are ready", "after it worked again", "for good"],
)
def test_failures_are_excused_until_the_route_works_again(failing, state):
    assert judge(failing, RouteLimits("caller")).finding.state == state
