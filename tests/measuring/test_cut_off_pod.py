"""The requests to a pod that is cut off from a dependency from second 100 to 160."""

import pytest

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.outbound_ports import DNS
from simian_army.measuring.owner_limits import OwnerLimits
from simian_army.measuring.route_rules import RouteLimits, judge_route
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import SentRequest

REDIS = 6379
POSTGRES = 5432


@pytest.mark.parametrize(
    ("port", "timeout", "seconds", "state"),
    [(REDIS, None, 10, "held"), (REDIS, 1, 0.5, "held"), (REDIS, 1, 1.5, "broken"), (DNS, 1, 10, "held")],
)
def test_wait_fails_only_beyond_the_owners_timeout(port, timeout, seconds, state):
    fault = FaultTimeline(PassCriteria(cut_port=port), "injectors", intent=99, effect=100, revert=160, ended=161)
    failures = [SentRequest(at, None, has_failed=True, seconds=seconds) for at in range(100, 160)]
    successes = [SentRequest(at, 1.0, has_failed=False) for at in range(160, 200)]
    limits = RouteLimits("cut-off pod", timeout=10, owner=OwnerLimits(timeout))
    assert judge_route([*failures, *successes], limits, [fault], now=200).finding.state == state


@pytest.mark.parametrize(
    ("port", "failing", "state"),
    [
        (POSTGRES, range(120, 130), "broken"),
        (POSTGRES, range(170, 180), "inconclusive"),
        (POSTGRES, range(170, 400), "broken"),
        (REDIS, range(120, 130), "inconclusive"),
        (REDIS, range(120, 400), "broken"),
        (REDIS, range(120, 121), "held"),
    ],
)
def test_sibling_fails_the_run_only_for_a_lock_or_a_lasting_outage(port, failing, state):
    times = {"intent": 99, "effect": 100, "revert": 160, "ended": 161, "recovery_limit": 200}
    fault = FaultTimeline(PassCriteria(cut_port=port), "injectors", **times)
    requests = [SentRequest(at, 1.0, has_failed=at in failing) for at in range(100, 400)]
    assert judge_route(requests, RouteLimits("sibling"), [fault], now=400).finding.state == state
