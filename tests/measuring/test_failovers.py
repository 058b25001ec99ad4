"""A database's callers may fail while it has no writer, but not afterwards."""

import pytest

from simian_army.faults.aws.db_failover.fault import DbFailover
from simian_army.measuring.owner_limits import OwnerLimits
from simian_army.measuring.route_rules import RouteLimits, judge_route
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import SentRequest

START = 1000
COMPLETE = START + 90
END = COMPLETE + 40
TOLERANT = OwnerLimits(tolerance=10, may_relax=True)


@pytest.mark.parametrize(
    ("limits", "fails_until", "state"),
    [
        (RouteLimits("caller"), COMPLETE, "held"),
        (RouteLimits("caller"), COMPLETE + 5, "broken"),
        (RouteLimits("caller", owner=TOLERANT), COMPLETE + 5, "held"),
        (RouteLimits("caller", owner=TOLERANT), COMPLETE + 20, "broken"),
        (RouteLimits("configured"), START + 10, "broken"),
    ],
)
def test_only_callers_are_excused_and_only_until_the_failover_is_complete(limits, fails_until, state):
    criteria = DbFailover(port=None).pass_criteria(None)
    timeline = FaultTimeline(criteria, "injection", id="orders", intent=START, recovery_limit=60)
    timeline = timeline.reach("injected", START).reach("ended", COMPLETE)
    times = [tenths / 10 for tenths in range(START * 10, END * 10)]
    requests = [SentRequest(at, 1, has_failed=at < fails_until) for at in times]
    verdict = judge_route(requests, limits, [timeline], END)
    assert (verdict.finding.state, bool(verdict.excused_by)) == (state, limits.role == "caller")
