"""The verdict and the explanation of a fault that took a whole service away."""

import pytest

from simian_army.core.evidence.fault_evidence import FailedRequests, ProbeEvidence, VisitEvidence
from simian_army.core.util.values import replace
from simian_army.faults.pass_criteria import POD_LOSS
from simian_army.results.explain.removed_services import explain_answer
from simian_army.results.verdict.rules import decide
from tests.results.evidence import CART, counted, evidence, route, workload

GONE = 100
BROKEN_ROUTE = route(CART, failing_seconds=2, used_allowance=True, failures=(FailedRequests("refused", 20, 100, 102),))


def journey(successes=(), *, is_optional=False, **facts):
    visits = VisitEvidence("order", last_successes=tuple(successes), is_optional=is_optional)
    return ProbeEvidence("journey order", CART, requests=60, visits=visits, **facts)


def outage(*probes, caller=None, **facts):
    target = workload(shutdowns=((GONE - 5, GONE),))
    criteria = replace(POD_LOSS, removes_service=True)
    return evidence(target, caller or workload(CART, "caller"), criteria=criteria, probes=probes, **facts)


@pytest.mark.parametrize(
    ("probes", "headline"),
    [
        ([journey(range(GONE, GONE + 20))], "The journey order works without shop/web"),
        ([journey(range(GONE - 1, GONE + 19))], "The journey order was not shown to work"),
        ([journey(range(GONE, GONE + 20), failed_at=(GONE + 5,))], "The journey order was not shown to work"),
        ([journey(failing_seconds=3)], "The journey order fails without shop/web"),
        ([journey(failed_at=(101,)), BROKEN_ROUTE], "The journey order fails without shop/web"),
        ([journey([102], failed_at=(101,)), BROKEN_ROUTE], "Requests to shop/cart fail without shop/web"),
    ],
)
def test_answer_is_no_wider_than_the_visits(probes, headline):
    assert explain_answer(outage(*probes)).headline.startswith(headline)


@pytest.mark.parametrize(
    ("state", "result"), [("", "passed"), ("not seen to end", "passed"), ("outlasted limit", "failed")]
)
def test_counted_errors_fail_it_only_if_they_last(state, result):
    counts = counted(CART, errors=900, clumped_errors=900, tolerance=1, outage=state)
    assert decide(outage(journey(failing_seconds=3), user_requests=(counts,))).result == result


def test_optional_service_fails_the_caller_that_needs_it():
    verdict = decide(outage(journey(failing_seconds=3, is_optional=True)))
    assert verdict.result == "failed"
    assert verdict.blocked == {CART}


def test_crash_of_a_caller_fails_it():
    assert decide(outage(journey(failing_seconds=3), caller=workload(CART, "caller", crashed=True))).blocked == {CART}
