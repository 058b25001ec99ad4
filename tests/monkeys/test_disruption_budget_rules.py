"""Rules about PodDisruptionBudgets that block drains, or protect no pod."""

from random import Random
from typing import Any

import msgspec
import pytest

from simian_army import Finding, Target
from simian_army.core.model.kubernetes.workload_facts import BudgetStatus
from simian_army.monkeys.conformity import ConformityMonkey

BUDGET = BudgetStatus("web", 2, None, 1, 3, 3)


def find(*budgets: BudgetStatus, rule: str = "blocked-drain") -> list[Finding]:
    """Return the findings at a Deployment with three pods that these budgets select."""
    facts = msgspec.to_builtins({"budget_status": budgets, "replicas": 3})
    target = Target("kubernetes", "deployment", "u", "web", "shop", "shop/Deployment/web", None, {}, (), facts)
    return list(ConformityMonkey([rule]).propose([target], Random("0")))


@pytest.mark.parametrize(
    ("changes", "found"),
    [
        ({}, ""),
        ({"disruptions_allowed": 0, "min_available": 3}, "(spec.minAvailable: 3) allows no evictions"),
        ({"disruptions_allowed": 0, "min_available": None, "max_unavailable": 0}, "(spec.maxUnavailable: 0)"),
        ({"disruptions_allowed": 0, "current_healthy": 2}, ""),
        ({"disruptions_allowed": None}, ""),
    ],
)
def test_a_budget_that_lets_nobody_go_blocks_drains(changes: dict[str, Any], found: str) -> None:
    budget = msgspec.structs.replace(BUDGET, **changes)
    details = [finding.detail for finding in find(budget)]
    assert len(details) == bool(found)
    assert found in "".join(details)


@pytest.mark.parametrize(("needed", "is_reported"), [(2, False), (3, True)])
def test_budget_is_judged_by_the_wanted_pods_while_a_quota_prevents_one(needed: int, is_reported: bool) -> None:
    two_pods = BudgetStatus("web", min_available=needed, disruptions_allowed=0, current_healthy=2, expected_pods=2)
    assert bool(find(two_pods)) is is_reported


def test_of_two_budgets_the_one_for_these_pods_alone_is_deleted() -> None:
    whole_namespace = msgspec.structs.replace(BUDGET, name="all", expected_pods=9)
    (finding,) = find(BUDGET, whole_namespace)
    assert "web and all select the same pods" in finding.detail
    assert finding.remedy == "kubectl delete poddisruptionbudget web -n shop"
    shared = msgspec.structs.replace(BUDGET, expected_pods=5)
    (finding,) = find(shared, whole_namespace)
    assert finding.remedy == "", "each of them may protect other pods"


def test_budget_that_keeps_no_pod_is_patched_even_while_a_pod_is_down() -> None:
    lax = BudgetStatus("lax", min_available=0, disruptions_allowed=2, current_healthy=2, expected_pods=3)
    (finding,) = find(lax, rule="disruption-budget")
    assert finding.remedy.startswith("kubectl patch poddisruptionbudget lax -n shop")


def test_deletion_never_leaves_only_a_blocking_budget() -> None:
    strict = BudgetStatus("web-strict", min_available=3, disruptions_allowed=0, current_healthy=3, expected_pods=3)
    assert find(BUDGET, strict)[0].remedy == "kubectl delete poddisruptionbudget web-strict -n shop"
    shared = BudgetStatus("all", min_available=9, disruptions_allowed=0, current_healthy=9, expected_pods=9)
    assert find(BUDGET, shared)[0].remedy == ""
