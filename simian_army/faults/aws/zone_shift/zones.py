"""Choose the Availability Zone to shift traffic away from.

The target must be able to tolerate losing that zone, and there must be no conflicting zonal shift.
"""

from collections.abc import Collection, Mapping, Sequence

from simian_army.core.model.entities import Target
from simian_army.core.plugins.ports.aws import AwsRegion
from simian_army.core.util.errors import Refused
from simian_army.core.util.text import quoted
from simian_army.core.util.values import Value
from simian_army.faults.aws.zone_shift.members import Members
from simian_army.platforms.aws.zonal_shifts import ARC, Shift

_AUTOSHIFT = "AWS is shifting traffic away from {} (autoshift), so that zone may be impaired"
_STARTED_BY = {"PRACTICE_RUN": "an ARC practice run", "FIS_EXPERIMENT": "an FIS experiment"}


class Zone(Value):
    """An Availability Zone.

    The same zone can have different names in different AWS accounts, but its ID is always the same.
    """

    id: str
    name: str

    def __str__(self) -> str:
        return f"{self.name} ({self.id})"


def read_zones(region: AwsRegion, ids: Collection[str]) -> list[Zone]:
    """Return the zones with these IDs, sorted."""
    found = region.read("ec2", "DescribeAvailabilityZones").get("AvailabilityZones") or ()
    names = {zone.get("ZoneId"): str(zone.get("ZoneName")) for zone in found}
    return [Zone(zone, names[zone]) for zone in sorted(ids) if zone in names]


def shift_of_others(region: AwsRegion, shifts: Sequence[Shift]) -> str:
    """Describe an active zonal shift in this region that Simian Army did not start, or return an empty string.

    Shifts on other resources count too: they may indicate that a zone is impaired, and our shift could send more
    traffic to that zone.
    """
    for autoshift in region.each(ARC, "ListAutoshifts", "items", status="ACTIVE"):
        return _AUTOSHIFT.format(autoshift.get("awayFrom"))
    for shift in (shift for shift in shifts if shift.mark is None):
        if shift.type == "ZONAL_AUTOSHIFT":
            return _AUTOSHIFT.format(shift.zone)
        who = _STARTED_BY.get(shift.type, "another user")
        return (
            f"{who} is shifting traffic for {shift.resource} away from {shift.zone} (comment: {quoted(shift.comment)})"
        )
    return ""


class ZoneChoice(Value):
    """Chooses the Availability Zone to shift traffic away from.

    A zone qualifies only if it has at most ``max_percent`` of the instances, nodes or load balancer targets.
    """

    target: Target
    zones: Sequence[Zone]
    members: Sequence[Members]
    max_percent: int

    def named(self, name: str) -> Zone:
        """Return the zone with this name or ID.

        Raises:
            Refused: the target is not in that zone, or cannot tolerate losing the zone.
        """
        zone = next((zone for zone in self.zones if name in (zone.name, zone.id)), None)
        if zone is None:
            raise Refused(f"{self.target} is not in zone {name}; its zones are {', '.join(map(str, self.zones))}")
        if objection := self._objection(zone):
            raise Refused(f"{self.target}: {objection}")
        return zone

    def next_in_turn(self, last_left: Mapping[str, float]) -> Zone:
        """Choose the least recently shifted zone whose loss the target can tolerate.

        ``last_left`` maps each zone ID to the time of the last shift away from that zone.

        Raises:
            Refused: there is no zone that the target can safely lose.
        """
        objections = {zone: self._objection(zone) for zone in self.zones}
        possible = [zone for zone in self.zones if not objections[zone]]
        if not possible:
            fullest = sorted(self.zones, key=self._count, reverse=True)
            raise Refused(f"{self.target}: cannot shift traffic away from any zone: {objections[fullest[0]]}")
        return min(possible, key=lambda zone: last_left.get(zone.id, 0.0))

    def _count(self, zone: Zone) -> int:
        return sum(members.by_zone.get(zone.name, 0) for members in self.members)

    def _objection(self, zone: Zone) -> str:
        if not self.members:
            return "no zone has healthy targets, instances or nodes, so a shift would test nothing"
        if not self._count(zone):
            return f"the resource has no capacity in {zone}, so a zonal shift would have no effect; choose another zone"
        for members in self.members:
            there = members.by_zone.get(zone.name, 0)
            total = sum(members.by_zone.get(each.name, 0) for each in self.zones)
            if there and there == total:
                return (
                    f"all {members.what} are in {zone}, so no other zone could take over; add capacity in another zone"
                )
            if there * 100 > self.max_percent * total:
                return (
                    f"{there} of {total} {members.what} are in {zone}, but a shift may affect at most "
                    f"{self.max_percent}%; add capacity in other zones, or raise `max_percent` in the fault's `params`"
                )
        return ""


def last_left(region: AwsRegion, target: Target) -> dict[str, float]:
    """Map each zone ID to the Unix time at which the target's traffic was last shifted away from that zone.

    Only cancelled shifts count, because this fault ends its shifts by cancelling them.
    """
    found = region.each(ARC, "ListZonalShifts", "items", status="CANCELED", resourceIdentifier=target.id)
    return {zone: began for began, zone in sorted((float(each["startTime"]), each["awayFrom"]) for each in found)}
