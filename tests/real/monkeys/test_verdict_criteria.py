"""Each criterion of `make monkeys` is missed by the wrong result that it is meant to catch."""

from dataclasses import replace

import pytest

from simian_army.core.evidence.causes import CauseCode
from tests.real.harness.report import Criterion
from tests.real.harness.traffic import Result
from tests.real.monkeys.criteria import KUBERNETES_CAUSES, LONGEST_WAIT, Trial, judge, judge_causes
from tests.real.monkeys.model import Case, chaos
from tests.real.monkeys.scenarios import SCENARIOS

FAST = [Result(second, 5, "web") for second in range(20)]
SLOW = [replace(request, ms=300) for request in FAST]
OUTAGE = [replace(request, error="refused") for request in FAST]
EVICTION = chaos("pod-evict", "web-*", traffic=True)
LOST = "passed (lost requests)"


def trial_of(case, requests):
    (result,) = case.results
    workloads = {"web": result, "redis": "not tested"}
    return Trial("evict", case, result, 0, workloads, workloads, case.proved, FAST, requests)


SOUND = trial_of(Case("a", "sound", EVICTION, ["passed"], "nothing", passed=["web"], proved=["web"]), FAST)
ABRUPT = Case("a", "weak", EVICTION, [LOST], "errors", passed=["web"], causes=[CauseCode.CUT_AT_SHUTDOWN])
WEAK = replace(trial_of(ABRUPT, FAST + OUTAGE[:1]), cause="cut-at-shutdown", commands={"simian test": True})
QUOTA = Case("a", "weak", EVICTION, ["failed"], "nothing", failed=["web"], causes=[CauseCode.QUOTA])
FAILED = replace(trial_of(QUOTA, FAST), exit_code=1, cause="quota", commands={"kubectl get resourcequota": True})
COUNTED = replace(WEAK, case=replace(ABRUPT, is_counted=True), counted_errors=1, seconds_after_recovery=6)
PATIENT = replace(SOUND, case=replace(SOUND.case, mentions=["20 s"]), explanation="within its timeout of 20 s")


def missed(trial):
    return [criterion.name for criterion in judge(trial) if not criterion.is_met]


def test_correct_results_meet_all_criteria():
    assert missed(SOUND) == missed(WEAK) == missed(FAILED) == missed(COUNTED) == missed(PATIENT) == []


@pytest.mark.parametrize(
    ("trial", "criterion"),
    [
        (replace(SOUND, requests=[]), "users see"),
        (replace(SOUND, requests=SLOW), "users see"),
        (replace(WEAK, requests=FAST), "users see"),
        (replace(SOUND, result="passed (unmeasured)"), "the result is"),
        (replace(SOUND, exit_code=4), "the result is"),
        (replace(SOUND, workloads={}), "its own result"),
        (replace(SOUND, coverage={"web": "passed", "redis": "passed (unmeasured)"}), "its own result"),
        (replace(SOUND, proved=[]), "its own result"),
        (replace(WEAK, case=replace(WEAK.case, still_failed=["redis"])), "its own result"),
        (replace(SOUND, case=replace(SOUND.case, still_passed=["redis"])), "its own result"),
        (replace(WEAK, coverage={"web": "passed"}), "plainly passed"),
        (replace(WEAK, proved=["web"]), "plainly passed"),
        (replace(WEAK, requests=OUTAGE), "the outage fails"),
        (replace(SOUND, cause="quota"), "the cause is none"),
        (replace(WEAK, cause=""), "the cause is cut-at-shutdown"),
        (replace(FAILED, cause="unknown"), "the cause is quota"),
        (replace(FAILED, case=replace(QUOTA, causes=[CauseCode.UNKNOWN])), "the cause is unknown"),
        (replace(FAILED, commands={"kubectl logs gone": False}), "commands work"),
        (replace(FAILED, commands={}), "commands work"),
        (replace(WEAK, commands={"simian test": False}), "commands work"),
        (replace(COUNTED, counted_errors=0), "counted errors"),
        (replace(COUNTED, seconds_after_recovery=LONGEST_WAIT + 1), "follows the recovery"),
        (replace(PATIENT, explanation="passed"), "mentions"),
        (replace(SOUND, case=replace(SOUND.case, measured={"web": ["real requests"]})), "the check of web"),
        (replace(SOUND, confirmation=Criterion("the jobs get done", is_met=False, evidence="")), "jobs get done"),
    ],
)
def test_wrong_result_misses_its_criterion(trial, criterion):
    (name,) = missed(trial)
    assert criterion in name


def test_cause_counts_only_where_it_was_expected():
    correct = [replace(FAILED, case=replace(QUOTA, causes=[code]), cause=code) for code in CauseCode]
    assert judge_causes(correct).is_met
    assert not judge_causes([replace(trial, case=QUOTA) for trial in correct]).is_met


@pytest.mark.registry
def test_each_cause_has_a_case_that_accepts_no_other():
    cases = [case for scenario in SCENARIOS.values() for case in scenario.cases if "failed" in case.results]
    assert {code for case in cases if len(case.causes) == 1 for code in case.causes} == KUBERNETES_CAUSES


def test_every_sound_case_must_pass():
    for scenario in SCENARIOS.values():
        for case in scenario.cases:
            assert case.kind != "sound" or all(result.startswith("passed") for result in case.results)
