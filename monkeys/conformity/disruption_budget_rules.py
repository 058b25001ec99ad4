"""PodDisruptionBudget rules: a workload's budget should keep some pods running, and not block node drains."""

from collections.abc import Sequence

from simian_army import Target
from simian_army.core.model.kubernetes.workload_facts import (
    BUDGET_STATUS,
    BUDGETS,
    OWNER_PODS,
    BudgetStatus,
    autoscalers_of,
    budget_status_of,
)
from simian_army.core.util.printed_commands import kubectl
from simian_army.core.util.text import join_first
from simian_army.monkeys.conformity.remedies import SCALING, least_pods, patch
from simian_army.monkeys.conformity.rule import POD, REPLICATED, RESTART_POLICY, Problem, Rule

BLOCKED_DRAIN = "blocked-drain"
"""The name of the rule for PodDisruptionBudgets that allow no evictions, and so block node drains."""

POD_QUERY = "selects"
"""The key in ``Target.facts`` that holds the label selector for a workload's pods."""


def check_budget(target: Target) -> Problem | None:
    """Report a workload with several pods whose PodDisruptionBudget is missing, or allows all of them to be evicted."""
    count = least_pods(target)
    if count is None or count <= 1:
        return None
    if target.facts.get(BUDGETS) == []:
        return _missing_budget(target, count)
    budgets = budget_status_of(target.facts) or []
    if len(budgets) == 1 and _allows_every_eviction(budgets[0]):  # several budgets block every eviction
        return _ineffective_budget(target, budgets[0])
    return None


def check_drain(target: Target) -> Problem | None:
    """Report PodDisruptionBudgets that would block a node drain, even if they cover a single operator-managed pod.

    A drain is blocked if several budgets select the same pods, or if a budget allows no evictions even when all pods
    are healthy. It is also blocked if the budget's pods cannot be counted, or have been unready for a long time.
    """
    budgets = budget_status_of(target.facts) or []
    if target.kind == POD:
        return _check_only_pod(target, budgets)
    if len(budgets) > 1:
        return _several_budgets(target, budgets)
    return _check_only_budget(target, budgets[0]) if budgets else None


def _check_only_budget(target: Target, budget: BudgetStatus) -> Problem | None:
    if failure := budget.failure:
        problem = (
            f"{_describe(budget)} allows no evictions, because Kubernetes cannot count its pods ({failure.reason})"
        )
        return Problem(f"{problem}; {failure.advice}", failure.command)

    # With a number as minAvailable, the status omits the pods that the workload wants but could not create.
    is_short_of_pods = isinstance(budget.min_available, int) and budget.min_available < (least_pods(target) or 0)
    if _allows_no_eviction(budget) and not is_short_of_pods:
        return _blocking_budget(target, budget)

    if budget.stuck_pods:
        return Problem(
            f"{_describe(budget)} allows no eviction of the unready pods ({join_first(budget.stuck_pods, 3)}), so a "
            "drain cannot complete until they recover; set spec.unhealthyPodEvictionPolicy: AlwaysAllow",
            patch(target, {"spec": {"unhealthyPodEvictionPolicy": "AlwaysAllow"}}, "poddisruptionbudget", budget.name),
        )
    return None


def _check_only_pod(pod: Target, budgets: Sequence[BudgetStatus]) -> Problem | None:
    """Check an operator's pod. A primary with standbys is skipped, because its operator switches over in a drain."""
    is_long_running = pod.facts.get(RESTART_POLICY) == "Always"  # a drain can wait for a Job
    blocking = [budget for budget in budgets if budget.failure or _allows_no_eviction(budget)]
    if pod.facts.get(OWNER_PODS) != 1 or not is_long_running or not blocking:
        return None

    owner = " ".join(pod.group.split("/")[1:])
    advice = f"add a replica to {owner}, or turn off its budget if the pod can safely be evicted at any time"
    if blocking[0].failure:
        advice = "Kubernetes cannot count this owner's pods, so add a replica and set spec.minAvailable: 1 instead"
    return Problem(
        f"{_describe(blocking[0])} allows no eviction of the only pod of {owner}, so a drain never completes; {advice}"
    )


