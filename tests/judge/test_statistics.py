"""Check the judge's statistics against published formulas, SciPy and many simulated faults."""

from math import comb
from random import Random

import pytest

from simian_army.judge.conclusions import MetricConclusion, correct_for_chance
from simian_army.judge.evidence import evidence, samples_needed
from simian_army.judge.intervals import chance_of_at_most, chance_of_mean, interval
from simian_army.judge.judge import judge_series
from simian_army.judge.kayenta import shift
from simian_army.judge.model import Metric, MetricResult
from tools.simulations.judge import CASES, HARMS, MANY, judge_many, simulate, two_releases


def test_the_evidence_is_a_fair_bet_at_every_sample() -> None:
    assert evidence(7, 7) == 31.875
    assert evidence(10, 8) == pytest.approx(1981 / 495)
    assert [samples_needed(threshold) for threshold in (20, 100, 200, 1000)] == [7, 9, 11, 13]
    for samples in (1, 10, 60):  # if harm is as likely as not, a bet wins nothing on average
        mean = sum(evidence(samples, worse) * comb(samples, worse) for worse in range(samples + 1)) / 2**samples
        assert mean == pytest.approx(1)


@pytest.mark.slow
@pytest.mark.parametrize(("count", "inputs"), [(7, 4000), (12, 4000), (30, 1600), (60, 400)])
def test_10_000_intervals_and_chances_agree_with_scipy(count: int, inputs: int) -> None:
    stats = pytest.importorskip("scipy.stats")
    random = Random(count)
    many = [[random.gauss(0.5, 1) for _ in range(count)] for _ in range(inputs)]
    options = {"method": "exact"} if count <= 30 else {"method": "asymptotic", "correction": True}

    expected = stats.wilcoxon(many, axis=1, alternative="greater", **options).pvalue

    found = [interval(differences, 0) for differences in many]
    assert [one.chance for one in found if one] == pytest.approx(list(expected), abs=1e-12)
    assert [one.low > 0 for one in found if one] == [chance <= 0.01 for chance in expected]


def test_exact_and_approximate_chances_meet() -> None:
    assert chance_of_at_most(150, 30) == pytest.approx(chance_of_at_most(150 + 31 // 2, 31), abs=0.01)


@pytest.mark.slow
def test_the_shift_of_the_compatible_mode_agrees_with_scipy() -> None:
    stats = pytest.importorskip("scipy.stats")
    random = Random(1)
    experiment, control = ([[random.gauss(mean, 1) for _ in range(12)] for _ in range(1000)] for mean in (1, 0))

    expected = stats.mannwhitneyu(experiment, control, axis=1, alternative="greater", method="asymptotic").pvalue

    found = [shift(x, y, 0.98)[0] > 0 for x, y in zip(experiment, control, strict=True)]
    assert found == [chance < 0.01 for chance in expected]


@pytest.mark.slow
def test_the_chance_of_a_mean_agrees_with_scipy() -> None:
    stats = pytest.importorskip("scipy.stats")
    random = Random(1)
    for count in (7, 8, 30, 60):
        values = [random.gauss(0.5, 1) for _ in range(count)]
        expected = stats.ttest_1samp(values, 0.2, alternative="greater").pvalue
        assert chance_of_mean(values, 0.2) == pytest.approx(expected, rel=1e-6)


def test_one_of_many_metrics_that_looks_harmed_may_be_chance() -> None:
    harmed = MetricResult("m", "scored", "harmed", "")
    fine = MetricResult("m", "scored", "ok", "")

    few = correct_for_chance(
        [Metric("m")] * 3, [MetricConclusion(harmed, 0.008), MetricConclusion(fine), MetricConclusion(fine)]
    )
    many = correct_for_chance([Metric("m")] * 100, [MetricConclusion(harmed, 0.008), *[MetricConclusion(fine)] * 99])

    assert (few[0].status, many[0].status) == ("harmed", "inconclusive")


@pytest.mark.slow
def test_chance_rarely_stops_a_harmless_fault_and_harm_is_found_within_15_samples() -> None:
    cases = {case.name: case for case in CASES}

    assert simulate(cases["no harm"], runs=100, seed=1).stopped <= 0.05
    assert simulate(cases["no harm, samples resemble each other (0.5)"], runs=100, seed=1).stopped <= 0.05
    assert simulate(cases["twice as slow"], runs=200, seed=1).within_15 >= 0.99


@pytest.mark.slow
def test_a_thousand_metrics_with_odd_noise_fail_only_with_harm() -> None:
    pytest.importorskip("numpy")
    verdicts = {name: {judge_many(harm, seed).verdict for seed in range(3)} for name, harm in HARMS.items()}

    assert "fail" not in verdicts["no harm"]
    assert verdicts["one is five times as slow"] == verdicts["one has 5 % errors in place of 0.05 %"] == {"fail"}


@pytest.mark.slow
def test_the_quick_simulation_judges_as_the_product_does() -> None:
    pytest.importorskip("numpy")
    for seed, harm in enumerate(HARMS.values()):
        quick = judge_many(harm, seed)
        affected_and_unaffected = two_releases(harm, seed)

        full = judge_series(MANY, *(group.tolist() for group in affected_and_unaffected))

        assert (full.verdict == "fail") == (quick.verdict == "fail")
        harmed = [{metric.name for metric in one.metrics if metric.status == "harmed"} for one in (full, quick)]
        assert harmed[0] == harmed[1]
