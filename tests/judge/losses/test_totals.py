"""Small regressions accumulate from the baseline, across the releases that were not rolled back."""

import math
from random import Random

import pytest

from simian_army.core.util.errors import UsageError
from simian_army.core.util.values import replace
from simian_army.judge.losses.history import History
from simian_army.judge.losses.names import Naming
from simian_army.judge.losses.totals import Loss, Losses, Totals, add_up
from simian_army.judge.model import Judgement, Metric, MetricResult
from simian_army.judge.two_releases import Compared, add_to_history, compare
from tests.judge.releases import TEN, Pipeline, measured
from tools.simulations.judge import CHAINS, first_failure


def losses(compared: Compared) -> Losses:
    assert compared.losses
    return compared.losses


def loss(compared: Compared, name: str = "latency") -> Loss:
    return next(each for each in losses(compared).metrics if each.name == name)


def verdicts(all_compared: list[Compared]) -> list[str]:
    return [compared.judgement.verdict for compared in all_compared]


def summed(metrics: list[Metric], count: int, typical: float, low: float, high: float) -> Totals:
    """Add up releases that each passed with the same interval in each metric."""
    results = tuple(MetricResult(metric.name, metric.role, "ok", "", typical, low, high) for metric in metrics)
    history = History()
    for number in range(count):
        totals = add_up(Judgement("pass", "", 100, 1, results, 60), metrics, (f"v{number + 1}", f"v{number}"), history)
        history = history.with_entry(totals.entry)
    return totals


# --- the sum


def test_releases_that_are_each_5_percent_slower_fail_and_the_line_says_since_when() -> None:
    all_compared = Pipeline().release(3, latency=1.053)
    assert verdicts(all_compared) == ["pass", "pass", "fail"]
    last = all_compared[-1]
    assert last.judgement.metrics[0].status == "ok", "against the release before, it is fine"
    assert last.judgement.reason.startswith("latency: cumulative regression of +1")
    assert [point.release for point in loss(last).line] == ["v1", "v2", "v3"]
    assert [point.difference for point in loss(last).line] == pytest.approx([1.053, 1.109, 1.168], abs=0.02)
    assert loss(last).past_since == next(point.release for point in loss(last).line if point.difference > 1.1)


def test_ratios_multiply_and_their_errors_add_as_squares() -> None:
    (found,) = summed([Metric("latency")], 4, 1.05, 1.05 / 1.02, 1.05 * 1.03).losses.metrics
    assert (found.difference, found.low, found.high) == pytest.approx(
        (1.05**4, 1.05**4 / 1.02**2, 1.05**4 * 1.03**2), rel=1e-4
    )


def test_amounts_add() -> None:
    totals = summed([Metric("errors", "guard", absolute=0.005)], 4, 0.002, 0.001, 0.003)
    (found,) = totals.losses.metrics
    assert (found.difference, found.low, found.high) == pytest.approx((0.008, 0.006, 0.01))
    assert (totals.judgement.verdict, totals.entry.verdict, found.past_since) == ("fail", "fail", "v3")


def test_of_a_metric_that_should_not_fall_only_less_is_a_loss() -> None:
    assert verdicts(Pipeline(requests="-10%").release(3, requests=0.95))[-1] == "fail"
    assert verdicts(Pipeline(requests="-10%").release(6, requests=1.05)) == ["pass"] * 6


def test_a_gain_makes_up_for_a_loss() -> None:
    pipeline = Pipeline()
    pipeline.judge("v1", "v0", latency=0.8)
    assert verdicts(pipeline.release(5, first=2, latency=1.05)) == ["pass"] * 5


def test_a_loss_that_is_not_certain_changes_no_verdict() -> None:
    totals = summed([Metric("latency", "guard")], 4, 1.04, 1.0, 1.08)
    assert (totals.losses.metrics[0].status, totals.judgement.verdict) == ("inconclusive", "pass")


def test_among_many_metrics_a_loss_must_be_more_certain() -> None:
    many = [Metric(f"m{number}") for number in range(100)]
    assert summed(many[:1], 4, 1.04, 1.015, 1.065).judgement.verdict == "fail"
    totals = summed(many, 4, 1.04, 1.015, 1.065)
    assert (totals.judgement.verdict, "may be due to chance" in totals.losses.metrics[0].reason) == ("pass", True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("metrics", "slower", "releases", "verdict"),
    [(4, 1, 4, "fail"), (5, 1, 4, "fail"), (20, 1, 4, "fail"), (20, 6, 4, "fail"), (20, 1, 20, "fail")],
    ids=["one of few", "one of 5", "one of 20", "more than a quarter", "3 times as bad"],
)
def test_a_loss_counts_as_the_same_harm_would_in_one_comparison(
    metrics: int, slower: int, releases: int, verdict: str
) -> None:
    def factors(factor: float) -> dict[str, float]:
        return {f"m{number}": factor if number < slower else 1.0 for number in range(metrics)}

    at_once = compare(measured("v2", "v1", factors(1.065**releases)), {}).judgement
    in_steps = Pipeline().release(releases, 1, **factors(1.065))[-1].judgement
    assert (in_steps.verdict, at_once.verdict) == (verdict, verdict)
    assert "cumulative regression" in in_steps.reason