def _missing_budget(target: Target, count: int) -> Problem:
    selects = target.facts.get(POD_QUERY)
    create = "create poddisruptionbudget {} -n {} --selector={} --max-unavailable=1"
    return Problem(
        f"no PodDisruptionBudget selects the workload's pods, so a drain may evict all {count} at the same time; "
        "create a budget in the same namespace with spec.maxUnavailable: 1 and a spec.selector that matches the pods",
        kubectl(create, target.name, target.scope, selects) if isinstance(selects, str) else "",
    )


def _allows_every_eviction(budget: BudgetStatus) -> bool:
    if budget.failure or budget.disruptions_allowed is None or budget.current_healthy is None:
        return False
    return budget.disruptions_allowed >= budget.current_healthy > 0


def _ineffective_budget(target: Target, budget: BudgetStatus) -> Problem:
    when = " at the autoscaler's minimum" if autoscalers_of(target.facts) else ""
    return Problem(
        f"{_describe(budget)} keeps no pod running{when}, so a drain may evict all of them at the same time; "
        "set spec.maxUnavailable: 1 instead",
        _allow_one_eviction(target, budget),
    )


def _allows_no_eviction(budget: BudgetStatus) -> bool:
    if budget.expected_pods is None or budget.current_healthy is None:
        return False
    # A budget without a number expects no pods, however many it selects.
    return budget.disruptions_allowed == 0 and budget.current_healthy >= max(budget.expected_pods, 1)


def _blocking_budget(target: Target, budget: BudgetStatus) -> Problem:
    when = " at the autoscaler's minimum," if autoscalers_of(target.facts) else ""
    problem = (
        f"{_describe(budget)} allows no evictions{when} even when all pods are healthy, so a drain never completes"
    )
    if (budget.expected_pods or budget.current_healthy) == 1:  # the block may be meant to prevent an outage
        return Problem(
            f"{problem}; if the workload's only pod can safely be evicted at any time, "
            "set spec.maxUnavailable: 1 instead"
        )
    return Problem(f"{problem}; set spec.maxUnavailable: 1 instead", _allow_one_eviction(target, budget))


def _describe(budget: BudgetStatus) -> str:
    if budget.min_available is None and budget.max_unavailable is None:
        return f"PodDisruptionBudget {budget.name} (neither spec.minAvailable nor spec.maxUnavailable is set)"
    if budget.min_available is None:
        return f"PodDisruptionBudget {budget.name} (spec.maxUnavailable: {budget.max_unavailable})"
    return f"PodDisruptionBudget {budget.name} (spec.minAvailable: {budget.min_available})"


def _allow_one_eviction(target: Target, budget: BudgetStatus) -> str:
    """Return the command that makes the budget allow one eviction at a time."""
    return patch(target, {"spec": {"minAvailable": None, "maxUnavailable": 1}}, "poddisruptionbudget", budget.name)


def _several_budgets(target: Target, budgets: Sequence[BudgetStatus]) -> Problem:
    """Report that several PodDisruptionBudgets select the same pods.

    The suggested fix keeps the budget that selects the most pods, and deletes the others.

    The delete command is omitted if it would remove a budget that may also protect other workloads, or leave one that
    still blocks drains.
    """
    *redundant, kept = sorted(budgets, key=lambda budget: (budget.expected_pods or 0, not _allows_no_eviction(budget)))
    replicas = least_pods(target) or 0
    select_only_this_workload = all(0 < (budget.expected_pods or 0) <= replicas for budget in redundant)
    remedy = ""
    if select_only_this_workload and not _allows_no_eviction(kept):
        remedy = kubectl("delete poddisruptionbudget {} -n {}", [budget.name for budget in redundant], target.scope)

    names = " and ".join(budget.name for budget in budgets)
    return Problem(
        f"the PodDisruptionBudgets {names} select the same pods. Kubernetes cannot evict a pod that has more than one "
        "budget, so node drains never complete; keep only one budget, or change spec.selector so that the budgets do "
        "not overlap",
        remedy,
    )


RULES = (
    Rule(
        "disruption-budget",
        "warning",
        "No PodDisruptionBudget protects the pods, so a drain may evict all of them at the same time.",
        check_budget,
        facts=(*SCALING, BUDGETS, BUDGET_STATUS, POD_QUERY),
        kinds=REPLICATED,
    ),
    Rule(
        BLOCKED_DRAIN,
        "warning",
        "A PodDisruptionBudget allows no evictions, so a node drain never completes.",
        check_drain,
        facts=(BUDGET_STATUS, OWNER_PODS, RESTART_POLICY, *SCALING),
        kinds=(*REPLICATED, POD),
    ),
)
