"""The judge compares affected and unaffected members, for both the engine and `simian judge`."""

import math
from random import Random

import msgspec
import pytest

from simian_army.core.util.conversion import convert
from simian_army.judge.judge import Judge, judge_series
from simian_army.judge.model import Judgement, Metric, Rules
from simian_army.judge.repeated_looks import judge_so_far

LATENCY = Metric("latency", role="guard")
ERRORS = Metric("errors", role="guard", absolute=0.005)


def latencies(seed: int, factor: float = 1.0, count: int = 60) -> list[float]:
    """Milliseconds around 100, with little noise."""
    random = Random(seed)
    return [factor * 100 * random.lognormvariate(0, 0.05) for _ in range(count)]


def started(*metrics: Metric, rules: Rules | None = None) -> Judge:
    """A judge that has seen 60 samples of equal groups."""
    judge = Judge(metrics, rules)
    before = [latencies(i) for i in range(len(metrics))], [latencies(i + 100) for i in range(len(metrics))]
    assert not judge.check_before(*before)
    return judge


def test_a_fault_that_doubles_the_latency_is_stopped_after_seven_samples() -> None:
    judge = started(LATENCY)

    answers = [judge.add_sample([slow], [normal]) for slow, normal in zip(latencies(1, 2.0), latencies(2), strict=True)]

    assert [answer.stop for answer in answers[5:8]] == [None, "harm", "harm"]
    judgement = judge.conclude()
    assert (judgement.verdict, judgement.score, judgement.stopped, judgement.cause) == ("fail", 0, 7, "harm")
    assert "higher in the affected group" in judgement.reason


def test_a_fault_without_harm_passes_also_if_the_load_doubles_for_all() -> None:
    load = [1 + i / 60 for i in range(60)]
    affected = [value * more for value, more in zip(latencies(1), load, strict=True)]
    unaffected = [value * more for value, more in zip(latencies(2), load, strict=True)]

    judgement = judge_series([LATENCY], [affected], [unaffected])

    assert (judgement.verdict, judgement.score, judgement.coverage) == ("pass", 100, 1)
    assert judgement.metrics[0].reason.endswith("10 % higher is allowed")


def test_a_little_harm_that_is_allowed_passes() -> None:
    assert judge_series([LATENCY], [latencies(1, 1.05)], [latencies(2)]).verdict == "pass"


def test_groups_that_differ_already_are_refused() -> None:
    (problem,) = Judge([LATENCY]).check_before([latencies(1, 1.2)], [latencies(2)])

    assert problem.startswith(
        "latency: the affected and control groups already differ before the fault: 19 % higher in the affected group"
    )


def test_a_guard_that_changes_slowly_needs_more_time() -> None:
    slow = [100 + 50 * math.sin(i / 10) for i in range(60)]

    problems = Judge([LATENCY]).check_before([slow], [latencies(2)])

    assert problems == [
        (
            "latency: the comparison would collect only 60 samples, "
            "but needs at least 84 because consecutive samples are correlated"
        )
    ]


def test_two_samples_past_a_hard_limit_stop_the_fault() -> None:
    judge = started(Metric("latency", role="guard", limit=500))

    assert judge.add_sample([600], [100]).stop is None
    answer = judge.add_sample([700], [100])

    assert (answer.stop, answer.reason) == ("limit", "latency: 700 in the affected group; the limit is 500")
    assert judge.conclude().verdict == "fail"


@pytest.mark.parametrize("nothing", [None, math.nan])
def test_without_traffic_it_stops_and_nothing_is_known(nothing: float | None) -> None:
    judge = started(LATENCY)

    answers = [judge.add_sample([nothing], [nothing]) for _ in range(2)]

    assert answers[-1].stop == "no data"
    assert judge.conclude().verdict == "inconclusive"


def test_nothing_passes_without_an_answer_from_every_guard() -> None:
    metrics = [LATENCY, *(Metric(f"m{i}") for i in range(50))]
    noisy = [100.0, 300.0, 30.0] * 20
    affected = [noisy[::-1], *(latencies(i) for i in range(50))]

    judgement = judge_series(metrics, affected, [noisy, *(latencies(i + 100) for i in range(50))])

    assert (judgement.verdict, judgement.score) == ("inconclusive", 100)
    assert judgement.reason.startswith("latency: ")


@pytest.mark.parametrize(
    ("unclear", "worse", "reason"),
    [
        (2, 0, "8 of 10 metrics are within their thresholds, based on 60 samples; 2 inconclusive"),
        (3, 0, "3 of 10 metrics are inconclusive or have no data"),
        (0, 1, "m0 regressed: 99 % higher in the affected group"),
    ],
)
def test_a_pass_needs_an_answer_on_most_metrics_and_a_high_score(unclear: int, worse: int, reason: str) -> None:
    noisy = [100.0, 300.0, 30.0] * 20
    affected = [noisy[::-1]] * unclear + [latencies(i, 2.0 if i < worse else 1.0) for i in range(10 - unclear)]
    unaffected = [noisy] * unclear + [latencies(i + 100) for i in range(10 - unclear)]

    judgement = judge_series([Metric(f"m{i}") for i in range(10)], affected, unaffected)

    assert judgement.reason.startswith(reason)
    assert judgement.verdict == ("pass" if "within their thresholds" in reason else "inconclusive")