def test_a_release_that_fails_by_itself_keeps_its_reason_whatever_was_gained_before() -> None:
    pipeline = Pipeline()
    pipeline.judge("v1", "v0", latency=0.3)
    judgement = pipeline.judge("v2", "v1", latency=2).judgement
    assert (judgement.verdict, "in the affected group" in judgement.reason) == ("fail", True)


def test_the_largest_ratios_stay_numbers() -> None:
    (found,) = summed([Metric("latency")], 100, 1e6, 1e5, 1e6).losses.metrics
    assert found.difference and math.isfinite(found.difference)


@pytest.mark.slow
def test_simulated_chains_fail_if_they_get_slower_and_rarely_otherwise() -> None:
    cases = {case.name: (releases, case) for releases, case in CHAINS}
    random = Random(1)
    harmless = [first_failure(*cases["no harm"], random)[0] for _ in range(20)]
    slower = [first_failure(*cases["each 5 % slower, noise of 5 %"], random) for _ in range(20)]
    assert harmless.count(None) >= 19
    assert all(first and first < 6 and not fails_alone for first, fails_alone in slower)


# --- the chain


def test_the_same_pair_judged_again_replaces_its_entry() -> None:
    pipeline = Pipeline()
    pipeline.release(2, latency=1.05)
    again = pipeline.judge("v1", "v0", latency=0.9)
    assert "this result replaces the earlier one" in losses(again).notes[0]
    assert loss(pipeline.judge("v3", "v2", latency=1)).difference == pytest.approx(0.9 * 1.05, abs=0.02)
    assert len(pipeline.history.entries) == 3


def test_a_release_that_was_taken_back_is_not_in_the_chain() -> None:
    pipeline = Pipeline()
    pipeline.judge("v1", "v0", latency=1)
    assert pipeline.judge("v2", "v1", latency=2).judgement.verdict == "fail"
    last = pipeline.judge("v3", "v1", latency=1)
    assert (last.judgement.verdict, losses(last).releases, losses(last).notes) == ("pass", ("v1", "v3"), ())


def test_a_rollback_that_was_judged_leaves_no_circle() -> None:
    pipeline = Pipeline()
    pipeline.release(2, latency=1.03)
    pipeline.judge("v1", "v2", latency=1 / 1.03)
    pipeline.judge("v1", "v1", latency=1)
    assert losses(pipeline.judge("v3", "v1", latency=1)).releases == ("v1", "v3")


def test_a_broken_chain_says_so_and_counts_from_the_gap() -> None:
    pipeline = Pipeline()
    pipeline.release(2, latency=1.05)
    last = pipeline.judge("v4", "v3", latency=1.05)
    assert (last.judgement.verdict, losses(last).baseline) == ("pass", "v3")
    unknown = "no recorded comparisons link that release to v3"
    assert losses(last).notes == (
        f"v0 is the oldest known release, but {unknown}, so regressions are measured from v3 instead",
    )


def test_a_metric_that_is_new_or_had_no_data_says_how_far_back_it_is_known() -> None:
    pipeline = Pipeline()
    pipeline.judge("v1", "v0", latency=1.07, queue=1)
    pipeline.judge("v2", "v1", latency=None, queue=1)
    last = pipeline.judge("v3", "v2", latency=1.07, queue=None, cpu=1)
    assert [(loss(last, name).since, loss(last, name).status) for name in ("latency", "cpu", "queue")] == [
        ("v2", "ok"),
        ("v2", "ok"),
        ("", "missing"),
    ]
    assert "measured from release v2" in loss(last).reason
    assert losses(last).notes == (
        "these metrics are new or have gaps, so they cannot be compared with v0: latency, cpu, queue",
    )


def test_ratios_and_amounts_are_not_mixed() -> None:
    pipeline = Pipeline()
    pipeline.judge("v1", "v0", latency=1.05)
    pipeline.allowed = Pipeline(latency="0.5").allowed
    found = loss(pipeline.judge("v2", "v1", latency=1.05))
    assert (found.since, found.difference) == ("v1", pytest.approx(0.05, abs=0.02))


# --- the baseline


def test_a_release_that_is_named_good_passes_and_later_ones_count_from_it() -> None:
    pipeline = Pipeline()
    assert verdicts(pipeline.release(3, latency=1.05))[-1] == "fail"
    assert pipeline.judge("v3", "v2", Naming(good="v3"), latency=1.05).judgement.verdict == "pass"
    later = pipeline.release(3, first=4, latency=1.05)
    assert verdicts(later) == ["pass", "pass", "fail"]
    assert losses(later[-1]).summary == "Cumulative change over 3 releases, from the baseline v3 (marked as good) to v6"


