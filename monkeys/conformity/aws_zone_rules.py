"""Rules that check whether a multi-zone Auto Scaling group allows zonal shifts and can survive zone loss."""

from collections import Counter
from math import ceil

from simian_army import Target
from simian_army.core.util.printed_commands import ENABLE_GROUP_SHIFT, aws
from simian_army.monkeys.conformity.rule import Problem, Rule

_OPT_INS = ("simian-army/chaos", "simian-army/chaos.zone-shift")
_ENABLED = "AvailabilityZoneImpairmentPolicy.ZonalShiftEnabled"


def check_spread(target: Target) -> Problem | None:
    """Report a multi-zone Auto Scaling group that has more than half of its instances in a single zone."""
    zones = _listed(target, "AvailabilityZones")
    instances_by_zone = _count_in_service(target)
    total = instances_by_zone.total()
    if len(zones) < 2 or total < 2:
        return None

    fullest_zone, fullest_count = instances_by_zone.most_common(1)[0]
    is_uneven = fullest_count > ceil(total / len(zones))  # more than an even spread would put there
    has_majority = 2 * fullest_count > total
    is_lopsided = is_uneven and has_majority
    minimum = target.facts.get("minimum")
    if not is_lopsided and isinstance(minimum, int) and minimum < total:
        # The group is balanced now, but can scale in. Judge its smallest size, so the result does not vary with load.
        return _check_minimum(minimum, len(zones))
    if not has_majority:
        return None

    if not is_uneven:  # even the best spread has a majority, such as 2 of 3 instances in two zones
        advice = "run more instances, or add a zone"
    elif "AZRebalance" in _listed(target, "suspended"):
        advice = "resume the AZRebalance process"
    else:
        advice = "check the group's scaling activities for failed launches"
    return Problem(
        f"{fullest_count} of the group's {total} in-service instances are in {fullest_zone} and would be lost in a "
        f"zone outage; {advice}"
    )


def check_zonal_shift(target: Target) -> Problem | None:
    """Report a multi-zone Auto Scaling group that has opted in to faults but has zonal shift disabled."""
    has_opted_in = any(target.labels.get(key) == "enabled" for key in _OPT_INS)
    if not has_opted_in or len(_listed(target, "AvailabilityZones")) < 2 or target.facts.get(_ENABLED):
        return None
    return Problem(
        "zonal shift is not enabled, so you cannot shift this Auto Scaling group away from an impaired zone or run "
        "zone-shift faults on it; enable zonal shift for the group",
        aws(ENABLE_GROUP_SHIFT, target.scope.partition("/")[2], target.name),
    )


def _count_in_service(target: Target) -> Counter[str]:
    """Return the number of in-service instances in each of the group's zones."""
    counts: Counter[str] = Counter()
    for instance in _listed(target, "Instances"):
        if isinstance(instance, dict) and instance.get("LifecycleState") == "InService":
            counts[str(instance.get("AvailabilityZone"))] += 1
    return counts


def _check_minimum(minimum: int, zone_count: int) -> Problem | None:
    """Judge a balanced group at its minimum size, so that the finding does not depend on the load."""
    fullest_count = ceil(minimum / zone_count)
    has_majority = 2 * fullest_count > minimum
    if minimum < 2 or not has_majority:
        return None
    return Problem(
        f"at the group's minimum size, {fullest_count} of its {minimum} instances would be lost in a zone outage; "
        "raise MinSize, or add a zone"
    )


def _listed(target: Target, fact: str) -> list[object]:
    value = target.facts.get(fact)
    return value if isinstance(value, list) else []


RULES = (
    Rule(
        "asg-zone-spread",
        "warning",
        "Losing one zone would take down more than half of the group's instances.",
        check_spread,
        facts=("AvailabilityZones", "Instances", "suspended"),
        kinds=("asg",),
        platform="aws",
    ),
    Rule(
        "asg-zonal-shift",
        "info",
        "The Auto Scaling group has opted in to fault injection, but zonal shift is not enabled.",
        check_zonal_shift,
        facts=("AvailabilityZones", _ENABLED),
        kinds=("asg",),
        platform="aws",
    ),
)
