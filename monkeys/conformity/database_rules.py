"""Conformity rules that flag AWS database and cache settings that make a failover disruptive or impossible."""

from collections.abc import Mapping, Sequence
from typing import Any

from simian_army import Target
from simian_army.core.util.printed_commands import aws
from simian_army.monkeys.conformity.rule import Problem, Rule


def check_zones(target: Target) -> Problem | None:
    """Report a database cluster whose writer and readers are all in one zone."""
    members = _members(target)
    zones = {member["zone"] for member in members}
    if len(members) < 2 or len(zones) != 1 or not all(zones):
        return None
    return Problem(f"the cluster's {len(members)} instances are all in {zones.pop()}; add a reader in another zone")


def check_parameters(target: Target) -> Problem | None:
    """Report pending parameter changes that an unplanned failover could apply.

    No command is suggested, because the fix restarts the database.
    """
    waiting = [member["name"] for member in _members(target) if member["pendingReboot"]]
    if not waiting:
        return None
    return Problem(
        f"parameter changes on {', '.join(waiting)} are pending a reboot, and a failover may apply them "
        "unexpectedly; reboot at a convenient time, or roll back the changes"
    )


def check_cache_standby(target: Target) -> Problem | None:
    """Report a cache without automatic failover."""
    if target.facts.get("standbys") == 0:
        return Problem("the cache has a primary without a replica, so data is lost if that node fails; add a replica")
    if target.facts.get("automaticFailover") != "disabled":
        return None
    # Omit --apply-immediately, which would also apply any other pending changes.
    modify = "elasticache modify-replication-group --replication-group-id {} --automatic-failover-enabled --region {}"
    return Problem(
        "no replica is promoted automatically if the primary fails; enable automatic failover",
        aws(modify, target.name, target.scope.partition("/")[2]),
    )


def _members(target: Target) -> Sequence[Mapping[str, Any]]:
    members = target.facts.get("members")
    return members if isinstance(members, list) else []


RULES = (
    Rule(
        "database-zones",
        "warning",
        "The writer and readers are in one zone, so a zone outage takes them all down.",
        check_zones,
        kinds=("database",),
        platform="aws",
    ),
    Rule(
        "database-parameters",
        "warning",
        "Parameter changes are pending, and a failover could apply them unexpectedly.",
        check_parameters,
        kinds=("database",),
        platform="aws",
    ),
    Rule(
        "cache-standby",
        "warning",
        "The cache has no automatic failover, so losing a primary causes an outage.",
        check_cache_standby,
        kinds=("cache",),
        platform="aws",
        for_kind="cache",
    ),
)
