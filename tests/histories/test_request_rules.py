"""Each rule for test requests is needed: without it, the generated histories miss a criterion."""

import math

import pytest

from simian_army.core.evidence.fault_evidence import ProbeEvidence
from simian_army.core.util.values import replace
from simian_army.measuring import baseline, outages, partial_outage, route_rules, stalls
from simian_army.measuring.request_stream import Response
from simian_army.measuring.run_measurements import RunMeasurements
from simian_army.measuring.sampling import SteadyStateRecord
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import SentRequest
from simian_army.results.verdict import rules as verdict
from tests.histories import expected_errors, obscured, requests
from tests.histories.disabled_rules import assert_needed, disturbed_by, harmed, harmless, returning
from tests.histories.expected_errors import with_expected_errors

Route = route_rules._Route


def without(rule):
    return route_rules, "RULES", [other for other in route_rules.RULES if other is not rule]


def ignoring(**settings):
    """Judge every route with these settings instead of its own."""
    build = Route.of
    return Route, "of", lambda sent, limits, *rest: build(sent, replace(limits, **settings), *rest)


def noisy(history):
    return harmless(history) and history.steady_errors == 0.01 and history.tolerance is None


def failing_for(least, most):
    def matches(history):
        is_ongoing = history.disturbance == "ongoing outage" and not history.harm
        return is_ongoing and least < -history.outages[0].start < most

    return matches


def harmed_while_blind(history):
    harm = history.harm
    if not (harm and history.disturbance == "missed scrape"):
        return False
    return history.disturbed_at <= harm.start <= harm.end - 5 <= history.disturbed_at + requests.BLIND_SECONDS - 5


def during(fault, condition):
    return lambda history: history.fault == fault and condition(history)


CHANGES = {
    "outage": (without(route_rules.outage), harmed),
    "beyond_tolerance": (without(route_rules.beyond_tolerance), lambda h: harmed(h) and h.tolerance),
    "earlier_outage": (without(route_rules.earlier_outage), during("delay", failing_for(5, 30))),
    "not_sent": (without(route_rules.not_sent), harmed_while_blind),
    "outage in the baseline": ((baseline, "has_outage", returning(False)), failing_for(80, 600)),
    "last check": ((RunMeasurements, "find_outage", returning("")), during("delay", failing_for(5, 30))),
    "steady errors": ((outages, "DENSITIES", ((3, 21),)), noisy),
    "own rate": ((Route, "exceeds_usual_rate", returning(True)), lambda h: not h.harm and 0.03 < h.more_errors < 0.1),
    "server errors in the baseline": ((baseline, "has_only_server_errors", returning(False)), failing_for(80, 600)),
    "allowance": ((Route, "excuses", returning({})), during("crash", harmless)),
    "reconnections": ((Route, "reconnection_errors", returning(())), during("delay", harmless)),
    "outage after a delay": ((route_rules, "RECONNECTS_WITHIN", math.inf), during("delay", harmed)),
    "measuring until the end": ((route_rules, "FOLLOW_FOR", 0), lambda h: harmed(h) and h.tolerance == 60),
    "stop when healthy": ((SteadyStateRecord, "is_settled", returning(False)), harmless),
    "stop when failed": ((SteadyStateRecord, "must_stop", returning(False)), harmed),
    "failure at the end": ((route_rules, "ends_with_failure", outages.is_failing), during("delay", harmed)),
    "lost requests": ((Route, "has_lost_requests", returning(False)), lambda h: harmed(h) and h.tolerance),
    "release": ((verdict, "_releases_before", returning([])), disturbed_by("broken release")),
}
"""How to disable each rule, and the histories that it is for."""

CHANGES_WITH_EXPECTED_ERRORS = {
    "hang": (without(route_rules.hang), during("blackhole", lambda h: harmed(h) and h.harm.hang)),
    "majority": (without(route_rules.majority), during("blackhole", lambda h: harmed(h) and h.harm.share == 1)),
    "wait_for_dependency": (without(route_rules.wait_for_dependency), during("cut-off", harmed)),
    "beyond_recovery_limit": (without(route_rules.beyond_recovery_limit), during("cut-off", harmed)),
    "dead pod's share": ((Route, "_at_dead_pod", returning([])), during("blackhole", harmless)),
    "backoff": ((partial_outage, "backoff_end", lambda fault: fault.revert or math.inf), during("blackhole", harmless)),
    "cut-off pod": (ignoring(role="service"), during("cut-off", harmless)),
    "failover": ((FaultTimeline, "is_failing_over", returning(False)), during("failover", harmless)),
    "restarts": ((Route, "caused_failures", lambda route: route.failures), during("delay with restarts", harmless)),
    "recovers_within": (ignoring(recovers_by=-math.inf), lambda h: harmless(h) and h.recovers_within == 10),
}

CHANGES_WHILE_OBSCURED = {
    "only redirects": ((SentRequest, "is_redirect", False), "only redirects", harmed),
    "redirects": ((SentRequest, "is_redirect", False), "redirects", harmed),
    "rate limit": ((ProbeEvidence, "has_gap", False), "rate limit", harmed),
    "stalls": ((Response, "is_due_to_stall", returning(False)), "stalls", harmless),
    "short stalls": ((stalls, "JITTER", 0.3), "stalls", harmless),
}


@pytest.mark.slow
@pytest.mark.exhaustive
@pytest.mark.parametrize("rule", CHANGES)
def test_disabled_rule_breaks_a_criterion(rule):
    assert_needed(requests.run, *CHANGES[rule])


@pytest.mark.slow
@pytest.mark.exhaustive
@pytest.mark.parametrize("rule", CHANGES_WITH_EXPECTED_ERRORS)
def test_disabled_rule_for_expected_errors_breaks_a_criterion(rule):
    change, is_relevant = CHANGES_WITH_EXPECTED_ERRORS[rule]
    assert_needed(expected_errors.run, change, lambda history: is_relevant(with_expected_errors(history)))


@pytest.mark.slow
@pytest.mark.exhaustive
@pytest.mark.parametrize("rule", CHANGES_WHILE_OBSCURED)
def test_disabled_rule_for_obscured_routes_breaks_a_criterion(rule):
    change, obstacle, condition = CHANGES_WHILE_OBSCURED[rule]
    assert_needed(obscured.run, change, lambda h: condition(h) and obscured.draw_obstacle(h) == obstacle)


@pytest.mark.registry
def test_every_listed_rule_is_covered():
    assert {rule.__name__ for rule in route_rules.RULES} <= {*CHANGES, *CHANGES_WITH_EXPECTED_ERRORS}
