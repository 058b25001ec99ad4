"""Every source of evidence meets the criteria on generated histories. `make soak` runs a hundred times as many."""

import importlib
import sys
from dataclasses import replace

import pytest

from tests.histories import counters, obscured, requests
from tests.histories.criteria import describe_miss, format_table, score
from tests.histories.seeds import FIRST_SEED, HISTORIES
from tests.histories.truth import draw_history, draw_smooth_history

SOURCES = (
    ("balancer", HISTORIES),
    ("counters", HISTORIES),
    pytest.param("two_sources", HISTORIES, marks=pytest.mark.slow),  # the same histories as for one source
    pytest.param("pushed_counts", HISTORIES // 2, marks=pytest.mark.slow),
    ("requests", HISTORIES),
    pytest.param("obscured", HISTORIES // 5, marks=pytest.mark.slow),
    pytest.param("expected_errors", HISTORIES // 5, marks=pytest.mark.slow),  # each has minutes of failing requests
)
"""The modules in this folder that drive a source of evidence, and how many histories each one gets."""


@pytest.mark.parametrize(("source", "histories"), SOURCES)
def test_verdicts_meet_the_criteria(source, histories):
    driver = importlib.import_module(f"tests.histories.{source}").run
    scores = score(driver, range(FIRST_SEED, FIRST_SEED + histories))
    sys.stdout.write(format_table(scores) + "\n")  # `make soak` shows it

    misses = []
    for each in scores:
        if not each.is_met:
            misses += [describe_miss(driver, each.criterion, miss) for miss in each.misses[:3]]
    assert not misses, "\n".join(misses)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "seed"),
    [
        pytest.param("counters", 1139553, id="outage fills the history"),
        pytest.param("counters", 2243172, id="outage nearly fills a quiet history"),
        pytest.param("counters", 2029268, id="last scrape fails"),
        pytest.param("expected_errors", 252, id="pod already fails before it is cut off"),
        pytest.param("expected_errors", 181, id="outage pauses at the recovery limit"),
        pytest.param("expected_errors", 330, id="release while a pod is cut off"),
        pytest.param("expected_errors", 502, id="release during a blackhole"),
        pytest.param("expected_errors", 701308, id="partial outage in a slow baseline"),
        pytest.param("expected_errors", 702939, id="errors just before the injectors start"),
    ],
)
def test_rare_history_misses_nothing(source, seed):
    driver = importlib.import_module(f"tests.histories.{source}").run
    assert not [str(each.criterion) for each in score(driver, [seed], draw_smooth_history) if each.misses]


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(7000591, id="steady errors bunch up"),
        pytest.param(7003259, id="steady errors spare the first minute"),
        pytest.param(185, id="sparse errors end, but only more successes show that"),
        pytest.param(7000947, id="isolated error precedes a dependency's release"),
        pytest.param(7005731, id="isolated errors precede a dependency's release, with a tolerance"),
        pytest.param(10003041, id="workload recovers during the last sample, and then fails"),
    ],
)
def test_rare_rough_history_misses_nothing(seed):
    assert not [str(each.criterion) for each in score(requests.run, [seed]) if each.misses]


def test_clump_that_first_looks_like_a_failure_does_not_hide_a_later_hang():
    assert counters.run(draw_history(35012075), None).result == "inconclusive"


def test_throttled_route_is_measured_after_a_late_recovery():
    history = replace(draw_history(34002004), tolerance=None)
    assert obscured.run(history, None).result == "failed"
