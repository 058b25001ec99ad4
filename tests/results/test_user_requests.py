"""A Service's errors are judged against its usual range, the fault's allowance and its owner's tolerance."""

import pytest

from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.util.values import replace
from simian_army.results.verdict.real_requests import chance_of_at_least, judge_requests

API = UserRequests("shop/Deployment/api", "api", "proxy", requests=600, seconds=60, usual_requests=600)
"""Ten requests a second, without errors."""


@pytest.mark.parametrize(
    ("errors", "expected", "usual", "judgement"),
    [
        (0, 0, (0, 0), "unchanged"),
        (3, 0, (0, 0), "lost requests"),
        (4, 0, (0, 0), "failed"),
        (9, 6, (1, 12), "unchanged"),
        (13, 9, (1, 12), "unchanged"),  # a new record may be chance
        (15, 6, (1, 12), "lost requests"),
        (100, 6, (1, 12), "failed"),
        (100, 5, (0, 120), "lost requests"),  # the Service has had such bursts without a fault
    ],
)
def test_errors_are_compared_with_the_usual(
    errors: int, expected: float, usual: tuple[int, int], judgement: str
) -> None:
    assert judge_requests(replace(API, errors=errors, expected_errors=expected, usual_errors=usual)) == judgement


@pytest.mark.parametrize(("errors", "judgement"), [(19, "lost requests"), (20, "failed")])
def test_few_extra_errors_are_only_lost_requests(errors: int, judgement: str) -> None:
    assert judge_requests(replace(API, errors=errors, fewest_to_fail=20)) == judgement


def test_more_traffic_with_the_same_share_of_errors_is_unchanged() -> None:
    busy = replace(API, requests=6000, errors=60, expected_errors=60, usual_errors=(1, 12))
    assert judge_requests(busy) == "unchanged"


@pytest.mark.parametrize(
    ("allowance", "tolerance", "keeps_allowance", "judgement"),
    [
        (15, None, True, "lost requests"),
        (5, None, True, "failed"),
        (0, 15, False, "lost requests"),
        (15, 5, False, "failed"),
        (0, 15, True, "failed"),  # without the platform team's limit, a tolerance only tightens
        (15, 5, True, "failed"),
    ],
)
def test_outage_of_ten_seconds_may_be_covered(
    allowance: float, tolerance: float | None, judgement: str, *, keeps_allowance: bool
) -> None:
    outage = replace(API, errors=100, tolerance=tolerance, keeps_allowance=keeps_allowance)
    assert judge_requests(outage, allowance) == judgement


def test_outage_with_a_missing_scrape_is_not_known_to_be_covered() -> None:
    outage = replace(API, errors=100, clumped_errors=100)
    assert judge_requests(outage, allowance=15) == "lost requests"
    assert judge_requests(replace(outage, gap="missing scrape"), allowance=15) == "inconclusive"


def test_servers_own_counters_can_only_fail_a_run() -> None:
    assert judge_requests(replace(API, counted_by="server")) == "unproven"
    assert judge_requests(replace(API, counted_by="server", errors=100)) == "failed"


@pytest.mark.parametrize(
    ("count", "mean", "chance"),
    [(1, 1, 0.6321), (20, 10, 0.003454), (10**7, 10**7, 0.50004), (10**7, 10**6, 0), (10**6, 10**7, 1)],
)
def test_poisson_tail(count: int, mean: float, chance: float) -> None:
    assert chance_of_at_least(count, mean) == pytest.approx(chance, rel=1e-3)
