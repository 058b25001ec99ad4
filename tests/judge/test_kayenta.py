"""Kayenta mode returns the results that Kayenta's own tests expect (kayenta_cases.json)."""

import json
from pathlib import Path
from typing import Any

import pytest

from simian_army.judge import kayenta
from simian_army.judge.kayenta import Classification, Options
from simian_army.judge.model import Metric, Rules

CASES = json.loads(Path(__file__).with_name("kayenta_cases.json").read_text())
EXACT = [case for case in CASES["classifier_cases"] if case["exact_arithmetic_agrees"]]


def by_id(cases: list[dict[str, Any]]) -> Any:
    return pytest.mark.parametrize("case", [pytest.param(case, id=case["id"]) for case in cases])


@by_id(EXACT)
def test_a_metric_gets_the_same_classification(case: dict[str, Any]) -> None:
    config = dict(case["config"])
    effect = config.pop("effect_size")
    options = Options(confidence=config.pop("conf_level"), effect=effect.pop("measure"), **config, **effect)

    found = kayenta.classify(case["control"], case["experiment"], options)

    assert found.label == case["expected"]["classification"]
    assert found.critical == case["expected"].get("critical", found.critical)


@by_id(CASES["score_cases"])
def test_the_metrics_get_the_same_score(case: dict[str, Any]) -> None:
    metrics = [
        (Classification(metric["classification"], metric["critical"]), metric["groups"]) for metric in case["metrics"]
    ]

    found = kayenta.score(metrics, case["group_weights"])

    assert found == (case["expected"]["summary_score"], case["expected"]["group_scores"])


def test_it_may_stand_in_for_the_other_judge() -> None:
    metrics = [Metric("latency"), Metric("requests", worse="lower"), Metric("cpu"), Metric("memory")]
    fine = [1.0, 2.0, 3.0, 4.0, 5.0] * 6
    high = [11.0, 12.0, 13.0, 14.0, 15.0] * 6

    judgement = kayenta.judge_series(metrics, [high, high, fine, fine], [fine] * 4, Rules(fail_score=70))

    assert (judgement.verdict, judgement.score) == ("inconclusive", 75)
    assert [metric.status for metric in judgement.metrics] == ["harmed", "ok", "ok", "ok"]
    assert kayenta.judge_series(metrics, [[None]] * 4, [fine] * 4).verdict == "fail"
