"""Rules that check whether a multi-zone Auto Scaling group allows zonal shifts and can survive zone loss."""

from __future__ import annotations

from collections import Counter

from simian_army import Target
from simian_army.core.printed_commands import ENABLE_GROUP_SHIFT, aws
from simian_army.monkeys.conformity.rule import Problem, Rule

_OPT_INS = ("simian-army/chaos", "simian-army/chaos.zone-shift")
_ENABLED = "AvailabilityZoneImpairmentPolicy.ZonalShiftEnabled"


def check_spread(target: Target) -> Problem | None:
    """Report a multi-zone Auto Scaling group that has more than half of its instances in a single zone."""
    zones = _listed(target, "AvailabilityZones")
    members = [each for each in _listed(target, "Instances") if isinstance(each, dict)]
    counts = Counter(str(each.get("AvailabilityZone")) for each in members if each.get("LifecycleState") == "InService")
    if len(zones) < 2 or counts.total() < 2:
        return None
    ((zone, most),) = counts.most_common(1)
    total = counts.total()
    even_share = -(-total // len(zones))
    is_lopsided = most > even_share and 2 * most > total
    minimum = target.facts.get("minimum")
    if not is_lopsided and isinstance(minimum, int) and minimum < total:
        return _check_minimum(minimum, len(zones))
    if 2 * most <= total:
        return None
    advice = "run more instances, or add a zone"
    if most > even_share:
        is_suspended = "AZRebalance" in _listed(target, "suspended")
        advice = (
            "resume the AZRebalance process"
            if is_suspended
            else "check the group's scaling activities for failed launches"
        )
    return Problem(
        f"{most} of the group's {total} in-service instances are in {zone} and would be lost in a zone outage; {advice}"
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


def _check_minimum(minimum: int, zones: int) -> Problem | None:
    """Judge a balanced group at its minimum size, so that the finding does not depend on the load."""
    most = -(-minimum // zones)
    if minimum < 2 or 2 * most <= minimum:
        return None
    return Problem(
        f"at the group's minimum size, {most} of its {minimum} instances would be lost in a zone outage; "
        "raise MinSize, or add a zone"
    )


def _listed(target: Target, fact: str) -> list[object]:
    found = target.facts.get(fact)
    return found if isinstance(found, list) else []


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
