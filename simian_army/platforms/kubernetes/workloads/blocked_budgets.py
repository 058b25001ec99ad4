"""Diagnose a PodDisruptionBudget that blocks evictions for a reason that its numbers do not show."""

import json
from datetime import datetime, timedelta

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.model.kubernetes.workload_facts import BudgetFailure
from simian_army.core.util.printed_commands import kubectl
from simian_army.platforms.kubernetes.api.kinds import POD
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.metadata import Entry
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import at, items_at

SYNC_FAILED = "SyncFailed"
"""The reason in a budget's condition if its controller cannot count the pods."""

JOB_LABEL = "batch.kubernetes.io/job-name"
"""The label that Kubernetes adds to a Job's pods."""

JOBS = "jobs.batch"

STUCK_AFTER = timedelta(minutes=10)
"""How long a pod may be unready before it counts as stuck. A Deployment allows a rollout this long by default."""


def failure_of(budget: Json) -> BudgetFailure | None:
    """Return why the controller cannot count a budget's pods, and the fix; None if it can.

    For ``maxUnavailable`` or a percentage, it needs the replica count of every selected pod's owner. A Job has none, so
    its pods block all evictions for as long as they exist, even after they have finished.
    """
    conditions = items_at(budget, "status.conditions")
    failed = next((condition for condition in conditions if condition.get("reason") == SYNC_FAILED), None)
    if failed is None:
        return None

    reason = str(failed.get("message") or SYNC_FAILED)
    if not reason.startswith(JOBS):
        advice = "narrow the budget's spec.selector to pods whose owner has replicas, or use a number as minAvailable"
        return BudgetFailure(reason, advice)

    without_jobs = [*items_at(budget, "spec.selector.matchExpressions"), {"key": JOB_LABEL, "operator": "DoesNotExist"}]
    change = json.dumps({"spec": {"selector": {"matchExpressions": without_jobs}}})
    place = (at(budget, "metadata.name"), at(budget, "metadata.namespace"))
    return BudgetFailure(
        reason,
        f"exclude the pods of Jobs from the budget's spec.selector, by requiring that {JOB_LABEL} does not exist",
        kubectl("patch poddisruptionbudget {} -n {} --type=merge -p {}", *place, change),
    )


def allows_unready_eviction(budget: Json, healthy: int, needed: int) -> bool:
    """Return whether a running pod that is not ready may be evicted without using up a disruption."""
    return at(budget, "spec.unhealthyPodEvictionPolicy") == "AlwaysAllow" or 0 < needed <= healthy


def find_stuck_pods(lists: ObjectLists, budget: Json) -> list[str]:
    """Return the names of the pods that have long been unready, if the budget does not allow their eviction.

    Raises:
        PlatformError: the pods cannot be listed.
    """
    healthy = at(budget, "status.currentHealthy") or 0
    needed = at(budget, "status.desiredHealthy") or 0
    has_unhealthy_pods = healthy < (at(budget, "status.expectedPods") or 0)
    has_room = at(budget, "status.disruptionsAllowed") or allows_unready_eviction(budget, healthy, needed)
    if has_room or not has_unhealthy_pods:
        return []

    latest = lists.client.clock.now() - STUCK_AFTER

    def name_if_stuck(pod: Entry) -> str | None:
        is_stuck = not pod.metadata.deletion_timestamp and _is_unready_since(pod.whole or {}, latest)
        return pod.metadata.name if is_stuck else None

    labels = selector_to_query(at(budget, "spec.selector"))
    query = (("labelSelector", labels), ("fieldSelector", "status.phase=Running"))  # any other pod can be evicted
    return sorted(lists.collect(Call("list", POD, at(budget, "metadata.namespace"), query=query), name_if_stuck))


def _is_unready_since(pod: Json, latest: datetime) -> bool:
    for condition in items_at(pod, "status.conditions"):
        if condition.get("type") == "Ready" and condition.get("status") != "True":
            since = condition.get("lastTransitionTime")
            return since is None or datetime.fromisoformat(since) <= latest
    return False
