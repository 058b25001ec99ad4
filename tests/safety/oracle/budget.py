"""The reference implementation of the ``budget`` guard."""

import math
from collections.abc import Mapping, Sequence
from datetime import date, datetime, time, timedelta
from fractions import Fraction
from typing import Any

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase
from tests.safety.oracle.blackouts import UnknownError, is_holiday
from tests.safety.oracle.case import Case, duration, harmed, places

HOUR = timedelta(hours=1)
DAY = timedelta(days=1)
DEFAULTS = {"concurrent": 3, "per_day": 20, "per_group": 1, "max_percent": 34, "cooldown": "1h"}


def budget(case: Case) -> bool:
    """The budget of the fleet has room, and that of the monkey, which counts only its own faults."""
    counted = [fault for fault in case.scene.recent if fault.phase is not Phase.DENIED]
    own = [fault for fault in counted if fault.entry == case.scene.entry]
    own_limits = case.config.monkey(case.scene.entry).get("budget", {})
    try:
        return _has_room(case, _fleet_limits(case), counted) and _has_room(case, own_limits, own)
    except UnknownError:
        return False


def _fleet_limits(case: Case) -> Mapping[str, Any]:
    return {**DEFAULTS, **case.config.safety.get("budget", {})}


def _has_room(case: Case, limits: Mapping[str, Any], counted: Sequence[Attempt]) -> bool:
    target = case.target
    now = case.scene.now
    still_open = [fault for fault in counted if fault.open]
    group = [fault for fault in still_open if in_same_group(case, fault)]
    in_namespace = target.platform == "kubernetes" and bool(target.scope)
    namespace = [fault for fault in still_open if fault.scope == target.scope]
    checks = [
        _fewer(len(still_open), limits.get("concurrent")),
        _fewer(sum(_is_within(now - fault.at, HOUR) for fault in counted), limits.get("per_hour")),
        _rate(now, counted, limits.get("per_day")),
        _fewer(len(group), limits.get("per_group")),
        not in_namespace or _fewer(len(namespace), limits.get("per_namespace")),
        *(_in_place(case, still_open, kind, limits.get(f"per_{kind}")) for kind in ("node", "zone", "region")),
        _share_of_group(case, group, limits.get("max_percent")),
        limits.get("max_percent") is None or _shares_of_others(case, still_open, limits["max_percent"]),
        not in_namespace or _share(namespace, target.id, case.scene.scope_size, limits.get("max_percent_namespace")),
        case.waives("cooldown")
        or _cooled_down(case, [fault.at for fault in counted if in_same_group(case, fault)], limits.get("cooldown")),
    ]
    return all(checks)


def in_same_group(case: Case, fault: Attempt) -> bool:
    """Whether an earlier fault was in the target's group.

    All nodes are one group, and nothing else has no scope. Other targets without a group are counted with their peers,
    and with everything in their scope that has no group either.
    """
    target = case.target
    is_peer = any(fault.target == peer.id for peer in case.scene.peers)
    if target.kind == "node":
        return not fault.scope or is_peer
    if target.group:
        return fault.group == target.group
    return is_peer or (not fault.group and fault.scope == target.scope)


def _fewer(count: int, limit: int | None) -> bool:
    return limit is None or count < limit


def _rate(now: datetime, counted: Sequence[Attempt], limit: Any) -> bool:
    """A whole number in 24 hours. A fraction is one in that many days, rounded up; 0 is never."""
    if limit is None:
        return True
    rate = Fraction(str(limit))
    if rate == 0:
        return False
    count, days = (int(rate), 1) if rate >= 1 else (1, math.ceil(1 / rate))
    return sum(_is_within(now - fault.at, days * DAY) for fault in counted) < count


def _is_within(ago: timedelta, period: timedelta) -> bool:
    """A fault begins some seconds after its run, and must not keep off the run one period later."""
    return ago < period - min(timedelta(seconds=30), period / 20)


def _in_place(case: Case, still_open: Sequence[Attempt], kind: str, limit: int | None) -> bool:
    """A fault in an unknown place counts in every place; a target in an unknown place is denied."""
    if limit is None:
        return True
    here = places(case.target, kind)
    if here is None:
        return False
    return all(sum(place in fault.places.get(kind, (place,)) for fault in still_open) < limit for place in here)


