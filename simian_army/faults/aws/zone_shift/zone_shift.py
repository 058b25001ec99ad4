"""The ``zone-shift`` fault: move traffic away from a zone with an ARC zonal shift, then cancel the shift."""

import re
from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import ClassVar

from msgspec import field

from simian_army.core.fault_options import NOBODY, FaultOptions
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Selector, Target
from simian_army.core.model.params import Param, Params, read_params
from simian_army.core.model.tag_spellings import spelled_for, usual_tags
from simian_army.core.util.errors import Gone, PlatformError, Refused, Throttled, Unknown
from simian_army.core.util.patterns import matches_patterns
from simian_army.core.util.printed_commands import ENABLE_GROUP_SHIFT, aws, aws_fields
from simian_army.core.util.text import quoted
from simian_army.faults.aws.common import GROUP_PERMISSIONS, READ_PERMISSIONS, AwsFault, expect_free, last_check
from simian_army.faults.aws.container_hosts import expect_no_nodes, never_on_nodes
from simian_army.faults.aws.scaling_groups import expect_no_refresh
from simian_army.faults.aws.zone_shift.members import read_members
from simian_army.faults.aws.zone_shift.zones import ZoneChoice, last_left, read_zones, shift_of_others
from simian_army.platforms.aws.resources.eks_clusters import EksClusters
from simian_army.platforms.aws.resources.load_balancers import LoadBalancers, TargetGroups, groups_behind
from simian_army.platforms.aws.zonal_shifts import ARC, FAULT, SHIFTS, Shift, active_shifts, comment_of

MINUTE = timedelta(minutes=1)
CLUSTER_OPT_IN = f"simian-army/chaos.{FAULT}"

_ZONE = r"[a-z]+(-[a-z]+)+-\d+[a-z]|[a-z]+\d+-az\d+"
_EFFECTS = {
    LoadBalancers.kind: "no new requests will go to {zone}, which has {there} of the {total} healthy targets",
    EksClusters.kind: (
        "all pods in {zone}, which has {there} of the {total} nodes, will stop receiving traffic, even those that "
        "have not opted in. No new pods will start in that zone. EKS may take several minutes to apply or undo the "
        "shift"
    ),
    "asg": (
        "the Auto Scaling group will stop scaling in, and will not launch instances in {zone}. Existing instances in "
        "that zone ({there} of {total} capacity units) will still receive traffic unless you also start a zonal shift "
        "on their load balancer"
    ),
}

_MAX_PERCENT = 50  # one of two zones


