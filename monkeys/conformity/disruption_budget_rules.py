"""PodDisruptionBudget rules: a workload should have a budget, and the budget should not block node drains."""

from __future__ import annotations

from collections.abc import Sequence

from simian_army import Target
from simian_army.core.printed_commands import kubectl
from simian_army.core.workload_facts import BUDGET_STATUS, BUDGETS, BudgetStatus, autoscalers_of, budget_status_of
from simian_army.monkeys.conformity.remedies import SCALING, least_pods, patch
from simian_army.monkeys.conformity.rule import Problem, Rule

BLOCKED_DRAIN = "blocked-drain"
"""The name of the rule for PodDisruptionBudgets that allow no evictions, and so block node drains."""

POD_QUERY = "selects"
"""The key in ``Target.facts`` that holds the label selector for a workload's pods."""


def check_budget(target: Target) -> Problem | None:
    """Report a workload with several pods but no PodDisruptionBudget."""
    count = least_pods(target)
    if count is None or count <= 1 or target.facts.get(BUDGETS) != []:
        return None
    selects = target.facts.get(POD_QUERY)
    create = "create poddisruptionbudget {} -n {} --selector={} --max-unavailable=1"
    return Problem(
        f"no PodDisruptionBudget selects the workload's pods, so a drain may evict all {count} at the same time; "
        "create a budget in the same namespace with spec.maxUnavailable: 1 and a spec.selector that matches the pods",
        kubectl(create, target.name, target.scope, selects) if isinstance(selects, str) else "",
    )


def check_drain(target: Target) -> Problem | None:
    """Report PodDisruptionBudgets that would block a node drain.

    A drain is blocked if several budgets select the same pods, or if a budget allows no evictions even when all pods
    are healthy.
    """
    budgets = budget_status_of(target.facts) or []
    if len(budgets) > 1:
        return _several_budgets(target, budgets)
    return next((_blocking_budget(target, budget) for budget in budgets if _lets_nobody_go(budget)), None)


def _lets_nobody_go(budget: BudgetStatus) -> bool:
    if budget.expected_pods is None or budget.current_healthy is None:
        return False
    return budget.disruptions_allowed == 0 and budget.current_healthy >= budget.expected_pods > 0


def _blocking_budget(target: Target, budget: BudgetStatus) -> Problem:
    asks = f"spec.minAvailable: {budget.min_available}"
    if budget.min_available is None:
        asks = f"spec.maxUnavailable: {budget.max_unavailable}"
    when = " at the autoscaler's minimum," if autoscalers_of(target.facts) else ""
    found = (
        f"PodDisruptionBudget {budget.name} ({asks}) allows no evictions{when} even when all pods are healthy, "
        "so a drain never completes"
    )
    if budget.expected_pods == 1:  # evicting the only pod causes an outage, so the block may be intentional
        return Problem(
            f"{found}; if the workload's only pod can safely be evicted at any time, set spec.maxUnavailable: 1 instead"
        )
    return Problem(
        f"{found}; set spec.maxUnavailable: 1 instead",
        patch(target, {"spec": {"minAvailable": None, "maxUnavailable": 1}}, "poddisruptionbudget", budget.name),
    )


def _several_budgets(target: Target, budgets: Sequence[BudgetStatus]) -> Problem:
    """Report that several PodDisruptionBudgets select the same pods.

    The suggested fix keeps the budget that selects the most pods, and deletes the others.

    The delete command is omitted if it would remove a budget that may also protect other workloads.
    """
    *others, _ = sorted(budgets, key=lambda budget: budget.expected_pods or 0)
    replicas = least_pods(target) or 0
    own = all(0 < (budget.expected_pods or 0) <= replicas for budget in others)
    names = [budget.name for budget in others]
    return Problem(
        f"the PodDisruptionBudgets {' and '.join(budget.name for budget in budgets)} select the same pods. Kubernetes "
        "cannot evict a pod that has more than one budget, so node drains never complete; keep only one budget, "
        "or change spec.selector so that the budgets do not overlap",
        kubectl("delete poddisruptionbudget {} -n {}", names, target.scope) if own else "",
    )


RULES = (
    Rule(
        "disruption-budget",
        "warning",
        "No PodDisruptionBudget selects the pods, so a drain may evict all of them at the same time.",
        check_budget,
        facts=(*SCALING, BUDGETS, POD_QUERY),
    ),
    Rule(
        BLOCKED_DRAIN,
        "warning",
        "A PodDisruptionBudget allows no evictions, so a node drain never completes.",
        check_drain,
        facts=(BUDGET_STATUS, *SCALING),
    ),
)
