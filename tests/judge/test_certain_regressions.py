"""A certain regression of one series among many fails the comparison, unless the user has chosen to score it."""

import pytest

from simian_army.core.util.values import replace
from simian_army.judge.comparison import ComparisonSettings
from simian_army.judge.judge import judge_series
from simian_army.judge.losses.history import History
from simian_army.judge.losses.totals import add_up
from simian_army.judge.metrics.series import Pair
from simian_army.judge.model import Metric, Rules
from simian_army.judge.repeated_looks import judge_so_far
from tests.judge.metrics import noisy

COUNT = 20
BY_DEFAULT = [Metric(f"route {number}", fails_if_certain=True) for number in range(COUNT)]
SCORED = [replace(metric, fails_if_certain=False) for metric in BY_DEFAULT]


def releases(slower, samples=60):
    """Return the series of two releases, of which the first is ``slower`` times as high in the new one."""
    new = [noisy(0.1, seed=number)[:samples] for number in range(COUNT)]
    old = [noisy(0.1, seed=100 + number)[:samples] for number in range(COUNT)]
    new[0] = [value * slower for value in new[0]]
    return new, old


@pytest.mark.parametrize(("undecided", "fails_if_certain"), [({"latency"}, True), (set(), False)])
def test_only_a_configured_role_lets_the_score_decide(undecided, fails_if_certain):
    settings = ComparisonSettings(None, None, (Metric("latency"),), 15, Rules(), undecided=frozenset(undecided))
    metric = settings.metric(Pair(0, '{route="/cart"}'))
    assert (metric.role, metric.fails_if_certain) == ("scored", fails_if_certain)


@pytest.mark.parametrize(
    ("metrics", "slower", "verdict"), [(BY_DEFAULT, 2.5, "fail"), (BY_DEFAULT, 1, "pass"), (SCORED, 2.5, "pass")]
)
@pytest.mark.parametrize("judge", [judge_series, judge_so_far])
def test_one_slow_series_among_twenty(judge, metrics, slower, verdict):
    assert judge(metrics, *releases(slower)).verdict == verdict


def test_canary_waits_for_more_samples_instead_of_passing():
    assert judge_so_far(SCORED, *releases(2.5, samples=24)).verdict == "pass"
    assert judge_so_far(BY_DEFAULT, *releases(2.5, samples=24)).verdict == "inconclusive"


@pytest.mark.slow
@pytest.mark.parametrize(("metrics", "verdict"), [(BY_DEFAULT, "fail"), (SCORED, "pass")])
def test_small_regressions_of_one_series_add_up(metrics, verdict):
    alone = judge_series(metrics, *releases(1.07))
    assert alone.verdict == "pass"
    history = History()
    for number in range(1, 9):
        totals = add_up(alone, metrics, (f"v{number}", f"v{number - 1}"), history)
        history = history.with_entry(totals.entry)
    assert totals.judgement.verdict == verdict