class ZoneShift(AwsFault):
    """Shift a load balancer, Auto Scaling group or EKS cluster away from one zone.

    - `hold` must be at least a minute.
    - Zonal shift must be enabled on the target. See the [other requirements](../guides/aws.md#zonal-shifts).
    """

    _started: dict[str, str] = field(default_factory=dict)  # shift IDs by comment, as lists are eventually consistent
    name: ClassVar[str] = FAULT
    target_kind: ClassVar[str] = LoadBalancers.kind
    other_target_kinds: ClassVar[tuple[str, ...]] = ("asg", EksClusters.kind)
    other_marked_kinds: ClassVar[tuple[str, ...]] = (SHIFTS,)
    unavailable: ClassVar[str] = NOBODY
    shifts_zone: ClassVar[bool] = True
    shortest_hold: ClassVar[timedelta] = MINUTE
    without_agent: ClassVar[str] = "AWS ends the shift about a minute after the fault's deadline"
    params: ClassVar[Params] = {
        "zone": Param(
            str,
            "zone name or ID. If another `zone-shift` fault is active, the default is that fault's zone; otherwise, "
            "it is the least recently shifted zone that the target can afford to lose",
            example="eu-west-1a",
        ),
        "max_percent": Param(
            int,
            "deny the fault if the affected zone has more than this percentage of total capacity (instances, nodes, "
            "or healthy targets per target group)",
            default=_MAX_PERCENT,
            least=1,
            most=100,
            unit="percent",
            admin_if=lambda percent: percent > _MAX_PERCENT,
        ),
        "all_pods_of": Param(
            list[str],
            "names or patterns of EKS clusters where the fault may affect pods even if they have not opted in",
            example=["shop"],
            admin_only=True,  # it overrides opt-ins, as the `use` of a game day step does
        ),
    }
    undo: ClassVar[Mapping[str, str]] = {"zone": "the ID of the zone that traffic is shifted away from"}
    permissions: ClassVar[tuple[tuple[str], ...]] = (
        *READ_PERMISSIONS,
        *GROUP_PERMISSIONS,
        ("ec2:DescribeAvailabilityZones",),
        *((action,) for action in (*LoadBalancers.trial_reads, *EksClusters.trial_reads)),
        (f"{ARC}:GetManagedResource",),
        (f"{ARC}:ListAutoshifts",),
        (f"{ARC}:ListZonalShifts",),
        (f"{ARC}:StartZonalShift",),
        (f"{ARC}:CancelZonalShift",),
    )
    optional_permissions: ClassVar[tuple[tuple[str], ...]] = GROUP_PERMISSIONS
    permissions_by_kind: ClassVar[Mapping[str, Sequence[tuple[str]]]] = {
        EksClusters.kind: [(action,) for action in EksClusters.trial_reads]
    }

    @classmethod
    def check_params(cls, fault: Fault) -> None:
        """Refuse a ``zone`` parameter that is not a zone name or ID (for example, a region name)."""
        zone = read_params(fault, cls.params)["zone"]
        if zone is not None and not re.fullmatch(_ZONE, zone):
            raise Refused(f"zone {quoted(zone)} is not a zone name (such as eu-west-1a) or ID (such as euw1-az1)")

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for a load balancer's target groups, or an Auto Scaling group's instances."""
        target = fault.target
        if target.kind == "asg":
            return Selector("instance", fields=(("group", target.group),))
        groups = groups_behind(self.port.region(target), target.id) if target.kind == LoadBalancers.kind else ()
        names = tuple(group["TargetGroupName"] for group in groups)
        return Selector(TargetGroups.kind, (target.scope,), names=names) if names else None

    def applied_params(self, fault: Fault) -> Json:
        """Return the ID of the zone that was chosen."""
        return {"zone": (fault.undo or {}).get("zone")}

    def always_denied_because(self, fault: Fault) -> str:
        """Return why the fault would harm a Kubernetes node, if it would."""
        return never_on_nodes(self.port, fault)

    def prepare(self, fault: Fault) -> Json | None:
        params = read_params(fault, self.params)
        target = fault.target
        region = self.port.region(fault.target)
        for problem in FaultOptions.of(self).find_hold_problems(fault.kind, fault.hold):
            raise Refused(f"{problem.text}, {problem.hint}")
        obj = expect_free(self.port, fault)
        if target.kind == EksClusters.kind:
            _expect_consent_for_pods(target, obj, params["all_pods_of"] or ())
        expect_no_nodes(self.port, fault)
        expect_no_refresh(self.port, fault)
        managed = self._managed(target)
        if managed is None:
            raise Refused(f"{target}: zonal shift is not enabled; enable it with `{_enabling(target)}`")
        zones = read_zones(region, managed.get("appliedWeights") or ())
        if not zones:
            raise Refused(f"{target}: AWS reports no zones for this resource; try again later")
        shifts = active_shifts(region)
        choice = ZoneChoice(target, zones, read_members(region, target, obj), params["max_percent"])
        wanted = params["zone"] or next((shift.zone for shift in shifts if shift.mark), "")
        zone = choice.named(wanted) if wanted else choice.next_in_turn(last_left(region, target))
        self._expect_no_other_shift(target, zone.id, shifts)
        return {"zone": zone.id}

    def warnings(self, fault: Fault) -> Sequence[str]:
        """Return a warning that explains how shifting away from the chosen zone will affect the target."""
        target = fault.target
        region = self.port.region(fault.target)
        (zone,) = read_zones(region, [_zone(fault)])
        members = read_members(region, target, expect_free(self.port, fault))
        there = sum(each.by_zone.get(zone.name, 0) for each in members)
        total = sum(each.total for each in members)
        return [_EFFECTS[target.kind].format(zone=zone, there=there, total=total)]

    def inject(self, fault: Fault, mark: Mark) -> None:
        target = fault.target
        region = self.port.region(fault.target)
        comment = comment_of(mark)
        # Check again: ARC would let this shift cancel a practice run, or take precedence over an autoshift.
        with last_check("no zonal shift was started"):
            self._expect_no_other_shift(target, _zone(fault), active_shifts(region))
        expiry = f"{fault.hold // MINUTE + 1}m"  # after the deadline, so that the revert comes first
        answer = region.act(
            ARC,
            "StartZonalShift",
            resourceIdentifier=target.id,
            awayFrom=_zone(fault),
            expiresIn=expiry,
            comment=comment,
        )
        self._started[comment] = Shift.of(answer).id

    def observe(self, fault: Fault) -> Evidence:
        """Check that Application Recovery Controller (ARC) has applied the shift."""
        zone = _zone(fault)
        managed = self._managed(fault.target)
        if managed is None:
            return Evidence(holds=False, detail="the resource was deleted, or zonal shift was disabled")
        listed = [(Shift.of(raw), raw.get("appliedStatus")) for raw in managed.get("zonalShifts") or ()]
        ours = next(((shift.id, status) for shift, status in listed if shift.mark and shift.zone == zone), None)
        if ours is None:
            return Evidence(
                holds=False,
                detail=f"the zonal shift that this fault started for {zone} was not found in Application Recovery "
                "Controller (ARC)",
            )
        name, status = ours
        weight = (managed.get("appliedWeights") or {}).get(zone)
        if status != "APPLIED":
            return Evidence(holds=False, detail=f"ARC has not applied the zonal shift {name} (status: {status})")
        if weight:
            return Evidence(
                holds=False,
                detail=f"Application Recovery Controller (ARC) has not yet shifted traffic away from {zone}",
                under_way=True,
            )
        return Evidence(holds=True, detail=f"ARC shifted traffic away from {zone} (zonal shift {name})")

    def ends_because(self, fault: Fault) -> str:
        """If another zonal shift conflicts with the fault, return why the fault must end; otherwise an empty string.

        For example, AWS may start an autoshift away from an impaired zone. The fault's shift would override the
        autoshift, and keep sending traffic to that zone.
        """
        region = self.port.region(fault.target)
        shifts = active_shifts(region)
        return shift_of_others(region, shifts) or _second_zone(_zone(fault), shifts)

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        shifts = self._shifts_of(fault.target)
        comment = comment_of(mark)
        ours = [shift.id for shift in shifts if shift.belongs_to(mark)]
        if (started := self._started.get(comment)) and started not in (shift.id for shift in shifts):
            ours.append(started)
        results = [self._cancel(fault.target, name) for name in ours]
        self._started.pop(comment, None)
        kept = [
            f"the zonal shift {shift.id} was left active because its comment ({quoted(shift.comment)}) "
            "does not refer to this run"
            for shift in shifts
            if shift.id not in ours
        ]
        return Evidence(holds=True, detail="; ".join([*(results or ["this run has no active zonal shift"]), *kept]))

    def _shifts_of(self, target: Target) -> list[Shift]:
        """Return the target's active zonal shifts, falling back to ``GetManagedResource`` if listing them fails.

        The fallback matters during a revert: we may be reverting precisely because the shifts cannot be listed.
        """
        try:
            return [shift for shift in active_shifts(self.port.region(target)) if shift.resource == target.id]
        except PlatformError:
            if (managed := self._managed(target)) is None:
                raise
            return [Shift.of(raw) for raw in managed.get("zonalShifts") or ()]

    def _cancel(self, target: Target, name: str) -> str:
        """Cancel a shift, and describe the result.

        Raises:
            Refused, Forbidden, PlatformError, Unknown: the cancellation failed or was not confirmed, so the zonal shift
                may still be active.
        """
        region = self.port.region(target)
        try:
            answer = region.act(ARC, "CancelZonalShift", zonalShiftId=name)
        except (Refused, Gone) as error:  # perhaps it has just expired, or the watchdog was faster
            if isinstance(error, Throttled) or name in (shift.id for shift in active_shifts(region)):
                raise
            return f"the zonal shift {name} had already ended"
        if (status := answer.get("status")) not in ("CANCELED", "EXPIRED"):
            raise Unknown(f"{target}: the zonal shift {name} is still {status} despite the cancellation request")
        return f"cancelled the zonal shift {name}, which had moved traffic away from {answer.get('awayFrom')}"

    def _managed(self, target: Target) -> Json | None:
        """Look up the target in Application Recovery Controller (ARC). Return None if zonal shift is not enabled."""
        try:
            return self.port.region(target).read(ARC, "GetManagedResource", resourceIdentifier=target.id)
        except Gone:
            return None

    def _expect_no_other_shift(self, target: Target, zone: str, shifts: Sequence[Shift]) -> None:
        """Refuse if another zonal shift is active.

        Simian Army's own shifts of other resources are allowed if they move traffic away from the same zone.
        """
        if others := shift_of_others(self.port.region(target), shifts):
            raise Refused(f"{target}: {others}; wait until that shift ends")
        for shift in shifts:
            if (mark := shift.mark) and shift.resource == target.id:
                raise Refused(
                    f"{target}: another fault is already active (run {quoted(mark.run)}, fleet {quoted(mark.fleet)})"
                )
        if second := _second_zone(zone, shifts):
            raise Refused(f"{target}: {second}; wait until that shift ends, or use the same zone")


def _second_zone(zone: str, shifts: Sequence[Shift]) -> str:
    """Return an error message if another fault is shifting traffic away from a zone other than ``zone``.

    Otherwise, return an empty string.

    Two faults that start at the same time cannot detect each other, so this check is repeated during the fault.
    """
    other = next((shift.zone for shift in shifts if shift.mark and shift.zone != zone), "")
    return other and f"another {FAULT} is moving traffic away from {other}, and only one zone can be shifted at a time"


def _zone(fault: Fault) -> str:
    return str((fault.undo or {}).get("zone", ""))


def _expect_consent_for_pods(target: Target, cluster: Json, accepted: Sequence[str]) -> None:
    """Require an explicit cluster-wide opt-in for a zonal shift of an EKS cluster.

    This is needed because the shift also affects pods that have not opted in.

    The cluster must have the ``CLUSTER_OPT_IN`` tag, and must be listed in the ``all_pods_of`` parameter
    (``accepted``).
    """
    missing = []
    if usual_tags(cluster["Tags"]).get(CLUSTER_OPT_IN) != "enabled":
        tag = aws_fields(**{spelled_for(target, CLUSTER_OPT_IN): "enabled"})
        command = aws("eks tag-resource --region {} --resource-arn {} --tags {}", _region(target), target.id, tag)
        missing.append(f"the cluster's owner must opt in on behalf of all pods by running `{command}`")
    if not accepted or not matches_patterns(target.name, tuple(accepted)):
        missing.append(f"the fault's `params` must include `all_pods_of: [{target.name}]`")
    if missing:
        raise Refused(f"{target}: a zonal shift also affects pods that have not opted in; {', and '.join(missing)}")


def _enabling(target: Target) -> str:
    """Return the command that enables zonal shift on a target."""
    commands = {
        LoadBalancers.kind: (
            "elbv2 modify-load-balancer-attributes --region {} --load-balancer-arn {} "
            "--attributes Key=zonal_shift.config.enabled,Value=true"
        ),
        EksClusters.kind: "eks update-cluster-config --region {} --name {} --zonal-shift-config enabled=true",
        "asg": ENABLE_GROUP_SHIFT,
    }
    return aws(commands[target.kind], _region(target), target.id if target.kind == LoadBalancers.kind else target.name)


def _region(target: Target) -> str:
    return target.scope.partition("/")[2]
