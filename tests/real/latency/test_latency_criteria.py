"""Each criterion for `make latency` can fail."""

from dataclasses import replace

import pytest

from tests.real.harness.traffic import Result
from tests.real.latency.criteria import Measurement, Trial, judge
from tests.real.latency.scenarios import SCENARIOS

FAST = Result(0, 3, "web")
SLOW = Result(0, 303, "web")
FALLBACK = Result(0, 1003, "web")
FAILED = Result(0, 1003, "", "status 503")

SLOWER = Measurement("web", [FAST, SLOW], [FAST], [SLOW] * 190 + [FAST] * 10, was_restarted=True, reported_exposed=True)
UNAFFECTED = replace(SLOWER, during=[FAST] * 200, was_restarted=False, reported_exposed=False)


@pytest.mark.parametrize(
    ("scenario", "exit_code", "caller", "missed"),
    [
        ("redis", 0, SLOWER, []),
        ("redis", 4, SLOWER, ["exit code 0"]),
        ("redis", 0, replace(SLOWER, during=[SLOW] * 189 + [FAST] * 11), ["web is slower"]),
        ("redis", 0, replace(SLOWER, during=[SLOW] * 10), ["web is slower"]),
        ("redis", 0, replace(SLOWER, during=[]), ["web is slower"]),
        ("redis", 0, replace(SLOWER, before=[SLOW]), ["web is healthy before the run"]),
        ("redis", 0, replace(SLOWER, requests=[FAST, FAILED]), ["web never fails"]),
        ("redis", 0, replace(SLOWER, reported_exposed=None), ["web is reported as exposed"]),
        ("timeout", 1, replace(SLOWER, during=[FAILED]), []),
        ("timeout", 1, SLOWER, ["web fails during the delay"]),
        ("fallback", 0, replace(SLOWER, during=[FALLBACK] * 150), []),
        ("fallback", 0, SLOWER, ["web is slower"]),
        ("no-restart", 4, UNAFFECTED, []),
        ("no-restart", 4, replace(UNAFFECTED, reported_exposed=None), ["web is reported as not exposed"]),
        ("no-restart", 4, replace(UNAFFECTED, during=[SLOW]), ["web is not slower"]),
        ("no-restart", 4, replace(UNAFFECTED, was_restarted=True), ["web keeps its pods"]),
    ],
)
def test_missed_criteria(scenario: str, exit_code: int, caller: Measurement, missed: list[str]) -> None:
    criteria = judge(Trial(SCENARIOS[scenario], exit_code, [caller], cause="short-timeout"))
    assert [criterion.name.removeprefix(f"{scenario}: ") for criterion in criteria if not criterion.is_met] == missed


def test_failure_needs_its_cause() -> None:
    criteria = judge(Trial(SCENARIOS["readme"], 1, [replace(SLOWER, during=[FAILED])], cause="unknown"))
    assert [criterion.name for criterion in criteria if not criterion.is_met] == ["readme: the cause is short-timeout"]


@pytest.mark.parametrize(
    ("healed", "caller", "misses"),
    [
        (1, UNAFFECTED, 0),
        (0, UNAFFECTED, 1),
        (2, UNAFFECTED, 1),
        (1, replace(UNAFFECTED, was_restarted=True), 1),
        (1, replace(UNAFFECTED, reported_exposed=True), 1),
        (1, replace(UNAFFECTED, requests=[FAILED]), 1),
    ],
)
def test_undone_fault_must_leave_the_caller_alone(healed: int, caller: Measurement, misses: int) -> None:
    criteria = judge(Trial(SCENARIOS["self-heal"], 4, [caller], healed))
    assert sum(not criterion.is_met for criterion in criteria) == misses


def test_readme_still_has_the_example_that_its_scenario_expects() -> None:
    scenario = SCENARIOS["readme"]
    name, *options = scenario.once_arguments()
    (monkey,) = (monkey for monkey in scenario.monkeys() if monkey["name"] == name)
    assert monkey["with"]["latency"] == f"{scenario.delay_ms}ms"
    assert options == ["--target", "shop/search", "--hold", "1m"]
    assert {command[2] for command in scenario.opt_in_commands()} == {"label", "annotate"}
