"""Regressions that start late or come in bursts."""

from random import Random

import pytest

from simian_army.judge.model import Metric
from simian_army.judge.repeated_looks import judge_so_far

ERRORS = Metric("errors", "guard", absolute=0.005)
RAMP = [0.125, 0.25, 0.375]
"""The first samples of 50 % errors, with ``rate(...[1m])`` every 15 s."""


def verdict(new: list[float], metric: Metric = ERRORS, old: float = 0.0) -> str:
    return judge_so_far([metric], [new], [[old] * len(new)]).verdict


@pytest.mark.slow
@pytest.mark.parametrize("ramp", [[], RAMP], ids=["sudden", "rate over 1m"])
def test_half_failing_is_detected_in_nine_samples_wherever_it_starts(ramp: list[float]) -> None:
    random = Random(1)
    for healthy in [*range(40), *range(40, 480, 11)]:
        new = [random.expovariate(1000) for _ in range(healthy)]
        new += [share * random.gauss(1, 0.1) for share in [*ramp, *[0.5] * 9][:9]]
        assert verdict(new, old=0.001) == "fail", healthy


@pytest.mark.parametrize("length", [4, 8, 20])
def test_bursts_fail(length: int) -> None:
    assert verdict(([0.0] * length + [0.3] * length) * 2 + [0.0] * length) == "fail"


def test_late_errors_on_one_of_many_paths_fail() -> None:
    metrics = [Metric(f"errors {path}", absolute=0.005) for path in range(30)]
    healthy = [[0.001] * 49] * 30
    assert judge_so_far(metrics, [[0.001] * 40 + [0.5] * 9, *healthy[1:]], healthy).verdict == "fail"


def test_late_drop_fails_if_lower_is_worse() -> None:
    assert verdict([100] * 40 + [10] * 9, Metric("orders", "guard", worse="lower"), old=100) == "fail"


def test_regression_that_just_started_does_not_pass() -> None:
    assert verdict([0.0] * 200 + RAMP[:1]) == "inconclusive"


@pytest.mark.parametrize("blip", [[0.1] * 4, [0.033] * 8], ids=["one spike", "two errors at low traffic"])
def test_blip_does_not_fail(blip: list[float]) -> None:
    assert verdict([0.0] * 100 + blip + [0.0] * 20) != "fail"