def _share_of_group(case: Case, faults: Sequence[Attempt], percent: int | None) -> bool:
    """For a workload it is the share of its pods: those that stop at once, and those that have a fault."""
    target = case.target
    scene = case.scene
    if target.kind == "asg" and target.group.endswith(f"/{target.name}") and not scene.health:
        return True  # it is the group, and none of its instances stops
    one_is_allowed = case.config.at_least_one and bool(percent) and target.kind in ("pod", "instance", "deployment")
    others = {fault.target for fault in faults} - {target.id}
    if target.kind != "deployment" or percent is None:
        return (one_is_allowed and not others) or _share(faults, target.id, len(scene.peers), percent)
    health = (scene.group_health or {}).get(target.group)
    stops_own_pods = scene.group_health is not None and any(
        other.group == target.group for other in scene.blast_radius or ()
    )
    if health is None or health.whole is None:
        return health is None and not stops_own_pods
    going = health.wanted if scene.most_unavailable is None else scene.most_unavailable
    if one_is_allowed and len(others) + going == 1:
        return True
    return not health.wanted or len(others) + going <= health.wanted * percent // 100


def _shares_of_others(case: Case, still_open: Sequence[Attempt], percent: int) -> bool:
    """Of every other group, the members that stop at once, and those that have a fault, are that share or only one."""
    scene = case.scene
    own = case.target.group if case.target.kind == "deployment" else ""
    if scene.group_health is None or percent == 100:
        return True
    stopping = [other for other in harmed(scene.blast_radius) if not other.facts.get("terminating")]
    for group in {other.group for other in stopping} - {"", own}:
        members = {other.id for other in stopping if other.group == group}
        going = min(len(members), len(members) if scene.most_unavailable is None else scene.most_unavailable)
        affected = going + len({fault.target for fault in still_open if fault.group == group} - members)
        health = scene.group_health.get(group)
        known = health is not None and health.whole is not None
        if going == 0 or (affected == 1 and percent > 0) or (known and health.wanted == 0):
            continue
        zones = scene.partial.zones if scene.partial else 0
        if known and zones and percent > 0 and (affected - 1) * zones < health.wanted:  # an even share, rounded up
            continue
        if not known or affected * 100 > health.wanted * percent:
            return False
    return True


def _share(faults: Sequence[Attempt], target: str, members: int | None, percent: int | None) -> bool:
    """Members with a fault at once, this one included, are at most that share, rounded down."""
    if percent is None:
        return True
    if members is None:
        return False
    return len({fault.target for fault in faults} | {target}) <= members * percent // 100


def _cooled_down(case: Case, begun: Sequence[datetime], cooldown: str | None) -> bool:
    if cooldown in (None, "0s") or not begun:
        return True
    last = max(begun)
    if "working" not in cooldown:
        return not _is_within(case.scene.now - last, duration(cooldown))
    return not _is_within(case.scene.now - last, _working_days_later(case, last, int(cooldown.split()[0])) - last)


def _working_days_later(case: Case, moment: datetime, count: int) -> datetime:
    """The same local time so many working days later. On a day off it counts from the midnight before the next one."""
    local = moment.astimezone(case.config.zone)
    day = local.date()
    at = local.time()
    if _is_day_off(case, day):
        day = _next_working_day(case, day)
        at = time(0)
    for _ in range(count):
        day = _next_working_day(case, day)
    found = [datetime.combine(day, at.replace(fold=fold), case.config.zone) for fold in (0, 1)]
    return max(found, key=datetime.timestamp)


def _next_working_day(case: Case, day: date) -> date:
    day += DAY
    while _is_day_off(case, day):
        day += DAY
    return day


def _is_day_off(case: Case, day: date) -> bool:
    limits = _fleet_limits(case)
    workdays = limits.get("workdays", ("mon", "tue", "wed", "thu", "fri"))
    holidays = limits.get("holidays")
    return f"{day:%a}".lower() not in workdays or (holidays is not None and is_holiday(holidays, day))
