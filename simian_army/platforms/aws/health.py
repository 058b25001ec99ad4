"""Assess the health of a group of EC2 instances.

The result shows how many instances are in service, which are changing state, and how many the group can lose before it
falls below its minimum size.
"""

from collections.abc import Container, Mapping, Sequence
from math import ceil

from simian_army.core.model.entities import Fix, Floor, Health, Json, Selector
from simian_army.core.model.fixes import KEEP_MIN_SIZE
from simian_army.core.model.membership import Membership
from simian_army.core.util.errors import PlatformError
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.denials import lacks_permission
from simian_army.platforms.aws.finder import Finder
from simian_army.platforms.aws.groups import ASG, TAG, Group, instance_arn, parse_group
from simian_army.platforms.aws.resources import RESOURCES
from simian_army.platforms.aws.target_health import TargetState, describe_unread_targets, is_checked, read_targets


def health_of(finder: Finder, text: str, *, floors: bool = False) -> Health:
    """Return the health of the group that ``text`` identifies, such as ``account/region/AutoScalingGroup/NAME``.

    An Auto Scaling group is healthy if the desired number of instances are in service, and healthy in all its target
    groups. A tag-based group is healthy if all its instances are running. Set ``floors`` to also find out how many
    instances an Auto Scaling group can lose without falling below its MinSize.

    Raises:
        PlatformError: the group cannot be read.
    """
    group = parse_group(text)
    for resources in RESOURCES.values():
        if group and group.kind in resources.group_kinds:
            account, _, region = group.scope.partition("/")
            return resources.health(finder.lists.region_client(account, region), group)
    if group is None or group.kind not in (ASG, TAG):
        return Health(None, 0, 0, f"health unknown: cannot determine the desired size of {text or 'the group'}")
    return (
        _scaling_group_health(finder, group, floors=floors) if group.kind == ASG else _tag_group_health(finder, group)
    )


def _scaling_group_health(finder: Finder, group: Group, *, floors: bool) -> Health:
    account, _, region = group.scope.partition("/")
    region_client = finder.lists.region_client(account, region)
    found = finder.lists.groups(region_client, AutoScalingGroupNames=[group.name])
    if not found:
        return Health.of_deleted(group)
    obj = found[0]
    capacity = obj.get("DesiredCapacity")
    names = facts.in_service(obj)
    if not isinstance(capacity, int):
        return Health(None, len(names), 0, f"health unknown: AWS did not report the desired capacity of {group}")
    weights = facts.weights(obj)
    wanted = _count_wanted(capacity, weights)
    unchecked = ""
    try:
        target_groups = [read_targets(region_client, [arn]) for arn in obj.get("TargetGroupARNs") or ()]
    except PlatformError as error:
        if not lacks_permission(error):  # older policies lack the permission, and only `instance-terminate` requires it
            raise
        target_groups = []
        unchecked = describe_unread_targets(error)
    serving = _serving(names, target_groups)
    shifted = {target.id for targets in target_groups for target in targets if target.is_shifted}

    detail = f"{len(serving)} of {wanted} instances in {group} are in service"
    if unserved := len(names) - len(serving):
        detail += f" ({unserved} more running, but not passing load balancer health checks)"
    partition = region_client.login.caller().partition
    arns = {name: instance_arn(partition, group.scope, name) for name in names}
    is_weighted = any(weight != 1 for weight in weights.values())
    return Health(
        whole=len(serving) >= wanted,
        ready=len(serving),
        wanted=wanted,
        detail=detail,
        floors=(_min_size(group, obj, serving),) if floors else (),
        moving=", ".join([*facts.changing_members(obj), *_missing_processes(obj)]),
        up=frozenset(arns[name] for name in serving),
        unchecked=unchecked,
        membership=Membership(tuple(facts.lifecycle_states(obj)), {name: weights[name] for name in serving}, capacity),
        moving_fix=_to_settle(obj),
        shifted=frozenset(arns[name] for name in names if name in shifted) if shifted else None,
        weights={arns[name]: weights[name] for name in names} if is_weighted else {},
    )


def _serving(names: list[str], target_groups: Sequence[Sequence[TargetState]]) -> list[str]:
    """Return those of a group's instance IDs that are healthy in all its target groups.

    Auto Scaling alone is not enough: it ignores load balancers by default, and always during the grace period.
    """
    for targets in filter(is_checked, target_groups):
        healthy = {target.id for target in targets if target.is_healthy}
        names = [name for name in names if name in healthy]
    return names


def _count_wanted(capacity: int, weights: Mapping[str, int]) -> int:
    """Convert the desired capacity to a number of instances, taking instance weights into account."""
    missing = capacity - sum(weights.values())
    return len(weights) + max(0, ceil(missing / max(weights.values(), default=1)))


def _missing_processes(obj: Json) -> list[str]:
    """Return a list with one error if the Auto Scaling group's Launch process is suspended, otherwise ``[]``."""
    return (
        ["the group cannot launch instances, because its Launch process is suspended"]
        if "Launch" in facts.suspended(obj)
        else []
    )


def _to_settle(obj: Json) -> Fix | None:
    """Return the fix for the states that last until a user ends them."""
    if "Standby" in facts.lifecycle_states(obj).values():
        return Fix("other", "return the instances in Standby to service, or detach them from the group")
    return Fix("other", "resume the group's Launch process") if "Launch" in facts.suspended(obj) else None


def _min_size(group: Group, obj: Json, serving: Container[str]) -> Floor:
    """Return how many instances an Auto Scaling group can lose without falling below its MinSize.

    If the instances are weighted, assume the worst case: those with the highest weights are lost first.
    """
    name = f"ASG {group.name}"
    minimum = obj.get("MinSize")
    if not isinstance(minimum, int):
        return Floor(name, None, f"{name}: its MinSize is unknown")
    weights = sorted((weight for member, weight in facts.weights(obj).items() if member in serving), reverse=True)
    capacity = sum(weights)
    room = 0
    for weight in weights:
        capacity -= weight
        if capacity < minimum:
            break
        room += 1
    advice = f"raise the desired capacity of {name} above its MinSize, or set {KEEP_MIN_SIZE} to false"
    fix = Fix("setting", advice, KEEP_MIN_SIZE, "false")
    return Floor(name, room, f"{name}: MinSize {minimum}, {sum(weights)} in service", None if room else fix)


def _tag_group_health(finder: Finder, group: Group) -> Health:
    members = finder.find(Selector("instance", fields=(("group", str(group)),)))
    up = frozenset(member.id for member in members if member.facts["state"] == "running")
    ready = len(up)
    wanted = len(members)
    if not wanted:
        return Health(None, 0, 0, f"health unknown: {group} has no instances")
    return Health(ready == wanted, ready, wanted, f"{ready} of {wanted} instances in {group} are running", up=up)