def judge_one_of_many(factor: float, fatal: float = 3.0, many: int = 1000) -> Judgement:
    """Compare by many metrics, of which one is so many times worse."""
    metrics = [Metric(f"m{i}", fatal=fatal) for i in range(many)]
    affected = [latencies(i, factor if i == many // 2 else 1.0) for i in range(many)]
    return judge_series(metrics, affected, [latencies(i + many) for i in range(many)])


@pytest.mark.slow
def test_a_large_harm_in_one_of_a_thousand_metrics_fails_whatever_the_others_say() -> None:
    assert judge_one_of_many(4.0).reason.startswith("m500: 3")  # about 300 % higher
    verdicts = [judge_one_of_many(factor, fatal).verdict for factor, fatal in ((4.0, 3.0), (4.0, 5.0), (2.0, 3.0))]
    assert verdicts == ["fail", "pass", "pass"]


def test_the_reason_names_what_is_worse_also_if_it_passes() -> None:
    passed = judge_one_of_many(2.0, many=40)
    unclear = judge_one_of_many(2.0, many=10)

    assert (passed.verdict, unclear.verdict) == ("pass", "inconclusive")
    assert passed.reason.startswith("39 of 40 metrics passed, but m20 regressed: ")
    assert unclear.reason.startswith("m5 regressed: ")


def test_a_small_amount_is_no_large_harm_however_many_times_more_it_is() -> None:
    metrics = [Metric(f"m{i}", absolute=0.005) for i in range(10)]
    few, many = ([rate * value for value in latencies(1)] for rate in (4e-5, 4e-4))  # 0.4 % and 4 % errors
    none = [[0.0] * 60] * 10

    assert judge_series(metrics, [few, *none[1:]], none).verdict == "pass"
    assert judge_series(metrics, [many, *none[1:]], none).verdict == "fail"


def test_harm_that_reaches_the_unaffected_members_is_no_pass() -> None:
    judge = started(LATENCY)

    answers = [judge.add_sample([slow], [also]) for slow, also in zip(latencies(1, 2), latencies(2, 2), strict=True)]

    assert answers[6].stop == "contaminated"
    assert judge.conclude().verdict == "inconclusive"


def test_errors_in_every_third_sample_are_harm_although_the_usual_sample_has_none() -> None:
    sometimes = [0.02, 0.0, 0.0] * 20
    never = [0.0] * 60
    rarely = sometimes[:18] + never[18:]

    judgement = judge_series([ERRORS], [sometimes], [never])

    assert (judgement.verdict, judgement.stopped) == ("fail", 19)  # the seventh sample with errors
    assert judge_series([ERRORS], [rarely], [never]).verdict == "inconclusive"
    assert judge_series([ERRORS], [never], [never]).verdict == "pass"


def test_a_metric_that_falls_can_be_the_bad_one() -> None:
    throughput = Metric("requests", role="guard", worse="lower")

    assert judge_series([throughput], [latencies(1, 0.5)], [latencies(2)]).verdict == "fail"
    assert judge_series([throughput], [latencies(1, 2)], [latencies(2)]).verdict == "pass"


def test_without_any_requests_nobody_knows_whether_there_are_fewer() -> None:
    throughput = Metric("requests", role="guard", worse="lower")
    idle = [0.0] * 60

    judgement = judge_series([throughput], [idle], [idle])

    assert judgement.verdict == "inconclusive"
    assert "both groups report 0 in 60 of 60 samples, so a decrease cannot be detected" in judgement.reason


def test_many_harmed_metrics_stop_a_fault_that_has_no_guard() -> None:
    metrics = [Metric(f"m{i}") for i in range(10)]
    judge = started(*metrics)
    harm = [2.0] * 4 + [1.0] * 6

    for sample in range(60):
        affected = [latencies(i, factor)[sample] for i, factor in enumerate(harm)]
        answer = judge.add_sample(affected, [latencies(i + 50)[sample] for i in range(10)])
        if answer.stop:
            break

    assert (answer.stop, answer.score) == ("score", 60)
    assert [result.status == "harmed" for result in judge.conclude().metrics] == [factor > 1 for factor in harm]


def test_one_dead_group_of_metrics_weighs_as_much_as_fifty_healthy_ones() -> None:
    metrics = [Metric("checkout", group="business"), *(Metric(f"cpu {i}", group="cpu") for i in range(50))]
    affected = [latencies(0, 1.5), *(latencies(i + 1) for i in range(50))]
    unaffected = [latencies(i + 100) for i in range(51)]

    judgement = judge_series(metrics, affected, unaffected)

    assert (judgement.verdict, judgement.score) == ("fail", 50)


def test_a_judgement_is_data_for_the_ledger() -> None:
    judgement = judge_series([LATENCY, Metric("cpu")], [latencies(1), latencies(2)], [latencies(3), latencies(4)])

    data = msgspec.to_builtins(judgement)

    assert convert(data, Judgement) == judgement
    assert [len(metric["affected"]) for metric in data["metrics"]] == [60, 0]  # the series of guards only


def test_three_good_samples_are_no_pass() -> None:
    found = judge_so_far([Metric("latency")], [[100.0, 101.0, 99.0]], [[100.0, 100.0, 100.0]])
    assert (found.verdict, found.metrics[0].status) == ("inconclusive", "inconclusive")