def test_the_release_that_was_named_good_last_is_the_baseline_unless_it_was_taken_back() -> None:
    pipeline = Pipeline()
    pipeline.release(3, latency=1)
    for name in ("v2", "v1", "v3"):
        pipeline.name_good(name)
    assert losses(pipeline.judge("v4", "v2", latency=1)).baseline == "v1"


def test_naming_a_release_good_does_not_pass_one_that_is_worse_than_the_one_before() -> None:
    assert Pipeline().judge("v2", "v1", Naming(good="v2"), latency=2).judgement.verdict == "fail"


def test_a_commit_is_shown_by_its_first_digits_and_can_be_named_by_them() -> None:
    pipeline = Pipeline()
    commits = [digit * 40 for digit in "abc"]
    pipeline.judge(commits[1], commits[0], latency=1)
    found = losses(pipeline.judge(commits[2], commits[1], Naming(good="bbbbbbbb"), latency=1))
    assert found.baseline == commits[1]
    assert found.summary.endswith("from the baseline bbbbbbbb (marked as good) to cccccccc")
    assert losses(pipeline.judge("canary", "stable", Naming("v4", "cccccccc"), latency=1)).old == commits[2]


@pytest.mark.slow
def test_losses_are_still_listed_when_another_metric_fails_the_release() -> None:
    pipeline = Pipeline()
    fine = {f"m{number}": 1.0 for number in range(40)}
    pipeline.release(3, **fine, slowly=1.05, at_once=1)
    compared = pipeline.judge("v4", "v3", None, **fine, slowly=1.05, at_once=2)
    assert compared.judgement.verdict == "fail"
    assert compared.judgement.reason.startswith("at_once:")
    assert {loss.name: loss.status for loss in losses(compared).metrics}["slowly"] == "harmed"


def test_an_unknown_release_cannot_be_named_good_and_nothing_is_kept() -> None:
    pipeline = Pipeline()
    with pytest.raises(UsageError, match="cannot mark 'v9' as good: no such release; the latest releases are v1, v2"):
        pipeline.judge("v2", "v1", Naming(good="v9"), latency=1)
    assert pipeline.history == History()


# --- names that repeat


@pytest.mark.parametrize(
    "groups",
    [("canary", "stable"), ("new.csv", "old.csv"), ('track="canary"', 'track="stable"'), ("web", "web-primary")],
)
def test_releases_without_names_follow_the_last_that_passed(groups: tuple[str, str]) -> None:
    pipeline = Pipeline()
    all_compared = [pipeline.judge(*groups, latency=factor) for factor in (1.05, 2, 1.05, 1.05)]
    assert verdicts(all_compared) == ["pass", "fail", "pass", "fail"]
    assert losses(all_compared[-1]).releases == ("release-1", "release-2", "release-3")
    assert loss(all_compared[-1]).difference == pytest.approx(1.05**3, abs=0.02)
    accepted = pipeline.judge(*groups, Naming(good="release-3"), latency=1.05)
    assert (accepted.judgement.verdict, losses(accepted).baseline) == ("pass", "release-3")


def test_a_release_that_is_compared_with_a_role_keeps_its_name() -> None:
    pipeline = Pipeline()
    found = [losses(pipeline.judge(new, "stable", latency=1)) for new in ("v1", "v2", "v2")]
    assert (found[-1].releases, "this result replaces the earlier" in found[-1].notes[0]) == (("v1", "v2"), True)


def test_the_same_samples_do_not_count_twice() -> None:
    pipeline = Pipeline()
    compared = compare(measured("new.csv", "old.csv", {"latency": 1.05}), {})
    for _ in range(4):
        last = add_to_history(compared, pipeline, Naming(), TEN)
    assert losses(last).releases == ("release-1",)


@pytest.mark.parametrize(("hour", "releases"), [(9, 2), (11, 1)])
def test_samples_of_a_server_from_before_the_last_comparison_are_of_the_same_release(hour: int, releases: int) -> None:
    pipeline = Pipeline()
    for seed in (1, 2):  # their samples begin at 10
        found = replace(measured("canary", "stable", {"latency": 1.05}, seed=seed), queries={"latency": "latency"})
        last = add_to_history(compare(found, {}), pipeline, Naming(), TEN.replace(hour=hour))
    assert len(losses(last).releases) == releases


def test_a_named_release_follows_the_last_that_passed_unless_told_otherwise() -> None:
    pipeline = Pipeline()

    def judge(factor: float, release: str, previous: str | None = None) -> Losses:
        return losses(pipeline.judge("canary", "stable", Naming(release, previous), latency=factor))

    assert judge(1, "v1").baseline == "before-v1"
    assert judge(1, "v1").releases == ("v1",)
    judge(2, "v2")
    after_rollback = judge(2, "v3")
    assert after_rollback.releases == ("v1", "v3")
    assert "v2 did not pass, so it is assumed to have been rolled back" in after_rollback.notes[0]
    assert judge(1, "v4", previous="v3").releases == ("v1", "v3", "v4")
