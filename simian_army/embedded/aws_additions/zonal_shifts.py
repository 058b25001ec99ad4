"""Extend moto to simulate zonal shifts in AWS Application Recovery Controller (ARC).

This includes the resource attributes that relate to zonal shifts.
"""

import re
from datetime import datetime, timedelta
from typing import ClassVar
from uuid import uuid4

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.embedded.aws_additions.base import Addition, AwsError, AwsRequest, Body, HttpAnswer

MANUAL = "ZONAL_SHIFT"
_LONGEST = timedelta(hours=72)
_LONGEST_COMMENT = 128


class ZonalShifts(Addition):
    """Simulates ARC zonal shifts in one account. A shift applies immediately, and expires according to ``clock``.

    - ``managed``: the zone IDs of each resource that has zonal shift enabled, by ARN. Tests fill it in.
    - ``shifts``: every shift that was started, in ARC's format.
    - ``autoshifts``: when each autoshift started, by zone ID. An autoshift affects every resource in its zone.
    """

    service: ClassVar[str] = "arc-zonal-shift"

    def __init__(self) -> None:
        self.clock: Clock = SystemClock()
        self.managed: dict[str, list[str]] = {}
        self.shifts: list[Body] = []
        self.autoshifts: dict[str, datetime] = {}

    def active(self, arn: str = "") -> list[Body]:
        """Return the active zonal shifts for the resource with this ARN, or for all resources if ``arn`` is empty."""
        for shift in self.shifts:
            if shift["status"] == "ACTIVE" and shift["expiryTime"] <= self.clock.now():
                shift["status"] = "EXPIRED"
        return [each for each in self.shifts if each["status"] == "ACTIVE" and arn in ("", each["resourceIdentifier"])]

    def add(self, arn: str, zone: str, comment: str, kind: str = MANUAL, lasts: timedelta = timedelta(hours=1)) -> Body:
        """Start a zonal shift without validation. ``kind`` is ``MANUAL``, ``PRACTICE_RUN`` or ``FIS_EXPERIMENT``."""
        now = self.clock.now()
        times = {"startTime": now, "expiryTime": now + lasts}
        about = {"resourceIdentifier": arn, "awayFrom": zone, "comment": comment, "shiftType": kind}
        self.shifts.append({"zonalShiftId": str(uuid4()), "status": "ACTIVE", **about, **times})
        return self.shifts[-1]

    def start_zonal_shift(self, request: AwsRequest) -> Body:
        """Start a manual zonal shift, cancelling any practice run or experiment on the resource.

        An autoshift stays active, but the manual shift takes precedence.
        """
        arn, zone, comment = (request.params[key] for key in ("resourceIdentifier", "awayFrom", "comment"))
        length = re.fullmatch(r"([1-9][0-9]{0,3})([mh])", request.params["expiresIn"])
        lasts = timedelta(minutes=int(length[1]) * (60 if length[2] == "h" else 1)) if length else None
        if zone not in self._zones(arn):
            raise AwsError("ValidationException", f"InvalidAz: {zone}")
        if lasts is None or lasts > _LONGEST or len(comment) > _LONGEST_COMMENT:
            raise AwsError("ValidationException", "`expiresIn` is invalid, or `comment` is too long")
        if any(shift["shiftType"] == MANUAL for shift in self.active(arn)):
            raise AwsError("ConflictException", "ZonalShiftAlreadyExists", 409)
        for shift in self.active(arn):
            shift["status"] = "CANCELED"
        return _without(self.add(arn, zone, comment, lasts=lasts), "shiftType")

    def cancel_zonal_shift(self, request: AwsRequest) -> Body:
        """Cancel an active shift."""
        shift = next((each for each in self.shifts if each["zonalShiftId"] == request.params["zonalShiftId"]), None)
        if shift is None:
            raise AwsError("ResourceNotFoundException", "no such zonal shift", 404)
        if shift not in self.active():
            raise AwsError("ConflictException", "ZonalShiftStatusNotActive", 409)
        shift["status"] = "CANCELED"
        return _without(shift, "shiftType")

    def get_managed_resource(self, request: AwsRequest) -> Body:
        """Return a resource's active zonal shifts and autoshifts, and the resulting traffic weight of each zone.

        A zonal shift takes precedence over an autoshift.
        """
        arn = request.params["resourceIdentifier"]
        zones = self._zones(arn)
        shifts = self.active(arn)
        autoshifts = [
            {"awayFrom": zone, "startTime": since, "appliedStatus": "NOT_APPLIED" if shifts else "APPLIED"}
            for zone, since in self.autoshifts.items()
            if zone in zones
        ]
        left = [each["awayFrom"] for each in shifts or autoshifts]
        return {
            "arn": arn,
            "appliedWeights": {zone: float(zone not in left) for zone in zones},
            "zonalShifts": [{**_without(shift, "status"), "appliedStatus": "APPLIED"} for shift in shifts],
            "autoshifts": autoshifts,
        }

    def list_zonal_shifts(self, request: AwsRequest) -> Body:
        """Return one page of the shifts in the request's region."""
        self.active()
        params = request.params
        found = [
            shift
            for shift in self.shifts
            if f":{request.region}:" in shift["resourceIdentifier"]
            and all(shift[key] == params[key] for key in ("status", "resourceIdentifier") if key in params)
        ]
        start = int(params.get("nextToken", 0))
        end = start + int(params.get("maxResults", 100))
        return {"items": found[start:end], **({"nextToken": str(end)} if end < len(found) else {})}

    def list_autoshifts(self, request: AwsRequest) -> Body:
        """Return the active autoshifts."""
        del request
        found = self.autoshifts.items()
        return {"items": [{"awayFrom": zone, "startTime": since, "status": "ACTIVE"} for zone, since in found]}

    def _zones(self, arn: str) -> list[str]:
        if arn not in self.managed:
            raise AwsError("ResourceNotFoundException", f"{arn} is not a managed resource", 404)
        return self.managed[arn]


