"""Rules about past faults, and about whether a fault has proved that a workload is resilient."""

from collections.abc import Sequence
from random import Random
from typing import Any

import msgspec
import pytest

from simian_army import Finding, Target
from simian_army.core.model.kubernetes.workload_facts import (
    HISTORY,
    LIMITS,
    PLACEMENT,
    History,
    Limits,
    PastFault,
    Placement,
)
from simian_army.core.util.values import replace
from simian_army.monkeys.conformity import ConformityMonkey

EVICT = "simian once pods --target shop/web"
SUGGEST = "simian suggest shop/web"
HISTORY_RULES = ("last-fault", "slower", "untested")


def fault(days: float, outcome: str = "clean", seconds: float | None = 9, kind: str = "pod-evict") -> PastFault:
    return PastFault(kind, f"run{days:g}", days, outcome, seconds, requests=300, date="2026-11-23")


def find(
    faults: Sequence[PastFault] = (), rules: Sequence[str] = HISTORY_RULES, facts: Any = None, **history: Any
) -> list[Finding]:
    """Return the findings at a workload with 3 pods that has opted in for 100 days."""
    about = History(tuple(faults), **{"opted_in": True, "days": 100.0, "commands": {"pod-evict": EVICT}, **history})
    facts = {"replicas": 3, HISTORY: msgspec.to_builtins(about), **(facts or {})}
    target = Target("kubernetes", "deployment", "uid", "web", "shop", "shop/Deployment/web", None, {}, (), facts)
    return list(ConformityMonkey(list(rules)).propose([target], Random("0")))


def broken(*faults: PastFault, **history: Any) -> list[str]:
    return [finding.rule for finding in find(faults, **history)]


def test_a_workload_that_opted_in_needs_a_clean_fault_now_and_then() -> None:
    (finding,) = find([fault(2, "inconclusive"), fault(40)])
    assert "has not passed a test in 30 days (last passed: pod-evict, 2026-11-23, run run40)" in finding.detail
    assert finding.remedy == EVICT
    assert broken() == ["untested"]
    assert broken(fault(29)) == broken(opted_in=False) == broken(days=29.0) == broken(days=None) == []


@pytest.mark.parametrize("days", [0, 181, "30d", True])
def test_the_number_of_days_is_checked(days: Any) -> None:
    with pytest.raises(ValueError, match="untested_days: .* is not an integer from 1 to 180"):
        ConformityMonkey(untested_days=days)


def test_quoted_number_of_days_gets_a_hint() -> None:
    days: Any = "30"
    with pytest.raises(ValueError, match="remove the quotes"):
        ConformityMonkey(untested_days=days)


def test_failure_counts_until_it_is_closed() -> None:
    bad = replace(fault(3, "bad"), last_retest="in run run1, `hold` was 1 min instead of 5 min")
    (finding,) = find([fault(1), bad])
    assert (finding.rule, finding.severity, finding.remedy) == ("last-fault", "error", "simian report run3")
    assert bad.last_retest in finding.problem
    assert broken(fault(1), replace(bad, is_closed=True)) == []


def test_pass_proves_nothing_while_the_failure_of_a_caller_is_open() -> None:
    failure = PastFault("pod-evict", "first", 3, "inconclusive", members=("pod shop/db-0",), broke_caller=True)
    assert [finding.state for finding in find([fault(1), failure], ["replicas"])] == ["prove"]
    assert [finding.state for finding in find([fault(1), replace(failure, is_closed=True)], ["replicas"])] == ["proved"]


def recoveries(*seconds: float) -> list[PastFault]:
    return [fault(days, seconds=each) for days, each in enumerate(seconds)]


def test_a_recovery_is_slower_only_if_all_of_the_latest_are() -> None:
    (finding,) = find(recoveries(24, 20, 31, 9, 11, 10, 30))
    assert "pod-evict rose from 10 s to 24 s" in finding.detail
    one_noisy_run = (60, 10, 60, 9, 11, 10, 9)
    too_few = (60, 60, 60, 9, 9, 9)
    little = (6, 6, 6, 2, 2, 2, 2)
    assert [find(recoveries(*seconds)) for seconds in (one_noisy_run, too_few, little)] == [[], [], []]


def test_only_a_fault_proves_that_a_workload_survives_the_loss_of_a_pod() -> None:
    def states(*faults: PastFault, **history: Any) -> list[tuple[str, str, str]]:
        return [(f.state, f.remedy, f.proof) for f in find(faults, rules=["replicas"], **history)]

    to_prove = [("prove", EVICT, "")]
    assert states() == states(fault(1, "inconclusive")) == states(fault(1, kind="cpu-hog")) == to_prove
    assert states(fault(1)) == states(fault(1, kind="node-drain")) == [("proved", "", "run1")]
    assert states(fault(1, "bad"), fault(2)) == [("prove", "simian report run1", "")]
    unmeasured = PastFault("pod-evict", "run0", 0, "clean", 9)
    assert states(unmeasured) == to_prove
    assert states(unmeasured, fault(1, "bad"), fault(2)) == [("prove", "simian report run1", "")]
    assert states(unmeasured, fault(1)) == [("proved", "", "run1")]
    assert states(commands={}) == [("prove", SUGGEST, "")]
    assert states(opted_in=False) == []
    assert [finding.state for finding in find(rules=["replicas"], facts={"replicas": 1})] == ["fix"]


@pytest.mark.slow
def test_the_loss_of_a_node_can_be_survived_only_by_pods_on_several() -> None:
    def states(*nodes: str) -> list[tuple[str, str]]:
        pods = {node: [f"web-{node}"] for node in nodes}
        placed = {PLACEMENT: Placement(pods, {}, 0, 0), LIMITS: Limits(1, ())}
        facts = {
            **msgspec.to_builtins(placed),
            "spec.selector": {},
            "spec.template.metadata.labels": {},
            "spec.template.spec": {},
            "replicas": 2,
            "at_once": 0,
        }
        found = find([fault(1)], rules=["node-loss"], facts=facts)
        return [(finding.state, finding.remedy) for finding in found]

    assert states("a", "b") == [("prove", SUGGEST)]
    assert states("a") == []


def test_evidence_of_a_proof_is_not_advice() -> None:
    (finding,) = find([fault(1)], rules=["replicas"])
    assert (finding.state, finding.advice) == ("proved", ""), "repeated advice is left out of the output"
