"""How the problems during a latency fault's restarts change its outcome."""

import pytest

from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.events.severity import BAD, INCONCLUSIVE
from simian_army.core.evidence.fault_evidence import FaultEvidence, WorkloadEvidence
from simian_army.core.evidence.restart_problems import LastChange, RestartProblem, Symptom
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.values import replace
from simian_army.results.explain.outcomes import outcome_data

CART = "shop/Deployment/cart"
FAILING = RestartProblem(CART, Symptom.FAILING, LastChange.FIRST_RESTART, "503")
CURED = replace(FAILING, is_cured=True)


def judge(problems, *, crashed=False):
    workloads = WorkloadEvidence("redis", "target", crashed=crashed), WorkloadEvidence(CART, "caller")
    crash = Reason(Code.POD_CRASHED, "redis crashed")
    return outcome_data(FaultEvidence(workloads, restart_problems=tuple(problems), crash_detail=crash))


@pytest.mark.parametrize(
    ("problems", "outcome", "code"),
    [
        ([FAILING], BAD, Code.RESTART_HARM),
        ([CURED], INCONCLUSIVE, Code.PROXY_SUSPECTED),
        ([CURED, replace(FAILING, after=LastChange.SECOND_RESTART)], BAD, Code.RESTART_HARM),
        ([replace(FAILING, after=LastChange.RESTORATION)], BAD, Code.STEADY_STATE_BROKEN),
        ([replace(FAILING, after=LastChange.REDIRECTION)], INCONCLUSIVE, Code.RESTART_FAILED),
        ([replace(FAILING, is_disturbed=True)], INCONCLUSIVE, Code.RESTART_FAILED),
        ([replace(FAILING, symptom=Symptom.UNCONFIRMED)], INCONCLUSIVE, Code.RESTART_FAILED),
    ],
)
def test_problem_rules_out_a_pass(problems, outcome, code):
    data = judge(problems)
    assert (data.outcome, data.coded_detail.code, CART in data.failed_callers) == (outcome, code, outcome == BAD)
    assert list(OutcomeData.from_json(data.data).evidence.restart_problems) == problems


@pytest.mark.parametrize("problem", [FAILING, CURED])
def test_earlier_failure_remains_the_cause(problem):
    data = judge([problem], crashed=True)
    assert (data.outcome, data.coded_detail.code, data.only_callers_failed) == (BAD, Code.POD_CRASHED, False)