class TargetHealth(Addition):
    """Adds ``zones``, health ``states`` and zonal shifts (``overrides``) to targets. Tests set them by target ID."""

    service: ClassVar[str] = "elasticloadbalancing"

    def __init__(self) -> None:
        self.zones: dict[str, str] = {}
        self.states: dict[str, str] = {}
        self.overrides: dict[str, str] = {}

    def describe_target_health(self, request: AwsRequest) -> Body:
        """Add each load balancer target's zone, health state and override to moto's response."""
        answer = request.usual_answer()
        for each in answer["TargetHealthDescriptions"]:
            name = each["Target"]["Id"]
            each["Target"] |= {"AvailabilityZone": self.zones[name]} if name in self.zones else {}
            each["AdministrativeOverride"] = {"State": self.overrides.get(name, "no_override")}
            if state := self.states.get(name):
                each["TargetHealth"] = target_health(state)
        return answer


class ImpairmentPolicies(Addition):
    """Stores whether zonal shift is enabled for each Auto Scaling group, because moto does not store this setting."""

    service: ClassVar[str] = "autoscaling"

    def __init__(self) -> None:
        self.enabled: dict[str, bool] = {}

    def answer(self, request: AwsRequest) -> HttpAnswer:
        """Handle a request. If it enables or disables zonal shift for an Auto Scaling group, remember that policy.

        Until a policy has been set, all requests are forwarded directly to moto.
        """
        if enabled := request.params.get("AvailabilityZoneImpairmentPolicy.ZonalShiftEnabled"):
            self.enabled[request.params["AutoScalingGroupName"]] = enabled == "true"
        return super().answer(request) if self.enabled else request.pass_on()

    def describe_auto_scaling_groups(self, request: AwsRequest) -> Body:
        """Add each Auto Scaling group's zonal shift policy to moto's response."""
        answer = request.usual_answer()
        for group in answer["AutoScalingGroups"]:
            if (enabled := self.enabled.get(group["AutoScalingGroupName"])) is not None:
                group["AvailabilityZoneImpairmentPolicy"] = {"ZonalShiftEnabled": enabled}
        return answer


def target_health(state: str) -> Body:
    """Return a target's health in this state. An unhealthy target responds to its health check with 502."""
    if state != "unhealthy":
        return {"State": state}
    description = "Health checks failed with these codes: [502]"
    return {"State": state, "Reason": "Target.ResponseCodeMismatch", "Description": description}


def _without(shift: Body, key: str) -> Body:
    return {name: value for name, value in shift.items() if name != key}
