"""Build and combine the fixes that guards suggest when they deny a fault."""

from collections.abc import Sequence

from simian_army.core.model.entities import Decision, Fix
from simian_army.core.util.text import join_first, whole_number
from simian_army.core.util.values import replace

MOST = 10
"""The maximum number of suggested fixes to list when a guard denies a fault. Any others are summarised as a count."""

KEEP_MIN_SIZE = "safety.quorum.min_size"
"""The setting that protects an Auto Scaling group at its MinSize."""

KEEP_MIN_REPLICAS = "safety.quorum.hpa"
"""The setting that protects a workload at its autoscaler's minReplicas."""

AT_LEAST_ONE = "safety.budget.at_least_one"
"""The setting that lets a small workload, or one of unknown size, lose one pod or instance."""

_MEMBERS = "members"
"""The ``Fix.key`` that identifies a suggestion to scale up a workload."""


def more_members(group: str, noun: str, now: int, needed: int) -> Fix:
    """Return a suggestion to scale a workload from ``now`` to ``needed`` replicas, so that a fault can be allowed.

    ``noun`` is the word for the replicas, such as "pods" or "instances". The suggestion deliberately leaves the guard's
    limit unchanged, because relaxing the limit would affect the whole fleet.
    """
    if "/DaemonSet/" in group:
        text = f"run {group} on {needed} or more nodes, or exclude the DaemonSet from faults"
    elif now == 1:
        one = f"{group} has only one {noun.removesuffix('s')}, so any fault causes an outage"
        text = (
            f"{one}: scale the workload to at least {needed} replicas (a data store needs its own replication for "
            "that), or exclude it from faults"
        )
    else:
        text = f"scale {group} to at least {needed} {noun}, or exclude it from faults"
    return Fix("other", text, _MEMBERS, str(needed), ("group", group))


def join_fixes(fixes: Sequence[Fix]) -> Fix | None:
    """Combine several fixes into one that requires all of their changes. Return None if ``fixes`` is empty."""
    last_end = max((fix.until for fix in fixes if fix.change == "wait" and fix.until), default=None)
    # The longest wait includes the shorter ones.
    needed = (fix for fix in fixes if fix.change != "wait" or fix.until in (None, last_end))
    different = list(dict.fromkeys(needed))
    if len(different) < 2:
        return next(iter(different), None)
    texts = list(dict.fromkeys(fix.text for fix in different))
    kinds = {fix.change for fix in different}
    is_wait = kinds == {"wait"}
    ends = [fix.until for fix in different if fix.until]
    until = max(ends) if is_wait and len(ends) == len(different) else None
    kind = "wait" if is_wait else "setting" if kinds <= {"wait", "setting"} else "other"
    return Fix(kind, join_first(texts, MOST, "; "), until=until)


def agree_on_members(denied: Sequence[Decision]) -> list[Decision]:
    """Return the denials, adjusted so that they all suggest the same replica count for a given workload.

    For example, if one guard suggests 3 replicas and another suggests 4, both decisions will suggest 4.
    """
    fixes = [decision.fix for decision in denied if decision.fix and decision.fix.key == _MEMBERS]
    enough = {fix.place: fix for fix in sorted(fixes, key=_count)}
    return [
        replace(decision, fix=enough[decision.fix.place]) if decision.fix and decision.fix.key == _MEMBERS else decision
        for decision in denied
    ]


def _count(fix: Fix) -> int:
    return whole_number(fix.value or "") or 0
